//! Turns observations into reports, and tracks what the replicated state already knows of them.
//!
//! Pure: it takes `Instant`s as data and does no I/O. It never judges: rise, fall and verdicts belong to the state. While the
//! node is blind, it counts nothing of an endpoint until that has passed `rise` times: then only the controls are cut off. The protocol is that of [`quorate_rules::report`]: a report
//! builds on the last one that was accepted, or that is expected to be. If the fate of one is unknown, the next is full. News that does
//! not fit into one report follows in the next.
//!
//! ```text
//!         next_report             on_accepted, build_on
//!   Idle ─────────────▶ InFlight ───────────────────────▶ Idle, the next report is a delta on this one
//!                          │ on_refused, on_unanswered (also after build_on)
//!                          └────────────────────────────▶ Idle, the next report is full
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use super::deploy::{DeployProgress, needed_passes};
use super::memory::Memory;
use super::streaks::Streaks;
use quorate_rules::{
    ActionChecks, DnsOpinion, Endpoint, EndpointId, LinkFault, NodeId, Observation, Outcome,
    REPORT_LIMIT, Recent, RecordChecks, Report, Run, SELF_CHECK_LIMIT, SelfCheck, ServiceName,
    SetupReport, StreakEnd, TROUBLES_LIMIT, Thresholds, Timing, Tolerance, WarningKind, Warnings,
    clean, millis,
};

/// How many ended runs of one endpoint are kept until the state accepts them. Older ones are dropped: runs that change
/// so often are too short to form an opinion.
pub const ENDED_LIMIT: usize = 8;

/// How many checks of each endpoint are kept for people to see.
pub const RECENT_CHECKS: usize = 20;

/// How long a failing endpoint keeps its failing dependencies after they have changed. Each change takes room in the log.
const DEPENDENCIES_PAUSE: Duration = Duration::from_secs(30);

/// One check of an endpoint, for people. Nothing is decided from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecentCheck {
    /// Whether the endpoint answered as configured.
    pub passed: bool,
    pub took_ms: u32,
}

/// The runs that one node observed, and how far they are reported.
#[derive(Debug, Default)]
pub struct ReportTracker {
    node: NodeId,
    /// Boxed, because half of the places in the map stay empty.
    endpoints: BTreeMap<EndpointId, Box<EndpointRuns>>,
    blind_reason: Option<String>,
    /// When the node last became blind, or stopped being so. Probes that began before do not count.
    sight_changed_at: Option<Instant>,
    /// When the node's sight last changed, as the last timing said it. A node without controls sees from its first report on.
    timed_sight: Option<Instant>,
    /// The number of the last report.
    seq: u64,
    /// The report that the next delta builds on. `None`: the next report is full.
    base: Option<u64>,
    in_flight: Option<InFlight>,
    /// The reports since the last full one that are built on, and not answered.
    expected: BTreeSet<u64>,
    is_urgent: bool,
    overdue: BTreeSet<EndpointId>,
    /// The endpoints with a streak that the state may not know as it is.
    with_streak_news: BTreeSet<EndpointId>,
    /// The results of the controls, and which peers are reached.
    self_check: SelfCheck,
    reported_self_check: Option<SelfCheck>,
    allows_application_warnings: bool,
}

/// What the state knows once it accepts the report.
#[derive(Debug)]
struct InFlight {
    seq: u64,
    /// The endpoints that the report names. After a full report the state knows no others.
    reported: Vec<(EndpointId, Option<ReportedRun>)>,
    is_full: bool,
    self_check: Option<SelfCheck>,
}

/// The part of a run that the state knows.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ReportedRun {
    number: u32,
    count: u32,
    details: Details,
}

/// What is news whenever it changes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Details {
    dependencies: Vec<String>,
    recent: Recent,
    warnings: Warnings,
}

