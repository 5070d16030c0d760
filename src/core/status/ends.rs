//! When a notice ends, and with which words.

use crate::decision::cause::Cause;
use crate::decision::switch::{Switch, SwitchStatus};
use crate::findings::kind::FindingKind;
use crate::model::names::{NodeId, RegionName};
use crate::model::text::{human_duration, join};
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};
use crate::status::readiness::{Defect, Readiness};
use crate::status::service::FailoverStatus;
use crate::status::survivors::{Gap, Risk};
use crate::status::topic::Topic;
use crate::steps::checks::StepDefect;
use crate::steps::procedure::StepStatus;

impl State {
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
        match (topic.plain(), service) {
            (Topic::Node(node) | Topic::Certificate(node), _) => {
                has_reported(node) || !self.voters.contains_key(node)
            }

            // A failover that is due ends the notice when it is decided.
            (Topic::Blocked(_), Some(service)) => {
                self.failover_status(service) == FailoverStatus::NotNeeded
                    && (service.config().observe_only || !may_serve_dead(service))
            }
            // A write replaces the change that was seen. Only the nameservers' answers show that all records are in sync.
            (Topic::Drift(_), Some(service)) => !service.is_moving(self.log_time),
            // One defect may have given way to another.
            (Topic::NotProtected(_), Some(service)) => {
                let is_hold =
                    |defect: &Defect| matches!(defect, Defect::Frozen { .. } | Defect::WindowOpen);
                service.config().observe_only
                    || self
                        .readiness(service)
                        .defects
                        .iter()
                        .all(|it| is_chosen(it) || is_hold(it))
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
            // A node that has just started has no opinion on DNS, and that proves nothing.
            (Topic::Finding { .. }, Some(service)) if service.config().dns.is_some() => {
                match topic.kind() {
                    FindingKind::WrongAnswer => {
                        self.most_sites_find_dns(service, |opinion| !opinion.is_wrong())
                    }
                    FindingKind::SilentNameserver => {
                        self.most_sites_find_dns(service, |opinion| opinion.problem().is_none())
                    }
                    _ => true,
                }
            }
            // It rests on what the sites report.
            (Topic::Rollout(_), Some(_)) => {
                self.voters.keys().filter(|node| has_reported(node)).count() * 2 > self.voters.len()
            }
            // The rest is in the log, or belongs to a service that was removed. The leader keeps a channel in the news until it knows better.
            _ => true,
        }
    }

    /// The message for the end of a topic. If it is empty, none is sent.
    pub fn resolved_text(&self, topic: &Topic) -> String {
        let topic = topic.plain();
        let Some(name) = topic.service() else {
            return match topic {
                Topic::Frozen(_) => "automatic switches are allowed again".to_owned(),
                Topic::Drain(region) => format!("region {region} is not drained any more"),
                Topic::ServerDrain(address) => format!("server {address} is not drained any more"),
                &Topic::VERSION => self.version_outcome(),
                Topic::Node(id) => format!("node {id} is healthy again"),
                Topic::Certificate(id) => format!("node {id} has a new certificate"),
                Topic::Channel(name) => format!("the channel `{name}` does not fail any more"),
                _ => has_ended(topic),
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
            Topic::RegionDown { region, .. }
                if service
                    .dead_server_with_traffic()
                    .is_some_and(|(its, _)| its == region) =>
            {
                format!("region {region} is up in part, but the records still have a dead server")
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
                            let ttl = self.resolver_seconds(service);
                            let outage =
                                human_duration(service.outage_of(switch, observed.at, ttl));
                            format!(
                                "{text}; in an outage, users would have noticed it for up to {outage}"
                            )
                        } else {
                            text
                        }
                    }
                    (SwitchStatus::Decided, _) if service.config().dns.is_some() => format!(
                        "the nodes answer that {} is active; Quorate raises an alarm if DNS does not follow",
                        switch.placement()
                    ),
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
            Topic::Stuck(_) | Topic::Drift(_) | Topic::Blocked(_) if service.is_unconfirmed() => {
                format!(
                    "the cluster was restored, so `{}` is judged again once a person confirms that",
                    topic.word()
                )
            }
            Topic::Stuck(_) | Topic::Drift(_) if service.config().observe_only => {
                "Quorate only observes the service now".to_owned()
            }
            Topic::Stuck(_) if service.config().has_steps() => {
                "no step and no record holds a switch any more".to_owned()
            }
            Topic::Stuck(_) => {
                "the records can be written, and no nameserver is late any more".to_owned()
            }
            Topic::Blocked(_) => {
                let active = service.primary().map_or("no region", RegionName::as_str);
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
            Topic::NotProtected(_) if self.is_frozen(service) => {
                "a failover would work again, but automatic switches are stopped".to_owned()
            }
            Topic::NotProtected(_)
                if self
                    .readiness(service)
                    .defects
                    .contains(&Defect::WindowOpen) =>
            {
                "a failover would work again, after the maintenance window".to_owned()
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
            Topic::Finding { .. } if FindingKind::OF_WATCHED_DNS.contains(&topic.kind()) => {
                end_of_dns_problem(service, topic.kind()).to_owned()
            }
            Topic::Overload(_) => "nothing has died of its traffic for a while".to_owned(),
            Topic::Rollout(_) => "the rollout does not wait any more".to_owned(),
            Topic::Finding { .. } if topic.kind() == FindingKind::HighTtl => {
                "Quorate no longer sees a higher TTL than it wrote".to_owned()
            }
            _ => has_ended(topic),
        };
        format!("{name}: {text}")
    }
}

/// Whether the records may have a dead address. After a restore, they may have any until they are read.
fn may_serve_dead(service: &ServiceState) -> bool {
    if service.placement().is_some() {
        return service.dead_server_with_traffic().is_some();
    }
    service.config().regions.iter().any(|region| {
        let mut servers = service.address_verdicts(&region.name);
        !service.is_live(&region.name) || servers.any(|(_, it)| it.down_since().is_some())
    })
}

fn end_of_dns_problem(service: &ServiceState, kind: FindingKind) -> &'static str {
    match kind {
        _ if service.config().dns.is_none() => "the service file has no [dns] table any more",
        FindingKind::WrongAnswer => "DNS answers, and no answer is wrong any more",
        _ => "every nameserver answers again",
    }
}

fn has_ended(topic: &Topic) -> String {
    format!("`{}` has ended", topic.key())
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
