//! How the leader's reports about records change a service: its switch becomes written, and then observed.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::evidence::NameserverLine;
use crate::decision::rules::Rule;
use crate::decision::sentence::Sentence;
use crate::delivery::record::{Progress, RecordDelivery, RecordReport};
use crate::log::command::Response;
use crate::log::refusal::Refusal;
use crate::model::names::{Epoch, LogTime};
use crate::model::record::Record;
use crate::model::stamp::Stamp;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;

impl ServiceState {
    /// Whether a report would change anything. The leader logs no other.
    pub fn is_news(&self, record: &Record, report: &RecordReport) -> bool {
        let (Some(before), Some(placement)) = (self.delivery.record(record), self.placement())
        else {
            return false;
        };
        let mut after = before.clone();
        after.take(report, self.epoch(), placement, LogTime::default());
        after != *before || self.delivery.has_summary()
    }

    /// The highest epoch in a fence of this incarnation, if no decision has reached it.
    pub fn fence_ahead(&self) -> Option<Epoch> {
        let fences = self
            .delivery
            .records()
            .iter()
            .filter_map(RecordDelivery::fence_ahead);
        fences
            .filter(|fence| {
                *fence > self.epoch() && fence.incarnation() == self.epoch().incarnation()
            })
            .max()
    }

    /// The epoch of the next decision with this cause. Only a person who overrides the drift continues above a fence that is ahead.
    pub fn next_epoch(&self, cause: &Cause) -> Epoch {
        match self.fence_ahead() {
            Some(fence) if cause.overrides(Rule::Drift) => fence.max(self.newest_epoch()).next(),
            _ if Sabotage::SkipEpochs.active() && self.placement().is_some() => {
                self.newest_epoch().next().next()
            }
            _ => self.newest_epoch().next(),
        }
    }

    pub(crate) fn take_reports(
        &mut self,
        stamp: Stamp,
        epoch: Epoch,
        reports: &[(Record, RecordReport)],
    ) -> Result<Response, Refusal> {
        let placement = match self.placement() {
            Some(placement) if epoch == self.epoch() && !self.is_only_observed() => {
                placement.clone()
            }
            _ => return Err(Refusal::NotOpen(epoch)),
        };
        self.delivery.set_error(None);
        self.delivery.set_change(None);

        for (record, report) in reports {
            // The other records may have changed since the leader looked.
            if *report == RecordReport::Skipped && !self.delivery.may_skip(record) {
                continue;
            }
            let mut records = self.delivery.records_mut().iter_mut();
            let Some(delivery) = records.find(|known| known.record().is_same(record)) else {
                continue;
            };
            // The evidence keeps the receipt of the write, not that of a later reading.
            let is_first = !delivery.is_held() || delivery.is_skipped();
            let receipt = match report {
                RecordReport::Held { receipt } if is_first => Some(receipt.clone()),
                RecordReport::Skipped => delivery.change().map(|change| change.what.clone()),
                _ => None,
            };
            if let (Some(receipt), Some(open)) = (receipt, self.decisions.open_mut()) {
                open.evidence
                    .to_mut()
                    .receipts
                    .insert(record.to_string(), receipt);
            }
            delivery.take(report, epoch, &placement, stamp.at);
        }

        self.begin_lease_wait(epoch, stamp.at);
        self.advance_switch(stamp);
        Ok(Response::Done)
    }

    /// Brings the open switch as far as its slowest record is.
    pub(crate) fn advance_switch(&mut self, stamp: Stamp) {
        let Some(open) = self.decisions.open_mut() else {
            return;
        };
        let records = self.delivery.records();
        open.evidence.to_mut().answers = records
            .iter()
            .flat_map(RecordDelivery::answers)
            .cloned()
            .collect();

        if open.written.is_none() && records.iter().all(RecordDelivery::is_held) {
            // The other records were answered while the last one was awaited, perhaps long ago.
            for record in self.delivery.records_mut() {
                record.doubt_answers(stamp.at);
            }
            self.stamp_written(stamp);
        }

        let is_answered = |record: &RecordDelivery| {
            record.is_skipped()
                || record.progress() == Progress::Answered && record.change().is_none()
        };
        if self.delivery.records().iter().all(is_answered) {
            self.stamp_observed(stamp);
        }
    }

