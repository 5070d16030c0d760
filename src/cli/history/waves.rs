//! The waves of one service's outage in words: what died, why, and how each wave ended.

use std::collections::{BTreeMap, BTreeSet};

use prost_types::Timestamp;

use quorate_proto::v1::{Casualty, IncidentImpact};

/// One line of a service's timeline.
#[derive(PartialEq)]
pub(super) struct Event {
    /// `None` for what has not happened.
    pub at: Option<Timestamp>,
    pub kind: EventKind,
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EventKind {
    FirstFailure,
    /// A later wave begins.
    Relapse,
    /// A wave ends.
    Recovery,
    Other,
}

impl Event {
    fn new(kind: EventKind, at: Option<Timestamp>, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { at, kind, text }
    }

    /// One that neither begins nor ends a wave.
    pub fn other(at: Option<Timestamp>, text: impl Into<String>) -> Self {
        Self::new(EventKind::Other, at, text)
    }
}

/// Those of each wave that is kept.
fn casualties(impact: &IncidentImpact) -> impl Iterator<Item = &[Casualty]> {
    let later = impact.first_relapses.iter().map(|it| &it.casualties[..]);
    std::iter::once(&impact.casualties[..]).chain(later)
}

/// Why a probe failed, without the probe's name in the last brackets.
pub(super) fn cause(reason: &str) -> &str {
    let parts = reason
        .strip_suffix(')')
        .and_then(|text| text.rsplit_once(" ("));
    parts.map_or(reason, |(cause, _)| cause)
}

/// Each cause with the numbers of its waves, the earliest first. With one cause or one wave there are no numbers.
pub(super) fn causes(impact: &IncidentImpact) -> Vec<(BTreeSet<usize>, &str)> {
    let mut reasons = vec![];
    if impact.casualties.iter().all(|it| it.reason.is_empty()) {
        reasons.push((1, &impact.reason));
    }
    for (wave, number) in casualties(impact).zip(1..) {
        reasons.extend(wave.iter().map(|it| (number, &it.reason)));
    }
    reasons.retain(|(_, reason)| !reason.is_empty());

    let mut causes: Vec<(BTreeSet<usize>, &str)> = vec![];
    for (number, reason) in reasons {
        match causes.iter_mut().find(|(_, known)| *known == cause(reason)) {
            Some((numbers, _)) => numbers.extend([number]),
            None => causes.push(([number].into(), cause(reason))),
        }
    }
    if causes.len() == 1 || impact.relapses == 0 {
        for (numbers, _) in &mut causes {
            numbers.clear();
        }
    }
    causes
}

/// ` of waves 2 and 3`, or nothing.
pub(super) fn which(numbers: &BTreeSet<usize>) -> String {
    let numbers: Vec<_> = numbers.iter().map(ToString::to_string).collect();
    match &numbers[..] {
        [] => String::new(),
        [only] => format!(" of wave {only}"),
        [others @ .., last] => format!(" of waves {} and {last}", others.join(", ")),
    }
}

/// Which rules kept dead servers in the records.
pub(super) fn holds(impact: &IncidentImpact) -> impl Iterator<Item = String> {
    let mut held: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for casualty in casualties(impact).flatten() {
        if let Some(rule) = &casualty.held_by {
            held.entry(rule).or_default().insert(casualty.server());
        }
    }
    held.into_iter().map(|(rule, servers)| {
        let servers: Vec<_> = servers.into_iter().collect();
        format!("the rule \"{rule}\" kept {} in DNS", servers.join(", "))
    })
}

/// All but the end of the last wave.
pub(super) fn events(impact: &IncidentImpact) -> Vec<Event> {
    let verdict = format!(
        "verdict: down, by {} of {} sites",
        impact.sites_down, impact.sites
    );
    let mut events = deaths(
        &impact.casualties,
        Event::new(
            EventKind::FirstFailure,
            impact.first_failure_at,
            "first failed probe",
        ),
        Event::other(impact.verdict_at, verdict),
    );
    for (before, relapse) in casualties(impact).zip(&impact.first_relapses) {
        events.push(end(
            relapse.recovered_at,
            relapse.was_worked_around,
            spares_region(before),
        ));
        events.extend(deaths(
            &relapse.casualties,
            Event::new(
                EventKind::Relapse,
                relapse.first_failure_at,
                "a probe fails again",
            ),
            Event::other(relapse.verdict_at, "verdict: down again"),
        ));
    }
    events
}

/// `failure` and `verdict` say all about a wave that took the whole region at once.
fn deaths(casualties: &[Casualty], failure: Event, verdict: Event) -> Vec<Event> {
    if casualties.iter().all(|it| it.server.is_none()) {
        return vec![failure, verdict];
    }
    let mut events = vec![];
    for casualty in casualties {
        let subject = match &casualty.server {
            Some(address) => format!("server {address}"),
            None => "the whole region".to_owned(),
        };
        let at = casualty.first_failure_at;
        events.push(if events.is_empty() {
            Event::new(failure.kind, at, format!("{}: {subject}", failure.text))
        } else {
            Event::other(at, format!("{subject} fails"))
        });
        events.push(Event::other(
            casualty.verdict_at,
            format!("verdict: {subject} is down"),
        ));
    }
    events
}

pub(super) fn last_end(impact: &IncidentImpact) -> Event {
    if impact.is_removed {
        return Event::other(impact.ended_at, "the region or the service is removed");
    }
    let last = casualties(impact).nth(impact.relapses as usize);
    end(
        impact.ended_at,
        impact.is_worked_around,
        last.map_or(!impact.dead_servers.is_empty(), spares_region),
    )
}

fn spares_region(wave: &[Casualty]) -> bool {
    !wave.is_empty() && wave.iter().all(|it| it.server.is_some())
}

fn end(at: Option<Timestamp>, is_worked_around: bool, region_lived: bool) -> Event {
    let text = match (is_worked_around, region_lived) {
        (false, _) => "up again",
        (true, false) => "up again, without its dead addresses",
        (true, true) => "what is still dead has left DNS and the caches",
    };
    Event::new(EventKind::Recovery, at, text)
}
