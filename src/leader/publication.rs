//! Asks the nameservers whether they answer what the provider holds.

use futures::future::try_join_all;

use super::delivery::{AssignedRecord, Assignment};
use super::write::{Interruption, Order};
use super::{Leader, Log, NameData, NameserverReply};
use quorate_providers::Reading;
use quorate_rules::{Record, RecordReport, RrSet, Sabotage, ServiceName, ServiceState};

/// How far the nameservers have followed records that Quorate only reads.
#[derive(Default)]
pub(super) struct Publication<'r> {
    /// The different answers for each record.
    pub answers: Vec<(&'r Record, RrSet)>,
    /// A nameserver answers other values than its provider holds.
    pub has_late_nameserver: bool,
    /// For some record, all do.
    pub has_unpublished_record: bool,
}

impl Publication<'_> {
    /// The answers in the form that readings of the providers have.
    pub fn answered(&self) -> Vec<(&Record, Option<&RrSet>)> {
        let answers = self.answers.iter();
        answers
            .map(|(record, answer)| (*record, Some(answer)))
            .collect()
    }
}

impl<L: Log> Leader<L> {
    /// Compares what the providers hold with what their nameservers answer.
    pub(super) async fn publication<'r>(
        &self,
        name: &ServiceName,
        readings: &'r [(Record, Reading)],
    ) -> Publication<'r> {
        let mut publication = Publication::default();
        for (record, reading) in readings {
            let Some(held) = &reading.rrset else { continue };
            let mut found: Vec<RrSet> = vec![];
            for reply in self.answers(name, record, held).await {
                if let Some(NameData::Values(answer)) = reply.data
                    && found.iter().all(|known| known.values != answer.values)
                {
                    found.push(answer);
                }
            }
            if found.is_empty() {
                found.push(held.clone());
            }

            let is_late = |answer: &RrSet| answer.values != held.values;
            publication.has_late_nameserver |= found.iter().any(is_late);
            publication.has_unpublished_record |= found.iter().all(is_late);
            let answers = found.into_iter().map(|answer| (record, answer));
            publication.answers.extend(answers);
        }
        publication
    }

    /// One round of questions about these records. The state says what follows from the answers.
    pub(super) async fn ask_nameservers(
        &self,
        assignment: &Assignment<'_>,
        records: impl Iterator<Item = &AssignedRecord>,
    ) -> Result<(), Interruption> {
        let name = assignment.service;
        let mut questions = vec![];
        for assigned in records {
            questions.push(async move {
                let AssignedRecord { record, rrset, .. } = assigned;
                let written = match self.context.providers.get(&record.provider) {
                    Some(provider) => provider.normalize(rrset),
                    None => rrset.clone(),
                };
                let mut replies = self.answers(name, record, &written).await;
                let order = assignment.order(assigned);
                self.accept_answered_ttls(order, written.ttl, assignment.is_urgent, &mut replies)
                    .await?;
                let lines = replies.into_iter().map(|reply| reply.line).collect();
                Ok::<_, Interruption>((record.clone(), RecordReport::Answers(lines)))
            });
        }
        let reports = self
            .unless_superseded(name, assignment.fence.epoch, try_join_all(questions))
            .await??;
        self.report_records(assignment, reports).await
    }

    /// Tells the state how long each provider needs, so that a slow one raises no alarm.
    pub(super) fn publication_times(
        &self,
        assignment: &Assignment<'_>,
    ) -> Vec<(Record, RecordReport)> {
        let report = |record: &Record, service: &ServiceState| {
            let provider = self.context.providers.get(&record.provider)?;
            let time = provider.publication_time(record).filter(|it| !it.is_zero());
            let known = service.delivery().record(record)?.publication_time();
            (time != known).then(|| (record.clone(), RecordReport::PublicationTime(time)))
        };
        let reports = self.with_service(assignment.service, |_, service| {
            let records = assignment.records.iter();
            records
                .filter_map(|assigned| report(&assigned.record, service))
                .collect()
        });
        reports.unwrap_or_default()
    }

    /// The replies of the nameservers that are not silent. A new decision does not wait for them.
    pub(super) async fn replies_about(
        &self,
        order: Order<'_>,
    ) -> Result<Vec<NameserverReply>, Interruption> {
        let asking = Box::pin(self.answers(order.service, order.record, order.rrset));
        let mut replies = self
            .unless_superseded(order.service, order.fence.epoch, asking)
            .await?;
        replies.retain(|reply| !reply.line.is_silent());
        Ok(replies)
    }

    /// Empty if no nameserver can show the record.
    pub(super) async fn answers(
        &self,
        name: &ServiceName,
        record: &Record,
        written: &RrSet,
    ) -> Vec<NameserverReply> {
        let is_skipped = |service: &ServiceState| {
            let policy = &service.config().policy;
            let waited = self.term_state.now().since(service.recent().last());
            policy.skips_nameservers
                || Sabotage::ObservedByTimeout.active()
                    && waited > service.publication_limit(record) / 2
        };
        if self.service_is(name, is_skipped) {
            return vec![];
        }

        match self.context.providers.get(&record.provider) {
            Some(provider) if !provider.publishes_values(record) => vec![],
            _ => {
                self.context
                    .nameservers
                    .ask_with_ttls(record, written)
                    .await
            }
        }
    }
}
