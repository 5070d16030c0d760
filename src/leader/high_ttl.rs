//! Accepts a TTL that comes back higher than it was written, and logs it for the finding. Another write would get the same TTL.

use std::time::Duration;

use tracing::warn;

use super::write::{Interruption, Order};
use super::{Leader, Log, NameserverReply};
use quorate_providers::Reading;
use quorate_rules::{Action, HighTtl, NameserverLine, RecordReport, Response, RrSet, Sabotage};

/// Time for a last round of questions before a record counts as late.
const LAST_ROUND: Duration = Duration::from_secs(5);

/// `wanted`, with the TTL of the reading if that is higher.
pub(super) fn with_higher_ttl(wanted: &RrSet, found: &Reading) -> RrSet {
    let found_ttl = found.rrset.as_ref().map_or(0, |rrset| rrset.ttl);
    RrSet {
        ttl: wanted.ttl.max(found_ttl),
        values: wanted.values.clone(),
    }
}

impl<L: Log> Leader<L> {
    pub(super) fn known_high_ttl(&self, order: Order<'_>) -> Option<HighTtl> {
        self.with_service(order.service, |_, service| {
            service.delivery().record(order.record)?.high_ttl().cloned()
        })?
    }

    /// Whether a higher TTL is the provider's doing. Otherwise somebody has changed the record.
    pub(super) fn expects_high_ttl(&self, order: Order<'_>) -> bool {
        let writes = self.term_state.writes(order.service, order.fence.epoch);
        writes.expects_high_ttl(order.record) || self.known_high_ttl(order).is_some()
    }

    /// Notes the TTL that the provider has made of the written one.
    pub(super) async fn note_provider_ttl(
        &self,
        order: Order<'_>,
        written: u32,
        found: u32,
    ) -> Result<(), Interruption> {
        let writes = self.term_state.writes(order.service, order.fence.epoch);
        writes.expect_high_ttl(order.record, found > written);

        let ttl = HighTtl {
            written,
            at_provider: Some(found),
            ..self.known_high_ttl(order).unwrap_or_default()
        };
        self.log_high_ttl(order, ttl).await
    }

    /// Lets the replies agree that differ only by a raised TTL, and notes the highest.
    pub(super) async fn accept_answered_ttls(
        &self,
        order: Order<'_>,
        written: u32,
        is_urgent: bool,
        replies: &mut [NameserverReply],
    ) -> Result<(), Interruption> {
        let has_exact_answer = replies.iter().any(|reply| reply.line.agrees);
        let mut highest = None;
        for NameserverReply {
            line, higher_ttl, ..
        } in replies.iter_mut()
        {
            if let Some(ttl) = *higher_ttl
                && (is_urgent || !self.may_be_earlier_ttl(order, ttl, has_exact_answer))
            {
                line.agrees = true;
                if !self.is_publishing(order, ttl) {
                    highest = highest.max(Some((ttl, line.server.clone())));
                }
            }
        }

        // A nameserver that is silent or late has not taken back its TTL.
        let known = self.known_high_ttl(order).unwrap_or_default();
        let unrefuted = known.at_nameserver.filter(|(_, server)| {
            let mut lines = replies.iter().map(|reply| &reply.line);
            lines
                .clone()
                .any(|line| line.server == *server && !line.agrees)
                || !replies.is_empty() && lines.all(NameserverLine::is_silent)
        });
        let ttl = HighTtl {
            written,
            at_provider: known.at_provider,
            at_nameserver: highest.max(unrefuted),
        };
        self.log_high_ttl(order, ttl).await
    }

    /// After a decision that keeps the values, only the TTL shows that a nameserver is late.
    fn may_be_earlier_ttl(&self, order: Order<'_>, ttl: u32, has_exact_answer: bool) -> bool {
        if self.expects_high_ttl(order) {
            return false;
        }
        let now = self.term_state.now();
        let may_be = self.with_service(order.service, |state, service| {
            let Some(open) = service.open() else {
                return false;
            };
            let is_new_ttl = ttl > state.resolver_seconds(service);

            // If no nameserver takes the written TTL in time, the provider does not publish it.
            let limit = service.publication_limit(order.record);
            let max_wait = limit.saturating_sub(LAST_ROUND).max(limit / 2);
            let has_waited = open
                .written
                .is_some_and(|written| now.since(written.at) >= max_wait);
            !is_new_ttl && (has_exact_answer || !has_waited)
        });
        may_be.unwrap_or(false)
    }

    /// Whether this is the earlier TTL at a provider that is known to be slow, and still has time. An outage does not wait for it.
    fn is_publishing(&self, order: Order<'_>, ttl: u32) -> bool {
        let is_publishing = self.with_service(order.service, |state, service| {
            let delivery = service.delivery().record(order.record);
            let waited = self.term_state.now().since(service.recent().last());
            delivery.is_some_and(|it| it.publication_time().is_some())
                && ttl <= state.resolver_seconds(service)
                && waited < service.publication_limit(order.record)
        });
        is_publishing.unwrap_or(false) && !self.expects_high_ttl(order)
    }

    async fn log_high_ttl(&self, order: Order<'_>, ttl: HighTtl) -> Result<(), Interruption> {
        let ttl = ttl.if_higher();
        let known = self.known_high_ttl(order);
        if ttl == known || Sabotage::HideHighTtl.active() {
            return Ok(());
        }
        if let (Some(ttl), None) = (&ttl, known) {
            warn!(service = %order.service, record = %order.record, "{ttl}");
        }
        let action = Action::Delivery {
            service: order.service.clone(),
            epoch: order.fence.epoch,
            reports: vec![(order.record.clone(), RecordReport::HighTtl(ttl))],
        };
        match Box::pin(self.propose(action)).await? {
            Response::Refused(_) => Err(Interruption::Superseded),
            _ => Ok(()),
        }
    }
}
