//! What the nodes' checks say of a service's set-up.

use std::collections::BTreeMap;

use quorate_rules::{LeaderRound, ServiceName, ServiceState, SetupFinding, SetupReport};

use crate::state::ClusterState;

impl ClusterState {
    /// The findings on which the voters agree. `None` while some of them make such checks, and none has checked this file.
    pub fn setup_findings<'a>(&'a self, service: &ServiceState) -> Option<Vec<&'a SetupFinding>> {
        let (name, revision) = (&service.config().name, service.revision());
        let mut reports = self.setup_reports().peekable();
        let has_checks = reports.peek().is_some();
        let results: Vec<_> = reports.filter_map(|it| it.of(name, revision)).collect();
        if has_checks && results.is_empty() {
            return None;
        }
        let mut agreed = SetupFinding::agreed(&results);
        agreed.retain(|finding| finding.concerns(service.only_active()));
        let of_leader = self
            .leader_setup_report()
            .and_then(|report| report.services.get(name));
        let of_leader = of_leader.into_iter().flatten();
        agreed.extend(of_leader.filter(|finding| finding.is_of_leader()));
        Some(agreed)
    }

    /// What the latest leader has found in its own checks.
    pub fn leader_findings(&self) -> Option<(LeaderRound, BTreeMap<ServiceName, SetupFinding>)> {
        let report = self.leader_setup_report()?;
        let of_leader = report.services.iter().filter_map(|(name, findings)| {
            let finding = findings.iter().find(|finding| finding.is_of_leader())?;
            Some((name.clone(), finding.clone()))
        });
        Some((report.leader_round?, of_leader.collect()))
    }

    /// The report of the latest leader that has made its checks, or of a node that repeats its findings.
    fn leader_setup_report(&self) -> Option<&SetupReport> {
        let nodes = self.observations().values();
        let reports = nodes.filter_map(|node| node.self_check.as_ref()?.setup.as_ref());
        reports.max_by_key(|report| report.leader_round)
    }

    /// Those of the voters that see.
    pub(crate) fn setup_reports(&self) -> impl Iterator<Item = &SetupReport> {
        self.voters().keys().filter_map(|node| {
            let observations = self.electorate().live_observations(*node)?;
            let check = observations.self_check.as_ref();
            check
                .filter(|_| observations.blind.is_none())?
                .setup
                .as_ref()
        })
    }
}
