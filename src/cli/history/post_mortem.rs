//! One incident as Markdown. What happened to several services is one line of the timeline, so its length does not grow with them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use prost_types::Timestamp;
use time::OffsetDateTime;
use time::macros::format_description;

use crate::output::ms;
use crate::switch::steps::status;
use quorate_core::printable;
use quorate_proto::v1::{
    AuditEntry, GetIncidentResponse, Incident, IncidentDecision, IncidentImpact, Step, SwitchStatus,
};

/// More services than this are counted in the timeline, and not named.
const NAMED_LIMIT: usize = 3;

pub(super) fn markdown(answer: &GetIncidentResponse) -> String {
    let incident = answer.incident.clone().unwrap_or_default();
    [
        format!(
            "# Incident {}: outage of {}\n",
            incident.id,
            escape(&incident.region)
        ),
        overview(&incident),
        format!(
            "## Timeline\n\n{}{}",
            timeline(&answer.services),
            steps(&answer.services)
        ),
        format!("## Who did what\n\n{}", actions(answer)),
        format!(
            "## Possible lost writes\n\n{}",
            lost_writes(&answer.services)
        ),
        format!("## Services\n\n{}", services(&answer.services)),
    ]
    .join("\n")
}

/// `2026-11-23 12:00:04.250`, which sorts as text; empty if there is none.
pub(super) fn utc(at: Option<&Timestamp>) -> String {
    let format =
        format_description!("[year]-[month]-[day] [hour]:[minute]:[second].[subsecond digits:3]");
    let nanos = at.map(|at| i128::from(at.seconds) * 1_000_000_000 + i128::from(at.nanos));
    let time = nanos.and_then(|it| OffsetDateTime::from_unix_timestamp_nanos(it).ok());
    time.and_then(|it| it.format(format).ok())
        .unwrap_or_default()
}

pub(super) fn affected(time_ms: u64, goes_on: bool) -> String {
    match (time_ms, goes_on) {
        (_, true) => format!("{} so far", ms(time_ms)),
        (0, false) => "no".to_owned(),
        (_, false) => ms(time_ms),
    }
}

fn overview(incident: &Incident) -> String {
    let began = utc(incident.began_at.as_ref());
    let lasted = ms(incident.duration_ms);
    let mut lines = vec![if incident.ended_at.is_some() {
        format!("* The outage began at {began}, and lasted {lasted}. All times are UTC.\n")
    } else {
        format!(
            "* The outage began at {began}, and **goes on** after {lasted}. All times are UTC.\n"
        )
    }];
    lines.push(if incident.affected_ms == 0 && !incident.affects_users {
        "* **No users were affected**: no service sent them to the region.\n".to_owned()
    } else {
        format!(
            "* **Users were affected for {}**, the TTL included. That is the longest time of any service.\n\
             * Services that sent users there: {} of {}.\n",
            affected(incident.affected_ms, incident.affects_users),
            incident.affected_services,
            incident.services
        )
    });
    if incident.forgotten_services > 0 {
        lines.push(format!(
            "* Further services, whose details are no longer kept: {}.\n",
            incident.forgotten_services
        ));
    }
    lines.concat()
}

/// What happened to a service, in the order of cause and effect. What has not happened has no time.
fn events(impact: &IncidentImpact) -> Vec<(Option<Timestamp>, String)> {
    let mut events = vec![
        (impact.first_failure_at, "first failed probe".to_owned()),
        (
            impact.verdict_at,
            format!(
                "verdict: down, by {} of {} sites",
                impact.sites_down, impact.sites
            ),
        ),
    ];
    for relapse in &impact.first_relapses {
        events.extend([
            (relapse.recovered_at, "verdict: up".to_owned()),
            (relapse.first_failure_at, "a probe fails again".to_owned()),
            (relapse.verdict_at, "verdict: down again".to_owned()),
        ]);
    }
    for decision in &impact.decisions {
        let regions = placement(decision);
        events.push((
            decision.decided_at,
            format!("decision: {}", describe(decision)),
        ));
        // A decision that finishes the steps of an earlier one has their events too.
        for event in step_events(decision) {
            if event.0.is_some() && !events.contains(&event) {
                events.push(event);
            }
        }
        events.push((decision.written_at, format!("the providers hold {regions}")));
        for change in &decision.nameservers {
            events.push((
                change.changed_at,
                format!("nameserver {} answers {regions}", change.server),
            ));
        }
    }
    let end = if impact.is_removed {
        "the region or the service is removed"
    } else if impact.is_worked_around {
        "verdict: up, without its dead addresses"
    } else {
        "verdict: up"
    };
    events.push((impact.ended_at, end.to_owned()));
    events
}

