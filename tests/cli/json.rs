//! The JSON of every command that reads, compared with `tests/fixtures/json`: a field that changes breaks a script.
//!
//! `UPDATE_GOLDEN=1 cargo test --test suite cli::json` writes the files again; the diff then shows what changed for users.

use std::{env, fs, path::Path};

use serde_json::Value;

use crate::cli::drill;

/// Fields with sentences for people, whose wording may change, and the hash of evidence, which covers such sentences.
const SENTENCES: [&str; 6] = [
    "conclusion",
    "detail",
    "lag_detail",
    "hint",
    "reason",
    "hash",
];

/// Replaces what may differ: wording, the time that a drill took, and where a file is.
fn normalise(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                if name == "took_ms" {
                    *value = 0.into();
                } else if value
                    .as_str()
                    .is_some_and(|text| text.ends_with("/app.toml"))
                {
                    *value = "app.toml".into();
                } else if SENTENCES.contains(&name.as_str()) && value.is_string() {
                    *value = "…".into();
                } else {
                    normalise(value);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(normalise),
        _ => {}
    }
}

fn compare(name: &str, mut json: Value) {
    normalise(&mut json);
    let file = Path::new("tests/fixtures/json")
        .join(name)
        .with_extension("json");
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&file, format!("{json:#}\n")).unwrap();
    }
    let golden: Value =
        serde_json::from_str(&fs::read_to_string(&file).unwrap_or_default()).unwrap_or_default();
    assert!(
        json == golden,
        "{} differs from what is printed now:\n{json:#}",
        file.display()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn json_is_as_documented() {
    let world = drill::world(drill::lacks()).await;
    world
        .fake
        .report(|node, region| region != "eu-west-3" || node == 3);
    let compare_command = async |name: &str, args: &[&str]| {
        let said = world.run(&[args, &["-o", "json"]].concat()).await;
        compare(name, said.json());
    };
    compare_command("explain", &["explain", "app"]).await;
    // The file changes the active region's address, a probe and the record's name.
    let file = world.pki.file("app.toml");
    let text = fs::read_to_string("tests/fixtures/services/design.toml").unwrap();
    let text = text
        .replace("203.0.113.10\"", "203.0.113.1\"")
        .replace("/status", "/state");
    fs::write(
        &file,
        text.replace("name = \"app\"\ntype", "name = \"shop\"\ntype"),
    )
    .unwrap();
    compare_command(
        "service-apply",
        &["service", "apply", "--dry-run", &file.display().to_string()],
    )
    .await;
    compare_command("switch-drill", &["switch", "drill", "app"]).await;
    compare_command("provider-list", &["provider", "list"]).await;
    compare_command("provider-check", &["provider", "check", "--policy"]).await;
    compare_command("dynamodb-lag", &["dynamodb", "lag"]).await;
    compare_command("freeze", &["freeze", "app", "--reason", "storm"]).await;
    compare_command("verdict-get", &["verdict", "get", "app"]).await;
    compare_command("status", &["status"]).await;
    let verdicts: String = quorate::api::stale_reads::verdicts_json(&*world.fake).collect();
    compare("v1-verdicts", serde_json::from_str(&verdicts).unwrap());
    compare_command("unfreeze", &["unfreeze", "app"]).await;
    let overrides = [
        "--override",
        "gate:dynamodb-lag",
        "--override",
        "gate:dynamodb-replica",
    ];
    let start = [
        "switch",
        "start",
        "app",
        "--to",
        "us-east-1",
        "--reason",
        "upgrade",
    ];
    compare_command("switch-start", &[&start[..], &overrides].concat()).await;
    world.fake.settle("app");
    compare_command("verdict-list", &["verdict", "list"]).await;
    compare_command("switch-list", &["switch", "list", "app"]).await;
    compare_command("switch-show", &["switch", "show", "app"]).await;
    compare_command("service-list", &["service", "list"]).await;
    compare_command("member-list", &["member", "list"]).await;
    compare_command("member-add", &["member", "add", "4=berlin@192.0.2.4:7700"]).await;
    compare_command("member-lead", &["member", "lead", "1"]).await;
    compare_command("history-audit", &["history", "audit"]).await;
    compare_command(
        "history-availability",
        &["history", "availability", "--since", "2020-01-01"],
    )
    .await;
}
