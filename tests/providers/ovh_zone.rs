//! Many records in one zone at OVH, and keys as other tools' guides make them.

use std::time::Duration;

use futures::future::join_all;
use quorate::providers::ovh::{Ovh, OvhConfig};
use quorate::providers::{ConditionalWrite, Provider, Receipt, Result};
use quorate::rules::{Record, RecordType, RecordValue, RrSet, RuleOutcome};
use quorate::secret::Secret;

use super::route53::record;
use crate::common::fake_ovh::{APPLICATION_KEY, APPLICATION_SECRET, CONSUMER_KEY, FakeOvh, Fault};

const ZONE: &str = "example.test";
const US: &str = "198.51.100.20";

pub fn config(fake: &FakeOvh) -> OvhConfig {
    OvhConfig {
        endpoint: fake.url().parse().unwrap(),
        application_key: Secret::new(APPLICATION_KEY),
        application_secret: Secret::new(APPLICATION_SECRET),
        consumer_key: Secret::new(CONSUMER_KEY),
        timeout: Duration::from_secs(30),
    }
}

/// Thirty records, of which the last is a wildcard.
async fn zone() -> (FakeOvh, Ovh, Vec<Record>, Vec<u64>) {
    let fake = FakeOvh::start(ZONE).await;
    let names: Vec<_> = (0..29)
        .map(|i| format!("app-{i}"))
        .chain(["*.app-0".to_owned()])
        .collect();
    let ids = names
        .iter()
        .map(|name| fake.seed(ZONE, name, "A", "203.0.113.10", 60))
        .collect();
    let provider = Ovh::new(&config(&fake)).unwrap();
    let records = names
        .iter()
        .map(|name| record(name, RecordType::A))
        .collect();
    (fake, provider, records, ids)
}

async fn switch_all(provider: &Ovh, records: &[Record]) -> Vec<Result<Receipt>> {
    join_all(records.iter().map(async |record| {
        let change = ConditionalWrite {
            record: record.clone(),
            expected: provider.read(record).await?,
            rrset: RrSet {
                ttl: 60,
                values: [RecordValue::parse(RecordType::A, US).unwrap()].into(),
            },
            fence: "v=1 cluster=prod epoch=1".parse().unwrap(),
        };
        provider.write(&change).await
    }))
    .await
}

fn switched(fake: &FakeOvh) -> usize {
    fake.published(ZONE)
        .iter()
        .filter(|record| record.target == US)
        .count()
}

#[tokio::test]
async fn thirty_records_share_the_refresh_of_their_values_and_that_of_their_fences() {
    let (fake, provider, records, _) = zone().await;
    for receipt in switch_all(&provider, &records).await {
        assert!(receipt.unwrap().0.ends_with(", deployed"));
    }
    assert_eq!(switched(&fake), 30);
    assert_eq!(fake.published(ZONE).len(), 60);

    let log = fake.take_log();
    assert_eq!(
        log.iter().filter(|call| call.ends_with("/refresh")).count(),
        2
    );
    println!("TABLE: OVH, 30 records of one zone: {} calls", log.len());
    assert!(log.len() < 90, "{log:?}");
}

#[tokio::test]
async fn a_record_that_fails_holds_no_other_and_gets_no_fence() {
    let (fake, provider, records, ids) = zone().await;
    let refused = Fault::Error {
        status: 403,
        code: "NOT_GRANTED_CALL",
        retry_after: None,
    };
    fake.fail_next("PUT", &ids[7].to_string(), refused);
    let results = switch_all(&provider, &records).await;
    let failed: Vec<_> = (0..30).filter(|i| results[*i].is_err()).collect();
    assert_eq!(failed, [7]);
    assert_eq!(switched(&fake), 29);
    assert!(
        fake.staged(ZONE)
            .iter()
            .all(|it| it.sub_domain != "_quorate.app-7")
    );
}

#[tokio::test]
async fn records_are_read_by_name_if_several_ids_are_refused() {
    let (fake, provider, records, _) = zone().await;
    fake.fail_next("GET", ",", Fault::Garbage);
    for reading in join_all(records.iter().map(|record| provider.read(record))).await {
        assert!(reading.unwrap().rrset.is_some());
    }
}

#[tokio::test]
async fn a_key_with_a_star_for_the_zone_passes_the_check() {
    let (fake, provider, records, _) = zone().await;
    fake.set_grants(&[
        ("GET", "/domain/zone/*/status"),
        ("GET", "/domain/zone/*/record"),
        ("GET", "/domain/zone/*/record/*"),
        ("POST", "/domain/zone/*/record"),
        ("PUT", "/domain/zone/*/record/*"),
        ("POST", "/domain/zone/*/refresh"),
    ]);
    let findings = provider.check_permissions(&records[0]).await;
    assert!(
        findings.iter().all(|it| it.outcome == RuleOutcome::Pass),
        "{findings:?}"
    );
    assert!(switch_all(&provider, &records[..1]).await[0].is_ok());
}
