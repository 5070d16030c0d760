//! Findings about the health of a region and its servers. Their weight depends on whether users are sent there.

use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::findings::service::Survey;
use crate::health::verdict::Verdict;
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::model::text::{human_duration, join};
use crate::placement::target::TargetName;
use crate::status::topic::Topic;

impl Survey<'_> {
    pub(super) fn of_region(&self, region: &Region) -> Vec<Finding> {
        let name = &region.name;
        let health = [
            self.region_down(name),
            self.dead_servers(name),
            self.degraded(region),
            self.servers_out(name),
        ];
        let is_set_aside = self.state.is_set_aside(self.service, name);

        let weigh = |mut finding: Finding| {
            if is_set_aside && let Some((_, drain)) = self.state.drain_behind(self.service, name) {
                finding.text += &format!(" while {drain}");
                finding = finding.planned_if(true).with_condition(Condition::Fine);
            }
            finding.with_command(self.command("verdict get"))
        };
        let found = health
            .into_iter()
            .flatten()
            .chain(self.probe_warnings(name));
        found
            .map(weigh)
            .chain(self.stopped_early(name))
            .chain(self.unfinished_drain(name))
            .collect()
    }

    fn region_down(&self, region: &RegionName) -> Option<Finding> {
        let Self { state, service, .. } = *self;
        service.down_since(region)?;
        let mut text = format!("region {region} is down");
        // After an election all sites report again, which takes a moment.
        let tally = state.tally(service, region);
        if tally.verdict() == Verdict::Down {
            text += &format!(" ({} of {} sites report it down)", tally.down, tally.sites);
        }

        // A record that still answers it is a matter of moments, unless it is stuck.
        let is_stuck = self.status.stalled.is_some() || self.status.drift.is_some();
        let condition = if service.has_traffic(region)
            || is_stuck && service.sends_users_to(region, state.log_time)
        {
            Condition::Down
        } else if self.left().any(|it| it == region) {
            Condition::FailedOver
        } else {
            Condition::Warning
        };
        let topic = Topic::RegionDown {
            service: self.name.clone(),
            region: region.clone(),
        };
        Some(
            Finding::about(topic, text)
                .because(state.cause_of_failure(service, region))
                .with_condition(condition),
        )
    }

    fn dead_servers(&self, region: &RegionName) -> Option<Finding> {
        let service = self.service;
        if !service.has_traffic(region) || !service.is_live(region) {
            return None;
        }
        let dead = service.address_verdicts(region).filter(|(address, it)| {
            it.down_since().is_some() && !service.dropped_in(region).contains(address)
        });
        let dead: Vec<_> = dead.map(|(address, _)| address).collect();
        let verb = match dead.len() {
            0 => return None,
            1 => "is",
            _ => "are",
        };
        let text = format!(
            "{} {verb} down, and still in the records",
            join(dead, " and ")
        );
        let finding = self.finding(FindingKind::DeadServer, region.as_str(), text);
        Some(finding.because(self.state.cause_of_failure(service, region)))
    }

    fn degraded(&self, region: &Region) -> Option<Finding> {
        let why = self.state.degradation(self.service, region)?;
        let topic = Topic::Degraded {
            service: self.name.clone(),
            region: region.name.clone(),
        };
        let is_known = why.address.is_some() && self.dead_servers(&region.name).is_some();
        let finding = Finding::about(topic, format!("region {} is degraded", region.name));
        Some(
            finding
                .because(why.to_string())
                .explained(is_known.then_some(FindingKind::DeadServer)),
        )
    }

    fn servers_out(&self, region: &RegionName) -> Option<Finding> {
        let out = self.service.dropped_in(region);
        out.first()?;
        let text = format!("{region} serves without {}", join(out, ", "));
        let finding = self.finding(FindingKind::ServersOut, region.as_str(), text);
        let failed = out - self.service.drained_servers();
        let cause = self
            .state
            .cause_of_server_failure(self.service, region, &failed);
        Some(finding.because(cause).planned_if(failed.is_empty()))
    }

    fn probe_warnings(&self, region: &RegionName) -> impl Iterator<Item = Finding> {
        self.state
            .warnings(self.service, region)
            .into_iter()
            .map(move |(kind, text)| {
                let topic = Topic::Warning {
                    service: self.name.clone(),
                    region: region.clone(),
                    kind,
                };
                Finding::about(topic, format!("warning about region {region}"))
                    .because(text.to_owned())
            })
    }

    /// What was down before its drain has had its alarm.
    fn stopped_early(&self, region: &RegionName) -> Option<Finding> {
        let Self { state, service, .. } = *self;
        let of_region = state.drains.get(region);
        let whole = (
            TargetName::region(region),
            service.down_since(region),
            of_region,
        );
        let servers = service.address_verdicts(region).map(|(address, it)| {
            let drain = state.server_drains.get(&address).or(of_region);
            (TargetName::server(region, address), it.down_since(), drain)
        });
        let (target, left) =
            std::iter::once(whole)
                .chain(servers)
                .find_map(|(target, down_since, drain)| {
                    let is_after_drain = drain?.since.at < down_since?;
                    let left = state.time_in_caches(self.name, &target)?;
                    is_after_drain.then_some((target, left))
                })?;

        let text = format!(
            "{target} has stopped too soon after its drain: resolvers may send users there for another {}, so start it again",
            human_duration(left)
        );
        let command = if of_region.is_some() {
            "region list"
        } else {
            "server list"
        };
        Some(
            self.finding(FindingKind::StoppedEarly, region.as_str(), text)
                .with_command(command),
        )
    }

    fn unfinished_drain(&self, region: &RegionName) -> Option<Finding> {
        let (text, command) = if self.service.is_drained(region) && self.service.has_traffic(region)
        {
            (
                format!("{region} is drained, and still gets traffic"),
                "region list",
            )
        } else if self.service.serves_drained(region) {
            (
                format!("a drained server of {region} still gets traffic"),
                "server list",
            )
        } else {
            return None;
        };
        let finding = self.finding(FindingKind::DrainUnfinished, region.as_str(), text);
        Some(finding.with_command(command).planned_if(true))
    }
}
