//! From an alert to an approved promotion, in Chromium at a phone's size. `tests/page/phone.mjs` plays the person.

use std::fs;
use std::sync::mpsc;

use serde_json::json;
use tokio::{runtime::Handle, task::block_in_place};

use super::{Database, audit_of, caddy, sign_in_links};
use crate::cluster::stage::{Health, Regions, ask};
use crate::common::cluster::{
    Cluster, EAST, Place, RECORD, SOON, WEST, ZONE, make_person, rfc2136, write_secret,
};
use crate::common::dns_server::{DnsServer, available};
use crate::common::fake_http::{FakeHttp, Reply};
use crate::common::hold_proxy::HoldProxy;
use crate::common::ports::free_port;
use crate::page::browser;

/// A chat, and the link of each alert that asks for an approval.
async fn chat() -> (FakeHttp, mpsc::Receiver<String>) {
    let (sender, links) = mpsc::channel();
    let server = FakeHttp::start(move |call| {
        let post = call.json();
        if let Some(link) = post["attachments"][0]["title_link"].as_str()
            && post["text"]
                .as_str()
                .is_some_and(|text| text.contains("approve"))
        {
            let _ = sender.send(link.to_owned());
        }
        Reply::json(200, &json!({}))
    });
    (server.await, links)
}

fn start_cluster(settings: String, page_url: &str) -> Cluster {
    let mut cluster = Cluster::prepare(vec![Place::local(settings); 3]);
    for node in &cluster.nodes {
        let file = node.home().join("node.toml");
        let setting = format!("page_url = '{page_url}'\n[probes]");
        fs::write(
            &file,
            fs::read_to_string(&file)
                .unwrap()
                .replace("[probes]", &setting),
        )
        .unwrap();
    }
    cluster.form();
    cluster.leader();
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn three_taps_lead_from_the_alert_to_a_promotion_and_the_page_follows_dns() {
    if !available("caddy", "caddy") || !available("chromium", "chromium") {
        return;
    }
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let provider = HoldProxy::start(server.address()).await;
    let (regions, database) = (Regions::start().await, Database::new());
    let (chat, alerts) = chat().await;
    let directory = tempfile::tempdir().unwrap();
    let chat_url = directory.path().join("chat");
    write_secret(&chat_url, &format!("http://{}/chat", chat.address));
    let channel = format!(
        "[notify.chat]\ntype = 'slack'\nurl_file = '{}'\n",
        chat_url.display()
    );

    let settings = rfc2136(provider.address, server.address()) + &database.settings() + &channel;
    let port = free_port();
    let cluster = start_cluster(settings, &format!("https://{{site}}.{ZONE}:{port}"));
    let _caddy = caddy::start(&cluster.nodes, port, directory.path());
    cluster.apply(&Database::service(&regions));
    let ada = make_person(&cluster.pki(), "ada", "operator");

    let answer = |request: &str| match request {
        "sign-in links" => sign_in_links(&cluster, &ada).join(" "),
        "an outage, and the link of its alert" => {
            // Each write changes the fence.
            block_on(provider.hold_updates("_quorate"));
            regions.west.set(Health::Closed);
            alerts.recv_timeout(SOON * 3).expect("an alert")
        }
        "the region in DNS" => match ask(server.address(), RECORD).expect("an answer") {
            values if values == [WEST] => "west".to_owned(),
            values if values == [EAST] => "east".to_owned(),
            values => panic!("BIND answers {values:?}"),
        },
        "the provider publishes" => block_on(provider.release()).to_string(),
        _ => panic!("the script asks for {request}"),
    };
    let mistakes = browser::converse("phone.mjs", &[], answer);
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));

    cluster.serves("east", 2);
    let actions = [
        "sign-in", "sign-in", "sign-in", "approve", "freeze", "unfreeze",
    ];
    assert_eq!(
        audit_of(&cluster, "ada"),
        actions.map(|action| format!("operator {action} done"))
    );
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    block_in_place(|| Handle::current().block_on(future))
}
