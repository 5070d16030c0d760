//! All records of a service, and where its traffic is according to them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::placement::Placement;
use crate::decision::sentence::Sentence;
use crate::decision::switch::Switch;
use crate::decision::target::TargetName;
use crate::delivery::record::{OutsideChange, Progress, RecordDelivery};
use crate::model::names::{LogTime, RegionName};
use crate::model::record::Record;

/// For how long the leader leaves a deleted fence alone. A cluster that still runs after that was not destroyed after all.
pub const FENCE_ABSENCE: Duration = Duration::from_hours(1);

/// What is known of a service's records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// In the order of the service file. Empty before the adoption, and while Quorate only observes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    records: Vec<RecordDelivery>,
    /// The move to the present primary, until every nameserver answers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    journey: Option<Journey>,
    /// Why the records cannot be adopted or observed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error: Option<Sentence>,
    /// What they answer instead of one region, while they are adopted or observed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    change: Option<OutsideChange>,
    /// Until when the fences may be deleted, and stay so. The next decision ends that: its writes need them. From version 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unfenced_until: Option<LogTime>,
}

/// A change of the primary. It may take several decisions: a new TTL or a repeated command does not begin another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Journey {
    /// Where traffic was when it began.
    origin: Placement,
    may_be_aborted: bool,
}

impl Delivery {
    /// Sets every record out for the decision of `switch`, which replaces `before`.
    pub(crate) fn begin(
        &mut self,
        records: &[Record],
        before: Option<Placement>,
        switch: &Switch,
        now: LogTime,
    ) {
        let may_be_aborted = switch.cause.capabilities().recall.allows_abort();
        if switch.changes_primary() {
            let origin = self.newest_held().or_else(|| before.clone());
            self.journey = origin.map(|origin| Journey {
                origin,
                may_be_aborted,
            });
        } else if let Some(journey) = &mut self.journey {
            journey.may_be_aborted &= may_be_aborted;
        }

        // A new service file may have other records.
        let known = std::mem::take(&mut self.records);
        self.records.reserve_exact(records.len());
        for record in records {
            let same = known.iter().find(|known| known.record().is_same(record));
            let mut delivery = same.cloned().unwrap_or_else(|| RecordDelivery::new(record));
            delivery.begin(record, before.as_ref(), now);
            delivery.let_linger(self.change.as_ref());
            self.records.push(delivery);
        }
        self.error = None;
        self.unfenced_until = None;
    }

    pub(crate) fn release_fences(&mut self, now: LogTime) {
        self.unfenced_until = Some(now.after(FENCE_ABSENCE));
    }

    /// Whether a person has allowed the deletion of the fences.
    pub fn may_lack_fences(&self, now: LogTime) -> bool {
        self.unfenced_until.is_some_and(|until| now < until)
    }

    /// The leader vouches that it has sent nothing for the decision in effect.
    pub(crate) fn mark_unsent(&mut self) {
        self.records
            .iter_mut()
            .for_each(RecordDelivery::mark_unsent);
    }

    /// Traffic has arrived, so there is no way back to call for.
    pub(crate) fn end_journey(&mut self) {
        self.journey = None;
    }

    pub(crate) fn set_error(&mut self, error: Option<Sentence>) {
        self.error = error;
    }

    pub(crate) fn set_change(&mut self, change: Option<OutsideChange>) {
        self.change = change;
    }

    pub(crate) fn records_mut(&mut self) -> &mut [RecordDelivery] {
        &mut self.records
    }

    pub fn records(&self) -> &[RecordDelivery] {
        &self.records
    }

    pub fn record(&self, record: &Record) -> Option<&RecordDelivery> {
        self.records
            .iter()
            .find(|known| known.record().is_same(record))
    }

    /// Whether the decision in effect needs no more writes of this record, or of another that shares its fence.
    pub fn is_name_written(&self, record: &Record) -> bool {
        let records = self.records.iter();
        let mut of_name = records.filter(|known| known.record().shares_fence(record));
        self.record(record).is_some() && of_name.all(RecordDelivery::is_held)
    }

    /// Why records cannot be read or written.
    pub fn errors(&self) -> Vec<String> {
        let of_records = self.records.iter().filter_map(RecordDelivery::error);
        let of_service = self.error.iter().map(ToString::to_string);
        of_service.chain(of_records.map(str::to_owned)).collect()
    }

