//! Who may not act changes nothing, although the request is one that an operator's browser could send.

use std::io::Read as _;
use std::time::Instant;

use quorate::proto::raft::{RelayErrandRequest, peer_service_client::PeerServiceClient};
use quorate::proto::v1::{CreateSignInLinksRequest, admin_service_client::AdminServiceClient};
use quorate::tls::{ANY_NODE, PeerTls};
use serde_json::{Value, json};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request};

use super::visitor::{Reply, Visitor};
use super::{audit_of, follower, sign_in_link};
use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Cluster, Node, Place, SOON, ZONE, make_person, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::page::Viewer;

const NOT_SIGNED_IN: &str = "browser is not signed in";
const SPENT: &str = "link was used, or has expired";

#[track_caller]
fn check_refused(reply: &Reply, why: &str) {
    let error = reply.body["error"].as_str().unwrap_or_default();
    assert!(reply.status == 403 && error.contains(why), "{reply:?}");
    assert!(!reply.head.contains("set-cookie"), "{reply:?}");
}

fn sign_in(cluster: &Cluster, name: &str, role: &str) -> Visitor {
    let link = sign_in_link(cluster, &make_person(&cluster.pki(), name, role));
    Visitor::signed_in(follower(cluster), &link)
}

fn switch() -> Value {
    json!({ "switch": ["app", "east"] })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_operator_with_a_present_preview_changes_anything() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let regions = Regions::start().await;
    // An election would turn a refusal into another one.
    let place = Place {
        timing: "[timing]\nround_trip = '600ms'\nreport = '300ms'",
        ..Place::local(rfc2136(server.address(), server.address()))
    };
    let cluster = Cluster::start(vec![place; 3]);
    cluster.apply(&regions.service(POLICY));
    let ada = sign_in(&cluster, "ada", "operator");
    let wish = ada.preview(&switch());

    without_a_sign_in(&cluster, &wish);
    as_a_viewer(&cluster, &wish);
    with_a_used_link(&cluster, &wish);
    after_a_revocation(&cluster, &wish);
    from_another_origin(&ada, &wish);
    with_another_certificate(&cluster, &wish).await;
    with_an_outdated_preview(&cluster, &ada, &regions);

    cluster.check_switches(&["adopt"]);
    assert_eq!(audit_of(&cluster, "ada"), ["operator sign-in done"]);
    ada.act(&switch());
    cluster.serves("east", 2);
}

fn without_a_sign_in(cluster: &Cluster, wish: &Value) {
    for node in &cluster.nodes {
        let mut stranger = Visitor::at(node);
        check_refused(&stranger.ask(wish), NOT_SIGNED_IN);
        check_refused(
            &stranger.ask(&json!({ "preview": switch() })),
            NOT_SIGNED_IN,
        );
        "quorate-e2e=guessed".clone_into(&mut stranger.cookie);
        check_refused(&stranger.ask(wish), NOT_SIGNED_IN);
        check_blind(&stranger);
    }
}

#[track_caller]
fn check_blind(visitor: &Visitor) {
    let mut status = [0; 12];
    visitor.events().read_exact(&mut status).unwrap();
    assert!(status.ends_with(b"403"), "{}", status.escape_ascii());
}

fn as_a_viewer(cluster: &Cluster, wish: &Value) {
    let viewer = sign_in(cluster, "vera", "viewer");
    let shown = Viewer::new(viewer.events()).until("visitor", Value::is_object);
    assert_eq!(
        (&shown["name"], &shown["may_act"]),
        (&json!("vera"), &json!(false))
    );
    check_refused(&viewer.ask(wish), "vera has the role viewer");
}

fn with_a_used_link(cluster: &Cluster, wish: &Value) {
    let (node, bob) = (
        follower(cluster),
        make_person(&cluster.pki(), "bob", "operator"),
    );
    let link = sign_in_link(cluster, &bob);
    // The token of a link is not that of a browser.
    let mut stranger = Visitor::at(node);
    stranger.cookie = format!("quorate-e2e={}", link.split_once('#').unwrap().1);
    check_refused(&stranger.ask(wish), NOT_SIGNED_IN);

    let phone = Visitor::signed_in(node, &link);
    for node in &cluster.nodes {
        check_refused(&Visitor::at(node).open(&link), SPENT);
    }

    let laptop = Visitor::signed_in(node, &sign_in_link(cluster, &bob));
    assert_eq!(laptop.ask(&json!("sign-out")).status, 200);
    check_refused(&laptop.ask(wish), NOT_SIGNED_IN);
    phone.preview(&switch());
    bob.ctl(&node.grpc.to_string(), &["page", "sign-out"]).ok();
    check_refused(&phone.ask(wish), NOT_SIGNED_IN);
}

