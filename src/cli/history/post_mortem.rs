//! One incident as Markdown. What happened to several services is one row, so the tables do not grow with them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use prost_types::Timestamp;
use time::OffsetDateTime;
use time::macros::format_description;

use super::markdown::{escape, table};
use crate::output::ms;
use crate::switch::steps::status;
use quorate_proto::v1::{
    AuditEntry, AuditOutcome, GetIncidentResponse, Incident, IncidentDecision, IncidentImpact,
    Step, SwitchStatus,
};

/// More services than this are counted in the timeline, and not named.
const NAMED_LIMIT: usize = 3;
/// Services fared alike if their times differ by no more than this, or by a tenth, in ms.
const ALIKE_MS: u64 = 10_000;

const FIRST_FAILURE: &str = "first failed probe";
const FURTHER_FAILURE: &str = "a probe fails again";
const RECOVERY: &str = "up again";

pub(super) fn markdown(answer: &GetIncidentResponse) -> String {
    let incident = answer.incident.clone().unwrap_or_default();
    [
        format!(
            "# Incident {}: outage of {}\n",
            incident.id,
            escape(&subject(&incident))
        ),
        overview(&incident) + &causes(&answer.services),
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

/// `west`, or `192.0.2.1 in west`.
pub(super) fn subject(incident: &Incident) -> String {
    let region = &incident.region;
    match incident.dead_servers.len() {
        0 => region.clone(),
        1..=NAMED_LIMIT => format!("{} in {region}", incident.dead_servers.join(", ")),
        count => format!("{count} servers in {region}"),
    }
}

fn name_or_count(services: &[&str]) -> String {
    match services.len() {
        ..=NAMED_LIMIT => services.join(", "),
        count => format!("{count} services"),
    }
}

/// Why the probe failed, without the probe's name in the last brackets.
fn cause(impact: &IncidentImpact) -> &str {
    let parts = impact
        .reason
        .strip_suffix(')')
        .and_then(|text| text.rsplit_once(" ("));
    parts.map_or(&impact.reason, |(cause, _)| cause)
}

/// The most frequent ones.
fn causes(impacts: &[IncidentImpact]) -> String {
    let mut causes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for impact in impacts.iter().filter(|impact| !impact.reason.is_empty()) {
        causes
            .entry(cause(impact))
            .or_default()
            .push(&impact.service);
    }
    let mut causes: Vec<_> = causes.into_iter().collect();
    causes.sort_by_key(|(_, services)| Reverse(services.len()));

    let mut text = String::new();
    for (cause, services) in causes.into_iter().take(NAMED_LIMIT) {
        text += &format!(
            "* **Cause**, as the probes of {} saw it: {}.\n",
            escape(&name_or_count(&services)),
            escape(cause)
        );
    }
    text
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
        (impact.first_failure_at, FIRST_FAILURE.to_owned()),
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
            (relapse.recovered_at, RECOVERY.to_owned()),
            (relapse.first_failure_at, FURTHER_FAILURE.to_owned()),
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
        "up again, without its dead addresses"
    } else {
        RECOVERY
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
    struct Line<'i> {
        what: String,
        first: String,
        last: String,
        services: Vec<&'i str>,
    }

    let mut all = vec![];
    for impact in impacts {
        let placed = events(impact).into_iter().enumerate();
        all.extend(placed.filter_map(|(place, (at, what))| {
            Some((utc(Some(&at?)), place, what, impact.service.as_str()))
        }));
    }
    all.sort();

    let mut lines: Vec<Line<'_>> = vec![];
    let mut wave_begins = 0;
    let mut failed = BTreeSet::new();
    let mut recovered = BTreeSet::new();
    for (at, _, what, service) in all {
        // A failure after most services have recovered begins a new wave. No line has events of two waves.
        if what == FIRST_FAILURE || what == FURTHER_FAILURE {
            if recovered.len() * 2 >= failed.len() {
                wave_begins = lines.len();
                failed.clear();
                recovered.clear();
            }
            failed.insert(service);
            recovered.remove(service);
        } else if what.starts_with(RECOVERY) && failed.contains(service) {
            recovered.insert(service);
        }

        // A second failover to the same region has its own line. So has all that follows the service's relapse.
        let is_own_failure =
            |line: &Line<'_>| line.what == FURTHER_FAILURE && line.services.contains(&service);
        let from = lines
            .iter()
            .rposition(is_own_failure)
            .unwrap_or(0)
            .max(wave_begins);
        match lines[from..].iter_mut().rfind(|line| line.what == what) {
            Some(line) if !line.services.contains(&service) => {
                line.last = at;
                line.services.push(service);
            }
            _ => lines.push(Line {
                what,
                first: at.clone(),
                last: at,
                services: vec![service],
            }),
        }
    }

    let rows = lines.into_iter().map(|mut line| {
        if line.last == line.first {
            line.last.clear();
        }
        line.services.sort_unstable();
        [
            line.first,
            line.what,
            name_or_count(&line.services),
            line.last,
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

/// Whether an action changed something that was running, and so may have caused an outage. Setting things up does not.
fn is_change(entry: &AuditEntry) -> bool {
    let is_set_up = match entry.action.as_str() {
        "apply-service" => entry.detail.is_none(),
        action => [
            "init-cluster",
            "add-member",
            "promote-member",
            "test-provider",
        ]
        .contains(&action),
    };
    !is_set_up
        && !matches!(
            entry.outcome(),
            AuditOutcome::Unchanged | AuditOutcome::Refused
        )
}

/// Whether one person did the same to two services.
fn is_same_action(one: &AuditEntry, other: &AuditEntry) -> bool {
    one.service
        .as_ref()
        .zip(other.service.as_ref())
        .is_some_and(|(one, other)| one != other)
        && (&one.by, &one.action, &one.detail) == (&other.by, &other.action, &other.detail)
        && (&one.reason, one.outcome) == (&other.reason, other.outcome)
}

fn actions(answer: &GetIncidentResponse) -> String {
    let began = utc(answer
        .incident
        .as_ref()
        .and_then(|incident| incident.began_at.as_ref()));
    let matters = |entry: &&AuditEntry| is_change(entry) || utc(entry.at.as_ref()) > began;
    let entries: Vec<_> = answer.actions.iter().filter(matters).collect();

    let row = |same: &[&AuditEntry]| {
        let entry = same[0];
        let services: Vec<_> = same
            .iter()
            .filter_map(|entry| entry.service.as_deref())
            .collect();
        let services = name_or_count(&services);
        let mut what = vec![entry.action.as_str(), &services, entry.detail()];
        what.retain(|part| !part.is_empty());
        [
            utc(entry.at.as_ref()),
            entry.by.clone(),
            what.join(" "),
            entry.reason().to_owned(),
            entry.outcome().to_string(),
        ]
    };
    let mut text = if entries.is_empty() {
        "The audit log has no action during the outage, and no change to a running service in the 15 minutes before.\n".to_owned()
    } else {
        let rows = entries.chunk_by(|one, other| is_same_action(one, other));
        table(["time", "who", "what", "reason", "outcome"], rows.map(row))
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

/// One row for all that fared alike, the worst first.
fn services(impacts: &[IncidentImpact]) -> String {
    let mut impacts: Vec<_> = impacts.iter().collect();
    impacts.sort_by_key(|impact| Reverse(impact.affected_ms));

    let mut groups: Vec<(_, Vec<&IncidentImpact>)> = vec![];
    for impact in impacts {
        let users = (impact.affected_ms > 0).then_some((impact.affects_users, impact.is_partial));
        let fate = (users, impact.ttl_seconds, course(impact), cause(impact));
        let is_near = |worst: u64| worst - impact.affected_ms <= ALIKE_MS.max(worst / 10);
        match groups
            .iter_mut()
            .find(|(own, group)| *own == fate && is_near(group[0].affected_ms))
        {
            Some((_, group)) => group.push(impact),
            None => groups.push((fate, vec![impact])),
        }
    }
    let header = [
        "service",
        "users affected",
        "TTL",
        "what happened",
        "failed probe",
    ];
    table(
        header,
        groups.iter().map(|(_, group)| row_of_services(group)),
    )
}

fn row_of_services(group: &[&IncidentImpact]) -> [String; 5] {
    let worst = group[0];
    let mut names: Vec<_> = group.iter().map(|impact| impact.service.as_str()).collect();
    names.sort_unstable();

    let mut users = affected(worst.affected_ms, worst.affects_users);
    let least = ms(group[group.len() - 1].affected_ms);
    if least != ms(worst.affected_ms) {
        users = format!("{least} to {users}");
    }
    if worst.is_partial && worst.affected_ms > 0 {
        users += " (some users: the records had live addresses too)";
    }
    let ttl = match worst.ttl_seconds {
        Some(ttl) => format!("{ttl} s"),
        None => "not known, and not included".to_owned(),
    };
    let is_one_probe = group.iter().all(|impact| impact.reason == worst.reason);
    let reason = if is_one_probe {
        &worst.reason
    } else {
        cause(worst)
    };
    [
        names.join(", "),
        users,
        ttl,
        course(worst),
        reason.to_owned(),
    ]
}

fn course(impact: &IncidentImpact) -> String {
    let mut parts = vec![];
    if !impact.dead_servers.is_empty() {
        parts.push(format!("dead: {}", impact.dead_servers.join(", ")));
    }
    if impact.verdict_at.is_none() {
        parts.push("too few sites reported it in time for a verdict".to_owned());
    }
    if let Some(rule) = &impact.held_by {
        parts.push(format!("the rule \"{rule}\" held the failover"));
    }
    if impact.decisions.is_empty() {
        parts.push("no switch".to_owned());
    }
    for decision in &impact.decisions {
        parts.push(describe(decision));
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
            "the outage came in {} waves",
            u64::from(impact.relapses) + 1
        ));
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::v1::{LostWrites, Relapse};

    fn second(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    fn outage(service: &str, began: i64, ended: i64) -> IncidentImpact {
        IncidentImpact {
            service: service.to_owned(),
            reason: format!("status 503 (http://{service}/health)"),
            first_failure_at: Some(second(began)),
            ended_at: Some(second(ended)),
            affected_ms: began.abs_diff(ended) * 1_000,
            ..Default::default()
        }
    }

    /// Two neighbouring cells of each row.
    fn cells(table: &str, first: usize) -> Vec<String> {
        let pair =
            |row: &str| row[2..].split(" | ").collect::<Vec<_>>()[first..first + 2].join(": ");
        table.lines().skip(2).map(pair).collect()
    }

    #[test]
    fn a_service_that_only_the_second_wave_hit_is_in_the_second_wave() {
        let mut app = outage("app", 1, 40);
        app.first_relapses.push(Relapse {
            recovered_at: Some(second(10)),
            first_failure_at: Some(second(30)),
            verdict_at: None,
        });
        assert_eq!(
            cells(&timeline(&[app, outage("shop", 31, 41)]), 1),
            [
                "first failed probe: app",
                "up again: app",
                "a probe fails again: app",
                "first failed probe: shop",
                "up again: app, shop"
            ]
        );
    }

    #[test]
    fn services_that_fared_alike_share_a_row() {
        let table = services(&[
            outage("app", 0, 20),
            outage("shop", 0, 50),
            outage("wiki", 0, 22),
        ]);
        assert_eq!(cells(&table, 0), ["shop: 50 s", "app, wiki: 20 s to 22 s"]);
    }

    #[test]
    fn a_change_before_the_outage_is_listed_and_the_set_up_is_not() {
        let apply = |service: &str, detail: Option<&str>| AuditEntry {
            at: Some(second(1)),
            by: "ada".to_owned(),
            action: "apply-service".to_owned(),
            service: Some(service.to_owned()),
            detail: detail.map(str::to_owned),
            ..Default::default()
        };
        let table = actions(&GetIncidentResponse {
            incident: Some(Incident {
                began_at: Some(second(9)),
                ..Default::default()
            }),
            actions: vec![
                apply("app", None),
                apply("app", Some("+fall = 1")),
                apply("shop", Some("+fall = 1")),
            ],
            ..Default::default()
        });
        assert_eq!(cells(&table, 1), ["ada: apply-service app, shop +fall = 1"]);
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
