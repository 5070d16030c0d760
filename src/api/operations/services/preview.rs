//! What service files would change. The state is asked, and every node reads the new records and runs the new probes.
//!
//! The first file gets every error. The answer ends before the first following file that has a problem.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::{Instant, sleep, sleep_until};

use super::change::{ServiceChange, Subject};
use super::confirmation::{Confirmation, check_providers};
use super::file::{FOLLOWING_LIMIT, File};
use super::plan::{ApplyResult, Plan};
use super::protection::is_defect;
use crate::cluster::{Cluster, Consistency, StateReader};
use crate::operations::caller::{Caller, Permission};
use crate::operations::consequences::{self, Consequences};
use crate::operations::context::Operations;
use crate::operations::error::OperationError;
use crate::operations::failover_time::{self, FailoverTime};
use crate::operations::forwarding;
use crate::operations::inspection::inspections;
use crate::reads::compute;
use quorate_inspect::NodeAnswer;
use quorate_rules::{Action, Record, ServiceName, ServiceState};
use quorate_telling::ClusterState;

const PREVIEWS_AT_ONCE: usize = 16;
/// No preview begins later in a call, and no answer is waited for longer: `quoratectl` waits 10 s.
const LAST_BEGINNING: Duration = Duration::from_secs(1);
const LAST_ANSWER: Duration = Duration::from_secs(9);
/// How long a node may take for its first report to a leader.
const FIRST_REPORTS: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct FilePreviews {
    pub first: FilePreview,
    pub following: Vec<FilePreview>,
}

#[derive(Debug, Clone)]
pub struct FilePreview {
    pub service: ServiceName,
    pub result: ApplyResult,
    pub warnings: Vec<String>,
    pub changes: Vec<ServiceChange>,
    /// Identifies what needs a confirmation. Empty if nothing does.
    pub effect: String,
    /// Confirms all that this preview shows, for as long as the service stays as it is.
    pub confirmation: String,
    pub consequences: Consequences,
    /// Whether this file may follow another in one call.
    pub allows_batches: bool,
    /// `None` unless the file changes it.
    pub failover_time: Option<FailoverTime>,
    /// Why the file would leave its service not protected.
    pub unprotected: Vec<String>,
}

impl Operations {
    /// Proposes nothing. It fails wherever applying the file would, if the services in `without` were removed first.
    pub async fn preview_files(
        &self,
        caller: &Caller,
        toml: String,
        following: Vec<String>,
        without: Vec<ServiceName>,
    ) -> Result<FilePreviews, OperationError> {
        let by = caller.authorise(Permission::ChangeServices)?;
        let cluster = &self.cluster;
        let began = Instant::now();
        cluster.redirect_to_leader()?;
        let first = File::parse(toml)?;
        let (mut state, _) = cluster
            .read(Consistency::Linearizable, ClusterState::clone)
            .await?;

        for service in without {
            if state.services().contains_key(&service) {
                consequences::rehearse(&mut state, Action::RemoveService { service })?;
            }
        }

        let mut zones = BTreeSet::new();
        let mut prepare = |mut file: File| {
            file.admit(&state, &by)?;
            let mut plan = Plan::new(&state, &file)?;
            let of_plan: Vec<_> = plan.records.iter().map(Record::zone_place).collect();
            plan.has_checked_zones = of_plan.iter().all(|zone| zones.contains(zone));
            zones.extend(of_plan);
            Ok::<_, OperationError>(plan.preview(cluster.clone(), file.warnings))
        };
        let (first, following) = compute(|| {
            let first = prepare(first)?;
            let files = following.into_iter().take(FOLLOWING_LIMIT);
            let following: Vec<_> = files
                .map_while(|toml| File::parse(toml).ok())
                // Each preview calls the providers, and only some can take many at a time.
                .take_while(|file| cluster.allows_batches(&file.service))
                .map_while(|file| prepare(file).ok())
                .collect();
            Ok::<_, OperationError>((first, following))
        })
        .await?;
        drop(state);

        let following = stream::iter(following)
            .take_while(|_| ready(began.elapsed() < LAST_BEGINNING))
            .buffered(PREVIEWS_AT_ONCE)
            .take_while(|preview| ready(preview.is_ok()))
            .filter_map(|preview| ready(preview.ok()))
            .take_until(sleep_until(began + LAST_ANSWER))
            .boxed();
        let (first, following) = tokio::join!(first, following.collect());
        Ok(FilePreviews {
            first: first?,
            following,
        })
    }
}