fn after_a_revocation(cluster: &Cluster, wish: &Value) {
    let (node, carol) = (
        follower(cluster),
        make_person(&cluster.pki(), "carol", "operator"),
    );
    let phone = Visitor::signed_in(node, &sign_in_link(cluster, &carol));
    let unused = sign_in_link(cluster, &carol);
    let mut events = phone.events();
    Viewer::new(events.try_clone().unwrap()).until("visitor", Value::is_object);

    cluster.ctl(&["pki", "revoke", "--person", "carol"]).ok();
    let revoked = Instant::now();
    events.read_to_end(&mut vec![]).unwrap();
    assert!(
        revoked.elapsed() < SOON,
        "the stream went on to its own end"
    );
    let check_ended = || {
        check_refused(&phone.ask(wish), NOT_SIGNED_IN);
        check_refused(&phone.open(&unused), SPENT);
        check_blind(&phone);
    };
    check_ended();
    cluster.ctl(&["pki", "reinstate", "--person", "carol"]).ok();
    check_ended();
}

fn from_another_origin(operator: &Visitor, wish: &Value) {
    for origin in [
        "Sec-Fetch-Site: cross-site\r\nOrigin: https://page.example.test\r\n",
        "Sec-Fetch-Site: same-site\r\n",
        "Origin: https://other.example.test\r\n",
        "Origin: https://page.example.test:8443\r\n",
        "Origin: http://page.example.test\r\n",
        "Origin: null\r\n",
        "",
    ] {
        let reply = operator.ask_with(&format!("Content-Type: application/json\r\n{origin}"), wish);
        check_refused(&reply, "the status page itself");
    }
    let form = "Content-Type: text/plain\r\nSec-Fetch-Site: same-origin\r\n";
    assert_eq!(operator.ask_with(form, wish).status, 415);

    let old_browser = "Content-Type: application/json\r\nOrigin: https://page.example.test\r\n";
    assert_eq!(
        operator
            .ask_with(old_browser, &json!({ "preview": switch() }))
            .status,
        200
    );
}

async fn connect(tls: &PeerTls, to: &Node) -> Channel {
    let endpoint = Endpoint::from_shared(format!("https://{}", to.grpc)).unwrap();
    let endpoint = endpoint.timeout(SOON).tls_config(tls.client(ANY_NODE));
    endpoint.unwrap().connect().await.unwrap()
}

/// Only a member may pass an errand on, and its word counts for nobody. Only people get links.
async fn with_another_certificate(cluster: &Cluster, wish: &Value) {
    let follower = follower(cluster);
    let leader = cluster.leader();
    let leader = cluster.nodes.iter().find(|node| node.id == leader).unwrap();
    let as_person = async |name, role| {
        let person = make_person(&cluster.pki(), name, role);
        connect(
            &PeerTls::load(&person.ca, &person.certificate, &person.key).unwrap(),
            leader,
        )
        .await
    };
    let (viewer, pipeline) = (
        as_person("val", "viewer").await,
        as_person("ci", "pipeline").await,
    );
    let node = connect(&cluster.node_tls(follower.id), leader).await;

    let errand = json!({ "token": "guessed", "wish": wish, "name": "ada", "role": "admin" });
    let relay = || {
        Request::new(RelayErrandRequest {
            errand: errand.to_string().into(),
        })
    };
    for channel in [&viewer, &pipeline, &node] {
        let refused = PeerServiceClient::new(channel.clone())
            .relay_errand(relay())
            .await
            .unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    }
    let mut of_member = relay();
    of_member
        .metadata_mut()
        .insert_bin("quorate-store-bin", follower.proof());
    let answer = PeerServiceClient::new(node.clone())
        .relay_errand(of_member)
        .await
        .unwrap();
    let outcome: Value = serde_json::from_slice(&answer.into_inner().outcome).unwrap();
    assert_eq!(outcome["status"], 403, "{outcome}");

    for channel in [pipeline, node] {
        let request = CreateSignInLinksRequest::default();
        let refused = AdminServiceClient::new(channel)
            .create_sign_in_links(request)
            .await
            .unwrap_err();
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
    }
}

fn with_an_outdated_preview(cluster: &Cluster, operator: &Visitor, regions: &Regions) {
    let check_outdated = |wish: &Value| {
        let reply = operator.ask(wish);
        assert_eq!(reply.status, 409, "{wish}: {reply:?}");
        assert!(reply.body["question"].is_string(), "{reply:?}");
    };

    let mut old = operator.preview(&switch());
    let at = &mut old["confirm"]["confirmation"]["at"];
    *at = (at.as_u64().unwrap() - 121_000).into();
    check_outdated(&old);

    let mut of_another_deed = operator.preview(&json!({ "freeze": "app" }));
    of_another_deed["confirm"]["deed"] = switch();
    check_outdated(&of_another_deed);

    let before_new_file = operator.preview(&switch());
    cluster.apply(&regions.service(&POLICY.replace("rise = 2", "rise = 3")));
    check_outdated(&before_new_file);

    cluster.ctl(&["freeze", "app", "--reason", "a deploy"]).ok();
    let before_new_freeze = operator.preview(&json!({ "unfreeze": "app" }));
    cluster.ctl(&["unfreeze", "app"]).ok();
    cluster
        .ctl(&["freeze", "app", "--reason", "a migration"])
        .ok();
    check_outdated(&before_new_freeze);
    let frozen = cluster.app().unwrap()["frozen"].take();
    assert!(frozen.to_string().contains("a migration"), "{frozen}");
    cluster.ctl(&["unfreeze", "app"]).ok();
}
