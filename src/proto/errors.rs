//! Errors as canonical gRPC codes. The details are `ErrorInfo` (a reason for programs) and `BadRequest` (the violations).

mod size;

use std::collections::HashMap;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, FieldViolation, PreconditionViolation, StatusExt};

/// One thing wrong with what a caller sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of a field, or `line 12` of a file.
    pub field: String,
    /// What is wrong, and what would be right.
    pub description: String,
}

/// The domain of every `ErrorInfo`.
pub const DOMAIN: &str = "quorate";
/// The reason of a node that belongs to no cluster yet.
pub const NOT_INITIALISED: &str = "NOT_INITIALISED";
/// The reason of a change that needs a confirmation and has none.
pub const UNCONFIRMED: &str = "UNCONFIRMED";
/// The metadata key that names the leader's id.
pub const LEADER: &str = "leader";
/// The metadata key that names the leader's address.
pub const LEADER_ADDRESS: &str = "leader_address";
/// The metadata key that names the rule that blocks a switch.
pub const RULE: &str = "rule";
/// The metadata key that names a service's epoch.
pub const EPOCH: &str = "epoch";

/// A status with its reason.
pub fn status<const N: usize>(
    code: Code,
    reason: &str,
    message: impl Into<String>,
    metadata: [(&str, String); N],
) -> Status {
    let metadata: HashMap<String, String> = metadata
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value))
        .collect();
    size::fitted(code, &message.into(), vec![], |_| {
        ErrorDetails::with_error_info(reason, DOMAIN, metadata.clone())
    })
}

/// Everything that is wrong with a request.
pub fn invalid(message: impl Into<String>, violations: Vec<Violation>) -> Status {
    let violation = |v: &Violation| FieldViolation::new(&v.field, &v.description);
    let details = |listed: &[Violation]| {
        let mut details = ErrorDetails::with_error_info("INVALID", DOMAIN, HashMap::new());
        details.set_bad_request(listed.iter().map(violation).collect::<Vec<_>>());
        details
    };
    size::fitted(Code::InvalidArgument, &message.into(), violations, details)
}

/// One field that is wrong.
pub fn invalid_field(field: &str, description: impl Into<String>) -> Status {
    let description = description.into();
    let message = format!("{field}: {description}");
    invalid(
        message,
        vec![Violation {
            field: field.to_owned(),
            description,
        }],
    )
}

/// A refusal whose causes are outside the request, one violation each.
pub fn forbidden(reason: &str, message: impl Into<String>, violations: Vec<Violation>) -> Status {
    let violation = |v: &Violation| PreconditionViolation::new(reason, &v.field, &v.description);
    let details = |listed: &[Violation]| {
        let mut details = ErrorDetails::with_error_info(reason, DOMAIN, HashMap::new());
        details.set_precondition_failure(listed.iter().map(violation).collect::<Vec<_>>());
        details
    };
    size::fitted(
        Code::FailedPrecondition,
        &message.into(),
        violations,
        details,
    )
}

/// The violations that a status carries.
pub fn violations(status: &Status) -> Vec<Violation> {
    let fields = status
        .get_details_bad_request()
        .map(|details| details.field_violations)
        .unwrap_or_default();
    let fields = fields.into_iter().map(|v| Violation {
        field: v.field,
        description: v.description,
    });
    let others = status
        .get_details_precondition_failure()
        .map(|details| details.violations)
        .unwrap_or_default();
    let others = others.into_iter().map(|v| Violation {
        field: v.subject,
        description: v.description,
    });
    fields.chain(others).collect()
}
