//! Checks the rules of a switch. A rule only answers: `due` and `authorise` decide by the answers, and `explain` prints them.

use std::time::Duration;

use crate::state::{ServiceState, State};
use crate::state::command::Freeze;
use crate::model::names::LogTime;
use crate::decision::rules::{Rule, RuleOutcome, RuleResult};
use crate::sabotage::Sabotage;
use crate::decision::sentence::Sentence;
use crate::model::service::{Failback, GateUnknown, Region};
use crate::decision::switch::{Cause, Intent};
use crate::health::verdict::Verdict;
use crate::model::window;

impl State {
    /// The answer of every rule that applies to a switch, in the order in which `explain` shows them.
    pub fn check_rules(&self, intent: &Intent) -> Vec<RuleResult> {
        let Some(service) = self.services.get(&intent.service) else {
            return vec![];
        };
        // A step of a rollout is about the new region, also while the old one keeps most of the traffic.
        let step = service
            .running_rollout()
            .filter(|_| matches!(intent.cause, Cause::Rollout { .. }));
        let to = step.map_or(&intent.to, |rollout| &rollout.plan.to);
        let Some(to) = service.service.region(to) else {
            return vec![];
        };
        let mut results = match intent.cause {
            Cause::Adopt | Cause::Revise { .. } | Cause::Outside | Cause::Withdraw => return vec![],
            // While the old region has traffic, it has the data too.
            Cause::TakeBack { .. } if service.target() == Some(&to.name) => return vec![],
            Cause::TakeBack { .. } => vec![],
            Cause::Rollout { .. } => vec![
                self.candidate_up(service, to),
                self.frozen(service),
                drift(service),
            ],
            Cause::Failover => vec![self.active_down(service)],
            Cause::Failback => vec![failback(service)],
            Cause::Practice { .. } => {
                vec![
                    self.candidate_up(service, to),
                    self.frozen(service),
                    self.window(service),
                    drift(service),
                ]
            }
            Cause::Manual { .. } => vec![self.candidate_up(service, to), drift(service)],
            Cause::Abort { .. } => vec![self.candidate_up(service, to)],
            Cause::Restore { .. } => vec![
                self.candidate_up(service, to),
                self.frozen(service),
                self.window(service),
            ],
        };
        if intent.cause.is_automatic() {
            results.extend([
                self.candidate_up(service, to),
                self.steady(service, to, &intent.cause),
                self.frozen(service),
                self.window(service),
            ]);
        }
        if service.service.policy.gate_unknown == GateUnknown::Pass {
            for result in results
                .iter_mut()
                .filter(|result| result.outcome == RuleOutcome::Unknown)
            {
                result.overridden = true;
            }
        }
        results.extend(self.gates_for(service, to, &intent.cause));
        for result in results
            .iter_mut()
            .filter(|result| result.outcome != RuleOutcome::Pass)
        {
            result.overridden |= intent.cause.overrides(result.rule);
        }
        results
    }

    fn active_down(&self, service: &ServiceState) -> RuleResult {
        let Some(active) = service.target() else {
            return RuleResult::new(Rule::ActiveDown, false, Sentence::NotAdopted);
        };
        let tally = self.tally(service, active);
        let latest = self.latest_results(service, active);
        if tally.verdict() == Verdict::Down && latest.verdict() == Verdict::Up {
            return RuleResult::new(
                Rule::ActiveDown,
                false,
                Sentence::ComesBack(active.clone(), latest),
            );
        }
        RuleResult::new(
            Rule::ActiveDown,
            tally.verdict() == Verdict::Down,
            Sentence::SitesDown(active.clone(), tally),
        )
    }

    fn candidate_up(&self, service: &ServiceState, to: &Region) -> RuleResult {
        let (tally, latest) = (
            self.tally(service, &to.name),
            self.latest_results(service, &to.name),
        );
        if tally.verdict() == Verdict::Up && latest.verdict() == Verdict::Down {
            return RuleResult::new(
                Rule::CandidateUp,
                false,
                Sentence::BeginsToFail(to.name.clone(), latest),
            );
        }
        RuleResult::new(
            Rule::CandidateUp,
            tally.verdict() == Verdict::Up,
            Sentence::SitesUp(to.name.clone(), tally),
        )
    }

    fn frozen(&self, service: &ServiceState) -> RuleResult {
        let frozen = self.why_frozen(service);
        RuleResult::new(
            Rule::Frozen,
            frozen.is_none(),
            frozen.unwrap_or(Sentence::NotFrozen),
        )
    }

    /// Why automatic switches of a service are stopped.
    pub fn why_frozen(&self, service: &ServiceState) -> Option<Sentence> {
        let is_whole_cluster = service.frozen.is_none();
        let Freeze { by, reason } = service.frozen.as_ref().or(self.freeze.as_ref())?.clone();
        Some(Sentence::Frozen {
            is_whole_cluster,
            by,
            reason: Box::new(reason),
        })
    }

    /// Whether the candidate has been up long enough: see [`steady`](crate::decision::steady).
    fn steady(&self, service: &ServiceState, to: &Region, cause: &Cause) -> RuleResult {
        let Some(up_since) = service.up_since(&to.name) else {
            // The rule `candidate-up` already blocks a region that is not up.
            return RuleResult::new(Rule::Steady, true, Sentence::NotUp(to.name.clone()));
        };
        let (recent, steady) = (&service.recent, service.service.policy.steady);
        let at = if *cause == Cause::Failback {
            recent.failback_at(self.log_time, steady, up_since)
        } else {
            let down_since = service
                .target()
                .and_then(|active| service.down_since(active));
            recent.failover_at(
                self.log_time,
                steady,
                up_since,
                down_since.unwrap_or(self.log_time),
            )
        };
        // Log time 0 marks a region that was never down.
        let was_never_down = up_since == LogTime::default() && *cause == Cause::Failover;
        // A rollout gave it a part of the traffic: it can have the rest too.
        let has_traffic = service
            .share
            .as_ref()
            .is_some_and(|share| share.region == to.name);
        if was_never_down || has_traffic || self.log_time >= at || Sabotage::NotSteady.active() {
            return RuleResult::new(Rule::Steady, true, Sentence::Steady(to.name.clone()));
        }
        let (region, left) = (to.name.clone(), at.since(self.log_time));
        let detail = Sentence::NotSteady {
            region,
            left,
            switches: recent.in_last_hour(self.log_time),
        };
        RuleResult {
            clears_at: Some(at),
            ..RuleResult::new(Rule::Steady, false, detail)
        }
    }

    /// Compares the windows with the wall time of the last command.
    fn window(&self, service: &ServiceState) -> RuleResult {
        let windows = &service.service.policy.windows;
        if windows.is_empty() {
            return RuleResult::new(Rule::Window, true, Sentence::NoWindows);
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
            let clears_at = Some(self.log_time.after(left));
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
}

fn failback(service: &ServiceState) -> RuleResult {
    match service.service.policy.failback {
        Failback::Automatic => RuleResult::new(Rule::Failback, true, Sentence::AutomaticFailback),
        Failback::Manual => RuleResult::new(Rule::Failback, false, Sentence::ManualFailback),
    }
}

fn drift(service: &ServiceState) -> RuleResult {
    let drift = service
        .drift
        .as_deref()
        .filter(|_| service.has_foreign_values);
    RuleResult::new(
        Rule::Drift,
        drift.is_none(),
        drift.map_or(Sentence::NoForeignValues, Sentence::from),
    )
}
