//! What Route 53's errors mean for a record.

use aws_sdk_route53::error::SdkError;
use aws_sdk_route53::operation::change_resource_record_sets::ChangeResourceRecordSetsError as ChangeError;
use aws_smithy_runtime_api::http::Response;

use crate::ProviderError;
use crate::aws::Service;
use crate::http::CallKind;
use quorate_aws::AwsError;

pub(super) const ROUTE53: Service = Service {
    name: "Route 53",
    hint,
};

fn hint(call: &str, code: &str) -> Option<&'static str> {
    match code {
        "AccessDenied" | "AccessDeniedException" if call == "ListHostedZonesByName" => Some(
            "allow route53:ListHostedZonesByName, or name the zone's id: `hosted_zones` of the provider",
        ),
        "AccessDenied" | "AccessDeniedException" => {
            Some("allow it as `quoratectl provider policy route53` prints")
        }
        "NoSuchHostedZone" => Some("check the hosted zone's id and that it is in this account"),
        "InvalidInput" | "ValidationError" => {
            Some("check the record's values against what Route 53 takes")
        }
        _ => None,
    }
}

/// The meaning of a change batch that failed. Route 53 has one code for stale batches and for impossible ones.
pub(super) fn batch_error(error: &SdkError<ChangeError, Response>) -> ProviderError {
    const CALL: &str = "ChangeResourceRecordSets";
    let AwsError::Refused { code, message } = AwsError::from_sdk(error) else {
        return ROUTE53.error(error, CALL, CallKind::Write);
    };
    if code != "InvalidChangeBatch" {
        return ROUTE53.error(error, CALL, CallKind::Write);
    }
    let text = format!("{code} {} {message}", reasons(error));
    let message = ROUTE53.describe(error, CALL, &text);
    if has_wrong_alias(&text) {
        ProviderError::permanent(message, WRONG_ALIAS)
    } else if is_impossible(&text) {
        ProviderError::permanent(
            message,
            "remove the records that conflict with it at Route 53",
        )
    } else {
        ProviderError::Stale(message)
    }
}

/// The hint for an alias whose target Route 53 does not find.
pub(super) const WRONG_ALIAS: &str = "correct the alias: it needs the hosted zone id of its target, such as that of the load balancer's region";

/// Route 53 has no code of its own for this (github.com/aws/aws-cdk, issue 19643).
fn has_wrong_alias(text: &str) -> bool {
    text.contains("Tried to create an alias")
}

/// Every reason why Route 53 refused a batch.
fn reasons(error: &SdkError<ChangeError, Response>) -> String {
    match error.as_service_error() {
        Some(ChangeError::InvalidChangeBatch(invalid)) => invalid.messages().join("; "),
        _ => String::new(),
    }
}

/// Whether Route 53 would refuse the batch whatever the old records are. For any other reason, somebody else wrote in
/// between.
fn is_impossible(text: &str) -> bool {
    [
        "not permitted",
        "conflict",
        "routing polic",
        "hosted zone that is",
    ]
    .iter()
    .any(|word| text.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_impossible_batch_is_not_taken_for_a_stale_one() {
        for stale in [
            "[Tried to delete resource record set [name='a.', type='A'] but the values provided do not match the current values]",
            "[Tried to create resource record set [name='a.', type='A'] but it already exists]",
            "[Tried to delete resource record set [name='a.', type='A'] but it was not found]",
        ] {
            assert!(!is_impossible(stale), "{stale}");
        }
        for impossible in [
            "[RRSet of type CNAME with DNS name a. is not permitted as it conflicts with other records]",
            "[RRSet of type CNAME with DNS name example.com. is not permitted at apex in zone example.com.]",
        ] {
            assert!(is_impossible(impossible), "{impossible}");
        }
    }
}
