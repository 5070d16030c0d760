//! Takes the timing of reports into the book.

use std::collections::BTreeSet;

use crate::health::report::Report;
use crate::health::timing::{ReportedStreak, StreakEnd};
use crate::incident::book::Incidents;
use crate::incident::spans::Spans;
use crate::incident::witnesses::{Streak, Tested, Witness};
use crate::model::names::{NodeId, ServiceName};
use crate::state::State;

/// A node's own network may fail this long before its controls show that, in ms.
const BLINDNESS_DELAY: u64 = 5_000;
/// For how long before the horizon a node's sight is kept, in ms. Slow probes date an outage far back.
const SIGHT_MEMORY: u64 = 3_600_000;

impl State {
    /// Notes an accepted report, and adds the services of its streaks to `named`.
    pub(super) fn note_timing<'s>(
        &'s self,
        book: &mut Incidents,
        report: &Report,
        received: u64,
        named: &mut BTreeSet<&'s ServiceName>,
    ) {
        let node = report.node;
        let process = report.timing.as_ref().map(|timing| timing.process);
        let has_restarted =
            |known: &Witness| report.base.is_none() && Some(known.process) != process;
        if book.witnesses.get(&node).is_some_and(has_restarted) {
            book.end_sight(node);
        }

        if let Some((timing, site)) = report.timing.as_ref().zip(self.voters.get(&node)) {
            book.horizon.get_or_insert_default();
            let witness = book.witnesses.entry(node).or_insert_with(|| Witness {
                site: site.clone(),
                process: timing.process,
                joined: received,
                heard: received,
                is_seeing: false,
                sight: Spans::default(),
            });
            witness.process = timing.process;
            witness.is_seeing = timing.seeing_for.is_some();
            witness.heard = received;
            let since = received.saturating_sub(timing.seeing_for.unwrap_or_default());
            witness.sight.insert(since.max(witness.joined)..received);
            for streak in &timing.streaks {
                named.extend(self.note_streak(book, node, streak));
            }
        } else if let Some(witness) = book.witnesses.get_mut(&node) {
            if witness.is_seeing {
                witness.sight.insert(witness.heard..received);
            }
            witness.heard = received;
        }
    }

    /// Returns its service, if that still has the probe.
    fn note_streak(
        &self,
        book: &mut Incidents,
        node: NodeId,
        streak: &ReportedStreak,
    ) -> Option<&ServiceName> {
        let witness = book.witnesses.get(&node)?;
        let endpoint = self.endpoints.get(&streak.endpoint)?;
        let region = self
            .services
            .get(&endpoint.service)?
            .config()
            .region(&endpoint.region)?;
        let tested = match region.address_of(&endpoint.probe) {
            _ if endpoint.probe.is_of_database() => Tested::Database,
            Some(address) if region.tested_addresses().contains(&address) => {
                Tested::Server(address)
            }
            _ => Tested::Region,
        };

        let track = book.tracks.get_mut(&endpoint.service)?;
        let ledger = track.ledgers.entry(region.name.clone()).or_default();
        let was_going_blind = !ledger.has_dead()
            && matches!(streak.end, Some((StreakEnd::SightLost, ago)) if streak.began_ago.saturating_sub(ago) < BLINDNESS_DELAY);
        ledger.note(Streak {
            node,
            process: witness.process,
            endpoint: streak.endpoint,
            number: streak.number,
            tested,
            counts: endpoint.counts_at(&witness.site) && !was_going_blind,
            began: witness.heard.saturating_sub(streak.began_ago),
            reported: witness.heard,
            end: streak
                .end
                .map(|(how, ago)| (how, witness.heard.saturating_sub(ago))),
            reason: ledger.shared_reason(&streak.reason),
        });
        Some(&endpoint.service)
    }

    /// Forgets what no count needs any more.
    pub(super) fn sweep_witnesses(&self, book: &mut Incidents) {
        let Some(horizon) = &mut book.horizon else {
            return;
        };
        horizon.advance(&book.clock, self.log_time);
        let oldest = horizon.elapsed.saturating_sub(SIGHT_MEMORY);

        let removed: Vec<_> = book
            .witnesses
            .keys()
            .copied()
            .filter(|node| !self.voters.contains_key(node))
            .collect();
        for node in removed {
            book.end_sight(node);
        }
        book.witnesses.retain(|node, witness| {
            witness.sight.forget_before(oldest);
            self.voters.contains_key(node) || witness.heard >= oldest
        });
    }
}

impl Incidents {
    /// The node's process has said its last word.
    fn end_sight(&mut self, node: NodeId) {
        let Some(witness) = self.witnesses.get_mut(&node) else {
            return;
        };
        witness.is_seeing = false;
        let ledgers = self
            .tracks
            .values_mut()
            .flat_map(|track| track.ledgers.values_mut());
        for streak in ledgers
            .flat_map(|ledger| &mut ledger.streaks)
            .filter(|streak| streak.node == node)
        {
            streak
                .end
                .get_or_insert((StreakEnd::SightLost, witness.heard));
        }
    }
}
