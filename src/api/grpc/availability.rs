//! `GetAvailability`: the downtime of each service, as a message.

use tonic::Status;

use super::errors::{invalid_field, refused};
use super::parse;
use crate::convert;
use quorate_proto::v1;
use quorate_rules::{Refusal, ServiceName, ServiceState, millis};
use quorate_telling::ClusterState;

/// The caller sets `read`.
pub(super) fn get(
    state: &ClusterState,
    request: &v1::GetAvailabilityRequest,
) -> Result<v1::GetAvailabilityResponse, Status> {
    let wanted: Option<ServiceName> = parse::optional_name("service", &request.service)?;
    if let Some(name) = wanted
        .as_ref()
        .filter(|it| !state.services().contains_key(*it))
    {
        return Err(refused(Refusal::NoService(name.clone())));
    }
    let until = match request.until_wall_ms {
        0 => u64::MAX,
        until => until,
    };
    if until <= request.since_wall_ms {
        return Err(invalid_field(
            "until_wall_ms",
            "the span must end after it begins",
        ));
    }

    let until = until.min(state.moment().wall);
    let since = request
        .since_wall_ms
        .max(state.availability_known_since())
        .min(until);
    let figures = |service: &ServiceState| {
        let uptime = state.uptime(service, since..until);
        v1::ServiceAvailability {
            service: service.config().name.to_string(),
            percent: uptime.millionths().map(|share| f64::from(share) / 10_000.0),
            down_ms: millis(uptime.down),
            planned_ms: millis(uptime.planned),
            watched_ms: millis(uptime.watched),
            unwatched_ms: millis(uptime.unwatched),
        }
    };
    let is_wanted = |service: &&ServiceState| {
        wanted
            .as_ref()
            .is_none_or(|name| *name == service.config().name)
    };
    Ok(v1::GetAvailabilityResponse {
        since: convert::timestamp(since),
        until: convert::timestamp(until),
        services: state
            .services()
            .values()
            .filter(is_wanted)
            .map(figures)
            .collect(),
        read: None,
    })
}
