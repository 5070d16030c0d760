//! Findings about what would happen at the next failure.

use std::time::Duration;

use crate::decision::steady::FLAPPING;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::findings::service::Survey;
use crate::model::text::{human_duration, join};
use crate::state::{ServiceState, State};
use crate::status::readiness::Defect;
use crate::status::service::FailoverStatus;
use crate::status::survivors::Gap;
use crate::status::topic::Topic;
use crate::steps::checks::StepDefect;

impl Survey<'_> {
    pub(super) fn of_protection(&self) -> impl Iterator<Item = Finding> {
        let Self {
            state,
            service,
            name,
            ..
        } = *self;
        let of_watchdogs = |topic, text: Option<String>| {
            Some(Finding::about(topic, text?).with_command(self.command("watchdog list")))
        };
        let found = [
            self.frozen(),
            self.observed(),
            self.not_protected(),
            self.standby_drained(),
            self.at_risk(),
            self.high_ttl(),
            self.flapping(),
            of_watchdogs(
                Topic::Watchdog(name.clone()),
                state.watchdog_warning(service),
            ),
            of_watchdogs(
                Topic::WatchdogCertificate(name.clone()),
                state.expiring_watchdogs(service),
            ),
        ];
        found.into_iter().flatten()
    }

    fn frozen(&self) -> Option<Finding> {
        let freeze = self.service.frozen()?;
        let text = format!("automatic switches are stopped by {}", freeze.by);
        let finding = Finding::about(Topic::Frozen(Some(self.name.clone())), text);
        Some(
            finding
                .because(freeze.reason.to_string())
                .with_command(self.command("unfreeze"))
                .planned_if(true),
        )
    }

    fn observed(&self) -> Option<Finding> {
        let finding = || self.finding(FindingKind::Observed, "", "Quorate writes nothing");
        self.service.config().observe_only.then(finding)
    }

    fn not_protected(&self) -> Option<Finding> {
        let readiness = &self.status.readiness;
        let cause = readiness
            .hidden_defects()
            .or_else(|| readiness.not_protected())?;
        let text = if readiness.defects.iter().any(Defect::is_unnoticed) {
            "an outage would not be noticed"
        } else {
            "not protected"
        };
        let hidden = || readiness.defects.iter().filter(|it| it.is_hidden());
        let has_hidden = hidden().next().is_some();
        let explanations: Option<Vec<_>> = readiness
            .defects
            .iter()
            .map(|it| self.explanation(it))
            .collect();

        let finding = Finding::about(Topic::NotProtected(self.name.clone()), text)
            .because(cause)
            .with_command(self.command("explain"))
            .explained(explanations.and_then(|all| all.first().copied()))
            .planned_if(
                has_hidden && hidden().all(|it| self.state.follows_from_drain(self.service, it)),
            )
            // While the active region is down, the failover or the notice `blocked` says it all.
            .with_notice_if(has_hidden && self.status.failover == FailoverStatus::NotNeeded);
        Some(if self.service.config().observe_only {
            finding.with_condition(Condition::Observed)
        } else {
            finding
        })
    }

    /// The finding that names a defect too.
    fn explanation(&self, defect: &Defect) -> Option<FindingKind> {
        Some(match defect {
            Defect::OnlyObserved if self.service.config().observe_only => FindingKind::Observed,
            Defect::NotAdopted => FindingKind::NoVerdict,
            Defect::Frozen { .. } => FindingKind::Frozen,
            Defect::Stalled => FindingKind::Stuck,
            Defect::WrongAnswer => FindingKind::WrongAnswer,
            Defect::Drift => FindingKind::Drift,
            Defect::Steps(StepDefect::Pending(_)) => FindingKind::Switch,
            Defect::Steps(StepDefect::NoWrites(_)) => FindingKind::NoWrites,
            Defect::Nodes(Gap::NoMajority | Gap::TooFewSites { .. })
                if !self.state.all_nodes_see() =>
            {
                FindingKind::Node
            }
            _ => return None,
        })
    }

    /// A node that is silent or blind puts every service at risk, and has one notice of its own. A small cluster always is.
    fn at_risk(&self) -> Option<Finding> {
        let readiness = &self.status.readiness;
        let gap = &readiness.risks.first()?.gap;
        let explanation = if !self.state.all_nodes_see() || matches!(gap, Gap::CannotWrite(_)) {
            Some(FindingKind::Node)
        } else if !gap.is_about_regions() && self.state.has_few_sites() {
            Some(FindingKind::FewSites)
        } else {
            None
        };
        Some(
            Finding::about(Topic::AtRisk(self.name.clone()), "at risk")
                .because(readiness.at_risk())
                .with_command(self.command("explain"))
                .explained(explanation)
                .planned_if(
                    self.state
                        .follows_from_drain(self.service, &Defect::Nodes(gap.clone())),
                )
                .with_notice_if(gap.is_about_regions() && explanation.is_none()),
        )
    }

    fn standby_drained(&self) -> Option<Finding> {
        let service = self.service;
        let live = || service.others().filter(|it| service.is_live(it));
        if !self.status.readiness.defects.is_empty()
            || !live().all(|it| service.counts_as_drained(it))
        {
            return None;
        }
        let standby = live().next()?;
        let text = format!("only the drained region {standby} could take over");
        let command = if service.is_drained(standby) {
            "region list"
        } else {
            "server list"
        };
        Some(
            self.finding(FindingKind::StandbyDrained, "", text)
                .with_command(command)
                .planned_if(true),
        )
    }

    /// Names the slowest record. The command names all.
    fn high_ttl(&self) -> Option<Finding> {
        let records = self.service.delivery().records().iter();
        let (record, ttl) = records
            .filter_map(|known| Some((known.record(), known.high_ttl()?)))
            .max_by_key(|(_, ttl)| ttl.highest())?;
        let delay = human_duration(Duration::from_secs(ttl.highest().into()));
        let text = format!("users need up to {delay} to follow a switch of {record}");
        Some(
            self.finding(FindingKind::HighTtl, "", text)
                .because(ttl.to_string())
                .with_command(self.command("provider check --service")),
        )
    }

    fn flapping(&self) -> Option<Finding> {
        let servers = self.state.flapping_servers(self.service);
        let switches = self.service.recent().in_last_hour(self.state.log_time);
        let of_regions = (switches >= FLAPPING)
            .then(|| format!("{switches} automatic switches in the last hour"));
        let text = join(
            servers.iter().map(ToString::to_string).chain(of_regions),
            "; ",
        );
        (!text.is_empty()).then(|| {
            self.finding(FindingKind::Flapping, "", text)
                .with_command(self.command("switch list"))
        })
    }
}

impl State {
    /// Whether a defect lies in a region that people have taken out of service.
    pub(crate) fn follows_from_drain(&self, service: &ServiceState, defect: &Defect) -> bool {
        let is_aside = |region| self.is_set_aside(service, region);
        match defect {
            Defect::Standby { region, .. }
            | Defect::Unproven { region, .. }
            | Defect::Steps(StepDefect::Fails { to: region, .. }) => is_aside(region),
            Defect::Steps(StepDefect::Watchdog(obstacle)) => {
                obstacle.region().is_some_and(is_aside)
            }
            Defect::Nodes(Gap::NoStandby { .. } | Gap::ShakyStandby) => {
                service.others().all(is_aside)
            }
            Defect::MinActive(_) => {
                service.others().any(is_aside)
                    && service
                        .others()
                        .all(|it| service.is_active(it) || is_aside(it))
            }
            _ => false,
        }
    }
}
