//! Finds the events and problems that need a notice, and writes their texts.

use std::{collections::BTreeMap, time::Duration};

use crate::decision::cause::Cause;
use crate::decision::switch::{Switch, SwitchStatus};
use crate::health::verdict::Verdict;
use crate::model::names::{NodeId, RegionName, ServiceName};
use crate::model::service::Region;
use crate::model::text::{human_duration, join};
use crate::placement::target::TargetName;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};
use crate::status::readiness::{Defect, Readiness};
use crate::status::service::FailoverStatus;
use crate::status::survivors::{Gap, Risk};
use crate::status::topic::Topic;
use crate::steps::checks::StepDefect;
use crate::steps::procedure::StepStatus;

/// A switch that was authorised longer ago than this gets no notice.
const STALE: Duration = Duration::from_mins(10);

impl State {
    /// Everything about the services that people should know, each with its text.
    pub fn news(&self) -> BTreeMap<Topic, String> {
        let mut news = BTreeMap::new();
        if let Some(freeze) = &self.freeze {
            let text = format!(
                "all automatic switches are stopped by {}: {}",
                freeze.by, freeze.reason
            );
            news.insert(Topic::Frozen(None), text);
        }
        for (region, drain) in self.drains() {
            let text = format!("{}; see `quoratectl region list`", drain.describe(region));
            news.insert(Topic::Drain(region.clone()), text);
        }
        for (address, drain) in self.server_drains() {
            let text = format!(
                "{}; see `quoratectl server list`",
                drain.describe_server(*address)
            );
            news.insert(Topic::ServerDrain(*address), text);
        }
        for (name, service) in &self.services {
            for region in &service.config().regions {
                news.extend(self.news_of_region(service, region));
            }
            for switch in self.switches_to_announce(name, service) {
                let topic = Topic::Switch {
                    service: name.clone(),
                    epoch: switch.epoch,
                };
                let mut text = switch.describe(name);
                if service.pending().is_some_and(|it| it.epoch == switch.epoch)
                    && let Some(next) = self.next_move(service)
                {
                    text += &format!("; traffic moves after its steps: {}", next.describe());
                }
                news.insert(topic, text);
            }
            let status = self.status(service);
            let frozen = service.frozen().map(|freeze| {
                format!(
                    "automatic switches are stopped by {}: {}",
                    freeze.by, freeze.reason
                )
            });
            let drift = status
                .drift
                .map(|drift| format!("the record was changed outside Quorate: {drift}"));
            let blocked = status
                .failover
                .blocked_by()
                .and_then(|_| self.blocked_failover(name, service));
            // While the active region is down, the failover or the notice `blocked` says it all.
            let unprotected = if status.failover == FailoverStatus::NotNeeded {
                missing_protection(&status.readiness)
            } else {
                None
            };
            let at_risk = self.hidden_risk(&status.readiness);
            let conditions = [
                (
                    Topic::Stuck(name.clone()),
                    status.stalled.map(|why| why.to_string()),
                ),
                (Topic::Blocked(name.clone()), blocked),
                (Topic::Frozen(Some(name.clone())), frozen),
                (
                    Topic::Overload(name.clone()),
                    self.overload(service).map(|why| why.to_string()),
                ),
                (Topic::Drift(name.clone()), drift),
                (Topic::NotProtected(name.clone()), unprotected),
                (Topic::AtRisk(name.clone()), at_risk),
                (Topic::Rollout(name.clone()), self.late_step(service)),
                (
                    Topic::NoWrites(name.clone()),
                    status
                        .no_writes
                        .map(|why| format!("{why}; see `quoratectl watchdog list {name}`")),
                ),
                (
                    Topic::Watchdog(name.clone()),
                    self.watchdog_warning(service),
                ),
                (
                    Topic::WatchdogCertificate(name.clone()),
                    self.expiring_watchdogs(service),
                ),
            ];
            news.extend(
                conditions
                    .into_iter()
                    .filter_map(|(topic, text)| Some((topic, format!("{name}: {}", text?)))),
            );
        }
        news
    }

