//! Evidence with gates and steps: whatever the rules do verifies, and forged steps do not.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::history::evidence::{ExportInfo, canonical_text, export, verify};
use quorate::rules::{Action, Cause, Epoch, Intervention, StepReport};
use quorate::telling::ClusterState;
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};

use super::forged::reseal;
use crate::steering::stage::{Stage, file};

const THIRD_REGION: &str = "[[region]]\nname = 'north'\nvalues = { A = ['192.0.2.3'] }\nprobe = { http = 'http://192.0.2.3/' }\n";

fn exported(state: &ClusterState, epoch: Option<Epoch>) -> Vec<u8> {
    let info = ExportInfo {
        cluster: "test".into(),
        node: 1,
        applied_index: state.position().index,
        term: state.position().term,
        wall_ms: 1,
        program: "test".into(),
    };
    let mut bytes = vec![];
    export(state, &info, None, epoch, &mut bytes).unwrap();
    bytes
}

/// Something that a leader, a person or a region does. The state may refuse it.
fn act_at_random(stage: &Stage, random: &mut StdRng) {
    let region = ["west", "east", "north"][random.random_range(0..3)];
    let app = stage.look(|state| state.services()["app"].without_history());
    match random.random_range(0..14) {
        0 => stage.sees_down(&[region]),
        1 => {
            stage.fake.pass(Duration::from_secs(20));
            stage.sees_down(&[]);
        }
        2 => drop(stage.switch_to(region)),
        3 => drop(stage.authorise(
            region,
            Cause::Abort {
                by: "ada".into(),
                reason: String::new(),
            },
        )),
        4 | 5 => drop(stage.intervene(&Intervention::Approve)),
        6 => drop(stage.intervene(&Intervention::Retry)),
        7 => {
            if let Some(run) = app.procedure().and_then(quorate::rules::Procedure::current) {
                stage.intervene(&Intervention::Skip(run.step.name.clone()));
            }
        }
        8 if app.open().is_some_and(|open| open.written.is_none()) => stage.fake.settle("app"),
        9 => drop(stage.fake.apply(Action::Step {
            service: app.config().name.clone(),
            epoch: app.newest_epoch(),
            report: StepReport::Proceed,
        })),
        _ => {
            stage.run_step(random.random_bool(0.8));
        }
    }
}

/// `QUORATE_SEEDS` tries more histories.
#[test]
#[ignore = "tier: changed"]
fn random_histories_verify_whole_and_in_part() {
    let seeds: u64 = std::env::var("QUORATE_SEEDS").map_or(6, |it| it.parse().unwrap());
    // Each cause with whether it stayed without effect.
    let mut missing = BTreeSet::from([
        ("failover", true),
        ("failover", false),
        ("manual", true),
        ("manual", false),
        ("abort", false),
        ("withdraw", false),
    ]);
    for (seed, promotion) in (0..seeds + 100).zip(["ask", "automatic", "always-ask"].iter().cycle())
    {
        if seed >= seeds && missing.is_empty() {
            break;
        }
        let stage = Stage::of(&(file(&format!("promotion = '{promotion}'")) + THIRD_REGION));
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..200 {
            act_at_random(&stage, &mut random);
        }

        let reached = stage.look(ClusterState::clone);
        let history = reached.services()["app"].history();
        for switch in history.iter() {
            missing.remove(&(switch.cause.word(), switch.is_without_effect()));
        }
        for epoch in [None, history.back().map(|it| it.epoch)] {
            let summary = verify(&exported(&reached, epoch))
                .unwrap_or_else(|faults| panic!("seed {seed}: {faults:#?}"));
            assert!(summary.services["app"].not_judged.is_empty());
        }
    }
    assert!(missing.is_empty(), "no history had {missing:?}");
}

#[test]
fn forged_steps_are_found() {
    let stage = Stage::awaiting_approval();
    stage.intervene(&Intervention::Approve);
    stage.finish();
    let real: Value = serde_json::from_slice(&stage.look(|state| exported(state, None))).unwrap();
    let failover = &real["services"]["app"]["bundles"][1];
    let steps = &failover["procedure"]["steps"];
    let (_, without_a_gate) = failover["evidence"]["rules"]
        .as_array()
        .unwrap()
        .split_last()
        .unwrap();

    for (changed, value, place) in [
        ("/procedure", Value::Null, "/procedure"),
        ("/procedure/epoch", json!(1), "/procedure/epoch"),
        ("/procedure/from", json!("east"), "/procedure"),
        ("/procedure/approval", Value::Null, "/procedure/approval"),
        (
            "/procedure/approval/at",
            failover["written"].clone(),
            "/procedure/approval",
        ),
        ("/procedure/is_planned", json!(true), "/procedure/steps/3"),
        (
            "/procedure/took_effect",
            failover["observed"].clone(),
            "/procedure/took_effect",
        ),
        (
            "/procedure/steps",
            json!([steps[0], steps[2], steps[3]]),
            "/procedure/steps",
        ),
        (
            "/procedure/steps/1/step/is_optional",
            json!(true),
            "/procedure/steps",
        ),
        (
            "/procedure/steps/1/status",
            json!("Failed"),
            "/procedure/steps/1",
        ),
        (
            "/procedure/steps/1/status",
            json!("Skipped"),
            "/procedure/steps/1",
        ),
        (
            "/procedure/steps/1/lag/secs",
            json!(5),
            "/evidence/lost_writes",
        ),
        (
            "/procedure/steps/2/started",
            steps[1]["started"].clone(),
            "/procedure/steps/1",
        ),
        (
            "/procedure/steps/2/attempts",
            json!(0),
            "/procedure/steps/2",
        ),
        ("/evidence/rules", json!(without_a_gate), "/evidence/rules"),
        (
            "/evidence/lost_writes",
            Value::Null,
            "/evidence/lost_writes",
        ),
    ] {
        let forged = reseal(real.clone(), |bundles| {
            *bundles[1].pointer_mut(changed).expect(changed) = value.clone()
        });
        let faults = verify(canonical_text(&forged).as_bytes()).expect_err(changed);
        assert!(
            faults
                .iter()
                .any(|it| it.at == format!("app, epoch 2, {place}")),
            "{changed}: {faults:?}"
        );
    }
}
