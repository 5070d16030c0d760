//! Reads the targets from verdicts, reports, drains and falls.

use std::net::IpAddr;

use crate::decision::placement::NO_ADDRESSES;
use crate::health::lapses::Tolerance;
use crate::health::opinion::{LoggedRun, Opinion};
use crate::health::verdict::{CurrentVerdict, Tally, Verdict};
use crate::model::names::RegionName;
use crate::model::service::Region;
use crate::placement::target::{Health, Server, Target, TargetName};
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

impl State {
    /// A region, supposing that `primary` has traffic.
    pub(super) fn region_target(
        &self,
        service: &ServiceState,
        region: &Region,
        primary: &RegionName,
    ) -> Target {
        let name = TargetName::region(&region.name);
        let drain = self
            .drain_behind(service, &region.name)
            .filter(|_| !service.is_only_observed());
        Target {
            health: if self.is_spread_over(service, &name) {
                Health::Up
            } else {
                self.region_health(service, region)
            },
            is_serving: region.name == *primary || service.serves(&name),
            drained_at: drain.map(|(it, _)| it.since.index),
            name,
        }
    }

    /// Unlike the verdict, it does not depend on which dead servers the records leave out.
    pub(super) fn region_health(&self, service: &ServiceState, region: &Region) -> Health {
        let name = &region.name;
        let is_usable = |(address, current): (_, &CurrentVerdict)| {
            current.verdict == Verdict::Up && !service.is_server_drained(address)
        };
        let has_usable_server = service.address_verdicts(name).any(is_usable);
        match service.verdict(name) {
            Verdict::Down if has_usable_server && service.is_partly_up(name) => Health::Short,
            Verdict::Down => Health::Down,
            // For the others, the rule `candidate-clean` says more.
            _ if service.is_active(name) && self.exceeds_tolerance(service, name) => {
                Health::Degraded
            }
            Verdict::Undecided => Health::Undecided,
            Verdict::Up if service.dropped_in(name).is_empty() => Health::Up,
            Verdict::Up => match self.tally_without_excuses(service, region).verdict() {
                Verdict::Up => Health::Up,
                Verdict::Down => Health::Short,
                Verdict::Undecided => Health::Undecided,
            },
        }
    }

    fn tally_without_excuses(&self, service: &ServiceState, region: &Region) -> Tally {
        self.tally_nodes(service.config().policy.quorum, |node| {
            let probes = self.probe_opinions(node, service, &region.name, |run| run.opinion);
            region.opinion_apart_from(probes, &NO_ADDRESSES, &service.absent_servers())
        })
    }

    /// A server. If its region has no traffic yet, it arrives with the region and has no wait of its own.
    pub(crate) fn server(
        &self,
        service: &ServiceState,
        region: &Region,
        address: IpAddr,
    ) -> Server {
        let name = TargetName::server(&region.name, address);
        let drain = self
            .server_drains
            .get(&address)
            .filter(|_| !Sabotage::IgnoreServerDrains.active());
        let drained_at = drain.map(|it| it.since.index);
        // What no probe tests alone is as healthy as its region.
        let current = service
            .address_verdict(&region.name, address)
            .filter(|_| !self.is_spread_over(service, &name));

        let has_traffic = service.has_traffic(&region.name);
        let may_arrive = |it: &CurrentVerdict| {
            it.verdict == Verdict::Up
                || it.down_since().is_none() && !service.is_partly_up(&region.name)
        };
        let is_serving = if has_traffic {
            service.serves(&name)
        } else {
            drained_at.is_none() && current.is_none_or(may_arrive)
        };

        let returns_at = |up_since| {
            service.falls.return_of(
                &name,
                up_since,
                service.config().policy.steady,
                self.log_time,
            )
        };
        let has_waited = |it: &CurrentVerdict| {
            it.up_since()
                .is_some_and(|since| self.log_time >= returns_at(since))
        };
        Server {
            is_steady: current.is_none_or(has_waited) && !Sabotage::NoReturn.active(),
            is_clean: current.is_none() || self.is_server_clean(service, region, address),
            target: Target {
                health: current.map_or(Health::Up, |it| {
                    self.server_health(service, region, address, it.verdict)
                }),
                name,
                is_serving,
                drained_at,
            },
        }
    }

