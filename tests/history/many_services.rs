//! A replay of many services asks only some of them after each entry, and still makes each recorded switch.

use std::process::Command;

use quorate::history::replay::{self, Options, Source};

use crate::common::programs;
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
    for (i, from) in [(3, MINUTE), (9, MINUTE), (17, MINUTE + 21_000)] {
        world.faults.push(Fault {
            service: format!("s{i}"),
            region: "west".into(),
            from,
            to: from + 30_000,
            nodes: vec![1, 2, 3],
        });
    }
    world.run(10 * MINUTE);

    let report = replay::run(&Source::Bytes(world.bytes.clone()), &Options::default()).unwrap();
    let automatic = report.actual.iter().filter(|switch| switch.is_automatic);
    assert_eq!((automatic.count(), report.reproduces_recording), (6, true));

    // The last names of the alphabet have the switches, and must not be left out.
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, &world.bytes).unwrap();
    let listed = |options: &[&str]| {
        let mut command = Command::new(programs::quoratectl());
        command.args(["history", "replay"]).arg(file.path());
        String::from_utf8(command.args(options).output().unwrap().stdout).unwrap()
    };
    let all = listed(&[]);
    assert!(all.contains("\ns9 ") && all.contains("\ns17 "), "{all}");
    assert!(all.contains("all 24 services; below are only 20"), "{all}");
    let one = listed(&["--service", "s17"]);
    assert!(!one.contains("\ns9 ") && one.contains("\ns17 "), "{one}");
}