fn step_events(decision: &IncidentDecision) -> Vec<(Option<Timestamp>, String)> {
    let end = |step: &Step| {
        (
            step.ended_at,
            format!("step {}: {}", step.name, step.status()),
        )
    };
    let mut events: Vec<_> = decision.steps.iter().map(end).collect();
    if let Some(approval) = &decision.approval {
        let prepared = decision
            .steps
            .partition_point(|step| step.phase == "prepare");
        events.insert(
            prepared,
            (approval.at, format!("approved by {}", approval.by)),
        );
    }
    events
}

/// The section with each step and its time; empty if no decision had steps.
fn steps(impacts: &[IncidentImpact]) -> String {
    let mut rows = vec![];
    for impact in impacts {
        for decision in &impact.decisions {
            rows.extend(decision.steps.iter().map(|step| {
                [
                    impact.service.clone(),
                    decision.epoch.to_string(),
                    step.phase.clone(),
                    step.name.clone(),
                    status(step),
                    utc(step.started_at.as_ref()),
                    step.took_ms.map(ms).unwrap_or_default(),
                    step.detail.clone(),
                ]
            }));
        }
    }
    if rows.is_empty() {
        return String::new();
    }
    let header = [
        "service", "epoch", "phase", "step", "status", "started", "took", "detail",
    ];
    format!("\n## Steps\n\n{}", table(header, rows.into_iter()))
}

fn timeline(impacts: &[IncidentImpact]) -> String {
    #[derive(Default)]
    struct Line<'i> {
        times: BTreeSet<String>,
        /// Orders what happened in the same millisecond.
        place: usize,
        services: Vec<&'i str>,
    }

    let mut lines: BTreeMap<(String, usize), Line<'_>> = BTreeMap::new();
    for impact in impacts {
        let events = events(impact);
        for (place, (at, what)) in events.iter().enumerate() {
            if at.is_some() {
                // A second failover to the same region has its own line.
                let repeat = events[..place].iter().filter(|(_, it)| it == what).count();
                let line = lines.entry((what.clone(), repeat)).or_default();
                line.times.insert(utc(at.as_ref()));
                line.place = place;
                line.services.push(&impact.service);
            }
        }
    }

    let mut lines: Vec<_> = lines.into_iter().collect();
    lines.sort_by_key(|(_, line)| (line.times.first().cloned(), line.place));
    let rows = lines.into_iter().map(|((what, _), mut line)| {
        let services = match line.services.len() {
            ..=NAMED_LIMIT => line.services.join(", "),
            count => format!("{count} services"),
        };
        let first = line.times.pop_first().unwrap_or_default();
        [
            first,
            what,
            services,
            line.times.pop_last().unwrap_or_default(),
        ]
    });
    table(["time", "event", "for", "the last of them"], rows)
}

fn placement(decision: &IncidentDecision) -> String {
    let mut text = decision.regions.join(" + ");
    if !decision.dropped_addresses.is_empty() {
        text += &format!(" without {}", decision.dropped_addresses.join(", "));
    }
    if decision.is_last_resort {
        text += " (drained, the last resort)";
    }
    text
}

fn describe(decision: &IncidentDecision) -> String {
    let by = decision
        .by
        .as_ref()
        .map_or_else(String::new, |by| format!(" by {by}"));
    let is_answered = !decision.nameservers.is_empty()
        && decision
            .nameservers
            .iter()
            .all(|it| it.changed_at.is_some());
    let lacks_only_steps = is_answered && !decision.steps.is_empty();
    let remark = match decision.status() {
        SwitchStatus::Superseded if decision.without_effect => {
            " (called off: traffic did not move)"
        }
        _ if decision.without_effect => " (pending: traffic moves after its steps)",
        SwitchStatus::Written | SwitchStatus::Superseded if lacks_only_steps => " (steps are left)",
        SwitchStatus::Simulated => " (only observed: nothing was written)",
        SwitchStatus::Superseded => " (replaced before all nameservers had it)",
        SwitchStatus::Authorised => " (not written yet)",
        SwitchStatus::Written => " (not at all nameservers yet)",
        SwitchStatus::Observed | SwitchStatus::Decided | SwitchStatus::Unspecified => "",
    };
    format!(
        "{}{by}, traffic to {}{remark}",
        decision.cause,
        placement(decision)
    )
}

