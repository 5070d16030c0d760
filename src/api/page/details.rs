//! The part about one service: its findings, and the evidence for them.

use std::collections::BTreeMap;

use serde::Serialize;

use super::commands::{self, Command};
use super::placement::{self, Status};
use super::timeline::Time;
use crate::convert::{self, steps};
use crate::node_findings::NodeFindings;
use crate::standing::Standing;
use crate::summary::wording::{Line, Problem, Readiness, reason};
use quorate_proto::v1;
use quorate_rules::{RegionName, ServiceState};
use quorate_telling::{ClusterState, Severity};

#[derive(Serialize)]
pub(super) struct ServicePart {
    status: Status,
    /// What is active, and whether it is up.
    headline: String,
    is_protected: bool,
    /// Its readiness, and why.
    protection: String,
    /// What happens if the active region fails. `None` if nothing would.
    failover: Option<String>,
    findings: Vec<Line>,
    problems: Vec<Problem>,
    /// When each region last went down or came back, in ms since 1970, if an incident says so.
    health_since: BTreeMap<RegionName, u64>,
    /// What is probed in each region.
    endpoints: BTreeMap<RegionName, Vec<String>>,
    explanation: v1::ExplainResponse,
    nameservers: Option<Nameservers>,
    /// Of the last switch that had any.
    steps: Option<v1::StepProgress>,
    commands: Vec<Command>,
}

/// What every nameserver answered after a switch.
#[derive(Serialize)]
struct Nameservers {
    epoch: u64,
    at: Time,
    answers: Vec<v1::NameserverAnswer>,
}

impl ServicePart {
    pub fn new(state: &ClusterState, service: &ServiceState, node_findings: &NodeFindings) -> Self {
        let findings = node_findings.of_service(state, service);
        let problems = findings.iter().filter(|finding| {
            finding.explained_by.is_none() && finding.severity() <= Severity::Warning
        });

        let (readiness, why) = Readiness::of(&findings);
        let is_protected = readiness != Readiness::NotProtected;
        let after_failover = |active: &str| placement::after_failover(state, service, active);
        let protection = match why {
            Some(risk) if is_protected => format!("At risk: {}.", reason(risk)),
            Some(defect) => format!("Not protected: {}.", reason(defect)),
            None => after_failover("it").map_or_else(
                || "Protected.".to_owned(),
                |words| format!("Protected: if {words}."),
            ),
        };
        let failover = service
            .primary()
            .filter(|_| is_protected)
            .and_then(|active| after_failover(active.as_str()));

        let mut explanation = explain(state, service);
        let phase = explanation.verdict.as_ref().map(v1::ServiceVerdict::phase);
        let (mut status, mut headline) = placement::present(service, phase.unwrap_or_default());
        if !node_findings.has_quorum() {
            status = Status::Undecided;
            headline = format!("Unknown without a leader. Last known: {headline}");
            explanation = without_quorum(explanation);
        }

        let endpoints = service.config().regions.iter().map(|region| {
            let probes = region.probes.iter().map(|probe| probe.check.to_string());
            (region.name.clone(), probes.collect())
        });
        Self {
            status,
            headline,
            is_protected,
            protection,
            failover: failover.map(|words| format!("If {words}.")),
            findings: findings.iter().map(Line::from).collect(),
            problems: problems.map(Problem::from).collect(),
            health_since: health_since(state, service),
            endpoints: endpoints.collect(),
            explanation,
            nameservers: nameservers(service),
            steps: service
                .switches()
                .find_map(|switch| steps::progress(state, service, switch)),
            commands: commands::of_service(state, service),
        }
    }
}

/// It always has a verdict.
fn explain(state: &ClusterState, service: &ServiceState) -> v1::ExplainResponse {
    let mut explanation = state
        .explain(&service.config().name, None)
        .map(|explanation| convert::explanation(state, service, explanation))
        .unwrap_or_default();
    let verdict = explanation
        .verdict
        .get_or_insert_with(|| convert::service_verdict(state, service));
    for region in &mut verdict.regions {
        // It is in log time, and would change each second.
        region.since_ms = 0;
    }
    explanation
}

/// What the sites reported before must not look like the present. The rules and the conclusion count those reports too.
fn without_quorum(explanation: v1::ExplainResponse) -> v1::ExplainResponse {
    let mut verdict = explanation.verdict.unwrap_or_default();
    Standing::Stale.limit(&mut verdict);
    v1::ExplainResponse {
        conclusion: "Without a leader, nothing switches.".to_owned(),
        verdict: Some(verdict),
        ..v1::ExplainResponse::default()
    }
}

fn health_since(state: &ClusterState, service: &ServiceState) -> BTreeMap<RegionName, u64> {
    let mut changes = BTreeMap::new();
    for incident in state.incidents().values() {
        let (Some(impact), region) = (
            incident.services.get(&service.config().name),
            &incident.region,
        ) else {
            continue;
        };
        let change = match (service.is_live(region), impact.ended) {
            (false, None) => Some(impact.last_failure()),
            (true, Some(ended)) if impact.dead_servers().next().is_none() => Some(ended),
            _ => None,
        };
        changes.extend(change.map(|moment| (region.clone(), moment.wall)));
    }
    changes
}

fn nameservers(service: &ServiceState) -> Option<Nameservers> {
    // Earlier answers are about records that the service has dropped.
    if !service.config().has_records() {
        return None;
    }
    let switch = service
        .switches()
        .find(|switch| switch.evidence.has_answers())?;
    let at = switch.answered().unwrap_or(switch.authorised);
    Some(Nameservers {
        epoch: switch.epoch.0,
        at: at.into(),
        answers: convert::evidence(switch).answers,
    })
}
