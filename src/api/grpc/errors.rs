//! Why the cluster did not do something, as a canonical gRPC code with its reason.

pub use quorate_proto::errors::{
    EPOCH, LEADER, LEADER_ADDRESS, NOT_INITIALISED, RULE, UNCONFIRMED, forbidden, invalid,
    invalid_field, status, violations,
};
use tonic::{Code, Status};

use crate::cluster::ClusterError;
use crate::operations::{OperationError, Problem};
use quorate_proto::errors::Violation;
use quorate_rules::{Refusal, WatchdogRefusal};

impl From<OperationError> for Status {
    fn from(error: OperationError) -> Self {
        let message = error.to_string();
        match error {
            OperationError::Denied(_) => status(Code::PermissionDenied, "PERMISSION", message, []),
            OperationError::InvalidField { field, description } => {
                invalid_field(field, description)
            }
            OperationError::InvalidFile { listed, .. } => invalid(message, as_violations(listed)),
            OperationError::Unconfirmed { risks, .. } => {
                forbidden(UNCONFIRMED, message, as_violations(risks))
            }
            OperationError::UnknownProvider { records, .. } => {
                forbidden("UNKNOWN_PROVIDER", message, as_violations(records))
            }
            OperationError::Unworkable { problems } => {
                forbidden("UNWORKABLE", message, as_violations(problems))
            }
            OperationError::HeldByWatchdogs(_) => {
                status(Code::FailedPrecondition, "WATCHDOG", message, [])
            }
            OperationError::CannotWrite { .. } => {
                status(Code::FailedPrecondition, "CANNOT_WRITE", message, [])
            }
            OperationError::UnexpectedAnswer { epoch, .. } => status(
                Code::Internal,
                "INTERNAL",
                message,
                [(EPOCH, epoch.to_string())],
            ),
            OperationError::Refused(refusal) => refused(refusal),
            OperationError::Cluster(error) => error.into(),
        }
    }
}

fn as_violations(problems: Vec<Problem>) -> Vec<Violation> {
    let violation = |problem: Problem| Violation {
        field: problem.place,
        description: problem.description,
    };
    problems.into_iter().map(violation).collect()
}

impl From<ClusterError> for Status {
    fn from(error: ClusterError) -> Self {
        let message = error.to_string();
        match error {
            ClusterError::NotInitialised => {
                status(Code::FailedPrecondition, NOT_INITIALISED, message, [])
            }
            ClusterError::AlreadyInitialised => {
                status(Code::FailedPrecondition, "ALREADY_INITIALISED", message, [])
            }
            ClusterError::Unavailable {
                leader: Some((id, address)),
                ..
            } => status(
                Code::Unavailable,
                "NO_LEADER_HERE",
                message,
                [(LEADER, id.to_string()), (LEADER_ADDRESS, address)],
            ),
            ClusterError::Unavailable { leader: None, .. } => {
                status(Code::Unavailable, "NO_LEADER", message, [])
            }
            ClusterError::OutcomeUnknown => {
                status(Code::DeadlineExceeded, "OUTCOME_UNKNOWN", message, [])
            }
            ClusterError::Forbidden { reason, .. } => {
                status(Code::FailedPrecondition, reason, message, [])
            }
            ClusterError::NoMember(_) => status(Code::NotFound, "NO_MEMBER", message, []),
            ClusterError::Invalid(violations) => invalid(message, violations),
            ClusterError::Internal(_) => status(Code::Internal, "INTERNAL", message, []),
        }
    }
}

/// The status of a call that the state refused.
pub fn refused(refusal: Refusal) -> Status {
    let message = refusal.to_string();
    let forbidden = |reason| status(Code::FailedPrecondition, reason, message.clone(), []);
    match refusal {
        Refusal::NoService(_) => status(Code::NotFound, "NO_SERVICE", message, []),
        Refusal::UnknownRegion(_) | Refusal::NoRegion { .. } => {
            status(Code::NotFound, "NO_REGION", message, [])
        }
        Refusal::UnknownServer(_) => status(Code::NotFound, "NO_SERVER", message, []),
        Refusal::Epoch { current, .. } => status(
            Code::Aborted,
            "EPOCH_CHANGED",
            message,
            [(EPOCH, current.to_string())],
        ),
        Refusal::AlreadyActive(_) => forbidden("ALREADY_ACTIVE"),
        Refusal::UnderWay { .. } => forbidden("UNDER_WAY"),
        Refusal::Rule { rule, .. } => status(
            Code::FailedPrecondition,
            "RULE",
            message,
            [(RULE, rule.as_str().to_owned())],
        ),
        Refusal::NotOpen(_) => forbidden("NOT_OPEN"),
        Refusal::SwitchOpen(_) => forbidden("SWITCH_OPEN"),
        Refusal::ActiveRegionRemoved(_) => forbidden("ACTIVE_REGION_REMOVED"),
        Refusal::Restored(_) => forbidden("RESTORED"),
        Refusal::Adopted => forbidden("ADOPTED"),
        Refusal::TooManyEndpoints(_) => forbidden("TOO_MANY_ENDPOINTS"),
        Refusal::NothingToAbort(_) => forbidden("NOTHING_TO_ABORT"),
        Refusal::NothingToGoBackTo(_)
        | Refusal::WayBackDown { .. }
        | Refusal::WayBackDrained(_)
        | Refusal::WayBackLacksServers(_)
        | Refusal::WayBackRemoved(_) => forbidden("NOTHING_TO_GO_BACK_TO"),
        Refusal::RecordConflict { .. } => forbidden("RECORD_CONFLICT"),
        Refusal::Unconfirmed(_) => forbidden(UNCONFIRMED),
        Refusal::ImpossibleTime(_) => forbidden("IMPOSSIBLE_TIME"),
        Refusal::IsMember(_) => forbidden("IS_MEMBER"),
        Refusal::TooManyRevocations => forbidden("TOO_MANY_REVOCATIONS"),
        Refusal::ObserveOnly(_) => forbidden("OBSERVE_ONLY"),
        Refusal::NoRollout(_) => forbidden("NO_ROLLOUT"),
        Refusal::RolloutUnderWay(_) | Refusal::RolloutRunning { .. } => {
            forbidden("ROLLOUT_UNDER_WAY")
        }
        Refusal::WouldFailBack(_) => forbidden("WOULD_FAIL_BACK"),
        Refusal::StepsWithoutRecords(_) => forbidden("STEPS_WITHOUT_RECORDS"),
        Refusal::TooLong { .. } => forbidden("TOO_LONG"),
        Refusal::ActiveActive(_) => forbidden("ACTIVE_ACTIVE"),
        Refusal::RestoreUnconfirmed => forbidden("RESTORE_UNCONFIRMED"),
        Refusal::FrozenByOther { .. } => forbidden("FROZEN_BY_OTHER"),
        Refusal::DrainedByOther { .. } => forbidden("DRAINED_BY_OTHER"),
        Refusal::TooManyJobs => forbidden("TOO_MANY_JOBS"),
        Refusal::Steps(_) => forbidden("STEPS"),
        Refusal::WatchdogCommand(WatchdogRefusal::NotListed(..)) => {
            status(Code::NotFound, "NO_WATCHDOG", message, [])
        }
        Refusal::WatchdogCommand(_) => forbidden("WATCHDOG"),
        Refusal::NotDue => forbidden("NOT_DUE"),
    }
}
