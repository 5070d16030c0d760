//! Looks for every kind of finding in a service, or in the whole cluster.

use std::collections::BTreeMap;

use quorate_rules::{Region, RegionName, ServiceName, ServiceState};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::state::ClusterState;
use crate::status::service::ServiceStatus;
use crate::status::users::Harm;

/// What the findings of a service come from.
pub(crate) struct Survey<'a> {
    pub state: &'a ClusterState,
    pub service: &'a ServiceState,
    pub status: &'a ServiceStatus,
    pub name: &'a ServiceName,
    harms: BTreeMap<&'a RegionName, Harm>,
}

impl ClusterState {
    /// What the log shows of the whole cluster, the worst first.
    pub fn cluster_findings(&self) -> Vec<Finding> {
        let searches = FindingKind::all().filter_map(|FindingKind(kind)| kind.in_cluster);
        let mut findings: Vec<_> = searches.flat_map(|find| find(self)).collect();
        Finding::sort(&mut findings);
        findings
    }

    /// The worst first. Its condition is that of the service, which is fine if there is none.
    pub fn findings(&self, service: &ServiceState) -> Vec<Finding> {
        self.findings_with(service, &self.status(service))
    }

    /// The same, for a caller that has the status already.
    pub fn findings_with(&self, service: &ServiceState, status: &ServiceStatus) -> Vec<Finding> {
        let regions = service.config().regions.iter();
        let harms = regions.map(|region| (&region.name, self.harm_in(service, region)));
        let survey = Survey {
            state: self,
            service,
            status,
            name: &service.config().name,
            harms: harms.collect(),
        };
        let mut findings = vec![];
        for FindingKind(kind) in FindingKind::all() {
            findings.extend(kind.in_service.and_then(|find| find(&survey)));
            if let Some(find) = kind.in_region {
                findings.extend(
                    service
                        .config()
                        .regions
                        .iter()
                        .flat_map(|region| find(&survey, region)),
                );
            }
        }
        let allow = |finding| survey.allow_for_deploy(finding);
        let mut findings: Vec<_> = findings.into_iter().map(allow).collect();
        Finding::sort(&mut findings);
        findings
    }
}

impl Survey<'_> {
    pub fn finding(&self, kind: FindingKind, subject: &str, text: impl Into<String>) -> Finding {
        Finding::new(kind, Some(self.name), subject, text)
    }

    /// A command with the name of the service.
    pub fn advice(&self, command: fn(ServiceName) -> Advice) -> Advice {
        command(self.name.clone())
    }

    /// What fails for the users of a region.
    pub fn harm_in(&self, region: &RegionName) -> &Harm {
        &self.harms[region]
    }

    /// Findings about a region's health weigh nothing while people have set the region aside.
    pub fn weigh(&self, region: &Region, found: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
        let weigh = |mut finding: Finding| {
            if self.state.is_set_aside(self.service, &region.name)
                && let Some((_, drain)) = self.state.placer(self.service).drain_behind(&region.name)
            {
                finding.text += &format!(" while {drain}");
                finding = finding.planned_if(true).with_condition(Condition::Fine);
            }
            finding.with_command(self.advice(Advice::Explain))
        };
        found.into_iter().map(weigh).collect()
    }

    /// The regions that should have traffic by the service file, and have lost it.
    pub fn left(&self) -> impl Iterator<Item = &RegionName> {
        let file = self.service.config();
        let count = if file.is_active_active() {
            file.regions.len()
        } else {
            1
        };
        let has_moved = || {
            self.service
                .switches()
                .any(|it| it.moves_traffic() && it.took_effect().is_some())
        };
        let preferred = file.regions.iter().take(count).map(|it| &it.name);
        preferred.filter(move |region| !self.service.has_traffic(region) && has_moved())
    }
}
