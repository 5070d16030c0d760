//! A check passes only on the refusal that proves the permission, and only a failed condition is a stale write.

use quorate::providers::ProviderError;
use serde_json::json;

use super::{Account, WWW};
use crate::common::clouds::{azure::FakeAzure, google::FakeGoogle, hetzner::FakeHetzner};
use crate::common::fake_http::{Fault, Reply};
use crate::providers::changes::{EU, US, ZONE, switch, www};
use crate::providers::no_proof::Conclusion::{self, Failed, Inconclusive, Unknown};
use crate::providers::no_proof::foreign_pages;

/// Each row has the status, code and message of the answer to the check's write.
async fn none_passes<A: Account>(rows: &[(u16, &str, &str, Conclusion)]) {
    let fake = A::open(ZONE).await;
    fake.put(WWW, "A", 60, &[EU]);
    let answer_write = |reply: &Reply| {
        fake.http()
            .fail_next(A::WRITE.0, "/", Fault::Refuse(reply.clone()))
    };
    for &(status, code, message, conclusion) in rows {
        let error = match A::TYPE {
            "google" => {
                json!({ "code": status, "message": message, "errors": [{ "reason": code }] })
            }
            _ => json!({ "code": code, "message": message }),
        };
        answer_write(&Reply::json(status, &json!({ "error": error })));
        conclusion.assert(&fake.provider().check_permissions(&www()).await, message);
    }

    let provider = fake.provider();
    for page in foreign_pages() {
        answer_write(&page);
        let findings = provider.check_permissions(&www()).await;
        assert!(
            Conclusion::of(&findings) >= Inconclusive,
            "{page:?}: {findings:?}"
        );

        answer_write(&page);
        let error = switch(&*provider, &www(), &[US], 1).await.unwrap_err();
        assert!(
            !matches!(error, ProviderError::Stale(_)),
            "{page:?}: {error}"
        );
    }
}

#[tokio::test]
async fn at_google() {
    none_passes::<FakeGoogle>(&[
        (
            404,
            "notFound",
            "The 'parameters.managedZone' resource named 'main' does not exist.",
            Failed,
        ),
        (412, "failedPrecondition", "a constraint", Failed),
        (
            400,
            "invalid",
            "Invalid value for 'entity.change.deletions[0]'",
            Failed,
        ),
        (403, "quotaExceeded", "too many rrsets", Failed),
        (403, "rateLimitExceeded", "slow down", Inconclusive),
        (503, "conditionNotMet", "a backend", Inconclusive),
    ])
    .await;
}

#[tokio::test]
async fn at_azure() {
    none_passes::<FakeAzure>(&[
        (409, "ScopeLocked", "the scope is locked", Failed),
        (409, "ReadOnlyDisabledSubscription", "is disabled", Failed),
        (403, "RequestDisallowedByPolicy", "by policy", Failed),
        (404, "ParentResourceNotFound", "no such zone", Failed),
        (404, "NotFound", "no such route", Failed),
        (412, "Other", "another condition", Failed),
        (409, "Conflict", "is pending", Inconclusive),
        (429, "TooManyRequests", "slow down", Inconclusive),
    ])
    .await;
}

#[tokio::test]
async fn at_hetzner() {
    none_passes::<FakeHetzner>(&[
        (404, "not_found", "Zone not found", Failed),
        (404, "not_found", "404 Not Found", Unknown),
        (409, "uniqueness_error", "RRSet exists", Failed),
        (401, "token_readonly", "read-only", Failed),
        (422, "incorrect_zone_mode", "secondary", Failed),
        (423, "protected", "is protected", Failed),
        (423, "locked", "is locked", Inconclusive),
        (429, "rate_limit_exceeded", "slow down", Inconclusive),
        (502, "not_found", "RRSet backend", Inconclusive),
    ])
    .await;
}
