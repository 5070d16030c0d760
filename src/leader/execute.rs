//! Executes the open switch of a service: conditional writes under a renewed lease, then the nameservers' answers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::plan::{DesiredRecord, WriteDecision, decide_write, may_replace};
use super::tenure::{WriteOutcome, WriteOutcomes};
use super::{Leader, LeadershipLost, Log, UNCONFIRMED_PAUSE, telemetry};
use crate::core::{
    Action, DriftPolicy, Epoch, Fence, Record, Response, RrSet, Rule, ServiceName, ServiceState,
    State, Switch, clip, human_duration,
};
use crate::providers::{Grade, Provider, ProviderError, Reading, for_service};

/// How often one record is written before the leader reports a problem and pauses.
pub(super) const WRITE_ATTEMPTS: u32 = 3;
/// The first pause after a problem, and the longest. It doubles in between.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(15));

/// Why the leader could not bring a record to its desired state.
#[derive(Debug)]
pub(super) enum ReconcileError {
    /// This node no longer leads.
    LeadershipLost,
    /// A later epoch was authorised, or a switch opened. It goes first.
    Superseded,
    /// Time must pass, or a person must act.
    Stalled {
        text: String,
        retry_after: Option<Duration>,
    },
}

impl From<LeadershipLost> for ReconcileError {
    fn from(_: LeadershipLost) -> Self {
        Self::LeadershipLost
    }
}

impl From<String> for ReconcileError {
    fn from(text: String) -> Self {
        Self::Stalled {
            text,
            retry_after: None,
        }
    }
}

/// What the open switch of a service asks for.
pub(super) struct DesiredState {
    pub(super) switch: Switch,
    pub(super) records: Vec<(Record, RrSet)>,
}

impl DesiredState {
    fn of_open_switch(service: &ServiceState) -> Option<Self> {
        let switch = service.open.clone()?;
        Some(Self {
            records: service.divided_answers(&switch.to, switch.share.as_ref()),
            switch,
        })
    }
}

/// Whether the policy lets Quorate overwrite values that were changed outside it.
pub(super) fn corrects_drift(service: &ServiceState) -> bool {
    service.service.policy.drift == DriftPolicy::Correct
}

/// The result of one attempt to bring a record to its desired state.
enum Attempt {
    /// The record is as desired.
    InSync,
    /// The provider accepted a write, which must still read back.
    Written,
    /// The record is not as desired, and no write is left.
    NotInSync(Reading),
    /// A later epoch was authorised before anything was written.
    Superseded,
    /// Quorate must not write the record.
    Blocked(String),
}

impl<L: Log> Leader<L> {
    /// Works on the open switch until it is observed.
    ///
    /// If no quorum confirms the leader for a while, it continues later and still knows what it wrote.
    pub(super) async fn execute_switch(&self, name: &ServiceName) {
        let mut current = None;
        while let Some(desired) = self.log.with_state(|state| {
            state
                .services
                .get(name)
                .and_then(DesiredState::of_open_switch)
        }) {
            let epoch = desired.switch.epoch;
            if current.replace(epoch) != Some(epoch) {
                let continuing = if self.tenure.has_authorised(&desired.switch) {
                    ""
                } else {
                    "continuing "
                };
                info!(service = %name, %epoch, "{continuing}{}", desired.switch.describe(name));
            }
            let result = if desired.switch.written.is_some() {
                // Nothing is written any more, so a later epoch need not wait.
                tokio::select! {
                    result = self.observe(name, &desired) => result,
                    () = self.superseded(name, epoch) => Ok(()),
                }
            } else {
                self.write_all(name, &desired, &self.tenure.writes(name, &desired.switch))
                    .await
            };
            if result.is_err() {
                sleep(UNCONFIRMED_PAUSE).await;
            }
        }
    }

    /// Returns when nothing may be written under `epoch` any more.
    async fn superseded(&self, name: &ServiceName, epoch: Epoch) {
        self.wait_for_state(|state| !is_current(state, name, epoch))
            .await;
    }