    fn stamp_written(&mut self, stamp: Stamp) {
        if let Some(open) = self.decisions.open_mut() {
            open.written = Some(stamp);
        }
        let written = self.wanted_answers();
        self.values.note_written(written);
        self.note_arrival(stamp.at);
    }

    fn stamp_observed(&mut self, stamp: Stamp) {
        if let Some(procedure) = self
            .decisions
            .open_mut()
            .and_then(|open| open.procedure.as_mut())
        {
            procedure.answered.get_or_insert(stamp);
            if !procedure.is_finished() {
                return;
            }
        }
        self.note_arrival(stamp.at);
        self.delivery.end_journey();
        if let Some(mut open) = self.decisions.end_delivery() {
            open.observed = Some(stamp);
            self.archive(open);
        }
    }

    fn note_arrival(&mut self, now: LogTime) {
        if let Some(open) = self.decisions.open() {
            self.plans.note_arrival(open, now);
        }
    }

    /// Every provider holds the open switch.
    pub(crate) fn write_all(
        &mut self,
        stamp: Stamp,
        epoch: Epoch,
        receipts: &BTreeMap<String, String>,
    ) -> Result<Response, Refusal> {
        let open = match self.decisions.open_mut() {
            Some(open) if open.epoch == epoch => open,
            _ => return Err(Refusal::NotOpen(epoch)),
        };
        if open.written.is_some() {
            return Ok(Response::Unchanged);
        }
        open.evidence.to_mut().receipts.clone_from(receipts);
        for record in self.delivery.records_mut() {
            record.hold(epoch, &open.placement());
        }
        self.delivery.set_error(None);
        self.begin_lease_wait(epoch, stamp.at);
        self.stamp_written(stamp);
        Ok(Response::Done)
    }

    /// The open switch is over for every record, with these answers.
    pub(crate) fn observe_all(
        &mut self,
        stamp: Stamp,
        epoch: Epoch,
        answers: &[NameserverLine],
    ) -> Result<Response, Refusal> {
        let open = match self.decisions.open_mut() {
            Some(open) if open.epoch == epoch && open.written.is_some() => open,
            _ => return Err(Refusal::NotOpen(epoch)),
        };
        open.evidence.to_mut().answers = answers.to_vec();
        self.delivery
            .records_mut()
            .iter_mut()
            .for_each(RecordDelivery::finish);

        let outdated = answers.iter().filter(|line| !line.agrees);
        let outdated: Vec<_> = outdated.map(|line| line.server.clone()).collect();
        let error = (!outdated.is_empty()).then_some(Sentence::OutdatedNameservers(outdated));
        self.delivery.set_error(error);
        self.delivery.set_change(None);
        self.stamp_observed(stamp);
        Ok(Response::Done)
    }

    /// For how long a record may be behind the decision.
    pub fn publication_limit(&self, record: &Record) -> Duration {
        let known = self.delivery.record(record);
        let usual = known.and_then(RecordDelivery::publication_time);
        self.config().policy.publication_limit(usual)
    }

    /// Whether a record has been behind the decision for longer than the policy allows.
    pub fn is_late(&self, record: &RecordDelivery, now: LogTime) -> bool {
        let limit = self.publication_limit(record.record());
        record
            .behind_since()
            .is_some_and(|since| now >= since.after(limit))
    }

    /// Whether the open switch holds up a plan. One that only lacks the answers of silent nameservers does not, once the alarm is
    /// on: such a server may be gone for good, and it sends no user anywhere.
    pub fn is_moving(&self, now: LogTime) -> bool {
        let has_come_to_rest = |record: &RecordDelivery| {
            let answers = record.answers();
            let lacks_only_silent = record.is_held()
                && !answers.is_empty()
                && !answers.iter().any(NameserverLine::contradicts);
            record.progress() == Progress::Answered
                || lacks_only_silent && self.is_late(record, now)
        };
        self.open().is_some() && !self.delivery.records().iter().all(has_come_to_rest)
    }
}
