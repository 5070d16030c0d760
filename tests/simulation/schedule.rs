//! When faults come and go in a run, and what people do meanwhile. The seed determines all of it.

use std::collections::{BTreeMap, BTreeSet};

use quorate::core::NodeId;

use crate::simulation::cluster::NODES;
use crate::simulation::faults::Fault;
use crate::simulation::nameservers::NameserverFault;
use crate::simulation::operator::Order;
use crate::simulation::random::Random;
use crate::simulation::services::{FORGOTTEN, ServiceFile, SimulatedService};
use crate::simulation::stories::Story;
use crate::simulation::world::{OutsideChange, PROVIDERS, ProviderFault};

/// An event of a run. A fault has a number, by which it ends.
#[derive(Debug, Clone)]
pub enum Event {
    FaultBegins(usize, Fault),
    FaultEnds(usize),
    /// The operator sends an order to a node.
    Order(NodeId, Order),
    /// Somebody changes the records of a service without Quorate: those at one provider, or all.
    Outside(&'static str, Option<&'static str>, OutsideChange),
    /// A story begins. Its events depend on where the service is then.
    Story(SimulatedService, Story),
}

/// The events that are still to come. Times are in ms since the first fault may begin.
pub struct Schedule {
    /// By their time and their number.
    events: BTreeMap<(u64, usize), Event>,
    added: usize,
    /// All faults end at this time, and nothing happens after it.
    span: u64,
}

impl Schedule {
    pub fn new(random: &mut Random, services: &[SimulatedService]) -> Self {
        // Many faults test consensus, but they interrupt most stories. So half of the runs have few.
        let is_stormy = random.one_in(2);
        // A few runs are long enough for a publication that takes minutes.
        let span = match (random.one_in(12), is_stormy) {
            (true, _) => 160_000,
            (false, true) => 80_000,
            (false, false) => 60_000,
        };
        let mut schedule = Self {
            events: BTreeMap::new(),
            added: 0,
            span,
        };
        let mut cared_for = services.to_vec();
        cared_for.retain(|service| service.name != FORGOTTEN);

        let longest_pause = if is_stormy { 4_500 } else { 25_000 };
        let mut at = 0;
        while at < span {
            at += random.between(500, longest_pause);
            add_trouble(random, at, &cared_for, &mut schedule);
        }
        if is_stormy {
            add_trouble_of_nodes(random, span, &mut schedule);
            add_long_outage(random, span, &cared_for, &mut schedule);
        }
        add_wrong_files(random, span, &cared_for, &mut schedule);
        add_outside_changes(random, span, &cared_for, &mut schedule);
        if random.one_in(2) {
            let forgotten = Event::FaultBegins(usize::MAX - 1, Fault::Forgotten);
            schedule.add(random.between(0, span), forgotten);
        }
        for service in &cared_for {
            if !is_stormy || random.one_in(3) {
                let story = Event::Story(*service, Story::choose(random, service));
                schedule.add(random.between(0, 20_000), story);
            }
        }
        schedule
    }

    /// Adds drains at any moment, and one story about a drain.
    pub fn add_drains(&mut self, random: &mut Random, services: &[SimulatedService]) {
        for _ in 0..random.between(1, 4) {
            let from = random.between(0, self.span);
            let until = from + random.between(1_000, 30_000);
            let region = region(random);
            self.add_drain(random, region, from, until);
        }
        let service = *random.pick(services);
        let story = Story::choose_with_drain(random, &service);
        self.add(random.between(0, 35_000), Event::Story(service, story));
    }

    /// The end of an upgrade. A fault may make the cluster refuse an attempt.
    pub fn add_version_change(&mut self, random: &mut Random) {
        for order in [Order::HoldVersion, Order::TakeVersion, Order::TakeVersion] {
            let at = random.between(0, self.span);
            self.add_command(random, at, order);
        }
    }

    /// A drain that ends by itself, or by a command.
    pub fn add_drain(&mut self, random: &mut Random, region: usize, from: u64, until: u64) {
        if random.one_in(2) {
            self.add_command(random, from, Order::Drain(region, Some(until - from)));
        } else {
            self.add_command(random, from, Order::Drain(region, None));
            self.add_command(random, until, Order::Undrain(region));
        }
    }

    /// Removes the next event.
    pub fn pop(&mut self) -> Option<(u64, Event)> {
        let ((at, _), event) = self.events.pop_first()?;
        Some((at, event))
    }

    pub fn add(&mut self, at: u64, event: Event) {
        if at <= self.span {
            self.events.insert((at, self.added), event);
        }
        self.added += 1;
    }

