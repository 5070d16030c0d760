//! The audit log: records membership changes, which bypass the replicated log, and lists entries.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::warn;

use super::admin::Admin;
use super::parse;
use crate::cluster::{Cluster, ClusterError};
use crate::convert;
use quorate_proto::v1;
use quorate_rules::{
    Action, Actor, AuditAction, AuditEntry, AuditOutcome, MembershipChange, Response as Applied,
    ServiceName,
};
use quorate_telling::ClusterState;

/// How many entries a page has unless said otherwise.
const PAGE: usize = 50;
/// How many it has at most.
const PAGE_LIMIT: usize = quorate_rules::AUDIT_LIMIT;
/// How long to try to log an outcome: the cluster may be electing a leader.
const LOG_OUTCOME_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the first leader of a new cluster.
const FIRST_LEADER_TIMEOUT: Duration = Duration::from_mins(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

impl Admin {
    /// Changes the membership. The change is logged before it is attempted, and its outcome afterwards.
    ///
    /// A change that cannot be logged is not attempted. It continues if the caller disconnects.
    pub(super) async fn run_audited(
        &self,
        by: Actor,
        change: MembershipChange,
    ) -> Result<(), Status> {
        let done = tokio::spawn(run_audited(self.cluster.clone(), by, change)).await;
        done.map_err(|error| Status::internal(format!("the membership change failed: {error}")))?
    }

    /// Logs who formed the cluster, as soon as it has a leader. Before that there is no log.
    pub(super) fn record_init(&self, by: Actor, change: MembershipChange) {
        let cluster = Arc::downgrade(&self.cluster);
        tokio::spawn(async move {
            let until = Instant::now() + FIRST_LEADER_TIMEOUT;
            while Instant::now() < until {
                let Some(alive) = cluster.upgrade() else {
                    return;
                };
                if run_audited(alive, by.clone(), change.clone()).await.is_ok() {
                    return;
                }
                sleep(RETRY_INTERVAL).await;
            }
            let minutes = FIRST_LEADER_TIMEOUT.as_secs() / 60;
            warn!(
                "the new cluster had no leader for {minutes} minutes: the audit log does not say who formed it"
            );
        });
    }
}

/// Makes a change between two audit entries: one that announces it, and one with its outcome.
pub async fn run_audited(
    cluster: Arc<dyn Cluster>,
    by: Actor,
    change: MembershipChange,
) -> Result<(), Status> {
    let announcement = Action::Audited {
        by,
        action: Box::new(Action::MembershipChangeStarted(change.clone())),
    };
    let started = match cluster.propose(announcement).await {
        Ok(Applied::Started(index)) => index,
        Ok(other) => {
            return Err(Status::internal(format!(
                "the log answered {other:?} to a membership change"
            )));
        }
        Err(ClusterError::OutcomeUnknown) => {
            let why = "the change could not be logged: nothing was changed".to_owned();
            return Err(ClusterError::Unavailable { why, leader: None }.into());
        }
        Err(error) => return Err(error.into()),
    };
    let result = match change {
        MembershipChange::Init { .. } => Ok(()),
        change => cluster.change_members(change).await,
    };
    let outcome = match &result {
        Ok(()) => AuditOutcome::Done,
        Err(error @ (ClusterError::OutcomeUnknown | ClusterError::Internal(_))) => {
            AuditOutcome::Unknown(error.to_string())
        }
        Err(error) => AuditOutcome::Refused(error.to_string()),
    };
    let ended = Action::MembershipChangeEnded { started, outcome };
    log_outcome(cluster.as_ref(), &ended).await;
    Ok(result?)
}

/// Proposes the outcome until it is applied. If this node stops leading, its successor logs the outcome.
async fn log_outcome(cluster: &dyn Cluster, ended: &Action) {
    let until = Instant::now() + LOG_OUTCOME_TIMEOUT;
    while cluster.propose(ended.clone()).await.is_err() {
        let membership = cluster.membership();
        if membership.leader != Some(membership.answered_by) || Instant::now() >= until {
            return;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// One page, the newest first.
pub(super) async fn list(
    cluster: &dyn Cluster,
    request: v1::ListAuditLogRequest,
) -> Result<v1::ListAuditLogResponse, Status> {
    let look = |state: &ClusterState| page(state, &request).map_err(Box::new);
    let (page, read) = cluster
        .read(parse::consistency(request.consistency), look)
        .await?;
    Ok(v1::ListAuditLogResponse {
        read: Some(read),
        ..page.map_err(|status| *status)?
    })
}

/// The requested page. The caller sets `read`.
pub(super) fn page(
    state: &ClusterState,
    request: &v1::ListAuditLogRequest,
) -> Result<v1::ListAuditLogResponse, Status> {
    let v1::ListAuditLogRequest {
        service,
        limit,
        before_index,
        since_wall_ms,
        ..
    } = request;
    let service: Option<ServiceName> = parse::optional_name("service", service)?;
    let limit = if *limit == 0 {
        PAGE
    } else {
        (*limit as usize).min(PAGE_LIMIT)
    };
    let wanted = |entry: &&AuditEntry| {
        (*before_index == 0 || entry.at.index < *before_index)
            && entry.at.wall >= *since_wall_ms
            && (service.is_none() || entry.action.service() == service.as_ref())
    };
    let mut wanted = state.audit().entries.iter().rev().filter(wanted);
    let entries: Vec<_> = wanted.by_ref().take(limit).map(entry).collect();
    let next_before_index = wanted
        .next()
        .and_then(|_| entries.last())
        .map(|last| last.index);
    Ok(v1::ListAuditLogResponse {
        entries,
        next_before_index,
        forgotten: state.audit().forgotten,
        read: None,
    })
}

pub(super) fn entry(entry: &AuditEntry) -> v1::AuditEntry {
    let (epoch, to, overrides) = match &entry.action {
        AuditAction::Switch {
            epoch,
            to,
            overrides,
            ..
        } => (Some(*epoch), Some(to.to_string()), overrides.clone()),
        AuditAction::Abort { epoch, to, .. } => (Some(*epoch), Some(to.to_string()), vec![]),
        AuditAction::Intervene { epoch, .. } => (Some(*epoch), None, vec![]),
        _ => (None, None, vec![]),
    };
    let outcome = match entry.outcome {
        AuditOutcome::Started => v1::AuditOutcome::Started,
        AuditOutcome::Done => v1::AuditOutcome::Done,
        AuditOutcome::Unchanged => v1::AuditOutcome::Unchanged,
        AuditOutcome::Refused(_) | AuditOutcome::Forbidden(_) => v1::AuditOutcome::Refused,
        AuditOutcome::Unknown(_) => v1::AuditOutcome::Unknown,
    };
    v1::AuditEntry {
        index: entry.at.index,
        term: entry.at.term,
        log_ms: entry.at.at.0,
        at: convert::timestamp(entry.at.wall),
        by: entry.by.name.clone(),
        role: entry.by.role.clone(),
        action: entry.action.word().to_owned(),
        service: entry.action.service().map(ServiceName::to_string),
        detail: convert::text(&entry.action.to_string()),
        reason: convert::text(entry.action.reason()),
        outcome: outcome.into(),
        why: convert::text(&entry.outcome.why()),
        epoch: epoch.map(|epoch| epoch.0),
        to,
        overrides,
    }
}
