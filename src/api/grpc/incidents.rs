//! Incidents as messages.

use tonic::{Code, Status};

use super::errors::status;
use super::{audit, parse};
use crate::convert::{self, steps};
use crate::operations::drain::Target;
use quorate_proto::v1;
use quorate_rules::{AuditAction, AuditEntry, Moment, ServiceName, SwitchStatus, millis};
use quorate_telling::{ClusterState, Impact, Incident, Move, Wave};

/// How many incidents a list has unless the client says so.
const PAGE: usize = 50;
/// What people did this long before an outage may have caused it, in ms.
const LEAD_UP_MS: u64 = 15 * 60 * 1_000;

/// The newest first. The caller sets `read`.
pub(super) fn list(
    state: &ClusterState,
    request: &v1::ListIncidentsRequest,
) -> Result<v1::ListIncidentsResponse, Status> {
    let service = parse::optional_name("service", &request.service)?;
    let limit = match request.limit {
        0 => PAGE,
        limit => limit as usize,
    };
    let incidents = state.incidents().iter().rev();
    let incidents = incidents
        .filter_map(|(id, incident)| Some((*id, incident.narrowed_to(service.as_ref())?)))
        .filter(|(_, it)| {
            it.ended()
                .is_none_or(|ended| ended.wall >= request.since_wall_ms)
        })
        .map(|(id, incident)| overview(id, &incident, state.moment()));
    Ok(v1::ListIncidentsResponse {
        incidents: incidents.take(limit).collect(),
        read: None,
    })
}

/// The caller sets `read`.
pub(super) fn get(
    state: &ClusterState,
    request: &v1::GetIncidentRequest,
) -> Result<v1::GetIncidentResponse, Status> {
    let id = request.id;
    let service: Option<ServiceName> = parse::optional_name("service", &request.service)?;
    let incident = state.incidents().get(&id);
    let Some(incident) = incident.and_then(|it| it.narrowed_to(service.as_ref())) else {
        let of = service.map_or_else(String::new, |name| format!(" of {name}"));
        let message = format!(
            "no incident{of} has the number {id}: `quoratectl history incidents` lists those that are kept"
        );
        return Err(status(Code::NotFound, "NO_INCIDENT", message, []));
    };

    let from = incident.began().wall.saturating_sub(LEAD_UP_MS);
    let until = incident.ended().map_or(u64::MAX, |ended| {
        let moves = incident.services.values().flat_map(|it| &it.moves);
        moves.map(last_intervention).fold(ended.wall, u64::max)
    });
    let belongs = |entry: &&AuditEntry| {
        (from..=until).contains(&entry.at.wall)
            && entry
                .action
                .concerns(|name| incident.services.contains_key(name))
    };
    let log = state.audit();
    let actions = || log.entries.iter().filter(belongs);
    let now = state.moment();
    let services = incident.services.iter();
    Ok(v1::GetIncidentResponse {
        incident: Some(overview(id, &incident, now)),
        services: services.map(|(name, it)| impact(state, name, it)).collect(),
        actions: actions().map(audit::entry).collect(),
        unrelated_actions: actions()
            .filter(|entry| !concerns(state, &incident, &entry.action))
            .map(|entry| entry.at.index)
            .collect(),
        may_lack_actions: log.forgotten > 0
            && log.entries.front().is_none_or(|it| it.at.wall > from),
        standstills: state
            .standstills(&incident)
            .map(|(from, until)| v1::Standstill {
                began_at: time(from),
                ended_at: time(until),
                duration_ms: millis(until.since(from)),
            })
            .collect(),
        read: None,
    })
}

/// Whether an action was on the cluster, on a service of the incident, or on a region or server of such a service.
fn concerns(state: &ClusterState, incident: &Incident, action: &AuditAction) -> bool {
    let is_hit = |name: &ServiceName| incident.services.contains_key(name);
    let target = match action {
        AuditAction::Drain { region, .. } | AuditAction::Undrain { region }
            if *region != incident.region =>
        {
            Target::Region(region)
        }
        AuditAction::DrainServer { address, .. } | AuditAction::UndrainServer { address } => {
            Target::Server(*address)
        }
        _ => return action.concerns(is_hit),
    };
    // What no file has any more may have been theirs.
    let mut owners = target.services(state).peekable();
    owners.peek().is_none() || owners.any(|service| is_hit(&service.config().name))
}

/// Until which wall time people may have acted on a decision.
fn last_intervention(decision: &Move) -> u64 {
    let Some(procedure) = &decision.procedure else {
        return decision.decided.wall;
    };
    if !procedure.is_finished() && decision.status != SwitchStatus::Superseded {
        return u64::MAX;
    }
    let ends = procedure.steps.iter().filter_map(|run| run.ended);
    ends.chain(procedure.approval.as_ref().map(|it| it.at))
        .map(|stamp| stamp.wall)
        .fold(decision.decided.wall, u64::max)
}

