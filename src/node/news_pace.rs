//! When the leader searches all services for news. It takes the time as data.
//!
//! Time and reports bring findings without a change of the service, so a search cannot leave any out. Instead it is rarer with more
//! services: with a thousand, once a second while things happen, and else every five. It also yields to the writes of a mass failover.

use std::time::Duration;

use tokio::time::Instant;

use super::following::steps_of_rest;
use quorate_rules::{Phase, Services};
use quorate_telling::{ClusterState, Finding, FindingKind};

/// The pause between two searches after a change, for each of [`steps_of_rest`].
const BUSY_STEP: Duration = Duration::from_millis(25);
/// The same for the longest pause.
const CALM_STEP: Duration = Duration::from_millis(125);
/// The same for the longest wait for a mass failover.
const YIELD_STEP: Duration = Duration::from_millis(100);
/// So many switches that are due or wait for their writes are a mass failover.
const MANY_WRITES: usize = 50;

#[derive(Default)]
pub(super) struct NewsPace {
    last: Option<Search>,
    /// Since when a search that is due waits for a mass failover.
    yields_since: Option<Instant>,
}

/// What a search began with.
struct Search {
    at: Instant,
    services: Services,
    last_notice: u64,
    own: Vec<(FindingKind, String)>,
}

impl NewsPace {
    /// Whether to search now. `own` is what the leader has found beside the state.
    pub(super) fn begin_search(
        &mut self,
        state: &ClusterState,
        own: &[Finding],
        now: Instant,
    ) -> bool {
        let search = Search {
            at: now,
            services: state.services().clone(),
            last_notice: state.notices().last_index(),
            own: own.iter().map(|it| (it.kind, it.subject.clone())).collect(),
        };
        let is_due = self.is_due(&search, state);
        if is_due {
            self.last = Some(search);
            self.yields_since = None;
        }
        is_due
    }

    fn is_due(&mut self, search: &Search, state: &ClusterState) -> bool {
        let steps = steps_of_rest(state);
        let Some(last) = &self.last else {
            return true;
        };
        let rested = search.at - last.at;
        if rested < BUSY_STEP * steps {
            return false;
        }

        let changed = search.services.changed_since(&last.services);
        let services = changed.iter().filter_map(|name| search.services.get(name));
        let moving = services
            .filter(|it| it.phase() == Phase::Authorised || state.planner(it).due_for().is_some());
        if moving.take(MANY_WRITES).count() == MANY_WRITES {
            let since = *self.yields_since.get_or_insert(search.at);
            return search.at - since >= YIELD_STEP * steps;
        }
        rested >= CALM_STEP * steps
            || !changed.is_empty()
            || search.last_notice != last.last_notice
            || search.own != last.own
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_telling::fixtures::{Cluster, service};

    /// The milliseconds from one search to the next, if so many services switch in between.
    fn pause(services: usize, switches: usize, switched_at: u64) -> Option<u64> {
        let names: Vec<_> = (0..services).map(|i| format!("app-{i}")).collect();
        let files: Vec<_> = names
            .iter()
            .map(|name| service(name, &["west", "east"]))
            .collect();
        let mut cluster = Cluster::serving(&files);
        let (mut pace, began) = (NewsPace::default(), Instant::now());
        assert!(pace.begin_search(&cluster.state, &[], began));

        cluster.heartbeats();
        for name in &names[..switches] {
            cluster.apply(cluster.manual(name, "east", &["candidate-up"]));
        }
        (switched_at..1_000)
            .find(|ms| pace.begin_search(&cluster.state, &[], began + Duration::from_millis(*ms)))
    }

    #[test]
    fn many_services_are_searched_less_often_while_they_are_calm_or_wait_for_writes() {
        assert_eq!(pause(5, 0, 0), Some(0));
        assert_eq!(pause(50, 0, 0), Some(250));
        assert_eq!(pause(50, 1, 0), Some(50));
        assert_eq!(pause(50, 50, 0), Some(250));
        assert_eq!(pause(50, 50, 240), Some(440));
    }
}
