//! Replays of simulated worlds: the recorded policy repeats its switches, and others do what they would have done live.

use std::{collections::BTreeMap, time::Duration};

use quorate::history::replay::{
    self, CandidatePolicies, Options, Outage, ReplayError, Report, Source,
};
use quorate::rules::{Action, Cause, Epoch, Freeze, Intent, RegionName, Response};

use crate::common::recording::{self, Fault, WALL, World};

pub(super) const POLICY: &str = "fall = 3\nrise = 2\nsteady = '100ms'\n";

pub(super) fn fault(region: &str, from: u64, to: u64, nodes: &[u64]) -> Fault {
    Fault {
        service: "app".into(),
        region: region.into(),
        from,
        to,
        nodes: nodes.to_vec(),
    }
}

/// A service under `policy`. West fails from 30 s to 200 s, for 4 s at 300 s, and for one site from 330 s to 340 s.
fn world(policy: &str) -> World {
    let mut world = World::new(&[recording::service("app", 1, "1s", policy)], 1_000);
    world.faults = vec![
        fault("west", 30_000, 200_000, &[1, 2, 3]),
        fault("west", 300_000, 304_000, &[1, 2]),
        fault("west", 330_000, 340_000, &[3]),
    ];
    world.run(210_000);
    switch_manually(&mut world, "west");
    world.snapshot();
    world.run(400_000);
    world
}

/// An operator switches to a region, unless it is already active.
fn switch_manually(world: &mut World, to: &str) {
    let to: RegionName = to.parse().unwrap();
    let service = &world.state.services()["app"];
    if service.primary() == Some(&to) {
        return;
    }
    let cause = Cause::Manual {
        by: "ada".into(),
        reason: "back".into(),
        overrides: [].into(),
        is_outage: false,
    };
    let (name, epoch) = (service.config().name.clone(), service.epoch().next());
    world.apply(Action::Authorise(Intent {
        service: name.clone(),
        epoch,
        to,
        cause,
        found: None,
    }));
    world.apply(Action::Written {
        service: name.clone(),
        epoch,
        receipts: BTreeMap::default(),
    });
    world.apply(Action::Observed {
        service: name,
        epoch,
        answers: vec![],
    });
}

/// The recorded policy. An outage that ended within a minute was no reason to switch.
fn options() -> Options {
    Options {
        false_within: Some(Duration::from_secs(60)),
        ..Options::default()
    }
}

fn candidate(policy: &str) -> Options {
    let file = ("candidate.toml".to_owned(), format!("[policy]\n{policy}"));
    Options {
        candidates: CandidatePolicies::new(vec![file], vec![]),
        ..options()
    }
}

pub(super) fn replay(world: &World, options: &Options) -> Report {
    replay::run(&Source::Bytes(world.bytes.clone()), options).unwrap()
}

/// Cause, target, log time and index of each.
pub(super) fn events(switches: &[replay::SwitchLine]) -> Vec<(&str, &str, u64, u64)> {
    switches
        .iter()
        .map(|of| (of.cause, of.to.as_str(), of.log_ms, of.index))
        .collect()
}

#[test]
fn the_recorded_policy_repeats_its_switches() {
    let world = world(POLICY);
    let report = replay(&world, &options());
    assert!(
        report.reproduces_recording
            && report.recording.diverged.is_empty()
            && report.recording.gaps.is_empty()
    );
    let actual = events(&report.actual);
    let causes: Vec<_> = actual.iter().map(|of| (of.0, of.1)).collect();
    assert_eq!(
        causes,
        [
            ("adopt", "west"),
            ("failover", "east"),
            ("manual", "west"),
            ("failover", "east")
        ]
    );
    assert_eq!(events(&report.recorded.switches), actual);
    assert_eq!(
        events(&report.candidate.switches),
        actual,
        "without a candidate the recorded policy runs"
    );
    let failover = &report.recorded.switches[1];
    // Three failures, a second apart. The second site's probes come a third of a second after the first's.
    let detection = failover.detection_ms.unwrap();
    assert!((2_000..2_700).contains(&detection), "{detection}");
    assert_eq!(failover.false_because, None);
    let second = &report.recorded.switches[3];
    assert!(
        second
            .false_because
            .as_ref()
            .unwrap()
            .contains("pass again"),
        "{second:?}"
    );
    assert_eq!(
        (report.recorded.automatic, report.recorded.false_switches),
        (2, 1)
    );
    assert_eq!(
        (
            report.recorded.detection_p50_ms,
            report.recorded.detection_max_ms
        ),
        (Some(detection), Some(detection))
    );
    assert_eq!(report.outages.len(), 2, "{:?}", report.outages);
}

