//! Finds the placement that records answer, so that Quorate can take them over without moving traffic.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::placement::Placement;
use crate::model::names::RegionName;
use crate::model::record::{Record, RecordValue, RrSet};
use crate::model::service::{Family, Region};
use crate::service::state::ServiceState;
use crate::writer::lease::JobLease;

impl ServiceState {
    /// The placement that all records answer. Those that do not exist yet fit any, unless only another system may create them.
    pub fn answered_placement(&self, found: &[(&Record, Option<&RrSet>)]) -> Option<Placement> {
        let names = self.config().regions.iter().map(|region| &region.name);
        let whole = self
            .first_region()
            .into_iter()
            .chain(names)
            .map(Placement::whole);
        // After a restore, the records may lack what this cluster had dropped.
        let earlier = self
            .earlier_sets()
            .filter(|it| it.share.is_none())
            .map(|it| it.fitted_to(self.config(), self.drained_servers()));
        whole
            .chain(self.placement_with(found, |region, address| {
                region.min_up.is_some() && region.tested_addresses().contains(&address)
                    || self.is_server_drained(address)
            }))
            .chain(earlier)
            .find(|it| self.is_answered(it, found))
    }

    /// The same, where any part of a region counts as that region. The other servers are then added, so this is only for records that
    /// the cluster has written itself.
    pub fn answered_part(&self, found: &[(&Record, Option<&RrSet>)]) -> Option<Placement> {
        self.placement_with(found, |_, _| true)
            .filter(|it| self.is_answered(it, found))
    }

    /// Whether each record has the values of this placement, or is still to be created.
    pub fn is_answered(&self, placement: &Placement, found: &[(&Record, Option<&RrSet>)]) -> bool {
        found.iter().all(|(record, rrset)| match rrset {
            Some(rrset) => placement
                .answer(self.config(), record)
                .is_some_and(|it| it.values == rrset.values),
            None => !self.is_only_observed(),
        })
    }

    /// The regions that have a value in the records, as far as the file allows such a placement.
    fn placement_with(
        &self,
        found: &[(&Record, Option<&RrSet>)],
        may_lack: impl Fn(&Region, IpAddr) -> bool,
    ) -> Option<Placement> {
        let values: BTreeSet<&RecordValue> = found
            .iter()
            .filter_map(|(_, rrset)| *rrset)
            .flat_map(|it| &it.values)
            .collect();
        let is_answered = |region: &&Region| {
            region
                .values
                .values()
                .flatten()
                .any(|it| values.contains(it))
        };
        let regions: Vec<&Region> = self.config().regions.iter().filter(is_answered).collect();
        let names = || regions.iter().map(|region| &region.name);

        // No record shows where jobs run, so they stay where they were.
        let last = self
            .switches()
            .find(|it| it.took_effect().is_some())
            .map(|it| &it.to);
        let last = self.lease().map(JobLease::region).or(last);
        let rank = |name: &&RegionName| (Some(*name) != last, self.is_drained(name));
        let primary = names().min_by_key(rank)?;

        let mut placement = Placement::whole(primary);
        placement.beside = names().filter(|name| *name != primary).cloned().collect();
        for region in &regions {
            let mut missing: BTreeSet<_> = region
                .addresses()
                .filter(|it| may_lack(region, *it))
                .collect();
            missing.retain(|address| {
                let has_record = values
                    .iter()
                    .any(|it| it.fits(Family::of(*address).record_type()));
                has_record && !values.contains(&RecordValue::from(*address))
            });
            placement.set_dropped(&region.name, missing);
        }
        let missing = placement.dropped.values().flatten().copied().collect();
        Some(placement.fitted_to(self.config(), &missing))
    }
}
