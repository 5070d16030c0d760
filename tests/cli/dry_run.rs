//! A dry run of `service apply` fails if the real run would be refused, or would leave a changed service not protected.

use std::fs;

use crate::cli::fake::UNKNOWN_PROVIDER;
use crate::cli::{Said, World};
use crate::page::fleet;

const APP: &str = include_str!("../fixtures/services/design.toml");
const THIRD_REGION: &str =
    "[[region]]\nname = 'ap'\nvalues.A = ['192.0.2.30']\nprobe.tcp = '192.0.2.30:443'\n";

/// Applies a directory with only these files, as a pipeline does.
async fn apply(world: &World, files: &[String], option: &str) -> Said {
    let directory = tempfile::tempdir().unwrap();
    for (i, text) in files.iter().enumerate() {
        fs::write(directory.path().join(format!("{i:04}.toml")), text).unwrap();
    }
    let path = directory.path().to_str().unwrap();
    // On a busy machine, an unoptimised node needs over ten seconds to plan a large file.
    let command = ["service", "apply", path, "--prune", option, "--timeout=2m"];
    world.run_as("pipeline-ada", &command).await
}

fn shop() -> String {
    APP.replace("\"app\"", "\"shop\"")
}

fn renamed() -> String {
    APP.replacen("\"app\"", "\"web\"", 1)
}

fn fail_new_probes(world: &World) {
    *world.fake.probe_failure.lock().unwrap() = Some("status 404, expected 200".to_owned());
}

#[tokio::test(flavor = "multi_thread")]
async fn both_runs_refuse_the_same_and_change_nothing() {
    let practice = "practice = { window = 'Sun 04:00-04:30', by = 'bob' }\n";
    let unknown = |file: String| file.replace("ovh-main", UNKNOWN_PROVIDER);
    let second_record = format!(
        "[[record]]\nprovider = '{UNKNOWN_PROVIDER}'\nzone = 'example.org'\nname = '@'\ntype = 'A'\nttl = 60\n"
    );
    let changed = APP.replace("rise = 3", "rise = 4");
    for (files, code, words) in [
        (
            vec![changed.clone(), unknown(shop())],
            3,
            "UNKNOWN_PROVIDER",
        ),
        (vec![changed, shop() + practice], 8, "policy.practice.by"),
        // The old service must not go before its successor is known to be refused.
        (vec![renamed() + &second_record], 3, "UNKNOWN_PROVIDER"),
        (vec![renamed() + practice], 8, "policy.practice.by"),
    ] {
        let world = World::new().await;
        for option in ["--dry-run", "--yes"] {
            apply(&world, &files, option)
                .await
                .ends(code)
                .complains(words);
        }
        assert_eq!(world.run(&["service", "show", "app"]).await.out, APP);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "tier: changed"]
async fn files_with_too_many_probes_together_are_refused_before_the_first() {
    let file = |number: usize| {
        let region = |host: usize| {
            let probes = (1..=16).map(|port| format!("{{ tcp = '192.0.2.{host}:{port}' }},"));
            format!(
                "[[region]]\nname = 'r{host}'\nprobe = [{}]\n",
                probes.collect::<String>()
            )
        };
        format!(
            "name = 's{number}'\nmode = 'answer'\n{}",
            (1..=16).map(region).collect::<String>()
        )
    };
    let files: Vec<_> = (0..40).map(file).collect();
    let world = World::new().await;
    for option in ["--dry-run", "--yes"] {
        apply(&world, &files, option)
            .await
            .ends(3)
            .complains("the limit is 10000");
    }
    assert_eq!(fleet::state_of(&world.fake).services().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_probe_that_fails_is_red_in_a_changed_a_new_and_a_renamed_service() {
    let world = World::new().await;
    fail_new_probes(&world);
    for (files, service) in [
        (vec![APP.replace("/health", "/helth")], "app"),
        (vec![APP.to_owned(), shop()], "shop"),
        (vec![renamed()], "web"),
    ] {
        let said = apply(&world, &files, "--dry-run").await.ends(3);
        said.complains(&format!("error: {service} would not be protected"));
        said.complains("status 404");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_no_node_may_write_is_red() {
    let world = World::new().await;
    world
        .fake
        .new_record
        .lock()
        .unwrap()
        .as_mut()
        .unwrap()
        .refusal = Some("REFUSED".to_owned());
    let said = apply(&world, &[APP.to_owned(), shop()], "--dry-run").await;
    said.ends(3).complains("shop: no node can write");
}

#[tokio::test(flavor = "multi_thread")]
async fn removing_the_only_standby_that_is_up_is_red() {
    let world = World::new().await;
    apply(&world, &[format!("{APP}{THIRD_REGION}")], "--yes")
        .await
        .ends(0);
    world.fake.report(|_, region| region != "us-east-1");
    world.fake.pass(std::time::Duration::from_secs(60));
    world.fake.report(|_, region| region != "us-east-1");
    let said = apply(&world, &[APP.to_owned()], "--dry-run").await;
    said.ends(3).complains("us-east-1 is down");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_that_the_change_has_no_part_in_is_green() {
    let world = World::new().await;
    world.fake.report(|_, region| region != "us-east-1");
    for files in [
        vec![APP.to_owned(), shop()],
        vec![APP.replace("rise = 3", "rise = 4")],
    ] {
        apply(&world, &files, "--dry-run").await.ends(0);
    }

    // A probe of the dead standby cannot pass, however right it is. One at another address could.
    fail_new_probes(&world);
    apply(&world, &[APP.replace("20/health", "20/up")], "--dry-run")
        .await
        .ends(0);
    apply(&world, &[APP.replace("100.20", "100.21")], "--dry-run")
        .await
        .ends(3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_prune_says_which_records_are_taken_over() {
    let world = World::new().await;
    let mut files: Vec<_> = (0..60).map(fleet::file).collect();
    files.push(APP.to_owned());
    apply(&world, &files, "--yes").await.ends(0);
    let said = apply(&world, &[renamed()], "--dry-run").await.ends(0).out;
    for line in [
        "! 60 services would be removed. Their records and markers stay in DNS",
        "! 1 service would be removed. Other services take over their records, and jobs that need their leases stop: app\n",
    ] {
        assert!(said.contains(line), "{said}");
    }
}
