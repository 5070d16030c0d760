//! The rules about what serves after a switch: enough regions, enough servers, and the reason for each server that changes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::checks::switch::Checks;
use crate::decision::cause::{Cause, Departure, Subject};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::decision::target::TargetName;
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::placement::target::TargetHealth;
use crate::reports::opinion::LoggedRun;
use crate::sabotage::Sabotage;

impl<'a> Checks<'a> {
    /// Whether a region that is only partly up may join: the whole ones are too few.
    pub(crate) fn joins_in_part(&self, region: &RegionName, cause: &Cause) -> bool {
        self.version.places_targets()
            && cause.capabilities().subject == Subject::Joining
            && self.service.is_partly_up(region)
            && self
                .service
                .primary()
                .is_some_and(|primary| self.placer.wanted_placement(primary).has(region))
    }

    /// The rule `min-active`.
    pub fn min_active(&self, leaving: &RegionName, cause: &Cause) -> RuleResult {
        let region = leaving.clone();
        if self.survivor(leaving, cause).is_none() {
            return RuleResult::new(Rule::MinActive, false, Sentence::NoSurvivor(region));
        }
        let staying = self
            .service
            .active_regions()
            .filter(|it| *it != leaving)
            .count();
        let least = self.service.config().policy.min_active.unwrap_or(1);
        RuleResult::new(
            Rule::MinActive,
            staying >= least,
            Sentence::Staying {
                region,
                staying,
                least,
            },
        )
    }

    /// An active region in which the users of `leaving` are better off. A whole one comes first.
    pub(crate) fn survivor(&self, leaving: &RegionName, cause: &Cause) -> Option<&'a Region> {
        let service = self.service;
        let is_better = |region: &&Region| {
            let is_good = || {
                let clean = self.candidate_clean(region, &Cause::Degraded);
                !service.counts_as_drained(&region.name) && clean.is_none_or(|it| it.permits())
            };
            self.candidate_up(region, cause).permits()
                && (cause.departure() == Some(Departure::Down) || is_good())
        };
        service
            .active_regions()
            .filter(|name| *name != leaving)
            .filter_map(|name| service.config().region(name))
            .filter(is_better)
            .min_by_key(|region| service.is_partly_up(&region.name))
    }

    /// The rule `candidate-up`, for a region that takes over or joins in part.
    pub(crate) fn candidate_partly_up(&self, to: &Region) -> RuleResult {
        let lacking = self.service.addresses_not_up(&to.name);
        let tally = self.health.tally_without(to, &lacking, |run| run.opinion);
        let latest = self.health.tally_without(to, &lacking, LoggedRun::latest);
        let mut result = RuleResult::candidate_up(&to.name, tally, latest);
        if result.permits() {
            result.detail = Sentence::PartlyUp(to.name.clone(), tally);
        }
        result
    }

    /// Why a move that nobody needs now would leave users with a smaller part of a region than they have.
    pub(crate) fn lack_of_servers(&self, to: &Region, cause: &Cause) -> Option<Sentence> {
        let service = self.service;
        let is_judged = self.version.places_targets()
            && cause.is_leisurely()
            && service.is_live(&to.name)
            && (!service.is_active(&to.name) || self.placer.is_short(&to.name));
        if !is_judged || Sabotage::AnyCapacity.active() {
            return None;
        }
        let count = |region: &Region| {
            let all = region.addresses().count().max(1);
            let left_out = self.placer.servers_to_leave_out(region);
            let lacking = region
                .addresses()
                .filter(|it| left_out.contains(it) || service.is_server_drained(*it));
            (all - lacking.count(), all)
        };
        let (ready, all) = count(to);
        let (serving, of_present) = count(service.config().region(service.primary()?)?);
        (ready * of_present < serving * all).then(|| Sentence::FewServers {
            region: to.name.clone(),
            ready,
            all,
        })
    }

    /// The rule `addresses`. It keeps the counts for the evidence.
    pub(crate) fn changed_addresses(&self, region: &Region) -> RuleResult {
        let service = self.service;
        let wanted = if self.version.places_targets() {
            self.placer.servers_to_leave_out(region)
        } else {
            self.placer.addresses_to_drop_in_v0(region, self.now)
        };
        let mut changed: BTreeSet<_> = &wanted ^ service.dropped_in(&region.name);
        if changed.is_empty() && service.placement().is_some_and(|it| it.awaits_failover) {
            changed = wanted;
        }

        let mut counts = vec![];
        let mut remarks = vec![];
        for address in &changed {
            match self.reason_beside_verdict(region, *address) {
                Some(reason) => remarks.push(reason),
                None => counts.push((
                    address.to_string(),
                    self.health.address_tally(region, *address),
                )),
            }
            let server = TargetName::server(&region.name, *address);
            if service.serves(&server) && !service.is_server_drained(*address) {
                remarks.extend(self.placer.flaps_by_leaving(&server));
            }
        }
        if !counts.is_empty() || remarks.is_empty() {
            remarks.insert(0, Sentence::Addresses(counts));
        }
        RuleResult::new(Rule::Addresses, !changed.is_empty(), Sentence::all(remarks))
    }

    fn reason_beside_verdict(&self, region: &Region, address: IpAddr) -> Option<Sentence> {
        if !self.version.places_targets() {
            return None;
        }
        let server = self.placer.server(region, address).target;
        match self.holds.server_drains.get(&address) {
            Some(drain) if server.is_serving => Some(drain.describe_server(address)),
            Some(_) if self.placer.servers_to_leave_out(region).contains(&address) => None,
            Some(_) => Some(Sentence::ServerLastResort(address.to_string())),
            None if server.health == TargetHealth::Down
                && self.placer.is_stranger(region, address) =>
            {
                let tally = self.health.tally_of_stranger(region, address);
                Some(Sentence::NeverPassed(address.to_string(), tally))
            }
            None if server.health == TargetHealth::Degraded && server.is_serving => {
                Some(Sentence::ServerDegraded(
                    address.to_string(),
                    self.health.server_excess(region, address)?,
                ))
            }
            None if self
                .service
                .address_verdict(&region.name, address)
                .is_none() =>
            {
                Some(Sentence::ServerNotDrained(address.to_string()))
            }
            None => None,
        }
    }
}
