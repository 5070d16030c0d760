//! `ListAuditLog`: pages of the audit log, as messages.

use tonic::Status;

use super::parse;
use crate::cluster::Cluster;
use crate::convert;
use quorate_proto::v1;
use quorate_rules::{AuditAction, AuditEntry, AuditOutcome, ServiceName};
use quorate_telling::ClusterState;

/// How many entries a page has unless said otherwise.
const PAGE: usize = 50;
/// How many it has at most.
const PAGE_LIMIT: usize = quorate_rules::AUDIT_LIMIT;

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
pub fn page(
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
            && service
                .as_ref()
                .is_none_or(|name| entry.action.services().any(|own| own == name))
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
