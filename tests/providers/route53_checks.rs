//! What real Route 53 does and ministack does not: it refuses aliases, escapes `*`, and has health checks and partitions.

use futures::future::join_all;
use quorate::providers::route53::{Route53, Route53Config};
use quorate::providers::{ConditionalWrite, Provider, ProviderError};
use quorate::rules::{Part, Record, RecordType, RecordValue, RegionName, RrSet, RuleOutcome};

use super::route53::{config, record, switch};
use crate::common::fake_http::{Call, FakeHttp, Reply};
use crate::common::fake_route53::xml;
use crate::common::fault_proxy::FaultProxy;
use crate::common::ministack::Ministack;
use crate::common::route53::{Zone, set};

const EU: &str = "alias:ZEU:eu.elb.example.net";
const WRONG_US: &str = "alias:ZWRONG:us.elb.example.net";

/// A page of record sets. `is_truncated` says that more follow.
pub fn listing(sets: &[String], is_truncated: bool) -> Reply {
    let sets = sets.join("</ResourceRecordSet><ResourceRecordSet>");
    let inner = format!(
        "<ResourceRecordSets><ResourceRecordSet>{sets}</ResourceRecordSet></ResourceRecordSets>\
         <IsTruncated>{is_truncated}</IsTruncated><MaxItems>300</MaxItems>"
    );
    xml(200, "ListResourceRecordSetsResponse", &inner)
}

/// Has one record set, and refuses every batch. A wrong alias has the code of a stale write (github.com/aws/aws-cdk, issue 19643).
async fn fake(set: String) -> (FakeHttp, Route53Config) {
    let http = FakeHttp::start(move |call: &Call| {
        if call.path.contains("/healthcheck/") {
            let check = "<HealthCheck><Id>h-1</Id><CallerReference>c</CallerReference><HealthCheckConfig><IPAddress>192.0.2.1</IPAddress>\
                         <Type>HTTP</Type></HealthCheckConfig><HealthCheckVersion>1</HealthCheckVersion></HealthCheck>";
            return xml(200, "GetHealthCheckResponse", check);
        }
        if call.method == "GET" {
            return listing(std::slice::from_ref(&set), false);
        }
        let fault = if String::from_utf8_lossy(&call.body).contains("ZWRONG") {
            "Tried to create an alias that targets us.elb.example.net., type A in zone ZWRONG, but that target was not found"
        } else {
            "Tried to delete resource record set but it was not found"
        };
        xml(400, "ErrorResponse", &format!("<Error><Code>InvalidChangeBatch</Code><Message>[{fault}]</Message></Error>"))
    })
    .await;
    let config = Route53Config {
        hosted_zones: [("example.test".parse().unwrap(), "Z1".to_owned())].into(),
        ..config(format!("http://{}", http.address))
    };
    (http, config)
}

fn rrset(value: &str) -> RrSet {
    RrSet {
        ttl: 60,
        values: [RecordValue::parse(RecordType::A, value).unwrap()].into(),
    }
}

fn regions(eu: &str, us: &str) -> [(RegionName, RrSet); 2] {
    [
        ("eu".parse().unwrap(), rrset(eu)),
        ("us".parse().unwrap(), rrset(us)),
    ]
}

#[tokio::test]
async fn a_wrong_alias_fails_the_check_and_is_no_stale_write() {
    let alias = "<Name>lb.example.test.</Name><Type>A</Type><AliasTarget><HostedZoneId>ZEU</HostedZoneId>\
                 <DNSName>eu.elb.example.net.</DNSName><EvaluateTargetHealth>false</EvaluateTargetHealth></AliasTarget>";
    let (_http, config) = fake(alias.to_owned()).await;
    let provider = Route53::new(&config);
    let lb = record("lb", RecordType::A);

    let findings = provider
        .check_region_values(&lb, &regions(EU, WRONG_US))
        .await;
    let outcomes: Vec<_> = findings.iter().map(|finding| finding.outcome).collect();
    assert_eq!(
        outcomes,
        [RuleOutcome::Pass, RuleOutcome::Fail],
        "{findings:?}"
    );

    let error = switch(&provider, &lb, WRONG_US, 1).await.unwrap_err();
    assert!(
        matches!(&error, ProviderError::Permanent { hint, .. } if hint.contains("hosted zone id")),
        "{error}"
    );
}