    pub(super) async fn wait_for_state(&self, is_reached: impl Fn(&State) -> bool) {
        let mut applied = self.log.applied();
        while !self.log.with_state(&is_reached) {
            if applied.changed().await.is_err() {
                // The node is stopping, and this task with it.
                return std::future::pending().await;
            }
        }
    }

    /// Replicates why the service's switch or adoption is stalled, if that has changed.
    pub(super) async fn set_stalled(
        &self,
        name: &ServiceName,
        text: Option<String>,
    ) -> Result<(), LeadershipLost> {
        let text = text.map(|text| clip(&text, 500));
        let stalled = text.clone().map(Into::into);
        if self.log.with_state(|state| {
            state
                .services
                .get(name)
                .is_none_or(|service| service.stalled == stalled)
        }) {
            return Ok(());
        }
        self.propose(Action::Stalled {
            service: name.clone(),
            text,
        })
        .await
        .map(drop)
    }

    /// Writes every record of the switch. A later epoch ends this early.
    async fn write_all(
        &self,
        name: &ServiceName,
        desired: &DesiredState,
        outcomes: &WriteOutcomes,
    ) -> Result<(), LeadershipLost> {
        // Records of one name share a fence and are written one after the other. The rest is written in parallel, so that a
        // slow provider delays no other.
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (record, rrset) in &desired.records {
            groups
                .entry((&record.provider, &record.name))
                .or_default()
                .push((record, rrset));
        }
        let problems = Mutex::default();
        let groups = groups.values().map(async |records| {
            loop {
                match self
                    .write_group(name, &desired.switch, records, outcomes, &problems)
                    .await
                {
                    Ok(is_written) => return is_written,
                    // Continue here: another group may wait for its provider much longer.
                    Err(LeadershipLost) => sleep(UNCONFIRMED_PAUSE).await,
                }
            }
        });
        if join_all(groups).await.contains(&false) {
            return Ok(());
        }
        let epoch = desired.switch.epoch;
        let receipts = outcomes.receipts(desired.records.iter().map(|(record, _)| record));
        match self
            .propose(Action::Written {
                service: name.clone(),
                epoch,
                receipts,
            })
            .await?
        {
            Response::Refused(why) => {
                info!(service = %name, %epoch, "the records were written too late: {why}")
            }
            _ => {
                info!(service = %name, %epoch, "all records are written");
                self.log
                    .with_state(|state| telemetry::count_written(state, name));
            }
        }
        Ok(())
    }

    /// Writes the records of one name at one provider, however long it takes. False if a later epoch came first.
    async fn write_group(
        &self,
        name: &ServiceName,
        switch: &Switch,
        records: &[(&Record, &RrSet)],
        outcomes: &WriteOutcomes,
        problems: &Mutex<BTreeMap<Record, String>>,
    ) -> Result<bool, LeadershipLost> {
        let epoch = switch.epoch;
        let fence = Fence {
            cluster: self.context.cluster.clone(),
            epoch,
        };
        let withdrawal = |state: &State| {
            let can_withdraw = is_current(state, name, epoch)
                && self.tenure.has_authorised(switch)
                && outcomes.nothing_sent();
            state
                .services
                .get(name)
                .filter(|_| can_withdraw)
                .and_then(|service| state.withdrawal(service))
        };
        let can_withdraw = |state: &State| withdrawal(state).is_some();
        for (record, rrset) in records {
            let mut pause = PAUSES.0;
            loop {
                // A new service file may have changed the policy.
                let service = self
                    .log
                    .with_state(|state| state.services.get(name).cloned());
                let Some(service) = service else {
                    return Ok(false);
                };
                let overwrite = corrects_drift(&service) || switch.cause.overrides(Rule::Drift);
                if let Some(intent) = self.log.with_state(withdrawal) {
                    info!(service = %name, %epoch, "the reason of the switch is gone before anything was written");
                    self.propose(Action::Authorise(intent)).await?;
                }
                let result = tokio::select! {
                    biased;
                    // First, because the reason may be gone at the moment when the provider answers the read.
                    () = self.wait_for_state(can_withdraw) => continue,
                    result = self.converge_record(&service, record, rrset, &fence, overwrite, outcomes) => result,
                };
                let (text, retry_after) = match result {
                    Ok(()) => break,
                    Err(ReconcileError::Superseded) => return Ok(false),
                    Err(ReconcileError::LeadershipLost) => return Err(LeadershipLost),
                    Err(ReconcileError::Stalled { text, retry_after }) => (text, retry_after),
                };
                let wait = retry_after.unwrap_or(pause).max(pause);
                warn!(service = %name, %epoch, "switch stalled, next attempt in {}: {text}", human_duration(wait));
                self.report_problem(name, record, Some(text), problems)
                    .await?;
                tokio::select! {
                    () = sleep(wait) => {}
                    () = self.wait_for_state(|state| !is_current(state, name, epoch) || can_withdraw(state)) => {}
                }
                pause = (pause * 2).min(PAUSES.1);
            }
            self.report_problem(name, record, None, problems).await?;
        }
        Ok(true)
    }