#[derive(Debug, Default)]
struct EndpointRuns {
    /// Up to this count each failure is urgent.
    report_threshold: u32,
    fall: u32,
    rise: u32,
    tolerance: Option<Tolerance>,
    memory: Memory,
    streaks: Streaks,
    deploy: Option<Box<DeployProgress>>,
    /// The passes in a row since the node is blind, up to `rise`.
    blind_passes: u32,
    /// Whether enough failures have come since the last run of `rise` passes.
    is_down: bool,
    /// A run without an observation for longer than this has ended.
    max_wait: Duration,
    /// Number of the last run that began; 0 before the first.
    number: u32,
    current: Option<CurrentRun>,
    /// The runs before `current`, oldest first, numbered without a gap up to it.
    ended: VecDeque<EndedRun>,
    reported: Option<ReportedRun>,
    /// The last checks, oldest first. Those of a blind node are among them.
    recent: VecDeque<RecentCheck>,
}

#[derive(Debug)]
struct CurrentRun {
    outcome: Outcome,
    count: u32,
    reason: String,
    details: Details,
    last_observed: Instant,
    /// When other failing dependencies were last accepted as news.
    dependencies_changed_at: Option<Instant>,
}

impl CurrentRun {
    /// Gives a further failure the known cause, if its dependencies change too soon again.
    fn damp_changes(&mut self, failure: &mut Observation, now: Instant) {
        if failure.dependencies == self.details.dependencies {
            return;
        }
        if self
            .dependencies_changed_at
            .is_some_and(|at| now < at + DEPENDENCIES_PAUSE)
        {
            failure.dependencies = self.details.dependencies.clone();
            failure.reason = self.reason.clone();
        } else {
            self.dependencies_changed_at = Some(now);
        }
    }
}

#[derive(Debug)]
struct EndedRun {
    number: u32,
    outcome: Outcome,
    count: u32,
}

