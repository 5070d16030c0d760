//! One incident as Markdown. What happened to several services is one row, so the tables do not grow with them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use prost_types::Timestamp;
use time::OffsetDateTime;
use time::macros::format_description;

use super::markdown::{escape, table};
use super::waves::{self, Event, EventKind, cause};
use crate::switch::steps::status;
use quorate_client::output::ms;
use quorate_proto::v1::{
    AuditEntry, AuditOutcome, GetIncidentResponse, Incident, IncidentDecision, IncidentImpact,
    Standstill, Step, SwitchStatus,
};

/// More services than this are counted in the timeline, and not named.
const NAMED_LIMIT: usize = 3;
/// How many causes the overview names.
const CAUSES_LIMIT: usize = 5;
/// Services fared alike if their times differ by no more than this, or by a tenth, in ms.
const ALIKE_MS: u64 = 10_000;

pub(super) fn markdown(answer: &GetIncidentResponse) -> String {
    let incident = answer.incident.clone().unwrap_or_default();
    [
        format!(
            "# Incident {}: outage of {}\n",
            incident.id,
            escape(&subject(&incident))
        ),
        overview(&incident, &answer.services) + &interruptions(answer) + &causes(&answer.services),
        format!(
            "## Timeline\n\n{}{}",
            timeline(&answer.services, &answer.standstills),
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

/// The waves, and the time without a quorum.
fn interruptions(answer: &GetIncidentResponse) -> String {
    let mut text = String::new();
    let most = answer.services.iter().max_by_key(|impact| impact.relapses);
    if let Some(impact) = most.filter(|impact| impact.relapses > 0) {
        let waves = u64::from(impact.relapses) + 1;
        let length = if impact.first_relapses.len() < impact.relapses as usize {
            "can include the time between them"
        } else {
            "is their sum"
        };
        text += &format!("* It came in **{waves} waves**. Its length {length}.\n");
    }
    if !answer.standstills.is_empty() {
        let time = ms(answer.standstills.iter().map(|it| it.duration_ms).sum());
        text += &format!(
            "* **Quorate had no quorum for {time}**, and could reach no verdict or decision in that time.\n"
        );
    }
    text
}

/// The most frequent ones.
fn causes(impacts: &[IncidentImpact]) -> String {
    let mut causes: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for impact in impacts {
        for cause in waves::causes(impact) {
            causes.entry(cause).or_default().push(&impact.service);
        }
    }
    let mut causes: Vec<_> = causes.into_iter().collect();
    causes.sort_by_key(|(_, services)| Reverse(services.len()));

    let mut text = String::new();
    for ((numbers, cause), services) in causes.into_iter().take(CAUSES_LIMIT) {
        text += &format!(
            "* **Cause**{}, as the probes of {} saw it: {}.\n",
            waves::which(&numbers),
            escape(&name_or_count(&services)),
            escape(cause)
        );
    }
    text
}

/// The time between waves is no part of it.
pub(super) fn length(incident: &Incident) -> String {
    match incident.waves {
        0 | 1 => ms(incident.duration_ms),
        waves => format!("{} in {waves} waves", ms(incident.down_ms)),
    }
}

fn overview(incident: &Incident, impacts: &[IncidentImpact]) -> String {
    let worst = impacts.iter().max_by_key(|impact| impact.affected_ms);
    let caches = if worst.is_some_and(|impact| impact.ttl_seconds.is_none()) {
        "plus a TTL that Quorate does not know"
    } else {
        "the TTL included"
    };
    let began = utc(incident.began_at.as_ref());
    let lasted = length(incident);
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
            "* **Users were affected for {}**, {caches}. That is the longest time of any service.\n\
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

/// What happened to a service, in the order of cause and effect.
fn events(impact: &IncidentImpact) -> Vec<Event> {
    let mut events = waves::events(impact);
    for decision in &impact.decisions {
        let regions = placement(decision);
        events.push(Event::other(
            decision.decided_at,
            format!("decision: {}", describe(decision)),
        ));
        // A decision that finishes the steps of an earlier one has their events too.
        for event in step_events(decision) {
            if event.at.is_some() && !events.contains(&event) {
                events.push(event);
            }
        }
        events.push(Event::other(
            decision.written_at,
            format!("the providers hold {regions}"),
        ));
        for change in &decision.nameservers {
            events.push(Event::other(
                change.changed_at,
                format!("nameserver {} answers {regions}", change.server),
            ));
        }
    }
    events.push(waves::last_end(impact));
    events
}

fn step_events(decision: &IncidentDecision) -> Vec<Event> {
    let end = |step: &Step| {
        Event::other(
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
            Event::other(approval.at, format!("approved by {}", approval.by)),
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

fn timeline(impacts: &[IncidentImpact], standstills: &[Standstill]) -> String {
    struct Line<'i> {
        kind: EventKind,
        what: String,
        first: String,
        last: String,
        services: Vec<&'i str>,
    }

    let mut all = vec![];
    for impact in impacts {
        let placed = events(impact).into_iter().enumerate();
        all.extend(placed.filter_map(|(place, Event { at, kind, text })| {
            Some((utc(Some(&at?)), place, text, impact.service.as_str(), kind))
        }));
    }
    for standstill in standstills {
        let back = format!(
            "Quorate has a quorum again, after {}",
            ms(standstill.duration_ms)
        );
        let ends = [
            (standstill.began_at, "Quorate loses its quorum".to_owned()),
            (standstill.ended_at, back),
        ];
        all.extend(
            ends.map(|(at, what)| (utc(at.as_ref()), 0, what, "the cluster", EventKind::Other)),
        );
    }
    all.sort();

    let mut lines: Vec<Line<'_>> = vec![];
    let mut wave_begins = 0;
    let mut failed = BTreeSet::new();
    let mut recovered = BTreeSet::new();
    for (at, _, what, service, kind) in all {
        // A failure after most services have recovered begins a new wave. No line has events of two waves.
        if matches!(kind, EventKind::FirstFailure | EventKind::Relapse) {
            if recovered.len() * 2 >= failed.len() {
                wave_begins = lines.len();
                failed.clear();
                recovered.clear();
            }
            failed.insert(service);
            recovered.remove(service);
        } else if kind == EventKind::Recovery && failed.contains(service) {
            recovered.insert(service);
        }

        // A second failover to the same region has its own line. So has all that follows the service's relapse.
        let is_own_failure =
            |line: &Line<'_>| line.kind == EventKind::Relapse && line.services.contains(&service);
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
                kind,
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
        SwitchStatus::Simulated => " (simulated: nothing was written)",
        SwitchStatus::Superseded => " (replaced before all nameservers had it)",
        SwitchStatus::Authorised => " (not written yet)",
        SwitchStatus::Written => " (not at all nameservers yet)",
        SwitchStatus::Observed | SwitchStatus::Decided | SwitchStatus::Unspecified => "",
    };
    format!(
        "{}{by}, traffic to {}{remark}",
        plain_words(&decision.cause),
        placement(decision)
    )
}

/// The cause of a decision, for readers who do not know Quorate.
fn plain_words(cause: &str) -> &str {
    match cause {
        "addresses" => "change of servers",
        "manual" => "switch",
        "adopt" => "start from the existing records",
        "outside" => "change outside Quorate",
        "take-back" => "rollout taken back",
        "practice" => "practice switch",
        "abort" => "switch aborted",
        "revise" => "service file changed",
        "withdraw" => "switch called off",
        "restore" => "change outside Quorate undone",
        "degraded" => "failover from a degraded region",
        "short" => "failover for lack of servers",
        "leave" => "a region leaves",
        "join" => "a region joins",
        "spread" => "overload spread",
        plain => plain,
    }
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
    let matters = |entry: &&AuditEntry| {
        !answer.unrelated_actions.contains(&entry.index)
            && (is_change(entry) || utc(entry.at.as_ref()) > began)
    };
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
                let mut bound = match lost.bound_ms {
                    None => "unknown".to_owned(),
                    Some(span) if lost.estimate => {
                        format!("an estimate: those of the last {}", ms(span))
                    }
                    Some(0) => "none".to_owned(),
                    Some(bound) => format!("those of the last {}", ms(bound)),
                };
                if let Some(late) = &lost.late {
                    bound = format!("{bound}, and {}", late.detail);
                }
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
        let fate = (
            users,
            impact.set_ttl_seconds.or(impact.ttl_seconds),
            course(impact),
            waves::causes(impact),
        );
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
    let time = |seconds: u32| ms(u64::from(seconds) * 1_000);
    let ttl = match (worst.ttl_seconds, worst.set_ttl_seconds) {
        (Some(left), Some(set)) => format!(
            "{}, but resolvers could keep an earlier answer for {}",
            time(set),
            time(left)
        ),
        (Some(ttl), None) => time(ttl),
        (None, _) => "not known, and not included".to_owned(),
    };
    let is_one_probe = group.iter().all(|impact| impact.reason == worst.reason);
    let causes = waves::causes(worst);
    let reason = if causes.len() > 1 {
        let each: Vec<_> = causes.iter().map(|(_, cause)| *cause).collect();
        each.join("; then ")
    } else if is_one_probe {
        worst.reason.clone()
    } else {
        cause(&worst.reason).to_owned()
    };
    [names.join(", "), users, ttl, course(worst), reason]
}

fn course(impact: &IncidentImpact) -> String {
    let mut parts = vec![];
    if !impact.dead_servers.is_empty() {
        parts.push(format!("dead: {}", impact.dead_servers.join(", ")));
    }
    if impact.verdict_at.is_none() {
        parts.push("too few sites reported it in time for a verdict".to_owned());
    }
    parts.extend(waves::holds(impact));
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
    use quorate_proto::v1::{Casualty, LostWrites, Relapse};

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
            ..Default::default()
        });
        assert_eq!(
            cells(&timeline(&[app, outage("shop", 31, 41)], &[]), 1),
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
    fn each_wave_says_what_died_and_why_and_how_it_ended() {
        let casualty = |server: Option<&str>, at, reason: &str| Casualty {
            server: server.map(str::to_owned),
            first_failure_at: Some(second(at)),
            verdict_at: Some(second(at + 2)),
            reason: reason.to_owned(),
            held_by: server.map(|_| "frozen".to_owned()),
        };
        let mut app = outage("app", 1, 90);
        app.casualties = vec![casualty(Some("::1"), 1, "database")];
        app.relapses = 1;
        app.first_relapses.push(Relapse {
            recovered_at: Some(second(10)),
            first_failure_at: Some(second(30)),
            verdict_at: Some(second(32)),
            casualties: vec![
                casualty(Some("::2"), 30, "redis"),
                casualty(None, 70, "redis"),
            ],
            was_worked_around: true,
        });
        let text = markdown(&GetIncidentResponse {
            services: vec![app],
            standstills: vec![Standstill {
                began_at: Some(second(40)),
                ended_at: Some(second(65)),
                duration_ms: 25_000,
            }],
            ..Default::default()
        });

        let mut rest = text.as_str();
        for part in [
            "**2 waves**",
            "no quorum for 25 s",
            "of wave 1, as the probes of app saw it: database",
            "of wave 2, as the probes of app saw it: redis",
            "01.000 | first failed probe: server ::1 |",
            "03.000 | verdict: server ::1 is down |",
            "10.000 | what is still dead has left DNS and the caches |",
            "30.000 | a probe fails again: server ::2 |",
            "40.000 | Quorate loses its quorum |",
            "01:10.000 | the whole region fails |",
            "01:12.000 | verdict: the whole region is down |",
            "01:30.000 | up again |",
            "the rule \"frozen\" kept ::1, ::2 in DNS",
            "database; then redis",
        ] {
            rest = rest.split_once(part).expect(part).1;
        }
    }

    #[test]
    fn the_length_is_called_a_sum_only_while_all_waves_are_known() {
        let summary = |relapses| {
            let mut app = outage("app", 1, 90);
            app.relapses = relapses;
            app.first_relapses.push(Relapse::default());
            interruptions(&GetIncidentResponse {
                services: vec![app],
                ..Default::default()
            })
        };
        assert!(summary(1).contains("**2 waves**. Its length is their sum."));
        assert!(summary(8).contains("**9 waves**. Its length can include the time between them."));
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
                estimate: false,
                late: None,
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
