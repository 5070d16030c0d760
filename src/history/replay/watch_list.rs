//! Which services a replay asks for a due switch. To ask all of them after each entry would cost the square of their number.
//!
//! A service at rest gets a switch only through a change, a report or a hold of the cluster. So only the others are asked again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_rules::{Action, Intent, LogTime, ServiceName, ServiceState, Services, State, Verdict};

/// The least time between two sweeps of the watched services. Reports without news are further apart.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);
/// With hundreds of watched services, each adds this much to that time.
const TIME_FOR_EACH: Duration = Duration::from_micros(500);
/// For how long a service stays watched after its last news.
const AFTERMATH: Duration = Duration::from_mins(5);
/// How often all services are asked nevertheless.
const FULL_SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// With at most so many services, each entry begins a sweep.
const FEW_SERVICES: usize = 20;

#[derive(Default)]
pub(super) struct WatchList {
    /// The services at the last look.
    seen: Services,
    /// Each with the time of its last news.
    watched: BTreeMap<ServiceName, LogTime>,
    /// Those with news since the last look.
    news: Vec<ServiceName>,
    next_sweep: LogTime,
    next_full_sweep: LogTime,
}

impl WatchList {
    /// Notes what an entry may have changed without changing a service.
    pub(super) fn note(&mut self, action: &Action, state: &State) {
        match action {
            Action::Reports(reports) => {
                let runs = reports.iter().flat_map(|report| &report.runs);
                let services = runs.filter_map(|run| state.service_of(run.endpoint));
                self.news.extend(services.cloned());
            }
            Action::Freeze { service: None, .. }
            | Action::FreezeFor { service: None, .. }
            | Action::Unfreeze { service: None, .. }
            | Action::Drain { .. }
            | Action::Undrain { .. }
            | Action::DrainServer { .. }
            | Action::UndrainServer { .. }
            | Action::DrainOwn { .. }
            | Action::UndrainOwn { .. }
            | Action::RaiseVersion(_) => {
                (self.next_sweep, self.next_full_sweep) = Default::default()
            }
            _ => {}
        }
    }

    /// The switches that are due now, as far as this look finds them.
    ///
    /// `next` is the service of the recording's next switch. It is always asked, so that no sweep comes too late to repeat that switch.
    pub(super) fn due(&mut self, state: &State, next: Option<&ServiceName>) -> Vec<Intent> {
        let (now, services) = (state.log_time(), state.services());
        let mut names = std::mem::take(&mut self.news);
        let before = std::mem::replace(&mut self.seen, services.clone());
        names.extend(services.changed_since(&before));
        self.watched
            .extend(names.iter().map(|name| (name.clone(), now)));

        if now >= self.next_full_sweep {
            self.next_full_sweep = now.after(FULL_SWEEP_INTERVAL);
            let due = state.due();
            self.watched
                .extend(due.iter().map(|intent| (intent.service.clone(), now)));
            return due;
        }
        if now >= self.next_sweep || services.len() <= FEW_SERVICES {
            self.watched.retain(|name, news_at| {
                let service = services.get(name);
                service.is_some_and(|service| {
                    now.since(*news_at) < AFTERMATH || !is_at_rest(state, service)
                })
            });
            let count = u32::try_from(self.watched.len()).unwrap_or(u32::MAX);
            self.next_sweep = now.after(SWEEP_INTERVAL.max(TIME_FOR_EACH.saturating_mul(count)));
            names = self.watched.keys().cloned().collect();
        }
        names.extend(next.cloned());
        names.sort_unstable();
        names.dedup();
        let asked = names.iter().filter_map(|name| services.get(name));
        asked
            .filter_map(|service| state.planner(service).due_for())
            .collect()
    }
}

/// Whether time alone can make no switch due.
fn is_at_rest(state: &State, service: &ServiceState) -> bool {
    let config = service.config();
    let is_home = service.primary() == config.regions.first().map(|region| &region.name);
    let all_are_up = service
        .verdicts()
        .values()
        .all(|current| current.verdict == Verdict::Up);
    let has_plans = service.pending().is_some()
        || service.rollout().is_some()
        || config.policy.practice.is_some();
    let is_held = state.checks(service).is_frozen()
        || !state.drains().is_empty()
        || !service.drained_servers().is_empty();
    is_home && all_are_up && !has_plans && !is_held
}
