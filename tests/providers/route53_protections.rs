//! Route 53 has one code for a stale write, a protection and every other fault of a batch. Checks and writes must tell them apart.

use futures::future::join_all;
use quorate::providers::route53::{Route53, Route53Config};
use quorate::providers::{Provider, ProviderError};
use quorate::rules::{Record, RecordType};

use super::changes::{EU, FENCE, US, ZONE, nothing, rrset, www};
use super::no_proof::Conclusion::{self, Failed, Inconclusive, Proven, Unknown};
use super::no_proof::foreign_pages;
use super::route53::{config, record, switch};
use super::route53_checks::listing;
use crate::common::fake_http::{Fault, Reply};
use crate::common::fake_route53::{FakeRoute53, HOSTED_ZONE, change_info, error, xml};
use crate::common::route53::set;

const WWW: &str = "www.example.test";
const COMMENT: &str = "ask R&D first";
const EU_ALIAS: &str = "alias:ZEU:eu.elb.example.net";
const US_ALIAS: &str = "alias:ZUS:us.elb.example.net";
const MISMATCH: &str = "Tried to delete resource record set [name='conflict.example.test.', type='TXT'] but it was not found";

fn provider(fake: &FakeRoute53) -> Route53 {
    Route53::new(&Route53Config {
        hosted_zones: [(ZONE.parse().unwrap(), HOSTED_ZONE.to_owned())].into(),
        ..config(format!("http://{}", fake.http.address))
    })
}

/// The record has this value and a fence, and the access key has the printed policy.
async fn adopted(record: &Record, value: &str) -> (FakeRoute53, Route53) {
    let fake = FakeRoute53::start().await;
    let provider = provider(&fake);
    fake.follow(&provider.policy(std::slice::from_ref(record))[0].text);
    switch(&provider, record, value, 1).await.unwrap();
    (fake, provider)
}

fn forbid_the_list(fake: &FakeRoute53) {
    let policy = &provider(fake).policy(&[www()])[0].text;
    fake.follow(&policy.replace("route53:ListResourceRecordSetProtections", ""));
}

fn invalid(faults: &str) -> Reply {
    error(400, "InvalidChangeBatch", &format!("[{faults}]"))
}

#[tokio::test]
async fn a_protection_of_the_record_or_its_fence_is_found_on_any_page() {
    for record in [www(), record("*.www", RecordType::A)] {
        for (name, rtype) in [(record.name.clone(), "A"), (record.fence_name(), "TXT")] {
            let (fake, provider) = adopted(&record, EU).await;
            (0..650).for_each(|i| fake.protect(&format!("app-{i}.{ZONE}"), rtype, ""));
            fake.protect(name.as_str(), "MX", "");
            Proven.assert(&provider.check_permissions(&record).await, "no protection");

            fake.protect(name.as_str(), rtype, COMMENT);
            Failed.assert(
                &provider.check_permissions(&record).await,
                &format!("{name} {rtype}: \"{COMMENT}\""),
            );
        }
    }
}

#[tokio::test]
async fn a_key_that_may_not_list_protections_still_switches_and_learns_of_one() {
    for (name, rtype) in [(WWW, "A"), (FENCE, "TXT")] {
        let (fake, provider) = adopted(&www(), EU).await;
        forbid_the_list(&fake);
        Unknown.assert(&provider.check_permissions(&www()).await, "AccessDenied");
        switch(&provider, &www(), US, 2).await.unwrap();

        fake.protect(name, rtype, COMMENT);
        Failed.assert(&provider.check_permissions(&www()).await, COMMENT);
    }
}

#[tokio::test]
async fn a_protected_alias_is_found_without_the_list() {
    let (fake, provider) = adopted(&www(), EU_ALIAS).await;
    forbid_the_list(&fake);
    fake.protect(WWW, "A", COMMENT);
    let standby = [("us".parse().unwrap(), rrset(RecordType::A, 0, &[US_ALIAS]))];
    Failed.assert(
        &provider.check_region_values(&www(), &standby).await,
        COMMENT,
    );
}

#[tokio::test]
async fn a_write_that_meets_a_protection_fails_for_good_and_alone() {
    let fake = FakeRoute53::start().await;
    let provider = provider(&fake);
    fake.protect(WWW, "A", &format!("{COMMENT}, {MISMATCH}"));
    let records = [www(), nothing()];
    let results = join_all(
        records
            .iter()
            .map(|record| switch(&provider, record, US, 1)),
    )
    .await;
    let [Err(ProviderError::Permanent { message, hint }), Ok(_)] = &results[..] else {
        panic!("{results:?}");
    };
    assert!(
        message.contains(COMMENT) && hint.contains("delete the protection"),
        "{results:?}"
    );
}

#[tokio::test]
async fn checks_change_nothing_before_during_or_after_a_failover() {
    for [eu, us] in [[EU, US], [EU_ALIAS, US_ALIAS]] {
        let fake = FakeRoute53::start().await;
        let [leader, follower] = [(); 2].map(|()| provider(&fake));
        let record = www();
        let regions = [("eu", eu), ("us", us)]
            .map(|(name, value)| (name.parse().unwrap(), rrset(RecordType::A, 60, &[value])));
        let check = async || {
            let (rights, values) = tokio::join!(
                follower.check_permissions(&record),
                follower.check_region_values(&record, &regions)
            );
            Proven.assert(&[rights, values].concat(), "may change");
        };
        check().await;
        for (epoch, value) in [(1, eu), (2, us), (3, eu)] {
            tokio::join!(switch(&leader, &record, value, epoch), check())
                .0
                .unwrap();
            check().await;
        }
        assert_eq!(fake.accepted_batches(), 3);
    }
}

