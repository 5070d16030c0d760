//! One run of a seed: a cluster forms, faults come and go, the cluster recovers, and finally a region goes down.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::time::Duration;

use quorate::core::{
    Action, NodeId, NoticeChange, RegionName, Response, RolloutStatus, Sabotage, ServiceState,
    Verdict,
};
use quorate::raft::simulated::{AppliedEntry, Disk, Replica};
use serde::{Deserialize, Serialize};

use crate::simulation::clock::{self, TICK};
use crate::simulation::cluster::{Cluster, NODES, SYNC, control_ip, node_ip, region_ip};
use crate::simulation::faults::Fault;
use crate::simulation::invariants::{self, Invariant, UserView, View};
use crate::simulation::operator::Order;
use crate::simulation::random::Random;
use crate::simulation::schedule::{Event, Schedule};
use crate::simulation::services::{
    self, FALL, FORGOTTEN, RECONCILE, REGIONS, SET_WRITTEN_LATE, STRICT, ServiceFile,
    SimulatedService, WRITTEN_LATE, floor, region_name, region_number,
};
use crate::simulation::stories::Teller;
use crate::simulation::traffic::Traffic;
use crate::simulation::truth::{Truth, down_services};
use crate::simulation::world::OutsideChange;

/// From this seed on, a run has services with several active regions, and drains.
pub const FIRST_SEED_WITH_SETS: u64 = 1_000_000;

/// How long the cluster may take to form and to adopt its records, in ms.
const FORMING: u64 = 60_000;
/// How long the cluster may take to come to rest after the last fault, in ms: the longest request, the pauses of a leader
/// after errors, the wait for a steady region, and the reconciliation.
const RECOVERY: u64 = 120_000;
/// How much longer than the policy's minimum a switch may take, in ms: the offset of the probe, late reports, and the write.
const SLACK: u64 = 5_000;
/// How much longer it may take if the leader has a wrong key, in ms.
const HANDOVER: u64 = 30_000;
/// How long a late write at a provider of grade C may last: the leader reads each 5 s.
const CORRECTION: u64 = 8_000;
/// How long a due switch may wait for its log entry while nothing else is wrong, in ms.
const PROPOSAL: u64 = 500;

/// The result of a run that broke no invariant.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub seed: u64,
    /// A hash over all events. Equal runs have equal fingerprints.
    pub fingerprint: u64,
    /// Simulated time.
    pub simulated: Duration,
    pub switches: u64,
    pub writes: u64,
    /// How often each of [`KINDS`](super::faults::KINDS) happened.
    pub events: BTreeMap<String, u64>,
    /// The time from the last region's outage to the switch.
    pub detection: Duration,
    pub user_view: UserView,
}

/// A broken invariant.
#[derive(Debug, Clone)]
pub struct Violation {
    pub invariant: u8,
    /// In ms of simulated time.
    pub at: u64,
    pub what: String,
}

/// The first line is also read by `tests/controls`.
impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            invariant,
            at,
            what,
        } = self;
        writeln!(f, "violated invariant {invariant} after {at} ms: {what}")?;
        write!(f, "invariant {invariant}: {}", invariants::text(*invariant))
    }
}

struct Run<'a> {
    cluster: Cluster<'a>,
    services: Vec<SimulatedService>,
    /// In ms since the run began.
    now: u64,
    replica: Replica,
    truth: Truth,
    invariants: Vec<Box<dyn Invariant>>,
    /// When the entry of a term and index first appeared in a log, which is when its leader stamped it.
    stamped: BTreeMap<(u64, u64), u64>,
    /// When a node last applied a new entry.
    last_entry: u64,
    /// The active faults, by their number.
    faults: BTreeMap<usize, Fault>,
    cut_links: BTreeSet<(IpAddr, IpAddr)>,
    paused_links: BTreeSet<(IpAddr, IpAddr)>,
    without_power: BTreeSet<NodeId>,
    /// Determines which node a client reads from, and when.
    read_random: Random,
    next_read: u64,
    fingerprint: DefaultHasher,
    switches: u64,
    writes: u64,
    events: BTreeMap<String, u64>,
}

