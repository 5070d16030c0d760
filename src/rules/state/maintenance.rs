//! How drains and timed freezes begin and end. Such an entry moves nothing itself: it changes which decisions are due.

use std::net::IpAddr;
use std::time::Duration;

use crate::decision::target::DrainTarget;
use crate::log::command::Response;
use crate::log::deploy::Deploy;
use crate::log::holds::{Deadline, Drain, DrainClaim, Freeze};
use crate::log::refusal::{JOBS_LIMIT, Refusal};
use crate::model::names::{RegionName, ServiceName};
use crate::model::stamp::Stamp;
use crate::service::state::ServiceState;
use crate::state::State;

impl State {
    /// A person's drain replaces the reason and the end of the one before it, and leaves those of jobs alone.
    pub(super) fn drain(
        &mut self,
        stamp: Stamp,
        target: &DrainTarget,
        by: &str,
        reason: &str,
        lasts: Option<Duration>,
    ) -> Result<Response, Refusal> {
        // The log keeps which mistake is refused first: a region's name, but a server's time.
        if let DrainTarget::Region(region) = target {
            self.check_region(region)?;
        }
        let claim = DrainClaim {
            by: by.to_owned(),
            reason: reason.to_owned(),
            until: lasts.map(|span| Deadline::after(stamp, span)).transpose()?,
            is_of_job: false,
        };
        let mut claims = self.claims_on(target)?;
        claims.retain(|claim| claim.is_of_job);
        claims.push(claim);
        Ok(self.set_claims(stamp, target, claims))
    }

    pub(super) fn drain_own(
        &mut self,
        stamp: Stamp,
        target: &DrainTarget,
        by: &str,
        reason: &str,
        lasts: Duration,
    ) -> Result<Response, Refusal> {
        let mut claims = self.claims_on(target)?;
        if claims.len() >= JOBS_LIMIT {
            return Err(Refusal::TooManyJobs);
        }
        claims.push(DrainClaim {
            by: by.to_owned(),
            reason: reason.to_owned(),
            until: Some(Deadline::after(stamp, lasts)?),
            is_of_job: true,
        });
        Ok(self.set_claims(stamp, target, claims))
    }

    /// Ends the drain of people. Only if there is none does it end those of jobs: a person may not know that a job is at work.
    pub(super) fn undrain(
        &mut self,
        stamp: Stamp,
        target: &DrainTarget,
    ) -> Result<Response, Refusal> {
        let mut claims = self.claims_on(target)?;
        let is_of_people = claims.iter().any(|claim| !claim.is_of_job);
        claims.retain(|claim| is_of_people && claim.is_of_job);
        Ok(self.set_claims(stamp, target, claims))
    }

    /// Jobs with one certificate look alike. So the claim that would end first goes, and the rest lasts as long as any job has asked for.
    pub(super) fn undrain_own(
        &mut self,
        stamp: Stamp,
        target: &DrainTarget,
        by: &str,
    ) -> Result<Response, Refusal> {
        let mut claims = self.claims_on(target)?;
        claims.sort_by_key(DrainClaim::end);
        let is_own = |claim: &DrainClaim| claim.is_of_job && claim.by == by;
        if let Some(place) = claims.iter().position(is_own) {
            claims.remove(place);
        } else if let Some(other) = claims.pop() {
            let (target, by) = (target.clone(), other.by);
            return Err(Refusal::DrainedByOther { target, by });
        }
        Ok(self.set_claims(stamp, target, claims))
    }

    fn drain_of(&self, target: &DrainTarget) -> Option<&Drain> {
        match target {
            DrainTarget::Region(region) => self.holds.drains.get(region),
            DrainTarget::Server(address) => self.holds.server_drains.get(address),
        }
    }

    fn claims_on(&self, target: &DrainTarget) -> Result<Vec<DrainClaim>, Refusal> {
        match target {
            DrainTarget::Region(region) => self.check_region(region)?,
            DrainTarget::Server(address) => self.check_server(*address)?,
        }
        Ok(self.drain_of(target).map(Drain::claims).unwrap_or_default())
    }

    fn set_claims(
        &mut self,
        stamp: Stamp,
        target: &DrainTarget,
        claims: Vec<DrainClaim>,
    ) -> Response {
        let before = self.drain_of(target);
        let drain = Drain::of_claims(before.map_or(stamp, |first| first.since), claims);
        if before == drain.as_ref() {
            return Response::Unchanged;
        }
        let holds = &mut self.holds;
        match (target.clone(), drain) {
            (DrainTarget::Region(region), Some(drain)) => holds.drains.insert(region, drain),
            (DrainTarget::Region(region), None) => holds.drains.remove(&region),
            (DrainTarget::Server(own), Some(drain)) => holds.server_drains.insert(own, drain),
            (DrainTarget::Server(own), None) => holds.server_drains.remove(&own),
        };
        self.mark_drains();
        Response::Done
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
        if let Some(until) = freeze.until {
            self.shortcuts.next_deadline = self.shortcuts.next_deadline.min(until.at);
        }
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
        let freeze = freeze.lasting(stamp, lasts)?;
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

    /// Ends the freeze of people. Only if there is none does it end the deploys: a person may not know that a job is at work.
    pub(super) fn unfreeze_service(&mut self, name: &ServiceName) -> Result<Response, Refusal> {
        let service = self.service_mut(name)?;
        if service.holds.unfreeze() {
            return Ok(Response::Done);
        }
        if service.deploying_since().is_none() {
            return Ok(Response::Unchanged);
        }
        self.change_deploys(name, |deploys| deploys.retain(Deploy::is_over));
        Ok(Response::Done)
    }

    /// Version 2 has one freeze for a service. There somebody else's serves as well, if it lasts long enough.
    pub(super) fn freeze_own(
        &mut self,
        stamp: Stamp,
        name: &ServiceName,
        freeze: &Freeze,
        lasts: Duration,
    ) -> Result<Response, Refusal> {
        if self.version.number.knows_deploys() {
            return self.begin_deploy(stamp, &[name.clone()].into(), None, freeze, lasts);
        }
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
        if self.end_unnamed_deploy(name, by) {
            return Ok(Response::Done);
        }
        match self.freeze_of_other(name, by) {
            None => Ok(Response::done_if(self.service_mut(name)?.holds.unfreeze())),
            Some(other) => Err(other.refuse_change(name)),
        }
    }

    /// A freeze without an end is an operator's or Quorate's, whatever name it has.
    fn freeze_of_other(&self, name: &ServiceName, by: &str) -> Option<&Freeze> {
        let service = self.services.get(name)?;
        match service.lone_freeze() {
            Some(freeze) => (freeze.by != by || freeze.until.is_none()).then_some(freeze),
            None => service.frozen(),
        }
    }

    /// Ends the drains and freezes whose time is over.
    pub(crate) fn pass_deadlines(&mut self) {
        let now = self.log_time;
        self.holds.freeze.take_if(|freeze| freeze.is_over(now));

        if now >= self.shortcuts.next_deadline {
            self.update_each(
                |service| service.lone_freeze().is_some_and(|own| own.is_over(now)),
                |service| service.holds.pass_deadline(now),
            );
        }

        let before = self.holds.drains.len() + self.holds.server_drains.len();
        self.holds
            .drains
            .retain(|_, drain| drain.pass_deadlines(now));
        self.holds
            .server_drains
            .retain(|_, drain| drain.pass_deadlines(now));
        if self.holds.drains.len() + self.holds.server_drains.len() < before {
            self.mark_drains();
        }
    }
}
