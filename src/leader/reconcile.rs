//! Between switches: adopts the records of a new service, and compares records with the state.

use std::time::Duration;

use tracing::{info, warn};

use super::execute::{ReconcileError, corrects_drift};
use super::plan::{fence_conflict, may_replace};
use super::tenure::WriteOutcomes;
use super::{Leader, LeadershipLost, Log};
use crate::core::{
    Action, Cause, Epoch, Fence, Intent, Record, RegionName, Response, RrSet, Sabotage,
    ServiceName, ServiceState, State, Verdict, clip,
};
use crate::providers::{FenceReading, Grade, Reading};

impl<L: Log> Leader<L> {
    /// Reads a service's records once, and adopts or reconciles them.
    pub(super) async fn adopt_or_reconcile(
        &self,
        name: &ServiceName,
    ) -> Result<(), LeadershipLost> {
        let Some(service) = self
            .log
            .with_state(|state| state.services.get(name).cloned())
        else {
            return Ok(());
        };
        let result = match &service.active {
            Some(active) if !service.is_only_observed() => {
                self.reconcile(name, &service, active).await
            }
            _ => self.adopt(name, &service).await,
        };
        match result {
            Ok(()) | Err(ReconcileError::Superseded) => Ok(()),
            Err(ReconcileError::LeadershipLost) => Err(LeadershipLost),
            Err(ReconcileError::Stalled { text, .. }) => {
                warn!(service = %name, "records cannot be checked: {text}");
                self.set_stalled(name, Some(text)).await
            }
        }
    }

    /// Reads records, unless a switch opens meanwhile: it must not wait for a slow answer.
    async fn read_all(
        &self,
        name: &ServiceName,
        records: impl Iterator<Item = &Record>,
    ) -> Result<Vec<(Record, Reading)>, ReconcileError> {
        let read = async {
            let mut readings = vec![];
            for record in records {
                readings.push((record.clone(), self.read(name, record).await?));
            }
            Ok(readings)
        };
        let is_open = |state: &State| {
            state
                .services
                .get(name)
                .is_some_and(|service| service.open.is_some())
        };
        tokio::select! {
            readings = read => readings,
            () = self.wait_for_state(is_open) => Err(ReconcileError::Superseded),
        }
    }

    /// Takes over the records as they are. The region that they answer becomes active, or the first region if there are none.
    ///
    /// If Quorate only observes the service, another system moves the records: then their region is the active one each time.
    async fn adopt(
        &self,
        name: &ServiceName,
        service: &ServiceState,
    ) -> Result<(), ReconcileError> {
        let readings = self.read_all(name, service.service.records.iter()).await?;
        let ours = Fence {
            cluster: self.context.cluster.clone(),
            epoch: service.epoch,
        };
        let observe_only = service.is_only_observed();
        for (record, reading) in readings.iter().filter(|_| !observe_only) {
            let place = self.provider(name, record)?.fence_place(record);
            if let Some(why) = fence_conflict(record, &reading.fence, &ours, &place) {
                return Err(why.into());
            }
        }
        let answers: Vec<_> = readings
            .iter()
            .map(|(record, reading)| (record, reading.rrset.as_ref()))
            .collect();
        let Some(to) = answered_region(service, &answers) else {
            // An operator decides: `switch start --override drift` overwrites the values.
            return Ok(self
                .report_drift(name, service, Some(not_one_region(&answers)), true)
                .await?);
        };
        self.report_drift(name, service, None, false).await?;
        if service.active.as_ref() == Some(&to) {
            return Ok(());
        }
        let cause = if service.active.is_none() {
            Cause::Adopt
        } else {
            Cause::Outside
        };
        let epoch = if observe_only {
            service.epoch.next()
        } else {
            next_epoch(service, &readings)
        };
        let intent = Intent {
            service: name.clone(),
            epoch,
            to: to.clone(),
            cause,
        };
        match self.propose(Action::Authorise(intent)).await? {
            Response::Refused(why) => {
                warn!(service = %name, "the records cannot be adopted: {why}")
            }
            _ if observe_only => info!(service = %name, "the records answer {to}"),
            _ => {}
        }
        Ok(())
    }

