//! Replays of a service with gates and steps.

use quorate::history::replay::{CandidatePolicies, Options, Source, SwitchLine, run};
use quorate::rules::{Action, Intervention};

use super::policies::{fault, replay};
use crate::common::recording::World;
use crate::steering::stage::{file, gate_samples, intervention, next_run};

/// Nobody approves the first failover, so it is withdrawn. Two later ones are approved, there and back.
fn record() -> World {
    let mut world = World::new(&[file("fall = 3\nrise = 2\nsteady = '100ms'")], 1_000);
    for (region, from, to) in [("west", 10, 18), ("west", 40, 80), ("east", 110, 150)] {
        world
            .faults
            .push(fault(region, from * 1_000, to * 1_000, &[1, 2, 3]));
    }
    for second in 1..160 {
        world.run(second * 1_000);
        let mut actions = gate_samples(&world.state.clone().into());
        actions.extend(
            next_run(&world.state.clone().into(), true)
                .into_iter()
                .flatten(),
        );
        if [60, 130].contains(&second) {
            actions.push(intervention(
                &world.state.clone().into(),
                Intervention::Approve,
            ));
        }
        let app = &world.state.services()["app"];
        if let Some(open) = app.open() {
            let service = app.config().name.clone();
            let epoch = open.epoch;
            actions.push(Action::Written {
                service: service.clone(),
                epoch,
                receipts: [].into(),
            });
            actions.push(Action::Observed {
                service,
                epoch,
                answers: vec![],
            });
        }
        for action in actions {
            world.apply(action);
        }
    }
    world
}

fn moves(switches: &[SwitchLine]) -> Vec<String> {
    switches
        .iter()
        .skip(1)
        .map(|it| format!("{} {}", it.cause, it.to))
        .collect()
}

#[test]
fn recorded_steps_are_repeated_and_other_switches_take_as_long() {
    let policy = (
        "hasty.toml".to_owned(),
        "[policy]\nfall = 2\nrise = 2\nsteady = '100ms'".to_owned(),
    );
    let options = Options {
        candidates: CandidatePolicies::new(vec![policy], vec![]),
        ..Options::default()
    };
    let report = replay(&record(), &options);

    assert!(report.reproduces_recording && report.recording.diverged.is_empty());
    for switches in [
        &report.actual,
        &report.recorded.switches,
        &report.candidate.switches,
    ] {
        assert_eq!(
            moves(switches),
            [
                "failover east",
                "withdraw west",
                "failover east",
                "failover west"
            ]
        );
    }
    // Traffic stays until the approval, and the candidate gains only its one interval in each failover.
    let recorded = report.recorded.on_failed_ms;
    assert!(recorded > 40_000, "{recorded}");
    let gain = recorded - report.candidate.on_failed_ms;
    assert!((1_000..3_000).contains(&gain), "{gain}");
    assert!(report.candidate.notes[0].contains("runs no steps"));
}

#[test]
fn a_policy_alone_cannot_spread_the_traffic_of_a_service_with_steps() {
    let policy = "[policy]\nactive = 'all'\noverload = 'spread'";
    let options = Options {
        candidates: CandidatePolicies::new(vec![("spread.toml".into(), policy.into())], vec![]),
        ..Options::default()
    };
    let error = run(&Source::Bytes(record().bytes), &options).unwrap_err();
    assert!(error.to_string().contains("app has steps"), "{error}");
}
