//! The application, its region of `DynamoDB` and the leader die, in every order, with the settings of the guides.
//!
//! The application writes all the time. The table knows what has arrived, so each run knows what a switch really loses.

use std::time::{Duration, Instant};

use quorate::core::{Cause, NodeId, Rule, RuleOutcome, ServiceState, Switch};
use quorate::raft::simulated::{Disk, Replica};

use crate::simulation::clock::{self, TICK};
use crate::simulation::cluster::{Cluster, NODES, node_ip, region_ip};
use crate::simulation::operator::Order;
use crate::simulation::random::Random;
use crate::simulation::services::{REGIONS, address};
use crate::simulation::tables::AWS_REGIONS;

const SERVICE: &str = "app";
/// Three failures of the default probes take at most this long, in ms.
const POLICY_BOUND: u64 = 3 * 2_000 + 1_000;
/// How much later than that the provider may accept the write, in ms.
const SLACK: u64 = 2_000;
const LAG_LIMIT: Duration = Duration::from_secs(5);
const USUAL_DELAY: Duration = Duration::from_millis(700);
/// A switch that has not come after this time, in ms, is held.
const HELD: u64 = 25_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Death {
    Application,
    Table,
    Leader,
}

/// Who dies how many ms after the first.
type Deaths = Vec<(u64, Death)>;

struct Run<'a> {
    cluster: Cluster<'a>,
    now: u64,
    replica: Replica,
    /// Whether the application reports itself down without its table, as with the Laravel package.
    needs_table: bool,
    /// When the application or its table died, whichever was first.
    outage_began: Option<Instant>,
    /// Since when the probes fail, in ms.
    probes_fail: Option<u64>,
    /// The failover, and how long before the outage the first write was acknowledged that east lacked then.
    failover: Option<(Switch, Duration)>,
    /// When the provider accepted the write, in ms.
    written: Option<u64>,
}

impl Run<'_> {
    /// A cluster whose service has served for a while.
    fn start(seed: u64, delay: Duration, policy: &str, needs_table: bool) -> Self {
        clock::set(Duration::ZERO);
        let mut run = Self {
            cluster: Cluster::start(seed, 10_000),
            now: 0,
            replica: Replica::default(),
            needs_table,
            outage_began: None,
            probes_fail: None,
            failover: None,
            written: None,
        };
        run.cluster.table.set_delay(delay);
        run.cluster.order(1, Order::Init);
        run.advance_until("the cluster has formed", |run| {
            run.replica.state().observations().len() == 3
        });
        run.cluster.order(1, Order::ApplyText(service_file(policy)));
        run.advance_until("both regions are up, and the lag is known", |run| {
            let Some(service) = run.replica.state().services().values().next() else {
                return false;
            };
            let is_up = |region: &&str| service.up_since(&region.parse().unwrap()).is_some();
            let lag = run
                .replica
                .state()
                .lag_bound(service, &REGIONS[1].parse().unwrap());
            REGIONS[..2].iter().all(is_up) && lag.bound.is_some()
        });
        // Deaths fall at any moment between two heartbeats, probes and samples.
        run.advance(Random::new(seed).between(0, 2_000));
        run
    }

    fn service(&self) -> &ServiceState {
        self.replica
            .state()
            .services()
            .values()
            .next()
            .expect("it is applied")
    }

    fn advance(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.now < end {
            self.now += TICK;
            self.cluster.step(self.now);
            for disk in self.cluster.disks.values() {
                while self.replica.apply_next(disk).is_some() {}
            }
            self.note_failover();
        }
    }

    fn advance_until(&mut self, goal: &str, is_reached: impl Fn(&Self) -> bool) {
        let deadline = self.now + 60_000;
        while !is_reached(self) {
            assert!(self.now < deadline, "not reached: {goal}");
            self.advance(TICK);
        }
    }

    fn note_failover(&mut self) {
        let Some(service) = self.replica.state().services().values().next() else {
            return;
        };
        let Some(switch) = service
            .switches()
            .find(|switch| switch.cause == Cause::Failover)
        else {
            return;
        };
        let outage_began = self.outage_began.expect("a failover needs an outage");
        let lost = outage_began.saturating_duration_since(self.cluster.table.replicated_until());
        self.failover.get_or_insert_with(|| (switch.clone(), lost));
        let (record, east) = service.answers(&switch.to).remove(0);
        if self.cluster.world.read(&record).rrset == Some(east) {
            self.written.get_or_insert(self.now);
        }
    }

    fn leader(&self) -> NodeId {
        self.cluster
            .disks
            .values()
            .filter_map(Disk::leader)
            .max()
            .expect("a leader")
            .1
    }

    fn cut_power(&mut self, node: NodeId) {
        self.cluster.sim.crash(node_ip(node));
        self.cluster.disks[&node].lose_power();
    }

    fn kill(&mut self, death: Death) {
        match death {
            Death::Leader => return self.cut_power(self.leader()),
            Death::Application => {
                (1..=NODES).for_each(|node| self.cluster.sim.partition(node_ip(node), region_ip(0)))
            }
            Death::Table => self.cluster.table.kill_west(),
        }
        self.outage_began.get_or_insert_with(Instant::now);
        if death == Death::Application || self.needs_table {
            self.cluster.world.set_down([(SERVICE, 0)].into());
            self.probes_fail.get_or_insert(self.now);
        }
    }

    fn play(&mut self, deaths: &[(u64, Death)]) {
        let began = self.now;
        for (after, death) in deaths {
            self.advance((began + after).saturating_sub(self.now));
            // Later deaths find the traffic gone.
            if self.written.is_some() {
                return;
            }
            self.kill(*death);
        }
    }

    /// Waits for the failover. Returns the loss that its evidence states, which must cover the real one.
    fn stated_loss(&mut self, case: &str) -> Duration {
        let end = self.now + HELD;
        while self.written.is_none() && self.now < end {
            self.advance(TICK);
        }
        let Some((switch, lost)) = &self.failover else {
            panic!("{case}: no failover: {}", self.explanation())
        };
        let stated = switch
            .evidence
            .lost_writes
            .as_ref()
            .and_then(|lost| lost.bound)
            .expect("a bound");
        assert!(
            stated >= *lost,
            "{case}: writes of {lost:?} are lost, and the evidence states {stated:?}"
        );
        stated
    }

    /// No failover comes, and the lag is the reason.
    fn assert_held(&mut self, case: &str) {
        self.advance(HELD);
        assert!(
            self.failover.is_none(),
            "{case}: traffic moved: {:?}",
            self.failover
        );
        let explained = self
            .replica
            .state()
            .explain(&self.service().config().name, None)
            .expect("the service");
        let holding = explained
            .rules
            .iter()
            .map(|rule| &rule.result)
            .filter(|result| !result.permits());
        let holding: Vec<_> = holding
            .map(|result| (result.rule, result.outcome))
            .collect();
        assert_eq!(
            holding,
            [(Rule::GateLag, RuleOutcome::Fail)],
            "{case}: {}",
            explained.conclusion
        );
    }

    fn explanation(&self) -> String {
        self.replica
            .state()
            .explain(&self.service().config().name, None)
            .expect("the service")
            .conclusion
    }
}

