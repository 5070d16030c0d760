//! The verdicts on a service's regions and servers.

use std::collections::BTreeMap;

use crate::model::names::{LogTime, RegionName};
use crate::reports::verdict::{AddressVerdicts, CurrentVerdict, Verdict};

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Verdicts {
    pub(super) regions: BTreeMap<RegionName, CurrentVerdict>,
    /// Within the regions whose addresses can fail alone.
    pub(super) servers: BTreeMap<RegionName, AddressVerdicts>,
}

impl Verdicts {
    pub fn regions(&self) -> &BTreeMap<RegionName, CurrentVerdict> {
        &self.regions
    }

    pub fn servers(&self) -> &BTreeMap<RegionName, AddressVerdicts> {
        &self.servers
    }

    pub fn note_region(&mut self, region: RegionName, verdict: Verdict, now: LogTime) {
        let current = CurrentVerdict::after(self.regions.get(&region), verdict, now);
        self.regions.insert(region, current);
    }

    pub fn note_servers(&mut self, servers: BTreeMap<RegionName, AddressVerdicts>) {
        self.servers = servers;
    }

    pub fn keep_regions(&mut self, exists: impl Fn(&RegionName) -> bool) {
        self.regions.retain(|region, _| exists(region));
    }
}