    fn server_health(
        &self,
        service: &ServiceState,
        region: &Region,
        address: IpAddr,
        verdict: Verdict,
    ) -> Health {
        // Servers that die or return together get their verdicts one after the other. The last probes show that earlier.
        let turns = |to| {
            service.has_traffic(&region.name)
                && self
                    .address_tally_by(service, region, address, LoggedRun::latest)
                    .verdict()
                    == to
        };
        let exceeds = || {
            self.server_excess(service, region, address)
                .is_some_and(|it| it.verdict() == Verdict::Down)
        };
        let is_left_out = || service.dropped_in(&region.name).contains(&address);
        match verdict {
            Verdict::Down if !turns(Verdict::Up) => Health::Down,
            // A degraded server may fill in, and a return needs a quorum that sees it pass (invariant 3).
            Verdict::Undecided if is_left_out() && !turns(Verdict::Up) => Health::Undecided,
            Verdict::Up | Verdict::Undecided if exceeds() && !turns(Verdict::Down) => {
                Health::Degraded
            }
            Verdict::Up if !turns(Verdict::Down) => Health::Up,
            _ => Health::Undecided,
        }
    }

    /// The sites that see a server exceed the policy's tolerance. `None` without a tolerance.
    pub(crate) fn server_excess(
        &self,
        service: &ServiceState,
        region: &Region,
        address: IpAddr,
    ) -> Option<Tally> {
        let tolerance = service.config().policy.tolerance()?;
        let opinion = |run: &LoggedRun| Opinion::up_if(!tolerance.is_exceeded(run.recent));
        Some(self.address_tally_by(service, region, address, opinion))
    }

    fn is_server_clean(&self, service: &ServiceState, region: &Region, address: IpAddr) -> bool {
        let Some(tolerance) = service.config().policy.tolerance() else {
            return true;
        };
        // One run of failures is an outage, and the wait answers that.
        let opinion = |run: &LoggedRun| {
            Opinion::up_if(
                tolerance.is_clean(run.recent) || run.recent.windows > 0 && run.recent.lapses <= 1,
            )
        };
        self.address_tally_by(service, region, address, opinion)
            .verdict()
            == Verdict::Up
    }

    /// Whether all servers of a region belong in the records. That is usual, and quicker to see than each one's health.
    pub(super) fn has_calm_servers(&self, service: &ServiceState, region: &Region) -> bool {
        let name = &region.name;
        let has_lapses = |tolerance: Tolerance| {
            let mut runs = service
                .probes(name)
                .flat_map(|(_, id)| self.counted_runs(service, *id));
            runs.any(|(_, run)| tolerance.is_exceeded(run.recent))
        };
        service.dropped_in(name).is_empty()
            && service.drained_servers().is_empty()
            && service
                .address_verdicts(name)
                .all(|(_, it)| it.verdict == Verdict::Up)
            && !service.config().policy.tolerance().is_some_and(has_lapses)
    }
}

impl ServiceState {
    /// Whether the decision in effect gives it traffic.
    pub(crate) fn serves(&self, target: &TargetName) -> bool {
        self.placement().is_some_and(|it| target.is_in(it))
    }

    pub fn has_traffic(&self, region: &RegionName) -> bool {
        self.placement().is_some_and(|it| it.has(region))
    }

    /// Whether the region is down, and another one lives to which its traffic should move.
    pub(super) fn needs_failover(&self, region: &RegionName) -> bool {
        let mut all = self.config().regions.iter();
        !self.is_live(region)
            && self.has_traffic(region)
            && all
                .any(|other| self.is_live(&other.name) || self.spares_drained(region, &other.name))
    }
}
