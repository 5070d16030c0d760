//! What a person can do about the steps of a switch, and what a service with steps refuses.

use serde::{Deserialize, Serialize};

use crate::model::names::{Epoch, ServiceName, StepName};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Intervention {
    /// Lets the fence phase begin, also before the policy's `promote_after`.
    Approve,
    /// Runs the failed step again, as the present service file has it.
    Retry,
    /// Goes on without the step that has failed or is running. The person vouches for its work.
    Skip(StepName),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum StepRefusal {
    #[error("no switch of `{0}` has steps left: see `quoratectl switch show {0}`")]
    NoSteps(ServiceName),
    #[error("no step holds the switch: see `quoratectl switch show {0}`")]
    NotFailed(ServiceName),
    #[error(
        "only a step that runs or holds the switch can be skipped, and `{step}` does neither: see `quoratectl switch show {service}`"
    )]
    NotCurrent {
        service: ServiceName,
        step: StepName,
    },
    #[error(
        "epoch {epoch} runs its steps: finish it or abort it first, see `quoratectl explain {service}`"
    )]
    Pending { service: ServiceName, epoch: Epoch },
    #[error(
        "promotion has begun, and cannot be undone. The way back is a new switch with all gates and steps: make the old region a replica, then run `quoratectl switch start {0} --to REGION`"
    )]
    Promoted(ServiceName),
    #[error(
        "a switch of `{0}` has steps, so its traffic moves only as a whole and after them: use `quoratectl switch start {0} --to REGION`"
    )]
    HasSteps(ServiceName),
    #[error(
        "the cluster was restored, and runs no steps yet: make sure that DNS answers the region that writes, then run `quoratectl unfreeze`"
    )]
    Unconfirmed,
}
