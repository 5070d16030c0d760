//! Grey failure, as the sites see it together: whether a region is degraded, and what that means for traffic.
//!
//! | traffic moves | with `fall = 3` | with `fall = "5 of 20"` |
//! |---|---|---|
//! | from a degraded region | never | to a clean one |
//! | from a dead region | to any that is up | to an unreliable one only after a whole window of failures |
//! | back, or by a plan | not to a degraded region | only to a clean one |

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use crate::decision::target::TargetName;
use crate::health::counting::ServiceHealth;
use crate::model::names::{EndpointId, RegionName, Site};
use crate::model::service::{Policy, Probe, Region};
use crate::model::tolerance::{Recent, Tolerance};
use crate::reports::opinion::{LoggedRun, Opinion};
use crate::reports::verdict::{Tally, Verdict};

/// A probe that a majority of the sites sees fail, too seldom or too alone for its region to be down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Degradation {
    /// From 1.
    pub probe: usize,
    /// The sites that see it, and all sites.
    pub sites: (usize, usize),
    /// How many checks of a window were bad at the worst site, and of how many. `None` if the probe is down, and `need` tolerates it.
    pub bad: Option<(u8, u32)>,
    /// The dead address that the probe tests, if the region does without it.
    pub address: Option<IpAddr>,
    /// Why the last bad check was bad.
    pub reason: String,
}

impl fmt::Display for Degradation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            probe,
            sites: (seeing, sites),
            reason,
            ..
        } = self;
        write!(f, "{seeing} of {sites} sites see probe {probe} ")?;
        if let Some(address) = self.address {
            return write!(f, "fail, so {address} is down: {reason}");
        }
        match self.bad {
            Some((bad, among)) => write!(
                f,
                "go wrong in up to {bad} of the last {among} checks: {reason}"
            ),
            None => write!(f, "fail, which `need` tolerates: {reason}"),
        }
    }
}

impl Policy {
    fn is_degraded(&self, recent: Recent) -> bool {
        match self.tolerance() {
            Some(own) => own.is_degraded(recent) || own.is_exceeded(recent),
            None => Tolerance::USUAL.is_degraded(recent),
        }
    }

    /// The tolerance by which the nodes count.
    pub fn counted_tolerance(&self) -> Tolerance {
        self.tolerance().unwrap_or(Tolerance::USUAL)
    }
}

impl<'a> ServiceHealth<'a> {
    fn is_probe_of_absent(&self, region: &RegionName, probe: &Probe) -> bool {
        let absent = self.service.absent_servers();
        let is_absent = |region: &Region| {
            region
                .address_of(probe)
                .is_some_and(|it| region.spared(&absent).contains(&it))
        };
        !absent.is_empty() && self.service.config().region(region).is_some_and(is_absent)
    }

    /// Why a region that is not down is degraded.
    pub fn degradation(&self, region: &Region) -> Option<Degradation> {
        let service = self.service;
        if service.verdict(&region.name) == Verdict::Down {
            return None;
        }
        let policy = &service.config().policy;
        let is_spared = |run: &LoggedRun| {
            (region.spare_probes() > 0 || service.drops_addresses(region))
                && run.opinion == Opinion::Down
        };

        service
            .probes(&region.name)
            .enumerate()
            .filter(|(_, (probe, _))| !self.is_probe_of_absent(&region.name, probe))
            .find_map(|(i, (probe, id))| {
                let is_spared = |run: &LoggedRun| !probe.is_of_database() && is_spared(run);
                let troubled = || {
                    let runs = self.counted_runs(*id);
                    runs.filter(|(_, run)| policy.is_degraded(run.recent) || is_spared(run))
                };
                let (_, worst) = troubled().max_by_key(|(_, run)| run.recent.bad)?;
                let seeing = troubled()
                    .map(|(site, _)| site)
                    .collect::<BTreeSet<_>>()
                    .len();
                let sites = self.electorate.sites().len();
                let address = if service.drops_addresses(region) && is_spared(worst) {
                    region.address_of(probe)
                } else {
                    None
                };
                (seeing * 2 > sites).then(|| Degradation {
                    address,
                    probe: i + 1,
                    sites: (seeing, sites),
                    bad: policy
                        .is_degraded(worst.recent)
                        .then_some((worst.recent.bad, policy.counted_tolerance().among)),
                    reason: worst.reason.clone(),
                })
            })
    }

