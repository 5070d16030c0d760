//! A replay of many services asks only some of them after each entry, and still makes each recorded switch.

use quorate::history::replay::{self, Options, Source};

use crate::common::recording::{self, Fault, World};

const MINUTE: u64 = 60_000;

#[test]
#[ignore = "tier: changed"]
fn failovers_and_late_failbacks_of_many_services_are_reproduced() {
    let policy = "fall = 3\nfailback = 'automatic'\nsteady = '10s'\n";
    let files: Vec<_> = (0..24)
        .map(|i| recording::service(&format!("s{i}"), 1, "2s", policy))
        .collect();
    let mut world = World::new(&files, 2_000);
    for (i, from) in [(3, MINUTE), (4, MINUTE), (17, MINUTE + 21_000)] {
        world.faults.push(Fault {
            service: format!("s{i}"),
            region: "west".into(),
            from,
            to: from + 30_000,
            nodes: vec![1, 2, 3],
        });
    }
    world.run(10 * MINUTE);

    let report = replay::run(&Source::Bytes(world.bytes), &Options::default()).unwrap();
    let automatic = report.actual.iter().filter(|switch| switch.is_automatic);
    assert_eq!((automatic.count(), report.reproduces_recording), (6, true));
}
