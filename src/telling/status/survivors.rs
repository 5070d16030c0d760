//! Whether the nodes that are alive could carry out a failover, also without one of them.
//!
//! One of them must lead. It needs a majority of the voters that it reaches, enough sites among those that would see the active region
//! fail and see a standby up, and the right to write the records. Raft may elect any node that reaches a majority, so each of them must
//! either have all this, or be able to hand over to a node that has.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rules::{
    GateUnknown, NodeId, NodeObservations, Opinion, RegionName, ServiceName, ServiceState, Site,
    WriteAccess, is_more,
};

use crate::findings::advice::Advice;
use crate::state::ClusterState;
use crate::status::pointer::Pointer;

/// What the nodes lack for a failover, in the order in which they would need it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// No node reaches a majority of the voters.
    NoMajority,
    /// The other sites are silent or blind.
    TooFewSites {
        seeing: u32,
        sites: u32,
        needed: u32,
    },
    /// The failures of these sites do not count.
    Unnoticed {
        region: RegionName,
        sites: BTreeSet<Site>,
    },
    /// These sites do not see the first standby up.
    NoStandby {
        region: Option<RegionName>,
        sites: BTreeSet<Site>,
    },
    /// Too few sites can probe this region's database. With the reason of one that cannot.
    DatabaseUnprobed {
        region: RegionName,
        site: Site,
        why: String,
    },
    /// The standbys count as up, and fail too often to do so again after an election.
    ShakyStandby,
    /// Too few nodes listen for the provider's health checks of a service without records.
    NoPublicPort { listening: usize, voters: usize },
    /// The nodes have not checked their rights yet.
    Unchecked,
    /// With the reason of one node.
    CannotWrite(String),
}

impl Gap {
    pub(crate) fn describe(&self, service: &ServiceName) -> String {
        Pointer::append(self.pointer(service), self.reason())
    }

    pub(crate) fn pointer(&self, service: &ServiceName) -> Option<Pointer> {
        match self {
            Self::NoMajority => Some(Pointer::to(&Advice::MemberList)),
            Self::Unnoticed { .. }
            | Self::NoStandby {
                region: Some(_), ..
            }
            | Self::ShakyStandby => Some(Pointer::to(&Advice::Explain(service.clone()))),
            Self::CannotWrite(_) => Some(Pointer::to(&Advice::CheckRecords(service.clone()))),
            Self::NoPublicPort { .. } => Some(Pointer::to(&Advice::Drill(service.clone()))),
            Self::TooFewSites { .. }
            | Self::NoStandby { region: None, .. }
            | Self::DatabaseUnprobed { .. }
            | Self::Unchecked => None,
        }
    }

    pub(crate) fn reason(&self) -> String {
        let names = |sites: &BTreeSet<Site>| {
            let names: Vec<_> = sites.iter().map(Site::as_str).collect();
            names.join(" and ")
        };
        match self {
            Self::NoMajority => {
                "no majority is left, because another node is away, is cut off, or has a disk that hangs"
                    .to_owned()
            }
            Self::TooFewSites {
                seeing,
                sites,
                needed,
            } => {
                format!(
                    "only {seeing} of {sites} sites report probe results, and {needed} must agree"
                )
            }
            Self::Unnoticed { region, sites } => format!(
                "too few sites would notice an outage, because {} cannot probe {region} or never saw it pass",
                names(sites)
            ),
            Self::NoStandby { region: None, .. } => "no other region can take over".to_owned(),
            Self::NoStandby {
                region: Some(region),
                sites,
            } => format!(
                "too few sites see a standby up, because {region} is not up from {}",
                names(sites)
            ),
            Self::DatabaseUnprobed { region, site, why } => format!(
                "too few sites would notice a dead database in {region}, because `database_probe` does not count at {site}: {why}"
            ),
            Self::ShakyStandby => "the sites must see a standby pass `rise` checks in a row again, and it fails too often for that".to_owned(),
            Self::NoPublicPort { listening, voters } => format!(
                "only {listening} of {voters} nodes listen for the provider's health checks, with `public_http` under [node]"
            ),
            Self::Unchecked => {
                "the nodes have not checked yet that they can write the records".to_owned()
            }
            Self::CannotWrite(why) => format!(
                "no node can write {why}"
            ),
        }
    }

