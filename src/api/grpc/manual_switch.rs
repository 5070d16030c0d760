//! What stands against a person's switch, before it is proposed.

use tonic::{Code, Status};

use super::errors::status;
use super::watchdogs::require_version;
use crate::convert::explained;
use quorate_proto::v1;
use quorate_rules::{RegionName, ServiceName, ServiceState, Verdict};
use quorate_telling::ClusterState;

/// What `StartSwitch` would answer.
pub(super) fn preview(
    state: &ClusterState,
    service: &ServiceState,
    to: &RegionName,
    is_outage: bool,
) -> Option<v1::ManualSwitch> {
    let explanation = state.explain_manual(service, to, is_outage)?;
    let placement = state.planner(service).place(explanation.intent.as_ref()?);
    let rules = explanation.rules.into_iter();
    let mut answer = v1::ManualSwitch {
        conclusion: explanation.conclusion,
        is_allowed: explanation.due,
        blocked_by: explanation.blocked_by.map(|rule| rule.to_string()),
        rules: rules
            .map(|rule| explained(state.log_time(), rule))
            .collect(),
        placement: placement.map_or_else(|_| to.to_string(), |placement| placement.to_string()),
    };
    // The forecast supposes that the region recovers in this moment, and nothing says so.
    if service.verdict(to) == Verdict::Down {
        for rule in &mut answer.rules {
            rule.earliest_in_ms = None;
        }
    }
    if let Err(refusal) = check_start(state, &service.config().name, to, is_outage) {
        answer.is_allowed = false;
        answer.conclusion = format!("A switch to {to} would be refused: {}.", refusal.message());
    }
    Some(answer)
}

/// Refuses a person's switch that the watchdogs would hold. At cluster version 0 nothing would hold it.
pub(super) fn check_start(
    state: &ClusterState,
    name: &ServiceName,
    to: &RegionName,
    is_outage: bool,
) -> Result<(), Status> {
    if is_outage {
        require_version(state)?;
    }
    let Some(service) = state
        .services()
        .get(name)
        .filter(|service| service.config().region(to).is_some())
    else {
        return Ok(());
    };
    match state.checks(service).obstacle_to_start(to, is_outage) {
        Some(obstacle) => Err(status(
            Code::FailedPrecondition,
            "WATCHDOG",
            obstacle.to_string(),
            [],
        )),
        None => Ok(()),
    }
}