    /// Compares the provider's records with the state, and rewrites those that a superseded write changed.
    async fn reconcile(
        &self,
        name: &ServiceName,
        service: &ServiceState,
        active: &RegionName,
    ) -> Result<(), ReconcileError> {
        let desired = service.divided_answers(active, service.share.as_ref());
        let fence = Fence {
            cluster: self.context.cluster.clone(),
            epoch: service.epoch,
        };
        let readings = self
            .read_all(name, desired.iter().map(|(record, _)| record))
            .await?;
        // The state may have changed while the records were read.
        let is_unchanged =
            |state: &ServiceState| state.open.is_none() && state.epoch == fence.epoch;
        if !self
            .log
            .with_state(|state| state.services.get(name).is_some_and(is_unchanged))
        {
            return Ok(());
        }
        let (mut drifts, mut answered, mut is_foreign) = (vec![], vec![], false);
        for ((record, rrset), (_, reading)) in desired.iter().zip(readings) {
            let provider = self.provider(name, record)?;
            let rrset = &provider.normalize(rrset);
            let region = reading
                .rrset
                .as_ref()
                .and_then(|found| service.answering_region(record, found));
            // A provider of grade C does not refuse a late write. Soon after a switch, another region's values come from one.
            let may_be_late_write = provider.grade() == Grade::C
                && (region.is_none() || self.may_be_late(service, provider.longest_request()))
                && may_replace(
                    service,
                    record,
                    &self.context.cluster,
                    provider.writes_atomically(record),
                    &reading,
                );
            let is_forgotten = reading.fence == FenceReading::Absent && provider.forgets();
            let overwrite = corrects_drift(service) || is_forgotten;
            match compare(
                record,
                rrset,
                &fence,
                &reading,
                may_be_late_write || is_forgotten,
            ) {
                SyncStatus::InSync => {}
                SyncStatus::Outdated(why) => {
                    warn!(service = %name, epoch = %fence.epoch, "{why}: writing it again");
                    self.converge_record(
                        service,
                        record,
                        rrset,
                        &fence,
                        overwrite,
                        &WriteOutcomes::default(),
                    )
                    .await?;
                }
                SyncStatus::Drift(text) if overwrite => {
                    warn!(service = %name, "{text}: correcting it, as the service's policy says");
                    match self
                        .converge_record(
                            service,
                            record,
                            rrset,
                            &fence,
                            true,
                            &WriteOutcomes::default(),
                        )
                        .await
                    {
                        Ok(()) => {}
                        Err(ReconcileError::Stalled { text, .. }) => drifts.push(text),
                        Err(error) => return Err(error),
                    }
                }
                SyncStatus::Drift(text) => {
                    is_foreign |= reading
                        .rrset
                        .as_ref()
                        .is_some_and(|found| !service.is_ours(record, found));
                    // An outside change that gives all traffic back to the active region ends the rollout.
                    let ends_rollout =
                        service.share.is_some() && service.verdict(active) == Verdict::Up;
                    answered.extend(region.filter(|region| *region != active || ends_rollout));
                    drifts.push(text);
                }
            }
        }
        if !answered.is_empty() {
            match self
                .log
                .with_state(|state| state.answer_outside_change(service, &answered))
            {
                Ok(intent) => match self.propose(Action::Authorise(intent)).await? {
                    Response::Refused(why) => {
                        drifts.push(why.to_string());
                        let command = self
                            .log
                            .with_state(|state| state.switch_command(service, active));
                        drifts.extend(
                            command.map(|command| format!("`{command}` writes the record again")),
                        );
                    }
                    // `execute_switch` logs what follows.
                    _ => {
                        warn!(service = %name, "{}", drifts.join("; "));
                        return Ok(());
                    }
                },
                Err(why) => drifts.push(why),
            }
        }
        let drift = if drifts.is_empty() {
            None
        } else {
            Some(drifts.join("; "))
        };
        Ok(self.report_drift(name, service, drift, is_foreign).await?)
    }