    /// Whether it is about one service's regions, so that no notice about a node explains it.
    pub(crate) fn is_about_regions(&self) -> bool {
        matches!(
            self,
            Self::Unnoticed { .. }
                | Self::NoStandby { .. }
                | Self::DatabaseUnprobed { .. }
                | Self::ShakyStandby
                | Self::NoPublicPort { .. }
        )
    }
}

/// Traffic would not move if this node died with the region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Risk {
    pub node: NodeId,
    pub site: Site,
    pub gap: Gap,
}

/// The voters that report, and what each could do for one service.
pub(super) struct Survivors<'a> {
    nodes: Vec<Survivor<'a>>,
    voters: usize,
    sites: u32,
    /// How many sites make a verdict.
    needed: u32,
    needs_public_ports: bool,
    active: &'a RegionName,
    standbys: &'a [&'a RegionName],
}

struct Survivor<'a> {
    id: NodeId,
    site: &'a Site,
    observations: &'a NodeObservations,
    /// The voters that would follow it.
    followers: BTreeSet<NodeId>,
    /// Whether it would report the active region down.
    would_notice: bool,
    /// The regions whose database it cannot probe, and why.
    database_troubles: BTreeMap<&'a RegionName, &'a str>,
    /// Its opinion on each standby.
    standbys: Vec<Opinion>,
    access: WriteAccess<'a>,
}

impl<'a> Survivor<'a> {
    /// Itself and its followers.
    fn group<'g>(&self, alive: &[&'g Survivor<'a>]) -> Vec<&'g Survivor<'a>> {
        let follows = |node: &&Self| self.followers.contains(&node.id);
        alive.iter().copied().filter(follows).collect()
    }
}

impl ClusterState {
    /// `standbys` are the regions that the rules would let take over.
    pub(super) fn survivors<'a>(
        &'a self,
        service: &'a ServiceState,
        active: &'a RegionName,
        standbys: &'a [&'a RegionName],
    ) -> Survivors<'a> {
        let mut nodes = vec![];
        for (id, site) in self.voters() {
            let Some(observations) = self.electorate().live_observations(*id) else {
                continue;
            };
            let runs = self.health(service).probe_runs(*id, active);
            let in_outage = runs.iter().map(|it| {
                // The database may outlive the rest of its region.
                if it.is_proven && it.run.is_some() && !it.probe.is_of_database() {
                    Opinion::Down
                } else {
                    Opinion::Unknown
                }
            });
            let in_outage = service
                .config()
                .region(active)
                .map(|it| service.opinion_on(it, in_outage));
            nodes.push(Survivor {
                id: *id,
                site,
                observations,
                followers: self.electorate().followers(*id),
                would_notice: in_outage == Some(Opinion::Down),
                database_troubles: standbys
                    .iter()
                    .copied()
                    .chain([active])
                    .filter_map(|region| {
                        Some((region, self.health(service).database_trouble(*id, region)?))
                    })
                    .collect(),
                standbys: standbys
                    .iter()
                    .map(|region| self.health(service).node_opinion(*id, region))
                    .collect(),
                access: self.access_for_failover(*id, service, standbys),
            });
        }
        let tally = self.health(service).tally(active);
        Survivors {
            nodes,
            voters: self.voters().len(),
            sites: tally.sites,
            needed: tally.needed,
            needs_public_ports: !service.config().has_records(),
            active,
            standbys,
        }
    }

    /// A leader that cannot read the standbys' tables cannot pass their gates.
    fn access_for_failover(
        &self,
        node: NodeId,
        service: &ServiceState,
        standbys: &[&RegionName],
    ) -> WriteAccess<'_> {
        let table_error = |region: &&RegionName| {
            if service.is_active(region) {
                return None;
            }
            let table = service.config().region(region)?.dynamodb.as_ref()?;
            let check = self.observations().get(&node)?.self_check.as_ref()?;
            check.zones.get(&table.place())?.as_deref()
        };
        let errors: Option<Vec<&str>> = standbys.iter().map(table_error).collect();
        match errors.as_deref() {
            Some([why, ..]) if service.config().policy.gate_unknown == GateUnknown::Hold => {
                WriteAccess::Refused(why)
            }
            _ => self.handover().write_access(node, service),
        }
    }

    /// A warning if so many sites are silent or blind that the rest cannot reach a verdict on the region.
    pub fn too_few_sites_warning(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> Option<String> {
        let survivors = self.survivors(service, region, &[]);
        let gap = survivors.too_few_sites(&survivors.nodes.iter().collect::<Vec<_>>())?;
        Some(gap.describe(&service.config().name))
    }
}

