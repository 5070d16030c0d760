//! Learns from the nameservers where a record leads while its provider cannot be read. A person may have repaired it by hand.
//!
//! That only tells what users get. The report names no region, so no decision follows from it.

use super::write::{Interruption, Obstacle, ObstacleKind, Order, TEXT_LIMIT};
use super::{Leader, Log, NameData, NameserverReply};
use quorate_rules::{
    OutsideChange, Progress, Record, RecordDelivery, RecordReport, RrSet, ServiceState, TargetName,
    clip,
};

impl<L: Log> Leader<L> {
    /// What to log before the failure, if the nameservers say something new.
    pub(super) async fn report_of_unread(
        &self,
        order: Order<'_>,
        obstacle: &Obstacle,
    ) -> Result<Option<RecordReport>, Interruption> {
        let was_read = matches!(obstacle.kind, ObstacleKind::ForeignValues);
        if was_read || !self.version().skips_foreign_records() {
            return Ok(None);
        }
        let replies = self.replies_about(order).await?;
        let report = |service: &ServiceState| report_of(service, order.record, replies);
        let report = self.with_service(order.service, |_, service| report(service));
        Ok(report.flatten())
    }
}

fn report_of(
    service: &ServiceState,
    record: &Record,
    replies: Vec<NameserverReply>,
) -> Option<RecordReport> {
    let known = service.delivery().record(record)?;
    let data = &replies.first().filter(|_| !known.is_skipped())?.data;
    let found = match data {
        Some(NameData::Values(found)) if replies.iter().all(|it| it.data == *data) => Some(found),
        _ => None,
    };
    if is_at_rest(known) {
        return change_to(service, known, found?).map(RecordReport::Changed);
    }

    // A write of Quorate may have arrived without an answer, so nobody is said to have changed the record.
    let has_moved = found.is_some_and(|found| !is_as_held(service, known, found));
    let lines = replies.into_iter().map(|reply| reply.line);
    (!known.is_held()).then(|| RecordReport::Answers(lines.filter(|_| has_moved).collect()))
}

/// Whether no write of Quorate can explain a new answer.
fn is_at_rest(known: &RecordDelivery) -> bool {
    let held = known.held_placement();
    let regions = held.as_ref().map_or(0, |held| held.regions().count());
    let is_done = matches!(known.progress(), Progress::Unsent | Progress::Answered)
        && known.regions().count() == regions;
    held.is_none_or(|held| held.share.is_none()) && (is_done || known.change().is_some())
}

/// Whether the values are those that the provider last showed. Of a rollout, a nameserver answers one region at a time.
fn is_as_held(service: &ServiceState, known: &RecordDelivery, found: &RrSet) -> bool {
    known.held_placement().is_some_and(|held| {
        let answer = held.answer(service.config(), known.record());
        let targets = service.targets_in([found]);
        answer.is_some_and(|answer| answer.values == found.values)
            || held.share.is_some() && targets.iter().any(|target| target.is_in(&held))
    })
}

/// `None` unless the values are news.
fn change_to(
    service: &ServiceState,
    known: &RecordDelivery,
    found: &RrSet,
) -> Option<OutsideChange> {
    let record = known.record();
    let targets = service.targets_in([found]);
    let is_elsewhere = service.is_elsewhere(record, found);
    let is_news = match known.change() {
        // What the provider showed stays, as the nameservers may only be late.
        Some(change) if change.is_foreign || change.region.is_some() => {
            let is_late = |it: &TargetName| known.regions().any(|own| *own == it.region);
            !is_elsewhere && change.targets != targets && !targets.iter().any(is_late)
        }
        Some(change) => change.targets != targets,
        None => known.held_placement().is_some() && !is_as_held(service, known, found),
    };
    let change = OutsideChange {
        what: clip(
            &format!("the nameservers answer {found} for {record}"),
            TEXT_LIMIT,
        ),
        region: None,
        is_foreign: false,
        targets,
        is_elsewhere,
        is_out_of_reach: false,
        unpublished: vec![],
    };
    (is_news && change.has_all_targets()).then_some(change)
}
