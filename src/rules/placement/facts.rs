//! Reads the targets from verdicts, reports, drains and falls.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::decision::placement::NO_ADDRESSES;
use crate::decision::target::TargetName;
use crate::health::counting::ServiceHealth;
use crate::log::holds::ClusterHolds;
use crate::model::names::{LogTime, RegionName};
use crate::model::record::{RecordValue, RrSet};
use crate::model::service::Region;
use crate::model::tolerance::Tolerance;
use crate::model::version::Version;
use crate::placement::target::{Server, Target, TargetHealth};
use crate::reports::opinion::{LoggedRun, Opinion};
use crate::reports::verdict::{CurrentVerdict, Tally, Verdict};
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;

/// Where the traffic of one service belongs, by its health and the drains.
#[derive(Debug, Clone, Copy)]
pub struct Placer<'a> {
    pub(crate) service: &'a ServiceState,
    pub(crate) health: ServiceHealth<'a>,
    pub(crate) holds: &'a ClusterHolds,
    pub(crate) version: Version,
    pub(crate) now: LogTime,
}

impl<'a> Placer<'a> {
    /// A region, supposing that `primary` has traffic.
    pub(super) fn region_target(&self, region: &Region, primary: &RegionName) -> Target {
        let name = TargetName::region(&region.name);
        let drain = self
            .drain_behind(&region.name)
            .filter(|_| !self.service.is_only_observed());
        Target {
            health: if self.is_spread_over(&name) {
                TargetHealth::Up
            } else {
                self.region_health(region)
            },
            is_serving: region.name == *primary || self.service.serves(&name),
            drained_at: drain.map(|(it, _)| it.since.index),
            name,
        }
    }

    /// Unlike the verdict, it does not depend on which dead servers the records leave out.
    pub(super) fn region_health(&self, region: &Region) -> TargetHealth {
        let service = self.service;
        let name = &region.name;
        let is_usable = |(address, current): (_, &CurrentVerdict)| {
            current.verdict == Verdict::Up && !service.is_server_drained(address)
        };
        let has_usable_server = service.address_verdicts(name).any(is_usable);
        match service.verdict(name) {
            Verdict::Down if has_usable_server && service.is_partly_up(name) => TargetHealth::Short,
            Verdict::Down => TargetHealth::Down,
            // For the others, the rule `candidate-clean` says more.
            _ if service.is_active(name) && self.health.exceeds_tolerance(name) => {
                TargetHealth::Degraded
            }
            Verdict::Undecided => TargetHealth::Undecided,
            Verdict::Up if service.dropped_in(name).is_empty() => TargetHealth::Up,
            Verdict::Up => match self.tally_without_excuses(region).verdict() {
                Verdict::Up => TargetHealth::Up,
                Verdict::Down => TargetHealth::Short,
                Verdict::Undecided => TargetHealth::Undecided,
            },
        }
    }

    fn tally_without_excuses(&self, region: &Region) -> Tally {
        let service = self.service;
        self.health
            .electorate
            .tally_nodes(service.config().policy.quorum, |node| {
                let probes = self
                    .health
                    .probe_opinions(node, &region.name, |run| run.opinion);
                region.opinion_apart_from(probes, &NO_ADDRESSES, &service.absent_servers())
            })
    }

    /// A server. If its region has no traffic yet, it arrives with the region and has no wait of its own.
    pub(crate) fn server(&self, region: &Region, address: IpAddr) -> Server {
        let service = self.service;
        let name = TargetName::server(&region.name, address);
        let drain = self
            .holds
            .server_drains
            .get(&address)
            .filter(|_| !Sabotage::IgnoreServerDrains.active());
        let drained_at = drain.map(|it| it.since.index);
        // What no probe tests alone is as healthy as its region.
        let current = service
            .address_verdict(&region.name, address)
            .filter(|_| !self.is_spread_over(&name));

        let has_traffic = service.has_traffic(&region.name);
        let is_stranger = self.is_stranger(region, address);
        let may_arrive = |current: &CurrentVerdict| {
            let may_be_up = current.down_since().is_none()
                && !service.is_partly_up(&region.name)
                && !is_stranger;
            current.verdict == Verdict::Up || may_be_up
        };
        let is_serving = if has_traffic {
            service.serves(&name)
        } else {
            drained_at.is_none() && current.is_none_or(may_arrive)
        };

        let returns_at = |up_since| {
            service
                .falls
                .return_of(&name, up_since, service.config().policy.steady, self.now)
        };
        let has_waited = |it: &CurrentVerdict| {
            it.up_since()
                .is_some_and(|since| self.now >= returns_at(since))
        };
        Server {
            is_steady: current.is_none_or(has_waited) && !Sabotage::NoReturn.active(),
            is_clean: current.is_none() || self.is_server_clean(region, address),
            target: Target {
                health: match current {
                    None => TargetHealth::Up,
                    Some(_) if is_stranger && self.fails_as_stranger(region, address) => {
                        TargetHealth::Down
                    }
                    Some(current) => self.server_health(region, address, current.verdict),
                },
                name,
                is_serving,
                drained_at,
            },
        }
    }