    /// Whether a problem has lasted long enough for a notice. Many problems end by themselves.
    pub fn is_notice_due(&self, topic: &Topic, lasted: Duration) -> bool {
        let is_lasting = |name| {
            self.services().get(name).is_some_and(|service| {
                let defects = self.readiness(service).defects;
                defects
                    .iter()
                    .any(|defect| defect.is_hidden() && !defect.is_usual_at_first())
            })
        };
        let delay = match topic {
            Topic::Channel(_) => 30,
            Topic::RegionDown { .. }
            | Topic::Switch { .. }
            | Topic::Frozen(_)
            | Topic::Drain(_)
            | Topic::ServerDrain(_)
            | Topic::Overload(_)
            | &Topic::VERSION
            | Topic::WatchdogCertificate(_)
            | Topic::Certificate(_) => 0,
            // A leader that regains its quorum must first hear from the watchdogs.
            Topic::NoWrites(_) => 2,
            Topic::Watchdog(_) => 60,
            Topic::Stuck(_)
            | Topic::Blocked(_)
            | Topic::Drift(_)
            | Topic::Degraded { .. }
            | Topic::Warning { .. } => 10,
            Topic::Node(_) | Topic::Rollout(_) => 30,
            Topic::NotProtected(name) if lasted.as_secs() < 30 || is_lasting(name) => 30,
            // A new service has to be probed first.
            Topic::NotProtected(_) | Topic::AtRisk(_) => 120,
        };
        lasted.as_secs() >= delay
    }

    fn news_of_region(&self, state: &ServiceState, config: &Region) -> Vec<(Topic, String)> {
        let (name, region) = (&state.config().name, &config.name);
        let mut news = vec![];
        if state.down_since(region).is_some() {
            let topic = Topic::RegionDown {
                service: name.clone(),
                region: region.clone(),
            };
            let mut text = format!("{name}: region {region} is down");
            // After an election all sites report again, which takes a moment.
            let tally = self.tally(state, region);
            if tally.verdict() == Verdict::Down {
                text += &format!(" ({} of {} sites report it down)", tally.down, tally.sites);
            }
            let failing = self.failing_probes(state, region).into_iter();
            let mut runs = failing.filter(|it| it.is_proven).filter_map(|it| it.run);
            if let Some(run) = runs.find(|run| !run.reason.is_empty()) {
                text += &format!(": {}", run.reason);
            }
            news.push((topic, text));
        }
        if let Some(why) = self.degradation(state, config) {
            let topic = Topic::Degraded {
                service: name.clone(),
                region: region.clone(),
            };
            news.push((topic, format!("{name}: region {region} is degraded: {why}")));
        }
        for (kind, text) in self.warnings(state, region) {
            let topic = Topic::Warning {
                service: name.clone(),
                region: region.clone(),
                kind,
            };
            news.push((
                topic,
                format!("{name}: warning about region {region}: {text}"),
            ));
        }
        news
    }