/// Runs one seed to its end. It checks all invariants, or `only` one and the time limits of the run itself.
pub fn run(seed: u64, only: Option<u64>) -> Result<Outcome, Violation> {
    clock::set(Duration::ZERO);
    let mut random = Random::new(seed);
    let snapshot_every = *random.pick(&[12, 60, 10_000]);
    let mut invariants = invariants::all();
    if let Some(only) = only {
        invariants.retain(|invariant| u64::from(invariant.number()) == only);
    }
    let has_sets = seed >= FIRST_SEED_WITH_SETS;
    let services = if has_sets {
        services::choose_with_sets(&mut random)
    } else {
        services::choose(&mut random)
    };
    let mut run = Run {
        services,
        cluster: Cluster::start(seed, snapshot_every),
        now: 0,
        replica: Replica::default(),
        truth: Truth::default(),
        invariants,
        stamped: BTreeMap::new(),
        last_entry: 0,
        faults: BTreeMap::new(),
        cut_links: BTreeSet::new(),
        paused_links: BTreeSet::new(),
        without_power: BTreeSet::new(),
        read_random: Random::new(!seed),
        next_read: 0,
        fingerprint: DefaultHasher::new(),
        switches: 0,
        writes: 0,
        events: BTreeMap::new(),
    };
    // Every second cluster is formed by the last release. A process cannot play that and break a rule too.
    let is_upgraded = seed % 2 == 1 && !Sabotage::ALL.iter().any(|rule| rule.active());
    if is_upgraded {
        Sabotage::set(Some(Sabotage::LastRelease));
    }
    run.form_cluster()?;
    let mut schedule = Schedule::new(&mut random, &run.services);
    if has_sets {
        schedule.add_drains(&mut random, &run.services);
    }
    if is_upgraded {
        Sabotage::set(None);
        schedule.add_version_change(&mut Random::new(seed));
    }
    run.play(schedule, &mut random)?;
    run.recover()?;
    if has_sets {
        run.write_set_late()?;
    } else {
        run.write_late()?;
    }
    let detection = run.lose_active_region()?;
    run.check(|invariant, view| invariant.at_end(view))?;
    let installed = run.cluster.disks.values().map(Disk::installed).sum::<u64>();
    run.events
        .insert("snapshot installed".to_owned(), installed);
    Ok(Outcome {
        seed,
        fingerprint: run.fingerprint.finish(),
        simulated: Duration::from_millis(run.now),
        switches: run.switches,
        writes: run.writes,
        events: run.events,
        detection,
        user_view: run
            .invariants
            .iter()
            .find_map(|invariant| invariant.user_view())
            .cloned()
            .unwrap_or_default(),
    })
}

