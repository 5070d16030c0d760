//! `drill` and `provider`: what a person sees, and the exit codes.

use std::time::Duration;

use quorate::inspect::{
    NodeAnswer, NodeFindings, ProbeResult, ProviderFindings, ProviderTraits, RecordFindings,
};
use quorate::providers::{Finding, Grade, Grant};
use serde_json::json;

use crate::cli::{World, run};

/// What node `node` found: permissions as given, everything else in order.
fn answer(node: u64, site: &str, rights: Finding) -> NodeAnswer {
    let record = RecordFindings {
        service: Some("app".parse().unwrap()),
        record: "app.example.com A".into(),
        findings: vec![Finding::pass("credentials", "the key is known"), rights],
    };
    let access = ProviderTraits {
        kind: "ovh".into(),
        grade: Grade::C,
        longest_request: Duration::from_secs(120),
        least_ttl: 60,
    };
    let main = ProviderFindings {
        budget: None,
        check_cost: None,
        name: "ovh-main".parse().unwrap(),
        access: Some(access),
        services: ["app".parse().unwrap()].into(),
        records: vec![record],
        policy: vec![Grant {
            place: "OVH: the access rules".into(),
            text: "POST /x\n".into(),
        }],
    };
    let probes = vec![ProbeResult {
        probe: 0,
        failure: None,
        took: Duration::from_millis(12),
        slowness: None,
        is_unknown: false,
        warnings: vec![],
    }];
    let found = Ok(NodeFindings {
        providers: vec![main],
        probes,
        ..NodeFindings::default()
    });
    NodeAnswer {
        node,
        site: site.parse().unwrap(),
        voter: true,
        found,
        took: Duration::from_millis(40),
    }
}

fn may() -> Finding {
    Finding::pass("permissions", "the key may publish")
}

pub(crate) fn lacks() -> Finding {
    Finding::fail(
        "permissions",
        "the key lacks `POST /x`",
        "make one with `POST /x`",
    )
}