    /// The servers that stay out of the records because they have [never passed](ServiceHealth::strangers).
    pub(crate) fn strangers(&self, region: &Region) -> BTreeSet<IpAddr> {
        if self.version.places_every_write() && !Sabotage::PublishStrangers.active() {
            self.health.strangers(region)
        } else {
            BTreeSet::new()
        }
    }

    pub(crate) fn is_stranger(&self, region: &Region, address: IpAddr) -> bool {
        self.strangers(region).contains(&address)
    }

    /// Their failures make no region down, because a new file must not cause a failover. They only cost the server its place.
    fn fails_as_stranger(&self, region: &Region, address: IpAddr) -> bool {
        self.health.tally_of_stranger(region, address).verdict() == Verdict::Down
    }

    /// The servers whose last verdict was "down", and those that have only ever failed.
    pub fn dead_servers(&self, region: &Region) -> BTreeSet<IpAddr> {
        let mut dead = self.strangers(region);
        dead.retain(|address| self.fails_as_stranger(region, *address));
        let verdicts = self.service.address_verdicts(&region.name);
        let down = verdicts.filter(|(_, current)| current.down_since().is_some());
        dead.extend(down.map(|(address, _)| address));
        dead
    }

    /// Whether there are servers, and each is a dead one of this region. `None` stands for a value that is no address.
    pub(crate) fn are_all_dead(
        &self,
        region: &Region,
        servers: impl Iterator<Item = Option<IpAddr>>,
    ) -> bool {
        let dead = self.dead_servers(region);
        let mut servers = servers.peekable();
        servers.peek().is_some() && servers.all(|it| it.is_some_and(|it| dead.contains(&it)))
    }

    /// A region without traffic of which the record has dead servers, and nothing else.
    pub fn standby_with_dead_values(&self, current: &RrSet) -> Option<&'a RegionName> {
        let service = self.service;
        let standby = service.config().regions.iter().find(|region| {
            !service.has_traffic(&region.name)
                && self.are_all_dead(region, current.values.iter().map(RecordValue::address))
        });
        standby.map(|region| &region.name)
    }

    /// Whether nothing speaks against a server.
    pub fn is_server_fit(&self, region: &Region, address: IpAddr) -> bool {
        self.server(region, address).target.is_fit()
    }

    fn server_health(&self, region: &Region, address: IpAddr, verdict: Verdict) -> TargetHealth {
        // Servers that die or return together get their verdicts one after the other. The last probes show that earlier.
        let turns = |to| {
            self.service.has_traffic(&region.name)
                && self
                    .health
                    .address_tally_by(region, address, LoggedRun::latest)
                    .verdict()
                    == to
        };
        let exceeds = || {
            self.health
                .server_excess(region, address)
                .is_some_and(|it| it.verdict() == Verdict::Down)
        };
        let is_left_out = || self.service.dropped_in(&region.name).contains(&address);
        match verdict {
            Verdict::Down if !turns(Verdict::Up) => TargetHealth::Down,
            // A degraded server may fill in, and a return needs a quorum that sees it pass (invariant 3).
            Verdict::Undecided if is_left_out() && !turns(Verdict::Up) => TargetHealth::Undecided,
            Verdict::Up | Verdict::Undecided if exceeds() && !turns(Verdict::Down) => {
                TargetHealth::Degraded
            }
            Verdict::Up if !turns(Verdict::Down) => TargetHealth::Up,
            _ => TargetHealth::Undecided,
        }
    }

    fn is_server_clean(&self, region: &Region, address: IpAddr) -> bool {
        let Some(tolerance) = self.service.config().policy.tolerance() else {
            return true;
        };
        // One run of failures is an outage, and the wait answers that.
        let opinion = |run: &LoggedRun| {
            Opinion::up_if(
                tolerance.is_clean(run.recent) || run.recent.windows > 0 && run.recent.lapses <= 1,
            )
        };
        self.health
            .address_tally_by(region, address, opinion)
            .verdict()
            == Verdict::Up
    }

    /// Whether all servers of a region belong in the records. That is usual, and quicker to see than each one's health.
    pub(super) fn has_calm_servers(&self, region: &Region) -> bool {
        let service = self.service;
        let name = &region.name;
        let has_lapses = |tolerance: Tolerance| {
            let mut runs = service
                .probes(name)
                .flat_map(|(_, id)| self.health.counted_runs(*id));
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
