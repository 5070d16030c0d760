//! `quoratectl` and the API during a switch with steps.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use quorate::api::cluster::ClusterError;
use quorate::api::grpc::history::Exports;
use quorate::api::grpc::verdict::Verdicts;
use quorate::proto::v1::{WatchVerdictsRequest, verdict_service_server::VerdictService};
use quorate::rules::{Epoch, Intervention, Response};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::stage::{Stage, file, next_run};
use crate::cli::apply::{answer, at_the_question};
use crate::cli::texts::transcript;
use crate::common::eventually;
use crate::config::assert_golden;

const SOON: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread")]
async fn the_words_of_a_failover_that_needs_a_person() {
    let stage = Stage::new();
    let world = stage.serve().await;
    let mut text = transcript(&world, &["explain app --to east", "switch approve app"]).await;

    stage.sees_down(&["west"]);
    stage.run_step(true);
    let commands = [
        "verdict get app",
        "switch retry app",
        "switch approve app --expected-epoch 1",
        "switch approve app",
    ];
    text += &transcript(&world, &commands).await;

    stage.run_step(false);
    text += &transcript(
        &world,
        &[
            "switch show app",
            "switch skip app fence",
            "switch skip app fence --reason unplugged",
        ],
    )
    .await;

    stage.run_step(false);
    text += &transcript(
        &world,
        &["verdict list", "switch abort app", "switch retry app"],
    )
    .await;

    stage.finish();
    text += &transcript(&world, &["history incidents 1"]).await;
    assert_golden("tests/fixtures/texts/steps.txt", &text);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_operators_steer() {
    let world = Stage::awaiting_approval().serve().await;
    for command in ["approve app", "retry app", "skip app scale --reason why"] {
        let args: Vec<_> = ["switch"].into_iter().chain(command.split(' ')).collect();
        world.run_as("pipeline-ada", &args).await.ends(7);
    }
    world
        .run_as("operator-ada", &["switch", "approve", "app"])
        .await
        .ends(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_yes_counts_only_for_the_switch_that_was_shown() {
    let stage = Stage::of(&file("promotion = 'always-ask'"));
    let world = stage.serve().await;
    let start = "switch start app --to east";
    answer(at_the_question(&world, start).await, "n")
        .await
        .ends(3);
    answer(at_the_question(&world, start).await, "y")
        .await
        .ends(0);

    for (command, replacement) in [(start, 3), ("switch approve app", 4)] {
        let question = at_the_question(&world, command).await;
        assert_eq!(
            stage.switch_to("east"),
            Response::Authorised(Epoch(replacement))
        );
        let said = answer(question, "y").await.ends(3);
        assert!(said.out.contains("EPOCH_CHANGED"), "{said:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abort_or_a_switch_to_the_primary_lifts_the_fence() {
    for command in [&["abort", "app"][..], &["start", "app", "--to", "west"]] {
        let stage = Stage::new();
        let world = stage.serve().await;
        stage.switch_to("east");
        stage.run_step(true);
        world
            .run(&[&["switch"], command, &["--expected-epoch", "2"]].concat())
            .await
            .ends(0);

        let verdict = &world
            .run(&["verdict", "get", "app", "-o", "json"])
            .await
            .json()["verdict"];
        let pending = &verdict["step_progress"]["switch"];
        assert_eq!(verdict["epoch"], 1);
        assert_eq!(pending["to"], "west");
        assert_eq!(pending["steps"][0]["name"], "promote");

        let replaced = world
            .run(&["switch", "show", "app", "2", "-o", "json"])
            .await
            .json();
        assert_eq!(replaced["switch"]["without_effect"], true);
        assert_eq!(replaced["switch"]["steps"][1]["status"], "cancelled");
        assert!(replaced["evidence"]["lost_writes"].is_null());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_outlasts_a_long_step_and_an_election_and_ends_at_a_hold() {
    let stage = Stage::new();
    let world = stage.serve().await;
    let leader = async {
        let run = || stage.look(|state| next_run(state, true));
        eventually("the switch", SOON, || run().is_some()).await;
        let [start, _] = run().unwrap();
        stage.fake.apply(start);

        let reads = || stage.fake.state_reads.load(Ordering::Relaxed);
        let before = reads();
        eventually("several polls", SOON, || reads() > before + 8).await;
        let failures = || stage.fake.fails_next.lock().unwrap();
        failures().push(ClusterError::OutcomeUnknown);
        eventually("a poll without a leader", SOON, || failures().is_empty()).await;

        stage.run_step(true);
        stage.run_step(false);
    };
    let command = ["switch", "start", "app", "--to", "east", "--wait=1ms"];
    let said = tokio::join!(world.run(&command), leader).0.ends(15);
    said.complains("prepare step scale: done (attempt 2) after 250 ms");
    said.complains("quoratectl switch retry app");
    said.complains("NO REGION gets a lease");
}

#[tokio::test(start_paused = true)]
async fn a_watcher_hears_of_each_step_and_not_of_the_passing_time() {
    let stage = Stage::awaiting_approval();
    stage.intervene(&Intervention::Approve);
    let verdicts = Verdicts::new(
        stage.fake.clone(),
        CancellationToken::new(),
        Exports::default(),
    );
    let request = tonic::Request::new(WatchVerdictsRequest::default());
    let mut stream = verdicts.watch_verdicts(request).await.unwrap().into_inner();
    let mut fence = async || {
        let message = timeout(Duration::from_secs(2), stream.next())
            .await
            .ok()??
            .unwrap();
        Some(
            message.verdict?.step_progress?.switch?.steps[1]
                .status()
                .to_string(),
        )
    };
    assert_eq!(fence().await.as_deref(), Some("waiting"));
    stage.sees_down(&["west"]);
    assert_eq!(fence().await, None);

    let reports = stage.look(|state| next_run(state, true)).unwrap();
    for (report, status) in reports.into_iter().zip(["running", "done"]) {
        stage.fake.apply(report);
        assert_eq!(fence().await.as_deref(), Some(status));
    }
}
