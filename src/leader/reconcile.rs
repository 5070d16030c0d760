//! Compares a record with the decision that its provider has held, and tells Quorate's own late writes from other people's changes.

use tracing::warn;

use super::high_ttl::with_higher_ttl;
use super::plan::{awaits_write, fence_conflict, may_replace};
use super::write::{Interruption, Obstacle, Order, TEXT_LIMIT, corrects_drift};
use super::{Leader, Log};
use quorate_base::process::{Purpose, with_purpose};
use quorate_providers::{Configured, FenceReading, Grade, Reading};
use quorate_rules::{
    Action, FencingToken, OutsideChange, Record, RecordReport, RegionName, RrSet, Sabotage,
    ServiceName, ServiceState, State, TargetName, clip,
};

/// Where a changed record sends users.
struct Reach {
    targets: Vec<TargetName>,
    /// The regions among them that no nameserver answers yet.
    unpublished: Vec<RegionName>,
}

impl<L: Log> Leader<L> {
    /// Reads a record, and writes it again if it has lost the decision by nobody's choice, or if the policy says so.
    pub(super) async fn check_record(
        &self,
        order: Order<'_>,
    ) -> Result<Result<RecordReport, Obstacle>, Interruption> {
        let Order {
            service: name,
            record,
            fence,
            ..
        } = order;
        let provider = match self.provider(name, record) {
            Ok(provider) => provider,
            Err(obstacle) => return Ok(Err(obstacle)),
        };
        let read = async {
            let _turn = self.bursts.read_turn(record).await;
            with_purpose(Purpose::Background, provider.read(record)).await
        };
        // A new decision must not wait for a slow answer.
        let mut reading = match self
            .unless_superseded(name, fence.epoch, Box::pin(read))
            .await?
        {
            Ok(reading) => reading,
            Err(error) => return Ok(Err(Obstacle::of_provider(record, &error))),
        };

        // Asked after the read, because the log allows a deletion before it is sent.
        let may_lack_fence =
            |service: &ServiceState| service.delivery().may_lack_fences(self.now());
        if reading.fence == FenceReading::Absent && self.service_is(name, may_lack_fence) {
            reading.fence = FenceReading::Present(fence.clone());
        }

        self.note_fence_ahead(order, &reading).await?;
        self.note_ttl(name, record, &reading).await?;

        // A provider may raise a TTL a moment after the write. Drift would keep the switch open.
        let mut wanted = provider.normalize(order.rrset);
        let raised = with_higher_ttl(&wanted, &reading);
        let has_ttl_drift = raised != wanted
            && !self.expects_high_ttl(order)
            && self.service_is(name, |service| service.open().is_none());
        let has_wanted_values = reading
            .rrset
            .as_ref()
            .is_some_and(|found| found.values == wanted.values);
        if has_wanted_values && !has_ttl_drift {
            self.note_provider_ttl(order, wanted.ttl, raised.ttl)
                .await?;
            wanted.ttl = raised.ttl;
        }

        let is_forgotten = reading.fence == FenceReading::Absent && provider.forgets();
        let late_write = self
            .late_write(order, &wanted, &reading)
            .filter(|_| provider.grade() == Grade::C);
        let is_nobodys = is_forgotten
            || self.service_is(name, |service| {
                self.may_be_late_write(service, &provider, record, &reading, late_write.is_some())
            });
        let overwrites = is_forgotten || self.service_is(name, corrects_drift);
        let held = RecordReport::Held {
            receipt: String::new(),
        };

        let what = match compare(
            record,
            &wanted,
            fence,
            &provider.fence_place(record),
            &reading,
            is_nobodys,
        ) {
            SyncStatus::InSync => return Ok(Ok(held)),
            SyncStatus::Outdated(why) => {
                warn!(service = %name, epoch = %fence.epoch, "{why}: writing it again");
                if let Err(obstacle) = Box::pin(self.write_again(order, overwrites)).await? {
                    return Ok(Err(obstacle));
                }
                if let Some(values) = late_write {
                    self.forget_late_write(order, values).await?;
                }
                return Ok(Ok(held));
            }
            SyncStatus::Drift(what) if overwrites => {
                warn!(service = %name, "{what}: correcting it, as the service's policy says");
                match Box::pin(self.write_again(order, true)).await? {
                    Ok(()) => {
                        // If the TTL is back at the next reading, correcting it would never end.
                        if has_wanted_values && has_ttl_drift {
                            self.term_state
                                .writes(name, fence.epoch)
                                .expect_high_ttl(record, true);
                        }
                        return Ok(Ok(held));
                    }
                    Err(Obstacle { text, .. }) => {
                        // The policy says what to do, so nothing follows or restores it.
                        let Reach {
                            targets,
                            unpublished,
                        } = self.reach_of_change(order, &reading).await?;
                        let change = OutsideChange {
                            what: text,
                            region: None,
                            is_foreign: false,
                            targets,
                            is_elsewhere: false,
                            is_out_of_reach: false,
                            unpublished,
                        };
                        return Ok(Ok(RecordReport::Changed(change)));
                    }
                }
            }
            SyncStatus::Drift(what) => what,
        };
        let change = self.describe_change(order, &reading, &what).await?;
        Ok(Ok(RecordReport::Changed(change)))
    }

