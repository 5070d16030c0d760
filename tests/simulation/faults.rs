//! The faults of a run and the operator's orders, with their times. The seed determines all of them before the run begins.

use std::{collections::BTreeSet, fmt};

use quorate::core::NodeId;

use crate::simulation::cluster::{FORGOTTEN, NODES, Order, REGIONS, SERVICES, ServiceFile};
use crate::simulation::random::Random;
use crate::simulation::world::{OutsideChange, ProviderFault};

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
    /// The DNS provider misbehaves.
    Provider(ProviderFault),
    /// The DNS providers refuse the node's key.
    WrongKey(NodeId),
    /// They refuse the key of the node that leads when the fault begins.
    LeaderWrongKey,
}

/// Everything that 200 seeds must cover: the kinds of faults, and events that need several of them.
pub const KINDS: [&str; 34] = [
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
    "wrong key of the leader",
    "typing error in probes",
    "forgotten name",
    "wrong address",
    "lower fall",
    "automatic failback",
    "record reset",
    "fence deleted",
    "member added",
    "member promoted",
    "member removed",
    "snapshot installed",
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
            Self::Provider(ProviderFault::Slow) => "slow provider",
            Self::Provider(ProviderFault::DelayedWrites) => "provider delays writes",
            Self::Provider(ProviderFault::NoAnswers) => "provider without answers",
            Self::Provider(ProviderFault::TooManyRequests) => "provider answers 429",
            Self::Provider(ProviderFault::ServerErrors) => "provider answers 500",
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
            Self::LeaderWrongKey
            | Self::LeaderCutOff
            | Self::PacketLoss
            | Self::Latency
            | Self::Forgotten
            | Self::LeaderPowerLoss
            | Self::Provider(_) => f.write_str(self.kind()),
        }
    }
}

/// An event of a run. A fault has a number, by which it ends.
#[derive(Debug, Clone)]
pub enum Event {
    FaultBegins(usize, Fault),
    FaultEnds(usize),
    /// The operator sends an order to a node.
    Order(NodeId, Order),
    /// Somebody changes the record of a service without Quorate.
    Outside(&'static str, OutsideChange),
}

#[derive(Default)]
struct Schedule {
    events: Vec<(u64, Event)>,
    faults: usize,
}

impl Schedule {
    fn add_fault(&mut self, from: u64, until: u64, fault: Fault) {
        self.events
            .push((from, Event::FaultBegins(self.faults, fault)));
        self.events.push((until, Event::FaultEnds(self.faults)));
        self.faults += 1;
    }