/// The default probes and policy, and the limit of `dynamodb.md`.
fn service_file(policy: &str) -> String {
    let region = |i: usize| {
        format!(
            "[[region]]\nname = '{}'\nvalues = {{ A = ['{}'] }}\ndynamodb = {{ table = 'cache', region = '{}' }}\n\
             probe = {{ http = 'http://{}:80/health/{SERVICE}', json = {{ '/status' = 'UP' }} }}\n",
            REGIONS[i],
            address(i),
            AWS_REGIONS[i],
            region_ip(i),
        )
    };
    let record =
        "[[record]]\nprovider = 'a'\nzone = 'example.test'\nname = 'app'\ntype = 'A'\nttl = 30\n";
    let limit = LAG_LIMIT.as_secs();
    format!(
        "name = '{SERVICE}'\n{record}{}{}[policy]\nmax_replication_lag = '{limit}s'\n{policy}",
        region(0),
        region(1)
    )
}

/// Every order of the three deaths, with each of these pauses between one and the next.
fn every_order(pauses: &[u64]) -> Vec<Deaths> {
    use Death::{Application as A, Leader as L, Table as T};
    let mut all = vec![];
    for [first, second, third] in [
        [A, T, L],
        [A, L, T],
        [T, A, L],
        [T, L, A],
        [L, A, T],
        [L, T, A],
    ] {
        for (one, two) in pauses
            .iter()
            .flat_map(|one| pauses.iter().map(move |two| (one, two)))
        {
            let mut deaths = vec![(0, first), (*one, second), (one + two, third)];
            deaths.sort_unstable();
            all.push(deaths);
        }
    }
    all.sort();
    all.dedup();
    all
}