    /// What others made of the records.
    pub fn changes(&self) -> impl Iterator<Item = &OutsideChange> {
        let of_records = self.records.iter().filter_map(RecordDelivery::change);
        self.change.iter().chain(of_records)
    }

    /// The records that only a person may overwrite.
    pub fn foreign_records(&self) -> impl Iterator<Item = &RecordDelivery> {
        let records = self.records.iter();
        records.filter(|record| record.foreign_change().is_some())
    }

    /// Whether some record beside this one follows decisions. Without any, a decision would count as delivered and move nobody.
    pub fn has_own_record_beside(&self, record: &Record) -> bool {
        self.records.iter().any(|other| {
            !other.record().is_same(record)
                && !other.is_skipped()
                && other.foreign_change().is_none()
        })
    }

    /// Whether the decision in effect can go on without this record. For that, the log must say where the record sends users.
    pub fn may_skip(&self, record: &Record) -> bool {
        self.record(record).is_some_and(|known| {
            let is_located = known
                .foreign_change()
                .is_some_and(OutsideChange::has_all_targets);
            is_located && (known.is_skipped() || self.has_own_record_beside(record))
        })
    }

    /// The regions and servers to which others have pointed a record.
    pub fn found_targets(&self) -> impl Iterator<Item = &TargetName> {
        self.changes().flat_map(|change| &change.targets)
    }

    /// Whether users get the [found targets](Self::found_targets) from every record, and so the decision from none.
    pub fn is_replaced(&self) -> bool {
        let is_replaced = |record: &RecordDelivery| {
            record.is_held() && record.change().is_some_and(OutsideChange::has_all_targets)
        };
        self.changes().any(OutsideChange::has_all_targets) && self.records.iter().all(is_replaced)
    }

    /// Whether every record sends its users to hosts that the file does not know.
    pub fn is_elsewhere(&self) -> bool {
        let leads_away = |change: Option<&OutsideChange>| change.is_some_and(|it| it.is_elsewhere);
        if leads_away(self.change.as_ref()) {
            return true;
        }
        let mut changes = self.records.iter().map(RecordDelivery::change);
        !self.records.is_empty() && changes.all(leads_away)
    }

    /// Whether others have replaced every record, and none has this target.
    pub fn lacks(&self, target: &TargetName) -> bool {
        self.is_replaced() && self.found_targets().all(|found| found != target)
    }

    /// Whether the report about the records as a whole is still there. The first report about a single one replaces it.
    pub(crate) fn has_summary(&self) -> bool {
        self.error.is_some() || self.change.is_some()
    }

    /// Where traffic was before it was sent to the present primary. `None` once every nameserver answers that.
    pub fn origin(&self) -> Option<&Placement> {
        self.journey.as_ref().map(|journey| &journey.origin)
    }

    pub(crate) fn may_be_aborted(&self) -> bool {
        self.journey
            .as_ref()
            .is_some_and(|journey| journey.may_be_aborted)
    }

    /// What the record holds that has come furthest.
    fn newest_held(&self) -> Option<Placement> {
        let known = self
            .records
            .iter()
            .filter(|record| record.held_placement().is_some());
        // Of equally new records, one that nobody else has changed says where Quorate had the traffic.
        let newest = known.max_by_key(|record| (record.held_epoch(), record.change().is_none()))?;
        newest.held_placement()
    }

    /// What the providers hold, if that is known and the same for all records.
    pub fn held_everywhere(&self) -> Option<Placement> {
        let first = self.records.first()?.held_placement()?;
        let is_same = |record: &RecordDelivery| record.held_placement().as_ref() == Some(&first);
        self.records.iter().all(is_same).then_some(first)
    }

    /// Whether the log says that no write of the decision in effect was sent.
    pub(crate) fn is_unsent(&self) -> bool {
        self.records
            .iter()
            .all(|record| record.progress() == Progress::Unsent)
    }

    /// The regions to which writes of superseded decisions may have taken a record.
    pub(crate) fn regions_under_way(&self) -> impl Iterator<Item = &RegionName> {
        self.records
            .iter()
            .flat_map(RecordDelivery::regions_under_way)
    }

    /// Every region that users may still get.
    pub fn earlier_regions(&self) -> impl Iterator<Item = &RegionName> {
        self.records.iter().flat_map(RecordDelivery::regions)
    }
}