    fn add_order(&mut self, at: u64, node: NodeId, order: Order) {
        self.events.push((at, Event::Order(node, order)));
    }
}

/// The events of a run in order of time, in ms since the first fault may begin.
pub fn schedule(random: &mut Random, span: u64) -> Vec<(u64, Event)> {
    let mut schedule = Schedule::default();
    let mut at = 0;
    while at < span {
        at += random.between(500, 4_500);
        if random.one_in(4) {
            let first = order(random);
            if let Order::Switch { service, .. } = &first
                && random.one_in(2)
            {
                let second = order_after_switch(random, service);
                schedule.add_order(
                    at + random.between(300, 5_000),
                    random.between(1, 4),
                    second,
                );
            }
            schedule.add_order(at, random.between(1, 4), first);
            continue;
        }
        let (fault, duration) = fault(random);
        schedule.add_fault(at, (at + duration).min(span), fault);
    }
    if random.one_in(2) {
        add_outdated_vote(random, span, &mut schedule);
    }
    if random.one_in(3) {
        // Long enough that the other nodes purge the entries that this node lacks, so that it needs a snapshot.
        let power_loss = Fault::PowerLoss(node(random));
        let from = random.between(0, span / 2);
        schedule.add_fault(from, from + random.between(25_000, span / 2), power_loss);
    }
    if random.one_in(3) {
        // A new member becomes a voter, and another may be removed.
        let new = random.between(4, NODES + 1);
        let from = random.between(0, span / 2);
        schedule.add_order(from, 1, Order::Add(new));
        schedule.add_order(from + 6_000, 2, Order::Promote(new));
        if random.one_in(2) {
            schedule.add_order(from + 20_000, 3, Order::Remove(random.between(1, 4)));
        }
    }
    add_mistakes(random, span, &mut schedule);
    add_long_outage(random, span, &mut schedule);
    schedule.events.sort_by_key(|(at, _)| *at);
    schedule.events
}

/// People make mistakes with service files and records, and correct the files later.
fn add_mistakes(random: &mut Random, span: u64, schedule: &mut Schedule) {
    let mut mistyped = BTreeSet::new();
    for file in [
        ServiceFile::TypingError,
        ServiceFile::TypingError,
        ServiceFile::WrongAddress,
        ServiceFile::LowerFall,
    ] {
        if random.one_in(2) {
            let (service, at) = (service(random), random.between(0, span / 2));
            let mistake = (at, node(random), file);
            let correction = (
                at + random.between(3_000, span / 2),
                node(random),
                ServiceFile::Correct,
            );
            // If address and probe change together and the probe fails, nobody can know that the region is up.
            if file == ServiceFile::WrongAddress && mistyped.contains(service) {
                continue;
            }
            if file == ServiceFile::TypingError {
                mistyped.insert(service);
            }
            for (at, node, file) in [mistake, correction] {
                schedule.add_order(at, node, Order::Apply(service, file));
            }
        }
    }
    if random.one_in(4) {
        let order = Order::Apply(service(random), ServiceFile::ForgottenName);
        schedule.add_order(random.between(0, span), node(random), order);
    }
    for change in [
        OutsideChange::DeleteFence,
        OutsideChange::Reset(0),
        OutsideChange::Reset(1),
    ] {
        if random.one_in(2) {
            let event = Event::Outside(service(random), change);
            schedule.events.push((random.between(0, span), event));
        }
    }
    if random.one_in(4) {
        // Terraform runs again and again, and sets the record back each time.
        let (service, change) = (service(random), OutsideChange::Reset(region(random)));
        let (mut at, interval) = (random.between(0, span / 2), random.between(6_000, 25_000));
        while at < span {
            schedule.events.push((at, Event::Outside(service, change)));
            at += interval;
        }
    }
    if random.one_in(2) {
        schedule.events.push((
            random.between(0, span),
            Event::FaultBegins(usize::MAX - 1, Fault::Forgotten),
        ));
    }
}

/// A region is down for long. Meanwhile Terraform may reset a record to it, or the leader may have a wrong key.
fn add_long_outage(random: &mut Random, span: u64, schedule: &mut Schedule) {
    let region = region(random);
    let down = random.between(5_000, span / 2);
    let until = down + random.between(span / 3, span / 2);
    match random.between(0, 5) {
        0 => return,
        1 => schedule.add_fault(down - 5_000, until, Fault::LeaderWrongKey),
        2 | 3 => {
            let event = Event::Outside(service(random), OutsideChange::Reset(region));
            schedule
                .events
                .push((down + random.between(5_000, 20_000), event));
        }
        _ => {}
    }
    schedule.add_fault(down, until, Fault::RegionDown(region));
}

/// One site loses a region, reports it and falls silent. Soon another site loses the same region. The outdated report of the
/// first and the new one of the second must never form a quorum.
fn add_outdated_vote(random: &mut Random, span: u64, schedule: &mut Schedule) {
    let region = region(random);
    let first = node(random);
    let second = first % 3 + 1;
    let lost = random.between(0, span - 30_000);
    let silent = lost + random.between(3_200, 6_000);
    let lost_again = silent + random.between(0, 7_000) - 1_500;
    schedule.add_fault(
        lost,
        silent + 14_000,
        Fault::RegionPartlyDown(region, BTreeSet::from([first])),
    );
    let silence = if random.one_in(2) {
        Fault::PowerLoss(first)
    } else {
        Fault::Partition(BTreeSet::from([first]))
    };
    schedule.add_fault(silent, silent + 14_000, silence);
    schedule.add_fault(
        lost_again,
        lost_again + 6_000,
        Fault::RegionPartlyDown(region, BTreeSet::from([second])),
    );
}

fn order_after_switch(random: &mut Random, service: &str) -> Order {
    if random.one_in(3) {
        Order::Abort(service.to_owned())
    } else {
        switch(random, service)
    }
}

fn switch(random: &mut Random, service: &str) -> Order {
    let to = (*random.pick(&REGIONS)).to_owned();
    let overrides = vec!["drift".into()];
    Order::Switch {
        service: service.to_owned(),
        to,
        overrides,
        expected: None,
    }
}

fn region(random: &mut Random) -> usize {
    usize::try_from(random.between(0, REGIONS.len() as u64)).unwrap()
}

/// One of the services that people care for.
fn service(random: &mut Random) -> &'static str {
    loop {
        let service = random.pick(&SERVICES).name;
        if service != FORGOTTEN {
            return service;
        }
    }
}

