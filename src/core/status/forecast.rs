//! When a switch could come: what time alone brings, and what new observations could bring.
//!
//! For observations the forecast is a lower bound from what the log knows. A run of equal outcomes forms an opinion at the
//! `fall`th (or `rise`th) observation. The next one cannot complete before the probe an interval after the last, and the last one
//! may have taken a whole timeout before it was reported. A report on its way is not known here: it may bring the instant forward
//! by the time that it travels.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::rules::{Rule, RuleForecast, RuleResult};
use crate::decision::switch::Intent;
use crate::decision::votes::ProbeRun;
use crate::health::opinion::{LoggedRun, Opinion};
use crate::health::report::Outcome;
use crate::model::names::{LogTime, NodeId, RegionName, Site};
use crate::model::service::{Failback, Probe};
use crate::state::{ServiceState, State};

impl State {
    /// The answers of all rules to a switch, each with its forecast.
    pub(super) fn forecast_rules(
        &self,
        service: &ServiceState,
        intent: &Intent,
    ) -> Vec<RuleForecast> {
        let results = self.check_rules(intent).into_iter();
        results
            .map(|result| self.forecast_rule(service, intent, result))
            .collect()
    }

    /// Adds to a rule's answer when it could let the switch through.
    pub(crate) fn forecast_rule(
        &self,
        service: &ServiceState,
        intent: &Intent,
        result: RuleResult,
    ) -> RuleForecast {
        let forecast = match result.rule {
            _ if result.permits() => None,
            Rule::ActiveDown => intent
                .cause
                .leaving()
                .or(service.primary())
                .and_then(|active| self.forecast_quorum(service, active, Opinion::Down)),
            Rule::CandidateUp => self.forecast_quorum(
                service,
                intent.cause.region().unwrap_or(&intent.to),
                Opinion::Up,
            ),
            _ => result.clears_at,
        };
        RuleForecast { result, forecast }
    }

    /// Where an automatic failback will take the service, and after what time. No time while that waits for an event or a person.
    pub fn coming_failback(
        &self,
        service: &ServiceState,
    ) -> Option<(RegionName, Option<Duration>)> {
        if service.config().policy.failback == Failback::Manual {
            return None;
        }
        let forecast = |to: &RegionName| {
            let intent = service.next_intent(to, Cause::Failback);
            (to.clone(), self.wait_for_rules(&intent))
        };
        let preferred = service.others().filter(|region| service.prefers(region));
        preferred
            .map(forecast)
            .min_by_key(|(_, wait)| wait.unwrap_or(Duration::MAX))
    }

    /// After what time all rules permit a switch. `None` if one waits for a person or an event.
    pub(super) fn wait_for_rules(&self, intent: &Intent) -> Option<Duration> {
        let mut wait = Duration::ZERO;
        for result in self.check_rules(intent) {
            if !result.permits() {
                wait = wait.max(result.clears_at?.since(self.log_time));
            }
        }
        Some(wait)
    }

    /// The probes of a region that fail, at every node whose observations count.
    pub(crate) fn failing_probes(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> Vec<ProbeRun<'_>> {
        let nodes = self
            .voters
            .keys()
            .filter(|node| self.current_observations(**node).is_some());
        nodes
            .flat_map(|node| self.probe_runs(*node, service, region))
            .filter(ProbeRun::is_failing)
            .collect()
    }

    /// The earliest instant at which a quorum of sites could have this opinion; `None` if there are too few sites.
    fn forecast_quorum(
        &self,
        service: &ServiceState,
        region: &RegionName,
        wanted: Opinion,
    ) -> Option<LogTime> {
        let sites: BTreeSet<&Site> = self.voters.values().collect();
        let mut instants = vec![];
        for site in sites {
            // The nodes of a site must agree, so the last of them counts.
            let nodes = self
                .voters
                .iter()
                .filter(|(_, node_site)| *node_site == site);
            let nodes: Option<Vec<_>> = nodes
                .map(|(node, _)| self.forecast_node(*node, service, region, wanted))
                .collect();
            instants.extend(nodes.into_iter().flatten().max());
        }
        instants.sort_unstable();
        let needed = usize::try_from(self.tally(service, region).needed).ok()?;
        instants.get(needed.checked_sub(1)?).copied()
    }

    fn forecast_node(
        &self,
        id: NodeId,
        service: &ServiceState,
        region: &RegionName,
        wanted: Opinion,
    ) -> Option<LogTime> {
        let reported = self
            .observations
            .get(&id)
            .filter(|node| node.term == self.position.term);
        // The first report of a term brings whole runs, and with them perhaps the opinion.
        if reported.is_none() || self.node_opinion(id, service, region) == wanted {
            return Some(self.log_time);
        }
        let forecast = |ProbeRun { probe, run, .. }: &ProbeRun<'_>| {
            self.forecast_probe(service, probe, *run, wanted)
        };
        let mut runs = self.probe_runs(id, service, region);
        let database = runs
            .pop_if(|run| run.probe.is_of_database())
            .filter(|run| run.is_proven);
        // A probe that never passed may need a person.
        let spare = service.spare_probes(region);
        let can_help =
            |run: &&ProbeRun<'_>| run.is_proven || wanted == Opinion::Up && !run.is_failing();
        let needed = match wanted {
            Opinion::Down => spare + 1,
            _ => runs.len().saturating_sub(spare),
        };
        let mut instants: Vec<_> = runs.iter().filter(can_help).map(forecast).collect();
        instants.sort_unstable();
        let listed = instants.get(needed.checked_sub(1)?).copied();

        let Some(database) = database else {
            return listed;
        };
        if wanted == Opinion::Down {
            listed.into_iter().chain([forecast(&database)]).min()
        } else if database.run.is_some_and(|run| run.opinion == Opinion::Down) {
            Some(listed?.max(forecast(&database)))
        } else {
            listed
        }
    }

    fn forecast_probe(
        &self,
        service: &ServiceState,
        probe: &Probe,
        run: Option<&LoggedRun>,
        wanted: Opinion,
    ) -> LogTime {
        let policy = &service.config().policy;
        let (outcome, threshold, interval) = if wanted == Opinion::Down {
            (Outcome::Fail, policy.fall, policy.confirm_interval(probe))
        } else {
            (Outcome::Pass, policy.rise, probe.interval)
        };
        let (from, missing) = match run {
            Some(run) if run.opinion == wanted => return self.log_time,
            Some(run) if run.outcome == outcome => (run.at, threshold.saturating_sub(run.count)),
            // The first observation of a new run may complete at any moment.
            _ => (self.log_time, threshold.saturating_sub(1)),
        };
        let span = interval
            .saturating_mul(missing)
            .saturating_sub(probe.timeout);
        from.after(span).max(self.log_time)
    }
}

/// The rule that blocks the switch longest: one that waits for a person or an event, else the one that clears last.
pub(crate) fn blocked_by(rules: &[RuleForecast]) -> Option<Rule> {
    let blocking = || rules.iter().filter(|rule| !rule.result.permits());
    let longest = blocking()
        .find(|rule| rule.forecast.is_none())
        .or_else(|| blocking().max_by_key(|rule| rule.forecast));
    longest.map(|rule| rule.result.rule)
}

/// The latest time `at` which a blocking rule passes. `None` if one waits for a person or an event.
pub(crate) fn all_pass_at(
    rules: &[RuleForecast],
    now: LogTime,
    at: fn(&RuleForecast) -> Option<LogTime>,
) -> Option<LogTime> {
    rules
        .iter()
        .filter(|rule| !rule.result.permits())
        .try_fold(now, |latest, rule| Some(latest.max(at(rule)?)))
}
