//! The words of the everyday commands, whole, so that a review sees what a user would.
//!
//! `QUORATE_BLESS=1` writes `tests/fixtures/texts` again. Read the difference before you commit it.

use std::fmt::Write as _;
use std::time::Duration;

use crate::cli::{World, drill};
use crate::config::assert_golden;

const APP: &str = include_str!("../fixtures/services/design.toml");

pub(crate) async fn transcript(world: &World, commands: &[&str]) -> String {
    let directory = world.pki.file("").display().to_string();
    let mut text = String::new();
    for command in commands {
        let line = command.replace("./", &directory);
        let said = world.run(&line.split(' ').collect::<Vec<_>>()).await;
        let printed = format!("{}{}", said.out, said.err).replace(&directory, "./");
        // A hint repeats the command line, and the node's port differs between runs.
        let printed = printed.replace(&format!("--node {}", world.server.address), "--node NODE");
        let _ = write!(text, "$ quoratectl {command}\n{printed}");
        let _ = match said.code {
            0 => writeln!(text),
            code => writeln!(text, "[exit code {code}]\n"),
        };
    }
    text
}

async fn compare(name: &str, world: &World, commands: &[&str]) -> String {
    let text = transcript(world, commands).await;
    assert_golden(&format!("tests/fixtures/texts/{name}.txt"), &text);
    text
}

const LOOK: [&str; 4] = ["status", "verdict list", "verdict get app", "explain app"];

/// A service without tables, whose regions have been up for a while.
async fn calm_world() -> World {
    let lines = APP
        .lines()
        .filter(|line| !line.starts_with("dynamodb") && !line.starts_with("max_replication_lag"));
    let file = lines.collect::<Vec<_>>().join("\n");
    let (fake, pki) = (
        super::Fake::new().with_service(&file),
        super::Pki::new("test"),
    );
    let server = pki.serve(fake.clone()).await;
    fake.pass(Duration::from_mins(1));
    fake.report(|_, _| true);
    std::fs::write(
        pki.file("app.toml"),
        file.replace("fall = 3", "fall = 5\nwindows = ['Sat 02:00-04:00']"),
    )
    .unwrap();
    World { fake, pki, server }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_calm_day() {
    let world = calm_world().await;
    let text = compare(
        "calm",
        &world,
        &[
            &LOOK[..],
            &[
                "service list",
                "member list",
                "service apply ./app.toml --dry-run",
            ],
        ]
        .concat(),
    )
    .await;
    assert!(!text.contains("active-down") && text.contains("~ policy.fall: 3 -> 5"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_active_region_is_down() {
    let world = calm_world().await;
    world.fake.report(|_, region| region != "eu-west-3");
    let commands = [
        "freeze app --reason storm",
        "explain app",
        "explain app --to us-east-1",
        "unfreeze app",
        "switch start app --to us-east-1 --reason outage",
        "switch list app",
        "switch show app",
        "history audit",
    ];
    compare("outage", &world, &[&LOOK[..], &commands].concat()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_region_is_down() {
    let world = calm_world().await;
    world.fake.report(|_, _| false);
    let text = compare(
        "all-down",
        &world,
        &[
            &LOOK[..],
            &[
                "explain app --to us-east-1",
                "switch start app --to us-east-1",
            ],
        ]
        .concat(),
    )
    .await;
    assert!(text.contains("No switch: no other region is up") && !text.contains("earliest"));
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_and_checks() {
    let world = drill::world(drill::lacks()).await;
    std::fs::write(world.pki.file("app.toml"), APP.replacen("] }", "]", 1)).unwrap();
    std::fs::write(
        world.pki.file("context.toml"),
        "node = ['a:1']\ntimeout = 5\n",
    )
    .unwrap();
    let commands = [
        "explain shop",
        "switch start app --to mars",
        "service check ./app.toml",
        "--config ./context.toml verdict list",
        "provider list",
        "provider check",
    ];
    compare("mistakes", &world, &commands).await;
}

/// The first reports of a new cluster are still on their way.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_is_not_called_blind() {
    let (fake, pki) = (super::Fake::new(), super::Pki::new("test"));
    let server = pki.serve(fake.clone()).await;
    let world = World { fake, pki, server };
    let toml = APP.to_owned();
    let mut admin = super::access::admin(&world).await;
    let preview = admin.preview_service(quorate::proto::v1::PreviewServiceRequest {
        toml,
        ..Default::default()
    });
    let report = async {
        // One look is for the plan, and one finds no report.
        let has_begun = || {
            world
                .fake
                .state_reads
                .load(std::sync::atomic::Ordering::Relaxed)
                > 2
        };
        crate::common::eventually("the preview", Duration::from_mins(1), has_begun).await;
        world.fake.report(|_, _| true);
    };
    let warnings = tokio::join!(preview, report)
        .0
        .unwrap()
        .into_inner()
        .warnings;
    assert!(!warnings.concat().contains("no failover"), "{warnings:?}");
}
