//! The lines of a preview about what visitors would meet after a failover. The leader alone makes these checks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use super::change::{ServiceChange, Subject, change};
use super::plan::{ApplyResult, Plan};
use crate::cluster::Cluster;
use crate::operations::error::{OperationError, Problem};
use quorate_rules::{DomainName, Record, SetupFinding, SetupOutcome};
use quorate_setup_checks::{Checker, Request};

/// The nodes take 8 s at most for the rest of a preview.
const TIME_LIMIT: Duration = Duration::from_secs(6);

impl Plan {
    /// Fails if the file could never work.
    pub(super) async fn setup_changes(
        &self,
        cluster: &dyn Cluster,
    ) -> Result<Vec<ServiceChange>, OperationError> {
        let checker = cluster.setup_checker();
        let Some(checker) = checker.filter(|_| self.result != ApplyResult::Unchanged) else {
            return Ok(vec![]);
        };
        let service = self.service.config();
        let request = Request {
            service,
            dead: &BTreeSet::new(),
            is_fresh: false,
            time_limit: TIME_LIMIT,
        };
        let obstacles = checker.obstacles(service, &self.records, &self.new_regions);
        let (obstacles, result, siblings) = tokio::join!(
            timeout(TIME_LIMIT, obstacles),
            checker.check(request),
            Box::pin(timeout(
                TIME_LIMIT,
                self.forgotten_siblings(checker, cluster)
            ))
        );
        let obstacles = obstacles.into_iter().flatten().map(|it| Problem {
            place: it.place,
            description: it.description,
        });
        let problems: Vec<_> = obstacles.collect();
        if !problems.is_empty() {
            return Err(OperationError::Unworkable { problems });
        }

        // A new service is expected in its first region.
        let first = service
            .regions
            .first()
            .filter(|_| !service.is_active_active());
        let active = self.service.only_active().or(first.map(|it| &it.name));
        let findings = result.findings.iter().filter(|it| it.concerns(active));
        let changes = findings.map(|finding| self.setup_change(finding));
        Ok(changes.chain(siblings.into_iter().flatten()).collect())
    }

    /// A failure that `status` shows already does not hold another change of the file.
    fn setup_change(&self, finding: &SetupFinding) -> ServiceChange {
        let SetupFinding { detail, hint, .. } = finding;
        let detail = match finding.outcome {
            SetupOutcome::Failed => format!("not protected: {detail}"),
            SetupOutcome::Expiring => format!("at risk: {detail}"),
            SetupOutcome::Unknown => {
                format!(
                    "the check `{}` cannot be made: {detail}",
                    finding.check.word()
                )
            }
        };
        let mut known = self.setup_failures.iter();
        let is_new = finding.outcome == SetupOutcome::Failed
            && !self.service.config().observe_only
            && !known.any(|it| it.subject() == finding.subject());
        change(Subject::Setup, None, detail, hint, is_new)
    }

    async fn forgotten_siblings(
        &self,
        checker: &Checker,
        cluster: &dyn Cluster,
    ) -> Vec<ServiceChange> {
        let service = self.service.config();
        let searches = self
            .records
            .iter()
            .map(|it| checker.forgotten_sibling(service, it));
        let found = join_all(searches).await.into_iter().zip(&self.records);
        let mut names: BTreeMap<_, _> =
            found.filter_map(|(name, own)| Some((name?, own))).collect();
        if !names.is_empty() {
            cluster.with_state(&mut |state, _| {
                for record in state
                    .services()
                    .values()
                    .flat_map(|it| &it.config().records)
                {
                    names.remove(&record.name);
                }
            });
        }
        let describe = |(name, own): (DomainName, &Record)| {
            let detail = format!("{name} has the same address, and no service moves it yet");
            let hint = "if it is the same site, add a [[record]] for it";
            let sibling = Record {
                name,
                ..own.clone()
            };
            change(Subject::Setup, Some(&sibling), detail, hint, false)
        };
        names.into_iter().map(describe).collect()
    }
}
