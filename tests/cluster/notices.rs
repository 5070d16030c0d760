//! People learn of an outage once, and of its end, although the leader dies before it can tell anybody.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_http::{FakeHttp, Reply};

/// What the endpoint of a webhook received.
#[derive(Default)]
struct Received {
    refuses: bool,
    refused: usize,
    notices: Vec<Value>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_that_dies_before_it_tells_anybody_loses_and_repeats_nothing() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let received = Arc::new(Mutex::new(Received::default()));
    let shared = received.clone();
    let endpoint = FakeHttp::start(move |call| {
        let mut received = shared.lock().unwrap();
        assert!(
            call.header("quorate-signature").starts_with("t="),
            "the call is signed"
        );
        if received.refuses {
            received.refused += 1;
            return Reply::json(503, &json!({}));
        }
        let notice = call.json()["notice"].clone();
        assert_eq!(call.header("idempotency-key"), notice["key"]);
        received.notices.push(notice);
        Reply::json(200, &json!({}))
    })
    .await;
    let channel = format!(
        "[notify.pager]\ntype = 'webhook'\nurl = 'http://{}/'\nsecret_env = 'E2E_TSIG'\n",
        endpoint.address
    );
    let provider = rfc2136(server.address(), server.address());
    let mut cluster = Cluster::start(vec![Place::local(format!("{provider}{channel}")); 3]);
    let regions = Regions::start().await;
    cluster.apply(&regions.service(POLICY));

    let tested = cluster.ctl(&["notify", "test"]).ok();
    assert_eq!(
        tested["results"].as_array().unwrap().len(),
        3,
        "each node has the channel: {tested}"
    );
    let is_about = |notice: &Value, topic: &str| notice["topic"] == topic;
    let tests = received
        .lock()
        .unwrap()
        .notices
        .iter()
        .filter(|notice| is_about(notice, "test"))
        .count();
    assert_eq!(tests, 3);

    received.lock().unwrap().refuses = true;
    let watch = Watch::begin(server.address());
    regions.west.set(Health::Closed);
    watch.until(EAST, SOON);
    until("the leader tries to tell", SOON, || {
        (received.lock().unwrap().refused > 0).then_some(())
    });
    let leader = cluster.leader();
    cluster.node(leader).kill();
    let killed = Instant::now();
    received.lock().unwrap().refuses = false;
    let find = |topic: &str, is_over: bool| {
        let is_wanted = |notice: &&Value| is_about(notice, topic) && notice["is_over"] == is_over;
        received
            .lock()
            .unwrap()
            .notices
            .iter()
            .find(is_wanted)
            .cloned()
    };
    let down = until("people learn that the region is down", SOON, || {
        find("region-down", false)
    });
    let switch = until("and that traffic moves", SOON, || find("switch", false));
    println!(
        "MEASURED leader killed before it said a word: the notice came after {} ms",
        killed.elapsed().as_millis()
    );
    // What users suffer depends on whether DNS had followed when the notice was written.
    let text = down["text"].as_str().unwrap();
    assert!(
        text.starts_with("app: users ") && text.contains("; region west is down"),
        "{down}"
    );
    assert!(
        switch["text"]
            .as_str()
            .unwrap()
            .starts_with("failover app: west -> east"),
        "{switch}"
    );
    let done = until("and that it has moved", SOON, || find("switch", true));
    assert_eq!(
        (&done["subject"], &done["service"]),
        (&switch["subject"], &"app".into()),
        "{done}"
    );

    regions.west.set(Health::Up);
    let up = until("and that the region is up again", SOON, || {
        find("region-down", true)
    });
    assert_eq!(up["subject"], down["subject"]);
    // The killed node is a notice of its own after half a minute.
    let node = until("and that a node is silent", Duration::from_secs(90), || {
        find("node", false)
    });
    assert!(
        node["text"]
            .as_str()
            .unwrap()
            .starts_with(&format!("users depend on fewer nodes; node {leader} (")),
        "{node}"
    );

    let received = received.lock().unwrap();
    let keys: BTreeSet<String> = received
        .notices
        .iter()
        .map(|notice| notice["key"].to_string())
        .collect();
    assert_eq!(
        keys.len(),
        received.notices.len(),
        "a notice was repeated: {:#?}",
        received.notices
    );
    let outages = received
        .notices
        .iter()
        .filter(|notice| is_about(notice, "region-down"))
        .count();
    assert_eq!(
        outages, 2,
        "one outage is one notice and its end: {:#?}",
        received.notices
    );
    assert_eq!(watch.end(), [WEST, EAST]);
    drop(received);
    cluster.check_hashes();
}
