//! The machines of the nodes: their power, disks, clocks and links.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, SystemTime};

use quorate::raft::simulated::Disk;
use quorate::raft::{Backup, Member, Restoration};
use quorate::rules::{Actor, Sabotage};
use quorate::runtime::simulated::{ClockShift, INTERNET};
use quorate::telling::ClusterState;
use quorate::tls::{Identity, PeerTls, Role, pki};
use tempfile::TempDir;
use tokio::runtime::{Handle, Id};

use super::clock::{self, HOUR, START};
use super::node::{self, cluster_id, ip};
use super::random::Random;
use super::script::{Fault, Seat};
use super::world::faults::Faults;
use super::world::{Machine, SharedWorld};

const SITES: [&str; Seat::COUNT] = ["paris", "oslo", "rome", "bern", "riga", "porto"];
const USUAL_SYNC: u64 = 3;
const CERTIFICATE_DAYS: u32 = 365;

thread_local! {
    /// turmoil gives each start of a host a runtime of its own.
    static MACHINES: RefCell<HashMap<Id, Machine>> = RefCell::default();
}

/// The machine whose code runs at this moment.
pub fn current_machine() -> Option<Machine> {
    let runtime = Handle::try_current().ok()?.id();
    MACHINES.with_borrow(|machines| machines.get(&runtime).copied())
}

struct Host {
    disk: Disk,
    shift: ClockShift,
    is_on: bool,
}

#[derive(Default, Clone, Copy, PartialEq)]
struct Link {
    /// From the lower id to the higher, and back.
    drops: [bool; 2],
    is_paused: bool,
    is_slow: bool,
    delay: u64,
}

pub struct Cluster {
    sim: turmoil::Sim<'static>,
    /// The step of the simulation. Messages arrive at its end.
    pub tick: u64,
    world: SharedWorld,
    hosts: BTreeMap<u64, Host>,
    links: BTreeMap<(u64, u64), Link>,
    /// The links that wait for a lost packet, and until when. turmoil's own losses are never sent again.
    stalls: BTreeMap<(u64, u64), u64>,
    random: Random,
    certificates: TempDir,
}

