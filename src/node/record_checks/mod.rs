//! Checks again and again whether this node could write each record. Readiness and the leader's handover rest on the results.
//!
//! Each provider has one check under way at most, so a provider that hangs delays no other. `book` says what is due, and what the
//! results mean.

mod book;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

use self::book::{Book, Calls, Pace, Target};
use super::Node;
use super::handover::Unwritable;
use quorate_core::ProviderName;
use quorate_inspect::write_check::WriteFailure;

/// How often a record or table is checked.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// How often it is checked while the node cannot write there.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often the node looks which checks are due.
pub(super) const CHECK_PAUSE: Duration = Duration::from_secs(1);

type Results = Vec<(Target, Result<(), WriteFailure>)>;

impl Node {
    /// Never returns.
    pub(super) async fn check_records(self: Arc<Self>) {
        let mut book = Book::default();
        let mut busy: BTreeSet<ProviderName> = BTreeSet::new();
        let mut checks: JoinSet<(ProviderName, Results)> = JoinSet::new();
        let mut handover = JoinSet::new();
        let mut ticks = interval(CHECK_PAUSE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Failures wait here while a handover is tried. If they were dropped, one record's attempts could hide another for good.
        let mut failed: Vec<Unwritable> = vec![];
        loop {
            tokio::select! {
                biased;
                Some(done) = checks.join_next() => {
                    let (provider, results) = done.expect("a check does not panic");
                    busy.remove(&provider);
                    failed.extend(note_results(&mut book, results));
                }
                _ = ticks.tick() => {
                    self.raft.with_state(|state| book.follow(state, |provider| self.pace(provider, state.voters().len())));
                    self.update_write_checks(|all| book.doubt(&std::mem::take(&mut all.doubted)));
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
            if !is_leader {
                failed.clear();
            } else if !failed.is_empty() && handover.is_empty() {
                let records = std::mem::take(&mut failed);
                handover.spawn(self.clone().hand_over_for_records(records));
            }
        }
    }

    fn pace(&self, provider: &ProviderName, nodes: usize) -> Pace {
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
            grants_whole_zones: inspector.is_some_and(|it| it.grants_whole_zones()),
            calls,
        }
    }

    /// Checks one record after the other, until the time for the next look has come.
    async fn check_some(
        self: Arc<Self>,
        provider: ProviderName,
        due: Vec<Target>,
    ) -> (ProviderName, Results) {
        let began = Instant::now();
        let budget = self
            .inspect_context
            .providers
            .budget(&provider)
            .unwrap_or_default();
        let mut results = vec![];
        for target in due {
            let payment = budget.begin_check();
            let result = self
                .inspect_context
                .check_write(&target.service, &target.record, &target.standbys)
                .await;
            payment.settle(self.raft.status().members.len());
            results.push((target, result));
            if began.elapsed() > CHECK_PAUSE {
                break;
            }
        }
        (provider, results)
    }
}

/// Returns the records that ask for a handover, the most urgent first.
fn note_results(book: &mut Book, results: Results) -> Vec<Unwritable> {
    let mut certain = vec![];
    for (target, result) in results {
        let had_failed = book.has_failed(&target.record);
        match &result {
            Err(failure) if !had_failed => warn!("this node cannot write {}", failure.text),
            Ok(()) if had_failed => info!("this node can write {} again", target.record),
            _ => {}
        }
        book.note(&target, result.clone());

        // A single failure may be a lost packet, unless the leader noticed it too.
        if let Err(failure) = result
            && (had_failed || target.stalled.is_some())
        {
            certain.push((target, failure.text));
        }
    }
    certain.sort_by_key(|(target, _)| Reverse(target.rank));
    let unwritable = |(target, error): (Target, String)| Unwritable {
        service: target.service,
        record: target.record,
        error,
    };
    certain.into_iter().map(unwritable).collect()
}
