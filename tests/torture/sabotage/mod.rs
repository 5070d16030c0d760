//! Breaks rules on purpose. The checkers must name the violated invariant, and must find nothing in the same scenario with all rules
//! intact.

mod incidents;

use std::{sync::Arc, time::Duration};

use nix::sys::signal::Signal;
use quorate::rules::Sabotage;
use tokio::runtime::Handle;

use crate::common::netns::Cut;
use crate::torture::clients::{Client, Observer};
use crate::torture::edn::{key, map, vector};
use crate::torture::fleet::TIMING;
use crate::torture::members::Members;
use crate::torture::services::{APP, REG};
use crate::torture::witness::Fault;
use crate::torture::world::World;
use crate::torture::{LONG, exclusive, partition, run, until};

/// How long requests may still be running. It is short, because no other fault is active.
const SLACK: Duration = Duration::from_millis(300);

type Scenario = fn(&World);

/// Runs a scenario with all rules intact, and then with `rule` broken, which must violate the `expected` invariants.
async fn detects(rule: Sabotage, timing: &str, scenario: Scenario, expected: &[&str]) {
    let Some(violations) = violations(None, timing, scenario).await else {
        return;
    };
    assert!(
        violations.is_empty(),
        "no rule is broken, but the checkers found: {violations:#?}"
    );
    detects_broken(rule, timing, scenario, expected).await;
}

/// Only the second half of [`detects`], for scenarios that every run of the torture has with all rules intact.
async fn detects_broken(rule: Sabotage, timing: &str, scenario: Scenario, expected: &[&str]) {
    let Some(violations) = violations(Some(rule), timing, scenario).await else {
        return;
    };
    for invariant in expected {
        let named = format!("{invariant}: ");
        let found = violations
            .iter()
            .any(|why| why.trim_start_matches(':').starts_with(&named));
        assert!(
            found,
            "breaking {rule:?} must violate {invariant}, but the checkers found: {violations:#?}"
        );
    }
}

/// What the checkers find in a scenario; `None` if this machine cannot run it.
async fn violations(
    broken: Option<Sabotage>,
    timing: &str,
    scenario: Scenario,
) -> Option<Vec<String>> {
    let _running = exclusive();
    let environment = broken.map(|rule| ("QUORATE_SABOTAGE".to_owned(), rule.as_str().to_owned()));
    let world = World::start(SLACK, timing, environment.into_iter().collect()).await?;
    let number = broken.map_or(0, |rule| rule as u64 + 1);
    let violations = tokio::task::block_in_place(|| run_scenario(&world, scenario, number));
    println!("{broken:?}: {violations:#?}");
    Some(violations)
}

fn run_scenario(world: &Arc<World>, scenario: Scenario, number: u64) -> Vec<String> {
    let mut observer = Observer::new(world);
    scenario(world);
    for service in [&APP, &REG] {
        observer.switches(service);
    }
    run::end(world);
    run::judge(world, number)
}

/// Cuts a node off from the others.
fn isolate(world: &World, node: u64) -> partition::Partition {
    let cut = partition::alone(&world.voters(), node);
    cut.cut(&world.fleet);
    world.history.node(node, "isolated", true);
    cut
}

fn mend(world: &World, node: u64, cut: &partition::Partition) {
    world.history.node(node, "isolated", false);
    cut.heal(&world.fleet);
    until("the node follows again", LONG, || {
        (world
            .fleet
            .at(node, &["--timeout", "2s", "verdict", "get", REG.name])
            .exit
            == 0)
            .then_some(())
    });
}

fn leader(world: &World) -> u64 {
    until("a leader is elected", LONG, || world.leader())
}

/// Another voter.
fn other(world: &World, than: u64) -> u64 {
    world
        .voters()
        .into_iter()
        .find(|node| *node != than)
        .expect("another voter")
}

/// Switches the register at this node and waits for the write.
fn switch(world: &World, client: &mut Client, node: u64, expected: u64, to: &str) {
    until("the register is switched", LONG, || {
        client.switch(world, node, expected, to)
    });
    until("the switch is written", LONG, || {
        (world.witness.record(REG.name)?.epoch == Some(expected + 1)).then_some(())
    });
}

/// Switches the register to epoch 2, and returns when the provider has the write. That waits for `release_update`.
fn begin_switch_and_hold_its_write(world: &World, client: &mut Client, node: u64) {
    world.witness.set(Fault::Hold);
    until("the intent is committed", LONG, || {
        client.switch(world, node, 1, "south")
    });
    let caught = tokio::time::timeout(LONG, world.witness.update_held());
    Handle::current()
        .block_on(caught)
        .expect("the leader sends its update");
}

