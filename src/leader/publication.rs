//! Asks the nameservers whether they answer what the provider holds.

use futures::future::join_all;

use super::delivery::{AssignedRecord, Assignment};
use super::write::Interruption;
use super::{Leader, Log};
use quorate_core::{NameserverLine, RecordReport, Sabotage, ServiceName, ServiceState};

impl<L: Log> Leader<L> {
    /// One round of questions about these records. The state says what follows from the answers.
    pub(super) async fn ask_nameservers(
        &self,
        assignment: &Assignment<'_>,
        records: impl Iterator<Item = &AssignedRecord>,
    ) -> Result<(), Interruption> {
        let name = assignment.service;
        let mut questions = vec![];
        for assigned in records {
            questions.push(async {
                let answers = self.answers(name, assigned).await;
                (assigned.record.clone(), RecordReport::Answers(answers))
            });
        }
        let reports = self
            .unless_superseded(name, assignment.fence.epoch, join_all(questions))
            .await?;
        self.report_records(assignment, reports).await
    }

    /// Empty if no nameserver can show the record.
    async fn answers(&self, name: &ServiceName, assigned: &AssignedRecord) -> Vec<NameserverLine> {
        let AssignedRecord { record, rrset, .. } = assigned;
        let is_skipped = |service: &ServiceState| {
            let policy = &service.config().policy;
            let waited = self.tenure.now().since(service.recent().last());
            policy.skips_nameservers
                || Sabotage::ObservedByTimeout.active() && waited > policy.publication_limit() / 2
        };
        if self.service_is(name, is_skipped) {
            return vec![];
        }

        let published = match self.context.providers.get(&record.provider) {
            Some(provider) if !provider.publishes_values(record) => return vec![],
            Some(provider) => provider.normalize(rrset),
            None => rrset.clone(),
        };
        self.context.nameservers.ask(record, &published).await
    }
}
