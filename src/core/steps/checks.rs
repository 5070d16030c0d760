//! Whether the gates and steps of a failover would work: what the nodes check, and what follows for readiness.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::model::action::ActionCall;
use crate::model::names::{ActionName, NodeId, RegionName, ServiceName};
use crate::model::step::{Gate, Step, Work};
use crate::state::{ServiceState, State};
use crate::writer::alarms::NoWrites;
use crate::writer::clearance::WriterObstacle;

/// A step may take an hour, but its check only looks.
const LONGEST_CHECK: Duration = Duration::from_secs(10);

/// Why steps would hold a failover.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StepDefect {
    #[error("a switch runs its steps: see `quoratectl switch show {0}`")]
    Pending(ServiceName),
    #[error(
        "a failover waits for a person's approval, unless the policy has promotion = \"automatic\""
    )]
    NeedsApproval,
    #[error(transparent)]
    Watchdog(WriterObstacle),
    #[error(transparent)]
    NoWrites(NoWrites),
    #[error("the nodes have not checked the gates and steps yet")]
    Unchecked,
    #[error(
        "a check for a switch to {to} fails at node {node}: {why}: see `quoratectl switch drill {service}`"
    )]
    Fails {
        service: ServiceName,
        node: NodeId,
        to: RegionName,
        why: String,
    },
}

impl ServiceState {
    /// The checks of all gates and steps for a switch to `to`, each with whether it is optional.
    pub fn action_checks(&self, to: &RegionName) -> Vec<(ActionCall, bool)> {
        let of_gates = self
            .config()
            .gates
            .iter()
            .filter_map(|gate| Some((self.gate_check(gate, to)?, false)));
        let of_steps = self
            .config()
            .steps
            .iter()
            .filter_map(|step| Some((self.step_check(step, to)?, step.is_optional)));
        of_gates.chain(of_steps).collect()
    }

    /// `None` unless `to` is a standby.
    pub fn gate_check(&self, gate: &Gate, to: &RegionName) -> Option<ActionCall> {
        self.check(&gate.action, "gate", gate.action.as_str(), gate.timeout, to)
    }

    pub(super) fn step_check(&self, step: &Step, to: &RegionName) -> Option<ActionCall> {
        let Work::Action { action, timeout } = &step.work else {
            return None;
        };
        self.check(
            action,
            step.phase.word(),
            step.name.as_str(),
            LONGEST_CHECK.min(*timeout),
            to,
        )
    }

    fn check(
        &self,
        action: &ActionName,
        phase: &'static str,
        name: &str,
        timeout: Duration,
        to: &RegionName,
    ) -> Option<ActionCall> {
        let from = self.writer()?;
        self.is_standby(to).then(|| ActionCall {
            action: action.clone(),
            is_run: false,
            service: self.config().name.clone(),
            phase,
            step: name.to_owned(),
            from: from.clone(),
            to: to.clone(),
            epoch: self.newest_epoch().next(),
            cause: Cause::Failover.word().to_owned(),
            is_planned: false,
            timeout,
        })
    }
}

impl State {
    /// A failover may choose any of the `standbys`, and any node may lead it. So each of them counts.
    pub(crate) fn step_defects(
        &self,
        service: &ServiceState,
        standbys: &[&RegionName],
    ) -> Vec<StepDefect> {
        let file = service.config();
        if service.pending().is_some() {
            return vec![StepDefect::Pending(file.name.clone())];
        }
        let mut defects = Vec::from_iter(self.no_writes(service).map(StepDefect::NoWrites));
        if !file.has_steps() && file.gates.is_empty() || service.is_only_observed() {
            return defects;
        }

        let now = self.log_time;
        for region in service
            .primary()
            .into_iter()
            .chain(standbys.iter().copied())
        {
            let obstacle = if file.needs_watchdog() && !service.has_watchdog(region, now) {
                Some(service.no_watchdog(region))
            } else {
                service.obstacle_to_fence(region, now)
            };
            defects.extend(obstacle.map(StepDefect::Watchdog));
        }
        let of_nodes = self
            .voters
            .keys()
            .filter_map(|node| self.failed_check(*node, service, standbys));
        defects.extend(of_nodes.min_by_key(|defect| *defect == StepDefect::Unchecked));
        if file.promotes() && !file.policy.promotion.is_automatic() {
            defects.push(StepDefect::NeedsApproval);
        }
        defects
    }

    fn failed_check(
        &self,
        node: NodeId,
        service: &ServiceState,
        standbys: &[&RegionName],
    ) -> Option<StepDefect> {
        let name = &service.config().name;
        let self_check = self.live_observations(node)?.self_check.as_ref();
        let checks = self_check.and_then(|it| it.actions.get(name));
        let Some(checks) = checks
            .filter(|it| it.revision == service.revision() && Some(&it.from) == service.writer())
        else {
            return Some(StepDefect::Unchecked);
        };
        let (to, why) = checks
            .failures
            .iter()
            .find(|(to, _)| standbys.contains(to))?;
        Some(StepDefect::Fails {
            service: name.clone(),
            node,
            to: to.clone(),
            why: why.clone(),
        })
    }
}
