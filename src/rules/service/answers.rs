//! What the records should answer, and whose values they have when they answer something else.

use std::collections::BTreeSet;

use crate::decision::cause::Departure;
use crate::decision::placement::Placement;
use crate::decision::switch::Switch;
use crate::decision::target::TargetName;
use crate::model::names::RegionName;
use crate::model::record::{Record, RecordValue, RrSet};
use crate::model::service::{Region, Service};
use crate::service::state::ServiceState;

impl ServiceState {
    /// What each record should answer by the decision in effect.
    pub fn wanted_answers(&self) -> Vec<(Record, RrSet)> {
        let Some(placement) = self.placement() else {
            return vec![];
        };
        placement.answers(self.config())
    }

    /// What each record answers while `region` is active.
    pub fn answers(&self, region: &RegionName) -> Vec<(Record, RrSet)> {
        Placement::whole(region).answers(self.config())
    }

    /// Whether the record has the values of one region, or those that the cluster wrote last, or divides its traffic between regions.
    /// Quorate may replace such values.
    pub fn is_ours(&self, record: &Record, current: &RrSet) -> bool {
        let is_divided = current.parts().iter().any(|part| part.percent < 100);
        self.known_values(record)
            .any(|values| *values == current.values)
            || is_divided && self.is_partial_switch(record, current)
            || self.is_set_of_ours(record, current)
    }

    /// Whether the record sends all its users to hosts that the service does not know.
    pub fn is_elsewhere(&self, record: &Record, current: &RrSet) -> bool {
        // The former values of a dead region are no targets, and harm users all the same.
        !self.is_ours(record, current)
            && self.targets_in([current]).is_empty()
            && self.dead_region_in(current).is_none()
    }

    /// Whether a decision with several regions, or without some addresses, can have written these values.
    pub fn is_set_of_ours(&self, record: &Record, current: &RrSet) -> bool {
        if self.config().is_active_active() {
            return self.is_partial_switch(record, current);
        }
        self.earlier_sets()
            .filter_map(|it| it.answer(self.config(), record))
            .any(|it| it.values == current.values)
    }

    /// The placements of the known switches that are more or less than one region, the newest first.
    pub(crate) fn earlier_sets(&self) -> impl Iterator<Item = Placement> {
        let real = self
            .switches()
            .filter(|switch| switch.took_effect().is_some());
        real.map(Switch::placement)
            .filter(|placement| !placement.is_plain())
    }

    /// The region whose values these are.
    pub fn answering_region(&self, record: &Record, current: &RrSet) -> Option<&RegionName> {
        let has_values =
            |region: &&Region| region.values.get(&record.rtype) == Some(&current.values);
        self.config()
            .regions
            .iter()
            .find(has_values)
            .map(|region| &region.name)
    }

    /// Whether the record has only known values, perhaps of several regions as after an interrupted switch. A single share below 100% fails.
    pub fn is_partial_switch(&self, record: &Record, current: &RrSet) -> bool {
        let (parts, known) = (
            current.parts(),
            self.known_values(record).flatten().collect::<BTreeSet<_>>(),
        );
        let is_all_traffic = parts.len() > 1 || parts.iter().all(|part| part.percent == 100);
        is_all_traffic
            && parts
                .iter()
                .flat_map(|part| &part.values)
                .all(|value| known.contains(value))
    }

