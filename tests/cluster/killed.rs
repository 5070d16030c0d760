//! A leader that is killed at a random instant of a switch costs time and nothing else (invariants 1, 5, 8 and 10).

use std::time::{Duration, Instant};

use rand::{Rng, SeedableRng, rngs::StdRng};

use crate::cluster::stage::{Health, INTERVAL, POLICY, Region, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;

const ROUNDS: u64 = 5;

/// The seed of the random instants. `QUORATE_SEED` sets another.
fn seed() -> u64 {
    std::env::var("QUORATE_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(20_251_019)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_leader_killed_at_any_instant_costs_time_only() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    let mut random = StdRng::seed_from_u64(seed());
    println!("seed {}", seed());
    let mut causes = vec!["adopt"];
    for round in 0..ROUNDS {
        let epoch = round + 2;
        let west_is_active = round % 2 == 0;
        let (from, to) = if west_is_active {
            (&regions.west, &regions.east)
        } else {
            (&regions.east, &regions.west)
        };
        let leader = cluster.leader();
        until("both regions are up long enough", SOON, || {
            let explained = cluster.ctl(&["explain", "app", "--to", to.name()]);
            let rules = explained.json["rules"].as_array()?;
            let passes = |name: &str| {
                rules
                    .iter()
                    .any(|rule| rule["rule"] == name && rule["outcome"] == "pass")
            };
            (passes("steady") && passes("candidate-up")).then_some(())
        });
        // A manual switch begins at once, and a failover once the sites agree.
        let by_hand = random.random_bool(0.5);
        let (cause, after) = if by_hand {
            ("manual", Duration::from_millis(random.random_range(0..250)))
        } else {
            (
                "failover",
                INTERVAL * 3 / 2 + Duration::from_millis(random.random_range(0..700)),
            )
        };
        causes.push(cause);
        let began = Instant::now();
        let acknowledged = begin_and_kill(&mut cluster, leader, (from, to), by_hand, after);
        let killed = Instant::now();
        is_committed(&cluster, to, epoch, by_hand, acknowledged);
        cluster.serves(to.name(), epoch);
        let seen = watch.until(if west_is_active { EAST } else { WEST }, SOON);
        // A successor needs an election first. An earlier change is the dead leader's own write.
        let done = if seen < killed + Duration::from_millis(300) {
            "after its write"
        } else {
            "before its write"
        };
        println!(
            "MEASURED round {round}: {cause} to {}, leader {leader} killed after {} ms, {done}; seen in DNS after {} ms",
            to.name(),
            after.as_millis(),
            seen.duration_since(began).as_millis()
        );
        from.set(Health::Up);
        cluster.node(leader).start();
        cluster.check_hashes();
    }
    cluster.check_switches(&causes);
    let seen = watch.end();
    let expected: Vec<_> = [WEST, EAST].into_iter().cycle().take(seen.len()).collect();
    assert_eq!(seen, expected, "the record went from region to region");
    assert_eq!(
        seen.len() as u64,
        ROUNDS + 1,
        "each switch was seen once, and no other"
    );
}

/// Begins a switch and kills the leader after a while. Returns whether a manual switch was acknowledged.
fn begin_and_kill(
    cluster: &mut Cluster,
    leader: u64,
    (from, to): (&Region, &Region),
    by_hand: bool,
    after: Duration,
) -> bool {
    if !by_hand {
        from.set(Health::BlackHole);
        std::thread::sleep(after);
        cluster.node(leader).kill();
        return false;
    }
    let ask = cluster.asker(leader);
    let region = to.name().to_owned();
    let asked = std::thread::spawn(move || {
        ask(&["--timeout", "3s", "switch", "start", "app", "--to", &region])
    });
    std::thread::sleep(after);
    cluster.node(leader).kill();
    let answer = asked.join().expect("no panic");
    assert!([0, 5, 6].contains(&answer.exit), "{answer:?}");
    answer.exit == 0
}

/// An acknowledged switch is in the log (invariant 7). One without an acknowledgement may be requested again.
fn is_committed(cluster: &Cluster, to: &Region, epoch: u64, by_hand: bool, acknowledged: bool) {
    let before = (epoch - 1).to_string();
    until("the switch is in the log", SOON, || {
        let at = cluster.app()?["epoch"].as_u64()?;
        if at >= epoch {
            return Some(());
        }
        assert!(!acknowledged, "epoch {epoch} was acknowledged and is lost");
        if by_hand {
            let again = cluster.ctl(&[
                "switch",
                "start",
                "app",
                "--to",
                to.name(),
                "--expected-epoch",
                &before,
            ]);
            assert!([0, 3, 5, 6].contains(&again.exit), "{again:?}");
        }
        None
    });
}
