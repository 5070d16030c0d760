//! Rehearses a failover: reads the state, asks every node to inspect, and judges the results. It proposes nothing.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::caller::{Caller, Permission};
use super::context::Operations;
use super::error::OperationError;
use super::failover_time::{self, FailoverTime};
use super::forwarding;
use super::inspection::{describe_answer, inspect_all};
use crate::cluster::{ClusterError, Consistency};
use quorate_inspect::drill::{DrillFinding, Rehearsal, conclusion};
use quorate_inspect::{InspectionRequest, NodeAnswer};
use quorate_rules::{Intent, NodeId, Refusal, RegionName, ServiceName, ServiceState};
use quorate_telling::ClusterState;

/// Events that may wait for the caller.
const BUFFER: usize = 16;

#[derive(Debug, Clone)]
pub enum DrillEvent {
    Progress(String),
    /// The last event.
    Report(Box<DrillReport>),
}

#[derive(Debug, Clone)]
pub struct DrillReport {
    pub from: Option<RegionName>,
    /// The switch that was rehearsed.
    pub intent: Intent,
    pub findings: Vec<DrillFinding>,
    pub conclusion: String,
    pub took: Duration,
    pub answered_by: NodeId,
    pub failover_time: Option<FailoverTime>,
}

impl Operations {
    /// Starts a drill, which ends early if the receiver is dropped. Without `to`, it takes the region that a failover would.
    pub async fn drill(
        &self,
        caller: &Caller,
        service: ServiceName,
        to: Option<RegionName>,
    ) -> Result<mpsc::Receiver<DrillEvent>, OperationError> {
        caller.authorise(Permission::Deploy)?;
        let cluster = self.cluster.clone();
        cluster.redirect_to_leader()?;
        let began = Instant::now();
        let confirmed = match cluster.catch_up(Consistency::Linearizable).await {
            Ok(()) => Ok(began.elapsed()),
            Err(wrong @ ClusterError::NotInitialised) => return Err(wrong.into()),
            Err(why) => Err(why.to_string()),
        };

        // The drill judges one state, whatever changes meanwhile.
        let (whole, _) = cluster.copy();
        let known = whole.services().get(&service);
        let cached = known.map_or(0, |known| whole.resolver_seconds(known));
        let state = whole.excerpt(&service);
        let intent = intent(&state, &service, to.as_ref())?;
        let from = known.and_then(|known| known.primary().cloned());
        let failover_time =
            known.and_then(|known| failover_time::of(cluster.as_ref(), known, known, cached));
        let config = known.map(ServiceState::shared_config);

        let (events, receiver) = mpsc::channel(BUFFER);
        tokio::spawn(async move {
            let report_progress =
                async |text: String| events.send(DrillEvent::Progress(text)).await.is_ok();
            let (leader, answered_by) = (cluster.leader_id(), cluster.node_id());
            let beginning = format!(
                "checking a switch of {service} to {}; nothing is written",
                intent.to
            );
            if !report_progress(beginning).await {
                return;
            }
            let inspection = InspectionRequest {
                service: Some(service),
                ask: true,
                candidate: Some(intent.to.clone()),
                nameservers: true,
                ..InspectionRequest::default()
            };
            let gather = async {
                let mut answers: Vec<NodeAnswer> = vec![];
                let mut arriving = inspect_all(cluster.clone(), inspection);
                while let Some(answer) = arriving.recv().await {
                    report_progress(describe_answer(&answer))
                        .await
                        .then_some(())?;
                    answers.push(answer);
                }
                Some(answers)
            };
            let forward = async {
                let (config, from) = config.as_ref().zip(from.as_ref())?;
                Some(forwarding::rehearse(cluster.as_ref(), config, from, &intent.to).await)
            };
            let (Some(mut answers), forwarded) = tokio::join!(gather, Box::pin(forward)) else {
                return;
            };
            let forwarded = forwarded.unwrap_or_default();
            answers.sort_by_key(|answer| (Some(answer.node) != leader, answer.node));

            let mut findings = Rehearsal {
                state: &state,
                intent: &intent,
                leader,
                confirmed,
                answers: &answers,
            }
            .judge();
            findings.extend(forwarded.findings);
            let failover_time = match failover_time {
                Some(time) if forwarded.works => Some(time.with_forwarding()),
                time => time,
            };
            let report = DrillReport {
                from,
                conclusion: conclusion(&intent, &findings),
                intent,
                findings,
                took: began.elapsed(),
                answered_by,
                failover_time,
            };
            let _ = events.send(DrillEvent::Report(Box::new(report))).await;
        });
        Ok(receiver)
    }
}

/// The failover to rehearse.
fn intent(
    state: &ClusterState,
    service: &ServiceName,
    to: Option<&RegionName>,
) -> Result<Intent, Refusal> {
    let no_service = || Refusal::NoService(service.clone());
    let current = state.services().get(service).ok_or_else(no_service)?;
    if let Some(region) = to.filter(|to| current.config().region(to).is_none()) {
        return Err(Refusal::NoRegion {
            service: service.clone(),
            region: region.clone(),
        });
    }
    let intent = state.drill_intent(service, to).ok_or_else(no_service)?;
    if current.primary() == Some(&intent.to) {
        return Err(current.refuse_target(&intent.to));
    }
    Ok(intent)
}
