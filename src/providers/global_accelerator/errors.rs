//! What Global Accelerator's errors mean for a record.

use crate::aws::Service;

pub(super) const GLOBAL_ACCELERATOR: Service = Service {
    name: "Global Accelerator",
    hint,
};

/// The hint for `EndpointGroupNotFoundException`, and for no other code.
pub(super) const NO_GROUP: &str =
    "an endpoint group was deleted: add it again, or name another region";

fn hint(call: &str, code: &str) -> Option<&'static str> {
    match code {
        "AccessDeniedException" if call == "ListAccelerators" => Some(
            "allow globalaccelerator:ListAccelerators, or name the account: `account_id` of the provider",
        ),
        "AccessDeniedException" => Some(
            "allow it as `quoratectl provider policy global-accelerator --zone ACCELERATOR --record LISTENER:POOL` prints, and check `account_id` of the provider",
        ),
        "AcceleratorNotFoundException" => Some(
            "the record's zone is no accelerator of this account: check its id, and `account_id` of the provider",
        ),
        "ListenerNotFoundException" => {
            Some("the record's name is no listener of this accelerator: check its id")
        }
        "EndpointGroupNotFoundException" => Some(NO_GROUP),
        "LimitExceededException" => {
            Some("raise the limit at AWS, or remove tags of the accelerator that nobody needs")
        }
        "InvalidArgumentException" | "ValidationException" => Some(
            "the accelerator must be a standard one, and zone and name the ids of the accelerator and its listener",
        ),
        _ => None,
    }
}
