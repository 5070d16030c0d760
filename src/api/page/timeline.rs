//! What happened: switches, verdicts, and what people did.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::convert;
use quorate_leader::VerdictChange;
use quorate_rules::{AuditEntry, AuditOutcome, LogTime, ServiceName, Stamp};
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
    log_ms: u64,
    /// The time of day. `None` where only log time is known.
    wall_ms: Option<u64>,
}

/// Switches, verdicts and what people did, the newest first. `only` leaves out what concerns other services.
pub(super) fn events(
    state: &ClusterState,
    changes: &[VerdictChange],
    only: Option<&ServiceName>,
    limit: usize,
) -> Vec<Event> {
    let is_wanted = |name: &ServiceName| only.is_none_or(|only| only == name);
    let mut switches = vec![];
    let mut changes: BTreeMap<_, _> = changes
        .iter()
        .filter(|it| is_wanted(&it.service))
        .map(|it| {
            (
                (it.at, it.service.clone(), it.region.clone(), it.is_down),
                Some(it.wall),
            )
        })
        .collect();
    for (name, service) in state.services().iter().filter(|(name, _)| is_wanted(name)) {
        switches.extend(service.switches().take(limit).map(|switch| (name, switch)));
        // A node that has just started knows no earlier changes than these.
        for region in service.config().regions.iter().map(|region| &region.name) {
            let (up, down) = (service.up_since(region), service.down_since(region));
            if let Some(at) = down.or(up) {
                changes
                    .entry((at, name.clone(), region.clone(), down.is_some()))
                    .or_default();
            }
        }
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
    // Log time 0 marks a region that was never down. That is not an event.
    for ((at, service, region, is_down), wall_ms) in changes
        .into_iter()
        .filter(|(key, _)| key.0 > LogTime::default())
        .rev()
        .take(limit)
    {
        let change = if is_down {
            "went down"
        } else {
            "can serve again"
        };
        events.push(Event {
            at: Time {
                log_ms: at.0,
                wall_ms,
            },
            text: format!("{service}: {region} {change}"),
            service: Some(service),
            by: None,
            command: None,
        });
    }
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
    events.sort_by_key(|event| std::cmp::Reverse(event.at.log_ms));
    events.truncate(limit);
    events
}

impl From<Stamp> for Time {
    fn from(stamp: Stamp) -> Self {
        Self {
            log_ms: stamp.at.0,
            wall_ms: Some(stamp.wall),
        }
    }
}
