//! Practice: a real failover and the way back, in a window that a person chose.

use std::time::Duration;

use crate::decision::cause::{Author, Cause};
use crate::decision::switch::{Intent, Switch};
use crate::decision::way_back::Retreat;
use crate::health::verdict::Verdict;
use crate::model::names::{LogTime, RegionName};
use crate::rollout::plan::Excursion;
use crate::state::{ServiceState, State};

/// How long traffic stays in the other region.
const STAY: Duration = Duration::from_mins(1);

impl State {
    /// The next switch of a practice, if it is due.
    pub(crate) fn practice_intent(&self, service: &ServiceState) -> Option<Intent> {
        if service.running_rollout().is_some() || service.is_only_observed() {
            return None;
        }
        let intent = match service.practice_away() {
            Some(excursion) => self.return_from_practice(service, excursion)?,
            None => self.leave_for_practice(service)?,
        };
        self.blocking_rule(&intent).is_none().then_some(intent)
    }

    fn leave_for_practice(&self, service: &ServiceState) -> Option<Intent> {
        let practice = service.config().policy.practice.as_ref()?;
        // Until the records are adopted, as after a restore, nobody knows where traffic is.
        service.primary()?;
        let closes = practice.window.open_at(self.wall)?;
        let mut regions = service.config().regions.iter();
        let is_healthy = regions.all(|region| service.verdict(&region.name) == Verdict::Up)
            && service.holds.drained_regions().is_empty()
            && service.open().is_none()
            && self.stalled(service).is_none();
        if !is_healthy || service.plans.has_practised_until(closes) {
            return None;
        }
        let cause = Cause::Practice {
            by: practice.by.clone(),
            is_return: false,
        };
        Some(service.next_intent(service.others().next()?, cause))
    }

    /// Traffic returns even if the window has closed, or a new service file has no `practice`.
    fn return_from_practice(
        &self,
        service: &ServiceState,
        excursion: &Excursion,
    ) -> Option<Intent> {
        // A practice waits for a delivery that goes well, but not for one that is stalled.
        let is_arriving = service.open().is_some() && self.stalled(service).is_none();
        if is_arriving || self.log_time < excursion.arrived.after(STAY) {
            return None;
        }
        let home = service.way_back(Retreat::Home(&excursion.home))?;
        let cause = Cause::Practice {
            by: excursion.by.clone(),
            is_return: true,
        };
        Some(service.next_intent(home.primary(), cause))
    }
}

impl ServiceState {
    /// Lets the practice follow a decision that is about to take effect.
    pub(crate) fn continue_practice(&mut self, switch: &Switch, wall: u64) {
        if let (Cause::Practice { by, is_return }, Some(home)) = (&switch.cause, &switch.from) {
            // The way back leaves the excursion as it is, because a freeze may still withdraw it.
            if !is_return {
                self.close_practice_window(wall);
                self.plans.begin_practice(Excursion {
                    home: home.clone(),
                    away: switch.to.clone(),
                    by: by.clone(),
                    left: switch.authorised.at,
                    arrived: switch.authorised.at,
                });
            }
        } else if switch.cause.powers().author != Author::Leader {
            // Somebody else has decided where traffic belongs.
            self.plans.end_practice();
        }
    }

    /// Prevents any further practice in the window that is open at `wall`.
    pub(crate) fn close_practice_window(&mut self, wall: u64) {
        let practice = self.config().policy.practice.as_ref();
        if let Some(closes) = practice.and_then(|practice| practice.window.open_at(wall)) {
            self.plans.close_practice_window(closes);
        }
    }

    /// The practice that is under way. After an outage of its home, the policy for failbacks decides instead.
    pub(crate) fn practice_away(&self) -> Option<&Excursion> {
        let excursion = self.plans.excursion()?;
        let stayed_up =
            |home: &RegionName| self.up_since(home).is_some_and(|up| up <= excursion.left);
        (self.primary() == Some(&excursion.away) && stayed_up(&excursion.home)).then_some(excursion)
    }

    /// How long users would have waited for a switch like this one in an outage: until the verdict, until DNS answers, and until
    /// resolvers forget the old answer.
    pub(crate) fn outage_of(&self, switch: &Switch, observed: LogTime, ttl: u32) -> Duration {
        let policy = &self.config().policy;
        let probes = self
            .config()
            .regions
            .iter()
            .flat_map(|region| &region.probes);
        let detection = probes
            .map(|probe| policy.confirm_interval(probe) * policy.fall + probe.timeout)
            .max();
        detection.unwrap_or_default()
            + observed.since(switch.authorised.at)
            + Duration::from_secs(ttl.into())
    }
}