    /// Replicates the problems of all records of a switch when that of one changed.
    async fn report_problem(
        &self,
        name: &ServiceName,
        record: &Record,
        problem: Option<String>,
        problems: &Mutex<BTreeMap<Record, String>>,
    ) -> Result<(), LeadershipLost> {
        let text = {
            let mut problems = problems.lock().unwrap_or_else(PoisonError::into_inner);
            let before = match problem {
                Some(text) => problems.insert(record.clone(), text),
                None => problems.remove(record),
            };
            if problems.is_empty() && before.is_none() {
                return Ok(());
            }
            problems.values().cloned().collect::<Vec<_>>().join("; ")
        };
        self.set_stalled(name, (!text.is_empty()).then_some(text))
            .await
    }

    /// Reads and writes one record until it reads back as desired, and notes in `outcomes` what became of the writes.
    ///
    /// A later epoch ends this. If the provider refuses stale writes (grades A and B), a write under way is dropped at once,
    /// because the later epoch fences it. Otherwise (grade C) it is awaited, so that the two cannot interleave.
    pub(super) async fn converge_record(
        &self,
        service: &ServiceState,
        record: &Record,
        rrset: &RrSet,
        fence: &Fence,
        overwrite: bool,
        outcomes: &WriteOutcomes,
    ) -> Result<(), ReconcileError> {
        let name = &service.service.name;
        let provider = self.provider(name, record)?;
        // Some providers raise a TTL. The record must read back as they publish it.
        let rrset = provider.normalize(rrset);
        let fence_place = &provider.fence_place(record);
        let desired = DesiredRecord {
            record,
            rrset: &rrset,
            fence,
            fence_place,
            may_replace: overwrite,
        };
        let mut last_problem = None;
        // Without an open switch, write only once: a person may be changing the record. The next reconciliation handles that.
        let writes = if service.open.is_some() {
            WRITE_ATTEMPTS
        } else {
            1
        };
        // One more reading than writes, so that the last write is read back too.
        for attempt in 0..=writes {
            if !self
                .log
                .with_state(|state| is_current(state, name, fence.epoch))
            {
                return Err(ReconcileError::Superseded);
            }
            let may_write = attempt < writes;
            let work = self
                .under_lease(self.attempt_write(&*provider, service, desired, may_write, outcomes));
            let result = tokio::select! {
                result = work => result?,
                () = self.superseded(name, fence.epoch), if provider.grade() != Grade::C => {
                    return Err(ReconcileError::Superseded);
                }
            };
            match result {
                Ok(Attempt::InSync) => return Ok(()),
                Ok(Attempt::Written) => last_problem = None,
                Ok(Attempt::Superseded) => return Err(ReconcileError::Superseded),
                Ok(Attempt::Blocked(why)) => return Err(why.into()),
                Ok(Attempt::NotInSync(found)) => {
                    last_problem.get_or_insert_with(|| {
                        format!("it does not read back as written: {found}")
                    });
                }
                Err(error @ (ProviderError::Stale(_) | ProviderError::Indeterminate(_))) => {
                    info!(service = %name, epoch = %fence.epoch, %record, "the record is read again: {error}");
                    last_problem = Some(error.to_string());
                }
                Err(error) => return Err(stalled(record, &error)),
            }
        }
        Err(format!("{record}: {}", last_problem.unwrap_or_default()).into())
    }

