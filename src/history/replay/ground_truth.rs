//! Which regions really failed: what most sites observed last, without thresholds. No policy takes part, so that all policies are
//! judged alike.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use super::{stamp, steps::Step};
use quorate_rules::{
    Action, EndpointId, LogTime, NodeId, Opinion, Outcome, Region, RegionName, Report, ServiceName,
    Site, Stamp, State, millis,
};

/// Other entries than reports make the endpoints be read at most this often.
const ENDPOINTS_PAUSE: Duration = Duration::from_millis(250);

/// What the last observations of most sites say about a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RegionHealth {
    Passing,
    Failing,
    /// No majority either way.
    Unclear,
    /// No service file has it any more.
    Removed,
}

impl RegionHealth {
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Failing => "failing",
            Self::Unclear | Self::Removed => "unclear",
        }
    }
}

/// The run of equal outcomes that a node observes at an endpoint.
#[derive(Debug, Clone, Copy)]
struct CurrentRun {
    number: u32,
    outcome: Outcome,
    /// When its first observation was made, as far as that was reported.
    since: LogTime,
}

type RegionKey = (ServiceName, RegionName);
/// A region, or one of its several addresses.
type Subject = (RegionKey, Option<IpAddr>);

/// What all sites observe now, and each change of a region's health so far.
#[derive(Debug, Default)]
pub(super) struct GroundTruth {
    runs: BTreeMap<NodeId, BTreeMap<EndpointId, CurrentRun>>,
    /// Each endpoint's region and interval.
    endpoints: BTreeMap<EndpointId, (RegionKey, Duration)>,
    catalogue_at: Option<u64>,
    /// When `endpoints` was last filled.
    endpoints_at: LogTime,
    /// In log order.
    pub changes: BTreeMap<Subject, Vec<(Stamp, RegionHealth)>>,
}

impl GroundTruth {
    /// Takes the next step; `state` is the state after it.
    pub(super) fn take(&mut self, step: &Step, state: &State) {
        match step {
            Step::State { wall, .. } => {
                self.restart(state);
                self.update(stamp(state, *wall), state, None);
            }
            Step::Entry { command, .. } => {
                // A directory changes the endpoints a thousand times between two reports.
                let is_report = matches!(command.action, Action::Reports(_));
                let may_look =
                    is_report || state.log_time().since(self.endpoints_at) >= ENDPOINTS_PAUSE;
                let endpoints_changed = may_look && self.catalogue_at != Some(state.catalogue_at());
                if endpoints_changed {
                    self.set_endpoints(state);
                }
                let mut touched = BTreeSet::new();
                if let Action::Reports(reports) = &command.action {
                    for report in reports.iter().filter(|report| was_accepted(state, report)) {
                        self.apply_report(report, state.log_time(), &mut touched);
                    }
                }
                if endpoints_changed {
                    self.update(stamp(state, command.wall), state, None);
                } else if !touched.is_empty() {
                    self.update(stamp(state, command.wall), state, Some(&touched));
                }
            }
            _ => {}
        }
    }

    /// Closes the last stretch of every region where the recording ends.
    pub(super) fn end(&mut self, last: Stamp) {
        for changes in self.changes.values_mut() {
            if let Some((_, health)) = changes.last().copied() {
                changes.push((last, health));
            }
        }
    }

    /// When the outage began for the nodes that now consider the region down: their earliest failing observation.
    pub(super) fn failing_since(
        &self,
        state: &State,
        service: &ServiceName,
        region: &RegionName,
    ) -> Option<LogTime> {
        let service = state.services().get(service)?;
        let place = service
            .config()
            .regions
            .iter()
            .position(|r| r.name == *region)?;
        let mut earliest = None;
        for node in state
            .voters()
            .keys()
            .filter(|node| state.health(service).node_opinion(**node, region) == Opinion::Down)
        {
            let Some(runs) = self.runs.get(node) else {
                continue;
            };
            for run in service.endpoints()[place]
                .iter()
                .filter_map(|endpoint| runs.get(endpoint))
            {
                if run.outcome == Outcome::Fail {
                    earliest = Some(
                        earliest.map_or(run.since, |earliest: LogTime| earliest.min(run.since)),
                    );
                }
            }
        }
        earliest
    }

    /// Begins with the runs that the state holds.
    fn restart(&mut self, state: &State) {
        self.set_endpoints(state);
        self.runs.clear();
        for (node, view) in state.observations() {
            let runs = view.runs.iter().map(|(endpoint, run)| {
                let since = self.first_observation(*endpoint, run.at, run.count);
                (
                    *endpoint,
                    CurrentRun {
                        number: run.number,
                        outcome: run.outcome,
                        since,
                    },
                )
            });
            let runs = runs.collect();
            self.runs.insert(*node, runs);
        }
    }

    fn set_endpoints(&mut self, state: &State) {
        self.catalogue_at = Some(state.catalogue_at());
        self.endpoints_at = state.log_time();
        self.endpoints.clear();
        for endpoint in state.catalogue().endpoints {
            let region = (endpoint.service, endpoint.region);
            self.endpoints
                .insert(endpoint.id, (region, endpoint.probe.interval));
        }
    }

    /// When the first of `count` observations was made, the last of which was reported at `last`.
    fn first_observation(&self, endpoint: EndpointId, last: LogTime, count: u32) -> LogTime {
        let interval = self
            .endpoints
            .get(&endpoint)
            .map(|(_, interval)| *interval)
            .unwrap_or_default();
        let before = interval.saturating_mul(count.saturating_sub(1));
        LogTime(last.0.saturating_sub(millis(before)))
    }