impl Survivors<'_> {
    /// The nodes that must not die with the region.
    pub(super) fn risks(mut self, state: &ClusterState, service: &ServiceState) -> Vec<Risk> {
        let risks = self.gaps_without_each();
        if !risks.is_empty() {
            return risks;
        }

        // The node that dies may be the leader.
        let mut has_forgotten = false;
        for node in &mut self.nodes {
            for (opinion, region) in node.standbys.iter_mut().zip(self.standbys) {
                let formed_again = state
                    .health(service)
                    .opinion_after_election(node.id, region);
                has_forgotten |= std::mem::replace(opinion, formed_again) != formed_again;
            }
        }
        if !has_forgotten {
            return vec![];
        }
        let mut risks = self.gaps_without_each();
        for risk in &mut risks {
            risk.gap = Gap::ShakyStandby;
        }
        risks
    }

    fn gaps_without_each(&self) -> Vec<Risk> {
        let risk = |node: &Survivor<'_>| {
            Some(Risk {
                node: node.id,
                site: node.site.clone(),
                gap: self.gap_without(Some(node.id))?,
            })
        };
        self.nodes.iter().filter_map(risk).collect()
    }

    /// What the worst leader among the other nodes would lack after its handovers; `None` if none would lack anything.
    pub(super) fn gap_without(&self, dead: Option<NodeId>) -> Option<Gap> {
        let alive: Vec<_> = self
            .nodes
            .iter()
            .filter(|node| Some(node.id) != dead)
            .collect();
        // Reports are all that the state knows of the nodes, so these words are the true ones while few of them report.
        if dead.is_none()
            && let Some(gap) = self.too_few_sites(&alive)
        {
            return Some(gap);
        }
        // Leaders with the same followers can hand over to each other, so one stands for all.
        let mut leaders = alive.clone();
        leaders.retain(|leader| leader.group(&alive).len() * 2 > self.voters);
        leaders.dedup_by_key(|leader| &leader.followers);
        if leaders.is_empty() {
            return Some(Gap::NoMajority);
        }
        let gaps = leaders.iter().filter_map(|it| self.gap_under(it, &alive));
        gaps.min().or_else(|| self.gap_of_ports(&alive))
    }

    /// The provider follows a service without records only if most nodes answer its health checks.
    fn gap_of_ports(&self, alive: &[&Survivor<'_>]) -> Option<Gap> {
        let listening = alive
            .iter()
            .filter(|node| has_public_port(node.observations))
            .count();
        (self.needs_public_ports && listening * 2 <= self.voters).then_some(Gap::NoPublicPort {
            listening,
            voters: self.voters,
        })
    }

    /// The smallest gap that handovers can leave, if `leader` is elected.
    fn gap_under(&self, leader: &Survivor<'_>, alive: &[&Survivor<'_>]) -> Option<Gap> {
        let group = leader.group(alive);
        let mut smallest = self
            .gap_of_group(&group)
            .or_else(|| self.gap_of_writers(leader, &group, alive))?;
        for node in group {
            if is_more(&node.followers, &leader.followers) {
                smallest = smallest.max(self.gap_under(node, alive)?);
            }
        }
        Some(smallest)
    }

    /// `None` if a node of the leader's group can write, and would hear enough sites as leader.
    fn gap_of_writers(
        &self,
        leader: &Survivor<'_>,
        group: &[&Survivor<'_>],
        alive: &[&Survivor<'_>],
    ) -> Option<Gap> {
        let mut smallest = None;
        for node in group {
            let gap = match node.access {
                WriteAccess::Granted if node.followers == leader.followers => return None,
                WriteAccess::Granted => self.gap_of_group(&node.group(alive))?,
                WriteAccess::Unchecked => Gap::Unchecked,
                WriteAccess::Refused(why) => Gap::CannotWrite(why.to_owned()),
            };
            smallest = smallest.max(Some(gap));
        }
        smallest
    }

    /// What a leader and its followers lack for the decision.
    fn gap_of_group(&self, group: &[&Survivor<'_>]) -> Option<Gap> {
        if group.len() * 2 <= self.voters {
            return Some(Gap::NoMajority);
        }
        if let Some(gap) = self.too_few_sites(group) {
            return Some(gap);
        }

        let noticing = sites(group, |node| node.would_notice);
        if !self.are_enough(&noticing) {
            return Some(Gap::Unnoticed {
                region: self.active.clone(),
                sites: other_sites(group, &noticing),
            });
        }

        let seeing_up: Vec<_> = (0..self.standbys.len())
            .map(|standby| sites_that_see_up(group, standby))
            .collect();
        let has_standby = seeing_up.iter().any(|sites| self.are_enough(sites));
        if has_standby {
            return self.unprobed_database(group);
        }
        Some(Gap::NoStandby {
            region: self.standbys.first().copied().cloned(),
            sites: seeing_up
                .first()
                .map(|up| other_sites(group, up))
                .unwrap_or_default(),
        })
    }

    fn unprobed_database(&self, group: &[&Survivor<'_>]) -> Option<Gap> {
        for node in group {
            for (region, why) in &node.database_troubles {
                let probing = sites(group, |other| !other.database_troubles.contains_key(region));
                if !self.are_enough(&probing) && !probing.contains(node.site) {
                    return Some(Gap::DatabaseUnprobed {
                        region: (*region).clone(),
                        site: node.site.clone(),
                        why: (*why).to_owned(),
                    });
                }
            }
        }
        None
    }

    fn too_few_sites(&self, group: &[&Survivor<'_>]) -> Option<Gap> {
        let seeing = sites(group, |node| node.observations.sees());
        (!self.are_enough(&seeing)).then(|| Gap::TooFewSites {
            seeing: u32::try_from(seeing.len()).unwrap_or(u32::MAX),
            sites: self.sites,
            needed: self.needed,
        })
    }

    fn are_enough(&self, sites: &BTreeSet<&Site>) -> bool {
        sites.len() >= self.needed as usize
    }
}

pub(super) fn has_public_port(node: &NodeObservations) -> bool {
    node.self_check
        .as_ref()
        .is_none_or(|check| !check.lacks_public_port)
}

/// The sites that have such a node.
fn sites<'a>(
    group: &[&Survivor<'a>],
    is_such: impl Fn(&Survivor<'a>) -> bool,
) -> BTreeSet<&'a Site> {
    group
        .iter()
        .filter(|node| is_such(node))
        .map(|node| node.site)
        .collect()
}

fn other_sites(group: &[&Survivor<'_>], these: &BTreeSet<&Site>) -> BTreeSet<Site> {
    let others = sites(group, |node| !these.contains(node.site));
    others.into_iter().cloned().collect()
}

fn sites_that_see_up<'a>(group: &[&Survivor<'a>], standby: usize) -> BTreeSet<&'a Site> {
    let mut by_site: BTreeMap<&Site, Vec<Opinion>> = BTreeMap::new();
    for node in group {
        by_site
            .entry(node.site)
            .or_default()
            .push(node.standbys[standby]);
    }
    by_site.retain(|_, opinions| Opinion::from_nodes(opinions.iter().copied()) == Opinion::Up);
    by_site.into_keys().collect()
}
