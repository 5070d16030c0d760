//! One broken server behind nginx, a certificate that expires soon, and a secret that is replaced.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use serde_json::json;

use super::{service, west_says};
use crate::common::cluster::{
    Cluster, Place, SOON, ZONE, quoratectl, rfc2136, until, write_secret,
};
use crate::common::dns_server::DnsServer;
use crate::common::fake_channels::{CHAT, FakeChannels};
use crate::common::fake_http::{FakeHttp, Reply};
use crate::common::nginx::{nginx, write_chain};
use crate::common::ports::free_port;

#[track_caller]
fn wait_for_warning(channels: &FakeChannels, cause: &str) {
    let alert = channels.wait_for(CHAT, &format!("Why: {cause}"));
    assert!(alert.contains("app: warning about region west"), "{alert}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn every_second_request_fails_behind_a_load_balancer() {
    let Some(dns) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().display();
    write_chain(dir.path(), &[("server", 6)]);
    write_secret(&dir.path().join("token"), "wrong");
    let [front, first, second, east] = [(); 4].map(|()| free_port());
    let http = format!(
        "upstream app {{ server 127.0.0.1:{first} max_fails=0; server 127.0.0.1:{second} max_fails=0; }}
         server {{ listen 127.0.0.1:{front} ssl; ssl_certificate server.crt; ssl_certificate_key server.key;
             location / {{ if ($http_x_token != hunter2) {{ return 401; }} proxy_pass http://app; proxy_next_upstream off; }} }}
         server {{ listen 127.0.0.1:{first}; return 200; }}
         server {{ listen 127.0.0.1:{second}; if (-f {home}/broken) {{ return 502; }} return 200; }}
         server {{ listen 127.0.0.1:{east}; return 200; }}"
    );
    let Some(_nginx) = nginx(dir.path(), &http, east) else {
        return;
    };

    // The system's store is the only place that has the chain's root.
    let channels = FakeChannels::start().await;
    let mut place = Place::local(rfc2136(dns.address(), dns.address()));
    place.environment = vec![("SSL_CERT_FILE", format!("{home}/root.crt"))];
    place.controls = format!(
        "[probes.secret.token]\nheader = 'X-Token'\nvalue_file = '{home}/token'\nca = 'system'\nfor = ['https://app.example.com:{front}']\n{}",
        channels.settings("chat", "slack", CHAT)
    );
    let cluster = Cluster::single(place);
    let west = format!(
        "http = 'https://127.0.0.1:{front}/'\nhost = 'app.example.com'\nca = 'system'\nsecrets = ['token']\nmin_cert_validity = '7d'"
    );
    let east = format!("http = 'http://127.0.0.1:{east}/'");

    let file = cluster.file("first.toml", &service(&west, &east, ""));
    let preview = cluster
        .ctl(&["service", "apply", "--dry-run", file.to_str().unwrap()])
        .json
        .to_string();
    assert!(
        preview.contains("status 401") && preview.contains("expires in 6 days"),
        "{preview}"
    );
    write_secret(&dir.path().join("token"), "hunter2");
    cluster.nodes[0].reload();
    cluster.apply(&service(&west, &east, "fall = 3"));
    assert_eq!(west_says(&cluster, "expires in 6 days")["verdict"], "up");

    std::fs::write(dir.path().join("broken"), "").unwrap();
    let reason = format!("status 502, expected 200 (https[:]//127.0.0.1:{front}/)");
    west_says(&cluster, "sites see probe 1 go wrong");
    assert!(
        channels
            .wait_for(CHAT, "Region west is degraded")
            .contains(&reason)
    );
    wait_for_warning(&channels, "the certificate expires in 6 days");
    let metrics = cluster.nodes[0].metrics();
    for line in [
        r#"quorate_region_degraded{service="app",region="west"} 1"#,
        r#"quorate_region_degraded{service="app",region="east"} 0"#,
        r#"quorate_region_warning{service="app",region="west",kind="certificate"} 1"#,
    ] {
        assert!(metrics.contains(line), "{line}");
    }
    cluster.check_switches(&["adopt"]);

    let file = cluster.file("second.toml", &service(&west, &east, "fall = '5 of 20'"));
    cluster
        .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
        .ok();
    cluster.serves("east", 2);
    cluster.check_switches(&["adopt", "degraded"]);
    let evidence = cluster.dir().join("evidence.json");
    let evidence = evidence.to_str().unwrap();
    cluster
        .ctl(&["history", "evidence", "app", "--out", evidence])
        .ok();
    quoratectl(&["history", "verify", evidence]).ok();

    until("the switch is in the log", SOON, || {
        cluster.nodes[0]
            .log()
            .contains("failover app")
            .then_some(())
    });
    let said = cluster.nodes[0].log() + &std::fs::read_to_string(evidence).unwrap();
    assert!(!said.contains("hunter2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn by_default_traffic_leaves_a_region_that_fails_three_requests_in_five() {
    let Some(dns) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let is_broken = Arc::new(AtomicBool::new(false));
    let (breaks, requests) = (is_broken.clone(), AtomicUsize::new(0));
    let west = FakeHttp::start(move |_| {
        // Never three in a row.
        let status = [503, 503, 200, 503, 200][requests.fetch_add(1, Relaxed) % 5];
        Reply::json(if breaks.load(Relaxed) { status } else { 200 }, &json!({}))
    })
    .await;
    let east = FakeHttp::start(|_| Reply::json(200, &json!({}))).await;
    let cluster = Cluster::single(Place::local(rfc2136(dns.address(), dns.address())));
    let probe = |region: &FakeHttp| format!("http = 'http://{}/'", region.address);
    cluster.apply(&service(&probe(&west), &probe(&east), ""));
    west_says(&cluster, r#""verdict":"up""#);

    is_broken.store(true, Relaxed);
    cluster.serves("east", 2);
    cluster.check_switches(&["adopt", "degraded"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_warning_that_the_application_sends_becomes_an_alert() {
    let Some(dns) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let [west, east] = [(); 2].map(|()| free_port());
    let http = format!(
        "server {{ listen 127.0.0.1:{west}; add_header Quorate-Warning 'eu uses the table in us-east-1'; return 200; }}
         server {{ listen 127.0.0.1:{east}; return 200; }}"
    );
    let Some(_nginx) = nginx(dir.path(), &http, east) else {
        return;
    };
    let channels = FakeChannels::start().await;
    let mut place = Place::local(rfc2136(dns.address(), dns.address()));
    place.controls = channels.settings("chat", "slack", CHAT);
    let cluster = Cluster::single(place);
    let probe = |port| format!("http = 'http://127.0.0.1:{port}/'");
    cluster.apply(&service(&probe(west), &probe(east), ""));

    wait_for_warning(&channels, "eu uses the table in us-east-1");
    cluster.check_switches(&["adopt"]);
}
