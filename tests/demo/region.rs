//! The demo's regions against a plain HTTP client.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use quorate::demo::region::{Health, Region};
use reqwest::Client;

fn client() -> Client {
    let _ = rustls::crypto::ring::default_provider().install_default();
    Client::builder()
        .timeout(Duration::from_millis(300))
        .build()
        .unwrap()
}

#[tokio::test]
async fn a_region_answers_for_itself_and_dies_both_ways() {
    let region = Region::start("eu-west-3", Ipv4Addr::LOCALHOST)
        .await
        .unwrap();
    let url = format!("http://{}/health", region.address());
    // One client keeps its connection, the other makes a new one.
    let (kept, fresh) = (client(), client());
    let body: serde_json::Value =
        serde_json::from_str(&kept.get(&url).send().await.unwrap().text().await.unwrap()).unwrap();
    assert_eq!(
        (&body["status"], &body["region"]),
        (&"UP".into(), &"eu-west-3".into())
    );

    let killed = region.set(Health::BlackHole);
    assert!(region.probes().is_empty());
    let mut sent = vec![];
    for (client, which) in [(&kept, "existing"), (&fresh, "new")] {
        sent.push(Instant::now());
        let error = client.get(&url).send().await.unwrap_err();
        assert!(error.is_timeout(), "{which} connection: {error:?}");
    }
    let [first, second] = region.probes()[..] else {
        panic!("two probes came: {:?}", region.probes())
    };
    // How long a request is under way differs.
    assert!(
        killed <= sent[0] && sent[0] <= first && sent[1] <= second,
        "each at its own time"
    );

    region.set(Health::Closed);
    for _ in 0..2 {
        let error = kept.get(&url).send().await.unwrap_err();
        assert!(!error.is_timeout(), "{error:?}");
    }
    assert!(!region.probes().is_empty());

    region.set(Health::Up);
    assert!(kept.get(&url).send().await.unwrap().status().is_success());
}
