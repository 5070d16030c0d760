//! What the state says about a new service file, and what the nodes must be asked about it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::change::ServiceChange;
use super::file::File;
use super::{leases, protection};
use crate::cluster::Cluster;
use crate::operations::consequences::{self, Consequences};
use crate::operations::inspection::{ask_all, inspections};
use quorate_inspect::{InspectionRequest, NodeAnswer};
use quorate_rules::{
    Action, Effect, Hash, Placement, Probe, Record, Refusal, Region, RegionName, Response, Service,
    ServiceState, SetupFinding, SetupOutcome, SlowHeartbeat, hash,
};
use quorate_telling::ClusterState;

/// What a file does to its service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApplyResult {
    Created,
    Changed,
    Unchanged,
}

impl ApplyResult {
    pub(super) fn of(response: &Response, is_known: bool) -> Self {
        match response {
            Response::Unchanged => Self::Unchanged,
            _ if is_known => Self::Changed,
            _ => Self::Created,
        }
    }
}

/// A file, applied to an excerpt of the state.
pub(super) struct Plan {
    pub result: ApplyResult,
    pub effect: Effect,
    /// The service as it is, and as it would be.
    pub old_service: Option<Service>,
    pub old_revision: Option<u64>,
    pub service: ServiceState,
    /// The automatic switch that the file causes or brings forward: where to, and after what time.
    pub earlier_switch: Option<(Placement, Duration)>,
    /// The records that it takes over, and the probes that it did not have.
    pub records: Vec<Record>,
    pub probes: Vec<(RegionName, Probe)>,
    /// Whether all nodes check the zones of these records for another file.
    pub has_checked_zones: bool,
    /// The regions that the service did not have in this form.
    pub new_regions: Vec<Region>,
    /// A heartbeat that is too slow for `max_replication_lag`.
    pub slow_heartbeat: Option<SlowHeartbeat>,
    pub lease_changes: Vec<ServiceChange>,
    pub consequences: Consequences,
    /// Whether a freeze holds the regions and servers that would join.
    pub is_frozen: bool,
    /// The checks of the set-up that fail with the present file.
    pub setup_failures: Vec<SetupFinding>,
    /// The places in `probes` of those whose server is down already.
    pub known_outages: BTreeSet<usize>,
    /// Whether too few sites could agree on an outage with the present file.
    pub lacks_sites_already: bool,
    /// Why the state finds the service not protected with the new file only.
    pub new_defects: Option<String>,
}

impl Plan {
    pub fn new(state: &ClusterState, file: &File) -> Result<Self, Refusal> {
        let (service, source) = (file.service.clone(), file.toml.clone());
        let effect = state.effect(&service);
        let before = state.services().get(&service.name);
        let has_probe = |region: &RegionName, probe: &Probe| {
            let region = before.and_then(|before| before.config().region(region));
            region.is_some_and(|region| region.probes.contains(probe))
        };
        let probes = service
            .regions
            .iter()
            .flat_map(|region| region.probes.iter().map(|probe| (&region.name, probe)));
        let probes = probes.filter(|(region, probe)| !has_probe(region, probe));
        let probes: Vec<_> = probes
            .map(|(region, probe)| (region.clone(), probe.clone()))
            .collect();
        let is_known = |region: &&Region| {
            before.is_some_and(|before| before.config().regions.contains(region))
        };
        let new_regions = service
            .regions
            .iter()
            .filter(|region| !is_known(region))
            .cloned()
            .collect();

        if before.is_none_or(|before| *before.config() != service) {
            state.check_beside_others(&service)?;
        }
        let (name, mut after) = (service.name.clone(), state.excerpt(&service.name));
        let (confirmed, by) = (effect.digest(), String::new());
        let action = Action::ApplyService {
            service: Box::new(service),
            source,
            by,
            confirmed,
        };
        let consequences = match before {
            Some(_) => consequences::of_service(state, &name, &action)?,
            None => Consequences::default(),
        };
        let result = ApplyResult::of(
            &consequences::rehearse(&mut after, action)?,
            before.is_some(),
        );
        let planned = state.planned_switch(&name);
        let earlier_switch = after.planned_switch(&name).filter(|(to, wait)| {
            planned.is_none_or(|(old_to, old_wait)| *to != old_to || *wait < old_wait)
        });
        let old_service = before.map(|before| before.config().clone());
        let old_revision = before.map(ServiceState::revision);
        let service = after
            .services()
            .get(&name)
            .cloned()
            .ok_or(Refusal::NoService(name))?;
        let records = records_to_take_over(before, &service);
        let slow_heartbeat = state.slow_heartbeat(&service);
        let lease_changes = before
            .map(|before| leases::of_revision(before, service.config(), state.log_time()))
            .unwrap_or_default();
        let is_frozen = after.checks(&service).is_frozen();
        let findings = before.and_then(|before| state.setup_findings(before));
        let failures = findings
            .into_iter()
            .flatten()
            .filter(|it| it.outcome == SetupOutcome::Failed);

        let changed = before.filter(|_| result == ApplyResult::Changed);
        let is_known_outage = |place: &usize| {
            let (region, probe) = &probes[*place];
            changed.is_some_and(|before| protection::is_known_outage(state, before, region, probe))
        };
        let known_outages = (0..probes.len()).filter(is_known_outage).collect();
        let lacks_sites_already = changed.is_some_and(|before| {
            let first = before.config().regions.first();
            first.is_some_and(|first| state.too_few_sites_warning(before, &first.name).is_some())
        });
        let new_defects = changed.and_then(|before| {
            protection::new_defects((state, before), (&after, &service), !probes.is_empty())
        });
        Ok(Self {
            known_outages,
            lacks_sites_already,
            new_defects,
            setup_failures: failures.cloned().collect(),
            is_frozen,
            result,
            effect,
            old_service,
            old_revision,
            service,
            earlier_switch,
            records,
            probes,
            has_checked_zones: false,
            new_regions,
            slow_heartbeat,
            lease_changes,
            consequences,
        })
    }