impl ReportTracker {
    /// A tracker without endpoints. Its first report is full.
    #[must_use]
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            ..Self::default()
        }
    }

    /// Adds an endpoint. One that is there already keeps its run.
    pub fn track(&mut self, endpoint: &Endpoint) {
        let runs = self.endpoints.entry(endpoint.id).or_default();
        (runs.report_threshold, runs.max_wait) = (endpoint.report_threshold, endpoint.max_wait());
        runs.fall = endpoint.fall;
        runs.rise = endpoint.rise;
        runs.tolerance = endpoint.tolerance;
    }

    /// Follows the deploys of an endpoint's service.
    pub fn follow_deploy(&mut self, endpoint: &Endpoint, now: Instant) {
        let Some(runs) = self.endpoints.get_mut(&endpoint.id) else {
            return;
        };
        if let Some(watch) = endpoint.deploy {
            let begin = || Box::new(DeployProgress::after(runs.memory.checks()));
            let deploy = runs.deploy.get_or_insert_with(begin);
            deploy.set_script_end(watch.script_end, now);
        } else {
            // A job may unfreeze without waiting for the nodes. An endpoint that still lapses keeps its record.
            let run = runs.current.as_ref();
            if run.is_some_and(|run| run.count >= needed_passes(runs.rise)) {
                runs.forgive_deploy();
            }
            runs.deploy = None;
        }
        self.note_passes_after_script(endpoint.id);
    }

    /// Returns whether the self-check has changed.
    fn note_passes_after_script(&mut self, id: EndpointId) -> bool {
        let runs = self.endpoints.get(&id);
        let index = runs.and_then(|runs| runs.deploy.as_ref()?.passed_after(runs.rise));
        let passed = &mut self.self_check.passed_after_script;
        if passed.get(&id).copied() == index {
            return false;
        }
        if let Some(index) = index {
            passed.insert(id, index);
        } else {
            passed.remove(&id);
        }
        true
    }

    /// Removes an endpoint. No report says so: the state removed it first.
    pub fn remove(&mut self, id: EndpointId) {
        self.endpoints.remove(&id);
        self.overdue.remove(&id);
        self.self_check.troubles.remove(&id);
        self.note_passes_after_script(id);
    }

    /// Drops the runs of an endpoint whose probe changed: they say nothing about the new probe.
    pub fn reset(&mut self, id: EndpointId) {
        if let Some(runs) = self.endpoints.get_mut(&id) {
            runs.clear();
        }
    }

    /// Marks the node as blind, with the reason, or as seeing again. Each change drops all runs, so that counting starts
    /// over.
    pub fn set_blind(&mut self, reason: Option<String>, now: Instant) {
        if reason.is_some() != self.blind_reason.is_some() {
            self.with_streak_news.extend(self.endpoints.keys());
            for runs in self.endpoints.values_mut() {
                runs.clear();
                if reason.is_some() {
                    runs.streaks.end(StreakEnd::SightLost, now);
                }
            }
            self.sight_changed_at = Some(now);
            self.is_urgent = true;
        }
        self.blind_reason = reason;
    }

    /// Sets the name of each control and why it fails, if it does. The next report carries them if they changed.
    pub fn set_controls(&mut self, controls: Vec<(String, Option<String>)>) {
        let cleaned =
            |(name, why): (String, Option<String>)| (clean(&name), why.map(|why| clean(&why)));

        // A node that loses one more control may have lost its way to the regions, too.
        let has_begun_to_fail = |(before, now): (&(_, Option<_>), &(_, Option<_>))| {
            before.1.is_none() && now.1.is_some()
        };
        if self.blind_reason.is_some()
            && self
                .self_check
                .controls
                .iter()
                .zip(&controls)
                .any(has_begun_to_fail)
        {
            self.endpoints.values_mut().for_each(|runs| runs.clear());
            self.is_urgent = true;
        }
        self.self_check.controls = controls
            .into_iter()
            .take(SELF_CHECK_LIMIT)
            .map(cleaned)
            .collect();
    }

    /// Sets which peers are reached. The next report carries them if they changed.
    pub fn set_peers(&mut self, peers: &BTreeMap<NodeId, bool>) {
        let peers = peers.iter().take(SELF_CHECK_LIMIT);
        self.self_check.peers = peers
            .map(|(peer, is_reached)| (*peer, *is_reached))
            .collect();
    }

    /// Sets which links work only in part, and whether the disk is nearly full. The next report carries them if they changed.
    pub fn set_node_faults(&mut self, links: BTreeMap<NodeId, LinkFault>, is_disk_scarce: bool) {
        self.self_check.broken_links = links;
        self.self_check.is_disk_scarce = is_disk_scarce;
    }

    /// Sets where this node can write. The next report carries it if it changed.
    pub fn set_zones(&mut self, zones: BTreeMap<String, Option<String>>) {
        self.self_check.zones = zones;
    }

    /// Sets whose records this node could write. The next report carries it if it changed.
    pub fn set_record_checks(&mut self, checks: RecordChecks) {
        self.self_check.records = Some(checks);
    }

    /// Sets what the checks of gates and steps found. The next report carries it if it changed.
    pub fn set_action_checks(&mut self, checks: BTreeMap<ServiceName, ActionChecks>) {
        self.self_check.actions = checks;
    }

    /// Sets what DNS answers for services without records. The next report carries it if it changed.
    pub fn set_dns_opinions(&mut self, mut opinions: BTreeMap<ServiceName, DnsOpinion>) {
        DnsOpinion::bound(&mut opinions);
        self.self_check.dns = opinions;
    }

    /// Sets what the checks of the set-ups found. The next report carries it if it changed.
    pub fn set_setup_report(&mut self, mut report: SetupReport) {
        report.bound();
        self.self_check.setup = Some(report);
    }

    pub fn is_blind(&self) -> bool {
        self.blind_reason.is_some()
    }

    /// Sets when the node's certificate expires, if that is soon. The next report carries it if it changed.
    pub fn set_certificate_expires(&mut self, expires: Option<u64>) {
        self.self_check.certificate_expires = expires;
    }

    /// Sets whether the node has no public port. The next report carries it if it changed.
    pub fn set_lack_of_public_port(&mut self, is_lacking: bool) {
        self.self_check.lacks_public_port = is_lacking;
    }

    /// Sets whether the cluster's version can log the warnings that applications send.
    pub fn allow_application_warnings(&mut self, are_allowed: bool) {
        self.allows_application_warnings = are_allowed;
    }

    /// Sets the interval between this node's heartbeats in tables. The next report carries it if it changed.
    pub fn set_heartbeat(&mut self, heartbeat: Duration) {
        self.self_check.heartbeat = Some(heartbeat);
    }

    /// Notes that a probe did not count through this node's fault. Returns whether that is new.
    pub fn set_trouble(&mut self, id: EndpointId, why: &str) -> bool {
        self.overdue.remove(&id);
        let troubles = &mut self.self_check.troubles;
        if troubles.len() >= TROUBLES_LIMIT && !troubles.contains_key(&id) {
            return false;
        }
        let why = clean(why);
        troubles.insert(id, why.clone()) != Some(why)
    }

    /// Has the other sites probe the endpoint at once, until the next result.
    pub fn set_overdue(&mut self, id: EndpointId) {
        self.is_urgent |= self.overdue.insert(id);
    }

    pub fn is_overdue(&self, id: EndpointId) -> bool {
        self.overdue.contains(&id)
    }

    /// Why the node is blind; `None` if it is not.
    pub fn blind_reason(&self) -> Option<&str> {
        self.blind_reason.as_deref()
    }

    /// Counts the result of a probe that began at `started`, unless the node's sight has changed since, or the endpoint
    /// was removed.
    pub fn observe(
        &mut self,
        id: EndpointId,
        mut observation: Observation,
        started: Instant,
        now: Instant,
    ) {
        if !self.allows_application_warnings {
            observation.warnings.remove(&WarningKind::Application);
        }
        self.overdue.remove(&id);
        self.self_check.troubles.remove(&id);
        let Some(runs) = self.endpoints.get_mut(&id) else {
            return;
        };
        runs.keep_check(observation.outcome, now.saturating_duration_since(started));
        if self.sight_changed_at.is_some_and(|at| started < at) {
            return;
        }
        if let Some(deploy) = &mut runs.deploy {
            deploy.observe(observation.outcome, started);
            if deploy.passed_after(runs.rise).is_some() {
                runs.forgive_deploy();
            }
        }
        if self.blind_reason.is_none() || runs.blind_passes >= runs.rise {
            let thresholds = Thresholds {
                fall: runs.fall,
                rise: runs.rise,
            };
            runs.streaks.observe(&observation, started, thresholds);
            self.is_urgent |= runs.observe(observation, now);
        } else {
            // A streak must not go on while its results do not count: its end would be late.
            runs.streaks.end(StreakEnd::SightLost, started);
            runs.observe_blind(&observation, now);
        }
        if runs.streaks.has_news() {
            self.with_streak_news.insert(id);
        }
        self.is_urgent |= self.note_passes_after_script(id);
    }

    /// Whether only some more passes stand between this node and an opinion on the endpoint, or the end of a deploy.
    ///
    /// That is not so in grey failure, where extra probes would only make runs of failures more likely.
    pub fn awaits_passes(&self, id: EndpointId) -> bool {
        let Some(runs) = self.endpoints.get(&id) else {
            return false;
        };
        let lacks_opinion = runs.current.as_ref().is_none_or(|run| {
            run.outcome == Outcome::Pass
                && run.count < runs.rise
                && !runs.is_down
                && run.details.recent.lapses < 2
        });
        let deploy = runs.deploy.as_ref();
        lacks_opinion || deploy.is_some_and(|deploy| deploy.awaits_passes(runs.rise))
    }

    /// The last checks of each endpoint, oldest first.
    pub fn recent_checks(&self) -> impl Iterator<Item = (EndpointId, &VecDeque<RecentCheck>)> {
        self.endpoints.iter().map(|(id, runs)| (*id, &runs.recent))
    }

    /// The outcome and count of the endpoint's current run.
    pub fn current_run(&self, id: EndpointId) -> Option<(Outcome, u32)> {
        self.endpoints
            .get(&id)?
            .current
            .as_ref()
            .map(|run| (run.outcome, run.count))
    }

    /// Whether a report should go out before the next tick: after a changed outcome, each failure up to the threshold,
    /// a change of blindness, or a refused report.
    pub fn is_urgent(&self) -> bool {
        self.is_urgent && self.in_flight.is_none()
    }

    /// The report to send now. The fate of one that is still in flight counts as unknown.
    pub fn next_report(&mut self, now: Instant, force_full: bool) -> Report {
        if force_full || self.in_flight.is_some() {
            self.give_up();
        }
        let base = self.base;
        let is_full = base.is_none();
        self.seq = self.seq.saturating_add(1);
        self.is_urgent = false;
        let (mut runs, mut lost, mut reported, mut unchanged) =
            (Vec::new(), Vec::new(), Vec::new(), 0);
        let mut length = 0;
        // Most endpoints have no news, and are visited only here.
        let mut order = Vec::new();
        for (&id, endpoint) in &mut self.endpoints {
            endpoint.drop_stale_run(now);
            if !is_full
                && endpoint
                    .current
                    .as_ref()
                    .is_some_and(|run| !endpoint.has_news(run))
            {
                unchanged += 1;
            } else {
                order.push((id, &*endpoint));
            }
        }
        // If not everything fits, new outcomes come before other news.
        order.sort_by_key(|(_, endpoint)| !is_full && !endpoint.has_new_outcome());
        for (id, endpoint) in order {
            match &endpoint.current {
                Some(run) => {
                    if length >= REPORT_LIMIT {
                        self.is_urgent |= is_full || endpoint.has_new_outcome();
                        // The state keeps what it knows until the next report.
                        unchanged += u32::from(!is_full && endpoint.reported.is_some());
                        continue;
                    }
                    reported.push((id, Some(endpoint.reported_part(run))));
                    let added = runs.len();
                    endpoint.append_unreported(id, run, &mut runs);
                    length += runs[added..].iter().map(Run::length).sum::<usize>();
                }
                None if endpoint.reported.is_some() => {
                    reported.push((id, None));
                    if !is_full {
                        lost.push(id);
                    }
                }
                None => {}
            }
        }
        // Such a report names all runs that are left.
        if self.blind_reason.is_some() && unchanged == 0 {
            lost.clear();
        }
        // An unchanged one is left out: it takes as many bytes as a few runs.
        let has_changed = self.reported_self_check.as_ref() != Some(&self.self_check);
        let self_check = (is_full || has_changed).then(|| self.self_check.clone());
        self.in_flight = Some(InFlight {
            seq: self.seq,
            reported,
            is_full,
            self_check: self_check.clone(),
        });
        Report {
            node: self.node,
            seq: self.seq,
            base,
            blind: self.blind_reason.clone(),
            runs,
            lost,
            overdue: self.overdue.clone(),
            unchanged,
            self_check,
            waited: 0,
            store: None,
            timing: None,
        }
    }

    /// The timing for the report that was just made, if there is news. `process` must differ between two starts of the node.
    pub fn timing(&mut self, report: &Report, process: u64, now: Instant) -> Option<Box<Timing>> {
        let is_full = report.base.is_none();
        let mut room = REPORT_LIMIT.saturating_sub(report.length());
        let mut streaks = vec![];
        if is_full {
            self.with_streak_news.extend(self.endpoints.keys());
        }
        debug_assert!(
            self.endpoints
                .iter()
                .all(|(id, runs)| !runs.streaks.has_news() || self.with_streak_news.contains(id))
        );
        for id in &self.with_streak_news {
            let Some(runs) = self.endpoints.get_mut(id) else {
                continue;
            };
            if is_full {
                runs.streaks.send_again();
            }
            streaks.extend(runs.streaks.report(*id, report.seq, now, &mut room));
        }

        let since = self.sight_changed_at.or(self.timed_sight).unwrap_or(now);
        let has_other_sight = self.timed_sight.replace(since) != Some(since);
        let seeing_for = self
            .blind_reason
            .is_none()
            .then(|| millis(now.saturating_duration_since(since)));
        (is_full || has_other_sight || !streaks.is_empty()).then(|| {
            Box::new(Timing {
                process,
                seeing_for,
                streaks,
            })
        })
    }

    /// The next report builds on this one without waiting for its answer. Ignored unless `seq` is in flight.
    ///
    /// Streaks are kept until the answer comes: a full report can replace runs that were lost, but not the end of a streak.
    pub fn build_on(&mut self, seq: u64) {
        let Some(report) = self.in_flight.take_if(|report| report.seq == seq) else {
            return;
        };
        if report.is_full {
            self.endpoints
                .values_mut()
                .for_each(|runs| runs.reported = None);
        }
        for (id, reported) in report.reported {
            if let Some(runs) = self.endpoints.get_mut(&id) {
                runs.set_reported(reported);
            }
        }
        if report.self_check.is_some() {
            self.reported_self_check = report.self_check;
        }
        self.base = Some(seq);
        self.expected.insert(seq);
    }

    /// Sends the streaks of report `seq` once more. Call it before [`Self::on_accepted`], which would forget those that have ended.
    ///
    /// The leader counts their ages back from the report's arrival. So one that was held up on its way dates them too late.
    pub fn repeat_streaks(&mut self, seq: u64) {
        for id in &self.with_streak_news {
            if let Some(runs) = self.endpoints.get_mut(id) {
                runs.streaks.repeat(seq);
            }
        }
    }

    /// The state accepted report `seq`. Ignored unless its answer is awaited.
    pub fn on_accepted(&mut self, seq: u64) {
        self.build_on(seq);
        if self.expected.remove(&seq) {
            self.with_streak_news.retain(|id| {
                let runs = self.endpoints.get_mut(id);
                runs.is_some_and(|runs| runs.streaks.confirm(seq))
            });
        }
    }

    /// The state refused report `seq`, and `last` is the last one that it accepted. The next report is full, with a higher
    /// number than both. Ignored unless the answer to `seq` is awaited.
    pub fn on_refused(&mut self, seq: u64, last: u64) {
        let is_in_flight = self.in_flight.as_ref().is_some_and(|it| it.seq == seq);
        if is_in_flight || self.expected.contains(&seq) {
            self.give_up();
            self.seq = self.seq.max(last);
            self.is_urgent = true;
        }
    }

    /// No answer came: the reports under way may or may not take effect. The next report is full.
    pub fn on_unanswered(&mut self) {
        if self.in_flight.is_some() || !self.expected.is_empty() {
            self.give_up();
        }
    }

    fn give_up(&mut self) {
        self.in_flight = None;
        self.expected.clear();
        self.base = None;
    }
}

