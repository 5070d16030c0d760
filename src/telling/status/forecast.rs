//! When a switch could come: what time alone brings, and what new observations could bring.
//!
//! For observations the forecast is a lower bound from what the log knows. A run of equal outcomes forms an opinion at the
//! `fall`th (or `rise`th) observation. The next one cannot complete before the probe an interval after the last, and the last one
//! may have taken a whole timeout before it was reported. A report on its way is not known here: it may bring the instant forward
//! by the time that it travels.

use quorate_rules::State;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_rules::{
    Cause, Failback, Intent, LogTime, LoggedRun, NodeId, Opinion, Outcome, Probe, ProbeRun,
    RegionName, Rule, RuleResult, ServiceState, Site, Verdict,
};

use crate::state::ClusterState;

impl ClusterState {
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
                wait = wait.max(result.clears_at?.since(self.log_time()));
            }
        }
        Some(wait)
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

/// A rule's answer, and when it could let the switch through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleForecast {
    pub result: RuleResult,
    /// The earliest instant at which it could pass. `None` if it passes already, or waits for a person or an event.
    pub forecast: Option<LogTime>,
}

/// The answers of all rules to a switch, each with its forecast.
pub(super) fn forecast_rules(
    rules: &State,
    service: &ServiceState,
    intent: &Intent,
) -> Vec<RuleForecast> {
    let results = rules.check_rules(intent).into_iter();
    results
        .map(|result| forecast_rule(rules, service, intent, result))
        .collect()
}

/// Adds to a rule's answer when it could let the switch through.
pub(crate) fn forecast_rule(
    rules: &State,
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
            .and_then(|active| forecast_quorum(rules, service, active, Opinion::Down)),
        Rule::CandidateUp => forecast_quorum(
            rules,
            service,
            intent.cause.region().unwrap_or(&intent.to),
            Opinion::Up,
        ),
        _ => result.clears_at,
    };
    RuleForecast { result, forecast }
}

/// The probes of a region that fail, at every node whose observations count.
pub(crate) fn failing_probes<'a>(
    rules: &'a State,
    service: &'a ServiceState,
    region: &RegionName,
) -> Vec<ProbeRun<'a>> {
    let nodes = rules
        .voters()
        .keys()
        .filter(|node| rules.electorate().current_observations(**node).is_some());
    nodes
        .flat_map(|node| rules.health(service).probe_runs(*node, region))
        .filter(ProbeRun::is_failing)
        .collect()
}

/// The earliest instant at which a quorum of sites could have this opinion; `None` if there are too few sites.
fn forecast_quorum(
    rules: &State,
    service: &ServiceState,
    region: &RegionName,
    wanted: Opinion,
) -> Option<LogTime> {
    let sites: BTreeSet<&Site> = rules.voters().values().collect();
    let mut instants = vec![];
    for site in sites {
        // The nodes of a site must agree, so the last of them counts.
        let nodes = rules
            .voters()
            .iter()
            .filter(|(_, node_site)| *node_site == site);
        let nodes: Option<Vec<_>> = nodes
            .map(|(node, _)| forecast_node(rules, *node, service, region, wanted))
            .collect();
        instants.extend(nodes.into_iter().flatten().max());
    }
    instants.sort_unstable();
    let needed = usize::try_from(rules.health(service).tally(region).needed).ok()?;
    instants.get(needed.checked_sub(1)?).copied()
}

fn forecast_node(
    rules: &State,
    id: NodeId,
    service: &ServiceState,
    region: &RegionName,
    wanted: Opinion,
) -> Option<LogTime> {
    let reported = rules
        .observations()
        .get(&id)
        .filter(|node| node.term == rules.position().term);
    // The first report of a term brings whole runs, and with them perhaps the opinion.
    if reported.is_none() || rules.health(service).node_opinion(id, region) == wanted {
        return Some(rules.log_time());
    }
    let forecast = |ProbeRun { probe, run, .. }: &ProbeRun<'_>| {
        forecast_probe(rules, service, probe, *run, wanted)
    };
    let mut runs = rules.health(service).probe_runs(id, region);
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
    rules: &State,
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
        Some(run) if run.opinion == wanted => return rules.log_time(),
        Some(run) if run.outcome == outcome => (run.at, threshold.saturating_sub(run.count)),
        // The first observation of a new run may complete at any moment.
        _ => (rules.log_time(), threshold.saturating_sub(1)),
    };
    let span = interval
        .saturating_mul(missing)
        .saturating_sub(probe.timeout);
    from.after(span).max(rules.log_time())
}

/// The switch to explain: the one that the verdicts ask for, else the failover that would come first.
pub(crate) fn intent_to_explain(
    rules: &State,
    service: &ServiceState,
    to: Option<&RegionName>,
) -> Option<Intent> {
    let Some(to) = to else {
        // While the primary is down, nothing else matters as much.
        let is_primary_live = service.primary().is_some_and(|it| service.is_live(it));
        let mut wanted = rules.moves(service).wanted_switches().into_iter();
        let wanted = wanted.find(|intent| is_primary_live || intent.cause.region().is_none());
        return wanted.or_else(|| rules.drill_intent(&service.config().name, None));
    };
    let is_active_down = service
        .primary()
        .is_some_and(|target| service.verdict(target) == Verdict::Down);
    if service.config().is_active_active() && !service.is_active(to) && !is_active_down {
        return Some(
            service.next_intent(service.primary()?, rules.placer(service).cause_to_join(to)),
        );
    }
    let cause = if service.prefers(to) && !is_active_down {
        Cause::Failback
    } else {
        Cause::Failover
    };
    Some(service.next_intent(to, cause))
}
