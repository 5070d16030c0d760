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

use crate::decision::cause::Cause;
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::sentence::Sentence;
use crate::health::lapses::{Recent, Tolerance};
use crate::health::opinion::{LoggedRun, Opinion};
use crate::health::verdict::{Tally, Verdict};
use crate::model::names::{EndpointId, RegionName, Site};
use crate::model::service::{Policy, Probe, Region};
use crate::state::{ServiceState, State};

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
    pub(crate) fn counted_tolerance(&self) -> Tolerance {
        self.tolerance().unwrap_or(Tolerance::USUAL)
    }
}

impl ServiceState {
    fn is_probe_of_absent(&self, region: &RegionName, probe: &Probe) -> bool {
        let absent = self.absent_servers();
        let is_absent = |region: &Region| {
            region
                .address_of(probe)
                .is_some_and(|it| region.spared(&absent).contains(&it))
        };
        !absent.is_empty() && self.config().region(region).is_some_and(is_absent)
    }
}

impl State {
    /// Why a region that is not down is degraded.
    pub fn degradation(&self, service: &ServiceState, region: &Region) -> Option<Degradation> {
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
            .filter(|(_, (probe, _))| !service.is_probe_of_absent(&region.name, probe))
            .find_map(|(i, (probe, id))| {
                let is_spared = |run: &LoggedRun| !probe.is_of_database() && is_spared(run);
                let troubled = || {
                    let runs = self.counted_runs(service, *id);
                    runs.filter(|(_, run)| policy.is_degraded(run.recent) || is_spared(run))
                };
                let (_, worst) = troubled().max_by_key(|(_, run)| run.recent.bad)?;
                let seeing = troubled()
                    .map(|(site, _)| site)
                    .collect::<BTreeSet<_>>()
                    .len();
                let sites = self.sites().len();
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
    pub(crate) fn has_recovered(&self, service: &ServiceState, region: &RegionName) -> bool {
        let harmless = service.config().policy.counted_tolerance().harmless();
        service.probes(region).all(|(probe, id)| {
            if probe.is_of_database() && self.counted_runs(service, *id).next().is_none()
                || service.is_probe_of_absent(region, probe)
            {
                return true;
            }
            let good = self.counted_runs(service, *id).filter(|(_, run)| {
                run.opinion == Opinion::Up && u32::from(run.recent.lapses) <= harmless
            });
            good.map(|(site, _)| site).collect::<BTreeSet<_>>().len() * 2 > self.sites().len()
        })
    }

    /// The fresh runs of an endpoint, from the sites at which its failures count.
    pub(crate) fn counted_runs<'a>(
        &'a self,
        service: &'a ServiceState,
        id: EndpointId,
    ) -> impl Iterator<Item = (&'a Site, &'a LoggedRun)> {
        let endpoint = self.endpoints.get(&id);
        self.voters.iter().filter_map(move |(node, site)| {
            let (endpoint, observations) = (endpoint?, self.current_observations(*node)?);
            let run = observations.runs.get(&id)?;
            (self.is_fresh(observations, service, &endpoint.probe) && endpoint.counts_at(site))
                .then_some((site, run))
        })
    }

    /// Counts as down the sites for which more probes are `bad` than the region can spare.
    fn tally_bad(
        &self,
        service: &ServiceState,
        region: &RegionName,
        is_bad: impl Fn(&LoggedRun) -> bool + Copy,
    ) -> Tally {
        let opinion = move |run: &LoggedRun| Opinion::up_if(!is_bad(run));
        self.tally_nodes(service.config().policy.quorum, |node| {
            self.opinion_of(node, service, region, opinion)
        })
    }

    /// The sites that see a region exceed the policy's tolerance. `None` without a tolerance.
    pub(crate) fn excess(&self, service: &ServiceState, region: &RegionName) -> Option<Tally> {
        self.excess_by(service, region, |run| run.opinion)
    }

    fn excess_by(
        &self,
        service: &ServiceState,
        region: &RegionName,
        opinion: fn(&LoggedRun) -> Opinion,
    ) -> Option<Tally> {
        let tolerance = service.config().policy.tolerance()?;
        let has_spare = service.config().region(region)?.has_spares();
        // A probe that is down has used up what `need` spares.
        Some(self.tally_bad(service, region, |run| {
            tolerance.is_exceeded(run.recent) || has_spare && opinion(run) == Opinion::Down
        }))
    }

    pub(crate) fn exceeds_tolerance(&self, service: &ServiceState, region: &RegionName) -> bool {
        self.excess(service, region)
            .is_some_and(|it| it.verdict() == Verdict::Down)
    }

    /// Whether a region that is down passes its latest checks, but still exceeds the tolerance.
    /// It may never get `rise` passes in a row, so `active-down` could wait for its recovery for ever.
    pub(crate) fn returns_degraded(&self, service: &ServiceState, region: &RegionName) -> bool {
        if !self.places_targets() {
            return false;
        }
        let Some(excess) = self.excess_by(service, region, LoggedRun::latest) else {
            return false;
        };
        excess.verdict() == Verdict::Down
            && self.latest_results(service, region).verdict() == Verdict::Up
    }

    /// The rule `active-degraded`.
    pub(crate) fn active_degraded(&self, service: &ServiceState, cause: &Cause) -> RuleResult {
        let Some(active) = cause.leaving().or(service.primary()) else {
            return RuleResult::new(Rule::ActiveDegraded, false, Sentence::NotAdopted);
        };
        match self.excess(service, active) {
            Some(tally) => RuleResult::new(
                Rule::ActiveDegraded,
                tally.verdict() == Verdict::Down,
                Sentence::SitesDegraded(active.clone(), tally),
            ),
            None => RuleResult::new(Rule::ActiveDegraded, false, Sentence::NoTolerance),
        }
    }

    /// The rule `candidate-clean`, if it applies.
    pub(crate) fn candidate_clean(
        &self,
        service: &ServiceState,
        to: &Region,
        cause: &Cause,
    ) -> Option<RuleResult> {
        let refuse = |detail| RuleResult::new(Rule::CandidateClean, false, detail);
        if let Some(why) = self.lack_of_servers(service, to, cause) {
            return Some(refuse(why));
        }
        let is_optional = cause.waits_for_clean();
        let name = || to.name.clone();

        let Some(tolerance) = service.config().policy.tolerance() else {
            let is_held = is_optional
                && self
                    .degradation(service, to)
                    .is_some_and(|it| it.bad.is_some() && it.address.is_none());
            return is_held.then(|| refuse(Sentence::Degraded(name())));
        };
        match cause {
            _ if is_optional => {
                let is_bad =
                    |run: &LoggedRun| run.opinion != Opinion::Up || !tolerance.is_clean(run.recent);
                let tally = if self.joins_in_part(service, &to.name, cause) {
                    self.tally_without(service, to, &service.addresses_not_up(&to.name), |run| {
                        Opinion::up_if(!is_bad(run))
                    })
                } else {
                    self.tally_bad(service, &to.name, is_bad)
                };
                let is_clean = tally.verdict() == Verdict::Up;
                Some(RuleResult::new(
                    Rule::CandidateClean,
                    is_clean,
                    Sentence::SitesClean(name(), tally),
                ))
            }
            Cause::Failover => {
                let unreliable =
                    self.tally_bad(service, &to.name, |run| tolerance.is_unreliable(run.recent));
                let is_held = unreliable.down * 2 > unreliable.sites
                    && !self.is_wholly_dead(service, tolerance);
                is_held.then(|| refuse(Sentence::Unreliable(name(), tolerance.among)))
            }
            // The policy would undo such a switch at once.
            Cause::Manual { .. } if service.primary() != Some(&to.name) => {
                let tally = self.excess(service, &to.name)?;
                let is_held = tally.verdict() == Verdict::Down && service.is_live(&to.name);
                is_held.then(|| refuse(Sentence::SitesDegraded(name(), tally)))
            }
            _ => None,
        }
    }

    /// Whether a quorum has seen no good check of the active region in a whole window.
    fn is_wholly_dead(&self, service: &ServiceState, tolerance: Tolerance) -> bool {
        service.primary().is_some_and(|active| {
            let tally = self.tally_bad(service, active, |run| {
                u32::from(run.recent.bad) >= tolerance.among
            });
            tally.verdict() == Verdict::Down
        })
    }
}