#[tokio::test]
async fn a_health_check_that_stays_with_the_old_region_fails_the_check() {
    let policy =
        "<SetIdentifier>main</SetIdentifier><Weight>9</Weight><HealthCheckId>h-1</HealthCheckId>";
    let (_http, config) = fake(set("shop.example.test.", "A", 60, &["192.0.2.1"], policy)).await;
    let provider = Route53::new(&Route53Config {
        set_identifier: Some("main".into()),
        ..config
    });
    let shop = record("shop", RecordType::A);

    let findings = provider
        .check_region_values(&shop, &regions("192.0.2.1", "192.0.2.2"))
        .await;
    assert!(
        matches!(&findings[..], [it] if it.outcome == RuleOutcome::Fail && it.detail.contains("switch to us")),
        "{findings:?}"
    );
    assert!(!provider.publishes_values(&shop));
    assert!(
        provider.policy(&[shop])[0]
            .text
            .contains("route53:GetHealthCheck")
    );
}

#[tokio::test]
async fn a_wildcard_is_found_and_granted_in_its_escaped_form() {
    let (_http, config) = fake(set("\\052.app.example.test.", "A", 60, &["192.0.2.1"], "")).await;
    let provider = Route53::new(&config);
    let wildcard = record("*.app", RecordType::A);
    assert_eq!(
        provider.read(&wildcard).await.unwrap().rrset,
        Some(rrset("192.0.2.1"))
    );
    assert!(
        provider
            .read(&record("x.app", RecordType::A))
            .await
            .unwrap()
            .is_empty()
    );
    assert!(
        provider.policy(&[wildcard])[0]
            .text
            .contains(r#""\\052.app.example.test""#)
    );
}

#[tokio::test]
async fn another_partition_has_its_own_signatures_and_arns() {
    let http = FakeHttp::start(|call: &Call| {
        assert!(
            call.header("authorization")
                .contains("/cn-northwest-1/route53/")
        );
        listing(
            &[set("www.example.test.", "A", 60, &["192.0.2.1"], "")],
            false,
        )
    })
    .await;
    let provider = Route53::new(&Route53Config {
        partition: "aws-cn".parse().unwrap(),
        hosted_zones: [("example.test".parse().unwrap(), "Z1".to_owned())].into(),
        ..config(format!("http://{}", http.address))
    });
    let www = record("www", RecordType::A);
    provider.read(&www).await.unwrap();
    let policy = &provider.policy(&[www])[0].text;
    assert!(
        policy.contains("arn:aws-cn:route53:::hostedzone/Z1") && !policy.contains("arn:aws:"),
        "{policy}"
    );
}

#[tokio::test]
async fn addresses_keep_their_ttl_in_a_rollout_to_an_alias() {
    let provider = Route53::new(&config("http://127.0.0.1:9".to_owned()));
    let part = |percent, value| {
        RecordValue::Part(Part {
            percent,
            values: rrset(value).values,
        })
    };
    let step = RrSet {
        ttl: 60,
        values: [part(90, "192.0.2.1"), part(10, EU)].into(),
    };
    assert_eq!(provider.normalize(&step).ttl, 60);
    assert_eq!(provider.normalize(&rrset(EU)).ttl, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn both_addresses_of_a_name_and_their_fence_share_a_batch() {
    let Some(server) = Ministack::start() else {
        return;
    };
    let zone = Zone::create(server.address(), "example.test").await;
    let proxy = FaultProxy::start(server.address()).await;
    let provider = Route53::new(&config(format!("http://{}", proxy.address)));
    assert!(provider.writes_name_together());
    let a = record("www", RecordType::A);
    let aaaa = Record {
        ttl: 120,
        ..record("www", RecordType::Aaaa)
    };

    for epoch in 1..=2 {
        let values = [
            (&a, format!("192.0.2.{epoch}")),
            (&aaaa, format!("2001:db8::{epoch}")),
        ];
        let mut changes = vec![];
        for (record, value) in &values {
            changes.push(ConditionalWrite {
                record: (*record).clone(),
                expected: provider.read(record).await.unwrap(),
                rrset: RrSet {
                    ttl: record.ttl,
                    values: [RecordValue::parse(record.rtype, value).unwrap()].into(),
                },
                fence: format!("v=1 cluster=prod epoch={epoch}").parse().unwrap(),
            });
        }
        let results = join_all(changes.iter().map(|change| provider.write(change))).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        let log = proxy.take_log();
        assert_eq!(
            log.iter().filter(|call| call.starts_with("POST")).count(),
            1,
            "{log:?}"
        );
        assert_eq!(
            zone.values("www.example.test", "AAAA").await,
            [values[1].1.clone()]
        );
    }
}
