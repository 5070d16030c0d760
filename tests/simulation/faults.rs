//! The faults that a run can have.

use std::{collections::BTreeSet, fmt};

use quorate::core::NodeId;

use crate::simulation::nameservers::NameserverFault;
use crate::simulation::services::REGIONS;
use crate::simulation::world::ProviderFault;

/// A fault that lasts for some time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// These nodes and the others cannot reach each other.
    Partition(BTreeSet<NodeId>),
    /// Messages from the first node do not reach the second.
    OneWayPartition(NodeId, NodeId),
    /// Nodes 1 and 3 cannot reach each other. Node 2 reaches both.
    Chain,
    /// The node that leads when the fault begins is cut off from all others.
    LeaderCutOff,
    /// All messages from and to this node wait until the fault ends.
    Paused(NodeId),
    /// Links between nodes fail at random.
    PacketLoss,
    /// Messages between nodes take up to 400 ms.
    Latency,
    /// The node has no power. Everything that it had not synced is lost.
    PowerLoss(NodeId),
    /// The node that leads when the fault begins has no power.
    LeaderPowerLoss,
    /// Every sync of the node's disk takes this many ms.
    SlowDisk(NodeId, u64),
    /// The node's wall clock is wrong by this many ms.
    WrongClock(NodeId, i64),
    /// The site reaches neither its controls nor any region.
    Blind(NodeId),
    /// No site reaches the region.
    RegionDown(usize),
    /// These sites do not reach the region.
    RegionPartlyDown(usize, BTreeSet<NodeId>),
    /// The database that several services share is down in these regions.
    DatabaseDown(BTreeSet<usize>),
    /// People forget a service, which goes down everywhere for good.
    Forgotten,
    /// One service is down in a region.
    ServiceDown(&'static str, usize),
    /// The table's replica receives nothing.
    ReplicationStalls,
    /// This DNS provider misbehaves.
    Provider(&'static str, ProviderFault),
    /// The nameservers of this provider misbehave.
    Nameservers(&'static str, NameserverFault),
    /// The DNS providers refuse the node's key.
    WrongKey(NodeId),
    /// They refuse the key of the node that leads when the fault begins.
    LeaderWrongKey,
}

/// Everything that 200 seeds must cover: the kinds of faults, and events that need several of them.
pub const KINDS: &[&str] = &[
    "one node cut off",
    "partition",
    "one-way partition",
    "chain",
    "leader cut off",
    "paused node",
    "packet loss",
    "latency",
    "power loss",
    "power loss of the leader",
    "slow disk",
    "wrong clock",
    "blind site",
    "region down",
    "region partly down",
    "database down",
    "forgotten service",
    "slow provider",
    "provider delays writes",
    "provider without answers",
    "provider answers 429",
    "provider answers 500",
    "provider down",
    "provider refuses writes",
    "nameserver lags",
    "nameserver is silent",
    "slow publication",
    "service down",
    "replication stalls",
    "wrong key of the leader",
    "typing error in probes",
    "forgotten name",
    "wrong address",
    "lower fall",
    "region removed",
    "other TTL",
    "decision: failover",
    "decision: failback",
    "decision: rollout",
    "decision: take-back",
    "decision: practice",
    "decision: withdraw",
    "decision: outside",
    "decision: restore",
    "switch aborted",
    "rollout paused",
    "rollout resumed",
    "rollout aborted",
    "service frozen",
    "cluster frozen",
    "notice: stuck",
    "notice: blocked",
    "notice: drift",
    "second address added",
    "record reset",
    "fence deleted",
    "member added",
    "member promoted",
    "member removed",
    "version held off",
    "version taken",
    "notice: version",
    "snapshot installed",
];

/// What the seeds with sets of regions must cover.
pub const KINDS_WITH_SETS: &[&str] = &[
    "region drained",
    "region drained for a time",
    "region undrained",
    "decision: leave",
    "decision: join",
    "decision: drain",
    "decision: rollout",
    "decision: withdraw",
];

impl Fault {
    /// The kind of fault, one of [`KINDS`].
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Partition(side) if side.len() == 1 => "one node cut off",
            Self::Partition(_) => "partition",
            Self::OneWayPartition(..) => "one-way partition",
            Self::Chain => "chain",
            Self::LeaderCutOff => "leader cut off",
            Self::Paused(_) => "paused node",
            Self::PacketLoss => "packet loss",
            Self::Latency => "latency",
            Self::PowerLoss(_) => "power loss",
            Self::LeaderPowerLoss => "power loss of the leader",
            Self::SlowDisk(..) => "slow disk",
            Self::WrongClock(..) => "wrong clock",
            Self::Blind(_) => "blind site",
            Self::RegionDown(_) => "region down",
            Self::RegionPartlyDown(..) => "region partly down",
            Self::DatabaseDown(_) => "database down",
            Self::Forgotten => "forgotten service",
            Self::ServiceDown(..) => "service down",
            Self::ReplicationStalls => "replication stalls",
            Self::Provider(_, fault) => fault.kind(),
            Self::Nameservers(_, fault) => fault.kind(),
            Self::WrongKey(_) | Self::LeaderWrongKey => "wrong key of the leader",
        }
    }
}

/// For the trace of a run.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |nodes: &BTreeSet<NodeId>| {
            nodes
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(", ")
        };
        match self {
            Self::Partition(side) => write!(
                f,
                "nodes {} and the others cannot reach each other",
                list(side)
            ),
            Self::OneWayPartition(from, to) => {
                write!(f, "messages from node {from} do not reach node {to}")
            }
            Self::Chain => f.write_str("nodes 1 and 3 cannot reach each other"),
            Self::Paused(node) => write!(f, "messages from and to node {node} wait"),
            Self::PowerLoss(node) => write!(f, "node {node} has no power"),
            Self::SlowDisk(node, ms) => write!(f, "each sync of node {node} takes {ms} ms"),
            Self::WrongClock(node, ms) => write!(
                f,
                "the wall clock of node {node} is wrong by {} s",
                ms / 1000
            ),
            Self::Blind(node) => write!(f, "node {node} reaches no control and no region"),
            Self::RegionDown(region) => write!(f, "no site reaches region {}", REGIONS[*region]),
            Self::RegionPartlyDown(region, nodes) => {
                write!(
                    f,
                    "nodes {} do not reach region {}",
                    list(nodes),
                    REGIONS[*region]
                )
            }
            Self::DatabaseDown(regions) => {
                let names = regions
                    .iter()
                    .map(|region| REGIONS[*region])
                    .collect::<Vec<_>>()
                    .join(" and ");
                write!(f, "the shared database is down in {names}")
            }
            Self::WrongKey(node) => write!(f, "the DNS providers refuse the key of node {node}"),
            Self::ServiceDown(service, region) => {
                write!(f, "{service} is down in {}", REGIONS[*region])
            }
            Self::Provider(provider, fault) => write!(f, "{} ({provider})", fault.kind()),
            Self::Nameservers(provider, fault) => write!(f, "{fault:?} ({provider})"),
            Self::LeaderWrongKey
            | Self::LeaderCutOff
            | Self::PacketLoss
            | Self::Latency
            | Self::Forgotten
            | Self::LeaderPowerLoss
            | Self::ReplicationStalls => f.write_str(self.kind()),
        }
    }
}
