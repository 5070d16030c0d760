//! Every kind of name and record, in zones of any size.

use futures::future::join_all;
use quorate::providers::ProviderError;
use quorate::rules::Record;
use quorate::rules::RecordType::{A as V4, Aaaa, Cname};

use super::{Account, WWW, assert_has, complaints};
use crate::common::fake_http::{Call, Reply};
use crate::dns::wildcards::{ADDRESSES, WILDCARDS, fails_over};
use crate::providers::changes::{EU, US, ZONE, record, rrset, switch, www};

/// Each kind of wildcard, at the apex and deeper, with each kind of record near it.
pub(super) async fn wildcards<A: Account>() -> Vec<(Call, Reply)> {
    let mut exchanges = vec![];
    for parent in [ZONE, "eu.shop.example.test"] {
        for wildcard in WILDCARDS {
            let fake = A::open(ZONE).await;
            let (rtype, value) = wildcard.split_once(' ').unwrap();
            let [old, new] = ADDRESSES;
            fake.put(&format!("*.{parent}"), rtype, 60, &[value]);
            fake.put(parent, "A", 60, &[old]);
            fake.put(&format!("old.{parent}"), "A", 60, &[old]);
            let itself = match rtype {
                "A" => ("*.", V4, Some(value)),
                "CNAME" => ("*.", Cname, Some(value)),
                _ => ("*.", V4, None),
            };
            let cases = [
                ("", V4, Some(old)),
                ("old.", V4, Some(old)),
                ("far.below.", V4, None),
                ("cdn.", Cname, None),
                ("*.app.", V4, None),
                ("app.", V4, None),
                itself,
            ];
            let cases = cases
                .map(|(host, rtype, first)| (record(&format!("{host}{parent}"), rtype), first));
            let provider = fake.provider();
            join_all(
                cases
                    .iter()
                    .map(|(record, first)| fails_over(&*provider, record, *first)),
            )
            .await;

            for (record, _) in &cases {
                let (name, rtype) = (record.name.as_str(), record.rtype.to_string());
                let value = if record.rtype == Cname {
                    "us.example.net."
                } else {
                    new
                };
                assert_eq!(fake.get(name, &rtype).unwrap().1, [value], "{name}");
                assert_eq!(
                    fake.fence(name, &rtype),
                    ["v=1 cluster=prod epoch=2"],
                    "{name}"
                );
                // Alone, a record may be read in another way.
                assert_eq!(
                    provider.read(record).await.unwrap().rrset,
                    Some(rrset(record.rtype, 60, &[value]))
                );
            }
            exchanges.extend(fake.take_exchanges());
        }
    }
    exchanges
}

pub(super) async fn types_and_pages<A: Account>() -> Vec<(Call, Reply)> {
    let fake = A::open(ZONE).await;
    let provider = fake.provider();
    fake.put(WWW, "A", 3600, &[EU, US]);
    switch(&*provider, &www(), &[US], 1).await.unwrap();
    switch(
        &*provider,
        &record(WWW, Aaaa),
        &["2001:db8::1", "2001:db8::2"],
        1,
    )
    .await
    .unwrap();
    assert_eq!(fake.get(WWW, "A"), Some((60, vec![US.to_owned()])));
    assert_eq!(
        fake.get(WWW, "AAAA").unwrap().1,
        ["2001:db8::1", "2001:db8::2"]
    );
    let clash = switch(&*provider, &record(WWW, Cname), &["eu.example.net"], 1).await;
    assert!(
        matches!(clash, Err(ProviderError::Permanent { .. })),
        "{clash:?}"
    );
    let mut exchanges = fake.take_exchanges();

    let records: Vec<_> = (0..1_050)
        .map(|i| record(&format!("host-{i}.{ZONE}"), V4))
        .collect();
    for record in &records {
        fake.put(record.name.as_str(), "A", 60, &[EU]);
        fake.put_fence(record.name.as_str(), "A", Some("v=1 cluster=prod epoch=1"));
    }
    // Many records are read by pages, and then few by their names.
    for (step, most_calls) in [(10, 11), (1_000, 3)] {
        for reading in join_all(
            records
                .iter()
                .step_by(step)
                .map(|record| provider.read(record)),
        )
        .await
        {
            assert_eq!(
                reading.unwrap().to_string(),
                format!("{} under `v=1 cluster=prod epoch=1`", rrset(V4, 60, &[EU]))
            );
        }
        let calls = fake.take_exchanges();
        assert!((2..=most_calls).contains(&calls.len()), "{}", calls.len());
        exchanges.extend(calls);
    }
    exchanges
}

pub(super) async fn missing_zone<A: Account>() {
    let fake = A::open(ZONE).await;
    let provider = fake.provider();
    let away = Record {
        zone: "other.test".parse().unwrap(),
        ..record("www.other.test", V4)
    };
    assert!(!provider.read(&away).await.unwrap_err().retryable());
    assert_has(&complaints(&*provider, &away).await, &["Fail zone"]);
}
