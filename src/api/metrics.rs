//! Metrics for Prometheus: counters of the process, and gauges that each scrape computes from the state.
//!
//! So a removed service leaves no series behind.

use std::{sync::Arc, time::Duration};

use metrics::{
    counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
    with_local_recorder,
};
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusHandle};

use crate::findings;
use crate::grpc::{self, Cluster, MAX_STATE_AGE, ReadInfo, Standing};
use crate::http::Answers;
use quorate_core::{
    Cause, Condition, DrainProgress, FailoverStatus, Finding, FindingKind, Phase, Sabotage,
    ServiceState, State, Verdict,
};
use quorate_proto::v1::{MemberHealth, MemberStatus};
use quorate_stored::upgrade::names::metrics::publish_earlier_name;

/// The upper ends of the buckets of durations, in seconds.
const BUCKETS: [f64; 13] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0,
];

const FOLD_EVERY: Duration = Duration::from_secs(5);

/// What the HTTP server answers for a node.
pub struct NodeAnswers {
    cluster: Arc<dyn Cluster>,
    counters: PrometheusHandle,
}

/// Starts counting. A process has one recorder: if it has one already, these counters stay empty.
pub fn install() -> Result<PrometheusHandle, BuildError> {
    let recorder = PrometheusBuilder::new()
        .set_buckets(&BUCKETS)?
        .build_recorder();
    let counters = recorder.handle();
    let _ = metrics::set_global_recorder(recorder);
    describe_counter!(
        "quorate_switches_total",
        "Switches that this node wrote as the leader"
    );
    describe_counter!(
        "quorate_leaderships_total",
        "How often this node became the leader"
    );
    describe_histogram!(
        "quorate_outage_seconds",
        "From the first failed probe until the verdict, and until DNS was written"
    );
    describe_histogram!(
        "quorate_probe_seconds",
        "Duration of the probes from this site"
    );
    describe_histogram!(
        "quorate_provider_call_seconds",
        "Duration of the calls to DNS providers"
    );
    describe_histogram!(
        "quorate_log_sync_seconds",
        "How long the disk took to store log entries"
    );
    counter!("quorate_leaderships_total").increment(0);
    Ok(counters)
}

/// Publishes the counters of each service before they count. Prometheus sees no increase in a series that begins at 1.
fn begin_counters(state: &State) {
    for (name, service) in state.services() {
        for cause in Cause::WORDS {
            counter!("quorate_switches_total", "service" => name.to_string(), "cause" => cause)
                .increment(0);
        }
        // Without records, nothing tells when DNS has followed.
        let dns = service.config().has_records().then_some("dns");
        for until in ["verdict"].into_iter().chain(dns) {
            let _ = histogram!("quorate_outage_seconds", "service" => name.to_string(), "until" => until);
        }
    }
}

/// Moves recorded durations into their buckets, without end. Each takes memory until then, also if nobody reads the metrics.
pub async fn fold_durations(counters: PrometheusHandle) {
    let mut ticks = tokio::time::interval(FOLD_EVERY);
    loop {
        ticks.tick().await;
        counters.run_upkeep();
    }
}

impl NodeAnswers {
    /// Answers for `cluster`, with the counters of [`install`].
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>, counters: PrometheusHandle) -> Self {
        Self { cluster, counters }
    }
}

impl Answers for NodeAnswers {
    fn ready(&self) -> Result<(), String> {
        grpc::ready(&*self.cluster)
    }

    fn verdicts(&self) -> serde_json::Value {
        grpc::verdicts_json(&*self.cluster)
    }

