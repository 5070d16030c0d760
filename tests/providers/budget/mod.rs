//! Many services at one account: the limit is never reached, and a failover never waits for earlier reads.

pub mod lead;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::providers::budget::{Budget, Plan};
use quorate::providers::cloudflare::{Cloudflare, CloudflareConfig};
use quorate::providers::route53::Route53Config;
use quorate::providers::{Provider, Providers, Settings};
use quorate::rules::{RuleOutcome, Service};
use quorate::secret::Secret;
use serde_json::json;
use tokio::time::sleep;

use super::route53_checks::listing;
use crate::common::fake_cloudflare::{FakeCloudflare, TOKEN};
use crate::common::fake_http::{Call, FakeHttp, Fault, Reply};
use crate::common::fake_ovh::FakeOvh;
use crate::common::route53::set;
use lead::{lead, services};

const ZONE: &str = "example.com";
const EU: &str = "192.0.2.0";
const OUR_FENCE: &str = "\"v=1 cluster=prod epoch=1\"";
const HOUR: Duration = Duration::from_hours(1);

fn config(fake: &FakeCloudflare) -> CloudflareConfig {
    CloudflareConfig {
        base_url: fake.url().parse().unwrap(),
        token: Secret::new(TOKEN),
        zone_ids: BTreeMap::new(),
        timeout: Duration::from_secs(30),
    }
}

fn seed(fake: &FakeCloudflare, services: &[Service], fence: &str) {
    for record in services.iter().flat_map(|service| &service.records) {
        fake.seed(record.name.as_str(), "A", EU, 60, &json!({}));
        fake.seed(record.fence_name().as_str(), "TXT", fence, 60, &json!({}));
    }
}

/// Returns how long a failover of 180 services takes after the leader has read them, and 20 of another cluster, for this long.
async fn fail_over_after(reading: Duration) -> (Duration, FakeCloudflare) {
    let fake = FakeCloudflare::start(ZONE).await;
    let (ours, theirs) = (services(0..180), services(180..200));
    seed(&fake, &ours, OUR_FENCE);
    seed(&fake, &theirs, "\"v=1 cluster=other epoch=1\"");
    let log = lead(config(&fake), &ours, &theirs);
    sleep(reading).await;
    (log.fail_over(180).await, fake)
}