fn time(moment: Moment) -> Option<prost_types::Timestamp> {
    convert::timestamp(moment.wall)
}

fn overview(id: u64, incident: &Incident, now: Moment) -> v1::Incident {
    let impacts = || incident.services.values();
    v1::Incident {
        id,
        region: incident.region.to_string(),
        began_at: time(incident.began()),
        ended_at: incident.ended().and_then(time),
        duration_ms: millis(incident.ended().unwrap_or(now).since(incident.began())),
        services: incident.services.len() as u64,
        affected_services: impacts().filter(|it| !it.affected(now).is_zero()).count() as u64,
        affected_ms: millis(incident.affected(now)),
        affects_users: impacts().any(|it| it.affects_users(now)),
        forgotten_services: incident.forgotten as u64,
        dead_servers: convert::texts(incident.dead_servers()),
        down_ms: millis(incident.down_time(now)),
        waves: incident.waves(),
    }
}

fn impact(state: &ClusterState, service: &ServiceName, impact: &Impact) -> v1::IncidentImpact {
    let (waves, now) = (impact.first_waves(), state.moment());
    let (moves, omitted_moves) = impact.all_moves(state.services().get(service));
    let with_late_writes = |it: &Move| {
        let mut shown = decision(it);
        if let Some(service) = state.services().get(service) {
            let switch = service.switches().find(|switch| switch.epoch == it.epoch);
            let lost = &mut shown.lost_writes;
            convert::add_late_writes(lost, state, service, &it.to.primary, switch);
        }
        shown
    };
    v1::IncidentImpact {
        service: service.to_string(),
        first_failure_at: time(impact.first_failure),
        reason: impact.reason.clone(),
        verdict_at: waves.first().and_then(|first| time(first.verdict?)),
        sites_down: impact.tally.down,
        sites: impact.tally.sites,
        relapses: impact.later_waves(),
        first_relapses: waves
            .iter()
            .zip(waves.iter().skip(1))
            .map(|(before, wave)| v1::Relapse {
                recovered_at: wave.after.and_then(time),
                first_failure_at: time(wave.first_failure),
                verdict_at: wave.verdict.and_then(time),
                casualties: casualties(wave),
                was_worked_around: before.is_worked_around,
            })
            .collect(),
        dead_servers: convert::texts(impact.dead_servers()),
        casualties: waves.first().map(casualties).unwrap_or_default(),
        is_worked_around: impact.is_worked_around,
        ended_at: impact.ended.and_then(time),
        is_removed: impact.is_removed,
        affected_ms: millis(impact.affected(now)),
        affects_users: impact.affects_users(now),
        is_partial: impact.is_partial,
        ttl_seconds: impact.ttl,
        held_by: impact.held_by.map(|rule| rule.to_string()),
        set_ttl_seconds: impact.set_ttl,
        decisions: moves.iter().map(with_late_writes).collect(),
        omitted_decisions: omitted_moves,
    }
}

fn casualties(wave: &Wave) -> Vec<v1::Casualty> {
    let casualties = wave.dead_targets.iter().map(|it| v1::Casualty {
        server: it.server.map(|address| address.to_string()),
        first_failure_at: time(it.failed),
        verdict_at: it.verdict.and_then(time),
        reason: it.reason.clone(),
        held_by: it.held_by.map(|rule| rule.to_string()),
    });
    casualties.collect()
}

fn decision(decision: &Move) -> v1::IncidentDecision {
    let nameservers = decision.nameservers.iter().map(|it| v1::NameserverChange {
        server: it.server.clone(),
        changed_at: it.at.and_then(time),
    });
    v1::IncidentDecision {
        epoch: decision.epoch.0,
        dropped_addresses: convert::texts(decision.to.dropped.values().flatten()),
        is_last_resort: decision.is_last_resort,
        cause: decision.cause.clone(),
        by: convert::text(&decision.by),
        regions: decision.to.regions().map(ToString::to_string).collect(),
        status: convert::switch_status(decision.status).into(),
        decided_at: time(decision.decided),
        written_at: decision.written.and_then(time),
        nameservers: nameservers.collect(),
        lost_writes: decision.lost_writes.as_deref().map(convert::lost_writes),
        steps: steps::list(decision.procedure.as_deref(), decision.status),
        approval: steps::approval(decision.procedure.as_deref()),
        without_effect: decision.is_without_effect(),
    }
}
