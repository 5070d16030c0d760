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

    let now = state.moment().wall;
    if request.since_wall_ms > now {
        return Err(invalid_field(
            "since_wall_ms",
            "the span begins in the future",
        ));
    }

    let is_wanted = |service: &&ServiceState| {
        wanted
            .as_ref()
            .is_none_or(|name| *name == service.config().name)
    };
    let services = state.services().values().filter(is_wanted);
    let known = services.clone().map(|it| state.uptime_known_since(it));
    let until = until.min(now);
    let since = request
        .since_wall_ms
        .max(known.min().unwrap_or(now))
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
    Ok(v1::GetAvailabilityResponse {
        since: convert::timestamp(since),
        until: convert::timestamp(until),
        services: services.map(figures).collect(),
        read: None,
    })
}