#[tokio::test]
async fn the_right_to_create_a_record_is_checked_for_its_own_name() {
    let fake = FakeRoute53::start().await;
    let provider = provider(&fake);
    fake.follow(
        &provider.policy(&[www()])[0]
            .text
            .replace(&format!("\"{WWW}\""), ""),
    );
    Failed.assert(&provider.check_permissions(&www()).await, "AccessDenied");
}

#[tokio::test]
async fn a_routing_policy_fails_its_record_and_not_the_zone() {
    let (fake, provider) = adopted(&www(), EU).await;
    let weighted = set(WWW, "A", 60, &[EU], "<SetIdentifier>blue</SetIdentifier>");
    fake.http
        .fail_next("GET", "/rrset", Fault::Refuse(listing(&[weighted], false)));
    let mut findings = provider.check_permissions(&www()).await;
    findings.retain(|finding| finding.subject == "record");
    Failed.assert(&findings, "routing policy");
}

#[tokio::test]
async fn only_a_mismatch_passes_a_check_or_is_a_stale_write() {
    let (fake, _) = adopted(&www(), EU).await;
    let listed = |fault: &str| {
        xml(
            400,
            "InvalidChangeBatch",
            &format!("<Messages><Message>{fault}</Message></Messages>"),
        )
    };
    let many = [MISMATCH; 5].join(", ");
    for (answer, conclusion, words, write) in [
        (invalid(&many), Proven, "may change", "Stale"),
        (listed(MISMATCH), Proven, "may change", "Stale"),
        (
            listed("a. is protected and cannot be changed"),
            Failed,
            "is protected",
            "Permanent",
        ),
        (
            invalid(&format!("{many}, a. is not permitted at apex")),
            Failed,
            "at apex",
            "Permanent",
        ),
        (
            invalid(&format!("{many}, a new rule, {many}")),
            Inconclusive,
            "a new rule",
            "Stale",
        ),
        (invalid("a new rule"), Failed, "a new rule", "Permanent"),
        (invalid(""), Failed, "InvalidChangeBatch", "Permanent"),
        (
            error(400, "InvalidInput", MISMATCH),
            Failed,
            "InvalidInput",
            "Permanent",
        ),
        (
            error(404, "NoSuchHostedZone", "gone"),
            Failed,
            "gone",
            "Permanent",
        ),
        (
            error(400, "Throttling", "Rate exceeded"),
            Inconclusive,
            "Throttling",
            "Transient",
        ),
        (
            error(400, "PriorRequestNotComplete", ""),
            Inconclusive,
            "PriorRequest",
            "Transient",
        ),
        (
            error(500, "InvalidChangeBatch", MISMATCH),
            Inconclusive,
            "500",
            "Indeterminate",
        ),
    ] {
        (0..2).for_each(|_| {
            fake.http
                .fail_next("POST", "/rrset", Fault::Refuse(answer.clone()))
        });
        conclusion.assert(&provider(&fake).check_permissions(&www()).await, words);
        let error = switch(&provider(&fake), &www(), US, 2).await.unwrap_err();
        assert!(
            format!("{error:?}").starts_with(write),
            "{answer:?}: {error:?}"
        );
    }
}

#[tokio::test]
async fn no_foreign_answer_to_any_call_passes_a_check() {
    let (fake, provider) = adopted(&www(), EU).await;
    let list = |inner| xml(200, "ListResourceRecordSetProtectionsResponse", inner);
    let mut cut_off = list("<ResourceRecordSetProtections/>");
    cut_off.body.truncate(cut_off.body.len() - 9);
    let mut answers = foreign_pages();
    answers.extend([
        change_info("ChangeResourceRecordSetsResponse"),
        cut_off,
        list(""),
        list("<ResourceRecordSetProtections><ResourceRecordSetProtection/></ResourceRecordSetProtections>"),
    ]);
    for answer in answers {
        let without_list = if (400..=404).contains(&answer.status) {
            Unknown
        } else {
            Inconclusive
        };
        for (method, path, conclusion) in [
            ("GET", "/rrset", Inconclusive),
            ("GET", "/rrsetprotection", without_list),
            ("POST", "/rrset", Inconclusive),
        ] {
            fake.http
                .fail_next(method, path, Fault::Refuse(answer.clone()));
            let findings = provider.check_permissions(&www()).await;
            assert_eq!(
                Conclusion::of(&findings),
                conclusion,
                "{method} {path} {answer:?}: {findings:?}"
            );
        }
    }
}

#[tokio::test]
async fn a_policy_says_when_it_is_too_long_for_iam() {
    let provider = provider(&FakeRoute53::start().await);
    let records: Vec<_> = (0..150)
        .map(|i| record(&format!("app-{i}"), RecordType::A))
        .collect();
    let warns = |records| provider.policy(records)[0].place.contains("too long");
    assert!(warns(&records[..]) && !warns(&records[..50]));
}
