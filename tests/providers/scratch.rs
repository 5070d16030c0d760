//! What `provider test` needs from a provider: a held write reaches the server, and a removal takes only what was read.
//! The deletion of a fence alone is tested here too.

use quorate::providers::{ConditionalWrite, FenceReading, Grade, Provider, ProviderError, Reading};
use quorate::rules::{Epoch, FencingToken, Record, RecordValue, RrSet};

use super::contract::{CLUSTER, Subject};
use super::{
    accelerator, cloudflare, cloudflare_pools, exec, ovh, powerdns, rfc2136, route53, webhook,
};

fn change(record: &Record, expected: &Reading, value: &str, epoch: u64) -> ConditionalWrite {
    ConditionalWrite {
        record: record.clone(),
        expected: expected.clone(),
        rrset: RrSet {
            ttl: 60,
            values: [RecordValue::parse(record.rtype, value).unwrap()].into(),
        },
        fence: FencingToken {
            cluster: CLUSTER.parse().unwrap(),
            epoch: Epoch(epoch),
        },
    }
}

pub async fn holds_and_removes(subject: Option<Box<dyn Subject>>) {
    let Some(subject) = subject else { return };
    let (provider, name) = (subject.provider(), subject.name());
    let scratch = provider.clone().scratch().expect(name);
    let record = subject.absent().unwrap();
    let [first, second, third] = subject.values();
    let neighbour = subject.truth().await;
    let write = async |change: ConditionalWrite| {
        provider.write(&change).await.expect(name);
        provider.read(&record).await.expect(name)
    };

    let nothing = Reading {
        rrset: None,
        fence: FenceReading::Absent,
    };
    let created = write(change(&record, &nothing, first, 1)).await;
    let outdated = change(&record, &created, third, 2);
    let held = scratch.hold_write(&outdated).await.expect(name);
    assert_eq!(provider.read(&record).await.unwrap(), created, "{name}");
    let switched = write(change(&record, &created, second, 3)).await;

    subject.sent().await;
    let answer = held.await;
    assert!(subject.sent().await > 0, "{name} got no write: {answer:?}");
    let now = provider.read(&record).await.unwrap();
    if provider.grade() == Grade::C {
        assert_eq!(now.rrset, Some(outdated.rrset.clone()), "{name}");
    } else {
        assert!(
            matches!(answer, Err(ProviderError::Stale(_))),
            "{name}: {answer:?}"
        );
        assert_eq!(now, switched, "{name}");
    }

    let stale = scratch.remove(&record, &created).await;
    assert!(
        matches!(stale, Err(ProviderError::Stale(_))),
        "{name}: {stale:?}"
    );
    assert_eq!(provider.read(&record).await.unwrap(), now, "{name}");
    scratch.remove(&record, &now).await.expect(name);
    assert_eq!(provider.read(&record).await.unwrap(), nothing, "{name}");
    scratch.remove(&record, &nothing).await.expect(name);
    if provider.deletes_fence(&record) {
        deletes_only_the_fence(provider.as_ref(), &record, first).await;
    }
    assert_eq!(subject.truth().await, neighbour, "{name}");
}

async fn deletes_only_the_fence(provider: &dyn Provider, record: &Record, value: &str) {
    let name = provider.kind();
    let write = change(record, &provider.read(record).await.unwrap(), value, 5);
    provider.write(&write).await.expect(name);
    let written = provider.read(record).await.unwrap();

    let of_other_cluster = FencingToken {
        cluster: "other".parse().unwrap(),
        ..write.fence.clone()
    };
    let stale = provider.delete_fence(record, &of_other_cluster).await;
    assert!(
        matches!(stale, Err(ProviderError::Stale(_))),
        "{name}: {stale:?}"
    );
    assert_eq!(
        provider.read_fence(record).await.unwrap(),
        written.fence,
        "{name}"
    );

    provider
        .delete_fence(record, &write.fence)
        .await
        .expect(name);
    let without_fence = Reading {
        fence: FenceReading::Absent,
        ..written
    };
    assert_eq!(
        provider.read(record).await.unwrap(),
        without_fence,
        "{name}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn at_real_servers() {
    holds_and_removes(rfc2136::bind().await).await;
    holds_and_removes(rfc2136::knot().await).await;
    holds_and_removes(rfc2136::powerdns().await).await;
    holds_and_removes(powerdns::subject().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn at_the_fakes_of_clouds() {
    holds_and_removes(cloudflare::subject().await).await;
    holds_and_removes(ovh::subject().await).await;
    holds_and_removes(route53::subject().await).await;
}

/// A pool cannot be created, and a person's own program must be declared `testable`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_providers_have_no_scratch_record() {
    let subjects = [
        accelerator::subject().await,
        cloudflare_pools::subject().await,
        exec::subject(),
        webhook::subject().await,
    ];
    for subject in subjects.into_iter().flatten() {
        assert!(subject.provider().scratch().is_none(), "{}", subject.name());
    }
}
