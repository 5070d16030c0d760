//! Proves a real account on a scratch name, and observes its grade.
//!
//! ```text
//! is the name free? ─▶ log entry ─▶ create ─▶ hold a write ─▶ switch ─▶ send the held write ─▶ remove ─▶ log the outcome
//!                                        └▶ nameservers           └▶ nameservers
//! ```
//! The rules of a switch hold for each write: a committed entry, a lease, a fence (invariant 2). The entry also makes the next leader
//! remove the record if this one cannot.

mod clean_up;
mod report;
mod shareable;
mod steps;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tracing::{info, warn};

pub use self::report::ProviderTestReport;
use self::report::subject;
use self::steps::Steps;
use super::{Leader, LeadershipLost, Log};
use quorate_providers::{self as providers, Configured, FenceReading, Finding, Reading, Scratch};
use quorate_rules::{
    Action, Actor, AuditOutcome, ClusterId, DomainName, Epoch, FencingToken, ProviderName, Record,
    RecordType, RecordValue, Response, RrSet, RuleOutcome,
};
use quorate_telling::ClusterState;

/// The scratch record's values. No host has these addresses (RFC 5737).
const FIRST: [u8; 4] = [192, 0, 2, 201];
const SWITCHED: [u8; 4] = [192, 0, 2, 202];
const OUTDATED: [u8; 4] = [192, 0, 2, 203];
/// How many epochs a test may use.
const EPOCHS: u64 = 10;
/// So many calls must be free before a test begins.
const CALLS: u32 = 80;

/// What to test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderTest {
    /// The scratch record, of type A.
    pub record: Record,
    /// How long the nameservers may take for each change.
    pub max_publication: Duration,
    /// Only checks what can be checked without a write.
    pub plan_only: bool,
}

/// Takes lines for the person who waits. If it is closed, the test goes straight to its clean-up.
pub type TestProgress = mpsc::UnboundedSender<String>;

