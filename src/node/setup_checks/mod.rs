//! Checks the set-up of each service when its file changes, and then every hour. Readiness rests on the results.
//!
//! `book` says what is due, and what the node reports.

mod book;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

pub(super) use self::book::Book;
use super::Node;
use quorate_rules::{ServiceName, ServiceState, SetupFinding, Verdict};
use quorate_setup_checks::{Checked, Request};
use quorate_telling::ClusterState;

/// How often the node looks which checks are due. A new service is not protected before its first one.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// How many services are checked at a time.
const SERVICES_AT_ONCE: usize = 16;
/// How long the checks of one service may take.
const TIME_LIMIT: Duration = Duration::from_secs(20);

impl Node {
    /// Never returns.
    pub(super) async fn check_setups(self: Arc<Self>) {
        let mut running = FuturesUnordered::new();
        let mut ticks = interval(LOOK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_useful = false;
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => is_useful = self.follow_setups(),
                Some(_) = running.next() => {}
            }
            while is_useful
                && running.len() < SERVICES_AT_ONCE
                && let Some(service) = self.setup_book().begin_next(Instant::now())
            {
                running.push(self.check_setup(service, false));
            }
        }
    }

    /// Takes the newest files, and passes the results on. Returns whether a check would count now.
    fn follow_setups(&self) -> bool {
        let services = self.raft.with_state(|state| {
            let can_report = state.version().number.checks_setups();
            can_report.then(|| state.services().clone())
        });
        let Some(services) = services else {
            return false;
        };
        let leader = self.local_leader.borrow().clone();
        let logged = self.raft.with_machine(ClusterState::leader_findings);
        let mut book = self.setup_book();
        book.follow(services, Instant::now());
        if let Some((round, refused)) = logged {
            book.repeat_refused(round, refused);
        }
        if let Some(leader) = leader
            && let Some(refused) = leader.refused_services()
        {
            book.note_refused(leader.term(), refused);
        }
        let news = book.take_news();
        drop(book);

        let mut tracker = self.prober.tracker();
        if let Some(report) = news {
            tracker.set_setup_report(report);
        }
        !tracker.is_blind()
    }

    /// The checks of a drill. They count like the regular ones, so that a mend shows at once.
    pub(super) async fn check_setup_now(&self, name: &ServiceName) -> Option<Vec<SetupFinding>> {
        let service = self
            .raft
            .with_state(|state| state.services().get(name).cloned())?;
        let leader = self.local_leader.borrow().clone();
        let (mut checked, refusal) = tokio::join!(self.check_setup(service, true), async {
            let edits = timeout(TIME_LIMIT, leader.as_ref()?.check_write_now(name));
            edits.await.ok()?
        });
        checked.findings.extend(refusal);
        Some(checked.findings)
    }

    async fn check_setup(&self, service: ServiceState, is_fresh: bool) -> Checked {
        let regions = service.config().regions.iter().map(|region| &region.name);
        let dead = regions.filter(|region| service.verdict(region) == Verdict::Down);
        let dead: BTreeSet<_> = dead.cloned().collect();
        let began = Instant::now();
        let mut checked = self
            .setup_checker
            .check(Request {
                service: service.config(),
                dead: &dead,
                is_fresh,
                time_limit: TIME_LIMIT,
            })
            .await;
        // Before that, the records have no fence.
        checked.is_partial |= service.primary().is_none();
        self.setup_book()
            .note(&service, began, &checked, Instant::now());
        checked
    }

    fn setup_book(&self) -> MutexGuard<'_, Book> {
        self.setup_book
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
