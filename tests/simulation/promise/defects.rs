//! What may be wrong, unnoticed by anybody, on the day on which the active region dies.

use std::collections::{BTreeMap, BTreeSet};

use quorate::core::{Epoch, NodeId, RecordType, RecordValue, RrSet};
use quorate::providers::FenceReading;

use super::stage::{NODES, Stage};
use crate::simulation::cluster::{control_ip, node_ip, region_ip};
use crate::simulation::operator::Order;
use crate::simulation::random::Random;
use crate::simulation::services::{REGIONS, SECOND_ADDRESS, SimulatedService};
use crate::simulation::world::ProviderFault;

/// A defect of one service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceDefect {
    FirstStandbyIsDead,
    AllStandbysAreDead,
    StandbysShutOutOneNode,
    StandbysShutOutTwoNodes,
    /// From the first day, so the probe has never passed there.
    ActiveRegionShutsOutOneNode,
    OneKeyLostItsRight,
    TwoKeysLostTheirRight,
    AllKeysLostTheirRight,
    Frozen,
    ForeignValues,
    FenceIsAhead,
}

/// A defect of the cluster, and so of all its services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClusterDefect {
    OneNodeIsDead,
    OneSiteIsBlind,
    TwoSitesAreBlind,
    AllControlsAreBlocked,
    TwoNodesCannotTalk,
    OneKeyIsWrong,
    TwoKeysAreWrong,
    /// Only the services with a record there have this one.
    ProviderIsDown,
}

/// The provider of [`ClusterDefect::ProviderIsDown`].
const DOWN: &str = "b";

impl ServiceDefect {
    pub const ALL: [Self; 11] = [
        Self::FirstStandbyIsDead,
        Self::AllStandbysAreDead,
        Self::StandbysShutOutOneNode,
        Self::StandbysShutOutTwoNodes,
        Self::ActiveRegionShutsOutOneNode,
        Self::OneKeyLostItsRight,
        Self::TwoKeysLostTheirRight,
        Self::AllKeysLostTheirRight,
        Self::Frozen,
        Self::ForeignValues,
        Self::FenceIsAhead,
    ];

    pub fn is_there_from_the_start(self) -> bool {
        self == Self::ActiveRegionShutsOutOneNode
    }

    /// Whether the leader may have to hand over first.
    pub fn may_need_handover(self) -> bool {
        matches!(self, Self::OneKeyLostItsRight | Self::TwoKeysLostTheirRight)
    }

    pub fn shuts_out_one_node(self) -> bool {
        matches!(
            self,
            Self::StandbysShutOutOneNode | Self::ActiveRegionShutsOutOneNode
        )
    }

    pub fn begin(self, stage: &mut Stage<'_>, service: &SimulatedService, random: &mut Random) {
        let name = service.name;
        let world = stage.cluster.world.clone();
        let shut_out = |nodes: BTreeSet<NodeId>, regions: std::ops::Range<usize>| {
            for (node, region) in nodes
                .iter()
                .flat_map(|node| regions.clone().map(move |it| (node, it)))
            {
                world.unlist(node_ip(*node), name, region);
            }
        };
        let revoke = |nodes: BTreeSet<NodeId>| {
            for node in nodes {
                world.revoke_right(node, name);
            }
        };
        match self {
            Self::FirstStandbyIsDead => stage.take_down(name, 1..2),
            Self::AllStandbysAreDead => stage.take_down(name, 1..service.regions),
            Self::StandbysShutOutOneNode => shut_out(some_nodes(random, 1), 1..service.regions),
            Self::StandbysShutOutTwoNodes => shut_out(some_nodes(random, 2), 1..service.regions),
            Self::ActiveRegionShutsOutOneNode => shut_out(some_nodes(random, 1), 0..1),
            Self::OneKeyLostItsRight => revoke(some_nodes(random, 1)),
            Self::TwoKeysLostTheirRight => revoke(some_nodes(random, 2)),
            Self::AllKeysLostTheirRight => revoke(some_nodes(random, 3)),
            Self::Frozen => {
                for node in NODES {
                    stage.cluster.order(node, Order::Freeze(Some(name)));
                }
            }
            Self::ForeignValues => {
                let values = [RecordValue::parse(RecordType::A, SECOND_ADDRESS).unwrap()].into();
                world.overwrite(
                    &stage.service(name).config().records[0],
                    RrSet { ttl: 30, values },
                );
            }
            Self::FenceIsAhead => {
                let record = &stage.service(name).config().records[0];
                let mut reading = world.read(record);
                if let FenceReading::Present(fence) = &mut reading.fence {
                    fence.epoch = Epoch(fence.epoch.0 + 5);
                }
                world.write_late(record, reading);
            }
        }
    }
}

impl ClusterDefect {
    pub const ALL: [Self; 8] = [
        Self::OneNodeIsDead,
        Self::OneSiteIsBlind,
        Self::TwoSitesAreBlind,
        Self::AllControlsAreBlocked,
        Self::TwoNodesCannotTalk,
        Self::OneKeyIsWrong,
        Self::TwoKeysAreWrong,
        Self::ProviderIsDown,
    ];

    pub fn concerns(self, service: &SimulatedService) -> bool {
        self != Self::ProviderIsDown || service.providers.contains(&DOWN)
    }

    /// As [`ServiceDefect::may_need_handover`].
    pub fn may_need_handover(self) -> bool {
        matches!(self, Self::OneKeyIsWrong | Self::TwoKeysAreWrong)
    }

    pub fn begin(self, stage: &mut Stage<'_>, random: &mut Random) {
        let controls = || (0..2).map(control_ip);
        let outside = || controls().chain((0..REGIONS.len()).map(region_ip));
        let world = stage.cluster.world.clone();
        match self {
            Self::OneNodeIsDead => stage.kill(*random.pick(&NODES)),
            Self::OneSiteIsBlind => stage.cut(&some_nodes(random, 1), outside()),
            Self::TwoSitesAreBlind => stage.cut(&some_nodes(random, 2), outside()),
            Self::AllControlsAreBlocked => stage.cut(&NODES.into(), controls()),
            Self::TwoNodesCannotTalk => {
                let mut pair = some_nodes(random, 2);
                let other = pair.pop_first().map(node_ip);
                stage.cut(&pair, other.into_iter());
            }
            Self::OneKeyIsWrong => {
                world.set_provider_faults(BTreeMap::new(), some_nodes(random, 1))
            }
            Self::TwoKeysAreWrong => {
                world.set_provider_faults(BTreeMap::new(), some_nodes(random, 2))
            }
            Self::ProviderIsDown => {
                world.set_provider_faults([(DOWN, ProviderFault::Down)].into(), BTreeSet::new())
            }
        }
    }
}

fn some_nodes(random: &mut Random, count: usize) -> BTreeSet<NodeId> {
    let first = random.below(NODES.len());
    NODES.into_iter().cycle().skip(first).take(count).collect()
}