/// One of the first three nodes.
fn node(random: &mut Random) -> NodeId {
    random.between(1, 4)
}

/// One or two nodes.
fn some_nodes(random: &mut Random) -> BTreeSet<NodeId> {
    let first = node(random);
    let mut nodes = BTreeSet::from([first]);
    if random.one_in(2) {
        nodes.insert(node(random));
    }
    nodes
}

/// A fault and its duration in ms.
fn fault(random: &mut Random) -> (Fault, u64) {
    match random.between(0, 24) {
        0 => (
            Fault::Partition(some_nodes(random)),
            random.between(1_000, 12_000),
        ),
        1 => {
            let from = node(random);
            (
                Fault::OneWayPartition(from, from % 3 + 1),
                random.between(1_000, 12_000),
            )
        }
        2 => (Fault::Chain, random.between(1_000, 10_000)),
        3 => (Fault::LeaderCutOff, random.between(1_000, 12_000)),
        4 => (Fault::Paused(node(random)), random.between(500, 8_000)),
        5 => (Fault::PacketLoss, random.between(2_000, 10_000)),
        6 => (Fault::Latency, random.between(2_000, 10_000)),
        7 => (Fault::PowerLoss(node(random)), random.between(200, 10_000)),
        8 | 9 => (Fault::LeaderPowerLoss, random.between(200, 10_000)),
        10 => {
            let hours = i64::try_from(random.between(0, 5)).unwrap() - 2;
            (
                Fault::WrongClock(node(random), hours * 3_600_000),
                random.between(3_000, 30_000),
            )
        }
        11 => (Fault::Blind(node(random)), random.between(3_000, 15_000)),
        12..=14 => (
            Fault::RegionDown(region(random)),
            random.between(300, 15_000),
        ),
        // About as long as an opinion takes to form, so that the region flaps.
        15 => (
            Fault::RegionDown(region(random)),
            random.between(1_500, 4_500),
        ),
        16 => (
            Fault::RegionPartlyDown(region(random), some_nodes(random)),
            random.between(2_000, 15_000),
        ),
        17 => (
            Fault::Provider(ProviderFault::Slow),
            random.between(3_000, 15_000),
        ),
        18 => (
            Fault::Provider(ProviderFault::DelayedWrites),
            random.between(4_000, 20_000),
        ),
        19 => (
            Fault::Provider(ProviderFault::NoAnswers),
            random.between(2_000, 10_000),
        ),
        20 => (
            Fault::SlowDisk(node(random), random.between(20, 1_500)),
            random.between(2_000, 15_000),
        ),
        21 | 22 => {
            let regions = BTreeSet::from([region(random), region(random)]);
            (Fault::DatabaseDown(regions), random.between(2_000, 15_000))
        }
        _ => {
            let faults = [
                ProviderFault::TooManyRequests,
                ProviderFault::ServerErrors,
                ProviderFault::ServerErrors,
            ];
            (
                Fault::Provider(*random.pick(&faults)),
                random.between(2_000, 10_000),
            )
        }
    }
}

fn order(random: &mut Random) -> Order {
    let service = service(random);
    match random.between(0, 8) {
        0..=3 => switch(random, service),
        4 => Order::Abort(service.to_owned()),
        5 => Order::Freeze(service.to_owned()),
        6 => Order::Rollout(service.to_owned(), REGIONS[service.len() % 2]),
        _ => Order::Unfreeze(service.to_owned()),
    }
}