    /// Updates a node's runs; `touched` collects the regions whose health may have changed.
    fn apply_report(&mut self, report: &Report, now: LogTime, touched: &mut BTreeSet<RegionKey>) {
        let mut runs = self.runs.remove(&report.node).unwrap_or_default();
        let mut touch = |id: EndpointId| {
            touched.extend(self.endpoints.get(&id).map(|(region, _)| region.clone()))
        };
        let mut gone = report.lost.clone();
        if report.names_all_runs() {
            let named: BTreeSet<EndpointId> = report.runs.iter().map(|run| run.endpoint).collect();
            gone.extend(runs.keys().filter(|id| !named.contains(id)));
        }
        for id in gone {
            if runs.remove(&id).is_some() {
                touch(id);
            }
        }
        for run in &report.runs {
            touch(run.endpoint);
            let known = runs.get(&run.endpoint);
            let since = match known
                .filter(|known| known.number == run.number && known.outcome == run.outcome)
            {
                Some(known) => known.since,
                None => self.first_observation(run.endpoint, now, run.count),
            };
            runs.insert(
                run.endpoint,
                CurrentRun {
                    number: run.number,
                    outcome: run.outcome,
                    since,
                },
            );
        }
        self.runs.insert(report.node, runs);
    }

    /// Notes each region whose health changed; looks at all regions, or at those in `only`.
    fn update(&mut self, stamp: Stamp, state: &State, only: Option<&BTreeSet<RegionKey>>) {
        let names: BTreeSet<&ServiceName> = match only {
            Some(only) => only.iter().map(|(name, _)| name).collect(),
            None => state.services().keys().collect(),
        };
        for name in names {
            let Some(service) = state.services().get(name) else {
                continue;
            };
            for (region, endpoints) in service.config().regions.iter().zip(service.endpoints()) {
                let key = (name.clone(), region.name.clone());
                if only.is_some_and(|only| !only.contains(&key)) {
                    continue;
                }
                for (address, health) in self.judge_region(state, region, endpoints) {
                    // A deploy is planned work. What outlasts it is found at its end, which changes the catalogue.
                    if health == RegionHealth::Failing && service.deploying_since().is_some() {
                        continue;
                    }
                    let changes = self.changes.entry((key.clone(), address)).or_default();
                    if changes.last().is_none_or(|(_, last)| *last != health) {
                        changes.push((stamp, health));
                    }
                }
            }
        }
        if only.is_none() {
            self.end_outages_of_removed(stamp, state);
        }
    }

    /// Nobody probes what has left the service files, so its outage would never end.
    fn end_outages_of_removed(&mut self, stamp: Stamp, state: &State) {
        for (((service, region), address), changes) in &mut self.changes {
            let service = state.services().get(service);
            let region = service.and_then(|service| service.config().region(region));
            let is_probed = region.is_some_and(|region| {
                address.is_none_or(|address| region.tested_addresses().contains(&address))
            });
            if !is_probed
                && changes
                    .last()
                    .is_some_and(|(_, last)| *last != RegionHealth::Removed)
            {
                changes.push((stamp, RegionHealth::Removed));
            }
        }
    }

    /// The health of a region, and of each address that can fail alone. A region with one working address has not failed.
    fn judge_region(
        &self,
        state: &State,
        region: &Region,
        endpoints: &[EndpointId],
    ) -> Vec<(Option<IpAddr>, RegionHealth)> {
        let (endpoints, database) = endpoints.split_at(region.listed_probes().min(endpoints.len()));
        if self.majority(state, database, 0) == RegionHealth::Failing {
            let parts = region
                .tested_addresses()
                .into_iter()
                .map(Some)
                .chain([None]);
            return parts.map(|part| (part, RegionHealth::Failing)).collect();
        }

        let mut whole = self.majority(state, endpoints, region.spare_probes());
        let mut healths = vec![];
        for address in region.tested_addresses() {
            let needed: Vec<_> = region
                .probes
                .iter()
                .zip(endpoints)
                .filter(|(probe, _)| {
                    region
                        .address_of(probe)
                        .is_none_or(|tested| tested == address)
                })
                .map(|(_, endpoint)| *endpoint)
                .collect();
            let health = self.majority(state, &needed, 0);
            if health == RegionHealth::Passing {
                whole = health;
            }
            healths.push((Some(address), health));
        }
        healths.push((None, whole));
        healths
    }

    fn majority(&self, state: &State, endpoints: &[EndpointId], spare: usize) -> RegionHealth {
        let mut sites: BTreeMap<&Site, Vec<RegionHealth>> = BTreeMap::new();
        for (node, site) in state.voters() {
            sites
                .entry(site)
                .or_default()
                .push(self.health_at(*node, endpoints, spare));
        }
        for health in [RegionHealth::Failing, RegionHealth::Passing] {
            let agreeing = sites
                .values()
                .filter(|nodes| nodes.iter().all(|node| *node == health))
                .count();
            if agreeing * 2 > sites.len() {
                return health;
            }
        }
        RegionHealth::Unclear
    }

    /// The health as one node observes it, if `spare` of the endpoints may fail.
    fn health_at(&self, node: NodeId, endpoints: &[EndpointId], spare: usize) -> RegionHealth {
        let runs = self.runs.get(&node);
        let count = |outcome| {
            let known = endpoints.iter().filter_map(|id| runs?.get(id));
            known.filter(|run| run.outcome == outcome).count()
        };
        if count(Outcome::Fail) > spare {
            RegionHealth::Failing
        } else if count(Outcome::Pass) + spare >= endpoints.len() {
            RegionHealth::Passing
        } else {
            RegionHealth::Unclear
        }
    }
}

fn was_accepted(state: &State, report: &Report) -> bool {
    state
        .observations()
        .get(&report.node)
        .is_some_and(|view| view.seq >= report.seq && view.term == state.position().term)
}
