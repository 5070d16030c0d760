//! Takes reports, and counts the verdicts again.

use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::time::Duration;

use crate::decision::target::TargetName;
use crate::health::electorate::SILENT;
use crate::health::endpoints::thresholds;
use crate::health::observed::EndpointState;
use crate::log::command::Response;
use crate::model::names::{EndpointId, NodeId, ServiceName};
use crate::model::stamp::Stamp;
use crate::reports::node::{Catalogue, Endpoint, Outcome, Report};
use crate::reports::verdict::Verdict;
use crate::state::State;

impl State {
    pub(super) fn apply_reports(&mut self, stamp: Stamp, reports: &[Report]) -> Response {
        let mut needs_full = vec![];
        for report in reports {
            if !self.health.voters.contains_key(&report.node) {
                continue;
            }
            let (services, endpoints) = (&self.services, &self.health.endpoints);
            let thresholds = |id| Some(thresholds(services.get(&endpoints.get(&id)?.service)?));
            let observations = self.health.observations.entry(report.node).or_default();
            if !observations.apply(report, stamp.term, stamp.index, stamp.at, thresholds) {
                needs_full.push((report.node, observations.seq));
            }
            // A run shows that the probe has passed, whether or not the report continues what is known.
            self.health
                .prove(&self.services, report.node, &report.runs, stamp.index);
        }

        let reviewed = self.review_validations();
        if self.version.number.validates_alone() {
            for name in &reviewed {
                self.refresh_verdicts_of(name..=name);
            }
        } else if !reviewed.is_empty() {
            // Earlier releases count all services here, and a verdict that is out of date must change at the same entry.
            self.refresh_verdicts();
        }
        Response::Reports { needs_full }
    }

    /// Returns the services whose proofs have changed.
    fn review_validations(&mut self) -> BTreeSet<ServiceName> {
        let has_open_validation = || {
            self.health
                .endpoints
                .values()
                .any(EndpointState::is_validation_open)
        };
        if self.shortcuts.is_validation_closed || !has_open_validation() {
            debug_assert!(!has_open_validation());
            self.shortcuts.is_validation_closed = true;
            return BTreeSet::new();
        }
        self.health
            .review_validations(self.log_time, self.position.term)
    }

    /// Counts every region again.
    pub(super) fn refresh_verdicts(&mut self) {
        self.refresh_verdicts_of(..);
    }

    /// Counts the regions and addresses of these services again.
    pub(crate) fn refresh_verdicts_of(&mut self, names: impl RangeBounds<ServiceName>) {
        let mut changes = vec![];
        let mut changed_addresses = vec![];
        for (name, service) in self.services.range(names) {
            let addresses = self.health(service).count_addresses(self.version.number);
            if addresses != *service.health.servers() {
                changed_addresses.push((name.clone(), addresses));
            }
            for region in &service.config().regions {
                let verdict = self.health(service).tally(&region.name).verdict();
                if service
                    .verdicts()
                    .get(&region.name)
                    .is_none_or(|current| current.verdict != verdict)
                {
                    changes.push((name.clone(), region.name.clone(), verdict));
                }
            }
        }
        for (name, addresses) in changed_addresses {
            if let Some(service) = self.services.get_mut(&name) {
                service.health.note_servers(addresses);
            }
            self.note_deaths(&name);
        }
        for (name, region, verdict) in changes {
            if let Some(service) = self.services.get_mut(&name) {
                service.health.note_region(region, verdict, self.log_time);
            }
            self.note_deaths(&name);
        }
    }

    fn note_deaths(&mut self, name: &ServiceName) {
        let (version, now) = (self.version.number, self.log_time);
        let Some(service) = self.services.get(name).filter(|_| version.places_targets()) else {
            return;
        };
        // A restart is no sign of overload.
        if service.deploying_since().is_some() {
            return;
        }
        let with_kind = |target: TargetName| {
            let is_collapse =
                version.knows_restarts() && self.health(service).has_collapsed(&target);
            (target, is_collapse)
        };
        let deaths: Vec<_> = service.deaths_at(now).map(with_kind).collect();
        if let Some(service) = self.services.get_mut(name) {
            for (target, is_collapse) in deaths {
                service.note_failure(target, is_collapse, now);
            }
        }
    }

    /// For each voter: the shortest TTL under which its observations are still fresh, if there is one.
    ///
    /// While this stays the same, an opinion changes only with its runs. That spares the count of every region at every entry.
    pub(crate) fn freshness(&self) -> Vec<Option<Duration>> {
        let files = self.file_index();
        let of_node = |node: &NodeId| {
            let received_at = self.electorate().current_observations(*node)?.received_at;
            files
                .opinion_ttls()
                .find(|ttl| self.log_time <= received_at.after(*ttl))
        };
        self.health.voters.keys().map(of_node).collect()
    }

