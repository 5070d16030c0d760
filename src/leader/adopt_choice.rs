//! Which placement to adopt, given what was read: pure, as [`plan`](crate::plan) is.

use quorate_providers::{FenceReading, Reading};
use quorate_rules::{ClusterId, Epoch, LogTime, Placement, Record, RrSet, ServiceState, Switch};

pub(super) struct Found<'a> {
    pub service: &'a ServiceState,
    pub cluster: &'a ClusterId,
    /// Of the records that could be read, without those that are skipped.
    pub readings: &'a [(Record, Reading)],
    /// How many more were read.
    pub skipped: usize,
}

/// The readings that say where a restored service is, and those of records that others have pointed elsewhere.
///
/// With steps, each record counts: the fence of any one may show a later promotion.
pub(super) fn split_off_foreign(
    service: &ServiceState,
    readings: &[(Record, Reading)],
) -> [Vec<(Record, Reading)>; 2] {
    let all = readings.iter().cloned();
    let (foreign, own): (Vec<_>, Vec<_>) = all.partition(|read| is_elsewhere(service, read));

    let file = service.config();
    let has_traffic = own.iter().any(|(_, reading)| reading.rrset.is_some());
    if is_restored(service) && has_traffic && !file.has_steps() && !file.observe_only {
        [own, foreign]
    } else {
        [readings.to_vec(), vec![]]
    }
}

pub(super) fn is_elsewhere(service: &ServiceState, (record, reading): &(Record, Reading)) -> bool {
    let found = reading.rrset.as_ref();
    found.is_some_and(|found| service.is_elsewhere(record, found))
}

fn is_restored(service: &ServiceState) -> bool {
    service
        .switches()
        .any(|switch| is_inherited(service, switch))
}

fn is_inherited(service: &ServiceState, switch: &Switch) -> bool {
    switch.epoch.incarnation() < service.epoch().incarnation()
}

impl<'a> Found<'a> {
    fn answers(&self) -> Vec<(&'a Record, Option<&'a RrSet>)> {
        self.answers_that(|_| true)
    }

    /// `None` if a person must decide, or a provider must answer first.
    ///
    /// Records that are new to the cluster must all agree: taking them over moves no traffic. After a restore they are its own, so the
    /// newest decision that any of them shows counts, and the others follow when they can. A service with steps waits for all:
    /// an unread record may show a later promotion.
    pub fn placement(&self) -> Option<Placement> {
        let is_complete = self.readings.len() + self.skipped == self.service.config().records.len();
        if is_complete && let Some(agreed) = self.service.answered_placement(&self.answers()) {
            return Some(agreed);
        }

        let written = self
            .readings
            .iter()
            .filter(|(_, reading)| reading.rrset.is_some());
        let fences = written.filter_map(|(_, reading)| self.own_epoch(reading));
        let Some(newest) = fences.max() else {
            return self.placement_without_fences();
        };
        let is_restored = newest.incarnation() < self.service.epoch().incarnation();
        if !is_complete && !is_restored {
            return None;
        }
        let is_behind = |reading: &Reading| {
            is_restored && self.own_epoch(reading).is_some_and(|own| own < newest)
        };
        let answers = self.answers_that(|reading| !is_behind(reading));
        let found = self
            .service
            .answered_placement(&answers)
            .or_else(|| self.service.answered_part(&answers))?;

        // Before the restore was confirmed, all records may have been read.
        let last = self
            .service
            .switches()
            .find(|switch| switch.took_effect().is_some());
        let was_seen = last.is_some_and(|last| {
            last.to == found.primary
                && last.epoch.incarnation() == self.service.epoch().incarnation()
        });
        (is_complete || was_seen || !self.service.config().has_steps()).then_some(found)
    }

    /// Without fences, only the backup shows that the records are the cluster's own.
    fn placement_without_fences(&self) -> Option<Placement> {
        let service = self.service;
        if !is_restored(service) || service.config().has_steps() || self.is_blank() {
            return None;
        }
        service.answered_placement(&self.answers())
    }

    /// Why the writer may be elsewhere than the records say.
    pub fn contradiction(&self, found: &Placement, now: LogTime) -> Option<String> {
        let service = self.service;
        if !service.config().has_steps() || service.config().observe_only {
            return None;
        }
        match service.writing_region(now) {
            Some(writer) if *writer != found.primary => {
                Some(format!("the database of {writer} takes the writes"))
            }
            None if service.vouches_for_another(&found.primary, now) => Some(format!(
                "the watchdog of {} vouches for a primary in another region",
                found.primary
            )),
            _ => match self.contradicting_switch(found) {
                Some(switch) => Some(format!("epoch {} of the backup has led to {}", switch.epoch, switch.to)),
                None => self.awaits_watchdogs().then(|| {
                    "no watchdog has heard of the restore, so another database may take the writes: give each the address of a node".to_owned()
                }),
            },
        }
    }

    /// A switch may be neither in the backup nor in DNS. A lease for the region of the records would then stop the real primary.
    fn awaits_watchdogs(&self) -> bool {
        let service = self.service;
        !service.is_unconfirmed()
            && service.config().needs_watchdog()
            && service.have_all_watchdogs_missed_restore()
    }

    /// The restored switch that no record has overtaken, if its steps have led elsewhere than the records do.
    fn contradicting_switch(&self, found: &Placement) -> Option<&'a Switch> {
        let service = self.service;
        let has_acted = |switch: &&Switch| {
            let procedure = switch.procedure.as_ref();
            switch.took_effect().is_some()
                || procedure.is_some_and(|steps| steps.released.is_some())
        };
        let last = service
            .switches()
            .find(has_acted)
            .filter(|last| is_inherited(service, last))?;
        let fences = self
            .readings
            .iter()
            .filter_map(|(_, reading)| self.own_epoch(reading));
        (last.to != found.primary && fences.max() <= Some(last.epoch)).then_some(last)
    }

    /// Whether Quorate will create all records, so that there is no traffic to keep.
    pub fn is_blank(&self) -> bool {
        self.readings
            .iter()
            .all(|(_, reading)| reading.rrset.is_none())
    }

    fn answers_that(
        &self,
        counts: impl Fn(&Reading) -> bool,
    ) -> Vec<(&'a Record, Option<&'a RrSet>)> {
        let counted = self.readings.iter().filter(|(_, reading)| counts(reading));
        counted
            .map(|(record, reading)| (record, reading.rrset.as_ref()))
            .collect()
    }

    fn own_epoch(&self, reading: &Reading) -> Option<Epoch> {
        match &reading.fence {
            FenceReading::Present(fence) if fence.cluster == *self.cluster => Some(fence.epoch),
            _ => None,
        }
    }
}
