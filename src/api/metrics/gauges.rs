//! The gauges that each scrape computes from the state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{help, text};
use crate::convert::steps;
use crate::findings;
use crate::standing::Standing;
use crate::view::NodeView;
use quorate_proto::MAX_STATE_AGE;
use quorate_proto::v1::{MemberHealth, MemberStatus, ReadInfo};
use quorate_rules::{Phase, Sabotage, ServiceState, Verdict};
use quorate_telling::{
    ClusterState, Condition, DrainProgress, FailoverStatus, Finding, FindingKind,
    deploy_explains_harm,
};

/// The lines of each gauge. The format wants them together.
#[derive(Default)]
struct Gauges(BTreeMap<&'static str, String>);

impl Gauges {
    /// Call it only once for each series.
    fn set(&mut self, name: &'static str, labels: &[(&str, &str)], value: f64) {
        let head = || text::head(name, "gauge", help::of(name));
        let lines = self.0.entry(name).or_insert_with(head);
        text::sample(lines, name, &text::labels(labels.iter().copied()), value);
    }
}

/// The text of each gauge.
pub(super) fn render(view: &NodeView) -> Vec<String> {
    let NodeView {
        state,
        read,
        standing,
        members,
        ..
    } = view;
    let is_retired = matches!(standing, Standing::Retired(_));

    let mut out = Gauges::default();
    out.set("quorate_node_retired", &[], flag(is_retired));
    let mut found = findings::of_cluster(state, members, standing);
    if !is_retired {
        found.extend(gauges(&mut out, state, *read, members.leader.is_some()));
    }
    finding_gauges(&mut out, &found);
    for member in &members.members {
        member_gauges(&mut out, member);
    }
    out.0.into_values().map(|lines| lines + "\n").collect()
}

#[expect(
    clippy::cast_precision_loss,
    reason = "indices and epochs stay far below 2^53"
)]
fn count(n: u64) -> f64 {
    n as f64
}

fn flag(set: bool) -> f64 {
    f64::from(u8::from(set))
}

fn finding_gauges(out: &mut Gauges, findings: &[Finding]) {
    // Findings may differ only in their words.
    let mut seen = BTreeSet::new();
    for finding in findings {
        let labels = [
            (
                "service",
                finding.service.as_ref().map_or("", |name| name.as_str()),
            ),
            ("kind", finding.kind.word()),
            ("subject", &finding.subject),
            ("severity", finding.severity().word()),
            ("planned", if finding.is_planned { "true" } else { "false" }),
        ];
        if seen.insert(labels) {
            out.set("quorate_finding", &labels, 1.0);
        }
    }
}

/// Returns the findings of the services, if a quorum confirms them.
fn gauges(
    out: &mut Gauges,
    state: &ClusterState,
    read: ReadInfo,
    has_quorum: bool,
) -> Vec<Finding> {
    out.set("quorate_applied_index", &[], count(read.applied_index));
    out.set("quorate_term", &[], count(read.term));
    out.set(
        "quorate_log_time_seconds",
        &[],
        count(read.log_time_ms) / 1000.0,
    );
    if let Some(age) = read.age_ms {
        out.set("quorate_state_age_seconds", &[], count(age) / 1000.0);
    }
    // Without a leader nothing can switch, whatever this node knew last.
    let has_leader = read
        .age_ms
        .is_some_and(|age| Duration::from_millis(age) <= MAX_STATE_AGE);
    let mut found = vec![];
    for service in state.services().values() {
        let findings = service_gauges(out, state, service, has_leader);
        if has_quorum {
            found.extend(findings);
        }
    }
    placement_gauges(out, state);
    step_gauges(out, state);
    found
}

/// What holds the switches with steps, and how long the steps of the last one took.
fn step_gauges(out: &mut Gauges, state: &ClusterState) {
    for (name, service) in state.services() {
        if let Some(hold) = state.sequencer(service).step_hold() {
            let by = steps::hold_word(&hold);
            out.set(
                "quorate_service_switch_held",
                &[("service", name.as_str()), ("by", by)],
                1.0,
            );
        }
        let Some(switch) = service.switches().find(|it| it.procedure.is_some()) else {
            continue;
        };
        // Of two runs of one step, the later one counts.
        let mut seen = BTreeSet::new();
        for run in switch.procedure.iter().flat_map(|it| &it.steps).rev() {
            let Some(started) = run.started else { continue };
            let phase = run.step.phase.to_string();
            if !seen.insert((phase.clone(), &run.step.name)) {
                continue;
            }
            let until = run
                .ended
                .or(switch.superseded)
                .unwrap_or(state.present_stamp());
            let labels = [
                ("service", name.as_str()),
                ("phase", &phase),
                ("step", run.step.name.as_str()),
            ];
            out.set(
                "quorate_step_seconds",
                &labels,
                until.since(started).as_secs_f64(),
            );
        }
    }
}

/// Where traffic and jobs should be, and where not.
fn placement_gauges(out: &mut Gauges, state: &ClusterState) {
    for address in state.server_drains().keys() {
        let text = address.to_string();
        let labels = [("address", text.as_str())];
        let drained = state
            .services()
            .values()
            .filter(|service| service.is_server_drained(*address));
        let remaining = drained.filter(|service| {
            state.server_drain_progress(service, *address) != DrainProgress::Clear
        });
        out.set("quorate_server_drained", &labels, 1.0);
        out.set(
            "quorate_server_drain_remaining",
            &labels,
            count(remaining.count() as u64),
        );
    }
    let mut regions = BTreeSet::new();
    for (name, service) in state.services() {
        for region in service.config().regions.iter().map(|region| &region.name) {
            let labels = [("service", name.as_str()), ("region", region.as_str())];
            out.set(
                "quorate_region_active",
                &labels,
                flag(service.is_active(region)),
            );
            if regions.insert(region) {
                let is_drained = state.drains().contains_key(region);
                out.set(
                    "quorate_region_drained",
                    &[("region", region.as_str())],
                    flag(is_drained),
                );
            }
            if service.primary() == Some(region) {
                out.set("quorate_region_primary", &labels, 1.0);
            }
            if let Some(dropped) = service.placement().and_then(|it| it.dropped.get(region)) {
                out.set(
                    "quorate_region_dropped_addresses",
                    &labels,
                    count(dropped.len() as u64),
                );
            }
        }
    }
}