    /// Logs the values that refuse a write, because alarms follow what users get.
    pub(super) async fn note_refusal(
        &self,
        order: Order<'_>,
        reading: &Reading,
        why: &str,
    ) -> Result<(), Interruption> {
        let (name, record) = (order.service, order.record);
        let Some(found) = &reading.rrset else {
            return Ok(());
        };
        let what = format!("{record} answers {found}, not {}", order.rrset);
        let change = self.describe_change(order, reading, &what).await?;
        let is_news = self.service_is(name, |service| {
            let known = service.delivery().record(record);
            known.is_some_and(|known| {
                let ends_doubt =
                    change.has_all_targets() && known.regions_under_way().next().is_some();
                awaits_write(known) && (known.change() != Some(&change) || ends_doubt)
            })
        });
        if is_news {
            // A change takes the place of the record's error. A skip takes it back in the same entry, so that no alarm begins.
            let mut reports = vec![RecordReport::Changed(change), failed(Obstacle::new(why))];
            if self.version().skips_foreign_records() {
                reports.push(RecordReport::Skipped);
            }
            let action = Action::Delivery {
                service: name.clone(),
                epoch: order.fence.epoch,
                reports: reports
                    .into_iter()
                    .map(|report| (record.clone(), report))
                    .collect(),
            };
            self.propose(action).await?;
        }
        Ok(())
    }

    async fn describe_change(
        &self,
        order: Order<'_>,
        reading: &Reading,
        what: &str,
    ) -> Result<OutsideChange, Interruption> {
        let (found, record) = (reading.rrset.as_ref(), order.record);
        let Reach {
            targets,
            unpublished,
        } = self.reach_of_change(order, reading).await?;
        self.with_service(order.service, |state, service| {
            let is_foreign = found.is_some_and(|found| !service.is_ours(record, found));
            let is_elsewhere = targets.is_empty()
                && found.is_some_and(|found| service.is_elsewhere(record, found));
            OutsideChange {
                what: clip(what, TEXT_LIMIT),
                region: found
                    .and_then(|found| region_of_change(state, service, record, found))
                    .cloned(),
                is_foreign,
                targets,
                is_elsewhere,
                is_out_of_reach: false,
                unpublished,
            }
        })
        .ok_or(Interruption::Superseded)
    }

    /// Where a changed record sends users. A late nameserver may still answer what the change has taken out.
    async fn reach_of_change(
        &self,
        order: Order<'_>,
        reading: &Reading,
    ) -> Result<Reach, Interruption> {
        let (name, record) = (order.service, order.record);
        let replies = self.replies_about(order).await?;
        let answered = self.with_service(name, |_, service| {
            let regions = service.config().regions.iter();
            let values = regions
                .filter_map(|region| region.values.get(&record.rtype))
                .flatten()
                .filter(|value| replies.iter().any(|reply| reply.line.has(value)));
            RrSet {
                ttl: record.ttl,
                values: values.cloned().collect(),
            }
        });
        let targets = self.found_targets(name, reading.rrset.iter().chain(&answered));

        let published = self.found_targets(name, &answered);
        let is_known = !replies.is_empty() && self.version().logs_unpublished_edits();
        let is_unpublished =
            |it: &&RegionName| is_known && published.iter().all(|target| target.region != **it);
        let regions = targets.iter().map(|target| &target.region);
        let mut unpublished: Vec<_> = regions.filter(is_unpublished).cloned().collect();
        unpublished.dedup();
        Ok(Reach {
            targets,
            unpublished,
        })
    }