/// Plays each order. `needs_table` chooses the kinds of application for the order of that number.
fn traffic_moves(orders: Vec<Deaths>, needs_table: impl Fn(u64) -> &'static [bool]) {
    let (mut runs, mut slowest, mut greatest) = (0, 0, Duration::ZERO);
    for (seed, deaths) in (0..).zip(orders) {
        let at = |wanted| {
            deaths
                .iter()
                .find(|(_, death)| *death == wanted)
                .expect("all three die")
                .0
        };
        // An application that serves for longer without its table has another test.
        let serves_on = at(Death::Application) > at(Death::Table) + 20_000;
        for needs_table in if serves_on {
            &[true]
        } else {
            needs_table(seed)
        } {
            let case = format!("seed {seed}, {deaths:?}, needs_table: {needs_table}");
            let mut run = Run::start(seed, USUAL_DELAY, "", *needs_table);
            run.play(&deaths);
            let stated = run.stated_loss(&case);
            assert!(stated <= LAG_LIMIT, "{case}: {stated:?}");
            let took = run.written.expect("the write") - run.probes_fail.expect("the outage");
            assert!(
                took <= POLICY_BOUND + SLACK,
                "{case}: the write came after {took} ms"
            );
            runs += 1;
            slowest = slowest.max(took);
            greatest = greatest.max(stated);
        }
    }
    println!(
        "MEASURED {runs} disasters: the slowest write came after {slowest} ms, the greatest stated loss is {greatest:?}"
    );
}

#[test]
fn traffic_moves_in_every_order_of_the_three_deaths() {
    traffic_moves(every_order(&[0, 1_500, 20_000]), |seed| {
        if seed.is_multiple_of(2) {
            &[true]
        } else {
            &[false]
        }
    });
}

#[test]
#[ignore = "takes minutes: tests/run.sh --long runs it"]
fn traffic_moves_with_any_pause_between_the_three_deaths() {
    traffic_moves(
        every_order(&[
            0, 300, 900, 1_500, 2_100, 3_000, 5_000, 7_000, 12_000, 20_000,
        ]),
        |_| &[true, false],
    );
}

/// The worst moment for the leader's death is just before it would have logged the table's.
#[test]
#[ignore = "takes minutes: tests/run.sh --long runs it"]
fn traffic_moves_when_the_leader_dies_soon_after_the_table() {
    let deaths = |ms| {
        vec![
            (0, Death::Application),
            (0, Death::Table),
            (ms, Death::Leader),
        ]
    };
    traffic_moves((0..2_200).step_by(40).map(deaths).collect(), |_| &[true]);
}

#[test]
fn a_replica_far_behind_blocks_whatever_the_policy_says_of_unknown_gates() {
    let together = [
        (0, Death::Application),
        (0, Death::Table),
        (0, Death::Leader),
    ];
    // The new leader has the verdict before its first measurement.
    let leader_last = [(0, Death::Application), (10_000, Death::Leader)];
    for (seed, deaths) in [&together[..], &leader_last].into_iter().enumerate() {
        for policy in ["", "gate_unknown = 'pass'"] {
            let mut run = Run::start(seed as u64, Duration::from_secs(20), policy, true);
            run.play(deaths);
            run.assert_held(&format!("{deaths:?}, {policy}"));
        }
    }
}

/// Log time stands still without a leader, and the application goes on writing.
#[test]
fn the_time_without_a_leader_counts() {
    for policy in ["", "max_gate_hold = '5s'"] {
        let mut run = Run::start(1, USUAL_DELAY, policy, true);
        let leader = run.leader();
        let others: Vec<_> = (1..=3)
            .filter(|node| *node != leader)
            .map(node_ip)
            .collect();
        run.advance(15_000);
        run.cluster.table.stall();
        run.kill(Death::Leader);
        run.cluster.sim.partition(others[0], others[1]);
        run.advance(10_000);
        run.play(&[(0, Death::Application), (0, Death::Table)]);
        run.cluster.sim.repair(others[0], others[1]);
        if policy.is_empty() {
            run.assert_held("no hold limit");
        } else {
            assert!(run.stated_loss(policy) > Duration::from_secs(10));
        }
    }
}

#[test]
fn a_table_that_dies_long_before_its_application_holds_the_failover_as_long_as_the_policy_says() {
    let deaths = [
        (0, Death::Table),
        (30_000, Death::Application),
        (30_000, Death::Leader),
    ];
    let mut run = Run::start(1, USUAL_DELAY, "", false);
    run.play(&deaths);
    run.assert_held("by default");

    let mut run = Run::start(1, USUAL_DELAY, "max_gate_hold = '10s'", false);
    run.play(&deaths);
    assert!(
        run.stated_loss("with a limit") > Duration::from_secs(30),
        "the region may have written all the time"
    );
    let took = run.written.expect("the write") - run.probes_fail.expect("the outage");
    assert!(
        (14_000..=10_000 + POLICY_BOUND + SLACK).contains(&took),
        "the write came after {took} ms"
    );
}
