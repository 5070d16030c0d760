//! The gates of a region with a `DynamoDB` table: whether its replica is active, and how far it lags behind.
//!
//! A sample counts only in the term in which it was logged, within [`SAMPLE_TTL`], and while the heartbeats still go through the
//! active region. Everything else is unknown, and unknown is never zero. A new leader logs a sample of its own within a moment.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::evidence::LagBound;
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::switch::{Intent, Switch};
use crate::health::heartbeat_trail::{RegionOutage, Trail};
use crate::health::replication::{Lag, LoggedSample, Replica, ReplicationSample, SAMPLE_TTL};
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Region;
use crate::model::stamp::Stamp;
use crate::model::version::Version;
use crate::state::{ServiceState, State};

/// A sample without news is logged again after this long.
const REFRESH: Duration = Duration::from_secs(5);
/// A sample with news is logged no sooner than this after the last one.
const PAUSE: Duration = Duration::from_millis(500);
/// How long after the probes' own time a verdict may come: reports are late, and leaders change.
const VERDICT_SLACK: Duration = Duration::from_secs(10);
/// A table and its application may die this far apart in one outage. If heartbeats failed earlier, the region has served
/// without them, and nobody knows what it wrote.
const OUTAGE_SPREAD: Duration = Duration::from_secs(25);
const UNDATED: &str = "only a heartbeat of an earlier leader has arrived, and neither the log nor the clocks show its age";

impl State {
    /// Whether the log dates the heartbeats of earlier leaders. Before that, each leader does it as far as it can.
    pub fn dates_heartbeats(&self) -> bool {
        self.version.number >= Version::V1
    }

    /// Keeps the samples of tables that some service has.
    pub(crate) fn record_replication_samples(
        &mut self,
        stamp: Stamp,
        samples: &[ReplicationSample],
    ) {
        for sample in samples {
            if let Some(logged) = self.place_sample(stamp, sample)
                && let Some(service) = self.services.get_mut(&sample.service)
            {
                service.readings.note_table(logged);
            }
        }
    }

    /// The sample with what the log knew before. `None` if no service has its table.
    fn place_sample(&self, stamp: Stamp, sample: &ReplicationSample) -> Option<LoggedSample> {
        let service = self.services.get(&sample.service)?;
        let active = service.config().region(&sample.through)?;
        service.config().region(&sample.region)?.dynamodb.as_ref()?;

        let earlier = service.last_sample(&sample.region);
        let mut logged = LoggedSample {
            sample: sample.clone().bounded(),
            stamp,
            last_known: None,
            trail: Trail::default(),
        };
        if self.dates_heartbeats() {
            logged.follow(earlier, self.region_outage(service, active, stamp));
        }
        if logged.known_lag().is_none() {
            logged.last_known = earlier.and_then(LoggedSample::known_lag);
        }
        Some(logged)
    }

    fn region_outage(
        &self,
        service: &ServiceState,
        region: &Region,
        now: Stamp,
    ) -> Option<RegionOutage> {
        let verdict = service.down_since(&region.name)?;
        let [began_ago, dead_for] = self.outage_ages(service, region, now);
        Some(RegionOutage {
            verdict,
            confirmation: quickest_confirmation(service, &region.name),
            began_ago,
            dead_for,
        })
    }

    /// Whether the leader should log this sample at `now`: it has news, or the logged one grows old.
    pub fn should_log_sample(&self, sample: &ReplicationSample, now: LogTime) -> bool {
        let Some(service) = self.services.get(&sample.service) else {
            return false;
        };
        let Ok(last) = self.current_sample(service, &sample.region) else {
            return true;
        };
        // This leader may die with the table. Its successor would date the outage later, and find a greater lag.
        if last.misses_outage(sample) {
            return true;
        }
        let limit = service.config().policy.max_replication_lag;
        let has_news = last.is_outdated_by(sample, limit, now)
            || service
                .down_since(&sample.through)
                .is_some_and(|down| last.stamp.at < down);
        now.since(last.stamp.at) >= if has_news { PAUSE } else { REFRESH }
    }

