//! A command line from another tool's habits is refused with the command that does the job.

use crate::cli::{World, run};

async fn hint(line: &str) -> Option<String> {
    let said = run(&line.split(' ').collect::<Vec<_>>()).await.ends(2);
    assert_eq!(said.out, "");
    let (_, hint) = said.err.split_once("hint: did you mean `quoratectl ")?;
    assert!(!said.err.contains("tip:"), "{}", said.err);
    Some(hint.trim_end().trim_end_matches("`?").to_owned())
}

#[tokio::test]
async fn the_hint_is_the_whole_command() {
    for (typed, meant) in [
        ("failover", "switch start SERVICE --to REGION"),
        ("failover app to us", "switch start app --to us"),
        ("switch app --to us", "switch start app --to us"),
        (
            "switch shop --to=us --wait",
            "switch start shop --to=us --wait",
        ),
        ("switch start app us", "switch start app --to us"),
        (
            "--config b.toml failover app us",
            "switch start app --to us --config b.toml",
        ),
        (
            "failover app us --reason a;b",
            "switch start app --to us --reason 'a;b'",
        ),
        ("failover app us --dry-run", "switch drill app --to us"),
        (
            "switchover app --candidate us --scheduled 12:00",
            "switch start app --to us`? It does not take --scheduled.",
        ),
        ("failback app", "switch home app"),
        ("pause app", "freeze app --reason TEXT"),
        ("get nodes -o json", "member list -o json"),
        ("get services", "status"),
        ("describe service app", "explain app"),
        ("status app", "explain app"),
        ("apply -f app.toml", "service apply app.toml"),
        ("apply -f cluster.toml", "cluster apply cluster.toml"),
        ("diff -f app.toml", "service apply --dry-run app.toml"),
        ("rollout undo app", "rollout abort app"),
        ("region drain eu", "region drain eu --reason TEXT"),
        ("cordon 192.0.2.1", "server drain 192.0.2.1 --reason TEXT"),
        ("route53 list-health-checks", "verdict list"),
        ("version", "--version"),
    ] {
        assert_eq!(hint(typed).await.as_deref(), Some(meant), "{typed}");
    }
}

#[tokio::test]
async fn a_misspelling_or_a_secret_gets_no_guess() {
    for typed in [
        "switch lst app",
        "switch start app --to us --wiat",
        "frobnicate",
        "create token=hunter2",
        "route53",
    ] {
        assert_eq!(hint(typed).await, None, "{typed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hint_runs_as_printed() {
    let world = World::new().await;
    let refused = world.run(&["describe", "service", "app"]).await.ends(2);
    let command = refused.err.split('`').nth(1).unwrap();
    let said = run(&command.split(' ').skip(1).collect::<Vec<_>>()).await;
    assert!(said.ends(0).out.contains("app"));
}
