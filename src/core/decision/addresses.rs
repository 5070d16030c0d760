//! Which addresses of a region the records leave out.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::cause::{Cause, Departure};
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::health::opinion::LoggedRun;
use crate::health::verdict::Verdict;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Region;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

impl ServiceState {
    /// Whether a region that is only partly up may get the traffic: where that comes from, nothing works at all.
    pub(crate) fn takes_over_in_part(&self, to: &RegionName, cause: &Cause) -> bool {
        let may_end_outage =
            cause.departure() == Some(Departure::Down) || matches!(cause, Cause::Manual { .. });
        let from = cause.leaving().or(self.target());
        // A failover from a live region is only a question, of a drill or of `explain`. It supposes that the whole region dies.
        let is_dead = |from: &RegionName| {
            self.is_wholly_down(from) || *cause == Cause::Failover && self.is_live(from)
        };
        may_end_outage && self.is_partly_up(to) && from.is_some_and(is_dead)
    }

    /// What is left out when a decision sends traffic to a region.
    pub(crate) fn dropped_on_arrival(&self, to: &RegionName, cause: &Cause) -> BTreeSet<IpAddr> {
        if self.takes_over_in_part(to, cause) {
            return self.addresses_that(to, |verdict| verdict != Verdict::Up);
        }
        let has_traffic = self.placement.as_ref().is_some_and(|it| it.has(to));
        let has_live_address = !self
            .addresses_that(to, |verdict| verdict == Verdict::Up)
            .is_empty();
        if !has_traffic && has_live_address && self.verdict(to) == Verdict::Up {
            return self.addresses_that(to, |verdict| verdict == Verdict::Down);
        }
        self.dropped_in(to).clone()
    }

    /// What should be left out of a region that has traffic. An address that is undecided stays as it is.
    pub(crate) fn addresses_to_drop(&self, region: &Region, now: LogTime) -> BTreeSet<IpAddr> {
        let name = &region.name;
        let mut dropped = self.dropped_in(name).clone();
        if !self.drops_addresses(region) || Sabotage::KeepDeadAddresses.active() {
            return dropped;
        }

        // An address that came back waits for `steady`, unless it must replace one that has died.
        let up = self.addresses_that(name, |verdict| verdict == Verdict::Up);
        let down = self.addresses_that(name, |verdict| verdict == Verdict::Down);
        let served = &region.tested_addresses() - &dropped;
        let is_needed = |address: IpAddr| {
            let serving = served
                .intersection(&up)
                .filter(|other| other.is_ipv4() == address.is_ipv4());
            !served.is_disjoint(&down)
                && serving.count() < region.min_up.or(region.need).unwrap_or(1)
        };
        for (address, current) in self.address_verdicts(name) {
            let is_steady = current
                .up_since()
                .is_some_and(|since| now >= since.after(self.config.policy.steady));
            if up.contains(&address)
                && (is_steady || is_needed(address))
                && !Sabotage::NoReturn.active()
            {
                dropped.remove(&address);
            }
        }

        // Each family has a record of its own.
        for dead in down {
            let mut staying = &region.tested_addresses() - &dropped;
            staying.retain(|other| *other != dead && other.is_ipv4() == dead.is_ipv4());
            if staying.len() >= region.min_up.unwrap_or(1) && !staying.is_disjoint(&up) {
                dropped.insert(dead);
            }
        }
        dropped
    }

    fn addresses_that(&self, region: &RegionName, are: fn(Verdict) -> bool) -> BTreeSet<IpAddr> {
        let such = self
            .address_verdicts(region)
            .filter(|(_, current)| are(current.verdict));
        such.map(|(address, _)| address).collect()
    }
}

impl State {
    /// The rule `addresses`. It keeps the counts for the evidence.
    pub(crate) fn changed_addresses(&self, service: &ServiceState, region: &Region) -> RuleResult {
        let wanted = service.addresses_to_drop(region, self.log_time);
        let counts: Vec<_> = wanted
            .symmetric_difference(service.dropped_in(&region.name))
            .map(|address| {
                (
                    address.to_string(),
                    self.address_tally(service, region, *address),
                )
            })
            .collect();
        RuleResult::new(
            Rule::Addresses,
            !counts.is_empty(),
            Sentence::Addresses(counts),
        )
    }

    /// The rule `candidate-up`, for a region that takes over in part.
    pub(crate) fn candidate_partly_up(
        &self,
        service: &ServiceState,
        to: &Region,
        cause: &Cause,
    ) -> RuleResult {
        let dropped = service.dropped_on_arrival(&to.name, cause);
        let tally = self.tally_without(service, to, &dropped, |run| run.opinion);
        let latest = self.tally_without(service, to, &dropped, LoggedRun::latest);
        let mut result = RuleResult::candidate_up(&to.name, tally, latest);
        if result.permits() {
            result.detail = Sentence::PartlyUp(to.name.clone(), tally);
        }
        result
    }
}
