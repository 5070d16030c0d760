//! One script with each of many timings: what chance would hit too seldom.

use super::library::mismatch;
use super::process::{self, side_by_side};
use super::script::Seconds;

fn check(scripts: impl IntoIterator<Item = String, IntoIter: Send>) {
    let failures = side_by_side(scripts.into_iter().enumerate(), |(seed, text)| {
        let script = format!("seed {seed}\n{text}").parse().unwrap();
        mismatch(&script).map(|why| format!("\n{why}\n{script}"))
    });
    assert!(!failures.is_empty());
    let failures: String = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{failures}");
}

/// The application, its table and the leader die at these times, with the default probes and the limit of the guide.
fn disaster([application, table, leader]: [u64; 3], needs_table: bool) -> String {
    let outage = if needs_table {
        application.min(table)
    } else {
        application
    };
    // Three failures take 7 s at most, and the write may take two more.
    let mut lines = [
        (outage, "gone app eu"),
        (table, "table-down eu"),
        (leader, "power-off leader"),
        (outage + 9_000, "expect dns app is us"),
    ];
    lines.sort_by_key(|(at, _)| *at);
    let lines = lines
        .map(|(at, event)| format!("{} {event}\n", Seconds(at)))
        .concat();
    let longest_loss = match outage.checked_sub(table) {
        // While the table lives, the stated loss counts on until the decision.
        None => 5_250,
        Some(..=10_000) => 5_001,
        // An application that outlives its table for longer may have taken writes until its verdict.
        Some(outlived) => outlived + 9_000,
    };
    format!(
        "service app table=yes max_replication_lag=5s interval=2s timeout=1s\n{lines}until loss app below {}",
        Seconds(longest_loss)
    )
}

fn disasters(pauses: &[u64]) -> Vec<String> {
    let mut scripts = vec![];
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        for (first, second) in pauses
            .iter()
            .flat_map(|first| pauses.iter().map(move |second| (*first, *second)))
        {
            let times = order.map(|place| [0, first, first + second][place]);
            scripts.push(disaster(times, true));
            // An application that serves for longer without its table has a script of its own.
            scripts.extend((times[0] <= times[1] + 20_000).then(|| disaster(times, false)));
        }
    }
    scripts.sort();
    scripts.dedup();
    scripts
}

#[test]
#[ignore = "tier: changed"]
fn traffic_moves_when_application_table_and_leader_die_together() {
    check(disasters(&[0]));
}

#[test]
#[ignore = "tier: release"]
fn traffic_moves_with_any_pause_between_the_three_deaths() {
    check(disasters(&[
        0, 300, 900, 1_500, 2_100, 3_000, 5_000, 7_000, 12_000, 20_000,
    ]));
    // The worst moment for the leader's death is just before it would have logged the table's.
    check(
        (0..2_200)
            .step_by(50)
            .map(|leader| disaster([0, 0, leader], true)),
    );
}

/// The leader dies at many moments of a failover, and of a person's switch.
#[test]
#[ignore = "tier: changed"]
fn a_leader_that_dies_at_any_moment_of_a_switch_costs_only_time() {
    let failovers = (2_000..3_200).step_by(300).map(|at| ("down app eu", at));
    let switches = (50..450).step_by(100).map(|at| ("switch app us", at));
    check(failovers.chain(switches).map(|(cause, at)| {
        // A person repeats a command that may have been lost.
        let again = if cause.starts_with("switch") { "6 switch app us\n" } else { "" };
        format!(
            "service app\n0 {cause}\n{} power-off leader\n{again}until status app active_region is us\n\
             until status app phase is serving\nexpect history app is eu us",
            Seconds(at)
        )
    }));
}

const STEPS: [&str; 6] = ["scale", "fence", "catch-up", "promote", "route", "purge"];
const CAUSES: [&str; 2] = ["0 switch app us", "0 down app eu"];

fn one_promotion(cause: &str, troubles: &str) -> String {
    format!(
        "service app steps=database promotion=automatic lease=6s\n{cause}\n{troubles}until writers app is us\n\
         until status app active_region is us\nuntil status app phase is serving\n\
         expect decisions app is eu us\nexpect promotions app is 1"
    )
}

#[test]
#[ignore = "tier: changed"]
fn a_switch_loses_a_leader_during_each_step() {
    let losses = STEPS
        .map(|step| format!("until done app has {step}\npower-off leader for 0.5\n"))
        .concat();
    check(CAUSES.map(|cause| one_promotion(cause, &losses)));
}

#[test]
#[ignore = "tier: release"]
fn a_switch_loses_one_leader_at_any_moment() {
    let mut scripts = vec![];
    for step in STEPS {
        for delay in ["0", "0.1", "0.15", "0.2", "0.25"] {
            for loss in ["power-off", "isolate"] {
                scripts.extend(CAUSES.map(|cause| {
                    one_promotion(
                        cause,
                        &format!("until sent app has {step}\nwait {delay}\n{loss} leader\n"),
                    )
                }));
            }
        }
    }
    check(scripts);
}

#[test]
#[ignore = "tier: release"]
fn a_healthy_cluster_raises_no_notice_in_an_hour() {
    let script = "service app\nservice shop providers=b,c regions=3\nwait 3600\nexpect notices is none\ndown app us\nwithin 75 notices has not protected";
    check([script.to_owned()]);
}

/// The table in `deploy/guide/switching.md`.
#[test]
#[ignore = "tier: release"]
fn short_outages_move_traffic_only_if_the_policy_says_so() {
    let restarts = "gone app eu for 0.5\nwait 5\n".repeat(3);
    let outages =
        [1, 2, 3, 5, 8].map(|seconds| (seconds, 100, format!("gone app eu for {seconds}")));
    for (longest, runs, trouble) in outages.into_iter().chain([
        (0, 100, restarts),
        (0, 3, "lossy app eu 100\nwait 1200".to_owned()),
    ]) {
        let [usual, tolerant, quick] = ["", "fall=default", "confirm=1s"].map(|policy| {
            let outcomes = side_by_side(0..runs, |seed| {
                let script = format!(
                    "seed {seed}\nservice app interval=2s {policy}\n{} {trouble}\nwait 10",
                    Seconds(seed * 20)
                );
                process::run(&script.parse().unwrap())
            });
            assert_eq!(
                outcomes.iter().find_map(|outcome| outcome.court.surprise()),
                None
            );
            outcomes
                .iter()
                .filter(|outcome| {
                    ["switch failover", "switch degraded"]
                        .iter()
                        .any(|it| outcome.happened.contains(*it))
                })
                .count()
        });
        println!(
            "TABLE: {trouble:?}: of {runs} services {usual} move, {tolerant} with 3 of 5, and {quick} with confirm"
        );
        assert!(
            tolerant == usual,
            "3 of 5 moves traffic for no more of these"
        );
        assert!(longest >= 4 || usual == 0, "three failures take 4 s");
        assert!(longest >= 1 || quick == 0, "three failures take 1 s");
        assert!(longest < 8 || usual == 100 && quick == 100);
    }
}