    pub fn add_fault(&mut self, from: u64, until: u64, fault: Fault) {
        let number = self.added;
        self.add(from, Event::FaultBegins(number, fault));
        self.add(until.min(self.span), Event::FaultEnds(number));
    }

    pub fn add_order(&mut self, at: u64, node: NodeId, order: Order) {
        self.add(at, Event::Order(node, order));
    }

    /// An order to any node. Sometimes the operator repeats it.
    pub fn add_command(&mut self, random: &mut Random, at: u64, order: Order) {
        if random.one_in(3) {
            self.add_order(at + random.between(0, 3_000), node(random), order.clone());
        }
        self.add_order(at, node(random), order);
    }
}

/// One fault, or one or two commands.
fn add_trouble(
    random: &mut Random,
    at: u64,
    services: &[SimulatedService],
    schedule: &mut Schedule,
) {
    match random.between(0, 40) {
        0..=10 => {
            let service = random.pick(services);
            let first = order(random, service);
            schedule.add_command(random, at, first);
            if random.one_in(2) {
                let later = at + random.between(300, 5_000);
                let second = order(random, service);
                schedule.add_command(random, later, second);
            }
        }
        11 => {
            let end = at + random.between(1_000, 15_000);
            schedule.add_command(random, at, Order::Freeze(None));
            schedule.add_command(random, end, Order::Unfreeze(None));
        }
        12..=17 => {
            let (fault, duration) = provider_fault(random);
            let certain = *random.pick(&PROVIDERS);
            for provider in PROVIDERS {
                if provider == certain || random.one_in(2) {
                    schedule.add_fault(at, at + duration, Fault::Provider(provider, fault));
                }
            }
        }
        _ => {
            let (fault, duration) = fault(random, services);
            schedule.add_fault(at, at + duration, fault);
        }
    }
}

/// Nodes fall silent for long, and members come and go.
fn add_trouble_of_nodes(random: &mut Random, span: u64, schedule: &mut Schedule) {
    if !random.one_in(3) {
        add_outdated_vote(random, span, schedule);
    }
    if random.one_in(2) {
        // Long enough that the other nodes purge the entries that this node lacks, so that it needs a snapshot.
        let power_loss = Fault::PowerLoss(node(random));
        let from = random.between(0, span / 2);
        schedule.add_fault(from, from + random.between(25_000, 45_000), power_loss);
    }
    if random.one_in(2) {
        // A new member becomes a voter, and another may be removed.
        let from = random.between(0, span / 2);
        schedule.add_order(from, 1, Order::Add(NODES));
        schedule.add_order(from + 6_000, 2, Order::Promote(NODES));
        if random.one_in(2) {
            schedule.add_order(from + 20_000, 3, Order::Remove(node(random)));
        }
    }
}

/// People make mistakes with service files, and correct them later.
fn add_wrong_files(
    random: &mut Random,
    span: u64,
    services: &[SimulatedService],
    schedule: &mut Schedule,
) {
    let mut mistyped = BTreeSet::new();
    for file in [
        ServiceFile::TypingError,
        ServiceFile::TypingError,
        ServiceFile::WrongAddress,
        ServiceFile::LowerFall,
    ] {
        if random.one_in(2) {
            continue;
        }
        let service = random.pick(services).name;
        // If address and probe change together and the probe fails, nobody can know that the region is up.
        if file == ServiceFile::WrongAddress && mistyped.contains(service) {
            continue;
        }
        if file == ServiceFile::TypingError {
            mistyped.insert(service);
        }
        let at = random.between(0, span / 2);
        let corrected = at + random.between(3_000, span / 2);
        schedule.add_order(at, node(random), Order::Apply(service, file));
        schedule.add_order(
            corrected,
            node(random),
            Order::Apply(service, ServiceFile::Correct),
        );
    }
    if random.one_in(4) {
        let order = Order::Apply(random.pick(services).name, ServiceFile::ForgottenName);
        schedule.add_order(random.between(0, span), node(random), order);
    }
}

/// People and Terraform change records.
fn add_outside_changes(
    random: &mut Random,
    span: u64,
    services: &[SimulatedService],
    schedule: &mut Schedule,
) {
    for change in [
        OutsideChange::DeleteFence,
        OutsideChange::AddAddress,
        OutsideChange::Reset(0),
        OutsideChange::Reset(region(random)),
    ] {
        if random.one_in(2) {
            let service = random.pick(services);
            let provider = random.one_in(2).then(|| *random.pick(service.providers));
            schedule.add(
                random.between(0, span),
                Event::Outside(service.name, provider, change),
            );
        }
    }
    if random.one_in(4) {
        // Terraform runs again and again, and sets the records back each time.
        let service = random.pick(services);
        let change = OutsideChange::Reset(random.below(service.regions));
        let interval = random.between(6_000, 25_000);
        let mut at = random.between(0, span / 2);
        while at < span {
            schedule.add(at, Event::Outside(service.name, None, change));
            at += interval;
        }
    }
}

