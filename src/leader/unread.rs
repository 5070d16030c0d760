//! Learns from the nameservers where a record leads while its provider cannot be read. A person may have repaired it by hand.
//!
//! That only tells what users get. The change names no region, so no decision follows from it.

use std::time::Duration;

use tokio::time::timeout;

use super::write::{Interruption, Order, TEXT_LIMIT};
use super::{Leader, Log, NameData};
use quorate_rules::{OutsideChange, Progress, RecordReport, RrSet, ServiceState, clip};

/// The next attempt at the provider waits no longer for the nameservers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

impl<L: Log> Leader<L> {
    /// What to log before the failure, if all nameservers agree on something new.
    pub(super) async fn change_of_unread(
        &self,
        order: Order<'_>,
    ) -> Result<Option<RecordReport>, Interruption> {
        let (name, record) = (order.service, order.record);
        let is_settled = |service: &ServiceState| is_settled(service, order);
        if !self.version().skips_foreign_records() || !self.service_is(name, is_settled) {
            return Ok(None);
        }
        let asking = Box::pin(timeout(
            ANSWER_TIMEOUT,
            self.answers(name, record, order.rrset),
        ));
        let replies = self
            .unless_superseded(name, order.fence.epoch, asking)
            .await?;
        let replies = replies.unwrap_or_default();
        let Some(first) = replies.first() else {
            return Ok(None);
        };
        let is_agreed = replies.iter().all(|reply| reply.data == first.data);
        let Some(NameData::Values(found)) = first.data.as_ref().filter(|_| is_agreed) else {
            return Ok(None);
        };
        let change = self.with_service(name, |_, service| change_to(service, order, found));
        Ok(change.flatten().map(RecordReport::Changed))
    }
}

/// Whether no write of Quorate can explain a new answer.
fn is_settled(service: &ServiceState, order: Order<'_>) -> bool {
    let Some(known) = service.delivery().record(order.record) else {
        return false;
    };
    let is_whole = known
        .held_placement()
        .is_none_or(|held| held.share.is_none());
    let held = known
        .held_placement()
        .map_or(0, |held| held.regions().count());
    let is_at_rest = matches!(known.progress(), Progress::Unsent | Progress::Answered)
        && known.regions().count() == held;
    is_whole && !known.is_skipped() && (is_at_rest || known.change().is_some())
}

/// `None` unless the values are news, and all of the service file.
fn change_to(service: &ServiceState, order: Order<'_>, found: &RrSet) -> Option<OutsideChange> {
    let record = order.record;
    let known = service.delivery().record(record)?;
    let targets = service.targets_in([found]);
    let is_known = match known.change() {
        Some(change) => change.targets == targets,
        None => {
            known
                .held_placement()?
                .answer(service.config(), record)?
                .values
                == found.values
        }
    };
    let regions = service.config().regions.iter();
    let own: Vec<_> = regions
        .filter_map(|region| region.values.get(&record.rtype))
        .collect();
    let is_own = found
        .values
        .iter()
        .all(|value| own.iter().any(|values| values.contains(value)));
    (is_own && !is_known).then(|| OutsideChange {
        what: clip(
            &format!("the nameservers answer {found} for {record}"),
            TEXT_LIMIT,
        ),
        region: None,
        is_foreign: false,
        targets,
        is_elsewhere: false,
        is_out_of_reach: false,
    })
}
