//! Conversions that are killed at random moments. `QUORATE_SEED` draws other moments.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::Value;

use super::stage::{CONVERTED, Stage};
use crate::common::cluster::{Node, SOON};

const KILLS: u32 = 20;
/// After so many kills in a row the conversion may end, is checked, and begins again with the old stores.
const KILLS_IN_A_ROW: u32 = 4;

/// Converts the stopped cluster several times. It runs afterwards.
pub fn kill_conversions(stage: &mut Stage, history: &Value) {
    let seed = env::var("QUORATE_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(31);
    let mut random = StdRng::seed_from_u64(seed);
    for node in &stage.cluster.nodes {
        copy(&node.data(), &node.home().join("original"));
    }

    let length = finish_conversion(stage, history);
    println!(
        "MEASURED from the start of three nodes of {} to the conversion: {length:.1?}",
        stage.release
    );
    let mut reached = Vec::new();
    for _ in 0..KILLS / KILLS_IN_A_ROW {
        stage.cluster.nodes.iter_mut().for_each(put_back_original);
        // The steps on disk come first and are short, so early moments are more likely.
        let mut moments: Vec<_> = (0..KILLS_IN_A_ROW)
            .map(|_| length.mul_f64(1.1 * random.random::<f64>().powi(3)))
            .collect();
        moments.sort();
        for moment in moments {
            start_and_kill(stage, moment);
            reached.push(step(&stage.cluster.nodes[0]));
        }
        // Chance seldom hits the moment between the converting entry and its snapshot.
        if conversions(stage) == 0 {
            start_and_kill(stage, SOON);
            reached.push(step(&stage.cluster.nodes[0]));
        }
        finish_conversion(stage, history);
    }
    println!("MEASURED node 1 was killed at these steps: {reached:?}");
}

/// Kills all nodes after `moment`, or as soon as one has converted its state and is about to store it.
fn start_and_kill(stage: &mut Stage, moment: Duration) {
    let before = conversions(stage);
    stage.cluster.nodes.iter_mut().for_each(Node::start);
    let deadline = Instant::now() + moment;
    while Instant::now() < deadline && conversions(stage) == before {
        thread::sleep(Duration::from_millis(2));
    }
    stage.cluster.nodes.iter_mut().for_each(Node::kill);
}

fn conversions(stage: &Stage) -> usize {
    stage
        .cluster
        .nodes
        .iter()
        .map(|node| node.log().matches(CONVERTED).count())
        .sum()
}

/// Starts all nodes, and checks the result. Returns how long the conversion took.
fn finish_conversion(stage: &mut Stage, history: &Value) -> Duration {
    let began = Instant::now();
    stage.cluster.nodes.iter_mut().for_each(Node::start);
    stage.wait_until_converted();
    let length = began.elapsed();

    stage.assert_history(history);
    stage.cluster.check_hashes();
    for node in &stage.cluster.nodes {
        for file in ["identity", "snapshot"] {
            let kept =
                fs::read(node.data().join("format-1").join(file)).expect("a copy of the old store");
            assert!(
                kept == fs::read(node.home().join("original").join(file)).unwrap(),
                "node {}, {file}",
                node.id
            );
        }
    }
    length
}

/// How far a stopped node has come.
fn step(node: &Node) -> &'static str {
    let format = |file: &str| fs::read(node.data().join(file)).expect("a file of the store")[8];
    if format("snapshot") == 2 {
        "stored"
    } else if node.log().contains(CONVERTED) {
        "converted"
    } else if format("identity") == 2 {
        "opened"
    } else if node.data().join("format-1.partial").exists() {
        "copying"
    } else if node.data().join("format-1").exists() {
        "copied"
    } else {
        "started"
    }
}

fn put_back_original(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(node.data()).unwrap();
    fs::remove_file(node.home().join("log")).unwrap();
    copy(&node.home().join("original"), &node.data());
}

fn copy(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("--archive")
            .args([from, to])
            .status()
            .expect("cp to run")
            .success()
    );
}