    /// The switches that move traffic and are news: recent ones without a notice, and the last announced one while it is open.
    fn switches_to_announce<'s>(
        &'s self,
        name: &ServiceName,
        service: &'s ServiceState,
    ) -> impl Iterator<Item = &'s Switch> {
        let last = self.notices.last_switch(name);
        let is_new = move |switch: &&Switch| {
            switch.epoch > last && self.log_time.since(switch.authorised.at) < STALE
                || switch.epoch == last
                    && service
                        .open()
                        .into_iter()
                        .chain(service.pending())
                        .any(|it| it.epoch == last)
        };
        service
            .switches()
            .filter(|switch| switch.moves_traffic())
            .filter(is_new)
    }

    /// A node that is silent or blind puts every service at risk, and has one notice of its own. A small cluster always is.
    fn hidden_risk(&self, readiness: &Readiness) -> Option<String> {
        let is_about_regions = readiness.risks.first()?.gap.is_about_regions();
        if !is_about_regions || !self.all_nodes_see() {
            return None;
        }
        Some(format!("at risk: {}", readiness.at_risk()?))
    }

    fn all_nodes_see(&self) -> bool {
        let sees = |node: &NodeId| {
            self.live_observations(*node)
                .is_some_and(|it| it.blind.is_none())
        };
        self.voters.keys().all(sees)
    }

    fn blocked_failover(&self, name: &ServiceName, service: &ServiceState) -> Option<String> {
        let mut regions = service.config().regions.iter().map(|region| &region.name);
        if regions
            .all(|region| service.verdict(region) == Verdict::Down && !service.is_partly_up(region))
        {
            return Some(
                "ALL regions are down, so no switch can help: repair one of them".to_owned(),
            );
        }
        if let Some(dead) = service.dead_active_region()
            && self.is_spread_over(service, &TargetName::region(dead))
        {
            return Some(format!(
                "{dead} is down, and stays in the records: {}",
                self.overload(service)?
            ));
        }
        let conclusion = self.explain(name, None)?.conclusion;
        Some(match service.dead_server_with_traffic() {
            Some((_, address)) if service.dead_active_region().is_none() => {
                format!("{address} is down, and still in the records. {conclusion}")
            }
            _ => conclusion,
        })
    }

    /// Whether the condition of a topic that is not in the [news](Self::news) is known to be over. An election makes verdicts
    /// and the reports of nodes unknown, and that ends no notice (invariant 17).
    pub fn is_over(&self, topic: &Topic) -> bool {
        if Sabotage::EndlessNotices.active() {
            return false;
        }
        if Sabotage::ElectionsResolve.active() {
            return true;
        }
        let has_reported = |node: &NodeId| {
            let observations = self.observations.get(node);
            observations.is_some_and(|observations| observations.term == self.position.term)
        };
        let is_chosen = |defect: &Defect| *defect == Defect::Steps(StepDefect::NeedsApproval);
        let service = topic.service().and_then(|name| self.services.get(name));
        match (topic, service) {
            (Topic::Node(node) | Topic::Certificate(node), _) => {
                has_reported(node) || !self.voters.contains_key(node)
            }
            // The leader keeps it in the news until it knows better.
            (Topic::Channel(_), _) => true,
            // A failover that is due ends the notice when it is decided.
            (Topic::Blocked(_), Some(service)) => {
                self.failover_status(service) == FailoverStatus::NotNeeded
            }
            // A write replaces the change that was seen. Only the nameservers' answers show that all records are in sync.
            (Topic::Drift(_), Some(service)) => !service.is_moving(self.log_time),
            // One defect may have given way to another.
            (Topic::NotProtected(_), Some(service)) => {
                service.config().observe_only
                    || self.readiness(service).defects.iter().all(is_chosen)
            }
            // A node that dies hides the risk behind a greater one. Only a layout that is always at risk ends the notice too.
            (Topic::AtRisk(_), Some(service)) => {
                let Readiness { defects, risks, .. } = self.readiness(service);
                let is_layout = |risk: &Risk| {
                    self.voters.len() < 3 || matches!(risk.gap, Gap::TooFewSites { .. })
                };
                service.config().observe_only
                    || defects.iter().all(is_chosen)
                        && self.all_nodes_see()
                        && risks.iter().all(is_layout)
            }
            (Topic::Degraded { region, .. }, Some(service)) => self.has_recovered(service, region),
            (Topic::Warning { region, .. }, Some(service)) => {
                service.config().region(region).is_none() || self.knows_warnings(service, region)
            }
            // A pending switch takes its place in the news, and it is still being delivered.
            (Topic::Switch { epoch, .. }, Some(service)) => {
                service.open().is_none_or(|open| open.epoch != *epoch)
            }
            // A region that is down only hides its watchdogs.
            (Topic::Watchdog(_), Some(service)) => service
                .roster
                .members()
                .iter()
                .all(|member| service.is_live(&member.id().region)),
            // It rests on what the sites report.
            (Topic::Rollout(_), Some(_)) => {
                self.voters.keys().filter(|node| has_reported(node)).count() * 2 > self.voters.len()
            }
            // The rest is in the log, or belongs to a service that was removed.
            (
                Topic::RegionDown { .. }
                | Topic::Switch { .. }
                | Topic::Degraded { .. }
                | Topic::Warning { .. }
                | Topic::Stuck(_)
                | Topic::Frozen(_)
                | Topic::Drift(_)
                | Topic::Blocked(_)
                | Topic::NotProtected(_)
                | Topic::AtRisk(_)
                | Topic::NoWrites(_)
                | Topic::Watchdog(_)
                | Topic::WatchdogCertificate(_)
                | Topic::Drain(_)
                | Topic::ServerDrain(_)
                | Topic::Overload(_)
                | Topic::Rollout(_),
                _,
            ) => true,
        }
    }

    /// The message for the end of a topic. If it is empty, none is sent.
    pub fn resolved_text(&self, topic: &Topic) -> String {
        let Some(name) = topic.service() else {
            return match topic {
                Topic::Frozen(_) => "automatic switches are allowed again".to_owned(),
                Topic::Drain(region) => format!("region {region} is not drained any more"),
                Topic::ServerDrain(address) => format!("server {address} is not drained any more"),
                &Topic::VERSION => self.version_outcome(),
                Topic::Node(id) => format!("node {id} is healthy again"),
                Topic::Certificate(id) => format!("node {id} has a new certificate"),
                Topic::Channel(name) => format!("the channel `{name}` does not fail any more"),
                _ => String::new(),
            };
        };
        let Some(service) = self.services.get(name) else {
            return format!("{name}: the service was removed");
        };
        let text = match topic {
            Topic::RegionDown { region, .. }
            | Topic::Degraded { region, .. }
            | Topic::Warning { region, .. }
                if service.config().region(region).is_none() =>
            {
                format!("region {region} was removed from the service")
            }
            Topic::RegionDown { region, .. } if !service.dropped_in(region).is_empty() => format!(
                "region {region} serves from its live addresses, without {}",
                join(service.dropped_in(region), ", ")
            ),
            Topic::RegionDown { region, .. } => {
                let tally = self.tally(service, region);
                format!(
                    "region {region} is up again ({} of {} sites report it up)",
                    tally.up, tally.sites
                )
            }
            Topic::Degraded { region, .. } => format!("region {region} is not degraded any more"),
            Topic::Warning { region, kind, .. } => {
                format!(
                    "the warning `{}` about region {region} has ended",
                    kind.word()
                )
            }
            Topic::Switch { epoch, .. } => {
                let Some(switch) = service.switches().find(|switch| switch.epoch == *epoch) else {
                    return format!("{name}: the switch of epoch {epoch} is over");
                };
                match (switch.status(), switch.answered()) {
                    (SwitchStatus::Observed, Some(observed)) => {
                        let took = human_duration(observed.at.since(switch.authorised.at));
                        let text = format!(
                            "DNS answers {}, {took} after the decision{}",
                            switch.placement(),
                            failed_steps(switch)
                        );
                        if matches!(switch.cause, Cause::Practice { .. }) {
                            let outage = human_duration(service.outage_of(switch, observed.at));
                            format!(
                                "{text}; in an outage, users would have noticed it for up to {outage}"
                            )
                        } else {
                            text
                        }
                    }
                    (SwitchStatus::Decided, _) => format!(
                        "the nodes answer that {} is active; Quorate does not see whether DNS follows",
                        switch.placement()
                    ),
                    (SwitchStatus::Superseded, _) => {
                        format!(
                            "the switch to {} was replaced by a newer one",
                            switch.placement()
                        )
                    }
                    // Without an end, a pager would keep the alert open for good.
                    (SwitchStatus::Simulated, _) => format!(
                        "nothing follows from the switch to {}, because Quorate only observes",
                        switch.placement()
                    ),
                    _ => format!("the switch of epoch {epoch} is over"),
                }
            }
            Topic::Stuck(_) | Topic::Drift(_) if !service.config().has_records() => {
                "the service has no records any more".to_owned()
            }
            Topic::Stuck(_) if service.config().has_steps() => {
                "no step and no record holds a switch any more".to_owned()
            }
            Topic::Stuck(_) => {
                "the records can be written, and no nameserver is late any more".to_owned()
            }
            Topic::Blocked(_) => {
                let active = service.target().map_or("no region", RegionName::as_str);
                let frozen = if self.why_frozen(service).is_some() {
                    ", but automatic switches are stopped"
                } else {
                    ""
                };
                format!("{active} is active, and no failover is blocked any more{frozen}")
            }
            Topic::Frozen(_) => "automatic switches are allowed again".to_owned(),
            Topic::Drift(_) => "the record is in sync again".to_owned(),
            Topic::NotProtected(_) | Topic::AtRisk(_) if service.config().observe_only => {
                "Quorate only observes the service now".to_owned()
            }
            Topic::NotProtected(_)
                if service.config().promotes()
                    && !service.config().policy.promotion.is_automatic() =>
            {
                "a failover would work again, after a person's approval".to_owned()
            }
            Topic::NotProtected(_) | Topic::AtRisk(_) => match self.readiness(service).at_risk() {
                Some(why) => format!("protected again, but at risk: {why}"),
                None => "protected again".to_owned(),
            },
            Topic::NoWrites(_) if service.has_database() => {
                "the database takes writes again".to_owned()
            }
            Topic::NoWrites(_) => "Quorate does not watch the database any more".to_owned(),
            Topic::Watchdog(_) => "the watchdogs are healthy again".to_owned(),
            Topic::WatchdogCertificate(_) => {
                "no watchdog's certificate expires soon any more".to_owned()
            }
            Topic::Overload(_) => "nothing has died of its traffic for a while".to_owned(),
            Topic::Rollout(_) => "the rollout does not wait any more".to_owned(),
            Topic::Node(_)
            | Topic::Certificate(_)
            | Topic::Channel(_)
            | Topic::Drain(_)
            | Topic::ServerDrain(_) => String::new(),
        };
        format!("{name}: {text}")
    }
}

fn missing_protection(readiness: &Readiness) -> Option<String> {
    let what = if readiness.defects.iter().any(Defect::is_unnoticed) {
        "an outage would not be noticed"
    } else {
        "not protected"
    };
    Some(format!("{what}: {}", readiness.hidden_defects()?))
}

/// The steps that a switch went on without.
fn failed_steps(switch: &Switch) -> String {
    let steps = switch.procedure.iter().flat_map(|it| &it.steps);
    let failed = steps.filter(|run| run.status == StepStatus::Failed);
    join(
        failed.map(|run| format!("; step `{}` has failed", run.step.name)),
        "",
    )
}
