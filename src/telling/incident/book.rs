//! The incidents that the cluster keeps, and to which one an outage belongs.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{EndpointId, Moment, NodeId, RegionName, ServiceName, Shared, SharedMap};
use serde::{Deserialize, Serialize};

use crate::incident::caches::Caches;
use crate::incident::deploys::DeployTimes;
use crate::incident::downtime::Downtime;
use crate::incident::impact::{Impact, down_time};
use crate::incident::periods::Periods;

/// How many incidents are kept. One that goes on is never dropped.
const INCIDENTS_LIMIT: usize = 200;

/// How many services the earlier incidents may have together when another one begins.
const IMPACTS_LIMIT: usize = 3_000;

const STANDSTILLS_LIMIT: usize = 200;

/// Failures of a region that are less than this apart are one incident.
pub(crate) const SAME_OUTAGE: Duration = Duration::from_mins(5);

/// One outage of one region. Regions of the same name in several services are one region.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    pub region: RegionName,
    pub services: SharedMap<ServiceName, Impact>,
    /// How many services had recovered, and were dropped for lack of room.
    pub forgotten: usize,
    /// When the last service joined it. A service that has been dead for weeks must not draw later outages into its incident.
    last_joined: Moment,
}

impl Incident {
    /// The first failed probe.
    pub fn began(&self) -> Moment {
        let failures = self.services.values().map(|impact| impact.first_failure);
        failures.min().unwrap_or(self.last_joined)
    }

    /// When it ended for the last service.
    pub fn ended(&self) -> Option<Moment> {
        let mut impacts = self.services.values();
        impacts.try_fold(Moment::default(), |last, impact| {
            Some(last.max(impact.ended?))
        })
    }

    /// For how long something was down. The time between its waves does not count.
    pub fn down_time(&self, now: Moment) -> Duration {
        down_time(self.services.values(), 0, now)
    }

    /// The most waves that one service has had.
    pub fn waves(&self) -> u32 {
        let later = self.services.values().map(Impact::later_waves).max();
        later.unwrap_or_default().saturating_add(1)
    }

    /// The longest time for which the users of one service were affected.
    pub fn affected(&self, now: Moment) -> Duration {
        let times = self.services.values().map(|impact| impact.affected(now));
        times.max().unwrap_or_default()
    }

    /// The servers that died. None if the whole region did, for any service.
    pub fn dead_servers(&self) -> BTreeSet<IpAddr> {
        let impacts = || self.services.values();
        if impacts().any(|impact| impact.dead_servers().next().is_none()) {
            return BTreeSet::new();
        }
        impacts().flat_map(Impact::dead_servers).collect()
    }

    /// The incident as one service had it, or all of it. `None` if the service was not in it.
    pub fn narrowed_to(&self, service: Option<&ServiceName>) -> Option<Cow<'_, Self>> {
        let Some(name) = service else {
            return Some(Cow::Borrowed(self));
        };
        Some(Cow::Owned(Self {
            region: self.region.clone(),
            services: [(name.clone(), self.services.get(name)?.clone())]
                .into_iter()
                .collect(),
            forgotten: 0,
            last_joined: self.last_joined,
        }))
    }
}

/// What is kept of a service across incidents.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Track {
    pub(crate) known_since: u64,
    /// Of all regions together, so that two dead ones do not count twice.
    pub(crate) affected: Periods,
    /// The incident of each region that is down, was so lately, or has not got its traffic back.
    pub(crate) incidents: Vec<(RegionName, u64)>,
    /// When the last incident of a region was closed, for the regions where something has failed lately. From version 1 on.
    pub(crate) closed: BTreeMap<RegionName, u64>,
    /// When a deploy has lately explained the failures of each region.
    pub(crate) deploys: DeployTimes,
    /// From version 2 on.
    pub(crate) downtime: Downtime,
}

impl Track {
    pub(crate) fn incident_of(&self, region: &RegionName) -> Option<u64> {
        let (_, id) = self.incidents.iter().find(|(its, _)| its == region)?;
        Some(*id)
    }
}

