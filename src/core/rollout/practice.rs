//! Practice: a real failover and the way back, in a window that a person chose.

use std::time::Duration;

use crate::state::{ServiceState, State};
use crate::model::names::{LogTime, RegionName};
use crate::decision::rules::RuleResult;
use crate::decision::switch::{Cause, Intent, Switch};
use crate::health::verdict::Verdict;

/// How long traffic stays in the other region.
const STAY: Duration = Duration::from_mins(1);

impl State {
    /// The next switch of a practice, if it is due.
    pub(crate) fn practice_intent(&self, service: &ServiceState) -> Option<Intent> {
        if service.open.is_some()
            || service.running_rollout().is_some()
            || service.is_only_observed()
        {
            return None;
        }
        let intent = if let Some((home, by, arrived)) = service.practice_away() {
            // Traffic returns even if the window has closed, or a new service file has no `practice`.
            if self.log_time < arrived.after(STAY) {
                return None;
            }
            service.next_intent(
                home,
                Cause::Practice {
                    by: by.to_owned(),
                    is_return: true,
                },
            )
        } else {
            let practice = service.service.policy.practice.as_ref()?;
            let closes = practice.window.open_at(self.wall)?;
            let is_healthy = service
                .service
                .regions
                .iter()
                .all(|it| service.verdict(&it.name) == Verdict::Up);
            let is_due = is_healthy && service.stalled.is_none() && closes != service.practised;
            let other: &RegionName = service.others().next().filter(|_| is_due)?;
            service.next_intent(
                other,
                Cause::Practice {
                    by: practice.by.clone(),
                    is_return: false,
                },
            )
        };
        self.check_rules(&intent)
            .iter()
            .all(RuleResult::permits)
            .then_some(intent)
    }
}

impl ServiceState {
    /// Prevents any further practice in the window that is open at `wall`.
    pub(crate) fn end_practice(&mut self, wall: u64) {
        let window = self
            .service
            .policy
            .practice
            .as_ref()
            .map(|practice| &practice.window);
        self.practised = window
            .and_then(|window| window.open_at(wall))
            .unwrap_or(self.practised);
    }

    /// The practice that is under way: where traffic returns, who enabled it, and when traffic had left. After an outage of that
    /// region, the policy for failbacks decides instead.
    pub(crate) fn practice_away(&self) -> Option<(&RegionName, &str, LogTime)> {
        let is_revision = |switch: &&Switch| matches!(switch.cause, Cause::Revise { .. });
        let last = self
            .history
            .iter()
            .rev()
            .find(|switch| !is_revision(switch))
            .filter(|_| self.open.is_none())?;
        let Cause::Practice {
            by,
            is_return: false,
        } = &last.cause
        else {
            return None;
        };
        let home = last.from.as_ref().filter(|home| {
            self.up_since(home)
                .is_some_and(|up| up <= last.authorised.at)
        })?;
        Some((home, by, last.observed?.at))
    }

    /// How long users would have waited for a switch like this one in an outage: until the verdict, until DNS answers, and until
    /// resolvers forget the old answer.
    pub(crate) fn outage_of(&self, switch: &Switch, observed: LogTime) -> Duration {
        let policy = &self.service.policy;
        let probes = self
            .service
            .regions
            .iter()
            .flat_map(|region| &region.probes);
        let detection = probes
            .map(|probe| policy.confirm_interval(probe) * policy.fall + probe.timeout)
            .max();
        let ttl = self
            .service
            .records
            .iter()
            .map(|record| record.ttl)
            .max()
            .unwrap_or_default();
        detection.unwrap_or_default()
            + observed.since(switch.authorised.at)
            + Duration::from_secs(ttl.into())
    }
}