pub(crate) async fn world(second: Finding) -> World {
    let world = World::new().await;
    let gone = NodeAnswer {
        found: Err("it is away".into()),
        ..answer(3, "rome", may())
    };
    *world.fake.answers.lock().unwrap() =
        vec![answer(1, "oslo", may()), answer(2, "paris", second), gone];
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn drill() {
    // The service's gates know nothing and hold: that alone stops a switch.
    let world = world(lacks()).await;
    let said = world.run(&["switch", "drill", "app"]).await.ends(3);
    assert!(said.out.contains("\n12 checks pass; `--all` lists them\n"));
    assert!(!said.out.contains("leadership") && said.out.contains("it is away"));
    let said = world
        .run(&["switch", "drill", "app", "--all"])
        .await
        .ends(3);
    let lines: Vec<_> = said.out.lines().collect();
    assert!(
        lines[0].contains("would stop a switch of app to us-east-1; "),
        "{}",
        said.out
    );
    assert!(
        said.out
            .contains("drill: app from eu-west-3 to us-east-1, as epoch 2"),
        "{}",
        said.out
    );
    let line = |begins: &str, holds: &str| {
        lines
            .iter()
            .any(|line| line.starts_with(begins) && line.contains(holds))
    };
    for (begins, holds) in [
        ("CHECK", "OUTCOME"),
        ("leadership", "node 1 leads, a quorum confirmed it in"),
        (
            "gate:dynamodb-lag",
            "unknown, and the policy blocks the switch",
        ),
        ("window", "no maintenance windows"),
        ("probe", "2 of 3 sites reach us-east-1 now, 2 needed"),
        ("permissions", "if it led: the key lacks `POST /x`"),
        ("node", "did not answer: it is away"),
        ("what to do", ""),
        ("  permissions: make one with `POST /x`", ""),
    ] {
        assert!(
            line(begins, holds),
            "`{begins}` with `{holds}` is not in:\n{}",
            said.out
        );
    }
    for progress in [
        "checking a switch of app to us-east-1; nothing is written",
        "node 2 (paris) answered after 40 ms",
    ] {
        said.complains(progress);
    }
    let json = world
        .run(&["switch", "drill", "app", "--to", "us-east-1", "-o", "json"])
        .await
        .ends(3);
    assert_eq!(json.err, "", "progress is for people");
    let json = json.json();
    assert_eq!(
        (&json["service"], &json["epoch"], &json["answered_by"]),
        (&json!("app"), &json!(2), &json!(1))
    );
    let rights = json["findings"]
        .as_array()
        .unwrap()
        .iter()
        .find(|of| of["subject"] == "permissions" && of["node"] == 2);
    assert_eq!(rights.unwrap()["stops"], json!(true), "{json:#}");
    world
        .run(&["switch", "drill", "app", "--to", "eu-west-3"])
        .await
        .ends(3)
        .complains("`eu-west-3` is the active region already");
    world
        .run(&["switch", "drill", "shop"])
        .await
        .ends(4)
        .complains("there is no service `shop`");
    world
        .run_as("viewer-ada", &["switch", "drill", "app"])
        .await
        .ends(7)
        .complains("needs the role operator");
}

#[tokio::test(flavor = "multi_thread")]
async fn providers_are_listed_and_checked() {
    let world = world(lacks()).await;
    let said = world
        .run_as("viewer-ada", &["provider", "list"])
        .await
        .ends(0);
    let row = said
        .out
        .lines()
        .find(|line| line.starts_with("ovh-main"))
        .unwrap_or_default();
    for cell in ["ovh ", " C ", "2 m", "at least 60 s", "app", "1 2"] {
        assert!(row.contains(cell), "`{cell}` is not in:\n{}", said.out);
    }
    assert!(
        said.out
            .contains("node 3 (rome) did not answer: it is away"),
        "{}",
        said.out
    );

    let said = world.run(&["provider", "check", "ovh-main"]).await.ends(3);
    assert!(
        said.out.starts_with("ovh-main (ovh, grade C)\n"),
        "{}",
        said.out
    );
    assert!(
        said.out.contains("the key lacks `POST /x`") && !said.out.contains("# OVH"),
        "{}",
        said.out
    );
    let json = world
        .run(&["provider", "check", "--policy", "-o", "json"])
        .await
        .ends(3)
        .json();
    assert_eq!(
        json["providers"][0]["policy"],
        json!([{ "place": "OVH: the access rules", "text": "POST /x\n" }])
    );
    assert_eq!(json["silent"][0]["node"], json!(3));
    world
        .run_as("viewer-ada", &["provider", "check"])
        .await
        .ends(7)
        .complains("needs the role operator");
    world
        .run(&[
            "provider",
            "check",
            "x",
            "--zone",
            "example.com",
            "--record",
            "app",
        ])
        .await
        .ends(2)
        .complains("NAME:TYPE");

    let all_well = self::world(may()).await;
    all_well.run(&["provider", "check"]).await.ends(0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_is_printed_without_a_cluster() {
    let of = |kind: &'static str| {
        [
            "provider",
            "policy",
            kind,
            "--zone",
            "example.com",
            "--record",
            "app:A",
            "--record",
            "@:A",
        ]
    };
    let said = run(&of("rfc2136")).await.ends(0);
    for line in [
        "# BIND: named.conf, in the block of zone \"example.com\" (in place of allow-update)",
        "    grant quorate-key name app.example.com. A;",
        "    grant quorate-key name _quorate.example.com. TXT;",
        "    update-type: [A, TXT]",
    ] {
        assert!(
            said.out.lines().any(|of| of == line),
            "`{line}` is not in:\n{}",
            said.out
        );
    }
    let said = run(&of("ovh")).await.ends(0);
    assert!(
        said.out
            .contains("\nhttps://eu.api.ovh.com/createToken/?GET=/domain/zone/example.com/record&"),
        "{}",
        said.out
    );
    run(&of("cobweb")).await.ends(2).complains("cobweb");
}

/// A farm of OVH's load balancer needs permissions of its own. Another name gets an error with an example.
#[tokio::test(flavor = "multi_thread")]
async fn a_farm_has_a_policy_of_its_own() {
    let of = |record: &'static str| {
        [
            "provider",
            "policy",
            "ovh",
            "--zone",
            "ip-203.0.113.1",
            "--record",
            record,
        ]
    };
    let said = run(&of("http-12345:POOL")).await.ends(0);
    let permissions = said
        .out
        .lines()
        .filter(|line| line.contains(" /ipLoadbalancing/"))
        .count();
    assert_eq!(permissions, 9, "{}", said.out);
    assert!(
        said.out
            .contains("/createToken/?GET=/ipLoadbalancing/ip-203.0.113.1/http/farm/12345&PUT="),
        "{}",
        said.out
    );
    assert!(!said.out.contains("/domain/zone/"), "{}", said.out);
    run(&of("web:POOL")).await.ends(2).complains("http-12345");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_warns_that_the_api_of_route53_fails_with_us_east_1() {
    let world = world(may()).await;
    let drill = async |kind: &str| {
        for answer in world.fake.answers.lock().unwrap().iter_mut() {
            if let Ok(found) = &mut answer.found {
                found.providers[0].access.as_mut().unwrap().kind = kind.into();
            }
        }
        let said = world.run(&["switch", "drill", "app", "-o", "json"]).await;
        let report = said.json();
        let mut findings = report["findings"].as_array().unwrap().iter();
        let warning = findings.find(|finding| finding["subject"] == "api-region");
        (
            warning.map(|it| it["detail"].clone()),
            report["stops"].clone(),
        )
    };
    let (warning, stops) = drill("ovh").await;
    assert_eq!(warning, None);
    // That API runs in us-west-2, and no region of the service does.
    assert_eq!(drill("global-accelerator").await.0, None);
    let warning = "warning: the API of Route 53 runs in us-east-1: while that AWS region fails, a switch away from us-east-1 may be \
                   impossible";
    assert_eq!(drill("route53").await, (Some(json!(warning)), stops));
}