impl EndpointRuns {
    /// The restarts of a deploy are no grey failure. If they counted, two deploys in a row would move the traffic after the second.
    fn forgive_deploy(&mut self) {
        if let Some((deploy, run)) = self.deploy.as_ref().zip(self.current.as_mut())
            && run.outcome == Outcome::Pass
        {
            self.memory.forgive_after(deploy.checks_before);
            run.details.recent = self.memory.recent(self.tolerance);
        }
    }

    fn observe_blind(&mut self, observation: &Observation, now: Instant) {
        self.blind_passes = match observation.outcome {
            Outcome::Pass => self.blind_passes + 1,
            Outcome::Fail => 0,
        };
        // The passes that show the site's sight also show that the endpoint is up.
        if self.blind_passes >= self.rise {
            for _ in 0..self.rise {
                self.observe(observation.clone(), now);
            }
        }
    }

    fn keep_check(&mut self, outcome: Outcome, took: Duration) {
        match self.recent.len() {
            0 => self.recent.reserve_exact(RECENT_CHECKS),
            RECENT_CHECKS => drop(self.recent.pop_front()),
            _ => {}
        }
        self.recent.push_back(RecentCheck {
            passed: outcome == Outcome::Pass,
            took_ms: u32::try_from(took.as_millis()).unwrap_or(u32::MAX),
        });
    }