    /// The sample of a region that counts now.
    ///
    /// # Errors
    /// Why none does.
    pub fn current_sample<'a>(
        &self,
        service: &'a ServiceState,
        region: &RegionName,
    ) -> Result<&'a LoggedSample, Sentence> {
        let logged = service
            .replication_samples()
            .get(region)
            .ok_or(Sentence::NotRead)?;
        if logged.stamp.term != self.position.term {
            return Err(Sentence::NotReadInTerm);
        }
        if let Some(active) = service
            .primary()
            .filter(|active| **active != logged.sample.through)
        {
            return Err(Sentence::NotReadSince(active.clone()));
        }
        let age = self.log_time.since(logged.stamp.at);
        if age > SAMPLE_TTL {
            Err(Sentence::LastRead(age))
        } else {
            Ok(logged)
        }
    }

    /// How far a region's replica lags behind the active region.
    pub fn lag_bound(&self, service: &ServiceState, region: &RegionName) -> LagBound {
        let unknown = |text| LagBound { bound: None, text };
        let Some(table) = service
            .config()
            .region(region)
            .and_then(|region| region.dynamodb.as_ref())
        else {
            return unknown(Sentence::NoTable(region.clone()));
        };
        let logged = match self.current_sample(service, region) {
            Ok(logged) => logged,
            Err(why) => return unknown(why),
        };
        if logged.sample.lag == Lag::Strong {
            return LagBound {
                bound: Some(Duration::ZERO),
                text: Sentence::StronglyConsistent,
            };
        }
        let Some(timeline) = logged.timeline() else {
            let why = match &logged.sample.lag {
                Lag::Unknown(why) => why,
                _ => UNDATED,
            };
            let with_last = |lag| Sentence::LastKnownLag {
                why: why.to_owned(),
                lag,
            };
            return unknown(logged.last_known.map_or_else(|| why.into(), with_last));
        };
        let active = &logged.sample.through;
        let [sampled, now] = [logged.stamp.at, self.log_time].map(|at| timeline.convert(at));
        let down = service
            .down_since(active)
            .map(|verdict| timeline.down(verdict));
        let (until, age) = match (timeline.failing, down) {
            // The region may have written between this sample and its death.
            (None, Some(down)) if sampled < down => {
                (down, Sentence::OlderThanVerdict(active.clone()))
            }
            (None, _) => (sampled, Sentence::Old),
            (Some(failing), Some(down))
                if failing.after(service.detection_time(active)) >= down =>
            {
                (failing, Sentence::OlderThanOutage)
            }
            (Some(failing), Some(down))
                if failing.after(same_outage_span(service, active)) >= down =>
            {
                (failing, Sentence::OlderThanTableOutage(down.since(failing)))
            }
            // The region served on after its table stopped taking heartbeats, so its later writes count too.
            (Some(_), Some(down)) => (down, Sentence::MuchOlderThanOutage),
            (Some(failing), None) => {
                let silent = now.since(failing);
                (
                    now,
                    Sentence::OldAndRefused {
                        region: active.clone(),
                        silent,
                    },
                )
            }
        };
        let bound = until.since(timeline.seen);
        let text = Sentence::Heartbeat {
            region: table.region.clone(),
            bound,
            age: Box::new(age),
        };
        LagBound {
            bound: Some(bound),
            text,
        }
    }

    /// What a switch away from the active region may lose.
    pub(crate) fn lost_writes(&self, service: &ServiceState, intent: &Intent) -> Option<LagBound> {
        let has_table = service.config().region(&intent.to)?.dynamodb.is_some();
        let changes_region =
            intent.cause.powers().has_gates && service.primary() != Some(&intent.to);
        (has_table && changes_region).then(|| self.lag_bound(service, &intent.to))
    }

    /// The gates of a region; none if it has no table.
    pub fn gates(&self, service: &ServiceState, to: &Region) -> Vec<RuleResult> {
        if to.dynamodb.is_none() {
            return vec![];
        }
        vec![self.replica_gate(service, to), self.lag_gate(service, to)]
    }

    /// The gates for a switch, after the policy has had its say on those that do not pass.
    pub(crate) fn gates_for(
        &self,
        service: &ServiceState,
        to: &Region,
        cause: &Cause,
    ) -> Vec<RuleResult> {
        let mut gates = self.gates(service, to);
        // The leader is about to say what it finds, and that may be a replica far behind.
        let sample = self.current_sample(service, &to.name);
        if matches!(
            sample,
            Err(Sentence::NotReadInTerm | Sentence::NotReadSince(_))
        ) {
            return gates;
        }

        for gate in &mut gates {
            self.waive_gate(service, cause, gate);
        }
        gates
    }

    /// Lets a switch past a gate that does not pass, if the policy says so.
    pub(crate) fn waive_gate(&self, service: &ServiceState, cause: &Cause, gate: &mut RuleResult) {
        if gate.outcome == RuleOutcome::Pass {
            return;
        }
        let policy = &service.config().policy;
        let down_since = service
            .primary()
            .and_then(|active| service.down_since(active));
        if gate.is_accepted_unknown(policy) {
            gate.overridden = true;
        } else if let (Some(limit), Some(down)) = (cause.gate_limit(policy), down_since) {
            limit_hold(gate, limit, down.after(limit), self.log_time);
        }
    }

    pub(crate) fn replica_gate(&self, service: &ServiceState, to: &Region) -> RuleResult {
        let Some(table) = &to.dynamodb else {
            return RuleResult::new(Rule::GateReplica, true, Sentence::NoTable(to.name.clone()));
        };
        let (table, region) = (table.table.clone(), table.region.clone());
        let why = match self
            .current_sample(service, &to.name)
            .map(|logged| &logged.sample.replica)
        {
            Ok(replica @ (Replica::Usable(status) | Replica::Unusable(status))) => {
                let is_usable = matches!(replica, Replica::Usable(_));
                let detail = Sentence::Replica {
                    table,
                    region,
                    status: status.clone(),
                };
                return RuleResult::new(Rule::GateReplica, is_usable, detail);
            }
            Ok(Replica::Unknown(why)) => why.into(),
            Err(why) => why,
        };
        RuleResult::unknown(
            Rule::GateReplica,
            Sentence::UnknownReplica {
                table,
                region,
                why: Box::new(why),
            },
        )
    }

    pub(crate) fn lag_gate(&self, service: &ServiceState, to: &Region) -> RuleResult {
        let LagBound { bound, text } = self.lag_bound(service, &to.name);
        let limit = service.config().policy.max_replication_lag;
        let detail = Sentence::Lag {
            bound,
            limit,
            text: Box::new(text),
        };
        let last_known = self
            .current_sample(service, &to.name)
            .ok()
            .and_then(|logged| logged.last_known);
        match (bound, limit) {
            (Some(bound), Some(limit)) => RuleResult::new(Rule::GateLag, bound <= limit, detail),
            // A replica does not catch up by falling silent.
            (None, Some(limit)) if last_known > Some(limit) => {
                RuleResult::new(Rule::GateLag, false, detail)
            }
            (None, Some(_)) => RuleResult::unknown(Rule::GateLag, detail),
            // Without a limit the gate only measures, for the evidence.
            (_, None) => RuleResult::new(Rule::GateLag, true, detail),
        }
    }
}

