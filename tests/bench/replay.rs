//! How long a replay of a day takes: 24 h of 100 endpoints seen from 3 sites, a report a site and second, with outages, flaps and
//! elections; under the recorded policy and under a stricter one at once.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::common::cluster::quoratectl;
use crate::common::recording::{self, Fault, World};
use crate::each_round;
use crate::nodes::QUORATE;
use crate::table::Table;

const HOUR: u64 = 3_600_000;

pub fn measure(table: &mut Table, rounds: u32) {
    measure_calm_hour(table);
    let policy = "[policy]\nfall = 8\nquorum = 'all'\nfailback = 'automatic'\n";
    let file = tempfile::NamedTempFile::with_suffix(".toml").expect("a file");
    fs::write(&file, policy).expect("the policy");
    let policy = file.path().display().to_string();
    let days = [(5, 10), (50, 1)]
        .map(|(services, probes)| {
            (
                services,
                std::thread::spawn(move || saved_day(services, probes)),
            )
        })
        .map(|(services, day)| (services, day.join().expect("a day")));
    for _ in each_round("replay", rounds.div_ceil(2)) {
        for (services, day) in &days {
            let answer = quoratectl(&["history", "replay", day, "--policy", &policy]);
            let took = answer.took;
            let report = answer.ok();
            assert_eq!(
                report["reproduces_recording"], true,
                "the recorded policy must make the recorded switches"
            );
            assert_eq!(report["recording"]["gaps"], json!([]));
            assert_eq!(report["recording"]["diverged"], json!([]));
            let row = format!("replay of a day with 100 endpoints in {services} services, s");
            table.add(&row, QUORATE, took.as_secs_f64());
        }
    }
}

/// A calm day of 1,000 services would take long to record. So this is what a second calm hour adds to the first.
fn measure_calm_hour(table: &mut Table) {
    let file = |i| recording::service(&format!("s{i}"), 1, "2s", "");
    let mut world = World::new(&(0..1_000).map(file).collect::<Vec<_>>(), 2_000);
    let saved = tempfile::NamedTempFile::new().expect("a file");
    let [one, two] = [1, 2].map(|hours| {
        world.run(hours * HOUR);
        fs::write(&saved, &world.bytes).expect("the recording");
        let answer = quoratectl(&["history", "replay", &saved.path().display().to_string()]);
        let took = answer.took.as_secs_f64();
        answer.ok();
        took
    });
    table.add(
        "replay of 1,000 services: the first hour, with their creation, s",
        QUORATE,
        one,
    );
    table.add(
        "replay of 1,000 services: a further calm hour, s",
        QUORATE,
        two - one,
    );
}

/// The path of a day's recording. It takes minutes to make, so it is kept until the code that describes the day changes.
fn saved_day(services: usize, probes: usize) -> String {
    let recipe = concat!(
        include_str!("replay.rs"),
        include_str!("../common/recording.rs")
    );
    let file = format!(
        "{}/day-{services}-{:x}.qh",
        env!("CARGO_TARGET_TMPDIR"),
        crc32fast::hash(recipe.as_bytes())
    );
    if !Path::new(&file).exists() {
        let partial = format!("{file}.partial");
        fs::write(&partial, record_day(services, probes)).expect("the recording");
        fs::rename(partial, &file).expect("its name");
    }
    file
}

/// Each service has two regions with so many probes.
fn record_day(services: usize, probes: usize) -> Vec<u8> {
    let names: Vec<String> = (0..services).map(|i| format!("s{i}")).collect();
    let files: Vec<String> = names
        .iter()
        .map(|name| recording::service(name, probes, "2s", "failback = 'automatic'\n"))
        .collect();
    let mut world = World::new(&files, 2_000);
    for hour in 0..24 {
        for (i, name) in names.iter().enumerate().filter(|(i, _)| i % 5 == 0) {
            // A long one, and a short one that two sites see.
            let from = hour * HOUR + 600_000 + i as u64 * 5_000;
            let fault = |from, to, nodes| Fault {
                service: name.clone(),
                region: "west".into(),
                from,
                to,
                nodes,
            };
            world.faults = world
                .faults
                .drain(..)
                .filter(|of| of.to > world.now)
                .collect();
            world
                .faults
                .push(fault(from, from + 900_000, vec![1, 2, 3]));
            world
                .faults
                .push(fault(from + 1_800_000, from + 1_809_000, vec![1, 3]));
        }
        world.run(hour * HOUR + HOUR / 2);
        world.snapshot();
        world.run((hour + 1) * HOUR);
        if hour % 8 == 7 {
            world.elect();
        }
    }
    world.bytes
}