    /// Whether a majority sees each probe up, with hardly a lapse. That takes longer than the end of a [degradation](Self::degradation),
    /// so a rate near the limit raises one notice, not many.
    pub fn has_recovered(&self, region: &RegionName) -> bool {
        let harmless = self.service.config().policy.counted_tolerance().harmless();
        self.service.probes(region).all(|(probe, id)| {
            if probe.is_of_database() && self.counted_runs(*id).next().is_none()
                || self.is_probe_of_absent(region, probe)
            {
                return true;
            }
            let good = self.counted_runs(*id).filter(|(_, run)| {
                run.opinion == Opinion::Up && u32::from(run.recent.lapses) <= harmless
            });
            good.map(|(site, _)| site).collect::<BTreeSet<_>>().len() * 2
                > self.electorate.sites().len()
        })
    }

    /// The fresh runs of an endpoint, from the sites at which its failures count.
    pub fn counted_runs(self, id: EndpointId) -> impl Iterator<Item = (&'a Site, &'a LoggedRun)> {
        let endpoint = self.electorate.endpoints.get(&id);
        self.electorate
            .voters
            .iter()
            .filter_map(move |(node, site)| {
                let (endpoint, observations) =
                    (endpoint?, self.electorate.current_observations(*node)?);
                let run = observations.runs.get(&id)?;
                (self.is_fresh(observations, &endpoint.probe) && endpoint.counts_at(site))
                    .then_some((site, run))
            })
    }

    /// Counts as down the sites for which more probes are `bad` than the region can spare.
    pub(crate) fn tally_bad(
        &self,
        region: &RegionName,
        is_bad: impl Fn(&LoggedRun) -> bool + Copy,
    ) -> Tally {
        let opinion = move |run: &LoggedRun| Opinion::up_if(!is_bad(run));
        self.electorate
            .tally_nodes(self.service.config().policy.quorum, |node| {
                self.opinion_of(node, region, opinion)
            })
    }

    /// The sites that see a region exceed the policy's tolerance. `None` without a tolerance.
    pub(crate) fn excess(&self, region: &RegionName) -> Option<Tally> {
        self.excess_by(region, |run| run.opinion)
    }

    pub(crate) fn excess_by(
        &self,
        region: &RegionName,
        opinion: fn(&LoggedRun) -> Opinion,
    ) -> Option<Tally> {
        let tolerance = self.service.config().policy.tolerance()?;
        let has_spare = self.service.config().region(region)?.has_spares();
        // A probe that is down has used up what `need` spares.
        Some(self.tally_bad(region, |run| {
            tolerance.is_exceeded(run.recent) || has_spare && opinion(run) == Opinion::Down
        }))
    }

    pub(crate) fn exceeds_tolerance(&self, region: &RegionName) -> bool {
        self.excess(region)
            .is_some_and(|it| it.verdict() == Verdict::Down)
    }

    /// The sites that see a region or a server exceed the policy's tolerance. `None` without a tolerance.
    pub fn excess_of(&self, target: &TargetName) -> Option<Tally> {
        match target.server {
            Some(address) => {
                self.server_excess(self.service.config().region(&target.region)?, address)
            }
            None => self.excess(&target.region),
        }
    }

    /// The sites that see a server exceed the policy's tolerance. `None` without a tolerance.
    pub(crate) fn server_excess(&self, region: &Region, address: IpAddr) -> Option<Tally> {
        let tolerance = self.service.config().policy.tolerance()?;
        let opinion = |run: &LoggedRun| Opinion::up_if(!tolerance.is_exceeded(run.recent));
        Some(self.address_tally_by(region, address, opinion))
    }
}
