//! Keeps the restarts of deploys out of the incidents, and apart in the availability.
//!
//! An outage is planned if it begins and ends while a deploy explains it. Any other counts in full, from its first failure.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate_rules::{ENDLESS, RegionName, ServiceState, Spans, State};
use serde::{Deserialize, Serialize};

use crate::incident::follow::oldest_needed;
use crate::incident::outages::RegionOutages;
use crate::status::deploy::deploy_explains;

/// The rules forget an outage that has ended much sooner.
const KEPT_FOR: Duration = Duration::from_hours(1);

/// The times at which a deploy has explained the failures of each region of one service.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct DeployTimes(BTreeMap<RegionName, Spans>);

impl DeployTimes {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn follow(&mut self, rules: &State, service: &ServiceState) {
        let now = rules.moment();
        let is_explained = |region: &RegionName| {
            service.config().region(region).is_some() && deploy_explains(rules, service, region)
        };
        self.0.retain(|region, times| {
            if !is_explained(region) {
                times.end_at(now.elapsed);
            }
            times.forget_before(oldest_needed(rules, &service.config().name, KEPT_FOR));
            !times.is_empty()
        });

        let Some(began) = service.deploying_since() else {
            return;
        };
        let began = rules.outages().clock.moment(began).elapsed;
        let regions = service.config().regions.iter().map(|region| &region.name);
        for region in regions.filter(|region| is_explained(region)) {
            let times = self.0.entry(region.clone()).or_default();
            // Times that touch would merge, and excuse an outage that has already counted.
            let after_last = times.last().map_or(0, |last| last.end.saturating_add(1));
            times.insert(began.max(after_last)..ENDLESS);
        }
    }

    pub fn is_explaining(&self, region: &RegionName) -> bool {
        self.0.get(region).and_then(Spans::open_since).is_some()
    }

    pub(super) fn drop_planned(&self, region: &RegionName, outages: &mut RegionOutages) {
        let Some(times) = self.0.get(region) else {
            return;
        };
        let is_planned = |outage: &Range<u64>| {
            let mut times = times.iter();
            times.any(|time| time.start <= outage.start && outage.end <= time.end)
        };
        outages.planned = outages.affected.iter().filter(is_planned).collect();
        let of_servers = outages.servers.iter_mut().map(|(_, spans)| spans);
        let of_region = [&mut outages.all, &mut outages.whole, &mut outages.affected];
        for spans in of_servers.chain(of_region) {
            *spans = spans.iter().filter(|span| !is_planned(span)).collect();
        }
    }
}
