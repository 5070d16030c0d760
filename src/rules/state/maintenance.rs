//! How drains and timed freezes begin and end. Such an entry moves nothing itself: it changes which decisions are due.

use std::net::IpAddr;
use std::time::Duration;

use crate::log::command::Response;
use crate::log::holds::{Deadline, Drain, Freeze};
use crate::log::refusal::Refusal;
use crate::model::names::{RegionName, ServiceName};
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;
use crate::state::State;

impl State {
    pub(crate) fn drain(
        &mut self,
        stamp: Stamp,
        region: &RegionName,
        by: &str,
        reason: &str,
        lasts: Option<Duration>,
    ) -> Result<Response, Refusal> {
        self.check_region(region)?;
        let drain = Drain::after(self.holds.drains.get(region), stamp, by, reason, lasts)?;
        if self.holds.drains.get(region) == Some(&drain) {
            return Ok(Response::Unchanged);
        }
        self.holds.drains.insert(region.clone(), drain);
        self.mark_drains();
        Ok(Response::Done)
    }

    pub(crate) fn undrain(&mut self, region: &RegionName) -> Result<Response, Refusal> {
        self.check_region(region)?;
        if self.holds.drains.remove(region).is_none() {
            return Ok(Response::Unchanged);
        }
        self.mark_drains();
        Ok(Response::Done)
    }

    /// Refuses a name that neither a service nor a drain has. A mistyped drain would report that no traffic is left.
    pub fn check_region(&self, region: &RegionName) -> Result<(), Refusal> {
        let mut services = self.services.values();
        if self.holds.drains.contains_key(region)
            || services.any(|it| it.config().region(region).is_some())
        {
            Ok(())
        } else {
            Err(Refusal::UnknownRegion(region.clone()))
        }
    }

    /// Begins or replaces the drain of a server. `None` ends it.
    pub(crate) fn set_server_drain(
        &mut self,
        address: IpAddr,
        drain: Option<Drain>,
    ) -> Result<Response, Refusal> {
        self.check_server(address)?;
        if self.holds.server_drains.get(&address) == drain.as_ref() {
            return Ok(Response::Unchanged);
        }
        match drain {
            Some(drain) => self.holds.server_drains.insert(address, drain),
            None => self.holds.server_drains.remove(&address),
        };
        self.mark_drains();
        Ok(Response::Done)
    }

    /// As [`Self::check_region`], for a server.
    pub fn check_server(&self, address: IpAddr) -> Result<(), Refusal> {
        let mut regions = self.services.values().flat_map(|it| &it.config().regions);
        if self.holds.server_drains.contains_key(&address)
            || regions.any(|it| it.has_address(address))
        {
            Ok(())
        } else {
            Err(Refusal::UnknownServer(address))
        }
    }

    /// Lets each service know which of its regions and servers are drained.
    fn mark_drains(&mut self) {
        let regions: Vec<_> = self.holds.drains.keys().cloned().collect();
        let servers: Vec<_> = self.holds.server_drains.keys().copied().collect();
        let marked = |service: &ServiceState| {
            let mut holds = service.holds.clone();
            holds.follow_drains(service.config(), regions.iter(), servers.iter());
            holds
        };
        self.update_each(
            |service| service.holds != marked(service),
            |service| service.holds = marked(service),
        );
    }

    pub(super) fn freeze_service(
        &mut self,
        name: &ServiceName,
        freeze: Freeze,
    ) -> Result<Response, Refusal> {
        self.shortcuts.has_no_deadlines &= freeze.until.is_none();
        self.service_mut(name)?.holds.freeze(freeze);
        Ok(Response::Done)
    }

    pub(crate) fn freeze_for(
        &mut self,
        stamp: Stamp,
        service: Option<&ServiceName>,
        freeze: &Freeze,
        lasts: Duration,
    ) -> Result<Response, Refusal> {
        let until = Some(Deadline::after(stamp, lasts)?);
        let freeze = Freeze {
            by: freeze.by.clone(),
            reason: Deadline::append(until, freeze.reason.clone()),
            until,
        };
        match service {
            Some(name) => return self.freeze_service(name, freeze),
            // Only a person confirms a restore.
            None if self.services.values().any(ServiceState::is_unconfirmed) => {
                return Err(Refusal::RestoreUnconfirmed);
            }
            None => self.holds.freeze = Some(freeze),
        }
        Ok(Response::Done)
    }

    /// Somebody else's freeze serves as well, if it lasts long enough.
    pub(super) fn freeze_own(
        &mut self,
        stamp: Stamp,
        name: &ServiceName,
        freeze: &Freeze,
        lasts: Duration,
    ) -> Result<Response, Refusal> {
        let end = stamp.at.after(lasts);
        match self.freeze_of_other(name, &freeze.by) {
            None => self.freeze_for(stamp, Some(name), freeze, lasts),
            Some(other) if other.until.is_none_or(|until| until.at >= end) => {
                Ok(Response::Unchanged)
            }
            Some(other) => Err(other.refuse_change(name)),
        }
    }

    pub(super) fn unfreeze_own(
        &mut self,
        name: &ServiceName,
        by: &str,
    ) -> Result<Response, Refusal> {
        match self.freeze_of_other(name, by) {
            None => Ok(Response::done_if(self.service_mut(name)?.holds.unfreeze())),
            Some(other) => Err(other.refuse_change(name)),
        }
    }

    /// A freeze without an end is an operator's or Quorate's, whatever name it has.
    fn freeze_of_other(&self, name: &ServiceName, by: &str) -> Option<&Freeze> {
        let freeze = self.services.get(name)?.frozen()?;
        (freeze.by != by || freeze.until.is_none()).then_some(freeze)
    }

    /// Ends the drains and freezes whose time is over.
    pub(crate) fn pass_deadlines(&mut self) {
        let now = self.log_time;
        let is_over = |until: Option<Deadline>| until.is_some_and(|until| until.at <= now);

        self.holds.freeze.take_if(|freeze| is_over(freeze.until));

        let deadline = |service: &ServiceState| service.frozen()?.until;
        if self.shortcuts.has_no_deadlines {
            debug_assert_eq!(self.services.values().find_map(deadline), None);
        } else {
            self.update_each(
                |service| is_over(deadline(service)),
                |service| service.holds.pass_deadline(now),
            );
            self.shortcuts.has_no_deadlines = self.services.values().find_map(deadline).is_none();
        }

        let before = self.holds.drains.len() + self.holds.server_drains.len();
        self.holds.drains.retain(|_, drain| !is_over(drain.until));
        self.holds
            .server_drains
            .retain(|_, drain| !is_over(drain.until));
        if self.holds.drains.len() + self.holds.server_drains.len() < before {
            self.mark_drains();
        }
    }
}