    /// Where records that were read send users.
    pub(super) fn found_targets<'r>(
        &self,
        name: &ServiceName,
        found: impl IntoIterator<Item = &'r RrSet>,
    ) -> Vec<TargetName> {
        self.with_service(name, |_, service| service.targets_in(found))
            .unwrap_or_default()
    }

    /// A provider of grade C does not refuse a late write. Soon after a switch, the values of another region or set come from one.
    /// So do those of a write that has had no answer: then `is_expected` is true.
    fn may_be_late_write(
        &self,
        service: &ServiceState,
        provider: &Configured,
        record: &Record,
        reading: &Reading,
        is_expected: bool,
    ) -> bool {
        let found = reading.rrset.as_ref();
        let may_be_chosen = found.is_some_and(|found| {
            service.answering_region(record, found).is_some()
                || service.is_set_of_ours(record, found)
        });
        provider.grade() == Grade::C
            && (is_expected
                || !may_be_chosen
                || self.may_be_late(service, provider.longest_request()))
            && may_replace(
                service,
                record,
                &self.context.cluster,
                provider.writes_atomically(record),
                reading,
            )
    }
}

/// A standby's dead servers count as that standby. The targets of the change tell them apart.
fn region_of_change<'s>(
    state: &'s State,
    service: &'s ServiceState,
    record: &Record,
    found: &RrSet,
) -> Option<&'s RegionName> {
    service
        .region_set_in(record, found)
        .or_else(|| state.placer(service).standby_with_dead_values(found))
}

pub(super) fn failed(obstacle: Obstacle) -> RecordReport {
    RecordReport::Failed { why: obstacle.text }
}

/// How a provider's record compares with the state.
#[derive(Debug, PartialEq, Eq)]
pub enum SyncStatus {
    /// Values and fence are what the state says.
    InSync,
    /// It must be written again, for this reason: a part of it is gone, or a superseded write came through late (grade C), or
    /// somebody restored an old zone.
    Outdated(String),
    /// It was changed outside Quorate, in this way.
    Drift(String),
}

/// Compares a record that was read with the state. If `may_be_late_write`, other values count as a late write, not as drift.
pub fn compare(
    record: &Record,
    rrset: &RrSet,
    fence: &FencingToken,
    fence_place: &str,
    found: &Reading,
    may_be_late_write: bool,
) -> SyncStatus {
    match &found.fence {
        FenceReading::Present(theirs)
            if theirs.cluster == fence.cluster
                && theirs.epoch < fence.epoch
                && !Sabotage::KeepLateWrites.active() =>
        {
            return SyncStatus::Outdated(format!("{record} is back at epoch {}", theirs.epoch));
        }
        FenceReading::Present(theirs) if theirs != fence => {
            let conflict = fence_conflict(record, &found.fence, fence, fence_place);
            return SyncStatus::Drift(conflict.unwrap_or_else(|| {
                format!("the marker of {record} says `{theirs}`, not `{fence}`")
            }));
        }
        FenceReading::Unreadable(_) => {
            return SyncStatus::Drift(format!(
                "the marker of {record} was replaced by another text"
            ));
        }
        FenceReading::Present(_) | FenceReading::Absent => {}
    }
    match &found.rrset {
        None => SyncStatus::Outdated(format!("{record} is gone")),
        Some(found_rrset) if found_rrset == rrset && found.fence == FenceReading::Absent => {
            SyncStatus::Outdated(format!("the marker of {record} is gone"))
        }
        Some(found) if found == rrset => SyncStatus::InSync,
        Some(found) if may_be_late_write && found.values != rrset.values => SyncStatus::Outdated(
            format!("{record} answers {found}, which a late write or a restart can explain"),
        ),
        Some(found) => SyncStatus::Drift(format!("{record} answers {found}, not {rrset}")),
    }
}