    /// The longest time between two reports of a node in which no opinion expires, even if a report is late.
    pub fn longest_report_interval(&self) -> Duration {
        let shortest_ttl = self.file_index().opinion_ttls().next();
        shortest_ttl.map_or(SILENT, |ttl| ttl.min(SILENT)) / 3
    }

    /// Whether all regions are up, and no traffic is moving. Otherwise log time must advance in small steps, because waits and
    /// the times of an incident count in it.
    pub fn is_calm(&self) -> bool {
        self.services.values().all(|service| {
            let mut verdicts = service.verdicts().values();
            let is_moving = service.open().is_some() || service.pending().is_some();
            !is_moving
                && service
                    .deploys()
                    .all(|deploy| deploy.script_end().is_none())
                && service.running_rollout().is_none()
                && verdicts.all(|current| current.verdict == Verdict::Up)
        })
    }

    /// Every endpoint that the nodes must probe.
    pub fn catalogue(&self) -> Catalogue {
        let mut endpoints = Vec::with_capacity(self.health.endpoints.len());
        for (id, endpoint) in &self.health.endpoints {
            let Some(service) = self.services.get(&endpoint.service) else {
                continue;
            };
            let policy = &service.config().policy;
            endpoints.push(Endpoint {
                id: *id,
                service: endpoint.service.clone(),
                region: endpoint.region.clone(),
                other_regions: service.config().regions_beside(&endpoint.region),
                foreign_addresses: service
                    .config()
                    .foreign_addresses(&endpoint.region, &endpoint.probe),
                confirm_interval: policy.confirm_interval(&endpoint.probe),
                probe: endpoint.probe.clone(),
                report_threshold: policy.fall.max(policy.rise),
                fall: policy.fall,
                rise: policy.rise,
                tolerance: policy.tolerance(),
                deploy: service.deploy_watch(),
            });
        }
        Catalogue { endpoints }
    }

    /// The endpoints that have just begun to fail or to hang, in services with `confirm`. All nodes should probe them at once.
    pub fn unconfirmed_failures(&self) -> BTreeSet<EndpointId> {
        let mut unconfirmed = BTreeSet::new();
        if !self.file_index().has_confirm() {
            return unconfirmed;
        }
        for node in self.health.observations.values() {
            let failing = node
                .runs
                .iter()
                .filter(|(_, run)| run.outcome == Outcome::Fail);
            let failing = failing.map(|(id, run)| (*id, run.at, Some(run.count)));
            let hanging = node.overdue.iter().map(|id| (*id, node.received_at, None));
            for (id, reported, failures) in failing.chain(hanging) {
                if let Some(endpoint) = self.health.endpoints.get(&id)
                    && let Some(service) = self.services.get(&endpoint.service)
                    && service.config().policy.confirm.is_some()
                    && failures.is_none_or(|count| count < service.config().policy.fall)
                    && self.log_time.since(reported) < service.ttl(&endpoint.probe)
                    && service.probes(&endpoint.region).any(|(_, own)| *own == id)
                {
                    unconfirmed.insert(id);
                }
            }
        }
        unconfirmed
    }

    /// Checks that the parts fit together, as they do in every state that `apply` built. A state from a file or from the network
    /// must pass before it is used.
    ///
    /// # Errors
    /// What does not fit.
    pub fn check(&self) -> Result<(), String> {
        let mut used = BTreeSet::new();
        for (name, state) in &self.services {
            let probes = state
                .config()
                .regions
                .iter()
                .map(|region| region.probes.len());
            if state.config().name != *name || !probes.eq(state.endpoints().iter().map(Vec::len)) {
                return Err(format!("service `{name}` does not fit its own endpoints"));
            }
            for region in &state.config().regions {
                for (probe, id) in state.probes(&region.name) {
                    let fits = |found: &&EndpointState| {
                        (&found.service, &found.region, &found.probe) == (name, &region.name, probe)
                    };
                    let Some(endpoint) = self.health.endpoints.get(id).filter(fits) else {
                        return Err(format!(
                            "an endpoint of service `{name}` belongs to another probe"
                        ));
                    };
                    used.insert(*id);
                    used.extend(endpoint.replaces);
                }
            }
        }
        if !used.iter().eq(self.health.endpoints.keys()) {
            return Err("an endpoint belongs to no service".to_owned());
        }
        match self.health.endpoints.last_key_value() {
            Some((last, _)) if last.0 >= self.health.next_endpoint => {
                Err("an endpoint's number would be given twice".to_owned())
            }
            _ => Ok(()),
        }
    }
}
