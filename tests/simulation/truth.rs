//! What really happens in the simulated network, which no node can know: who reaches which region, whether a service works there,
//! and since when.

use std::collections::{BTreeMap, BTreeSet};

use quorate::core::NodeId;

use crate::simulation::cluster::NODES;
use crate::simulation::faults::Fault;
use crate::simulation::services::{FORGOTTEN, REGIONS, SERVICES, SimulatedService};

/// The ground truth at one time, with the part of the past that the invariants need. Times are in ms.
#[derive(Debug, Default)]
pub struct Truth {
    now: u64,
    /// The active faults.
    faults: BTreeSet<Fault>,
    /// The services that they stop, and in which region.
    stopped: BTreeSet<(&'static str, usize)>,
    /// When the last stall of replication began, and until when it has lasted.
    replication_stall: Option<(u64, u64)>,
    /// When a site last failed to reach a region.
    failed: BTreeMap<(NodeId, usize), u64>,
    /// When a service was last down in a region.
    down: BTreeMap<(&'static str, usize), u64>,
    /// Since when a site has been cut off from everything but the other nodes.
    blind: BTreeMap<NodeId, u64>,
    /// Since when a node has been without power.
    dead: BTreeMap<NodeId, u64>,
}

impl Truth {
    /// These faults are active from now on.
    pub fn set_faults(&mut self, faults: BTreeSet<Fault>) {
        if faults.contains(&Fault::ReplicationStalls)
            && !self.faults.contains(&Fault::ReplicationStalls)
        {
            self.replication_stall = Some((self.now, self.now));
        }
        self.stopped = down_services(&faults);
        self.faults = faults;
    }

    /// Moves the time to `now`.
    pub fn advance(&mut self, now: u64) {
        self.now = now;
        let faults = &self.faults;
        for service in &self.stopped {
            self.down.insert(*service, now);
        }
        if faults.contains(&Fault::ReplicationStalls)
            && let Some((_, until)) = &mut self.replication_stall
        {
            *until = now;
        }
        for node in 1..=NODES {
            track_since(
                &mut self.blind,
                node,
                faults.contains(&Fault::Blind(node)),
                now,
            );
            track_since(
                &mut self.dead,
                node,
                faults.contains(&Fault::PowerLoss(node)),
                now,
            );
            for region in 0..REGIONS.len() {
                let is_cut_off = |fault: &Fault| match fault {
                    Fault::RegionDown(down) => *down == region,
                    Fault::RegionPartlyDown(down, nodes) => {
                        *down == region && nodes.contains(&node)
                    }
                    _ => false,
                };
                if faults.iter().any(is_cut_off) {
                    self.failed.insert((node, region), now);
                }
            }
        }
    }

    /// Whether a probe of the service in this region could fail at this site at any time in the last `within` ms.
    pub fn has_failed_within(
        &self,
        node: NodeId,
        service: &str,
        region: usize,
        within: u64,
    ) -> bool {
        let down = self
            .down
            .iter()
            .filter(|((name, place), _)| (*name, *place) == (service, region));
        let failed = down
            .map(|(_, at)| at)
            .chain(self.failed.get(&(node, region)));
        failed.max().is_some_and(|at| self.now - at <= within)
    }

    pub fn has_fault(&self, is_meant: impl Fn(&Fault) -> bool) -> bool {
        self.faults.iter().any(is_meant)
    }

    pub fn replication_stall(&self) -> Option<(u64, u64)> {
        self.replication_stall
    }

    /// Whether a fault delays the log, even if a majority is connected.
    pub fn is_log_slow(&self) -> bool {
        self.has_fault(|fault| {
            matches!(
                fault,
                Fault::SlowDisk(..) | Fault::Latency | Fault::PacketLoss
            )
        })
    }

    /// Whether the service works in the region, and the network lets this site reach it.
    pub fn is_up(&self, node: NodeId, service: &str, region: usize) -> bool {
        !self.has_fault(|fault| match fault {
            Fault::RegionDown(down) => *down == region,
            Fault::RegionPartlyDown(down, nodes) => *down == region && nodes.contains(&node),
            _ => stops(fault, service, region),
        })
    }

    /// Whether a working node reaches so many others that they are a majority of the voters with it.
    pub fn has_connected_majority(&self, voters: &[NodeId]) -> bool {
        let is_working = |node: &NodeId| {
            !self.has_fault(|fault| match fault {
                Fault::PowerLoss(other) | Fault::Paused(other) | Fault::Blind(other) => {
                    other == node
                }
                _ => false,
            })
        };
        let is_cut = |a: NodeId, b: NodeId| {
            self.has_fault(|fault| match fault {
                Fault::Partition(side) => side.contains(&a) != side.contains(&b),
                Fault::OneWayPartition(from, to) => [(a, b), (b, a)].contains(&(*from, *to)),
                Fault::Chain => [(1, 3), (3, 1)].contains(&(a, b)),
                _ => false,
            })
        };
        let working: Vec<NodeId> = voters.iter().copied().filter(is_working).collect();
        let connected = |node: &NodeId| {
            working
                .iter()
                .filter(|other| *other == node || !is_cut(*node, **other))
                .count()
        };
        working
            .iter()
            .any(|node| connected(node) * 2 > voters.len())
    }

    /// For how long the site has been blind or its node without power, in ms.
    pub fn silent_for(&self, node: NodeId) -> u64 {
        let duration =
            |starts: &BTreeMap<NodeId, u64>| starts.get(&node).map_or(0, |since| self.now - since);
        duration(&self.blind).max(duration(&self.dead))
    }
}

/// The services that are down for every site, and in which region.
pub fn down_services(faults: &BTreeSet<Fault>) -> BTreeSet<(&'static str, usize)> {
    let all = SERVICES
        .iter()
        .flat_map(|service| (0..REGIONS.len()).map(|region| (service.name, region)));
    all.filter(|(service, region)| faults.iter().any(|fault| stops(fault, service, *region)))
        .collect()
}

/// Whether the fault stops the service itself in this region.
fn stops(fault: &Fault, service: &str, region: usize) -> bool {
    match fault {
        Fault::Forgotten => service == FORGOTTEN,
        Fault::DatabaseDown(regions) => {
            regions.contains(&region) && SimulatedService::named(service).needs_database
        }
        Fault::ServiceDown(name, down) => *name == service && *down == region,
        _ => false,
    }
}

/// Keeps the time since when a condition has been true without a break.
fn track_since(starts: &mut BTreeMap<NodeId, u64>, node: NodeId, is_true: bool, now: u64) {
    if is_true {
        starts.entry(node).or_insert(now);
    } else {
        starts.remove(&node);
    }
}