    fn metrics(&self) -> String {
        self.cluster
            .with_state(&mut |state, _| begin_counters(state));
        self.counters.run_upkeep();
        let recorder = PrometheusBuilder::new().build_recorder();
        with_local_recorder(&recorder, || {
            let standing = self.cluster.standing();
            let members = self.cluster.membership();
            let has_quorum = standing == Standing::Current && members.leader.is_some();
            let is_retired = matches!(standing, Standing::Retired(_));
            describe_gauge!(
                "quorate_node_retired",
                "1 once this node knows that it was removed or superseded"
            );
            gauge!("quorate_node_retired").set(flag(is_retired));
            describe_gauge!(
                "quorate_finding",
                "1 for each finding of a service or of the cluster; else absent"
            );
            self.cluster.with_state(&mut |state, read| {
                finding_gauges(&findings::of_cluster(state, &members, &standing));
                if !is_retired {
                    gauges(state, read, has_quorum);
                }
            });
            members.members.iter().for_each(member_gauges);
        });
        format!("{}{}", self.counters.render(), recorder.handle().render())
    }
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

fn finding_gauges(findings: &[Finding]) {
    for finding in findings {
        let service = finding.service.as_ref().map(ToString::to_string);
        let labels = [
            ("service", service.unwrap_or_default()),
            ("kind", finding.kind.word().to_owned()),
            ("subject", finding.subject.clone()),
            ("severity", finding.severity().word().to_owned()),
            ("planned", finding.is_planned.to_string()),
        ];
        gauge!("quorate_finding", &labels).set(1.0);
    }
}

fn gauges(state: &State, read: ReadInfo, has_quorum: bool) {
    describe_gauge!(
        "quorate_applied_index",
        "The last log entry in this node's state"
    );
    describe_gauge!("quorate_term", "The term of that entry");
    describe_gauge!(
        "quorate_log_time_seconds",
        "The cluster's clock, which stops without a leader"
    );
    describe_gauge!(
        "quorate_state_age_seconds",
        "How long ago this node last heard from a leader"
    );
    describe_gauge!("quorate_region_verdict", "1 up, 0 undecided, -1 down");
    describe_gauge!(
        "quorate_region_sites",
        "Sites of the electorate by their opinion"
    );
    describe_gauge!(
        "quorate_region_active",
        "1 for each region that the record answers, or will answer after the open switch"
    );
    describe_gauge!(
        "quorate_service_epoch",
        "The number of the service's last switch"
    );
    describe_gauge!(
        "quorate_service_switch_open",
        "1 while a switch is pending or open"
    );
    describe_gauge!(
        "quorate_service_frozen",
        "1 while automatic switches are frozen"
    );
    describe_gauge!(
        "quorate_service_blocked",
        "1 while a rule keeps traffic on a dead region or server"
    );
    describe_gauge!(
        "quorate_service_drift",
        "1 while the record was changed outside Quorate"
    );
    describe_gauge!(
        "quorate_service_protected",
        "1 if traffic would move if the active region died now"
    );
    describe_gauge!(
        "quorate_service_at_risk",
        "1 if the service would fail over now, but not if one more node died with the region"
    );
    describe_gauge!(
        "quorate_region_degraded",
        "1 while the region is not down, but its probes fail or are slow again and again"
    );
    describe_gauge!(
        "quorate_region_warning",
        "1 while the region's probes pass with a warning of this kind; else absent"
    );
    describe_gauge!(
        "quorate_service_in_window",
        "1 while a maintenance window holds automatic switches"
    );
    describe_gauge!(
        "quorate_service_away_seconds",
        "How long traffic has been elsewhere although the preferred region is up; 0 if it is there"
    );
    describe_gauge!(
        "quorate_service_flapping",
        "1 after three automatic switches within an hour, and while a server flaps"
    );
    describe_gauge!(
        "quorate_service_stalled",
        "1 while something keeps the open switch or the adoption from finishing"
    );
    describe_gauge!(
        "quorate_service_no_writes",
        "1 while no test commit of the service's database has succeeded for 10 s"
    );
    describe_gauge!(
        "quorate_service_watchdog_warning",
        "1 while a watchdog is silent, has a fault, would get no promises, or has a certificate that expires soon"
    );
    describe_gauge!(
        "quorate_service_observe_only",
        "1 while Quorate writes nothing for the service: `mode = \"observe\"`"
    );
    describe_gauge!(
        "quorate_replication_lag_seconds",
        "How far a region's table is behind the active region at most; absent while that is not known"
    );
    describe_gauge!(
        "quorate_replication_lag_limit_seconds",
        "The policy's max_replication_lag"
    );
    gauge!("quorate_applied_index").set(count(read.applied_index));
    gauge!("quorate_term").set(count(read.term));
    gauge!("quorate_log_time_seconds").set(count(read.log_time_ms) / 1000.0);
    if let Some(age) = read.age_ms {
        gauge!("quorate_state_age_seconds").set(count(age) / 1000.0);
    }
    // Without a leader nothing can switch, whatever this node knew last.
    let has_leader = read
        .age_ms
        .is_some_and(|age| Duration::from_millis(age) <= MAX_STATE_AGE);
    for service in state.services().values() {
        let findings = service_gauges(state, service, has_leader);
        if has_quorum {
            finding_gauges(&findings);
        }
    }
    placement_gauges(state);
    step_gauges(state);
}

/// What holds the switches with steps, and how long the steps of the last one took.
fn step_gauges(state: &State) {
    describe_gauge!(
        "quorate_service_switch_held",
        "1 while an approval, a rule or a failed step holds a switch; else absent"
    );
    describe_gauge!(
        "quorate_step_seconds",
        "How long a step of the service's last switch with steps took, or has run so far"
    );
    for (name, service) in state.services() {
        if let Some(hold) = state.step_hold(service) {
            let by = grpc::steps::hold_word(&hold);
            gauge!("quorate_service_switch_held", "service" => name.to_string(), "by" => by)
                .set(1.0);
        }
        let Some(switch) = service.switches().find(|it| it.procedure.is_some()) else {
            continue;
        };
        for run in switch.procedure.iter().flat_map(|it| &it.steps) {
            let Some(started) = run.started else { continue };
            let until = run
                .ended
                .or(switch.superseded)
                .unwrap_or(state.present_stamp());
            let labels = [
                ("service", name.to_string()),
                ("phase", run.step.phase.to_string()),
                ("step", run.step.name.to_string()),
            ];
            gauge!("quorate_step_seconds", &labels).set(until.since(started));
        }
    }
}

/// Where traffic and jobs should be, and where not.
fn placement_gauges(state: &State) {
    describe_gauge!(
        "quorate_region_primary",
        "1 for the active region that runs the jobs; else absent"
    );
    describe_gauge!(
        "quorate_region_drained",
        "1 while an operator wants no traffic in the region"
    );
    describe_gauge!(
        "quorate_region_dropped_addresses",
        "How many addresses of the region the records leave out; else absent"
    );
    describe_gauge!(
        "quorate_server_drained",
        "1 while an operator wants no traffic at the address; else absent"
    );
    describe_gauge!(
        "quorate_server_drain_remaining",
        "How many services may still send traffic to a drained address; else absent"
    );
    describe_gauge!(
        "quorate_service_overload",
        "1 while regions or servers die in turn as they get traffic"
    );
    for address in state.server_drains().keys() {
        let labels = [("address", address.to_string())];
        let drained = state
            .services()
            .values()
            .filter(|service| service.is_server_drained(*address));
        let remaining = drained.filter(|service| {
            state.server_drain_progress(service, *address) != DrainProgress::Clear
        });
        gauge!("quorate_server_drained", &labels).set(1.0);
        gauge!("quorate_server_drain_remaining", &labels).set(count(remaining.count() as u64));
    }
    for (name, service) in state.services() {
        for region in service.config().regions.iter().map(|region| &region.name) {
            let labels = [
                ("service", name.to_string()),
                ("region", region.to_string()),
            ];
            gauge!("quorate_region_active", &labels).set(flag(service.is_active(region)));
            gauge!("quorate_region_drained", "region" => region.to_string())
                .set(flag(state.drains().contains_key(region)));
            if service.target() == Some(region) {
                gauge!("quorate_region_primary", &labels).set(1.0);
            }
            if let Some(dropped) = service.placement().and_then(|it| it.dropped.get(region)) {
                gauge!("quorate_region_dropped_addresses", &labels)
                    .set(count(dropped.len() as u64));
            }
        }
    }
}

fn member_gauges(member: &MemberStatus) {
    describe_gauge!(
        "quorate_member_refused",
        "1 while the member takes no part and must be replaced"
    );
    describe_gauge!(
        "quorate_member_silent_seconds",
        "How long ago this node last heard from the member"
    );
    describe_gauge!(
        "quorate_member_write_errors",
        "Zones and tables in which the member cannot write"
    );
    describe_gauge!(
        "quorate_member_applied_index",
        "The last log entry in the member's state"
    );
    let labels = [
        ("member", member.id.to_string()),
        ("site", member.site.clone()),
    ];
    gauge!("quorate_member_applied_index", &labels)
        .set(count(member.applied_index.unwrap_or_default()));
    gauge!("quorate_member_refused", &labels).set(flag(member.health() == MemberHealth::Refused));
    gauge!("quorate_member_write_errors", &labels).set(count(member.write_errors.len() as u64));
    // A node says nothing about itself, or it would hide that the others do not hear it.
    if let Some(silent) = member.silent_ms {
        gauge!("quorate_member_silent_seconds", &labels).set(count(silent) / 1000.0);
    }
}

/// Returns the findings that the flags come from.
fn service_gauges(state: &State, service: &ServiceState, has_leader: bool) -> Vec<Finding> {
    let name = service.config().name.to_string();
    gauge!("quorate_service_epoch", "service" => name.clone()).set(count(service.epoch().0));
    let status = state.status(service);
    let mut findings = state.findings_with(service, &status);
    if Sabotage::MetricsIgnoreServers.active() {
        findings.retain(|finding| finding.condition != Condition::DeadServer);
    }
    let has = |kind| findings.iter().any(|finding| finding.kind == kind);

    // An alert must not end because an election has made the verdict unknown.
    let is_blocked = has(FindingKind::Blocked) || status.failover == FailoverStatus::Unknown;
    for (metric, set) in [
        ("quorate_service_switch_open", has(FindingKind::Switch)),
        ("quorate_service_frozen", status.frozen.is_some()),
        ("quorate_service_blocked", has_leader && is_blocked),
        (
            "quorate_service_observe_only",
            status.phase == Phase::Observing,
        ),
        (
            "quorate_service_at_risk",
            has_leader && has(FindingKind::AtRisk),
        ),
        ("quorate_service_in_window", state.is_in_window(service)),
        ("quorate_service_drift", has(FindingKind::Drift)),
        ("quorate_service_overload", has(FindingKind::Overload)),
        ("quorate_service_stalled", has(FindingKind::Stuck)),
        ("quorate_service_no_writes", has(FindingKind::NoWrites)),
        (
            "quorate_service_watchdog_warning",
            !state.watchdog_warnings(service).is_empty(),
        ),
        (
            "quorate_service_protected",
            has_leader && !has(FindingKind::NotProtected),
        ),
        ("quorate_service_flapping", has(FindingKind::Flapping)),
    ] {
        gauge!(metric, "service" => name.clone()).set(flag(set));
        publish_earlier_name(metric, &name, flag(set));
    }
    let away = service
        .away_since()
        .map_or(0.0, |since| state.log_time().since(since).as_secs_f64());
    gauge!("quorate_service_away_seconds", "service" => name.clone()).set(away);
    region_gauges(state, service, &findings, has_leader);
    findings
}

fn region_gauges(state: &State, service: &ServiceState, findings: &[Finding], has_leader: bool) {
    let name = service.config().name.to_string();
    for region in &service.config().regions {
        let labels = [
            ("service", name.clone()),
            ("region", region.name.to_string()),
        ];
        let verdict = match service.verdict(&region.name) {
            _ if !has_leader => 0.0,
            Verdict::Up => 1.0,
            Verdict::Undecided => 0.0,
            Verdict::Down => -1.0,
        };
        gauge!("quorate_region_verdict", &labels).set(verdict);
        let is_degraded = has_leader
            && findings.iter().any(|finding| {
                finding.kind == FindingKind::Degraded && finding.subject == region.name.as_str()
            });
        gauge!("quorate_region_degraded", &labels).set(flag(is_degraded));
        for kind in state.warnings(service, &region.name).into_keys() {
            let [service, region] = labels.clone();
            gauge!(
                "quorate_region_warning",
                &[service, region, ("kind", kind.word().into())]
            )
            .set(1.0);
        }
        if region.dynamodb.is_some() && service.target() != Some(&region.name) {
            if has_leader && let Some(lag) = state.lag_bound(service, &region.name).bound {
                gauge!("quorate_replication_lag_seconds", &labels).set(lag);
            }
            if let Some(limit) = service.config().policy.max_replication_lag {
                gauge!("quorate_replication_lag_limit_seconds", &labels).set(limit);
            }
        }
        let tally = state.tally(service, &region.name);
        let unknown = tally
            .sites
            .saturating_sub(tally.up)
            .saturating_sub(tally.down);
        for (opinion, sites) in [("up", tally.up), ("down", tally.down), ("unknown", unknown)] {
            let [service, region] = labels.clone();
            gauge!(
                "quorate_region_sites",
                &[service, region, ("opinion", opinion.into())]
            )
            .set(f64::from(sites));
        }
    }
}
