//! Invariant 4: a site that is blind, silent or expired never counts as down.

use quorate::{core::Opinion, raft::simulated::AppliedEntry};

use super::{CheckResult, Invariant, View, automatic, last_reports::LastReports};

/// The longest time in ms after which a vote of a blind or dead site may still count: the site needs some time to notice
/// that it is blind, and its last report some time to expire.
const GRACE: u64 = 7_000;

#[derive(Default)]
pub struct Blindness(LastReports);

impl Invariant for Blindness {
    fn number(&self) -> u8 {
        4
    }

    fn on_applied(&mut self, view: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        self.0.record(view, entry);
        let Some((intent, epoch)) = automatic(entry) else {
            return Ok(());
        };
        let Some(open) = view.state().services()[&intent.service].open() else {
            return Ok(());
        };
        let votes = open
            .evidence
            .regions
            .values()
            .flat_map(|evidence| &evidence.votes);
        for vote in votes.filter(|vote| vote.opinion == Opinion::Down) {
            if !self.0.is_fresh(view, entry, vote.node) {
                return Err(format!(
                    "epoch {epoch} counts a vote of node {}, whose last report has expired",
                    vote.node
                ));
            }
            let silent = view
                .truth
                .silent_for(vote.node)
                .saturating_sub(view.now - view.stamped(entry));
            if silent > GRACE {
                return Err(format!(
                    "epoch {epoch} counts a vote of node {}, blind or dead for {silent} ms",
                    vote.node
                ));
            }
        }
        Ok(())
    }
}
