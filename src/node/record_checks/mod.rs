//! Checks again and again whether this node could write each record. Readiness and the leader's handover rest on the results.
//!
//! Each provider has one check under way at most, so a provider that hangs delays no other. `book` says what is due, and what the
//! results mean.

mod book;
mod entry;
mod failure;
mod job;
#[cfg(test)]
mod tests;
mod zone;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

use self::book::Book;
use self::job::{Calls, Job, Pace, Reason};
use super::Node;
use quorate_inspect::write_check::{Cause, WriteFailure};
use quorate_providers::budget::{CheckPrice, Schedule};
use quorate_providers::inspect::Inspector;
use quorate_rules::{ProviderName, Record};
use quorate_telling::ClusterState;

/// How often a zone, a table or an action is checked.
pub(super) const CHECK_INTERVAL: Duration = Schedule::READ_EVERY;
/// How soon a check that has failed is repeated.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often the node looks which checks are due.
pub(super) const CHECK_PAUSE: Duration = Duration::from_secs(1);

type Results = Vec<(Job, Result<(), WriteFailure>)>;

impl Node {
    /// Never returns.
    pub(super) async fn check_records(self: Arc<Self>) {
        let mut book = Book::default();
        let mut busy: BTreeSet<ProviderName> = BTreeSet::new();
        let mut checks: JoinSet<(ProviderName, Results)> = JoinSet::new();
        let mut handover = JoinSet::new();
        let mut ticks = interval(CHECK_PAUSE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next_handover = Instant::now();
        loop {
            tokio::select! {
                biased;
                Some(done) = checks.join_next() => {
                    let (provider, results) = done.expect("a check does not panic");
                    busy.remove(&provider);
                    if results.iter().any(|(_, result)| result.is_err()) {
                        next_handover = Instant::now();
                        self.refusals.notify_one();
                    }
                    note_results(&mut book, results);
                }
                _ = ticks.tick() => {
                    let state = self.raft.with_machine(ClusterState::clone);
                    book.follow(&state, |record| self.pace(record, state.voters().len()));
                    self.update_write_checks(|all| book.compare(&std::mem::take(&mut all.inspected)));
                    for (provider, due) in book.due() {
                        if busy.insert(provider.clone()) {
                            checks.spawn(self.clone().check_some(provider, due));
                        }
                    }
                }
            }

            self.prober.tracker().set_record_checks(book.summary());
            self.update_write_checks(|all| all.zones = book.zones());

            while handover.try_join_next().is_some() {}
            let is_leader = self.raft.leadership().borrow().is_leader;
            if is_leader && handover.is_empty() && next_handover <= Instant::now() {
                next_handover = Instant::now() + RECHECK_INTERVAL;
                let records = book.unwritable();
                if !records.is_empty() {
                    handover.spawn(self.clone().hand_over_for_records(records));
                }
            }
        }
    }

    fn pace(&self, record: &Record, nodes: usize) -> Pace {
        let provider = &record.provider;
        let inspector = self.inspect_context.providers.get(provider);
        let budget = self
            .inspect_context
            .providers
            .budget(provider)
            .unwrap_or_default();
        let calls = if budget.pause_left() > RECHECK_INTERVAL {
            Calls::Paused
        } else if budget.allows_check(false) {
            Calls::All
        } else if budget.allows_check(true) {
            Calls::OnlyUrgent
        } else {
            Calls::None
        };
        Pace {
            longest_pause: budget.longest_check_pause(nodes),
            check_every: inspector
                .as_ref()
                .map_or(Schedule::CHECK_EVERY, Inspector::check_every),
            reloads: inspector.as_ref().map_or(0, Inspector::reloads),
            price: inspector.map_or(CheckPrice::ONLY_A_READ, |it| it.check_price(record)),
            calls,
        }
    }

    /// Checks one record after the other, until the time for the next look has come.
    async fn check_some(
        self: Arc<Self>,
        provider: ProviderName,
        due: Vec<Job>,
    ) -> (ProviderName, Results) {
        let began = Instant::now();
        let budget = self
            .inspect_context
            .providers
            .budget(&provider)
            .unwrap_or_default();
        let mut results = vec![];
        for job in due {
            if is_pointless(&job, &results) {
                continue;
            }
            let (context, target) = (&self.inspect_context, &job.target);
            let payment = budget.begin_check();
            let result = if job.reason == Reason::Read {
                context.check_read(&target.service, &target.record).await
            } else {
                context
                    .check_write(&target.service, &target.record, &target.standbys)
                    .await
            };
            payment.settle(self.raft.status().members.len());
            results.push((job, result));
            if began.elapsed() > CHECK_PAUSE {
                break;
            }
        }
        (provider, results)
    }
}

/// Whether the job's zone has just failed as a whole.
fn is_pointless(job: &Job, results: &Results) -> bool {
    results.iter().any(|(done, result)| {
        done.target.record.zone == job.target.record.zone
            && result.as_ref().is_err_and(|it| it.cause != Cause::Record)
    })
}

fn note_results(book: &mut Book, results: Results) {
    for (job, result) in results {
        let record = &job.target.record;
        match (&result, book.has_failed(record)) {
            (Err(failure), false) => warn!("this node cannot write {record}: {}", failure.why),
            (Ok(()), true) => info!("this node can write {record} again"),
            _ => {}
        }
        book.note(&job, result);
    }
}
