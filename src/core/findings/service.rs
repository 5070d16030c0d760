//! The findings of one service.

use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::model::names::{RegionName, ServiceName};
use crate::state::{ServiceState, State};
use crate::status::service::ServiceStatus;

/// What the findings of a service come from.
pub(super) struct Survey<'a> {
    pub state: &'a State,
    pub service: &'a ServiceState,
    pub status: &'a ServiceStatus,
    pub name: &'a ServiceName,
}

impl State {
    /// The worst first. Its condition is that of the service, which is fine if there is none.
    pub fn findings(&self, service: &ServiceState) -> Vec<Finding> {
        self.findings_with(service, &self.status(service))
    }

    /// The same, for a caller that has the status already.
    pub fn findings_with(&self, service: &ServiceState, status: &ServiceStatus) -> Vec<Finding> {
        let survey = Survey {
            state: self,
            service,
            status,
            name: &service.config().name,
        };
        let mut findings = survey.of_traffic();
        for region in &service.config().regions {
            findings.extend(survey.of_region(region));
        }
        findings.extend(survey.of_dns());
        findings.extend(survey.of_protection());
        Finding::sort(&mut findings);
        findings
    }

    /// Whether people have taken a region out of service, so that its health is their own affair.
    pub(crate) fn is_set_aside(&self, service: &ServiceState, region: &RegionName) -> bool {
        service.counts_as_drained(region)
            && !service.has_traffic(region)
            && !service.sends_users_to(region, self.log_time)
    }
}

impl Survey<'_> {
    pub fn finding(&self, kind: FindingKind, subject: &str, text: impl Into<String>) -> Finding {
        Finding::new(kind, Some(self.name), subject, text)
    }

    /// A command with the name of the service.
    pub fn command(&self, words: &str) -> String {
        format!("{words} {}", self.name)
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