/// A run of failed probes that goes on. Unlike an opinion, it outlasts an election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailingRun {
    pub(crate) node: NodeId,
    pub(crate) number: u32,
    pub(crate) began: Moment,
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Incidents {
    pub(crate) by_id: BTreeMap<u64, Incident>,
    pub(crate) tracks: SharedMap<ServiceName, Track>,
    pub(crate) failing: BTreeMap<EndpointId, Shared<Vec<FailingRun>>>,
    /// This and the next exist from version 1 on.
    pub(crate) caches: SharedMap<ServiceName, Caches>,
    /// The entries before and after each time without a quorum, the oldest first.
    pub(crate) standstills: Vec<(Moment, Moment)>,
    /// The wall time from which on the tracks have all downtime. Quorate 0.4.0 keeps only a week of it.
    pub(crate) downtime_since: Option<u64>,
}

impl Incidents {
    /// Notes a time without a quorum.
    pub(crate) fn note_standstill(&mut self, from: Moment, until: Moment) {
        if self.standstills.len() >= STANDSTILLS_LIMIT {
            self.standstills.remove(0);
        }
        self.standstills.push((from, until));
    }

    /// The present incident of a service's region, with its number.
    pub(crate) fn current(
        &self,
        service: &ServiceName,
        region: &RegionName,
    ) -> Option<(u64, &Impact)> {
        let id = self.tracks.get(service)?.incident_of(region)?;
        Some((id, self.by_id.get(&id)?.services.get(service)?))
    }

    /// Adds an outage to the incident that it belongs to, or to a new one. It continues none that `is_other`.
    pub(crate) fn add(
        &mut self,
        service: &ServiceName,
        region: &RegionName,
        impact: Impact,
        is_other: impl Fn(&Incident) -> bool,
    ) {
        let now = impact.verdict;
        let same = self.same_outage(service, region, now);
        let id = match same.filter(|id| !is_other(&self.by_id[id])) {
            Some(id) => id,
            None => {
                let last = self.by_id.keys().next_back().copied().unwrap_or_default();
                self.make_room();
                last.saturating_add(1)
            }
        };
        let incident = self.by_id.entry(id).or_insert_with(|| Incident {
            region: region.clone(),
            services: SharedMap::default(),
            forgotten: 0,
            last_joined: now,
        });
        if let Some(earlier) = incident.services.get_mut(service) {
            earlier.relapse(&impact);
        } else {
            incident.last_joined = now;
            incident.services.insert(service.clone(), impact);
        }

        if let Some(track) = self.tracks.get_mut(service) {
            track.incidents.retain(|(its, _)| its != region);
            track.incidents.push((region.clone(), id));
        }
    }

    fn same_outage(&self, service: &ServiceName, region: &RegionName, now: Moment) -> Option<u64> {
        let is_recent = |moment| now.since(moment) < SAME_OUTAGE;
        let is_same = |incident: &Incident| {
            let recovered = incident.services.get(service).and_then(|it| it.ended);
            incident.region == *region
                && (is_recent(incident.last_joined) || recovered.is_some_and(is_recent))
        };
        let (id, _) = self.by_id.iter().rfind(|(_, incident)| is_same(incident))?;
        Some(*id)
    }

    /// Drops what has ended, the oldest first.
    fn make_room(&mut self) {
        let mut incidents = self.by_id.len();
        let mut impacts: usize = self.by_id.values().map(|it| it.services.len()).sum();
        self.by_id.retain(|_, incident| {
            if impacts > IMPACTS_LIMIT || incidents >= INCIDENTS_LIMIT && incident.ended().is_some()
            {
                let before = incident.services.len();
                incident.services.retain(|_, impact| impact.ended.is_none());
                let dropped = before - incident.services.len();
                incident.forgotten = incident.forgotten.saturating_add(dropped);
                impacts -= dropped;
            }
            incidents -= usize::from(incident.services.is_empty());
            !incident.services.is_empty()
        });
    }
}
