//! `service apply` shows what a file changes, and asks before traffic moves or a record loses its failover (invariant 13).

use std::{fs, process::Stdio, time::Duration};

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::cli::{Said, World};

const GOOD: &str = include_str!("../fixtures/services/design.toml");
/// The active region's address with a typo.
const TYPO: &str = "\"203.0.113.1\"]";

/// Writes the good file with one edit.
fn edited(world: &World, from: &str, to: &str) -> String {
    assert!(GOOD.contains(from), "`{from}` is not in the file");
    let file = world.pki.file("edited.toml");
    fs::write(&file, GOOD.replace(from, to)).unwrap();
    file.display().to_string()
}

/// The service file that the cluster has.
async fn applied(world: &World) -> String {
    world.run(&["service", "show", "app"]).await.ends(0).out
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typo_in_the_active_region_needs_a_confirmation() {
    let world = World::new().await;
    let file = edited(&world, "\"203.0.113.10\"]", TYPO);
    let change = "app would be changed\n\
        ~ region[eu-west-3].values.A: [\"203.0.113.10\"] -> [\"203.0.113.1\"]\n\
        ! traffic moves: app.example.com A at ovh-main: 203.0.113.10 (TTL 60 s) -> 203.0.113.1 (TTL 60 s)\n\
        ! no probe of eu-west-3 reaches 203.0.113.1, so nobody would notice a typing error there\n    \
        hint: probe that address, with the `host` that eu-west-3 expects\n";
    let dry = world
        .run(&["service", "apply", "--dry-run", &file])
        .await
        .ends(0);
    assert_eq!(dry.out, change);
    let said = world.run(&["service", "apply", &file]).await.ends(3);
    assert_eq!(said.out, change);
    said.complains("nothing was changed");
    said.complains("add --yes");
    assert_eq!(applied(&world).await, GOOD);

    let json = world
        .run(&["service", "apply", &file, "-o", "json"])
        .await
        .ends(3)
        .json();
    assert_eq!(
        (&json["applied"], &json["changes"][0]["confirm"]),
        (&json!(false), &json!(true)),
        "{json}"
    );
    assert_eq!(json["changes"][0]["new"], "203.0.113.1 (TTL 60 s)");
    assert_eq!(
        world
            .run(&["service", "apply", "--yes", &file])
            .await
            .ends(0)
            .out,
        format!("{change}app: changed\n")
    );
    assert!(applied(&world).await.contains(TYPO));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typo_in_the_standby_region_needs_a_confirmation() {
    let world = World::new().await;
    let file = edited(&world, "\"198.51.100.20\"]", "\"198.51.100.2\"]");
    let said = world.run(&["service", "apply", &file]).await.ends(3);
    assert!(
        said.out
            .contains("! no probe of us-east-1 reaches 198.51.100.2,"),
        "{}",
        said.out
    );
    assert_eq!(applied(&world).await, GOOD);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_harmless_change_asks_nothing() {
    let world = World::new().await;
    // Nothing must be read, so a dead provider does not matter.
    *world.fake.unreachable.lock().unwrap() = Some((vec![1, 2, 3], "no answer".into()));
    let said = world
        .run(&["service", "apply", &edited(&world, "fall = 3", "fall = 4")])
        .await
        .ends(0);
    assert_eq!(
        said.out,
        "app would be changed, and DNS would stay as it is\n~ policy.fall: 3 -> 4\n  \
         if eu-west-3 dies, users wait up to about 1 m 19 s: 19 s to detect it, and a TTL of 1 m; \
         add the provider's time to publish, which no switch has shown yet\napp: changed\n"
    );
    // A region that is not active gets one more address, which no probe reaches.
    let said = world
        .run(&[
            "service",
            "apply",
            &edited(
                &world,
                "\"198.51.100.20\"]",
                "\"198.51.100.20\", \"198.51.100.21\"]",
            ),
        ])
        .await
        .ends(0);
    assert!(
        said.out
            .contains("no probe of us-east-1 reaches 198.51.100.21")
            && said.out.ends_with("app: changed\n")
    );
    // The TTL changes DNS, and moves nobody.
    let said = world
        .run(&["service", "apply", &edited(&world, "ttl = 60", "ttl = 30")])
        .await
        .ends(0);
    assert!(
        said.out
            .contains("\n  app.example.com A at ovh-main: 203.0.113.10 (TTL 60 s) -> "),
        "{}",
        said.out
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_file_that_kept_its_name_is_noticed() {
    let world = World::new().await;
    let copy = edited(
        &world,
        "zone = \"example.com\"\nname = \"app\"",
        "zone = \"example.com\"\nname = \"shop\"",
    );
    let said = world.run(&["service", "apply", &copy]).await.ends(3);
    let line = "! app.example.com A at ovh-main loses its failover and ";
    assert!(
        said.out.contains(line) && said.out.contains("then change its `name`"),
        "{}",
        said.out
    );
    assert!(
        said.out
            .contains("  shop.example.com A at ovh-main is created: 203.0.113.10"),
        "{}",
        said.out
    );
    assert_eq!(applied(&world).await, GOOD);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_most_nodes_cannot_reach_needs_a_confirmation() {
    let world = World::new().await;
    let fails = |nodes: &[u64]| {
        *world.fake.unreachable.lock().unwrap() =
            Some((nodes.to_vec(), "status 503, expected 200".into()));
    };
    let probe = edited(&world, "/status", "/state");
    fails(&[2, 3]);
    let said = world.run(&["service", "apply", &probe]).await.ends(3);
    let line = "! new probe 1 of eu-west-3 fails: status 503, expected 200 (paris, rome)\n";
    assert!(said.out.contains(line), "{}", said.out);
    fails(&[2]);
    let said = world.run(&["service", "apply", &probe]).await.ends(0);
    assert!(
        said.out
            .contains("  new probe 1 of eu-west-3 fails: status 503, expected 200 (paris)\n"),
        "{}",
        said.out
    );

    let shop = edited(&world, "name = \"app\"", "name = \"shop\"");
    fails(&[1, 2, 3]);
    let said = world.run(&["service", "apply", &shop]).await.ends(3);
    assert!(
        said.out
            .contains("! no node can read shop.example.com A at ovh-main: status 503"),
        "{}",
        said.out
    );
    world.run(&["service", "show", "shop"]).await.ends(4);
    world
        .run(&["service", "apply", "--yes", &shop])
        .await
        .ends(0);
}

/// Runs a command at a terminal, which `script` provides, up to its question.
pub(crate) async fn at_the_question(world: &World, args: &str) -> Child {
    let file = |name: &str| world.pki.file(name).display().to_string();
    let line = format!(
        "{} --node {} --ca {} --cert {} --key {} {args}",
        crate::common::programs::quoratectl(),
        world.server.address,
        file("ca.crt"),
        file("admin-ada.crt"),
        file("admin-ada.key"),
    );
    until_the_question(&line).await
}

/// The same for a whole command line.
pub(crate) async fn until_the_question(line: &str) -> Child {
    let mut command = Command::new("script");
    command
        .args(["-qec", line, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    let mut seen = String::new();
    while !seen.ends_with("[y/N] ") {
        let mut bytes = [0; 1024];
        let read = timeout(
            Duration::from_secs(10),
            child.stdout.as_mut().unwrap().read(&mut bytes),
        )
        .await;
        let read = read
            .unwrap_or_else(|_| panic!("no question: {seen}"))
            .unwrap();
        assert!(read > 0, "no question: {seen}");
        seen += &String::from_utf8_lossy(&bytes[..read]);
    }
    child
}

pub(crate) async fn answer(mut child: Child, answer: &str) -> Said {
    child
        .stdin
        .as_mut()
        .unwrap()
        .write_all(format!("{answer}\n").as_bytes())
        .await
        .unwrap();
    crate::cli::said(&child.wait_with_output().await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_is_asked_and_what_was_shown_is_what_is_applied() {
    let world = World::new().await;
    let file = edited(&world, "\"203.0.113.10\"]", TYPO);
    let command = format!("service apply {file}");
    for no in ["", "n", "maybe"] {
        let said = answer(at_the_question(&world, &command).await, no)
            .await
            .ends(3);
        assert!(said.out.contains("nothing was changed"), "{}", said.out);
    }
    assert_eq!(applied(&world).await, GOOD);

    // While the person thinks, somebody else changes the same record.
    let child = at_the_question(&world, &command).await;
    let other = world.pki.file("other.toml");
    fs::write(
        &other,
        GOOD.replace("\"203.0.113.10\"]", "\"203.0.113.77\"]"),
    )
    .unwrap();
    world
        .run(&["service", "apply", "--yes", &other.display().to_string()])
        .await
        .ends(0);
    world.fake.settle("app");
    let said = answer(child, "y").await.ends(3);
    assert!(
        said.out.contains("has changed app since the preview"),
        "{}",
        said.out
    );
    assert!(said.out.contains("run the command again"), "{}", said.out);
    assert!(applied(&world).await.contains("203.0.113.77"));

    answer(at_the_question(&world, &command).await, "y")
        .await
        .ends(0);
    assert!(applied(&world).await.contains(TYPO));
}