    /// Counts one observation and returns whether it is urgent.
    fn observe(&mut self, mut observation: Observation, now: Instant) -> bool {
        self.drop_stale_run(now);
        if let Some(run) = &self.current {
            match run.outcome {
                Outcome::Fail if run.count >= self.report_threshold => self.is_down = true,
                Outcome::Pass if run.count >= self.rise => self.is_down = false,
                Outcome::Fail | Outcome::Pass => {}
            }
        }
        let outcome = observation.outcome;
        let goes_on = self
            .current
            .as_ref()
            .is_some_and(|run| run.outcome == outcome);
        // Up to the threshold, each failure is reported anyway.
        if goes_on
            && outcome == Outcome::Fail
            && let Some(run) = &mut self.current
            && run.count >= self.report_threshold
        {
            run.damp_changes(&mut observation, now);
        }
        self.memory.note(&observation, goes_on, self.tolerance);
        let details = Details {
            dependencies: observation.dependencies,
            recent: self.memory.recent(self.tolerance),
            warnings: self.memory.warnings(),
        };
        let reason = if outcome == Outcome::Pass && details.recent.bad > 0 {
            self.memory.reason().to_owned()
        } else {
            observation.reason
        };

        if goes_on && let Some(run) = &mut self.current {
            run.count = run.count.saturating_add(1);
            (run.reason, run.details, run.last_observed) = (reason, details, now);
            return outcome == Outcome::Fail && run.count <= self.report_threshold;
        }
        let previous = self.current.replace(CurrentRun {
            outcome,
            count: 1,
            reason,
            details,
            last_observed: now,
            dependencies_changed_at: None,
        });
        let has_changed = previous.is_some();
        if let Some(CurrentRun { outcome, count, .. }) = previous {
            if self.ended.len() == ENDED_LIMIT {
                self.ended.pop_front();
            }
            self.ended.push_back(EndedRun {
                number: self.number,
                outcome,
                count,
            });
        }
        self.number = self.number.saturating_add(1);
        has_changed || (outcome == Outcome::Fail && self.report_threshold > 0)
    }

