//! Methods and fields of `quorate.v1` that earlier releases had, served by their successors.

use tonic::metadata::MetadataValue;
use tonic::{Request, Response};
use tracing::warn;

use quorate_proto::Reply;
use quorate_proto::v1::admin_service_server::AdminService;
use quorate_proto::v1::{self, ApplyResult};

const SWITCH_WARNING: &str = "AdminService/Switch is deprecated: call AdminService/StartSwitch";

/// The path of the method that does the work of this one. Both need the same role.
pub fn current_path(path: &str) -> &str {
    match path {
        "/quorate.v1.AdminService/Switch" => "/quorate.v1.AdminService/StartSwitch",
        _ => path,
    }
}

/// Serves `Switch`. The node's log and the header `warning` of the answer name its successor.
pub async fn switch(
    admin: &impl AdminService,
    request: Request<v1::SwitchRequest>,
) -> Reply<v1::SwitchResponse> {
    warn!("{SWITCH_WARNING}");
    let request = request.map(
        |v1::SwitchRequest {
             service,
             to,
             r#override,
             expected_epoch,
             reason,
         }| {
            v1::StartSwitchRequest {
                service,
                to,
                overrides: r#override,
                expected_epoch,
                reason,
                outage: false,
            }
        },
    );
    let started = admin.start_switch(request).await?.into_inner();
    let mut answer = Response::new(v1::SwitchResponse {
        epoch: started.epoch,
    });
    answer
        .metadata_mut()
        .insert("warning", MetadataValue::from_static(SWITCH_WARNING));
    Ok(answer)
}

/// Whether the caller confirms the records that no node can read.
#[expect(deprecated, reason = "this serves it")]
pub fn confirms_unread_records(request: &v1::ApplyServiceRequest) -> bool {
    if request.skip_provider_check {
        warn!(
            "ApplyServiceRequest.skip_provider_check is deprecated: call PreviewService, and set `confirmed`"
        );
    }
    request.skip_provider_check
}

/// Repeats the result in the two flags that stood for it.
#[expect(deprecated, reason = "this serves them")]
pub fn with_result_flags(answer: v1::ApplyServiceResponse) -> v1::ApplyServiceResponse {
    let result = answer.result();
    v1::ApplyServiceResponse {
        created: result == ApplyResult::Created,
        unchanged: result == ApplyResult::Unchanged,
        ..answer
    }
}