    /// Reads a record, and writes it once if that is needed and allowed.
    async fn attempt_write(
        &self,
        provider: &dyn Provider,
        service: &ServiceState,
        mut desired: DesiredRecord<'_>,
        may_write: bool,
        outcomes: &WriteOutcomes,
    ) -> Result<Attempt, ProviderError> {
        let DesiredRecord { record, fence, .. } = desired;
        // A provider of grade C does not refuse what was decided before a later epoch. So that epoch ends the attempt here.
        let found = tokio::select! {
            biased;
            () = self.superseded(&service.service.name, fence.epoch) => return Ok(Attempt::Superseded),
            found = provider.read(record) => found?,
        };
        desired.may_replace |= may_replace(
            service,
            record,
            &fence.cluster,
            provider.writes_atomically(record),
            &found,
        );
        let change = match decide_write(desired, found) {
            WriteDecision::InSync => return Ok(Attempt::InSync),
            WriteDecision::Conflict(why) => return Ok(Attempt::Blocked(why)),
            WriteDecision::Superseded(later) => {
                let why = format!(
                    "{record} already carries epoch {later}, and this switch has epoch {}",
                    fence.epoch
                );
                return Ok(Attempt::Blocked(why));
            }
            WriteDecision::Write(change) => change,
        };
        if !may_write {
            return Ok(Attempt::NotInSync(change.expected));
        }
        // If this future is dropped before the provider answers, the receipt is lost.
        let given_up = WriteOutcome::receipt_lost(
            "the write was given up when no quorum confirmed the leader",
        );
        let before = outcomes.replace(record, given_up);
        match provider.write(&change).await {
            Ok(receipt) => {
                debug!(%record, epoch = %fence.epoch, receipt = receipt.0, "the provider accepted a write");
                outcomes.replace(record, WriteOutcome::Accepted(receipt.0));
                Ok(Attempt::Written)
            }
            Err(error) => {
                outcomes.replace(record, before.after_failed_write(&error));
                Err(error)
            }
        }
    }

    /// The record's provider, as it is asked for this service.
    pub(super) fn provider(
        &self,
        service: &ServiceName,
        record: &Record,
    ) -> Result<Arc<dyn Provider>, ReconcileError> {
        match self.context.providers.get(&record.provider) {
            Some(provider) => Ok(for_service(provider, service)),
            None => {
                let provider = &record.provider;
                Err(format!("the leader has no provider `{provider}`: add [provider.{provider}] to every node").into())
            }
        }
    }

    pub(super) async fn read(
        &self,
        service: &ServiceName,
        record: &Record,
    ) -> Result<Reading, ReconcileError> {
        self.provider(service, record)?
            .read(record)
            .await
            .map_err(|error| stalled(record, &error))
    }
}

/// Whether the leader may write under `epoch`: it is the service's last one, and Quorate does not only observe the service.
fn is_current(state: &State, name: &ServiceName, epoch: Epoch) -> bool {
    state
        .services
        .get(name)
        .is_some_and(|service| service.epoch == epoch && !service.is_only_observed())
}

fn stalled(record: &Record, error: &ProviderError) -> ReconcileError {
    let retry_after = match error {
        ProviderError::Transient { retry_after, .. }
        | ProviderError::Unfinished { retry_after, .. } => *retry_after,
        _ => None,
    };
    ReconcileError::Stalled {
        text: format!("{record}: {error}"),
        retry_after,
    }
}