/// A region is down for long. Meanwhile Terraform may reset a record to it, or the leader may have a wrong key.
fn add_long_outage(
    random: &mut Random,
    span: u64,
    services: &[SimulatedService],
    schedule: &mut Schedule,
) {
    let region = region(random);
    let down = random.between(5_000, span / 2);
    let until = down + random.between(span / 3, span / 2);
    match random.between(0, 5) {
        0 => return,
        1 => schedule.add_fault(down - 5_000, until, Fault::LeaderWrongKey),
        2 | 3 => {
            let reset = Event::Outside(
                random.pick(services).name,
                None,
                OutsideChange::Reset(region),
            );
            schedule.add(down + random.between(5_000, 20_000), reset);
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
fn fault(random: &mut Random, services: &[SimulatedService]) -> (Fault, u64) {
    match random.between(0, 22) {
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
            Fault::SlowDisk(node(random), random.between(20, 1_500)),
            random.between(2_000, 15_000),
        ),
        18 | 19 => {
            let regions = BTreeSet::from([region(random), region(random)]);
            (Fault::DatabaseDown(regions), random.between(2_000, 15_000))
        }
        20 => {
            let service = random.pick(services);
            let down = Fault::ServiceDown(service.name, random.below(service.regions));
            (down, random.between(2_000, 20_000))
        }
        _ => {
            let provider = *random.pick(&PROVIDERS);
            let fault = Fault::Nameservers(provider, nameserver_fault(random));
            (fault, random.between(3_000, 30_000))
        }
    }
}

/// A fault of a provider and its duration in ms.
fn provider_fault(random: &mut Random) -> (ProviderFault, u64) {
    match random.between(0, 10) {
        0 | 1 => (ProviderFault::Slow, random.between(3_000, 15_000)),
        2 | 3 => (ProviderFault::DelayedWrites, random.between(4_000, 20_000)),
        4 | 5 => (ProviderFault::NoAnswers, random.between(2_000, 10_000)),
        6 => (
            ProviderFault::TooManyRequests,
            random.between(2_000, 10_000),
        ),
        7 => (ProviderFault::ServerErrors, random.between(2_000, 10_000)),
        8 => (ProviderFault::Down, random.between(2_000, 40_000)),
        _ => (ProviderFault::RefusesWrites, random.between(2_000, 40_000)),
    }
}

pub fn nameserver_fault(random: &mut Random) -> NameserverFault {
    match random.between(0, 3) {
        0 => NameserverFault::SecondaryLags(random.between(2_000, 60_000)),
        1 => NameserverFault::SecondaryIsSilent,
        _ => NameserverFault::SlowPublication(random.between(2_000, 130_000)),
    }
}

/// Any command of an operator, whether or not it makes sense now.
pub fn order(random: &mut Random, service: &SimulatedService) -> Order {
    let name = service.name;
    match random.between(0, 16) {
        0..=4 => switch(random, service),
        5 | 6 => Order::Abort(name),
        7 | 8 => Order::Rollout {
            service: name,
            to: random.below(service.regions),
            steps: "20,60,100",
        },
        9 => Order::PauseRollout(name),
        10 => Order::ResumeRollout(name),
        11 => Order::AbortRollout(name),
        12 => Order::Freeze(Some(name)),
        13 => Order::Unfreeze(Some(name)),
        14 => Order::Apply(name, ServiceFile::OtherTtl),
        _ if service.regions > 2 => Order::Apply(
            name,
            ServiceFile::WithoutRegion(random.below(service.regions)),
        ),
        _ => Order::Apply(name, ServiceFile::Correct),
    }
}

fn switch(random: &mut Random, service: &SimulatedService) -> Order {
    let overrides: &[&str] = if random.one_in(6) {
        &["drift", "candidate-up"]
    } else {
        &["drift"]
    };
    Order::Switch {
        service: service.name,
        to: random.below(service.regions),
        overrides,
        expected: None,
    }
}

/// Every service has the first two regions, so most faults are there.
fn region(random: &mut Random) -> usize {
    *random.pick(&[0, 0, 0, 1, 1, 1, 2, 3])
}
