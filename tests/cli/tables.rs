//! How answers look, word for word. A table that changes breaks someone's eyes, a JSON field someone's script.

use std::time::Duration;

use quorate::rules::{Action, Cause, Epoch, Freeze, Intent, Rule};
use serde_json::json;

use crate::cli::World;

/// No leader measures the table of the fake cluster.
const UNMEASURED: &str = "not protected: gate:dynamodb-replica would hold a failover to us-east-1: sessions in us-east-1 is not \
                          known: not read yet";
const BLOCKED: &str = "users are sent to a dead region; the rule gate:dynamodb-replica blocks the failover; region eu-west-3 is down \
                       (seen from oslo and paris): status 503, expected 200";

#[tokio::test(flavor = "multi_thread")]
async fn verdicts() {
    let world = World::new().await;
    world
        .fake
        .report(|node, region| region != "eu-west-3" || node == 3);
    let said = world.run(&["verdict", "list"]).await.ends(0);
    assert_eq!(
        said.out,
        format!(
            "SERVICE  ACTIVE     EPOCH  PHASE    VERDICTS                      NOTES\n\
         app      eu-west-3  1      serving  eu-west-3 down, us-east-1 up  {BLOCKED}; {UNMEASURED}\n"
        )
    );
    let said = world.run(&["verdict", "get", "app"]).await.ends(0);
    assert_eq!(
        said.out.replacen(UNMEASURED, "UNMEASURED", 1),
        "app: eu-west-3 is active, epoch 1, serving\n\
         users are sent to a dead region\n\
         the rule gate:dynamodb-replica blocks the failover\n\
         region eu-west-3 is down (seen from oslo and paris): status 503, expected 200\n\
         UNMEASURED\n\
         next: quoratectl explain app\n\
         \n\
         REGION     VERDICT  FOR   SITES UP  SITES DOWN  NEEDED  FAILING DEPENDENCIES\n\
         eu-west-3  down     0 ms  1 of 3    2 of 3      2       -\n\
         us-east-1  up       0 ms  3 of 3    0 of 3      2       -\n\
         \n\
         REGION     SITE   OPINION  WHY\n\
         eu-west-3  oslo   down     3 of 3 failures: status 503, expected 200\n\
         eu-west-3  paris  down     3 of 3 failures: status 503, expected 200\n\
         eu-west-3  rome   up       1 of 1 probes pass\n\
         us-east-1  oslo   up       1 of 1 probes pass\n\
         us-east-1  paris  up       1 of 1 probes pass\n\
         us-east-1  rome   up       1 of 1 probes pass\n"
    );
    world
        .run(&["verdict", "get", "app", "--exit-code"])
        .await
        .ends(10);
    world
        .fake
        .report(|node, region| region != "eu-west-3" || node > 1);
    world
        .run(&["verdict", "get", "app", "--exit-code"])
        .await
        .ends(0);
    let json = world
        .run(&["verdict", "get", "app", "-o", "json"])
        .await
        .ends(0)
        .json();
    assert_eq!(
        json["verdict"]["regions"][0]["opinions"][0],
        json!({ "site": "oslo", "opinion": "down", "reason": "3 of 3 failures: status 503, expected 200" })
    );
    assert_eq!(
        (&json["verdict"]["phase"], &json["verdict"]["frozen"]),
        (&json!("serving"), &json!(null))
    );
    assert_eq!(
        (&json["read"]["term"], &json["read"]["age_ms"]),
        (&json!(2), &json!(null))
    );
    world
        .run(&["verdict", "get", "shop"])
        .await
        .ends(4)
        .complains("there is no service `shop` (NO_SERVICE)");
    world
        .run(&["verdict", "get", "Shop!"])
        .await
        .ends(8)
        .complains("error: service: `Shop!` is not a service name");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exit_code_is_11_with_drift_during_a_switch_and_without_a_leader() {
    let world = World::new().await;
    let check = ["verdict", "get", "app", "--exit-code"];
    let drift = |text| Action::Drift {
        service: "app".parse().unwrap(),
        text,
        is_foreign: false,
        targets: vec![],
        is_elsewhere: false,
    };
    world.fake.apply(drift(Some("it answers us-east-1".into())));
    world.run(&check).await.ends(11);
    world.fake.apply(drift(None));
    world.run(&check).await.ends(0);
    let overrides = Rule::ALL.iter().copied().collect();
    let (service, to) = ("app".parse().unwrap(), "us-east-1".parse().unwrap());
    let cause = Cause::Manual {
        by: "ada".into(),
        reason: String::new(),
        overrides,
        is_outage: false,
    };
    world.fake.apply(Action::Authorise(Intent {
        service,
        epoch: Epoch(2),
        to,
        cause,
        found: None,
    }));
    world.run(&check).await.ends(11);
    world.fake.settle("app");
    world.run(&check).await.ends(0);
    world
        .fake
        .is_alone
        .store(true, std::sync::atomic::Ordering::Relaxed);
    world
        .run(&[
            "--consistency",
            "stale",
            "verdict",
            "get",
            "app",
            "--exit-code",
        ])
        .await
        .ends(11);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_due_failover_that_a_rule_blocks_is_noted() {
    let world = World::new().await;
    let notes = async || {
        let said = world.run(&["verdict", "list"]).await.ends(0);
        said.out
            .lines()
            .last()
            .unwrap()
            .rsplit("  ")
            .next()
            .unwrap()
            .to_owned()
    };
    assert_eq!(notes().await, UNMEASURED, "no failover is due");
    world
        .fake
        .report(|node, region| region != "eu-west-3" || node == 3);
    assert_eq!(notes().await, format!("{BLOCKED}; {UNMEASURED}"));
    // A freeze has its own note, with the reason.
    let freeze = Freeze {
        by: "ada".into(),
        reason: "migration".into(),
        until: None,
    };
    world.fake.apply(Action::Freeze {
        service: None,
        freeze,
    });
    assert_eq!(
        notes().await,
        format!(
            "{}; {UNMEASURED}; frozen: cluster frozen by ada: migration",
            BLOCKED.replace("gate:dynamodb-replica", "frozen")
        )
    );
    let json = world.run(&["verdict", "list", "-o", "json"]).await.json();
    assert_eq!(json["verdicts"][0]["blocked_by"], "frozen");
}

#[tokio::test(flavor = "multi_thread")]
async fn explain() {
    let world = World::new().await;
    let freeze = Freeze {
        by: "ada".into(),
        reason: "migration".into(),
        until: None,
    };
    world.fake.apply(Action::Freeze {
        service: Some("app".parse().unwrap()),
        freeze,
    });
    world
        .fake
        .report(|node, region| region != "eu-west-3" || node == 3);
    let said = world.run(&["explain", "app"]).await.ends(0);
    let lines: Vec<_> = said.out.lines().collect();
    assert!(
        lines[0].starts_with("2 of 3 sites report eu-west-3 down, 2 needed. "),
        "{}",
        said.out
    );
    assert!(
        lines[1].starts_with("Blocked by frozen: service frozen by ada: migration"),
        "{}",
        said.out
    );
    for line in [
        "app: eu-west-3 is active, epoch 1, serving",
        "frozen: automatic switches are stopped by ada: migration",
        "eu-west-3  oslo   down     3 of 3 failures: status 503, expected 200",
        "rules for a switch to us-east-1",
    ] {
        assert!(lines.contains(&line), "`{line}` is not in:\n{}", said.out);
    }
    let rule = |name: &str| {
        lines
            .iter()
            .find(|line| line.starts_with(name))
            .copied()
            .unwrap_or_default()
    };
    assert!(
        rule("active-down").contains("pass") && rule("frozen  ").contains("fail"),
        "{}",
        said.out
    );
    assert!(
        rule("gate:dynamodb-lag").contains("unknown"),
        "{}",
        said.out
    );
    let json = world
        .run(&["explain", "app", "--to", "us-east-1", "-o", "json"])
        .await
        .ends(0)
        .json();
    assert_eq!(
        (&json["due"], &json["due_in_ms"], &json["candidate"]),
        (&json!(false), &json!(null), &json!("us-east-1"))
    );
    let unknown = world
        .run(&["explain", "app", "--to", "ap-south-1"])
        .await
        .ends(4);
    unknown.complains("has no region `ap-south-1`");
    unknown.complains("hint: `quoratectl explain SERVICE` names its regions");
    let here = world
        .run(&["explain", "app", "--to", "eu-west-3"])
        .await
        .ends(0);
    assert!(
        here.out
            .starts_with("`eu-west-3` is the active region already\n\napp: eu-west-3 is active"),
        "{}",
        here.out
    );
    assert!(
        !here.out.contains("rules for a switch"),
        "there is no switch to speak of: {}",
        here.out
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn switches_and_their_evidence() {
    let world = World::new().await;
    let said = world.run(&["switch", "list", "app"]).await.ends(0);
    assert_eq!(
        said.out,
        "SERVICE  EPOCH  FROM  TO         CAUSE  BY  STATUS    AUTHORISED            WRITTEN AFTER  OBSERVED AFTER\n\
         app      1      -     eu-west-3  adopt  -   observed  2026-11-23T12:00:01Z  0 ms           1.5 s\n"
    );
    world.fake.pass(Duration::from_secs(1));
    let args = [
        "switch",
        "start",
        "app",
        "--to",
        "us-east-1",
        "--reason",
        "upgrade",
        "--override",
        "gate:dynamodb-lag",
    ];
    let held = world.run(&args).await.ends(3);
    held.complains("rule `gate:dynamodb-replica` blocks it");
    held.complains("hint: `quoratectl explain SERVICE` shows every rule");
    let mut args = args.to_vec();
    args.extend(["--override", "gate:dynamodb-replica"]);
    let said = world.run(&args).await.ends(0);
    assert_eq!(said.out, "app: switch to us-east-1, epoch 2: authorised\n");
    world.fake.settle("app");
    let said = world.run(&["switch", "show", "app"]).await.ends(0);
    for line in [
        "switch app: eu-west-3 -> us-east-1 (requested by ada: upgrade)",
        "RECORD             NAMESERVER       AGREES  ANSWER",
        "app.example.com A  ns1.example.com  yes     198.51.100.20",
        "app.example.com A  serial 7",
    ] {
        assert!(
            said.out.lines().any(|of| of == line),
            "`{line}` is not in:\n{}",
            said.out
        );
    }
    assert!(said.out.contains("unknown (overridden)"), "{}", said.out);
    let json = world
        .run(&["switch", "show", "app", "2", "-o", "json"])
        .await
        .ends(0)
        .json();
    assert_eq!(
        (&json["switch"]["by"], &json["switch"]["cause"]),
        (&json!("ada"), &json!("manual"))
    );
    assert_eq!(
        json["evidence"]["electorate"],
        json!({ "1": "oslo", "2": "paris", "3": "rome" })
    );
    assert_eq!(
        json["evidence"]["regions"][1]["votes"][0]["runs"][0]["outcome"],
        "pass"
    );
    world
        .run(&["switch", "show", "app", "9"])
        .await
        .ends(4)
        .complains("no switch of epoch 9");
}

#[tokio::test(flavor = "multi_thread")]
async fn members() {
    let world = World::new().await;
    let said = world.run(&["member", "list"]).await.ends(0);
    assert_eq!(
        said.out,
        "cluster test: node 1 leads, term 2, applied 7 of 8, as node 1 sees it\n\
         \n\
         ID  SITE   ADDRESS         ROLE    HEALTH  APPLIED  RELEASE\n\
         1   oslo   192.0.2.1:7700  leader  ok      7        0.3.0\n\
         2   paris  192.0.2.2:7700  voter   ok      7        0.3.0\n\
         3   rome   192.0.2.3:7700  voter   ok      7        0.3.0\n\
         the certificate of node 2 expires at 2026-11-30T00:53:20Z: renew it with `quoratectl cluster apply`\n\
         node 3 cannot write app.example.com A at main: BADSIG\n\
         cluster version 1 is taken: every node needs Quorate 0.3.0 or later\n"
    );
    let json = world
        .run(&["member", "add", "4=berlin@192.0.2.4:7700", "-o", "json"])
        .await
        .ends(0)
        .json();
    assert_eq!(
        json["members"][3],
        json!({ "id": 4, "site": "berlin", "address": "192.0.2.4:7700", "role": "learner", "leader": false,
                "applied_index": 7, "matched_index": 8, "silent_ms": 40, "write_errors": [],
                "certificate_expires": null, "health": "ok", "problem": "", "release": "0.3.0", "warnings": [] })
    );
    world.run(&["member", "promote", "4"]).await.ends(0);
    world.run(&["member", "promote", "9"]).await.ends(4);
    world
        .run(&["member", "replace", "3", "3=rome@192.0.2.3:7700"])
        .await
        .ends(8)
        .complains("use a new id");
    let replaced = world
        .run(&["member", "replace", "3", "5=rome@192.0.2.3:7700"])
        .await
        .ends(0);
    assert!(
        replaced.out.contains("\n5   rome") && !replaced.out.contains("\n3   rome"),
        "{}",
        replaced.out
    );
    world.run(&["member", "lead", "2"]).await.ends(0);
}
