//! The incidents as a snapshot has them: in one table with the outages that the rules count.
//!
//! Names and order are those of cluster version 0. A new field comes last, and is left out while it is empty.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quorate_rules::{
    Clock, EndpointId, Horizon, Ledger, Life, LogTime, Moment, Outages, RegionName, ServiceName,
    ServiceOutages, Shared, SharedMap, Spans, Streak, Witnesses,
};

use crate::incident::book::{FailingRun, Incident, Incidents, Track};
use crate::incident::caches::Caches;
use crate::incident::deploys::DeployTimes;
use crate::incident::downtime::Downtime;
use crate::incident::periods::Periods;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename = "Incidents")]
pub(crate) struct StoredIncidents<'a> {
    by_id: Cow<'a, BTreeMap<u64, Incident>>,
    tracks: BTreeMap<ServiceName, StoredTrack<'a>>,
    failing: Cow<'a, BTreeMap<EndpointId, Shared<Vec<FailingRun>>>>,
    clock: Clock,
    swept: LogTime,
    #[serde(default, skip_serializing_if = "SharedMap::is_empty")]
    caches: SharedMap<ServiceName, Caches>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    witnesses: Witnesses,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    horizon: Option<Horizon>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    standstills: Vec<(Moment, Moment)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    downtime_since: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredTrack<'a> {
    known_since: u64,
    affected: Cow<'a, Periods>,
    incidents: Cow<'a, [(RegionName, u64)]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settled: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    ledgers: BTreeMap<RegionName, StoredLedger<'a>>,
    #[serde(default, skip_serializing_if = "DeployTimes::is_empty")]
    deploys: Cow<'a, DeployTimes>,
    #[serde(default, skip_serializing_if = "Downtime::is_empty")]
    downtime: Cow<'a, Downtime>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredLedger<'a> {
    spells: Cow<'a, [Streak]>,
    lives: Cow<'a, [Life]>,
    down: Cow<'a, Spans>,
    closed: u64,
}

impl<'a> StoredIncidents<'a> {
    /// `None` if there is nothing to store.
    pub fn of(incidents: &'a Incidents, outages: &'a Outages) -> Option<Self> {
        if *incidents == Incidents::default() && *outages == Outages::default() {
            return None;
        }
        let mut tracks: BTreeMap<_, StoredTrack<'_>> = BTreeMap::new();
        for (name, track) in &incidents.tracks {
            let closed = |(region, closed): (&RegionName, &u64)| {
                (
                    region.clone(),
                    StoredLedger {
                        closed: *closed,
                        ..StoredLedger::default()
                    },
                )
            };
            let stored = StoredTrack {
                known_since: track.known_since,
                affected: Cow::Borrowed(&track.affected),
                incidents: Cow::Borrowed(&track.incidents),
                settled: None,
                ledgers: track.closed.iter().map(closed).collect(),
                deploys: Cow::Borrowed(&track.deploys),
                downtime: Cow::Borrowed(&track.downtime),
            };
            tracks.insert(name.clone(), stored);
        }
        for (name, counted) in &outages.services {
            let track = tracks.entry(name.clone()).or_default();
            track.settled = counted.settled;
            for (region, ledger) in &counted.ledgers {
                let stored = track.ledgers.entry(region.clone()).or_default();
                stored.spells = Cow::Borrowed(&ledger.streaks);
                stored.lives = Cow::Borrowed(&ledger.lives);
                stored.down = Cow::Borrowed(&ledger.down);
            }
        }
        Some(Self {
            by_id: Cow::Borrowed(&incidents.by_id),
            tracks,
            failing: Cow::Borrowed(&incidents.failing),
            clock: outages.clock,
            swept: outages.swept,
            caches: incidents.caches.clone(),
            witnesses: outages.witnesses.clone(),
            horizon: outages.horizon,
            standstills: incidents.standstills.clone(),
            downtime_since: incidents.downtime_since,
        })
    }

    pub fn split(self) -> (Incidents, Outages) {
        let mut incidents = Incidents {
            by_id: self.by_id.into_owned(),
            tracks: SharedMap::default(),
            failing: self.failing.into_owned(),
            caches: self.caches,
            standstills: self.standstills,
            downtime_since: self.downtime_since,
        };
        let mut outages = Outages {
            services: SharedMap::default(),
            clock: self.clock,
            swept: self.swept,
            witnesses: self.witnesses,
            horizon: self.horizon,
        };
        for (name, stored) in self.tracks {
            let mut track = Track {
                known_since: stored.known_since,
                affected: stored.affected.into_owned(),
                incidents: stored.incidents.into_owned(),
                closed: BTreeMap::new(),
                deploys: stored.deploys.into_owned(),
                downtime: stored.downtime.into_owned(),
            };
            let mut ledgers = BTreeMap::new();
            for (region, ledger) in stored.ledgers {
                track.closed.insert(region.clone(), ledger.closed);
                let ledger = Ledger {
                    streaks: ledger.spells.into_owned(),
                    lives: ledger.lives.into_owned(),
                    down: ledger.down.into_owned(),
                };
                ledgers.insert(region, Box::new(ledger));
            }
            incidents.tracks.insert(name.clone(), track);
            outages.services.insert(
                name,
                ServiceOutages {
                    settled: stored.settled,
                    ledgers,
                },
            );
        }
        (incidents, outages)
    }
}