fn member_gauges(out: &mut Gauges, member: &MemberStatus) {
    let id = member.id.to_string();
    let labels = [("member", id.as_str()), ("site", &member.site)];
    out.set(
        "quorate_member_applied_index",
        &labels,
        count(member.applied_index.unwrap_or_default()),
    );
    out.set(
        "quorate_member_refused",
        &labels,
        flag(member.health() == MemberHealth::Refused),
    );
    out.set(
        "quorate_member_write_errors",
        &labels,
        count(member.write_errors.len() as u64),
    );
    // A node says nothing about itself, or it would hide that the others do not hear it.
    if let Some(silent) = member.silent_ms {
        out.set(
            "quorate_member_silent_seconds",
            &labels,
            count(silent) / 1000.0,
        );
    }
}

/// Returns the findings that the flags come from.
fn service_gauges(
    out: &mut Gauges,
    state: &ClusterState,
    service: &ServiceState,
    has_leader: bool,
) -> Vec<Finding> {
    let name = service.config().name.as_str();
    out.set(
        "quorate_service_epoch",
        &[("service", name)],
        count(service.epoch().0),
    );
    let status = state.status(service);
    let mut findings = state.findings_with(service, &status);
    if Sabotage::MetricsIgnoreServers.active() {
        findings.retain(|finding| finding.condition != Condition::DeadServer);
    }
    let has = |kind| findings.iter().any(|finding| finding.kind == kind);

    // An alert must not end because an election has made the verdict unknown.
    let is_blocked = has(FindingKind::BLOCKED) || status.failover == FailoverStatus::Unknown;
    for (metric, set) in [
        ("quorate_service_switch_open", has(FindingKind::SWITCH)),
        ("quorate_service_frozen", status.frozen.is_some()),
        (
            "quorate_service_deploying",
            deploy_explains_harm(state, service),
        ),
        ("quorate_service_blocked", has_leader && is_blocked),
        (
            "quorate_service_observe_only",
            status.phase == Phase::Observing,
        ),
        (
            "quorate_service_at_risk",
            has_leader && has(FindingKind::AT_RISK),
        ),
        (
            "quorate_service_in_window",
            state.checks(service).is_in_window(),
        ),
        ("quorate_service_drift", has(FindingKind::DRIFT)),
        ("quorate_service_overload", has(FindingKind::OVERLOAD)),
        ("quorate_service_stalled", has(FindingKind::STUCK)),
        ("quorate_service_no_writes", has(FindingKind::NO_WRITES)),
        (
            "quorate_service_watchdog_warning",
            !state.watchdog_warnings(service).is_empty(),
        ),
        (
            "quorate_service_protected",
            has_leader && !has(FindingKind::NOT_PROTECTED),
        ),
        ("quorate_service_flapping", has(FindingKind::FLAPPING)),
    ] {
        out.set(metric, &[("service", name)], flag(set));
    }
    let away = service
        .away_since()
        .map_or(0.0, |since| state.log_time().since(since).as_secs_f64());
    out.set("quorate_service_away_seconds", &[("service", name)], away);
    region_gauges(out, state, service, &findings, has_leader);
    findings
}

fn region_gauges(
    out: &mut Gauges,
    state: &ClusterState,
    service: &ServiceState,
    findings: &[Finding],
    has_leader: bool,
) {
    let name = service.config().name.as_str();
    for region in &service.config().regions {
        let labels = [("service", name), ("region", region.name.as_str())];
        let verdict = match service.verdict(&region.name) {
            _ if !has_leader => 0.0,
            Verdict::Up => 1.0,
            Verdict::Undecided => 0.0,
            Verdict::Down => -1.0,
        };
        out.set("quorate_region_verdict", &labels, verdict);
        let is_degraded = has_leader
            && findings.iter().any(|finding| {
                finding.kind == FindingKind::DEGRADED && finding.subject == region.name.as_str()
            });
        out.set("quorate_region_degraded", &labels, flag(is_degraded));
        for kind in state.warnings(service, &region.name).into_keys() {
            let [service, region] = labels;
            out.set(
                "quorate_region_warning",
                &[service, region, ("kind", kind.word())],
                1.0,
            );
        }
        if region.dynamodb.is_some() && service.primary() != Some(&region.name) {
            if has_leader && let Some(lag) = state.gates(service).lag_bound(&region.name).bound {
                out.set(
                    "quorate_replication_lag_seconds",
                    &labels,
                    lag.as_secs_f64(),
                );
            }
            if let Some(limit) = state.gates(service).table_lag_limit() {
                out.set(
                    "quorate_replication_lag_limit_seconds",
                    &labels,
                    limit.as_secs_f64(),
                );
            }
        }
        let tally = state.health(service).tally(&region.name);
        let unknown = tally
            .sites
            .saturating_sub(tally.up)
            .saturating_sub(tally.down);
        for (opinion, sites) in [("up", tally.up), ("down", tally.down), ("unknown", unknown)] {
            let [service, region] = labels;
            out.set(
                "quorate_region_sites",
                &[service, region, ("opinion", opinion)],
                f64::from(sites),
            );
        }
    }
}
