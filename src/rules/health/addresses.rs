//! Counts the opinions on the single servers of a region.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::decision::target::TargetName;
use crate::health::counting::ServiceHealth;
use crate::model::names::{EndpointId, RegionName};
use crate::model::service::Region;
use crate::model::version::Version;
use crate::reports::opinion::{LoggedRun, Opinion};
use crate::reports::region::Parts;
use crate::reports::verdict::{AddressVerdicts, CurrentVerdict, Tally};

impl ServiceHealth<'_> {
    pub fn address_tally(&self, region: &Region, address: IpAddr) -> Tally {
        self.address_tally_by(region, address, |run| run.opinion)
    }

    pub(crate) fn address_tally_by(
        &self,
        region: &Region,
        address: IpAddr,
        opinion: impl Fn(&LoggedRun) -> Opinion,
    ) -> Tally {
        self.tally_parts(region, opinion, |parts| {
            parts.addresses.get(&address).copied().unwrap_or_default()
        })
    }

    fn tally_parts(
        &self,
        region: &Region,
        opinion: impl Fn(&LoggedRun) -> Opinion,
        judge: impl Fn(Parts) -> Opinion,
    ) -> Tally {
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, |node| {
                judge(Parts::of(
                    region,
                    self.probe_opinions(node, &region.name, &opinion),
                ))
            })
    }

    /// The servers that no majority has seen pass, beside one of their family that it has.
    ///
    /// If us1 has passed and us2 never has, us2 is most likely off. If neither has, the probe most likely has a mistake.
    pub(crate) fn strangers(&self, region: &Region) -> BTreeSet<IpAddr> {
        let unproven = self.unproven_servers(region);
        if unproven.is_empty() {
            return unproven;
        }
        let tested = region.tested_addresses();
        let has_proven_neighbour = |address: &IpAddr| {
            let mut proven = tested.difference(&unproven);
            proven.any(|other| other.is_ipv4() == address.is_ipv4())
        };
        unproven
            .iter()
            .copied()
            .filter(has_proven_neighbour)
            .collect()
    }

    /// The servers of which a probe has never passed from a majority of the sites. An edited probe stands on the one before it.
    pub fn unproven_servers(&self, region: &Region) -> BTreeSet<IpAddr> {
        let is_unproven = |id: &EndpointId| {
            self.electorate.endpoints.get(id).is_some_and(|endpoint| {
                !endpoint.unproven.is_empty()
                    && endpoint.replaces.is_none()
                    && !endpoint.is_proven(&self.electorate.voters.values().cloned().collect())
            })
        };
        let probes = self.service.probes(&region.name);
        let unproven = probes.filter(|(_, id)| is_unproven(id));
        unproven
            .filter_map(|(probe, _)| region.address_of(probe))
            .collect()
    }

    /// Whether a target that has just died may have died of its load: its port is open, and all others with traffic fail too.
    ///
    /// Targets that die together get their verdicts one after the other. The last probes show that earlier.
    pub(crate) fn has_collapsed(&self, target: &TargetName) -> bool {
        let is_failing = |other: TargetName| {
            let region = self.service.config().region(&other.region);
            let latest = match region.zip(other.server) {
                Some((region, address)) => {
                    self.address_tally_by(region, address, LoggedRun::latest)
                }
                None => self.latest_results(&other.region),
            };
            latest.down > 0 && latest.down >= latest.up
        };
        !self.is_stopped(target) && self.service.survivors_beside(target).all(is_failing)
    }

    /// Whether every failing probe of a target finds its port closed. Somebody has stopped it then: a busy server still listens.
    fn is_stopped(&self, target: &TargetName) -> bool {
        let Some(region) = self.service.config().region(&target.region) else {
            return false;
        };
        let probes = self.service.probes(&region.name);
        let own = probes.filter(|(probe, _)| {
            target.server.is_none() || region.address_of(probe) == target.server
        });
        let mut failing = own
            .flat_map(|(_, id)| self.counted_runs(*id))
            .filter(|(_, run)| run.opinion == Opinion::Down)
            .peekable();
        failing.peek().is_some() && failing.all(|(_, run)| run.has_found_port_closed())
    }

    /// Counts the opinions on a server, also at the sites whose failures count in no verdict.
    pub(crate) fn tally_of_stranger(&self, region: &Region, address: IpAddr) -> Tally {
        let opinion_of = |node| {
            let Some(observations) = self.electorate.current_observations(node) else {
                return Opinion::Unknown;
            };
            let probes = self.service.probes(&region.name);
            let own = probes.filter(|(probe, _)| region.address_of(probe) == Some(address));
            let opinions = own.map(|(probe, id)| {
                let run = observations.runs.get(id);
                run.filter(|_| self.is_fresh(observations, probe))
                    .map_or(Opinion::Unknown, |run| run.opinion)
            });
            Opinion::from_probes(opinions, 0)
        };
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, opinion_of)
    }

    /// Counts the opinions on a region as if the records left out `dropped`.
    pub(crate) fn tally_without(
        &self,
        region: &Region,
        dropped: &BTreeSet<IpAddr>,
        opinion: impl Fn(&LoggedRun) -> Opinion + Copy,
    ) -> Tally {
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, |node| {
                region.opinion(self.probe_opinions(node, &region.name, opinion), dropped)
            })
    }

    /// Counts every address of a service again.
    pub(crate) fn count_addresses(
        &self,
        version: Version,
    ) -> BTreeMap<RegionName, AddressVerdicts> {
        let after = |before, tally: Tally| {
            CurrentVerdict::after(before, tally.verdict(), self.electorate.now)
        };
        let mut verdicts = BTreeMap::new();
        for region in &self.service.config().regions {
            let before = self.service.health.servers().get(&region.name);
            let mut each = BTreeMap::new();
            for address in region.tested_addresses() {
                let tally = self.address_tally(region, address);
                each.insert(
                    address,
                    after(before.and_then(|it| it.each.get(&address)), tally),
                );
            }
            if !each.is_empty() {
                // A server that has never passed is no hope for its region.
                let strangers = if version.places_every_write() {
                    self.strangers(region)
                } else {
                    BTreeSet::new()
                };
                let any = |parts: Parts| parts.any_except(&strangers);
                let tally = self.tally_parts(region, |run| run.opinion, any);
                let any = after(before.map(|it| &it.any), tally);
                verdicts.insert(region.name.clone(), AddressVerdicts { any, each });
            }
        }
        verdicts
    }
}
