//! What happened: switches, outages, and what people did. Each has the wall time that was logged with it.

use serde::Serialize;

use crate::convert;
use quorate_rules::{AuditEntry, AuditOutcome, ServiceName, Stamp, name_some};
use quorate_telling::{ClusterState, describe_switch};

/// How many events the page shows at most.
pub(super) const LONGEST: usize = 50;

/// One line of the timeline.
#[derive(Serialize)]
pub(super) struct Event {
    at: Time,
    service: Option<ServiceName>,
    text: String,
    /// Who asked for it.
    by: Option<String>,
    /// What to type to see more.
    command: Option<String>,
}

/// When something happened.
#[derive(Serialize)]
pub(super) struct Time {
    wall_ms: u64,
}

/// The newest first. `only` leaves out what concerns other services.
pub(super) fn events(state: &ClusterState, only: Option<&ServiceName>, limit: usize) -> Vec<Event> {
    let is_wanted = |name: &ServiceName| only.is_none_or(|only| only == name);
    let mut switches = vec![];
    for (name, service) in state.services().iter().filter(|(name, _)| is_wanted(name)) {
        switches.extend(service.switches().take(limit).map(|switch| (name, switch)));
    }

    // Only those that can be shown are put into words.
    switches.sort_by_key(|(_, switch)| std::cmp::Reverse(switch.authorised.at));
    let mut events = vec![];
    for (name, switch) in switches.into_iter().take(limit) {
        let remark = if switch.is_pending() {
            "; traffic moves after its steps"
        } else if switch.is_without_effect() {
            "; called off before traffic moved"
        } else {
            ""
        };
        events.push(Event {
            at: switch.authorised.into(),
            service: Some(name.clone()),
            text: describe_switch(switch, name) + remark,
            by: convert::text(switch.cause.by()),
            command: Some(format!("quoratectl switch show {name} {}", switch.epoch)),
        });
    }
    events.extend(outages(state, only, limit));
    let is_new = |entry: &&AuditEntry| {
        // Switches are in the list already.
        entry.outcome == AuditOutcome::Done && !["switch", "abort"].contains(&entry.action.word())
    };
    for entry in state
        .audit()
        .entries
        .iter()
        .rev()
        .filter(is_new)
        .filter(|entry| entry.action.concerns(is_wanted))
        .take(limit)
    {
        let service = entry.action.service().cloned();
        let details = [
            service
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            entry.action.to_string(),
        ];
        let details = details
            .into_iter()
            .filter(|detail| !detail.is_empty())
            .collect::<Vec<_>>()
            .join(": ");
        let reason = Some(entry.action.reason()).filter(|reason| !reason.is_empty());
        events.push(Event {
            at: entry.at.into(),
            service,
            text: format!(
                "{} {details}{}",
                entry.action.word(),
                reason.map(|why| format!(" ({why})")).unwrap_or_default()
            ),
            by: Some(entry.by.name.clone()),
            command: None,
        });
    }
    events.sort_by_key(|event| std::cmp::Reverse(event.at.wall_ms));
    events.truncate(limit);
    events
}

/// The beginnings and the ends of the newest incidents.
fn outages(state: &ClusterState, only: Option<&ServiceName>, limit: usize) -> Vec<Event> {
    let mut events = vec![];
    let incidents = state.incidents().iter().rev();
    let incidents = incidents.filter_map(|(id, incident)| Some((id, incident.narrowed_to(only)?)));
    for (id, incident) in incidents.take(limit) {
        let servers = incident.dead_servers();
        let (what, end) = if servers.is_empty() {
            (incident.region.to_string(), "can serve again")
        } else {
            (
                format!("{} in {}", name_some(servers, 2), incident.region),
                "has no users or is back",
            )
        };
        let whose = name_some(incident.services.keys(), 2);
        let event = |wall_ms, change: &str| Event {
            at: Time { wall_ms },
            service: only.cloned(),
            text: format!("{whose}: {what} {change}"),
            by: None,
            command: Some(format!("quoratectl history incidents {id}")),
        };
        events.push(event(incident.began().wall, "went down"));
        events.extend(incident.ended().map(|ended| event(ended.wall, end)));
    }
    events
}

impl From<Stamp> for Time {
    fn from(stamp: Stamp) -> Self {
        Self {
            wall_ms: stamp.wall,
        }
    }
}