/// Lets a gate hold a failover until `end`, and no longer.
fn limit_hold(result: &mut RuleResult, limit: Duration, end: LogTime, now: LogTime) {
    let gate = Box::new(result.detail.clone());
    if now < end {
        result.clears_at = Some(end);
        result.detail = Sentence::HoldLimit { gate, limit };
    } else {
        result.overridden = true;
        result.detail = Sentence::HeldLongEnough { gate, limit };
    }
}

/// How long before the verdict on a region its table may have failed, in the same outage.
fn same_outage_span(service: &ServiceState, region: &RegionName) -> Duration {
    quickest_confirmation(service, region).saturating_add(OUTAGE_SPREAD)
}

/// The least time from a region's first failure to its verdict.
fn quickest_confirmation(service: &ServiceState, region: &RegionName) -> Duration {
    let policy = &service.config().policy;
    let confirmation = |probe| {
        policy
            .confirm_interval(probe)
            .saturating_mul(policy.fall.saturating_sub(1))
    };
    service
        .probes(region)
        .map(|(probe, _)| confirmation(probe))
        .min()
        .unwrap_or_default()
}

impl ServiceState {
    /// The last sample of a region in any term, unless it is about an earlier active region.
    pub fn last_sample(&self, region: &RegionName) -> Option<&LoggedSample> {
        let logged = self.replication_samples().get(region)?;
        let last_move = self
            .switches()
            .filter(|switch| switch.from.as_ref() != Some(&switch.to))
            .find_map(Switch::took_effect);
        let is_current = last_move.is_none_or(|last| last.index < logged.stamp.index);
        (is_current && self.primary() == Some(&logged.sample.through)).then_some(logged)
    }

    /// The longest time from the first failure of a region to its verdict.
    pub fn detection_time(&self, region: &RegionName) -> Duration {
        let fall = self.config().policy.fall;
        let slowest = self
            .probes(region)
            .map(|(probe, _)| {
                probe
                    .interval
                    .saturating_mul(fall)
                    .saturating_add(probe.timeout)
            })
            .max();
        slowest.unwrap_or_default().saturating_add(VERDICT_SLACK)
    }
}
