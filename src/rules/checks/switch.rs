//! Checks the rules of a switch. A rule only answers: `due` and `authorise` decide by the answers, and `explain` prints them.

use std::time::Duration;

use crate::checks::tables::Gates;
use crate::decision::cause::{Cause, Destination, Subject};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::switch::{Intent, Switch};
use crate::health::counting::ServiceHealth;
use crate::log::holds::{ClusterHolds, Freeze};
use crate::model::action::RuleOutcome;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::{Failback, Region};
use crate::model::version::Version;
use crate::model::window;
use crate::placement::facts::Placer;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;
use crate::service::watchdogs::stoppages::OwnFence;

/// Whether the rules permit a switch of one service.
#[derive(Debug, Clone, Copy)]
pub struct Checks<'a> {
    pub(crate) service: &'a ServiceState,
    pub(crate) health: ServiceHealth<'a>,
    pub(crate) placer: Placer<'a>,
    pub(crate) gates: Gates<'a>,
    pub(crate) holds: &'a ClusterHolds,
    pub(crate) version: Version,
    pub(crate) now: LogTime,
    /// The wall time of the last command, for the windows.
    pub(crate) wall: u64,
}

impl Checks<'_> {
    /// The answer of every rule that applies to a switch, in the order in which `explain` shows them.
    pub fn check_rules(&self, intent: &Intent) -> Vec<RuleResult> {
        self.check_rules_except(intent, &[])
    }

    /// The same, without those rules of the cause whose answers the caller knows or does not need.
    pub fn check_rules_except(&self, intent: &Intent, skipped: &[Rule]) -> Vec<RuleResult> {
        let service = self.service;
        // A step of a rollout is about the new region, also while the old one keeps most of the traffic.
        let step = service
            .running_rollout()
            .filter(|_| intent.cause.capabilities().subject == Subject::RolloutStep);
        let to = step.map_or(&intent.to, |rollout| &rollout.plan.to);
        let Some(to) = service.config().region(intent.cause.region().unwrap_or(to)) else {
            return vec![];
        };

        let cause = &intent.cause;
        let capabilities = cause.capabilities();
        let mut results: Vec<_> = capabilities
            .rules
            .iter()
            .filter(|rule| !skipped.contains(rule))
            .filter_map(|rule| self.check_rule(*rule, to, cause))
            .collect();
        for result in &mut results {
            result.overridden = result.is_accepted_unknown(&service.config().policy);
        }
        if !capabilities.rules.contains(&Rule::CandidateClean) {
            results.extend(self.candidate_clean(to, cause));
        }

        if capabilities.has_gates {
            results.extend(self.drained(to, cause));
        }
        // An active region has users already, so its gates protect nobody.
        if capabilities.has_gates && !service.is_active(&to.name) {
            results.extend(self.gates.of_table_for(to, cause));
        }
        if capabilities.has_gates && service.is_standby(&to.name) {
            results.extend(self.gates.of_actions(&to.name, cause));
        }
        for result in &mut results {
            if result.outcome != RuleOutcome::Pass && cause.overrides(result.rule) {
                result.overridden = true;
            }
        }
        results
    }

    /// The first rule that does not permit a switch.
    pub fn blocking_rule(&self, intent: &Intent) -> Option<RuleResult> {
        self.check_rules(intent)
            .into_iter()
            .find(|result| !result.permits())
    }

    /// `None` if the rule does not apply.
    fn check_rule(&self, rule: Rule, to: &Region, cause: &Cause) -> Option<RuleResult> {
        let service = self.service;
        Some(match rule {
            Rule::ActiveDown => self.active_down(cause),
            Rule::ActiveDegraded => self.active_degraded(cause),
            Rule::CandidateClean => self.candidate_clean(to, cause)?,
            Rule::CandidateUp => self.candidate_up(to, cause),
            Rule::Drained => self.drained(to, cause)?,
            Rule::MinActive => self.min_active(&to.name, cause),
            Rule::Addresses => self.changed_addresses(to),
            Rule::Frozen => self.frozen(),
            Rule::Steady => self
                .own_fence(cause)
                .unwrap_or_else(|| self.steady(to, cause)),
            Rule::Drift if self.version.refuses_skipped_steps() && service.would_skip_steps() => {
                RuleResult::new(rule, false, Sentence::SkipsSteps)
            }
            Rule::Drift => self.drift(),
            Rule::Failback => failback(service),
            Rule::Window => self.window(cause),
            Rule::GateReplica => self.gates.replica_gate(to),
            Rule::GateLag => self
                .gates
                .lag_gate(to, self.gates.table_lag_limit_for(cause)),
            // It has a result for each gate, so no row of the table names it.
            Rule::GateAction => return None,
        })
    }

    pub(crate) fn candidate_up(&self, to: &Region, cause: &Cause) -> RuleResult {
        if self.service.takes_over_in_part(&to.name, cause) || self.joins_in_part(&to.name, cause) {
            return self.candidate_partly_up(to);
        }
        let latest = self.health.latest_results(&to.name);
        RuleResult::candidate_up(&to.name, self.health.tally(&to.name), latest)
    }

    /// `None` unless traffic or the lease would move to a drained region.
    fn drained(&self, to: &Region, cause: &Cause) -> Option<RuleResult> {
        let service = self.service;
        let (drain, why) = self.placer.drain_behind(&to.name)?;
        if service.primary() == Some(&to.name) {
            return None;
        }

        // `steady` holds a region only for a short time, so that one is worth waiting for.
        let could_take_over = |region: &RegionName| {
            let mut results = self
                .check_rules(&service.next_intent(region, Cause::Failover))
                .into_iter();
            results
                .all(|it| it.permits() || it.rule == Rule::Steady || !it.rule.is_about_candidate())
        };
        let mut undrained = service
            .others()
            .filter(|region| !service.counts_as_drained(region));
        if cause.ends_outage() && !undrained.any(could_take_over) {
            return Some(RuleResult::new(
                Rule::Drained,
                true,
                if service.is_drained(&to.name) {
                    Sentence::LastResort(to.name.clone())
                } else {
                    Sentence::InSpiteOf(Box::new(why))
                },
            ));
        }
        Some(RuleResult {
            clears_at: drain.until.map(|until| until.at),
            ..RuleResult::new(Rule::Drained, false, why)
        })
    }

    fn active_down(&self, cause: &Cause) -> RuleResult {
        let Some(active) = cause.leaving().or(self.service.primary()) else {
            return RuleResult::new(Rule::ActiveDown, false, Sentence::NotAdopted);
        };
        let latest = self.health.latest_results(active);
        RuleResult::active_down(active, self.health.tally(active), latest)
    }

    pub fn is_frozen(&self) -> bool {
        self.service.frozen().is_some() || self.holds.freeze.is_some()
    }

    fn frozen(&self) -> RuleResult {
        let frozen = self.why_frozen();
        let freezes = self.service.freezes().chain(&self.holds.freeze);
        let ends: Option<Vec<_>> = freezes.map(|freeze| Some(freeze.until?.at)).collect();
        RuleResult {
            clears_at: ends.into_iter().flatten().max(),
            ..RuleResult::new(
                Rule::Frozen,
                frozen.is_none(),
                frozen.unwrap_or(Sentence::NotFrozen),
            )
        }
    }

    /// Why automatic switches of a service are stopped.
    pub fn why_frozen(&self) -> Option<Sentence> {
        let is_whole_cluster = self.service.frozen().is_none();
        let Freeze { by, reason, .. } = self
            .service
            .frozen()
            .or(self.holds.freeze.as_ref())?
            .clone();
        Some(Sentence::Frozen {
            is_whole_cluster,
            by,
            reason: Box::new(reason),
        })
    }

    /// The rule `steady`, if the primary has not had its lease for long enough to be judged.
    fn own_fence(&self, cause: &Cause) -> Option<RuleResult> {
        let service = self.service;
        let primary = service.primary()?;
        let checks = match cause {
            _ if !self.version.knows_own_fences() => return None,
            Cause::Failover if service.is_live(primary) => return None,
            // After one good check, the rule `active-down` holds the failover.
            Cause::Failover => 1,
            Cause::Short => service.config().policy.rise,
            Cause::Degraded => service.config().policy.tolerance()?.among,
            _ => return None,
        };
        let (detail, clears_at) = match service.own_fence(checks, self.now)? {
            OwnFence::SinceRestore => (Sentence::NoLeaseSinceRestore(primary.clone()), None),
            OwnFence::LeaseComes(left) => (Sentence::LeaseComes(primary.clone(), left), None),
            OwnFence::Until(end) => (Sentence::OwnFence(primary.clone()), Some(end)),
        };
        Some(RuleResult {
            clears_at,
            ..RuleResult::new(Rule::Steady, false, detail)
        })
    }

    /// Whether the candidate has been up long enough: see [`steady`](crate::service::parts::steady).
    fn steady(&self, to: &Region, cause: &Cause) -> RuleResult {
        let service = self.service;
        // To end an outage, it is enough that one address has been up.
        let in_part = if cause.ends_outage()
            && service
                .primary()
                .is_some_and(|it| service.is_wholly_down(it))
            || self.joins_in_part(&to.name, cause)
        {
            service.partly_up_since(&to.name)
        } else {
            None
        };
        let Some(up_since) = service.up_since(&to.name).into_iter().chain(in_part).min() else {
            // The rule `candidate-up` already blocks a region that is not up.
            return RuleResult::new(Rule::Steady, true, Sentence::NotUp(to.name.clone()));
        };
        // A region that needed its drained servers for a moment has left, although no quorum may have called it down.
        let is_joining = cause.capabilities().subject == Subject::Joining;
        let undrained_since = service.undrained_up_since(to).filter(|_| is_joining);
        let up_since = up_since.max(undrained_since.unwrap_or_default());
        let (recent, steady) = (&service.recent, service.config().policy.steady);
        let is_failback = cause.capabilities().destination == Destination::Preferred;
        let at = if is_failback {
            // A failback counts on each live server, so each must have been up for long.
            let servers = service
                .address_verdicts(&to.name)
                .filter(|_| self.version.places_targets());
            let all_since = servers
                .filter_map(|(_, it)| it.up_since())
                .fold(up_since, LogTime::max);
            recent.failback_at(self.now, steady, all_since)
        } else if is_joining {
            recent.join_at(self.now, steady, up_since)
        } else {
            let down_since = service
                .primary()
                .and_then(|active| service.down_since(active));
            recent.failover_at(self.now, steady, up_since, down_since.unwrap_or(self.now))
        };
        // Log time 0 marks a region that was never down.
        let was_never_down = up_since == LogTime::default() && !is_failback;
        // A region that has a part of the traffic can have the rest too.
        let has_traffic = !is_failback && service.has_traffic(&to.name);
        if was_never_down || has_traffic || self.now >= at || Sabotage::NotSteady.active() {
            return RuleResult::new(Rule::Steady, true, Sentence::Steady(to.name.clone()));
        }
        let (region, left) = (to.name.clone(), at.since(self.now));
        let detail = Sentence::NotSteady {
            region,
            left,
            switches: recent.in_last_hour(self.now),
        };
        RuleResult {
            clears_at: Some(at),
            ..RuleResult::new(Rule::Steady, false, detail)
        }
    }

    /// Whether a maintenance window holds the automatic switches of a service.
    pub fn is_in_window(&self) -> bool {
        self.wall != 0
            && window::open_at(&self.service.config().policy.windows, self.wall).is_some()
    }

    /// Compares the windows with the wall time of the last command.
    fn window(&self, cause: &Cause) -> RuleResult {
        let service = self.service;
        let windows = &service.config().policy.windows;
        if windows.is_empty() {
            return RuleResult::new(Rule::Window, true, Sentence::NoWindows);
        }
        if let Some(left) = cause.departure().and(cause.leaving().or(service.primary()))
            && (service.is_drained(left) || service.serves_drained(left))
            && self.version.places_targets()
        {
            return RuleResult::new(Rule::Window, true, Sentence::DrainedInWindow(left.clone()));
        }
        if self.wall == 0 {
            return RuleResult::unknown(Rule::Window, Sentence::NoWallTime);
        }
        if let Some((window, until)) = window::open_at(windows, self.wall) {
            let left = Duration::from_millis(until.saturating_sub(self.wall));
            let detail = Sentence::WindowOpen {
                window: window.clone(),
                until,
                left,
            };
            let clears_at = Some(self.now.after(left));
            return RuleResult {
                clears_at,
                ..RuleResult::new(Rule::Window, false, detail)
            };
        }
        let next = windows
            .iter()
            .filter_map(|window| window.opens_after(self.wall))
            .min();
        RuleResult::new(
            Rule::Window,
            true,
            next.map_or(Sentence::WindowsOver, Sentence::NextWindow),
        )
    }

    /// The rules that do not permit a pending switch now.
    pub(crate) fn objections(self, switch: &Switch) -> impl Iterator<Item = RuleResult> {
        let results = self.check_rules(&self.service.next_intent(&switch.to, switch.cause.clone()));
        // `steady` would count this very switch.
        results
            .into_iter()
            .filter(|result| !result.permits() && result.rule != Rule::Steady)
    }
}

fn failback(service: &ServiceState) -> RuleResult {
    match service.config().policy.failback {
        Failback::Automatic => RuleResult::new(Rule::Failback, true, Sentence::AutomaticFailback),
        Failback::Manual => RuleResult::new(Rule::Failback, false, Sentence::ManualFailback),
    }
}
