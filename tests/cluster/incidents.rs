//! A region dies for many services: people get three alerts, a webhook gets all notices, and commands print the post-mortem and the
//! availability.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::backup::restore;
use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{Cluster, Place, ZONE, make_person, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_channels::{CHAT, FakeChannels, PAGER, PHONE};
use crate::common::fake_http::{FakeHttp, Reply};

const SERVICES: usize = 12;
const MAX_WAIT: Duration = Duration::from_mins(2);
const BEGUN: &str = "[e2e] ⚠ Region west is down: 12 services are moving to east";
const SERVED: &str = "[e2e] ✔ All 12 services now run in region east";
const OVER: &str = "[e2e] ✔ Region west is up again";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn one_outage_is_one_incident() {
    let names: Vec<String> = (0..SERVICES).map(|i| format!("app-{i}")).collect();
    let hosts: Vec<&str> = names.iter().map(String::as_str).collect();
    let Some(server) = DnsServer::bind(ZONE, &hosts) else {
        return;
    };
    let notices = Arc::new(Mutex::new(BTreeMap::new()));
    let shared = notices.clone();
    let webhook = FakeHttp::start(move |call| {
        let notice = call.json()["notice"].clone();
        shared
            .lock()
            .unwrap()
            .insert(notice["key"].to_string(), notice);
        Reply::json(200, &json!({}))
    })
    .await;
    let people = FakeChannels::start().await;
    let settings = [
        rfc2136(server.address(), server.address()),
        people.settings("chat", "slack", CHAT),
        people.settings("pager", "pagerduty", PAGER),
        people.settings("phone", "ntfy", PHONE) + "topics = ['switch']\n",
        format!(
            "[notify.own]\ntype = 'webhook'\nurl = 'http://{}/'\nsecret_env = 'E2E_TSIG'\n",
            webhook.address
        ),
    ];
    let place = Place::local(settings.concat());
    let mut cluster = Cluster::single(place.clone());
    let regions = Regions::start().await;
    apply_all(&cluster, &regions, &names);

    regions.west.set(Health::Closed);
    for channel in [CHAT, PAGER, PHONE] {
        people.wait_for(channel, BEGUN);
    }
    until("the chat hears that users are served", MAX_WAIT, || {
        people.find(CHAT, SERVED)
    });
    regions.west.set(Health::Up);
    people.wait_for(PAGER, &format!("resolve {OVER}"));
    people.wait_for(CHAT, OVER);
    assert_eq!(titles(&people, CHAT), [BEGUN, SERVED, OVER]);
    assert_eq!(
        titles(&people, PAGER),
        [format!("trigger {BEGUN}"), format!("resolve {OVER}")]
    );

    let about = |topic: &str| -> Vec<Value> {
        let notices = notices.lock().unwrap();
        notices
            .values()
            .filter(|it| it["topic"] == topic)
            .cloned()
            .collect()
    };
    until("the webhook has each beginning and end", MAX_WAIT, || {
        ([about("region-down").len(), about("switch").len()] == [2 * SERVICES; 2]).then_some(())
    });
    for notice in about("switch") {
        let fields = ["from", "to", "regions", "epoch"].map(|key| &notice[key]);
        assert_eq!(json!(fields), json!(["west", "east", ["east"], 2]));
    }
    check_history(&cluster);

    let down = downtimes(&cluster);
    for (name, down) in &down {
        let one = cluster
            .ctl(&["history", "incidents", "1", "--service", name])
            .ok();
        assert_eq!(one["services"][0]["affected_ms"], *down, "{name}");
    }
    assert!(
        down.len() == SERVICES && down.values().all(|ms| *ms >= 30_000),
        "{down:?}"
    );
    cluster.node(1).kill();
    cluster.node(1).start();
    cluster.leader();
    assert_eq!(downtimes(&cluster), down, "after a restart");

    replace_the_node(&mut cluster, place);
    assert_eq!(downtimes(&cluster), down, "after a restore");
    people.wait_for(CHAT, "The restore waits for a person's confirmation");
}

/// Those of a channel's alerts, except for the one about the node's short certificate.
fn titles(people: &FakeChannels, channel: &str) -> Vec<String> {
    let texts = people.texts(channel).join("\n");
    let titles = texts
        .lines()
        .filter(|it| it.contains("[e2e]") && !it.contains("certificate"));
    titles.map(str::to_owned).collect()
}

/// In ms, by service.
fn downtimes(cluster: &Cluster) -> BTreeMap<String, u64> {
    let answer = cluster.ctl(&["history", "availability"]).ok();
    let figure = |it: &Value| Some((it["service"].as_str()?.to_owned(), it["down_ms"].as_u64()?));
    let services = answer["services"].as_array().unwrap().iter();
    services.map(|it| figure(it).unwrap()).collect()
}

fn replace_the_node(cluster: &mut Cluster, place: Place) {
    let backup = cluster.dir().join("prod.backup").display().to_string();
    cluster.ctl(&["backup", &backup]).ok();
    cluster.node(1).kill();
    cluster.add_node(place);
    let confirmed = [
        &backup,
        "--without-revocations",
        "--yes",
        "--reason",
        "a fire",
    ];
    restore(cluster, 2, &confirmed).ok();
    cluster.node(2).start();
    cluster.leader();
}

fn apply_all(cluster: &Cluster, regions: &Regions, names: &[String]) {
    let service = regions.service(POLICY);
    let file = |name| {
        let text = service.replace("name = 'app'", &format!("name = '{name}'"));
        cluster.file(&format!("{name}.toml"), &text)
    };
    let files: Vec<_> = names.iter().map(file).collect();
    let mut apply = vec!["service", "apply", "--yes"];
    apply.extend(files.iter().map(|file| file.to_str().unwrap()));
    cluster.ctl(&apply).ok();
    until("all regions are up", MAX_WAIT, || {
        let is_ready = |app: &Value| {
            app["phase"] == "serving" && (0..2).all(|i| app["regions"][i]["verdict"] == "up")
        };
        let list = cluster.ctl(&["verdict", "list"]).json;
        list["verdicts"]
            .as_array()?
            .iter()
            .all(is_ready)
            .then_some(())
    });
}

fn check_history(cluster: &Cluster) {
    let list = cluster.ctl(&["history", "incidents"]).ok();
    let incident = &list["incidents"][0];
    assert_eq!(incident["id"], 1, "{list}");
    assert_eq!(incident["affected_services"], SERVICES, "{list}");
    assert!(incident["ended_at"].is_string(), "{list}");
    let one = cluster
        .ctl(&["history", "incidents", "1", "--service", "app-3"])
        .ok();
    assert_eq!(
        one["incident"]["affected_ms"],
        one["services"][0]["affected_ms"]
    );
    assert_eq!(one["services"][0]["service"], "app-3");
    let missing = cluster.ctl(&["history", "incidents", "2"]);
    assert!(missing.exit != 0 && missing.json.to_string().contains("NO_INCIDENT"));

    let node = cluster.nodes[0].grpc.to_string();
    let viewer = make_person(&cluster.pki(), "vera", "viewer");
    let output = Command::new(crate::common::programs::quoratectl())
        .args(viewer.connection(&node))
        .args(["history", "incidents", "1"])
        .output();
    let markdown = String::from_utf8(output.unwrap().stdout).unwrap();
    println!("{markdown}");
    let mut rest = markdown.as_str();
    for part in [
        "# Incident 1: outage of west",
        "**Users were affected for ",
        "**Cause**, as the probes of ",
        "| first failed probe | 12 services |",
        "| verdict: down, by 1 of 1 sites | 12 services |",
        "| decision: failover, traffic to east | 12 services |",
        "| nameserver ",
        "| up again | 12 services |",
        "The audit log has no action during the outage",
        "## Possible lost writes",
        "| 30 s | failover",
    ] {
        rest = rest.split_once(part).expect(part).1;
    }
}
