//! Stops automatic switches, and allows them again. A pipeline may only hold named services for a time, and lift its own hold.

use std::time::Duration;

use super::caller::{Caller, Permission};
use super::context::{Change, Operations};
use super::error::OperationError;
use super::input::{hold_duration, required_reason};
use quorate_base::tls::Role;
use quorate_rules::{Action, Freeze, ServiceName};

#[derive(Debug, Clone)]
pub struct StartFreeze {
    /// `None` freezes the whole cluster.
    pub service: Option<ServiceName>,
    pub reason: String,
    /// `None` has no end.
    pub lasts: Option<Duration>,
    /// Leaves the freezes of others alone. A pipeline always does.
    pub only_own: bool,
}

impl Operations {
    pub async fn freeze(
        &self,
        caller: &Caller,
        request: StartFreeze,
    ) -> Result<Change, OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        let service = request.service;
        let freeze = Freeze {
            by: by.name.clone(),
            reason: required_reason(request.reason)?.into(),
            until: None,
        };
        let lasts = hold_duration(request.lasts)?;
        let is_pipeline = caller.role() == Role::Pipeline;
        if is_pipeline && service.is_none() {
            let why = "a pipeline may not freeze the whole cluster: give SERVICE or --region";
            return Err(OperationError::Denied(why.to_owned()));
        }
        caller.check_hold_time(lasts, "freeze")?;

        let action = match (request.only_own || is_pipeline, lasts) {
            (true, Some(lasts)) => Action::FreezeOwn {
                service: require_service(service)?,
                freeze,
                lasts,
            },
            (true, None) => {
                return Err(OperationError::invalid("for_ms", "`only_own` needs a time"));
            }
            (false, Some(lasts)) => Action::FreezeFor {
                service,
                freeze,
                lasts,
            },
            (false, None) => Action::Freeze { service, freeze },
        };
        self.change(by, action).await
    }

    /// Without a service, it ends the freeze of the whole cluster.
    pub async fn unfreeze(
        &self,
        caller: &Caller,
        service: Option<ServiceName>,
        only_own: bool,
    ) -> Result<Change, OperationError> {
        let by = caller.authorise(Permission::Deploy)?;
        let is_pipeline = caller.role() == Role::Pipeline;
        if is_pipeline && service.is_none() {
            let why = "a pipeline may end only its own freezes: give SERVICE or --region";
            return Err(OperationError::Denied(why.to_owned()));
        }

        let action = if only_own || is_pipeline {
            Action::UnfreezeOwn {
                service: require_service(service)?,
                by: by.name.clone(),
            }
        } else {
            Action::Unfreeze { service }
        };
        self.change(by, action).await
    }
}

fn require_service(name: Option<ServiceName>) -> Result<ServiceName, OperationError> {
    name.ok_or_else(|| OperationError::invalid("service", "`only_own` needs a service"))
}