impl Run<'_> {
    fn violation(&self, invariant: u8, what: impl Into<String>) -> Violation {
        Violation {
            invariant,
            at: self.now,
            what: what.into(),
        }
    }

    /// Simulates [`TICK`] ms, and checks every invariant.
    fn tick(&mut self) -> Result<(), Violation> {
        self.now += TICK;
        clock::set(Duration::from_millis(self.now));
        self.cluster.world.advance(self.now);
        self.read();
        if let Err(error) = self.cluster.sim.step() {
            return Err(self.violation(10, format!("a node stopped with an error: {error}")));
        }
        self.truth.advance(self.now);
        self.check_entries()?;
        self.check_writes()?;
        for result in self.cluster.take_results() {
            if let Some(kind) = result.kind() {
                self.count(kind);
            }
            let answer = match &result.outcome {
                Ok(Some(epoch)) => format!("epoch {epoch}"),
                Ok(None) => "done".to_owned(),
                Err(status) => format!("refused: {}", status.message()),
            };
            if !matches!(result.order, Order::Read { .. }) {
                self.trace(&format!("answer to \"{}\": {answer}", result.order));
            }
            self.check(|invariant, view| invariant.on_answer(view, &result))?;
        }
        self.check(|invariant, view| invariant.on_tick(view))
    }

    /// Applies to the replica what nodes have applied, and checks each entry.
    fn check_entries(&mut self) -> Result<(), Violation> {
        let disks: Vec<_> = self.cluster.disks.values().cloned().collect();
        for position in disks
            .iter()
            .flat_map(|disk| disk.entries_from(self.replica.next()))
        {
            self.stamped
                .entry((position.term, position.index))
                .or_insert(self.now);
        }
        for disk in &disks {
            while let Some(entry) = self.replica.apply_next(disk) {
                (
                    entry.position.term,
                    entry.position.index,
                    format!("{:?}", entry.response),
                )
                    .hash(&mut self.fingerprint);
                self.last_entry = self.now;
                self.note_entry(&entry);
                self.check(|invariant, view| invariant.on_applied(view, &entry))?;
            }
        }
        Ok(())
    }

    /// Counts and traces the decisions and notices of an entry.
    fn note_entry(&mut self, entry: &AppliedEntry) {
        if let Some((service, switch)) = invariants::decided(self.replica.state(), entry) {
            let kind = format!("decision: {}", switch.cause.word());
            let (name, traffic) = (&service.config().name, Traffic::decided(switch));
            self.trace(&format!(
                "{kind} of {name} to {traffic}, epoch {} in term {}",
                switch.epoch, entry.position.term
            ));
            self.switches += 1;
            self.count(&kind);
        }
        if entry.response != Response::Done {
            return;
        }
        let Some(Action::Notices(changes)) = &entry.action else {
            return;
        };
        for change in changes {
            match change {
                NoticeChange::Begins { topic, text, .. } => {
                    self.count(&format!("notice: {}", topic.word()));
                    self.trace(&format!("notice {} begins: {text}", topic.word()));
                }
                NoticeChange::Ends { topic, text } => {
                    self.trace(&format!("notice {} ends: {text}", topic.word()));
                }
                NoticeChange::Summary { text, .. } => self.trace(&format!("summary: {text}")),
            }
        }
    }

    fn check_writes(&mut self) -> Result<(), Violation> {
        let arrived = std::mem::take(&mut self.cluster.world.lock().arrived);
        for write in &arrived {
            self.writes += 1;
            let epoch = write.change.fence.epoch;
            (write.arrived_at, write.sender, epoch, write.is_applied).hash(&mut self.fingerprint);
            self.trace(&format!(
                "provider {} node {}'s write of epoch {epoch} to {}, sent at {} ms",
                if write.is_applied {
                    "carried out"
                } else {
                    "refused"
                },
                write.sender,
                write.change.record,
                write.sent_at,
            ));
            self.check(|invariant, view| invariant.on_write(view, write))?;
        }
        Ok(())
    }

    /// A client reads a service from any node, about every second. It must get everything that was decided before.
    fn read(&mut self) {
        let services = self.replica.state().services();
        if self.now < self.next_read || services.is_empty() {
            return;
        }
        self.next_read = self.now + self.read_random.between(200, 2_000);
        let (node, i) = (
            self.read_random.between(1, 4),
            self.read_random.between(0, services.len() as u64),
        );
        let (name, service) = services
            .iter()
            .nth(usize::try_from(i).unwrap())
            .expect("there is such a service");
        self.cluster.order(
            node,
            Order::Read {
                service: name.to_string(),
                at_least: service.epoch(),
            },
        );
    }

    fn count(&mut self, event: &str) {
        *self.events.entry(event.to_owned()).or_default() += 1;
    }

    /// Prints an event, if `SIM_TRACE` is set.
    fn trace(&self, event: &str) {
        if std::env::var_os("SIM_TRACE").is_some() {
            println!("{:>8} ms  {event}", self.now);
        }
    }

    fn check(
        &mut self,
        check: impl Fn(&mut Box<dyn Invariant>, &View<'_>) -> invariants::CheckResult,
    ) -> Result<(), Violation> {
        let view = View {
            now: self.now,
            replica: &self.replica,
            disks: &self.cluster.disks,
            truth: &self.truth,
            stamped: &self.stamped,
            last_entry: self.last_entry,
            world: &self.cluster.world,
        };
        for invariant in &mut self.invariants {
            if let Err(what) = check(invariant, &view) {
                return Err(Violation {
                    invariant: invariant.number(),
                    at: self.now,
                    what,
                });
            }
        }
        Ok(())
    }

    /// Continues until `is_done`. After `limit` ms invariant 9 is violated.
    fn run_until(
        &mut self,
        limit: u64,
        goal: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        let end = self.now + limit;
        while !is_done(self) {
            if self.now >= end {
                return Err(self.violation(
                    9,
                    format!("not reached within {limit} ms: {goal}. {}", self.services()),
                ));
            }
            self.tick()?;
        }
        Ok(())
    }

    fn service(&self, name: &str) -> Option<&ServiceState> {
        self.replica
            .state()
            .services()
            .values()
            .find(|service| service.config().name.as_str() == name)
    }

    /// The state of all services, for the description of a violation.
    fn services(&self) -> String {
        let services = self
            .replica
            .state()
            .services()
            .iter()
            .map(|(name, service)| {
                let active = service.target().map_or("no region", RegionName::as_str);
                let trouble = service
                    .error()
                    .map(|text| format!(", stalled: {text:?}"))
                    .unwrap_or_default();
                let drift = service
                    .drift()
                    .map(|text| format!(", drift: {text:?}"))
                    .unwrap_or_default();
                format!(
                    "{name}: epoch {}, {active} is active{trouble}{drift}",
                    service.epoch()
                )
            });
        services.collect::<Vec<_>>().join("; ")
    }

    fn form_cluster(&mut self) -> Result<(), Violation> {
        self.cluster.order(1, Order::Init);
        self.run_until(FORMING, "the cluster has three voters", |run| {
            run.replica.voters().len() == 3
        })?;
        for SimulatedService { name, .. } in self.services.clone() {
            let is_known = |run: &Self| run.service(name).is_some();
            while !is_known(self) {
                self.cluster
                    .order(1, Order::Apply(name, ServiceFile::Correct));
                let retry_at = self.now + 3_000;
                while !is_known(self) && self.now < retry_at {
                    self.tick()?;
                }
                if self.now > FORMING {
                    return Err(self.violation(
                        9,
                        format!("not reached within {FORMING} ms: service {name} is applied"),
                    ));
                }
            }
        }
        self.run_until(
            FORMING,
            "all records are adopted and every region is up",
            Self::is_at_rest,
        )
    }

    /// Whether no switch is open or to come, nothing is frozen or drifted, and every region is up for long enough to take over.
    fn is_at_rest(&self) -> bool {
        let state = self.replica.state();
        let is_forgotten = self.truth.has_fault(|fault| *fault == Fault::Forgotten);
        let is_at_rest = |simulated: &SimulatedService| {
            let Some(service) = self.service(simulated.name) else {
                return false;
            };
            if is_forgotten && simulated.name == FORGOTTEN {
                return true;
            }
            let can_take_over = |region: usize| {
                let region = region_name(region);
                let (now, steady) = (state.log_time(), service.config().policy.steady);
                let up_since = service.up_since(&region).unwrap_or(now);
                service.verdict(&region) == Verdict::Up
                    && service.recent().failover_at(now, steady, up_since, now) <= now
            };
            let active = service
                .placement()
                .map_or(0, |placement| placement.regions().count());
            service.target().is_some()
                && (simulated.min_active().is_none() || active == simulated.regions)
                && service.open().is_none()
                && service.running_rollout().is_none()
                && invariants::practice_away(service).is_none()
                && service.drift().is_none()
                && service.frozen().is_none()
                && (0..simulated.regions).all(can_take_over)
        };
        state.freeze().is_none()
            && state.drains().is_empty()
            && self.services.iter().all(is_at_rest)
    }

    /// Plays the faults and orders of this seed.
    fn play(&mut self, mut schedule: Schedule, random: &mut Random) -> Result<(), Violation> {
        let begin = self.now;
        while let Some((at, event)) = schedule.pop() {
            while self.now < begin + at {
                self.tick()?;
            }
            match event {
                Event::FaultBegins(id, fault) => {
                    self.count(fault.kind());
                    let fault = self.with_current_leader(fault);
                    self.trace(&format!("fault begins: {fault}"));
                    self.faults.insert(id, fault);
                    self.apply_faults();
                }
                Event::FaultEnds(id) => {
                    if let Some(fault) = self.faults.remove(&id) {
                        self.trace(&format!("fault ends: {fault}"));
                    }
                    self.apply_faults();
                }
                Event::Outside(service, provider, change) => {
                    self.change_outside(service, provider, change)
                }
                Event::Order(node, order) => {
                    if let Order::Apply(_, file @ ServiceFile::ForgottenName) = &order {
                        // The cluster never accepts it, so no answer counts it.
                        self.count(file.kind());
                    }
                    self.trace(&format!("order to node {node}: {order}"));
                    self.cluster.order(node, order);
                }
                Event::Story(service, story) => {
                    self.trace(&format!("story of {}: {story:?}", service.name));
                    let mut teller = Teller {
                        schedule: &mut schedule,
                        random,
                        service,
                        begin: at,
                        active: self.active(service.name),
                    };
                    teller.tell(story);
                }
            }
        }
        Ok(())
    }

    /// The region that the last decision made the service's primary one.
    fn active(&self, name: &str) -> usize {
        let target = self.service(name).and_then(ServiceState::target);
        region_number(target.expect("all services are adopted"))
    }

    /// Changes the record of a service at one provider, or all its records.
    fn change_outside(&mut self, name: &str, provider: Option<&str>, change: OutsideChange) {
        self.count(change.kind());
        let place = provider.unwrap_or("all providers");
        self.trace(&format!("outside Quorate: {change:?} of {name} at {place}"));
        let service = self.service(name).expect("nobody removes it");
        let world = &self.cluster.world;
        for (i, record) in service.config().records.iter().enumerate() {
            if provider.is_some_and(|provider| provider != record.provider.as_str()) {
                continue;
            }
            match change {
                OutsideChange::Reset(region) => {
                    // Terraform does not know a region that the service file lacks.
                    if let Some((_, rrset)) = service.answers(&region_name(region)).get(i) {
                        world.overwrite(record, rrset.clone());
                    }
                }
                OutsideChange::AddAddress => world.add_address(record),
                OutsideChange::DeleteFence => world.delete_fence(record),
            }
        }
    }

    /// Replaces a fault of the leader by one of the node that leads now.
    fn with_current_leader(&self, fault: Fault) -> Fault {
        let last = self.cluster.disks.values().filter_map(Disk::leader).max();
        let leader = last.map_or(1, |(_, leader)| leader);
        match fault {
            Fault::LeaderCutOff => Fault::Partition(BTreeSet::from([leader])),
            Fault::LeaderPowerLoss => Fault::PowerLoss(leader),
            Fault::LeaderWrongKey => Fault::WrongKey(leader),
            other => other,
        }
    }

    /// Sets disks, clocks, network and provider according to the active faults.
    fn apply_faults(&mut self) {
        let faults: BTreeSet<Fault> = self.faults.values().cloned().collect();
        let nodes = 1..=NODES;
        let (mut cut, mut paused, mut without_power) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut provider_faults = BTreeMap::new();
        let mut nameserver_faults = BTreeSet::new();
        let mut refused = BTreeSet::new();
        let (mut loss, mut latency) = (0.0, Duration::from_millis(40));
        for shift in self.cluster.shifts.values() {
            shift.set(0);
        }
        for disk in self.cluster.disks.values() {
            disk.set_sync(SYNC);
        }
        for fault in &faults {
            match fault {
                Fault::Partition(side) => {
                    for a in nodes.clone().filter(|a| side.contains(a)) {
                        for b in nodes.clone().filter(|b| !side.contains(b)) {
                            cut.extend([(node_ip(a), node_ip(b)), (node_ip(b), node_ip(a))]);
                        }
                    }
                }
                Fault::OneWayPartition(from, to) => {
                    cut.insert((node_ip(*from), node_ip(*to)));
                }
                Fault::Chain => cut.extend([(node_ip(1), node_ip(3)), (node_ip(3), node_ip(1))]),
                Fault::Paused(a) => {
                    for b in nodes.clone().filter(|b| b != a) {
                        paused.extend([(node_ip(*a), node_ip(b)), (node_ip(b), node_ip(*a))]);
                    }
                }
                Fault::PacketLoss => loss = 0.01,
                Fault::Latency => latency = Duration::from_millis(400),
                Fault::PowerLoss(node) => drop(without_power.insert(*node)),
                Fault::SlowDisk(node, ms) => {
                    self.cluster.disks[node].set_sync(Duration::from_millis(*ms))
                }
                Fault::WrongClock(node, ms) => self.cluster.shifts[node].set(*ms),
                Fault::Blind(node) => {
                    let outside = (0..REGIONS.len())
                        .map(region_ip)
                        .chain((0..2).map(control_ip));
                    cut.extend(outside.flat_map(|ip| [(node_ip(*node), ip), (ip, node_ip(*node))]));
                }
                Fault::RegionDown(region) => {
                    let region = region_ip(*region);
                    cut.extend(
                        nodes
                            .clone()
                            .flat_map(|node| [(node_ip(node), region), (region, node_ip(node))]),
                    );
                }
                Fault::RegionPartlyDown(region, nodes) => {
                    let region = region_ip(*region);
                    cut.extend(
                        nodes
                            .iter()
                            .flat_map(|node| [(node_ip(*node), region), (region, node_ip(*node))]),
                    );
                }
                Fault::DatabaseDown(_)
                | Fault::Forgotten
                | Fault::ServiceDown(..)
                | Fault::ReplicationStalls => {}
                Fault::Provider(provider, fault) => {
                    provider_faults.insert(*provider, *fault);
                }
                Fault::Nameservers(provider, fault) => {
                    nameserver_faults.insert((*provider, *fault));
                }
                Fault::WrongKey(node) => drop(refused.insert(*node)),
                Fault::LeaderCutOff | Fault::LeaderPowerLoss | Fault::LeaderWrongKey => {
                    unreachable!("`with_current_leader` replaces them")
                }
            }
        }
        self.cluster.world.set_down(down_services(&faults));
        self.cluster
            .world
            .set_provider_faults(provider_faults, refused);
        self.cluster.world.set_nameserver_faults(nameserver_faults);
        if faults.contains(&Fault::ReplicationStalls) {
            self.cluster.table.stall();
        } else {
            self.cluster.table.resume();
        }
        self.truth.set_faults(faults);
        self.set_links(cut, paused);
        for a in 1..=NODES {
            for b in a + 1..=NODES {
                self.cluster
                    .sim
                    .set_link_fail_rate(node_ip(a), node_ip(b), loss);
                self.cluster
                    .sim
                    .set_link_max_message_latency(node_ip(a), node_ip(b), latency);
            }
        }
        for node in without_power.difference(&self.without_power) {
            self.cluster.sim.crash(node_ip(*node));
            self.cluster.disks[node].lose_power();
        }
        for node in self.without_power.difference(&without_power) {
            self.cluster.sim.bounce(node_ip(*node));
        }
        self.without_power = without_power;
    }

    fn set_links(&mut self, cut: BTreeSet<(IpAddr, IpAddr)>, paused: BTreeSet<(IpAddr, IpAddr)>) {
        for (from, to) in self.cut_links.difference(&cut) {
            self.cluster.sim.repair_oneway(*from, *to);
        }
        for (from, to) in self
            .paused_links
            .difference(&paused)
            .filter(|(from, to)| from < to)
        {
            self.cluster.sim.release(*from, *to);
        }
        for (from, to) in paused.iter().filter(|(from, to)| from < to) {
            self.cluster.sim.hold(*from, *to);
        }
        for (from, to) in &cut {
            self.cluster.sim.partition_oneway(*from, *to);
        }
        (self.cut_links, self.paused_links) = (cut, paused);
    }

    /// Ends all faults. The cluster must come to rest in time.
    fn recover(&mut self) -> Result<(), Violation> {
        self.faults.retain(|_, fault| *fault == Fault::Forgotten);
        self.apply_faults();
        self.trace("all faults end");
        // The last order of the operator may still be on its way.
        let last_order = self.now + 7_000;
        while self.now < last_order {
            self.tick()?;
        }
        let end = self.now + RECOVERY;
        while !self.has_recovered() && self.now < end {
            for order in self.orders_to_recover() {
                self.trace(&format!("order: {order}"));
                (1..=3).for_each(|node| self.cluster.order(node, order.clone()));
            }
            let pause = self.now + 2_000;
            while self.now < pause && !self.has_recovered() {
                self.tick()?;
            }
        }
        // A last late write may just have arrived.
        let end = self.now + CORRECTION;
        while self.now < end
            && (!self.is_at_rest()
                || self
                    .check(|invariant, view| invariant.at_rest(view))
                    .is_err())
        {
            self.tick()?;
        }
        self.check(|invariant, view| invariant.at_rest(view))?;
        self.run_until(
            0,
            &format!("the cluster is at rest {RECOVERY} ms after the last fault"),
            Self::is_at_rest,
        )
    }

    fn has_recovered(&self) -> bool {
        self.is_at_rest() && self.orders_to_recover().is_empty()
    }

    /// What only a person can do to bring the cluster to rest.
    fn orders_to_recover(&self) -> Vec<Order> {
        let mut orders = vec![];
        if self.replica.state().freeze().is_some() {
            orders.push(Order::Unfreeze(None));
        }
        for (region, drain) in self.replica.state().drains() {
            if drain.until.is_none() {
                orders.push(Order::Undrain(region_number(region)));
            }
        }
        for simulated in &self.services {
            let name = simulated.name;
            let service = self.service(name).expect("nobody removes it");
            if service.frozen().is_some() {
                orders.push(Order::Unfreeze(Some(name)));
            }
            if service
                .running_rollout()
                .is_some_and(|rollout| rollout.status == RolloutStatus::Paused)
            {
                orders.push(Order::ResumeRollout(name));
            }
            if invariants::waits_for_person(&self.cluster.world.lock(), service) {
                orders.push(Order::Switch {
                    service: name,
                    to: self.active(name),
                    overrides: &["drift"],
                    expected: Some(service.epoch().0),
                });
            }
            if service.source() != simulated.file(ServiceFile::Correct) {
                orders.push(Order::Apply(name, ServiceFile::Correct));
            }
        }
        orders
    }

    /// Moves a service, and lets its provider of grade C carry out the write of the epoch before once more.
    fn write_late(&mut self) -> Result<(), Violation> {
        let service = self
            .service(WRITTEN_LATE)
            .expect("nobody removes it")
            .clone();
        let epoch = service.epoch();
        let record = service.config().records[0].clone();
        let before = self.cluster.world.read(&record);
        let order = Order::Switch {
            service: WRITTEN_LATE,
            to: 1 - self.active(WRITTEN_LATE),
            overrides: &[],
            expected: Some(epoch.0),
        };
        (1..=3).for_each(|node| self.cluster.order(node, order.clone()));
        let has_moved = |run: &Self| {
            run.service(WRITTEN_LATE)
                .is_some_and(|it| it.open().is_none() && it.epoch() > epoch)
        };
        self.run_until(FORMING, "a person moves a service", has_moved)?;
        self.cluster.world.write_late(&record, before.clone());
        self.run_until(FORMING, "a late write is corrected", |run| {
            run.cluster.world.read(&record) != before
        })
    }

    /// Drains a region and undrains it. After each, the provider of grade C carries out the write of the set before once more.
    fn write_set_late(&mut self) -> Result<(), Violation> {
        let service = self.service(SET_WRITTEN_LATE).expect("nobody removes it");
        let record = service.config().records[0].clone();
        let region = self.read_random.below(3);
        for order in [Order::Drain(region, None), Order::Undrain(region)] {
            let before = self.cluster.world.read(&record);
            (1..=3).for_each(|node| self.cluster.order(node, order.clone()));
            self.run_until(FORMING, &format!("`{order}` changes a set"), |run| {
                let service = run.service(SET_WRITTEN_LATE);
                service.is_some_and(|it| it.open().is_none())
                    && run.cluster.world.read(&record).rrset != before.rrset
            })?;

            let decided = self.cluster.world.read(&record);
            self.cluster.world.write_late(&record, before);
            self.run_until(CORRECTION, "a late write of a set is corrected", |run| {
                run.cluster.world.read(&record) == decided
            })?;
        }
        self.run_until(
            RECOVERY,
            "the cluster is at rest after a drain",
            Self::is_at_rest,
        )
    }

    /// Takes a region down for every site. All records must leave it in time (invariant 9).
    fn lose_active_region(&mut self) -> Result<Duration, Violation> {
        let region = self.active(STRICT);
        let from = region_name(region);
        self.faults.insert(usize::MAX, Fault::RegionDown(region));
        // Sometimes the leader cannot write, and must hand over first.
        let hands_over = self.read_random.one_in(4);
        if hands_over {
            self.faults.insert(
                usize::MAX - 2,
                self.with_current_leader(Fault::LeaderWrongKey),
            );
        }
        let slack = if hands_over { SLACK + HANDOVER } else { SLACK };
        self.apply_faults();
        self.trace(&format!("region {from} goes down for every site"));
        let down_since = self.now;
        let has_switched = |run: &Self| {
            let mut services = run.replica.state().services().values();
            services.all(|service| {
                let observed = service.switches().find(|switch| switch.observed.is_some());
                service.config().name.as_str() == FORGOTTEN
                    || observed.is_some_and(|switch| !Traffic::decided(switch).has(region))
            })
        };
        let mut due_since = BTreeMap::new();
        while !has_switched(self) {
            self.tick()?;
            let due: BTreeSet<_> = self
                .replica
                .state()
                .due()
                .into_iter()
                .map(|intent| intent.service)
                .collect();
            due_since.retain(|service, _| due.contains(service));
            for service in due {
                let since = *due_since.entry(service.clone()).or_insert(self.now);
                if self.now > since + PROPOSAL {
                    return Err(self.violation(
                        12,
                        format!("{service}: its switch is due and nobody proposes it"),
                    ));
                }
            }
            if self.now > down_since + floor(FALL) + slack {
                let why = format!(
                    "some records stay in a region that is down for every site. {}",
                    self.services()
                );
                return Err(self.violation(9, why));
            }
        }
        let detection = Duration::from_millis(self.now - down_since);
        self.check(|invariant, view| invariant.at_rest(view))
            .or_else(|violation| {
                // A last switch may still be open.
                if violation.invariant == 9 {
                    Err(violation)
                } else {
                    Ok(())
                }
            })?;
        // Terraform sets a record back to the dead region, which Quorate corrects once.
        self.change_outside(STRICT, None, OutsideChange::Reset(region));
        let is_corrected = |run: &Self| {
            let service = run.service(STRICT).expect("nobody removes it");
            let answers = service
                .target()
                .map(|active| service.answers(active))
                .unwrap_or_default();
            answers
                .iter()
                .all(|(record, rrset)| run.cluster.world.read(record).rrset.as_ref() == Some(rrset))
        };
        let limit = 2 * u64::try_from(RECONCILE.as_millis()).expect("it is short") + slack;
        self.run_until(
            limit,
            "a record that was reset to a dead region is corrected",
            is_corrected,
        )?;
        Ok(detection)
    }
}