/// Why a test did not begin. Nothing was written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderTestError {
    #[error("the leader has no provider `{0}`: `quoratectl provider list` names the providers")]
    NoProvider(ProviderName),
    #[error(
        "this provider of type {0} cannot create and remove a scratch record: `quoratectl provider check` tests it without a write"
    )]
    Unsupported(&'static str),
    #[error(transparent)]
    LeadershipLost(#[from] LeadershipLost),
}

/// A scratch record, and the means to change it.
struct ScratchRecord {
    record: Record,
    provider: Configured,
    scratch: Arc<dyn Scratch>,
    cluster: ClusterId,
    /// The index of the test's entry. Its epochs follow from it, so that no test takes another one's record for its own.
    started: u64,
}

impl ScratchRecord {
    /// The name of the fence, if it is a record of its own.
    fn fence_name(&self) -> Option<DomainName> {
        (!self.provider.keeps_fence_in_record()).then(|| self.record.fence_name())
    }

    fn fence(&self, step: u64) -> FencingToken {
        FencingToken {
            cluster: self.cluster.clone(),
            epoch: Epoch(self.started.saturating_mul(EPOCHS).saturating_add(step)),
        }
    }

    fn rrset(&self, address: [u8; 4]) -> RrSet {
        self.provider.normalize(&RrSet {
            ttl: self.record.ttl,
            values: [RecordValue::A(address.into())].into(),
        })
    }

    fn owner(&self, found: &Reading) -> Owner {
        let has_own_fence = match &found.fence {
            // An interrupted write may have left values without a fence.
            FenceReading::Absent => false,
            FenceReading::Present(fence) if (0..EPOCHS).any(|step| self.fence(step) == *fence) => {
                true
            }
            FenceReading::Present(_) | FenceReading::Unreadable(_) => return Owner::Others,
        };
        let own_values = [FIRST, SWITCHED, OUTDATED].map(|address| RecordValue::A(address.into()));
        let values = found.rrset.iter().flat_map(|rrset| &rrset.values);
        let (own, others): (Vec<_>, Vec<_>) = values.partition(|value| own_values.contains(value));
        if others.is_empty() {
            Owner::Test
        } else if has_own_fence || !own.is_empty() {
            Owner::Both
        } else {
            Owner::Others
        }
    }
}

/// Who wrote what stands at the scratch name.
enum Owner {
    Test,
    Others,
    Both,
}

impl<L: Log> Leader<L> {
    /// Runs a test to its end. The caller must not drop this future, or the record stays until the next leader removes it.
    pub async fn test_provider(
        self: Arc<Self>,
        by: Actor,
        test: &ProviderTest,
        progress: &TestProgress,
    ) -> Result<ProviderTestReport, ProviderTestError> {
        let mut scratch = self.scratch_record(test.record.clone(), 0)?;
        let mut report = ProviderTestReport::new(&scratch);
        let _ = progress.send(format!("checking that {} is free", test.record.name));
        let obstacles = self.obstacles(&scratch, &mut report.checks);
        report.findings = self.under_lease(obstacles).await?;
        if !report.findings.is_empty() || test.plan_only || progress.is_closed() {
            self.explain_permissions(&scratch, &mut report);
            return Ok(report);
        }

        let action = Box::new(Action::ProviderTestStarted(test.record.clone()));
        let Response::Started(started) = self.propose(Action::Audited { by, action }).await? else {
            // Another test of this name was logged since the check.
            report.findings.push(under_way(&test.record));
            return Ok(report);
        };
        scratch.started = started;
        info!(record = %scratch.record, "a test of the provider begins");

        let steps = Steps::new(&self, &scratch, test.max_publication, progress, &mut report);
        let may_land_later = steps.run().await;
        self.explain_permissions(&scratch, &mut report);

        let _ = progress.send(format!("removing {} and its marker", test.record.name));
        let removal = self.clean_up(&scratch).await;
        report.note_removal(&scratch, &removal, may_land_later);
        let outcome = report.outcome();
        if removal.is_ok() && !may_land_later {
            self.log_test_outcome(started, outcome).await;
        } else {
            tokio::spawn(async move { self.finish_test(&scratch, outcome).await });
        }
        Ok(report)
    }

    fn scratch_record(
        &self,
        record: Record,
        started: u64,
    ) -> Result<ScratchRecord, ProviderTestError> {
        let Some(provider) = self.context.providers.get(&record.provider) else {
            return Err(ProviderTestError::NoProvider(record.provider));
        };
        let scratch = Arc::clone(&provider).scratch();
        Ok(ScratchRecord {
            scratch: scratch.ok_or(ProviderTestError::Unsupported(provider.kind()))?,
            provider,
            record,
            cluster: self.context.cluster.clone(),
            started,
        })
    }

    /// Why the test must not begin. Empty if it may. `checks` gets all findings on the permissions.
    async fn obstacles(&self, scratch: &ScratchRecord, checks: &mut Vec<Finding>) -> Vec<Finding> {
        let ScratchRecord {
            record, provider, ..
        } = scratch;
        if let Some(obstacle) = self
            .log
            .with_state(|state| obstacle_in_state(state, record))
        {
            return vec![obstacle];
        }

        if provider.budget().is_some_and(|it| !it.can_spare(CALLS)) {
            return vec![Finding::fail(
                providers::subject::CALLS,
                "the account's other calls are kept for a failover",
                "try again in some minutes; `quoratectl provider check` prints use and limit",
            )];
        }

        let mut findings = provider.check_permissions(record).await;
        checks.clone_from(&findings);
        findings.retain(|finding| finding.outcome == RuleOutcome::Fail);
        if !findings.is_empty() {
            return findings;
        }

        for rtype in [RecordType::Cname, RecordType::A, RecordType::Aaaa] {
            let other = Record {
                rtype,
                ..record.clone()
            };
            match provider.read(&other).await {
                Ok(found) if found.is_empty() => {}
                Ok(Reading {
                    rrset: Some(found), ..
                }) => return vec![taken(record, &format!("its {rtype} record is {found}"))],
                Ok(_) => {
                    return vec![taken(
                        record,
                        &format!("{} exists", provider.fence_place(&other)),
                    )];
                }
                Err(error) => return vec![report::failure(providers::subject::RECORD, &error)],
            }
        }
        // A provider reads only the types that can fail over.
        if self.context.nameservers.knows_name(record).await {
            return vec![taken(record, "its nameservers know it")];
        }
        vec![]
    }

    /// The least permissions name only the services' records. So credentials that are set up well are refused here at first.
    fn explain_permissions(&self, scratch: &ScratchRecord, report: &mut ProviderTestReport) {
        if !report.lacks_permission() {
            return;
        }
        let mut records = self.log.with_state(|state| {
            let services = state.services().values();
            let records = services.flat_map(|service| &service.config().records);
            let same_provider = records.filter(|record| record.provider == scratch.record.provider);
            same_provider.cloned().collect::<Vec<_>>()
        });
        records.push(scratch.record.clone());
        report.policy = scratch.provider.policy(&records);
        let fence = scratch
            .fence_name()
            .map_or("its marker".to_owned(), |name| name.to_string());
        report.findings.push(Finding::fail(
            subject::POLICY,
            format!("the least permissions for your services may not cover {} and {fence}", scratch.record.name),
"grant the policy of this report, which adds both; after the test you can take them out again",));
    }

    /// If this fails, the entry stays open, and the next leader ends it.
    async fn log_test_outcome(&self, started: u64, outcome: AuditOutcome) {
        info!(
            outcome = outcome.word(),
            why = outcome.why(),
            "a test of a provider has ended"
        );
        let ended = Action::ProviderTestEnded { started, outcome };
        if self.propose(ended).await.is_err() {
            warn!("the outcome of a provider's test could not be logged");
        }
    }
}

fn obstacle_in_state(state: &ClusterState, record: &Record) -> Option<Finding> {
    if state.audit().is_testing(&record.name) {
        return Some(under_way(record));
    }
    let (service, _) = state.services().iter().find(|(_, service)| {
        let mut records = service.config().records.iter();
        records.any(|other| other.name == record.name)
    })?;
    Some(taken(record, &format!("the service {service} has it")))
}

fn taken(record: &Record, why: &str) -> Finding {
    Finding::fail(
        subject::NAME,
        format!(
            "{} is in use, and the test touches no name that exists: {why}",
            record.name
        ),
        "choose another name with --label; if a test has just ended, wait until the nameservers have dropped its record",
    )
}

fn under_way(record: &Record) -> Finding {
    Finding::fail(
        subject::NAME,
        format!("another test of {} is running or cleaning up", record.name),
        "wait until `quoratectl history audit` shows its outcome, or choose another name with --label",
    )
}