    /// Drops a run whose last observation is too old to say that it goes on.
    fn drop_stale_run(&mut self, now: Instant) {
        let is_stale =
            |run: &CurrentRun| now.saturating_duration_since(run.last_observed) > self.max_wait;
        if self.current.as_ref().is_some_and(is_stale) {
            self.clear();
        }
    }

    fn clear(&mut self) {
        self.current = None;
        self.ended.clear();
        self.memory = Memory::default();
        if let Some(deploy) = &mut self.deploy {
            deploy.checks_before = 0;
        }
        self.blind_passes = 0;
        self.is_down = false;
    }

    fn reported_part(&self, run: &CurrentRun) -> ReportedRun {
        ReportedRun {
            number: self.number,
            count: run.count,
            details: run.details.clone(),
        }
    }

    /// Whether the run says more than the state knows.
    fn has_news(&self, run: &CurrentRun) -> bool {
        self.has_new_outcome()
            || self
                .reported
                .as_ref()
                .is_some_and(|known| known.details != run.details)
    }

    /// Whether the state lacks outcomes of the current run. Their count matters only up to the threshold.
    fn has_new_outcome(&self) -> bool {
        let Some(run) = &self.current else {
            return false;
        };
        self.reported.as_ref().is_none_or(|known| {
            known.number != self.number || known.count < run.count.min(self.report_threshold)
        })
    }

    /// Appends every run that the state does not know, the current one last.
    fn append_unreported(&self, id: EndpointId, current: &CurrentRun, runs: &mut Vec<Run>) {
        let known = self.reported.as_ref().map_or(0, |reported| reported.number);
        let mut before = None;
        for ended in &self.ended {
            if ended.number > known {
                runs.push(Run {
                    before,
                    ..Run::new(id, ended.outcome, ended.number, ended.count)
                });
            }
            before = Some(ended.count);
        }
        runs.push(Run {
            endpoint: id,
            outcome: current.outcome,
            number: self.number,
            count: current.count,
            before,
            reason: current.reason.clone(),
            dependencies: current.details.dependencies.clone(),
            recent: current.details.recent,
            warnings: current.details.warnings.clone(),
        });
    }

    fn set_reported(&mut self, reported: Option<ReportedRun>) {
        if let Some(reported) = &reported {
            // The last reported run stays: it may have ended since, and its final count is not reported yet.
            self.ended.retain(|ended| ended.number >= reported.number);
        }
        self.reported = reported;
    }
}