    /// Whether a write that was sent before the last switch, or by an earlier leader, may still take effect.
    pub(super) fn may_be_late(&self, service: &ServiceState, longest_request: Duration) -> bool {
        self.tenure
            .now()
            .since(self.tenure.start.max(service.recent.last))
            < longest_request
    }

    /// Replicates the drift that was found, if it changed. All records could be read, so nothing is stalled any more.
    async fn report_drift(
        &self,
        name: &ServiceName,
        before: &ServiceState,
        drift: Option<String>,
        is_foreign: bool,
    ) -> Result<(), LeadershipLost> {
        let drift = drift.map(|text| clip(&text, 500));
        if before.drift != drift {
            match &drift {
                Some(text) => warn!(service = %name, "drift: {text}"),
                None => info!(service = %name, "drift resolved: the records are in sync again"),
            }
            self.propose(Action::Drift {
                service: name.clone(),
                text: drift,
                is_foreign,
            })
            .await?;
        }
        if before.stalled.is_some() {
            self.set_stalled(name, None).await
        } else {
            Ok(())
        }
    }
}

fn not_one_region(found: &[(&Record, Option<&RrSet>)]) -> String {
    format!(
        "{}, which are not the values of one region; nothing was written",
        describe_answers(found)
    )
}

/// `app.example.com A at main answers 192.0.2.1 (TTL 60 s), app.example.com AAAA at main does not exist`
pub fn describe_answers(found: &[(&Record, Option<&RrSet>)]) -> String {
    let answers = found.iter().map(|(record, rrset)| match rrset {
        Some(rrset) => format!("{record} answers {rrset}"),
        None => format!("{record} does not exist"),
    });
    answers.collect::<Vec<_>>().join(", ")
}

/// The region that all records answer. Records that do not exist yet fit every region, unless only another system may create them.
pub fn answered_region(
    service: &ServiceState,
    found: &[(&Record, Option<&RrSet>)],
) -> Option<RegionName> {
    service
        .service
        .regions
        .iter()
        .map(|region| &region.name)
        .find(|region| {
            let answers = service.answers(region);
            found.iter().all(|(record, found)| match found {
                Some(found) => answers
                    .iter()
                    .any(|(other, rrset)| other == *record && rrset.values == found.values),
                None => !service.is_only_observed(),
            })
        })
        .cloned()
}

/// The first epoch above those of the state and of every fence.
fn next_epoch(service: &ServiceState, readings: &[(Record, Reading)]) -> Epoch {
    let fenced = readings
        .iter()
        .filter_map(|(_, reading)| match &reading.fence {
            FenceReading::Present(fence) => Some(fence.epoch),
            FenceReading::Absent | FenceReading::Unreadable(_) => None,
        });
    fenced.fold(service.epoch, Epoch::max).next()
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
    fence: &Fence,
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
            let conflict = fence_conflict(record, &found.fence, fence, &record.fence_place());
            return SyncStatus::Drift(conflict.unwrap_or_else(|| {
                format!("the fence of {record} says `{theirs}`, not `{fence}`")
            }));
        }
        FenceReading::Unreadable(_) => {
            return SyncStatus::Drift(format!(
                "the fence of {record} was replaced by another text"
            ));
        }
        FenceReading::Present(_) | FenceReading::Absent => {}
    }
    match &found.rrset {
        None => SyncStatus::Outdated(format!("{record} is gone")),
        Some(found_rrset) if found_rrset == rrset && found.fence == FenceReading::Absent => {
            SyncStatus::Outdated(format!("the fence of {record} is gone"))
        }
        Some(found) if found == rrset => SyncStatus::InSync,
        Some(found) if may_be_late_write && found.values != rrset.values => SyncStatus::Outdated(
            format!("{record} answers {found}, which a late write or a restart can explain"),
        ),
        Some(found) => SyncStatus::Drift(format!("{record} answers {found}, not {rrset}")),
    }
}
