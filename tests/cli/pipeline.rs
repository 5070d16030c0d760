//! The role for pipelines, and its short-lived certificates.

use std::fs;
use std::time::{Duration, SystemTime};

use crate::cli::{World, run};

#[tokio::test(flavor = "multi_thread")]
async fn a_pipeline_applies_and_rolls_out_and_nothing_else() {
    let world = World::new().await;
    let pipeline = async |line: &str| {
        world
            .run_as("pipeline-ada", &line.split(' ').collect::<Vec<_>>())
            .await
    };
    pipeline("service apply tests/fixtures/services/design.toml")
        .await
        .ends(0);
    pipeline("rollout start app --to us-east-1 --steps 100")
        .await
        .ends(0);
    pipeline("rollout pause app").await.ends(0);
    pipeline("rollout abort app").await.ends(0);
    for line in [
        "member add 4=berlin@192.0.2.4:7700",
        "member remove 3",
        "member lead 2",
        "pki revoke --person bob",
        "pki reinstate --person bob",
        "switch start app --to us-east-1",
    ] {
        pipeline(line)
            .await
            .ends(7)
            .complains("has the role pipeline");
    }

    for line in [
        "freeze app --reason storm",
        "freeze app --reason storm --for 61m",
        "freeze --reason storm --for 1m",
        "unfreeze",
        "freeze app --reason storm --for 61m -- true",
        "region drain us-east-1 --reason deploy",
        "region drain us-east-1 --reason deploy --for 61m",
    ] {
        pipeline(line).await.ends(7).complains("a pipeline may");
    }

    let start = "switch start app --to us-east-1 --override gate:dynamodb-lag --override gate:dynamodb-replica";
    world
        .run(&start.split(' ').collect::<Vec<_>>())
        .await
        .ends(0);
    pipeline("switch abort app")
        .await
        .ends(7)
        .complains("only abort a running rollout");
    pipeline("service remove app --yes").await.ends(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_for_an_hour_stays_one() {
    let world = World::new().await;
    let directory = world.pki.file("").display().to_string();
    let issue = [
        "pki", "issue", &directory, "--person", "job", "--role", "pipeline", "--for", "1h",
    ];
    let left = || {
        world
            .pki
            .tls("pipeline-job")
            .expires()
            .duration_since(SystemTime::now())
            .unwrap()
    };
    run(&issue).await.ends(0);
    assert!(Duration::from_mins(50) < left() && left() <= Duration::from_hours(1));
    world
        .run_as("pipeline-job", &["verdict", "list"])
        .await
        .ends(0);

    let key = || fs::read(world.pki.file("pipeline-job.key")).unwrap();
    let first = key();
    run(&["pki", "renew", &directory]).await.ends(0);
    assert!(left() <= Duration::from_hours(1) && key() == first);
    run(&issue).await.ends(0);
    assert_ne!(key(), first);

    // A certificate that was meant to last is never replaced.
    run(&issue.map(|word| if word == "job" { "ada" } else { word }))
        .await
        .ends(3);
}
