//! A person steers a failover with steps on one real node, whose actions are shell scripts.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_channels::{CHAT, FakeChannels};

/// Notes each run, and fails unless a file allows the step.
const ACTION: &str = r#"
cd "$(dirname "$0")" || exit 2
[ "$QUORATE_CALL" = check ] && exit 0
echo "$QUORATE_STEP" >> runs
[ -e "$QUORATE_STEP.works" ] || { echo "$QUORATE_STEP is broken"; exit 1; }
"#;

fn action(directory: &Path) -> String {
    let script = directory.join("action.sh");
    fs::write(&script, ACTION).unwrap();
    format!(
        "[action.script]\nprogram = '/bin/sh'\narguments = ['{}']\n",
        script.display()
    )
}

fn with_steps(mut file: String) -> String {
    file += "waive = ['lease-wait']\n";
    for phase in ["prepare", "fence", "promote", "after"] {
        let _ = writeln!(
            file,
            "[[step]]\nname = '{phase}'\naction = 'script'\nphase = '{phase}'"
        );
    }
    file + "optional = true\n[[gate]]\naction = 'script'\n"
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_person_approves_skips_and_retries() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let directory = tempfile::tempdir().unwrap();
    let repair =
        |step: &str| fs::write(directory.path().join(format!("{step}.works")), "").unwrap();
    let runs = || {
        fs::read_to_string(directory.path().join("runs"))
            .unwrap()
            .replace('\n', " ")
    };
    let channels = FakeChannels::start().await;
    let settings = rfc2136(server.address(), server.address())
        + &channels.settings("chat", "slack", CHAT)
        + &action(directory.path());
    let cluster = Cluster::single(Place::local(settings));
    let ctl = |line: &str| cluster.ctl(&line.split(' ').collect::<Vec<_>>());
    let regions = Regions::start().await;
    cluster.apply(&with_steps(regions.service(POLICY)));
    let drill = cluster.ctl(&["switch", "drill", "app"]).json;
    let mut findings = drill["findings"].as_array().unwrap().iter();
    let waiver = findings
        .find(|finding| finding["subject"] == "waiver")
        .unwrap();
    assert!(
        waiver["hint"].is_string(),
        "only then is it listed: {waiver}"
    );
    cluster.serves("west", 1);
    assert_eq!(
        ctl("rollout start app --to east").refused(3)["reason"],
        "STEPS"
    );

    repair("prepare");
    regions.west.set(Health::Closed);
    until("the failover waits for approval", SOON, || {
        cluster
            .app()
            .filter(|it| it["step_progress"]["held_by"] == "approval")
    });
    assert_eq!(runs(), "prepare ");

    ctl("switch approve app --wait").refused(15);
    let alert = channels.wait_for(CHAT, "The step `fence` of the switch has failed");
    assert!(
        alert.contains("Act now: retry or skip that step."),
        "{alert}"
    );
    let shown = ctl("switch show app").json.to_string();
    assert!(shown.contains("fence is broken"), "{shown}");
    ctl("switch skip app promote --reason impatient").refused(3);
    ctl("switch skip app fence --reason unplugged --wait").refused(15);
    assert_eq!(ctl("switch abort app").refused(3)["reason"], "STEPS");
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);

    repair("promote");
    let done = ctl("switch retry app --wait").ok();
    watch.until(EAST, SOON);
    let statuses: Vec<_> = done["steps"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["status"].clone())
        .collect();
    assert_eq!(statuses, ["done", "skipped", "done", "failed"]);
    assert_eq!(runs(), "prepare fence promote promote after ");

    let evidence = directory.path().join("evidence.json").display().to_string();
    cluster
        .ctl(&["history", "evidence", "app", "--out", &evidence])
        .ok();
    cluster.ctl(&["history", "verify", &evidence]).ok();
}
