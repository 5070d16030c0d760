//! How often a short outage moves traffic, with the usual policy and with `confirm`: for people who choose between them.

use std::{collections::BTreeMap, time::Duration};

use quorate::{core::Cause, raft::simulated::Replica};

use crate::simulation::clock::{self, TICK};
use crate::simulation::cluster::{Cluster, NODES, node_ip, region_ip};
use crate::simulation::invariants;
use crate::simulation::operator::Order;
use crate::simulation::random::Random;
use crate::simulation::services::{self, ServiceFile, SimulatedService};

/// The services that need no table and have no practice.
const SERVICES: &[SimulatedService] = services::SERVICES.split_at(7).0;
/// All of them run in these two regions here.
const REGIONS: &[&str] = services::REGIONS.split_at(2).0;

/// How often each kind of trouble comes.
const TIMES: usize = 30;
/// Between two of them, in ms: enough for a region to take over again.
const PAUSE: u64 = 40_000;

/// What happens to a region.
struct Trouble {
    name: &'static str,
    /// For how long it is gone, and then back, in ms.
    spans: &'static [(u64, u64)],
    /// The share of messages that are lost all the time.
    loss: f64,
}

const fn gone(name: &'static str, spans: &'static [(u64, u64)]) -> Trouble {
    Trouble {
        name,
        spans,
        loss: 0.0,
    }
}

const TROUBLES: [Trouble; 7] = [
    gone("gone for 1 s", &[(1_000, 0)]),
    gone("gone for 2 s", &[(2_000, 0)]),
    gone("gone for 3 s", &[(3_000, 0)]),
    gone("gone for 5 s", &[(5_000, 0)]),
    gone("gone for 8 s", &[(8_000, 0)]),
    gone(
        "three restarts of 500 ms",
        &[(500, 4_500), (500, 4_500), (500, 0)],
    ),
    Trouble {
        name: "1 % of the messages are lost",
        spans: &[],
        loss: 0.01,
    },
];

/// Every second service has `confirm`.
fn text_for(i: usize) -> String {
    let service = SimulatedService {
        regions: REGIONS.len(),
        ..SERVICES[i]
    };
    let text = service.file(ServiceFile::Correct);
    let text = text
        .replace("interval = '1000ms'", "interval = '2s'")
        .replace("opinion_ttl = '4s'\n", "");
    if i.is_multiple_of(2) {
        text
    } else {
        text.replace("fall = 3\n", "fall = 3\nconfirm = '1s'\n")
    }
}

struct Run<'a> {
    cluster: Cluster<'a>,
    now: u64,
    replica: Replica,
    /// Automatic switches by service.
    switches: BTreeMap<String, usize>,
}

impl Run<'_> {
    fn advance(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end {
            self.now += TICK;
            self.cluster.step(self.now);
            let disks: Vec<_> = self.cluster.disks.values().cloned().collect();
            for disk in &disks {
                while let Some(entry) = self.replica.apply_next(disk) {
                    if let Some((intent, _)) =
                        invariants::authorised(&entry).filter(|(i, _)| i.cause == Cause::Failover)
                    {
                        *self.switches.entry(intent.service.to_string()).or_default() += 1;
                    }
                }
            }
        }
    }

    fn set_region(&mut self, region: usize, is_there: bool) {
        for node in 1..=NODES {
            if is_there {
                self.cluster.sim.repair(node_ip(node), region_ip(region));
            } else {
                self.cluster.sim.partition(node_ip(node), region_ip(region));
            }
        }
    }

    /// The switches since the last call, of services without `confirm` and of those with it.
    fn take_switches(&mut self) -> [usize; 2] {
        let switches = std::mem::take(&mut self.switches);
        by_policy(|service| switches.get(service).copied().unwrap_or_default())
    }

    /// How many services of each policy are in this region.
    fn active_in(&self, region: usize) -> [usize; 2] {
        let services = self.replica.state().services();
        by_policy(|name| {
            let service = services
                .values()
                .find(|service| service.config().name.as_str() == name);
            let active = service.and_then(|service| service.serving());
            usize::from(active.is_some_and(|active| active.as_str() == REGIONS[region]))
        })
    }
}

/// A sum over the services without `confirm`, and one over those with it.
fn by_policy(count: impl Fn(&str) -> usize) -> [usize; 2] {
    [0, 1].map(|first| {
        SERVICES
            .iter()
            .skip(first)
            .step_by(2)
            .map(|service| count(service.name))
            .sum()
    })
}

#[test]
#[ignore = "takes minutes: tests/run.sh --long runs it"]
fn short_outages_move_traffic_only_if_the_policy_says_so() {
    println!(
        "probes every 2 s, fall = 3: how many of 100 services move        usual    confirm = 1s"
    );
    for (seed, trouble) in (1..).zip(TROUBLES) {
        let Trouble { name, spans, loss } = trouble;
        let ([usual, quick], hit) = count_switches(seed, spans, loss);
        println!(
            "{name:<60} {:>8} {:>15}",
            usual * 100 / hit[0].max(1),
            quick * 100 / hit[1].max(1)
        );
        let longest = spans
            .iter()
            .map(|(gone, _)| *gone)
            .max()
            .unwrap_or_default();
        assert!(
            longest >= 4_000 || usual == 0,
            "{name}: {usual} switches, although three failures take 4 s"
        );
        assert!(
            longest >= 1_000 || quick == 0,
            "{name}: {quick} switches, although three failures take 1 s"
        );
    }
}

/// The automatic switches, and how many services were in the region when it was in trouble.
fn count_switches(seed: u64, spans: &[(u64, u64)], loss: f64) -> ([usize; 2], [usize; 2]) {
    let mut random = Random::new(seed);
    clock::set(Duration::ZERO);
    let (cluster, replica) = (Cluster::start(seed, 10_000), Replica::default());
    let mut run = Run {
        cluster,
        now: 0,
        replica,
        switches: BTreeMap::new(),
    };
    run.cluster.order(1, Order::Init);
    run.advance(10_000);
    (0..SERVICES.len()).for_each(|i| run.cluster.order(1, Order::ApplyText(text_for(i))));
    run.advance(60_000);
    assert_eq!(run.replica.state().services().len(), SERVICES.len());
    run.take_switches();

    for (node, region) in
        (1..=NODES).flat_map(|node| (0..REGIONS.len()).map(move |region| (node, region)))
    {
        run.cluster
            .sim
            .set_link_fail_rate(node_ip(node), region_ip(region), loss);
    }
    let mut hit = [0, 0];
    for i in 0..TIMES {
        let region = i % REGIONS.len();
        run.advance(random.between(0, 2_000) / TICK * TICK);
        let active = run.active_in(region);
        hit = [hit[0] + active[0], hit[1] + active[1]];
        for (gone, back) in spans {
            run.set_region(region, false);
            run.advance(*gone);
            run.set_region(region, true);
            run.advance(*back);
        }
        run.advance(PAUSE);
    }
    (run.take_switches(), hit)
}
