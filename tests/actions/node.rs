//! One real node with actions: apply, reload, readiness, drills, guards, and its death during a step.

use std::fs;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};

use serde_json::Value;

use super::{has_ended, shell_action};
use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;

const STEPS: &str = "[[gate]]\naction = 'lag'\n[[step]]\naction = 'scale'\nphase = 'prepare'\n\
                     [[step]]\naction = 'purge'\nphase = 'after'\noptional = true\n";

pub(super) fn add_actions(cluster: &Cluster, actions: &str) {
    let file = cluster.nodes[0].home().join("node.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "\n" + actions).unwrap();
    cluster.nodes[0].reload();
}

/// The findings of a drill about these subjects, without their times. Those that stop a switch begin with `!`.
fn drill(cluster: &Cluster, subjects: &[&str]) -> Vec<String> {
    let report = cluster.ctl(&["switch", "drill", "app"]).json;
    let line = |it: &Value| {
        let mark = if it["stops"] == true { "!" } else { "" };
        format!(
            "{mark}{}",
            it["detail"].as_str().unwrap().split(" (").next().unwrap()
        )
    };
    let findings = report["findings"]
        .as_array()
        .unwrap_or_else(|| panic!("{report}"));
    findings
        .iter()
        .filter(|it| subjects.contains(&it["subject"].as_str().unwrap()))
        .map(line)
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_node_checks_its_actions_and_takes_a_running_one_with_it() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    let mut cluster = Cluster::single(Place::local(rfc2136(server.address(), server.address())));
    let plain = regions.service(POLICY);
    cluster.apply(&plain);
    let service = format!("{plain}{STEPS}");
    let file = cluster.file("steps.toml", &service);
    let refused = cluster.ctl(&["service", "apply", file.to_str().unwrap()]);
    assert!(
        refused.exit != 0
            && format!("{refused:?}").contains("node 1 (paris) has no action `scale`"),
        "{refused:?}"
    );

    cluster.apply(&service);
    let status_has = |text: &str| {
        cluster
            .app()
            .is_some_and(|app| app.to_string().contains(text))
    };
    let child = cluster.file("child", "");
    add_actions(
        &cluster,
        &(shell_action("lag", "echo $QUORATE_PHASE $QUORATE_FROM $QUORATE_TO")
            + &shell_action("purge", "exit 1")),
    );
    until("readiness names the step", SOON, || {
        status_has("step scale: the node file has no").then_some(())
    });
    assert_eq!(
        drill(&cluster, &["action"]),
        [
            "gate lag: gate west east",
            "!step scale: the node file has no [action.scale]",
            "optional step purge: exit code 1"
        ]
    );

    let hangs = format!(
        "[ $QUORATE_CALL = check ] || {{ sleep 600 & echo $! > {}; wait; }}",
        child.display()
    );
    add_actions(&cluster, &shell_action("scale", &hangs));
    until("only the single node is a risk", SOON, || {
        cluster.app()?["at_risk"].as_str().map(drop)
    });

    cluster.apply(&service.replace("phase = 'prepare'\n", "phase = 'prepare'\n[[step]]\nphase = 'fence'\nwait = 'lease'\n[[step]]\nname = 'promote'\naction = 'lag'\nphase = 'promote'\n"));
    assert_eq!(
        drill(&cluster, &["approval", "watchdog"]),
        [
            "a failover waits before the fence phase for `quoratectl switch approve app`",
            "!west has no watchdog, so its writes would not stop with its lease",
            "!east has no watchdog, so its writes would not stop with its lease",
        ]
    );

    cluster.apply(&service);
    until("the switch begins", SOON, || {
        (cluster
            .ctl(&["switch", "start", "app", "--to", "east", "--reason", "test"])
            .exit
            == 0)
            .then_some(())
    });
    let pid = until("the step runs", SOON, || {
        fs::read_to_string(&child)
            .ok()
            .filter(|pid| pid.ends_with('\n'))
    });
    let pending = drill(&cluster, &["switch", "action"]);
    assert!(
        pending.len() == 1 && pending[0].starts_with("!epoch 2 is at its steps to east"),
        "{pending:?}"
    );
    assert!(!has_ended(&pid));
    cluster.node(1).kill();
    until("the step's child has ended", SOON, || {
        has_ended(&pid).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_guard_is_an_action_or_a_program_of_its_name() {
    let regions = Regions::start().await;
    let records = tempfile::tempdir().unwrap();
    let provider = format!(
        "[provider.main]\ntype = 'exec'\nprogram = '/usr/bin/env'\nrollouts = true\n\
         arguments = ['python3', '{}/deploy/exec-example.py', '{}/records.json']\n",
        env!("CARGO_MANIFEST_DIR"),
        records.path().display()
    );
    let question = records.path().join("question");
    let script = format!(
        "[ -s {} ] || exit 75; echo $QUORATE_CALL $QUORATE_PHASE $QUORATE_STEP $QUORATE_FROM $QUORATE_TO; exit 1",
        question.display()
    );
    let cluster = Cluster::single(Place::local(provider + &shell_action("rate", &script)));
    let guards = cluster.nodes[0].home().join("guards");
    fs::DirBuilder::new().mode(0o700).create(&guards).unwrap();
    fs::write(
        guards.join("old"),
        format!(
            "#!/bin/sh\ncat > {0}.new && mv {0}.new {0}",
            question.display()
        ),
    )
    .unwrap();
    fs::set_permissions(guards.join("old"), fs::Permissions::from_mode(0o700)).unwrap();

    let service = regions
        .service(POLICY)
        .replace("type = 'A'\nttl = 30", "type = 'POOL'");
    let service = service
        .replace(&format!("A = ['{WEST}']"), "POOL = ['west']")
        .replace(&format!("A = ['{EAST}']"), "POOL = ['east']");
    cluster.apply(&(service + "[[guard]]\nname = 'errors'\naction = 'rate'\ninterval = '2s'\n[[guard]]\nname = 'old'\ninterval = '2s'\n"));
    until("the rollout begins", SOON, || {
        (cluster
            .ctl(&[
                "rollout", "start", "app", "--to", "east", "--reason", "test",
            ])
            .exit
            == 0)
            .then_some(())
    });
    until("the action fails, and the program passes", SOON, || {
        let app = cluster.app()?;
        let [action, program] = [0, 1].map(|i| &app["rollout"]["guards"][i]);
        let is_asked = action["detail"] == "check guard errors west east";
        (is_asked && action["outcome"] == "fail" && program["outcome"] == "pass").then_some(())
    });
    assert_eq!(
        serde_json::from_slice::<Value>(&fs::read(question).unwrap()).unwrap(),
        serde_json::json!({ "service": "app", "region": "east", "old_region": "west" })
    );
}
