//! Invariant 18: no two regions hold the lease for jobs, and only a change of the primary interrupts it.

use std::collections::BTreeMap;

use super::case::Case;
use super::court::{Court, unless};
use crate::simulation::clients::seen::{Lease, News};
use crate::simulation::script::Region;

#[derive(Default)]
pub struct Leases {
    /// The lease of each region that ends last.
    longest: BTreeMap<Region, Lease>,
    last_answers: BTreeMap<Region, Lease>,
    /// When a holder was refused, with the time of its last grant.
    refusals: Vec<(u64, Lease)>,
}

impl Leases {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        for news in &case.seen.news {
            match news {
                News::Lease(lease) if lease.app == case.app && !lease.is_for_writes => {
                    self.take(*lease, court)
                }
                _ => {}
            }
        }

        // A later read shows whether the refusal had a reason.
        for (granted, refusal) in self
            .refusals
            .extract_if(.., |(_, refusal)| refusal.answered < case.seen.read_at)
        {
            let has_stayed = case.was_always(granted, |poll| poll.primary == Some(refusal.region))
                && case
                    .service
                    .switches_since(granted.saturating_sub(5_000))
                    .all(|switch| {
                        switch.to == refusal.region.name()
                            || case.file.is_observed() && switch.cause != "outside"
                    });
            let has_reason = unless(case.file.has_database(), "steps may fence the region")
                .map(|()| !has_stayed);
            court.judge("18/uninterrupted", has_reason, || {
                format!("{} stays the primary, and loses its lease", refusal.region)
            });
        }

        let Some(primary) = case.poll.primary else {
            return;
        };
        if self
            .last_answers
            .get(&primary)
            .is_some_and(|answer| answer.ends.is_none())
        {
            let limit = || {
                let time = case.time_to_log()?;
                unless(
                    case.service
                        .verdict
                        .step_progress
                        .as_ref()
                        .is_some_and(|progress| progress.is_fenced),
                    "steps have fenced the region",
                )?;
                unless(
                    case.world.restored_at.is_some() && case.poll.is_frozen,
                    "the restore may not be confirmed",
                )?;
                Ok(time + case.longest_lease().max(30_000) * 11 / 10 + 6_000)
            };
            let moves = case
                .service
                .switches
                .values()
                .filter(|switch| switch.from() != switch.to || case.file.has_database())
                .count();
            case.owe_or_show(
                court,
                "18/granted",
                (moves, case.poll.term),
                limit(),
                &["not-protected"],
                || format!("{primary} is the primary, and gets no lease"),
            );
        }
    }

    fn take(&mut self, lease: Lease, court: &mut Court) {
        let before = self.last_answers.insert(lease.region, lease);
        if lease.ends.is_none() {
            self.refusals.extend(
                before
                    .filter(|before| before.ends.is_some())
                    .map(|before| (before.asked, lease)),
            );
            return;
        }
        let rival = self
            .longest
            .values()
            .find(|other| other.region != lease.region && other.ends > Some(lease.answered));
        court.require("18/one-holder", rival.is_none(), || {
            format!("{lease:?} overlaps {rival:?}")
        });
        if self
            .longest
            .get(&lease.region)
            .is_none_or(|longest| longest.ends < lease.ends)
        {
            self.longest.insert(lease.region, lease);
        }
    }
}
