//! A service with records at two providers. If one provider hangs or refuses, the records at the other one are switched, and the
//! problem is reported with the provider's name.

use std::time::{Duration, Instant};

use quorate::providers::rfc2136::Rfc2136Config;

use crate::cluster::stage::{Health, POLICY, Regions};
use crate::common::cluster::{
    Cluster, EAST, Place, RECORD, SOON, WEST, ZONE, powerdns, rfc2136, until,
};
use crate::common::dns_server::DnsServer;
use crate::common::fault_proxy::{Fault, FaultProxy, Reply};
use crate::common::powerdns_server::PowerDnsServer;

/// The provider that does not answer is named before the operator's client gives up, and nothing is applied unasked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_service_whose_provider_hangs_needs_a_confirmation() {
    // Accepts connections and never answers.
    let mute = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", mute.local_addr().expect("an address"));
    let place = format!(
        "[provider.main]\ntype = 'powerdns'\nbase_url = '{url}'\napi_key_env = 'E2E_AWS'\n"
    );
    let cluster = Cluster::start(vec![Place::local(place)]);
    let regions = Regions::start().await;
    let file = cluster.file("app.toml", &regions.service(POLICY));
    let apply = |file: &std::path::Path| {
        cluster.ctl(&["service", "apply", "--yes", file.to_str().expect("a path")])
    };
    let refused = cluster.ctl(&["service", "apply", file.to_str().expect("a path")]);
    let problem = refused.json["changes"][0]["detail"]
        .as_str()
        .unwrap_or_default();
    assert!(
        refused.exit == 3 && problem.contains("no node can read app.example.test A at main"),
        "{refused:?}"
    );
    assert!(problem.contains("no answer"), "{refused:?}");
    assert_eq!(
        cluster.ctl(&["service", "list"]).ok()["services"]
            .as_array()
            .map(Vec::len),
        Some(0)
    );
    apply(&file).ok();
}

const SIX: [&str; 2] = ["2001:db8::10", "2001:db8::20"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_provider_that_hangs_delays_no_other_and_is_named() {
    let (Some(first), Some(second)) = (
        DnsServer::bind(ZONE, &["app"]),
        DnsServer::knot(ZONE, &["app"]),
    ) else {
        return;
    };
    let regions = Regions::start().await;
    let at_second = rfc2136(second.address(), second.address())
        .replace("[provider.main]", "[provider.elsewhere]");
    let providers = format!("{}{at_second}", rfc2136(first.address(), first.address()));
    let cluster = Cluster::start(vec![Place::local(providers); 3]);

    // The second provider's name sorts first, so a sequential writer would begin with it.
    let record = |provider: &str, rtype: &str| {
        format!(
            "[[record]]\nprovider = '{provider}'\nzone = '{ZONE}'\nname = 'app'\ntype = '{rtype}'\nttl = 30\n"
        )
    };
    let more = format!(
        "{}{}[[region]]",
        record("main", "AAAA"),
        record("elsewhere", "A")
    );
    let mut service = regions.service(POLICY).replacen("[[region]]", &more, 1);
    for (four, six) in [(WEST, SIX[0]), (EAST, SIX[1])] {
        service = service.replace(
            &format!("A = ['{four}']"),
            &format!("A = ['{four}'], AAAA = ['{six}']"),
        );
    }
    cluster.apply(&service);
    cluster.serves("west", 1);
    assert_eq!(
        (first.dig(RECORD, "A"), first.dig(RECORD, "AAAA")),
        (vec![WEST.into()], vec![SIX[0].into()])
    );
    assert_eq!(second.dig(RECORD, "A"), [WEST]);

    second.stand_still();
    let died = regions.west.set(Health::BlackHole);
    until("the switch is authorised", SOON, || {
        (cluster.app()?["epoch"] == 2).then_some(())
    });
    let authorised = Instant::now();
    until("the first provider's records are switched", SOON, || {
        (first.dig(RECORD, "A") == [EAST] && first.dig(RECORD, "AAAA") == [SIX[1]]).then_some(())
    });
    let switched = died.elapsed();
    // A sequential writer would have waited for the provider that hangs.
    let took = authorised.elapsed();
    assert!(
        took < Rfc2136Config::TIMEOUT * 4 / 5,
        "the first provider waited for the second: {took:?}"
    );
    let trouble = until("the one that hangs is named", SOON * 2, || {
        cluster.app()?["stalled"]
            .as_str()
            .map(str::to_owned)
            .filter(|text| text.contains("elsewhere"))
    });
    assert!(
        trouble.contains("app.example.test A at elsewhere") && !trouble.contains("at main"),
        "{trouble}"
    );

    second.go_on();
    cluster.serves("east", 2);
    assert_eq!(second.dig(RECORD, "A"), [EAST]);
    println!(
        "MEASURED two providers, one hangs: the other's records after {} ms",
        switched.as_millis()
    );
    cluster.check_switches(&["adopt", "failover"]);
}

/// One provider refuses every request and asks to wait for an hour.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_provider_that_asks_for_an_hour_delays_no_other_and_is_asked_again_after_a_minute() {
    let (Some(first), Some(second)) = (
        DnsServer::bind(ZONE, &["app"]),
        PowerDnsServer::start(ZONE, &[]),
    ) else {
        return;
    };
    let regions = Regions::start().await;
    let api = FaultProxy::start(second.api_address()).await;
    let at_second =
        powerdns(&second, api.address).replace("[provider.main]", "[provider.elsewhere]");
    let cluster = Cluster::start(vec![
        Place::local(
            rfc2136(first.address(), first.address()) + &at_second
        );
        3
    ]);
    let more = format!(
        "[[record]]\nprovider = 'elsewhere'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 30\n[[region]]"
    );
    cluster.apply(&regions.service(POLICY).replacen("[[region]]", &more, 1));
    assert_eq!(
        (first.dig(RECORD, "A"), second.dig(RECORD, "A")),
        (vec![WEST.to_owned()], vec![WEST.to_owned()])
    );

    let busy = Reply {
        status: 429,
        headers: vec![("retry-after", "3600".to_owned())],
        body: "{}".to_owned(),
    };
    for _ in 0..1000 {
        api.fail_next(("*", ""), Fault::Refuse(busy.clone()));
    }
    regions.west.set(Health::Closed);
    until("the first provider is written at once", SOON, || {
        (first.dig(RECORD, "A") == [EAST]).then_some(())
    });
    until("the second one is named", SOON, || {
        cluster.app()?["stalled"]
            .as_str()
            .filter(|text| text.contains("elsewhere"))
            .map(drop)
    });
    assert_eq!(second.dig(RECORD, "A"), [WEST]);
    let refused = Instant::now();
    api.disarm();
    until("it is asked again", Duration::from_secs(100), || {
        (second.dig(RECORD, "A") == [EAST]).then_some(())
    });
    println!(
        "MEASURED `Retry-After: 3600`: written {} s after the refusal",
        refused.elapsed().as_secs()
    );
    cluster.serves("east", 2);
}