impl Cluster {
    pub fn new(seed: u64, world: &SharedWorld) -> Self {
        clock::set(Duration::ZERO);
        quorate::tls::install_cryptography();
        quorate::raft::simulated::begin(seed);
        assert!(
            INTERNET.set(Box::new(world.clone())).is_ok(),
            "a process plays one script"
        );
        Sabotage::play_last_release(|| {
            current_machine().is_some_and(|machine| machine.has_last_release)
        });

        let tick = if world.lock().round_trip() < 250 {
            25
        } else {
            50
        };
        let sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(SystemTime::UNIX_EPOCH + Duration::from_millis(START))
            .tick_duration(Duration::from_millis(tick))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(40))
            .tcp_capacity(4_096)
            .simulation_duration(Duration::from_hours(24))
            .build();
        let certificates = tempfile::tempdir().unwrap();
        pki::init(certificates.path(), &cluster_id(), CERTIFICATE_DAYS).unwrap();
        Self {
            sim,
            tick,
            world: world.clone(),
            hosts: BTreeMap::new(),
            links: BTreeMap::new(),
            stalls: BTreeMap::new(),
            random: Random::new(seed),
            certificates,
        }
    }

    pub fn admin_certificate(&self) -> PeerTls {
        let dir = self.certificates.path();
        let admin = Identity::Person {
            cluster: cluster_id(),
            role: Role::Admin,
            name: "op".into(),
        };
        let issued = pki::issue(dir, &admin, &[], CERTIFICATE_DAYS).unwrap();
        PeerTls::load(&dir.join("ca.crt"), &issued.certificate, &issued.key).unwrap()
    }

    /// No fault cuts their links to the nodes.
    pub fn start_clients(&mut self, clients: impl Future<Output = turmoil::Result> + 'static) {
        self.sim
            .client(IpAddr::from(Ipv4Addr::new(10, 0, 3, 1)), clients);
    }

    /// Starts a node with a new id and an empty store.
    pub fn start_node(&mut self, seat: Seat, has_last_release: bool) -> u64 {
        let id = self.hosts.len() as u64 + 1;
        let dir = self.certificates.path().to_owned();
        pki::issue(
            &dir,
            &Identity::Node {
                cluster: cluster_id(),
                id,
            },
            &[],
            CERTIFICATE_DAYS,
        )
        .unwrap();
        let is_guest = seat.0 == 1 && self.world.lock().cluster.has("shared_site");
        let site = SITES[if is_guest { 0 } else { seat.0 }];
        self.world.lock().nodes.insert(
            id,
            Machine {
                seat,
                site,
                is_lost: false,
                has_last_release,
            },
        );

        let disk = Disk::create(
            &node::data(id),
            cluster_id(),
            id,
            Duration::from_millis(USUAL_SYNC),
        );
        let shift = ClockShift::default();
        self.hosts.insert(
            id,
            Host {
                disk,
                shift: shift.clone(),
                is_on: true,
            },
        );
        let world = self.world.clone();
        self.sim.host(ip(id), move || {
            let machine = world.lock().nodes[&id];
            let running = node::run(id, world.clone(), dir.clone(), shift.clone());
            async move {
                MACHINES
                    .with_borrow_mut(|machines| machines.insert(Handle::current().id(), machine));
                running.await
            }
        });
        self.follow_faults();
        id
    }

    /// Stops a node, changes its machine, and starts it again if it still can run.
    pub fn change_machine(&mut self, id: u64, change: impl FnOnce(&mut Machine)) {
        self.set_power(id, false);
        {
            let mut world = self.world.lock();
            change(world.nodes.get_mut(&id).expect("it was started"));
            world.nodes_changed_at = world.now;
        }
        self.follow_faults();
    }

    /// Returns the id of the new cluster's only node.
    pub fn restore(&mut self, backup: &[u8]) -> u64 {
        for id in 1..=self.hosts.len() as u64 {
            self.change_machine(id, |machine| machine.is_lost = true);
        }
        let id = self.start_node(Seat(0), false);
        let restoration = Restoration {
            member: Member {
                site: SITES[0].parse().unwrap(),
                address: node::address(id),
            },
            by: Actor {
                name: "op".to_owned(),
                role: "admin".to_owned(),
            },
            source: "a backup".to_owned(),
            reason: "all nodes are lost".to_owned(),
            now: START + clock::now(),
        };
        let backup = Backup::decode(backup, ClusterState::TYPE).expect("the cluster's own backup");
        self.hosts[&id].disk.restore(backup, restoration).unwrap();
        self.world.lock().restored_at = Some(clock::now());
        id
    }

    /// The node that was elected last. Faults aim at it, and no judge asks this.
    pub fn leader(&self) -> Option<u64> {
        self.hosts
            .values()
            .filter_map(|host| host.disk.leader())
            .max()
            .map(|(_, id)| id)
    }

    /// Simulates one tick. Fails if a node has stopped by itself.
    pub fn step(&mut self) -> turmoil::Result {
        let now = clock::now() + self.tick;
        clock::set(Duration::from_millis(now));
        let have_faults_changed = self.world.lock().advance(now);
        if self.lose_packets(now) || have_faults_changed {
            self.follow_faults();
        }
        self.sim.step().map(drop)
    }

    /// Returns whether a link has stalled, or goes on again.
    fn lose_packets(&mut self, now: u64) -> bool {
        let before = self.stalls.clone();
        self.stalls.retain(|_, until| *until > now);
        if self.world.lock().faults.has(&Fault::PacketLoss) {
            for link in self.links.keys() {
                if self.random.one_in(1_000 / self.tick) {
                    // The second attempt may be lost too, and TCP then waits twice as long.
                    let attempts = if self.random.one_in(20) { 3 } else { 1 };
                    let until = now + attempts * self.random.between(200, 500);
                    self.stalls.entry(*link).or_insert(until);
                }
            }
        }
        self.stalls != before
    }

    fn follow_faults(&mut self) {
        let shared = self.world.clone();
        let world = shared.lock();
        for (id, machine) in &world.nodes {
            self.hosts[id].follow_faults(machine.seat, &world.faults);
            for (peer, other) in world.nodes.range(id + 1..) {
                let faults = &world.faults;
                let link = Link {
                    drops: [(machine, other), (other, machine)]
                        .map(|(from, to)| faults.any(|fault| fault.drops(from.seat, to.seat))),
                    is_paused: faults.pauses(machine.seat, other.seat)
                        || self.stalls.contains_key(&(*id, *peer)),
                    is_slow: faults.has(&Fault::Latency),
                    delay: faults
                        .active()
                        .iter()
                        .fold(0, |longest, fault| match fault {
                            Fault::Delay(one_way) => longest.max(one_way.0),
                            _ => longest,
                        }),
                };
                if self.links.insert((*id, *peer), link).unwrap_or_default() != link {
                    self.set_link(ip(*id), ip(*peer), link);
                }
            }
        }

        // A node that starts looks at the world.
        let running = world.running_nodes();
        drop(world);
        for id in 1..=self.hosts.len() as u64 {
            self.set_power(id, running.contains(&id));
        }
    }

    fn set_link(&mut self, one: IpAddr, other: IpAddr, link: Link) {
        let longest = link.delay + if link.is_slow { 400 } else { 40 };
        self.sim
            .set_link_latency(one, other, Duration::from_millis(link.delay.max(1)));
        self.sim
            .set_link_max_message_latency(one, other, Duration::from_millis(longest));
        // Both calls end a partition too.
        if link.is_paused {
            self.sim.hold(one, other)
        } else {
            self.sim.release(one, other)
        }
        for ((from, to), drops) in [(one, other), (other, one)].into_iter().zip(link.drops) {
            if drops {
                self.sim.partition_oneway(from, to);
            }
        }
    }

    fn set_power(&mut self, id: u64, is_on: bool) {
        let host = self.hosts.get_mut(&id).expect("it was started");
        match (std::mem::replace(&mut host.is_on, is_on), is_on) {
            (true, false) => {
                self.sim.crash(ip(id));
                host.disk.lose_power();
            }
            (false, true) => self.sim.bounce(ip(id)),
            _ => {}
        }
    }
}

impl Host {
    fn follow_faults(&self, seat: Seat, faults: &Faults) {
        let mut slowest = USUAL_SYNC;
        self.shift.set(0);
        for fault in faults.active() {
            match *fault {
                Fault::SlowDisks(sync) => slowest = slowest.max(sync.0),
                Fault::SlowDisk(own, sync) if own == seat => slowest = slowest.max(sync.0),
                Fault::DiskHangs(own) if own == seat => slowest = u64::MAX,
                Fault::WrongClock(own, hours) if own == seat => {
                    self.shift.set(hours * HOUR.cast_signed())
                }
                _ => {}
            }
        }
        self.disk.set_sync(Duration::from_millis(slowest));
    }
}