    /// Identifies all that the findings depend on, besides what the nodes see.
    pub fn fingerprint(&self) -> Hash {
        let switches_to = self.earlier_switch.as_ref().map(|(to, _)| to);
        hash(&(self.old_revision, self.service.source(), switches_to))
    }

    pub fn old_region(&self, name: &RegionName) -> Option<&Region> {
        self.old_service.as_ref()?.region(name)
    }

    /// Has every member read the new records, run the new probes and look up the actions.
    pub async fn ask_nodes(&self, cluster: Arc<dyn Cluster>) -> Vec<NodeAnswer> {
        let service = self.service.config();
        let new_actions: BTreeSet<_> = service.actions().into_iter().cloned().collect();
        if self.records.is_empty()
            && self.probes.is_empty()
            && self.slow_heartbeat.is_none()
            && new_actions.is_empty()
        {
            return vec![];
        }
        let inspection = InspectionRequest {
            service: Some(service.name.clone()),
            new_records: self.records.clone(),
            observe_only: service.observe_only,
            new_probes: self.probes.clone(),
            new_actions,
            new_regions: service
                .regions
                .iter()
                .map(|region| region.name.clone())
                .collect(),
            tables: if self.slow_heartbeat.is_some() {
                service.tables().cloned().collect()
            } else {
                vec![]
            },
            ..InspectionRequest::default()
        };
        if self.has_checked_zones && !self.records.is_empty() {
            let brief = InspectionRequest {
                is_read_by_one: true,
                ..inspection.clone()
            };
            let answers = ask_all(cluster.clone(), brief).await;
            let readings = inspections(&answers).flat_map(|(_, found)| &found.new_records);
            let writable = readings.flatten().filter(|it| it.refusal.is_none());
            if writable.count() >= self.records.len() {
                return answers;
            }
        }
        ask_all(cluster, inspection).await
    }
}

/// The records that must be read to know what the file does to them.
fn records_to_take_over(before: Option<&ServiceState>, after: &ServiceState) -> Vec<Record> {
    let new = after.config();
    let mut records = new.records.clone();
    let Some(old) = before.map(ServiceState::config) else {
        return records;
    };
    // Records that the old file could not adopt may fit the new one.
    let may_adopt = after.placement().is_none()
        && (old.regions != new.regions || old.is_active_active() != new.is_active_active());
    // Quorate has not written the records of a service that it only observed.
    if new.observe_only || !(old.observe_only || may_adopt) {
        records.retain(|record| !old.records.iter().any(|known| known.is_same(record)));
    }
    records
}