/// Compares the replay of a policy with the same policy live in the same world.
#[test]
#[ignore = "tier: changed"]
fn another_policy_does_what_it_would_have_done_live() {
    for (policy, exact) in [
        ("fall = 2\nrise = 2\nsteady = '100ms'\n", true),
        ("fall = 1\nrise = 1\nsteady = '100ms'\n", true),
        (
            "fall = 3\nrise = 2\nsteady = '100ms'\nfailback = 'automatic'\n",
            true,
        ),
        (
            "fall = 3\nrise = 2\nquorum = 'all'\nsteady = '100ms'\n",
            true,
        ),
        // East must have been up for two minutes: the first failover waits for that.
        ("fall = 3\nrise = 2\nsteady = '2m'\n", true),
        ("fall = 6\nrise = 2\nsteady = '100ms'\n", false),
        (
            "fall = 3\nrise = 9\nsteady = '100ms'\nfailback = 'automatic'\n",
            false,
        ),
    ] {
        let (recorded, live) = (world(POLICY), world(policy));
        let replayed = replay(&recorded, &candidate(policy));
        let lived = replay(&live, &options());
        let times = |switches: &[replay::SwitchLine]| -> Vec<_> {
            switches
                .iter()
                .filter(|of| of.cause != "manual")
                .map(|of| (of.cause, of.to.clone(), of.log_ms))
                .collect()
        };
        let (replayed, lived) = (times(&replayed.candidate.switches), times(&lived.actual));
        let words = |of: &[(&'static str, String, u64)]| {
            of.iter().map(|of| (of.0, of.1.clone())).collect::<Vec<_>>()
        };
        assert_eq!(words(&replayed), words(&lived), "{policy}");
        for (replayed, lived) in replayed.iter().zip(&lived) {
            // Live, a leader takes 7 ms to authorise. Above the recorded thresholds a replay may be an interval and a report late.
            let (low, high) = if exact { (-7, 0) } else { (-7, 2_000) };
            let late = i64::try_from(replayed.2).unwrap() - i64::try_from(lived.2).unwrap();
            assert!(
                (low..=high).contains(&late),
                "{policy}: {late} ms late: {replayed:?}, live {lived:?}"
            );
        }
    }
}

#[test]
#[ignore = "tier: changed"]
fn a_strict_policy_misses_outages_and_a_lax_one_switches_falsely() {
    let world = world(POLICY);
    let strict = replay(&world, &candidate("fall = 5\nrise = 2\nsteady = '100ms'\n"));
    assert_eq!(
        (strict.candidate.automatic, strict.candidate.false_switches),
        (1, 0),
        "{:?}",
        strict.candidate.switches
    );
    let never = replay(
        &world,
        &candidate("fall = 100\nrise = 2\nsteady = '100ms'\n"),
    );
    // 171 s are enough for a hundred failures.
    assert_eq!(never.candidate.automatic, 1);
    assert!(
        never.candidate.switches[1].detection_ms.unwrap() >= 99_000,
        "{:?}",
        never.candidate.switches
    );
    let short = Options {
        until: Some(WALL + 100_000),
        ..candidate("fall = 100\nsteady = '100ms'\n")
    };
    let missed = replay(&world, &short);
    assert_eq!(
        (
            missed.candidate.automatic,
            missed.candidate.missed.len(),
            missed.recorded.missed.len()
        ),
        (0, 1, 0)
    );
    assert_eq!(
        missed.candidate.missed[0].to_wall_ms, None,
        "it goes on where the stretch ends"
    );
    assert!(
        missed.policy.iter().any(|of| (of.key, of.recorded.as_str(), of.candidate.as_str()) == ("fall", "3", "100"))
    );
    // The operator defines what is false.
    let lenient = Options {
        false_within: Some(Duration::from_millis(500)),
        ..Options::default()
    };
    assert_eq!(replay(&world, &lenient).recorded.false_switches, 0);
}

#[test]
fn given_outages_replace_those_that_sites_saw() {
    let world = world(POLICY);
    let outage = |from, to| Outage {
        service: None,
        region: "west".parse().unwrap(),
        from: WALL + from,
        to: Some(WALL + to),
    };
    let judged = |outages| {
        let options = Options {
            outages: Some(outages),
            ..options()
        };
        let of = replay(&world, &options).recorded;
        (of.false_switches, of.missed.len())
    };
    assert_eq!(
        judged(vec![outage(30_000, 200_000), outage(300_000, 304_000)]),
        (0, 0)
    );
    assert_eq!(judged(vec![outage(30_000, 200_000)]), (1, 0));
    assert_eq!(judged(vec![]), (2, 0));
    assert_eq!(
        judged(vec![outage(30_000, 200_000), outage(250_000, 260_000)]),
        (1, 1),
        "an outage that no site saw is missed"
    );
}

#[test]
fn an_operators_freeze_holds_in_the_replay() {
    let mut world = world(POLICY);
    switch_manually(&mut world, "west");
    let freeze = Freeze {
        by: "ada".into(),
        reason: "tests".into(),
        until: None,
    };
    world.apply(Action::Freeze {
        service: Some("app".parse().unwrap()),
        freeze,
    });
    world
        .faults
        .push(fault("west", 410_000, 500_000, &[1, 2, 3]));
    world.run(500_000);
    let report = replay(&world, &candidate("fall = 2\nrise = 2\nsteady = '100ms'\n"));
    assert!(report.reproduces_recording);
    assert_eq!(
        (report.recorded.automatic, report.candidate.automatic),
        (2, 2)
    );
}

/// A switch that stays open until an operator aborts it stays open in the replay, too. So the abort finds it there.
#[test]
fn a_switch_that_was_aborted_is_aborted_in_the_replay() {
    for cause in ["manual", "failover"] {
        let mut world = World::new(&[recording::service("app", 1, "1s", POLICY)], 1_000);
        world.run(90_000);
        let name: quorate::rules::ServiceName = "app".parse().unwrap();
        // The provider never answers.
        world.pace = [7, 1_000_000, 1_000_000];
        let by = || "ada".to_owned();
        if cause == "manual" {
            let cause = Cause::Manual {
                by: by(),
                reason: String::new(),
                overrides: [].into(),
                is_outage: false,
            };
            let intent = Intent {
                service: name.clone(),
                epoch: Epoch(2),
                to: "east".parse().unwrap(),
                cause,
                found: None,
            };
            assert_eq!(
                world.apply(Action::Authorise(intent)),
                Response::Authorised(Epoch(2))
            );
        } else {
            world.faults = vec![fault("west", 90_000, 94_000, &[1, 2, 3])];
        }
        world.run(110_000);
        let cause_of_abort = Cause::Abort {
            by: by(),
            reason: "a false alarm".into(),
        };
        let back = Intent {
            service: name.clone(),
            epoch: Epoch(3),
            to: "west".parse().unwrap(),
            cause: cause_of_abort,
            found: None,
        };
        assert_eq!(
            world.apply(Action::Authorise(back)),
            Response::Authorised(Epoch(3)),
            "{cause}"
        );
        world.apply(Action::Written {
            service: name.clone(),
            epoch: Epoch(3),
            receipts: BTreeMap::default(),
        });
        world.apply(Action::Observed {
            service: name,
            epoch: Epoch(3),
            answers: vec![],
        });
        world.run(300_000);

        let report = replay(&world, &options());
        assert!(report.reproduces_recording);
        assert_eq!(
            events(&report.recorded.switches),
            events(&report.actual),
            "{cause}: {:?}",
            report.recorded.notes
        );
        assert_eq!(report.recorded.notes, [] as [&str; 0], "{cause}");
        if cause == "failover" {
            let strict = replay(
                &world,
                &candidate("fall = 50\nrise = 2\nsteady = '100ms'\n"),
            )
            .candidate;
            assert_eq!(
                events(&strict.switches),
                events(&report.actual)[..1],
                "there is nothing to abort"
            );
        }
    }
}

/// The report names every setting in which the policies differ.
#[test]
fn windows_are_compared() {
    let report = replay(
        &world(POLICY),
        &candidate(&format!(
            "{POLICY}windows = ['Sat 02:00-04:00', 'Mon 01:00-02:00']\n"
        )),
    );
    let lines: Vec<_> = report
        .policy
        .iter()
        .map(|of| (of.key, of.recorded.as_str(), of.candidate.as_str()))
        .collect();
    assert_eq!(
        lines,
        [("windows", "none", "Sat 02:00-04:00; Mon 01:00-02:00")]
    );
}

#[test]
fn elections_and_new_segments_change_nothing() {
    let mut world = world(POLICY);
    switch_manually(&mut world, "west");
    for at in [420_000, 450_000] {
        world.elect();
        world
            .faults
            .push(fault("west", at + 2_000, at + 22_000, &[1, 2, 3]));
        world.run(at + 25_000);
        world.snapshot();
        switch_manually(&mut world, "west");
    }
    let report = replay(&world, &options());
    assert!(
        report.reproduces_recording,
        "{:?}\n{:?}",
        events(&report.actual),
        events(&report.recorded.switches)
    );
    assert_eq!(report.recording.terms, 3);
}

#[test]
fn missing_entries_are_reported_and_the_rest_is_replayed() {
    let mut world = world(POLICY);
    switch_manually(&mut world, "west");
    // Damages the middle of the first segment.
    let whole = replay(&world, &options());
    for byte in &mut world.bytes[20_000..20_100] {
        *byte ^= 0x55;
    }
    let report = replay(&world, &options());
    assert!(
        !report.recording.damage.is_empty() && report.recording.gaps.len() == 1,
        "{:?}",
        report.recording
    );
    let gap = &report.recording.gaps[0];
    assert!(gap.until_index.is_some_and(|until| until > gap.after_index));
    assert_eq!(report.recording.last_index, whole.recording.last_index);
    assert_eq!(
        events(&report.recorded.switches).last(),
        events(&whole.recorded.switches).last()
    );
}

#[test]
fn equal_input_gives_an_equal_report() {
    let world = world(POLICY);
    let options = candidate("fall = 5\nrise = 4\nfailback = 'automatic'\nsteady = '100ms'\n");
    let (one, two) = (replay(&world, &options), replay(&world, &options));
    assert_eq!(
        serde_json::to_string(&one).unwrap(),
        serde_json::to_string(&two).unwrap()
    );
    assert_eq!(replay::svg(&one), replay::svg(&two));
}

#[test]
fn the_report_names_each_key_that_the_replay_changes() {
    // The lease stays as recorded.
    let policy = format!("{POLICY}active = 'all'\noverload = 'spread'\nlease = '1m'");
    let report = replay(&world(POLICY), &candidate(&policy));
    let lines: Vec<_> = report
        .policy
        .iter()
        .map(|line| format!("{}: {} -> {}", line.key, line.recorded, line.candidate))
        .collect();
    assert_eq!(
        lines,
        [
            "active: one -> all",
            "min_active: none -> 1",
            "overload: alarm -> spread"
        ]
    );
}

#[test]
fn unusable_policies_and_recordings_are_refused() {
    let world = world(POLICY);
    let source = Source::Bytes(world.bytes);
    let file = |text: String| Options {
        candidates: CandidatePolicies::new(vec![("f.toml".into(), text)], vec![]),
        ..Options::default()
    };
    let refused = |options: &Options| match replay::run(&source, options) {
        Err(error @ ReplayError::Candidate(_)) => error.to_string(),
        other => panic!("{other:?}"),
    };
    let good = recording::service("app", 1, "1s", "fall = 5\n");
    assert_eq!(
        replay::run(&source, &file(good.clone()))
            .unwrap()
            .candidate
            .automatic,
        1,
        "a service file is accepted, too"
    );
    for (from, to, why) in [
        (
            "'1s'",
            "'2s'",
            "probe 1 of region west has an interval of 2 s, recorded was 1 s",
        ),
        ("'300ms'", "'200ms'", "has a timeout of 200 ms"),
        ("192.0.2.1/0", "192.0.2.1/x", "checks something else"),
        (
            "name = 'east'",
            "name = 'north'",
            "its regions are west, north, recorded were west, east",
        ),
        (
            "name = 'app'\n[[",
            "name = 'shop'\n[[",
            "has no service `shop`; it has app",
        ),
        ("fall = 5", "fall = 0", "fall"),
    ] {
        assert!(good.contains(from), "{from}");
        let error = refused(&file(good.replace(from, to)));
        assert!(error.contains(why), "{why}: {error}");
    }
    let named = CandidatePolicies::new(
        vec![("p".into(), "[policy]\nfall = 5\n".into())],
        vec!["shop".parse().unwrap()],
    );
    assert!(
        refused(&Options {
            candidates: named,
            ..Options::default()
        })
        .contains("shop")
    );
    assert!(matches!(
        replay::run(&Source::Bytes(vec![]), &options()),
        Err(ReplayError::Empty(None))
    ));
    assert!(matches!(
        replay::run(&Source::Bytes(vec![7; 99]), &options()),
        Err(ReplayError::Empty(Some(_)))
    ));
}

/// Another parser reads it. It has a mark for each switch and a bar for each stretch.
#[test]
fn the_plot_is_xml_and_shows_every_switch() {
    let world = world(POLICY);
    let report = replay(&world, &candidate("fall = 2\nrise = 2\nsteady = '100ms'\n"));
    let svg = replay::svg(&report);
    let switches = |of: &[replay::SwitchLine]| of.iter().filter(|of| of.from.is_some()).count();
    let marks = switches(&report.actual)
        + switches(&report.recorded.switches)
        + switches(&report.candidate.switches);
    assert_eq!(svg.matches("<g class=\"switch").count(), marks);
    assert_eq!(
        svg.matches("switch false").count(),
        report.recorded.false_switches + report.candidate.false_switches
    );
    let bars: usize = report.timeline[0]
        .regions
        .iter()
        .map(|(_, turns)| turns.len())
        .sum();
    assert_eq!(svg.matches("class=\"seen\"").count(), bars);
    let parsed = std::process::Command::new("python3")
        .args(["-c", "import sys, xml.dom.minidom as m; d = m.parse(sys.stdin); print(d.documentElement.tagName)"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn();
    let Ok(mut parser) = parsed else {
        crate::common::skip("python3 is missing");
        return;
    };
    std::io::Write::write_all(&mut parser.stdin.take().unwrap(), svg.as_bytes()).unwrap();
    let output = parser.wait_with_output().unwrap();
    assert!(
        output.status.success() && output.stdout == b"svg\n",
        "{output:?}"
    );
    if let Some(file) = std::env::var_os("QUORATE_PLOT") {
        std::fs::write(file, svg).unwrap();
    }
}
