//! How long a replay of a day takes: 24 h of 100 endpoints seen from 3 sites, a report a site and second, with outages, flaps and
//! elections; under the recorded policy and under a stricter one at once, as `quoratectl replay` does it.

use std::time::Instant;

use quorate::history::replay::{self, CandidatePolicies, Options, Source};

use crate::common::recording::{self, Fault, World};
use crate::each_round;
use crate::nodes::QUORATE;
use crate::table::Table;

const HOUR: u64 = 3_600_000;

pub fn measure(table: &mut Table, rounds: u32) {
    let policy = "[policy]\nfall = 8\nquorum = 'all'\nfailback = 'automatic'\n";
    let candidates = CandidatePolicies::new(vec![("strict.toml".into(), policy.into())], vec![]);
    let options = Options {
        candidates,
        ..Options::default()
    };
    let days =
        [(5, 10), (50, 1)].map(|(services, probes)| (services, record_day(services, probes)));
    for _ in each_round("replay", rounds) {
        for (services, day) in &days {
            let began = Instant::now();
            let report = replay::run(day, &options).expect("a report");
            let row = format!("replay of a day with 100 endpoints in {services} services, s");
            table.add(&row, QUORATE, began.elapsed().as_secs_f64());
            assert!(
                report.reproduces_recording,
                "the recorded policy must make the recorded switches"
            );
            assert!(report.recording.gaps.is_empty() && report.recording.diverged.is_empty());
        }
    }
}

/// Each service has two regions with so many probes.
fn record_day(services: usize, probes: usize) -> Source {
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
    Source::Bytes(world.bytes)
}
