//! Turns `Freeze` and `Unfreeze` into actions. A pipeline may only hold one service for a time, and lift its own hold.

use std::time::Duration;

use tonic::{Code, Status};

use super::admin::{duration, required};
use super::errors::{forbidden, invalid_field, status};
use super::parse;
use crate::cluster::Cluster;
use quorate_base::tls::Role;
use quorate_proto::v1;
use quorate_rules::{Action, Actor, Freeze, ServiceName};

/// A pipeline that dies leaves its service without failover for this long at most.
const LONGEST_OF_PIPELINE: Duration = Duration::from_hours(1);

pub(super) fn begin(
    cluster: &dyn Cluster,
    by: &Actor,
    request: v1::FreezeRequest,
) -> Result<Action, Status> {
    let service = parse::optional_name("service", &request.service)?;
    let freeze = Freeze {
        by: by.name.clone(),
        reason: required(request.reason)?.into(),
        until: None,
    };
    let lasts = duration(request.for_ms)?;
    let is_bounded = service.is_some() && lasts.is_some_and(|it| it <= LONGEST_OF_PIPELINE);
    if is_pipeline(by) && !is_bounded {
        return Err(denied(
            "a pipeline may freeze only one service, for an hour at most: give SERVICE and --for",
        ));
    }

    Ok(match (request.only_own || is_pipeline(by), lasts) {
        (true, Some(lasts)) => Action::FreezeOwn {
            service: own_service(cluster, service)?,
            freeze,
            lasts,
        },
        (true, None) => return Err(invalid_field("for_ms", "`only_own` needs a time")),
        (false, Some(lasts)) => Action::FreezeFor {
            service,
            freeze,
            lasts,
        },
        (false, None) => Action::Freeze { service, freeze },
    })
}

pub(super) fn end(
    cluster: &dyn Cluster,
    by: &Actor,
    request: &v1::UnfreezeRequest,
) -> Result<Action, Status> {
    let service = parse::optional_name("service", &request.service)?;
    if is_pipeline(by) && service.is_none() {
        return Err(denied(
            "a pipeline may end only its own freeze of one service: give SERVICE",
        ));
    }
    Ok(if request.only_own || is_pipeline(by) {
        Action::UnfreezeOwn {
            service: own_service(cluster, service)?,
            by: by.name.clone(),
        }
    } else {
        Action::Unfreeze { service }
    })
}

fn is_pipeline(by: &Actor) -> bool {
    by.role.parse() == Ok(Role::Pipeline)
}

fn denied(why: &str) -> Status {
    status(Code::PermissionDenied, "PERMISSION", why, [])
}

/// The service of a freeze that leaves those of others alone.
fn own_service(cluster: &dyn Cluster, name: Option<ServiceName>) -> Result<ServiceName, Status> {
    cluster.redirect_to_leader()?;
    let mut is_known = false;
    cluster.with_state(&mut |state, _| is_known = state.version().number.has_own_freezes());
    if !is_known {
        let why = "a deploy's freeze needs cluster version 2: upgrade all nodes, then run `quoratectl cluster version --take`";
        return Err(forbidden("VERSION", why, vec![]));
    }
    name.ok_or_else(|| invalid_field("service", "`only_own` needs a service"))
}