fn actions(answer: &GetIncidentResponse) -> String {
    let row = |entry: &AuditEntry| {
        let what = [
            Some(&entry.action),
            entry.service.as_ref(),
            entry.detail.as_ref(),
        ];
        let what: Vec<_> = what.into_iter().flatten().map(String::as_str).collect();
        [
            utc(entry.at.as_ref()),
            entry.by.clone(),
            what.join(" "),
            entry.reason.clone().unwrap_or_default(),
            entry.outcome().to_string(),
        ]
    };
    let mut text = if answer.actions.is_empty() {
        "The audit log has no entry from 15 minutes before the outage to its end.\n".to_owned()
    } else {
        table(
            ["time", "who", "what", "reason", "outcome"],
            answer.actions.iter().map(row),
        )
    };
    if answer.may_lack_actions {
        text += "\nEntries may be missing: the audit log no longer reaches back that far.\n";
    }
    text
}

fn lost_writes(impacts: &[IncidentImpact]) -> String {
    let mut rows = vec![];
    for impact in impacts {
        for decision in &impact.decisions {
            if let Some(lost) = &decision.lost_writes {
                let bound = match lost.bound_ms {
                    None => "unknown".to_owned(),
                    Some(0) => "none".to_owned(),
                    Some(bound) => format!("those of the last {}", ms(bound)),
                };
                rows.push([
                    impact.service.clone(),
                    describe(decision),
                    bound,
                    lost.detail.clone(),
                ]);
            }
        }
    }
    if rows.is_empty() {
        return "Not known: no decision of this incident has a measurement of replication.\n"
            .to_owned();
    }
    table(
        [
            "service",
            "decision",
            "writes that may be missing",
            "measured",
        ],
        rows.into_iter(),
    )
}

fn services(impacts: &[IncidentImpact]) -> String {
    let mut impacts: Vec<_> = impacts.iter().collect();
    impacts.sort_by_key(|impact| Reverse(impact.affected_ms));
    let row = |impact: &IncidentImpact| {
        let mut users = affected(impact.affected_ms, impact.affects_users);
        if impact.is_partial && impact.affected_ms > 0 {
            users += " (some users: the records had live addresses too)";
        }
        let ttl = match impact.ttl_seconds {
            Some(ttl) => format!("{ttl} s"),
            None => "not known, and not included".to_owned(),
        };
        [
            impact.service.clone(),
            users,
            ttl,
            course(impact),
            impact.reason.clone(),
        ]
    };
    table(
        [
            "service",
            "users affected",
            "TTL",
            "what happened",
            "failed probe",
        ],
        impacts.into_iter().map(row),
    )
}

fn course(impact: &IncidentImpact) -> String {
    let mut parts = vec![];
    if let Some(rule) = &impact.held_by {
        parts.push(format!("the rule \"{rule}\" held the failover"));
    }
    if impact.decisions.is_empty() {
        parts.push("no switch".to_owned());
    }
    for decision in &impact.decisions {
        parts.push(format!("epoch {}: {}", decision.epoch, describe(decision)));
        let late = decision
            .nameservers
            .iter()
            .filter(|it| it.changed_at.is_none());
        parts.extend(late.map(|it| format!("{} was not seen to answer it", it.server)));
    }
    if impact.omitted_decisions > 0 {
        parts.push(format!(
            "decisions that are left out: {}",
            impact.omitted_decisions
        ));
    }
    if impact.relapses > 0 {
        parts.push(format!(
            "the region went down {} times",
            u64::from(impact.relapses) + 1
        ));
    }
    parts.join("; ")
}

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let head = format!("| {} |\n{}|\n", header.join(" | "), "|---".repeat(N));
    let lines = rows.map(|row| format!("| {} |\n", row.map(|cell| escape(&cell)).join(" | ")));
    std::iter::once(head).chain(lines).collect()
}

/// Others' text stays text: it ends no cell, and becomes no markup, link or mention.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for c in printable(text).chars() {
        if "\\`*_[]<>|&~$".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    // Issue trackers find these after they have removed the escapes.
    escaped.replace('@', "＠").replace("://", "\\[:\\]//")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::v1::LostWrites;

    #[test]
    fn the_text_of_others_stays_in_its_cell() {
        assert_eq!(
            escape("a|b\n<img> ![x](https://example.com) @all \\"),
            r"a\|b�\<img\> !\[x\](https\[:\]//example.com) ＠all \\"
        );
    }

    #[test]
    fn writes_that_were_not_measured_are_not_called_safe() {
        let section = |lost| {
            let decision = IncidentDecision {
                lost_writes: lost,
                ..Default::default()
            };
            lost_writes(&[IncidentImpact {
                decisions: vec![decision],
                ..Default::default()
            }])
        };
        let measured = |bound_ms| {
            section(Some(LostWrites {
                bound_ms,
                detail: String::new(),
            }))
        };
        assert!(section(None).starts_with("Not known"));
        assert!(measured(None).contains("| unknown |"));
        assert!(measured(Some(0)).contains("| none |"));
        assert!(measured(Some(2_000)).contains("| those of the last 2 s |"));
    }
}
