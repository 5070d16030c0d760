//! When the regions and servers of each service were dead.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::health::outages::clock::{Clock, Horizon};
use crate::health::outages::ledger::Ledger;
use crate::health::outages::spans::Spans;
use crate::health::outages::witnesses::Witnesses;
use crate::model::names::{LogTime, RegionName, ServiceName};
use crate::model::service::Region;
use crate::model::shared_map::SharedMap;
use crate::model::stamp::Stamp;

static EMPTY_LEDGER: Ledger = Ledger {
    streaks: vec![],
    lives: vec![],
    down: Spans::EMPTY,
};

/// Its fields have the names that they have among the incidents of a snapshot.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outages {
    #[serde(rename = "tracks")]
    pub services: SharedMap<ServiceName, ServiceOutages>,
    pub clock: Clock,
    /// When all services were last counted.
    pub swept: LogTime,
    #[serde(default)]
    pub witnesses: Witnesses,
    /// `None` until a node has dated its failures, which it does from version 1 on.
    pub horizon: Option<Horizon>,
}

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceOutages {
    /// What lies before this time is final. `None` until the first count.
    pub settled: Option<u64>,
    /// Of the regions where something has failed lately.
    #[serde(default)]
    pub ledgers: BTreeMap<RegionName, Box<Ledger>>,
}

impl Outages {
    /// It is empty if nothing has failed there lately.
    pub fn ledger(&self, service: &ServiceName, region: &RegionName) -> &Ledger {
        let ledger = self
            .services
            .get(service)
            .and_then(|outages| outages.ledgers.get(region));
        ledger.map_or(&EMPTY_LEDGER, Box::as_ref)
    }

    /// At the entry that is being applied: for how long a region has been failing, and for how long all of it has been dead.
    pub(crate) fn ages(
        &self,
        service: &ServiceName,
        region: &Region,
        stamp: Stamp,
    ) -> [Option<Duration>; 2] {
        let ledger = self.ledger(service, &region.name);
        let mut clock = self.clock;
        clock.advance(stamp);
        let now = clock.moment(stamp.at).elapsed;
        [ledger.down.open_since(), ledger.whole(region).open_since()]
            .map(|since| Some(Duration::from_millis(now.saturating_sub(since?))))
    }

    /// Keeps the ledgers of a service's regions that are not empty, and that `stay`.
    pub(crate) fn retain_ledgers(
        &mut self,
        name: &ServiceName,
        stays: impl Fn(&RegionName) -> bool,
    ) {
        if let Some(outages) = self.services.get_mut(name) {
            outages
                .ledgers
                .retain(|region, ledger| !ledger.is_empty() && stays(region));
        }
    }

    /// Drops the empty entries that a snapshot has for the sake of incidents.
    pub(crate) fn drop_empty_entries(&mut self) {
        self.services.retain(|_, outages| outages.settled.is_some());
        for outages in self.services.values_mut() {
            outages.ledgers.retain(|_, ledger| !ledger.is_empty());
        }
    }
}
