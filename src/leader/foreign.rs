//! Leaves a record to its owner when somebody has pointed it elsewhere, so that it holds no other record of its service.
//!
//! The provider shows most such changes. A name that has become a CNAME, or whose zone has moved away, only makes its calls fail.
//! Then the nameservers show where the name leads.

use super::delivery::{AssignedRecord, Assignment};
use super::reconcile::failed;
use super::write::{
    Interruption, Obstacle, ObstacleKind, Order, TEXT_LIMIT, overwrites_foreign_values,
};
use super::{Leader, Log, NameData, NameserverReply};
use quorate_base::process::{Purpose, with_purpose};
use quorate_rules::{OutsideChange, RecordReport, ServiceState, clip};

impl<L: Log> Leader<L> {
    /// The regular check of a record that the provider has held, or that is skipped.
    pub(super) async fn check_owner(
        &self,
        assignment: &Assignment<'_>,
        assigned: &AssignedRecord,
    ) -> Result<Vec<RecordReport>, Interruption> {
        let order = assignment.order(assigned);
        // Some providers read a CNAME as a record that is gone, and each write of that would fail.
        if assigned.is_out_of_reach
            && let Some(change) = self.change_at_nameservers(order, true).await?
        {
            return Ok(self.reports_of_change(order, change));
        }

        let checked = if assigned.is_skipped {
            // The write is refused until the owner gives the record back.
            let write = Box::pin(self.write_decision(order, &assignment.outcomes));
            let written = with_purpose(Purpose::Background, write).await?;
            written.map(|()| RecordReport::Held {
                receipt: assignment.outcomes.receipt(order.record),
            })
        } else {
            self.check_record(order).await?
        };
        Ok(match checked {
            Ok(RecordReport::Changed(change)) => self.reports_of_change(order, change),
            Ok(report) => vec![report],
            Err(obstacle) => match self.reports_instead_of(order, &obstacle).await? {
                Some(excuse) => excuse,
                None => {
                    let change = Box::pin(self.report_of_unread(order, &obstacle)).await?;
                    change.into_iter().chain([failed(obstacle)]).collect()
                }
            },
        })
    }

    /// What to log if the obstacle only means that the record is somebody else's. `None` if it is a failure.
    pub(super) async fn reports_instead_of(
        &self,
        order: Order<'_>,
        obstacle: &Obstacle,
    ) -> Result<Option<Vec<RecordReport>>, Interruption> {
        Ok(match obstacle.kind {
            ObstacleKind::Transient => None,
            ObstacleKind::ForeignValues => {
                let may_skip = |service: &ServiceState| service.delivery().may_skip(order.record);
                let is_skipped = self.version().skips_foreign_records()
                    && self.service_is(order.service, may_skip);
                is_skipped.then(|| vec![RecordReport::Skipped])
            }
            ObstacleKind::Other => {
                let overwrites = self.service_is(order.service, overwrites_foreign_values);
                let change = self.change_at_nameservers(order, overwrites).await?;
                change.map(|change| self.reports_of_change(order, change))
            }
        })
    }

    /// An open switch must not wait for a record that will never answer it.
    fn reports_of_change(&self, order: Order<'_>, change: OutsideChange) -> Vec<RecordReport> {
        let is_awaited = |service: &ServiceState| {
            let known = service.delivery().record(order.record);
            service.open().is_some() && known.is_some_and(|known| !known.is_skipped())
        };
        let skips = change.is_elsewhere
            && self.can_do_without(order)
            && self.service_is(order.service, is_awaited);
        let mut reports = vec![RecordReport::Changed(change)];
        reports.extend(skips.then_some(RecordReport::Skipped));
        reports
    }

    fn can_do_without(&self, order: Order<'_>) -> bool {
        let has_others =
            |service: &ServiceState| service.delivery().has_own_record_beside(order.record);
        self.version().skips_foreign_records() && self.service_is(order.service, has_others)
    }

    /// The change, if every nameserver that answers leads the name away from the service. With `only_alias`, other values are none.
    async fn change_at_nameservers(
        &self,
        order: Order<'_>,
        only_alias: bool,
    ) -> Result<Option<OutsideChange>, Interruption> {
        let (name, record) = (order.service, order.record);
        if !self.can_do_without(order) {
            return Ok(None);
        }
        let replies = self.replies_about(order).await?;

        let leads_away = |reply: &NameserverReply| match &reply.data {
            Some(NameData::Alias) => true,
            Some(NameData::Values(found)) => {
                !only_alias && self.service_is(name, |service| service.is_elsewhere(record, found))
            }
            None => false,
        };
        let agreed = replies.first().filter(|_| replies.iter().all(leads_away));
        Ok(agreed.map(|reply| {
            let answer = &reply.line.answer;
            let what = format!("{record} answers {answer}, which Quorate cannot replace");
            OutsideChange {
                what: clip(&what, TEXT_LIMIT),
                region: None,
                is_foreign: true,
                targets: vec![],
                is_elsewhere: true,
                is_out_of_reach: true,
                unpublished: vec![],
            }
        }))
    }
}