impl Plan {
    /// What the file would change. `warnings` are about its text.
    async fn preview(
        self,
        cluster: Arc<dyn Cluster>,
        mut warnings: Vec<String>,
    ) -> Result<FilePreview, OperationError> {
        let service = self.service.config();
        let (providers, answers, setup, blindness, forwards) = tokio::join!(
            check_providers(&cluster, &self.records),
            self.ask_nodes(cluster.clone()),
            self.setup_changes(cluster.as_ref()),
            too_few_sites(cluster.as_ref(), &self.service),
            Box::pin(forwarding::would_work(
                cluster.as_ref(),
                service,
                self.service.primary()
            ))
        );
        providers?;
        let blindness = blindness.map(|why| format!("no failover would happen: {why}"));
        warnings.extend(blindness.clone());
        warnings.extend(
            self.new_defects
                .iter()
                .map(|why| format!("not protected: {why}")),
        );
        warnings.extend(cluster.call_limit_warnings(service));
        if let Some(Err(trouble)) = &forwards {
            warnings.push(format!(
                "forwarding does not work: {}; see `quoratectl switch drill {}`",
                trouble.detail, service.name
            ));
        }
        let forwards = matches!(forwards, Some(Ok(())));
        let setup = setup?;
        let mut findings = self.findings(cluster.as_ref(), &answers).await;
        findings.extend(setup);

        let defects = findings.iter().filter(|finding| is_defect(finding));
        let unprotected = defects
            .map(|defect| defect.detail.clone())
            .chain(blindness.filter(|_| !self.lacks_sites_already))
            .chain(self.new_defects.clone())
            .filter(|_| self.result != ApplyResult::Unchanged)
            .collect();

        let confirmation = Confirmation::of(&self).to_string();
        // Callers may take an empty effect to mean that nobody has to be asked.
        let has_risk = findings.iter().any(|finding| finding.needs_confirmation);
        let effect = if has_risk {
            confirmation.clone()
        } else {
            self.effect.digest()
        };

        let mut changes = self.effect_changes();
        self.correct_by_dns(cluster.clone(), &mut changes).await;
        changes.extend(findings);
        if changes.iter().any(|change| change.subject == Subject::Join) {
            for stays in changes
                .iter_mut()
                .filter(|change| change.subject == Subject::Answer && change.old == change.new)
            {
                stays.detail += " at first";
            }
        }
        Ok(FilePreview {
            service: service.name.clone(),
            result: self.result,
            warnings,
            changes,
            effect,
            confirmation,
            allows_batches: cluster.allows_batches(service),
            failover_time: self.failover_time(cluster.as_ref(), &answers, forwards),
            consequences: self.consequences,
            unprotected,
        })
    }

    /// `None` unless the file changes it, or the web servers forward: no file shows that.
    fn failover_time(
        &self,
        cluster: &dyn Cluster,
        answers: &[NodeAnswer],
        forwards: bool,
    ) -> Option<FailoverTime> {
        let (mut before, mut cached) = (None, 0);
        cluster.with_state(&mut |state, _| {
            before = state.services().get(&self.service.config().name).cloned();
            cached = before.as_ref().map_or(0, |it| state.resolver_seconds(it));
        });
        let readings = inspections(answers).flat_map(|(_, it)| it.new_records.iter().flatten());
        let found = readings.filter_map(|reading| Some(reading.answer.as_ref()?.ttl));
        let cached = found.fold(cached, u32::max);
        let present = before.as_ref().unwrap_or(&self.service);
        let time = |service| failover_time::of(cluster, service, present, cached);
        if forwards {
            return time(&self.service).map(FailoverTime::with_forwarding);
        }
        time(&self.service).filter(|new| before.as_ref().and_then(time).as_ref() != Some(new))
    }
}

/// Why the sites could not agree on an outage. In a new cluster, and after an election, their first reports are waited for.
async fn too_few_sites(cluster: &dyn StateReader, service: &ServiceState) -> Option<String> {
    let region = &service.config().regions.first()?.name;
    let give_up_at = Instant::now() + FIRST_REPORTS;
    loop {
        let (mut warning, mut has_heard_all) = (None, true);
        cluster.with_state(&mut |state, _| {
            warning = state.too_few_sites_warning(service, region);
            has_heard_all = state.voters().keys().all(|node| {
                let last = state.observations().get(node);
                last.is_some_and(|last| last.term == state.position().term)
            });
        });
        if warning.is_none() || has_heard_all || Instant::now() >= give_up_at {
            return warning;
        }
        sleep(FIRST_REPORTS / 50).await;
    }
}