#[tokio::test(start_paused = true)]
#[ignore = "tier: changed"]
async fn an_hour_of_200_services_on_one_token_delays_no_failover() {
    let (took, fake) = fail_over_after(HOUR).await;
    let most = fake.most_calls();
    println!(
        "TABLE: Cloudflare, 200 services for an hour: at most {most} of 1200 calls in five minutes; then all fail over in {took:?}"
    );
    let moved = fake
        .records()
        .into_iter()
        .filter(|it| it.content == "192.0.2.1");
    assert_eq!(moved.count(), 180);
    assert!(most < 600, "{most}");
    // Four calls follow each other. Any wait for the limit would take minutes.
    assert!(took < Duration::from_secs(10), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_block_that_another_program_caused_is_sat_out() {
    let fake = FakeCloudflare::start(ZONE).await;
    let ours = services(0..5);
    seed(&fake, &ours, OUR_FENCE);
    let log = lead(config(&fake), &ours, &[]);
    fake.use_calls(1_201);
    let took = log.fail_over(5).await;
    assert!((299..320).contains(&took.as_secs()), "{took:?}");
    // The one that learnt of the block, the zone's id, three reads and five writes.
    let calls = fake.http.take_log();
    assert!(calls.len() <= 14, "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn reads_leave_the_last_calls_of_an_account_to_a_failover() {
    let fake = FakeCloudflare::start(ZONE).await;
    let ours = services(0..5);
    seed(&fake, &ours, OUR_FENCE);
    fake.use_calls(1_185);
    let log = lead(config(&fake), &ours, &[]);
    sleep(Duration::from_mins(4)).await;
    let took = log.fail_over(5).await;
    assert!(
        took < Duration::from_secs(10) && fake.most_calls() <= 1_200,
        "{took:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_error_of_the_provider_does_not_put_a_failover_behind_the_reads() {
    let mut pause = Reply::json(429, &json!({}));
    pause.headers.push(("retry-after", "8".to_owned()));
    let outage = Fault::Html {
        status: 502,
        applied: false,
    };
    for fault in [Fault::Refuse(pause), outage] {
        let fake = FakeCloudflare::start(ZONE).await;
        let ours = services(0..5);
        seed(&fake, &ours, OUR_FENCE);
        // Only what is kept for a failover is left.
        fake.use_calls(1_150);
        let log = lead(config(&fake), &ours, &[]);
        sleep(Duration::from_mins(1)).await;
        fake.http.fail_next("GET", "dns_records", fault.clone());
        let took = log.fail_over(5).await;
        assert!(took < Duration::from_secs(20), "{took:?} after {fault:?}");
    }
}

#[tokio::test]
async fn a_zone_with_more_than_one_page_is_read_by_name() {
    let fake = FakeCloudflare::start(ZONE).await;
    let all = services(0..1_001);
    seed(&fake, &all, OUR_FENCE);
    let provider = Cloudflare::new(&config(&fake)).unwrap();
    let (first, last) = tokio::join!(
        provider.read(&all[0].records[0]),
        provider.read(&all[1_000].records[0])
    );
    assert!(first.as_ref().unwrap().rrset.is_some());
    assert_eq!(first.unwrap(), last.unwrap());
}

#[tokio::test]
async fn many_zones_get_a_warning_that_one_zone_does_not() {
    let config = config(&FakeCloudflare::start(ZONE).await);
    let budget = Budget::new(config.api().unwrap().limit.unwrap());
    let providers = Providers::new([("main".parse().unwrap(), config.build(budget).unwrap())]);
    let warnings = |services: &[Service]| Plan::of_accounts(&providers, services)[0].warnings();
    let mut all = services(0..200);
    assert_eq!(warnings(&all), [""; 0]);

    for (i, service) in all.iter_mut().enumerate() {
        service.records[0].zone = format!("zone-{i}.test").parse().unwrap();
    }
    // 160 calls are spare, and reads get half: 200 zones take 200 / 80 of five minutes, which is rounded up.
    let warned = warnings(&all);
    assert!(
        matches!(&warned[..], [it] if it.contains("only every 12 m 31 s")),
        "{warned:?}"
    );
}

#[tokio::test]
async fn the_finding_on_calls_fails_while_a_failover_would_wait() {
    let fake = FakeCloudflare::start(ZONE).await;
    let (config, all) = (config(&fake), services(0..50));
    let budget = Budget::new(config.api().unwrap().limit.unwrap());
    let provider = config.build(budget).unwrap();
    let providers = Providers::new([("main".parse().unwrap(), provider.clone())]);
    let finding_after = async |calls_of_others| {
        fake.use_calls(calls_of_others);
        let _ = provider.read(&all[0].records[0]).await;
        Plan::of_accounts(&providers, &all)[0].finding()
    };
    assert_eq!(finding_after(100).await.outcome, RuleOutcome::Pass);

    for (calls_of_others, words) in [(1_080, "are left now"), (100, "asked for a pause")] {
        let finding = finding_after(calls_of_others).await;
        assert_eq!(finding.outcome, RuleOutcome::Fail, "{finding:?}");
        assert!(finding.detail.contains(words), "{finding:?}");
    }
}

/// Lists the records of these services, 300 from a name on, in Route 53's order.
async fn route53(services: &[Service]) -> FakeHttp {
    let order = |name: &str| name.rsplit('.').map(str::to_owned).collect::<Vec<_>>();
    let mut sets = BTreeMap::new();
    for record in services.iter().flat_map(|service| &service.records) {
        for (name, rtype, value) in [
            (record.name.clone(), "A", EU),
            (record.fence_name(), "TXT", OUR_FENCE),
        ] {
            sets.insert(
                order(name.as_str()),
                set(name.as_str(), rtype, 60, &[value], ""),
            );
        }
    }
    FakeHttp::start(move |call: &Call| {
        let rest: Vec<_> = sets
            .range(order(&call.query("name").unwrap())..)
            .map(|(_, set)| set.clone())
            .collect();
        listing(&rest[..rest.len().min(300)], rest.len() > 300)
    })
    .await
}

async fn calls_in_an_hour(provider: &str, count: usize) -> usize {
    let all = services(0..count);
    match provider {
        "cloudflare" => {
            let fake = FakeCloudflare::start(ZONE).await;
            seed(&fake, &all, OUR_FENCE);
            lead(config(&fake), &all, &[]);
            sleep(HOUR).await;
            fake.http.take_log().len()
        }
        "ovh" => {
            let fake = FakeOvh::start(ZONE).await;
            for service in &all {
                fake.stage(ZONE, service.name.as_str(), "A", EU, 60);
                fake.stage(
                    ZONE,
                    &format!("_quorate.{}", service.name),
                    "TXT",
                    OUR_FENCE,
                    60,
                );
            }
            lead(super::ovh_zone::config(&fake), &all, &[]);
            sleep(HOUR).await;
            fake.take_log().len()
        }
        _ => {
            let fake = route53(&all).await;
            let config = Route53Config {
                hosted_zones: [(ZONE.parse().unwrap(), "Z1".to_owned())].into(),
                ..super::route53::config(format!("http://{}", fake.address))
            };
            lead(config, &all, &[]);
            sleep(HOUR).await;
            fake.take_log().len()
        }
    }
}

#[test]
#[ignore = "tier: release"]
fn the_calls_of_an_hour_grow_with_zones_and_not_with_services() {
    for provider in ["cloudflare", "ovh", "route53"] {
        let calls = [1, 20, 200].map(|count| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_all().start_paused(true).build().unwrap();
            runtime.block_on(calls_in_an_hour(provider, count))
        });
        println!(
            "TABLE: {provider}, calls in an hour for 1, 20 and 200 services of one zone: {calls:?}"
        );
        assert!(
            calls[0] >= 119 && calls[2] <= 3 * calls[0],
            "{provider}: {calls:?}"
        );
    }
}