    fn known_values<'s>(
        &'s self,
        record: &'s Record,
    ) -> impl Iterator<Item = &'s BTreeSet<RecordValue>> {
        let present = self
            .config()
            .regions
            .iter()
            .filter_map(|region| region.values.get(&record.rtype));
        self.values.written(record).chain(present)
    }

    /// A dead region to which the record sends users, with a present or a former value. An active one does not count: only a
    /// decision can leave it.
    pub fn dead_region_in(&self, current: &RrSet) -> Option<&RegionName> {
        // A failover that was sent goes on, even if the region that it leaves is back.
        let is_left = |region: &RegionName| {
            let open = self.open();
            open.is_some_and(|open| {
                open.cause.departure() == Some(Departure::Down)
                    && open.left_region() == Some(region)
            })
        };
        let is_dead = |region: &RegionName| {
            !self.is_active(region) && (!self.is_live(region) || is_left(region))
        };

        let parts = current.parts();
        let mut values = parts.iter().flat_map(|part| &part.values);
        values.find_map(|value| {
            // Regions may have a value in common.
            let owners = self.owners(value);
            if owners.iter().all(|region| is_dead(region)) {
                owners.first().copied()
            } else {
                None
            }
        })
    }

    /// The region that a record was set to: it has exactly that region's values, or nothing but values of that dead region.
    pub fn region_set_in(&self, record: &Record, current: &RrSet) -> Option<&RegionName> {
        let with_left_out = || {
            let is_known = self.is_partial_switch(record, current);
            self.region_left_out_in(current).filter(|_| is_known)
        };
        // Of a set, only what is dead in it needs an answer.
        if self.config().is_active_active() && self.is_partial_switch(record, current) {
            return self.dead_region_in(current).or_else(with_left_out);
        }
        let only_dead = || {
            let dead = self.dead_region_in(current)?;
            let mut values = current.values.iter();
            values
                .all(|value| self.owners(value) == [dead])
                .then_some(dead)
        };
        self.answering_region(record, current)
            .or_else(only_dead)
            .or_else(with_left_out)
    }

    /// An active region of which the record has a server that the decision leaves out.
    pub fn region_left_out_in(&self, current: &RrSet) -> Option<&RegionName> {
        self.active_regions().find(|region| {
            let mut left_out = self.dropped_in(region).iter();
            left_out.any(|address| current.values.contains(&(*address).into()))
        })
    }

    /// The regions and servers of the file to which these records send users.
    pub fn targets_in<'r>(&self, found: impl IntoIterator<Item = &'r RrSet>) -> Vec<TargetName> {
        let parts = found.into_iter().flat_map(RrSet::parts);
        let mut targets = BTreeSet::new();
        for value in parts.flat_map(|part| part.values) {
            for region in &self.config().regions {
                if has_value(region, &value) {
                    let server = value.address();
                    targets.extend(server.map(|address| TargetName::server(&region.name, address)));
                    targets.insert(TargetName::region(&region.name));
                }
            }
        }
        targets.into_iter().collect()
    }

    /// Whether the record has a present or a former value of this region alone. A failover away from it would replace the record.
    pub fn has_value_of(&self, region: &RegionName, current: &RrSet) -> bool {
        let parts = current.parts();
        let mut values = parts.iter().flat_map(|part| &part.values);
        values.any(|value| self.owners(value) == [region])
    }

    /// The regions that have a value, or else the one that had it.
    fn owners(&self, value: &RecordValue) -> Vec<&RegionName> {
        let present = self
            .config()
            .regions
            .iter()
            .filter(|region| has_value(region, value));
        let mut owners: Vec<_> = present.map(|region| &region.name).collect();
        if owners.is_empty() {
            owners.extend(self.values.former_owner(value));
        }
        owners
    }

    /// Remembers the values that the next service file no longer has. A record, or Terraform, may keep them for long.
    pub(crate) fn keep_former_values(&mut self, next: &Service) {
        for region in &self.file.config().regions {
            let successor = next.region(&region.name);
            // Nobody probes a removed region. One that was alive may be where a person sends traffic on purpose.
            if successor.is_none() && self.is_live(&region.name) {
                self.values.forget_region(&region.name);
                continue;
            }
            for value in region.values.values().flatten() {
                if successor.is_none_or(|successor| !has_value(successor, value)) {
                    self.values.note_former(&region.name, value);
                }
            }
        }
    }
}

fn has_value(region: &Region, value: &RecordValue) -> bool {
    region.values.values().any(|values| values.contains(value))
}