/// A leader is isolated, the others go on, and a client reads from the old leader.
fn a_cut_off_leader_is_read(world: &World) {
    let (mut writer, mut reader) = (Client::new(&world.history), Client::new(&world.history));
    let old = leader(world);
    reader.read(world, old).expect("a leader answers");
    let cut = isolate(world, old);
    switch(world, &mut writer, other(world, old), 1, "south");
    for _ in 0..3 {
        reader.read(world, old);
    }
    mend(world, old, &cut);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn stale_reads_are_noticed() {
    detects(
        Sabotage::StaleReads,
        TIMING,
        a_cut_off_leader_is_read,
        &["linearizability"],
    )
    .await;
}

/// A leader is about to write and waits for the provider's answer about the record. It is isolated, its lease ends, and the answer
/// comes. Only the lease keeps it from writing then.
///
/// It must have inherited the switch. With its own, it would log that nothing was sent, and then need a commit to send.
fn a_cut_off_leader_has_an_intent(world: &World) {
    let author = leader(world);
    begin_switch_and_hold_its_write(world, &mut Client::new(&world.history), author);
    let old = other(world, author);
    // The others cannot reach the provider, so that only the old leader could write.
    let others: Vec<u8> = world
        .voters()
        .into_iter()
        .filter(|node| *node != old)
        .map(|node| world.fleet.slot(node))
        .collect();
    for slot in &others {
        world.fleet.net.cut_to(*slot, world.witness.proxy);
    }
    let step_downs = || {
        let logs = world
            .fleet
            .logs()
            .into_iter()
            .filter(|(node, _)| *node == old);
        logs.map(|(_, log)| log.matches("stepped down").count())
            .sum::<usize>()
    };
    let before = step_downs();
    world.witness.set(Fault::HoldQuestions);
    until("the leadership is handed over", LONG, || {
        let transfer = ["member", "lead", &old.to_string(), "--force"];
        (world.fleet.any(&transfer).exit == 0).then_some(())
    });
    until("the leader asks for the record", LONG, || {
        world.witness.holds_question_of(old, REG.name).then_some(())
    });
    let cut = isolate(world, old);
    // Longer than any lease. A question that timed out is asked again, and waits, too.
    std::thread::sleep(Duration::from_millis(crate::torture::fleet::LEASE_MS) + SLACK * 2);
    assert_eq!(
        step_downs(),
        before,
        "the leader stepped down too early for this test"
    );
    world.witness.set(Fault::None);
    // After that it cannot write, even with the broken rule.
    until("the old leader steps down", LONG, || {
        (step_downs() > before).then_some(())
    });
    for slot in others {
        world.fleet.net.heal(slot, Cut::Ways);
    }
    until("epoch 2 is written", LONG, || {
        (world.witness.record(REG.name)?.epoch == Some(2)).then_some(())
    });
    mend(world, old, &cut);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn writes_without_a_quorum_are_noticed() {
    detects(
        Sabotage::NoReadIndex,
        TIMING,
        a_cut_off_leader_has_an_intent,
        &["2"],
    )
    .await;
}

/// One of four sites is silent, and two of the others do not reach the active region: a majority only of those that report.
fn two_sites_of_four_report_an_outage(world: &World) {
    Members::new(world).add();
    // After an election, the reports of the old leader no longer count.
    let silent = leader(world);
    world.fleet.kill_node(silent);
    world.history.node(silent, "dead", true);
    leader(world);

    let dissenters: Vec<u64> = world
        .voters()
        .into_iter()
        .filter(|node| *node != silent)
        .take(2)
        .collect();
    let region = |dead_for: &[u64]| {
        map([
            ("service", APP.name.into()),
            ("region", APP.regions[0].0.into()),
            ("dead-for", vector(dead_for.iter().copied())),
            ("outage", false.into()),
            ("kind", key("region-half-reachable")),
        ])
    };
    let (net, active) = (&world.fleet.net, world.regions[APP.name][0].address());
    world.history.nemesis("region", region(&dissenters));
    for node in &dissenters {
        net.cut_to_as(Cut::Region(0), world.fleet.slot(*node), active);
    }
    std::thread::sleep(Duration::from_secs(12));
    for node in dissenters {
        net.heal(world.fleet.slot(node), Cut::Region(0));
    }
    world.history.nemesis("region", region(&[]));
    world.history.node(silent, "dead", false);
    world.fleet.start_node(silent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_quorum_of_those_that_report_is_noticed() {
    detects(
        Sabotage::QuorumOfReachable,
        TIMING,
        two_sites_of_four_report_an_outage,
        &["3"],
    )
    .await;
}

/// A leader is paused while its write is on the way. A successor finishes the epoch and switches back. Then the write arrives.
fn a_write_arrives_late(world: &World) {
    let mut client = Client::new(&world.history);
    let old = leader(world);
    begin_switch_and_hold_its_write(world, &mut client, old);
    world.history.node(old, "paused", true);
    world.fleet.signal(old, Signal::SIGSTOP);
    until("a successor finishes epoch 2", LONG, || {
        (world.witness.record(REG.name)?.epoch == Some(2)).then_some(())
    });
    switch(world, &mut client, other(world, old), 2, "north");
    world.witness.release_update();
    std::thread::sleep(Duration::from_secs(2));
    world.fleet.signal(old, Signal::SIGCONT);
    world.history.node(old, "paused", false);
    until("the old leader follows", LONG, || {
        (world
            .fleet
            .at(old, &["--timeout", "2s", "verdict", "get", REG.name])
            .exit
            == 0)
            .then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn writes_without_a_fence_are_noticed() {
    detects(Sabotage::NoFence, TIMING, a_write_arrives_late, &["6"]).await;
}
