//! Takes the timing of reports into the ledgers.

use std::collections::BTreeSet;

use crate::health::electorate::Electorate;
use crate::health::observed::EndpointState;
use crate::health::outages::book::Outages;
use crate::health::outages::spans::Spans;
use crate::health::outages::witnesses::{Streak, Tested, Witness};
use crate::model::names::{NodeId, ServiceName};
use crate::model::service::Service;
use crate::model::version::Version;
use crate::reports::node::Report;
use crate::reports::timing::{ReportedStreak, StreakEnd};
use crate::service::map::Services;

/// A node's own network may fail this long before its controls show that, in ms.
const BLINDNESS_DELAY: u64 = 5_000;

/// For how long before the horizon a node's sight is kept, in ms. Slow probes date an outage far back.
const SIGHT_MEMORY: u64 = 3_600_000;

impl Outages {
    /// Takes a report, and adds the services that need a new count to `named`.
    pub(crate) fn note_report(
        &mut self,
        report: &Report,
        electorate: Electorate<'_>,
        services: &Services,
        version: Version,
        named: &mut BTreeSet<ServiceName>,
    ) {
        if !electorate.has_accepted(report) {
            return;
        }
        if version.dates_outages() {
            self.note_timing(report, electorate, services, named);
        }
        for endpoint in report
            .runs
            .iter()
            .filter_map(|run| electorate.endpoints.get(&run.endpoint))
        {
            // Once nodes date their failures, the counts follow from streaks and verdicts. Most runs bring neither.
            let has_new_verdict = || {
                services
                    .get(&endpoint.service)
                    .is_some_and(|service| service.has_verdict_of(electorate.now))
            };
            if self.horizon.is_none() || has_new_verdict() {
                named.insert(endpoint.service.clone());
            }
        }
    }

    fn note_timing(
        &mut self,
        report: &Report,
        electorate: Electorate<'_>,
        services: &Services,
        named: &mut BTreeSet<ServiceName>,
    ) {
        let received = self.clock.arrival_of(report, electorate.now).elapsed;
        let node = report.node;
        let process = report.timing.as_ref().map(|timing| timing.process);
        let has_restarted =
            |known: &Witness| report.base.is_none() && Some(known.process) != process;
        if self.witnesses.get(&node).is_some_and(has_restarted) {
            self.end_sight(node);
        }

        if let Some((timing, site)) = report.timing.as_ref().zip(electorate.voters.get(&node)) {
            self.horizon.get_or_insert_default();
            let witness = self.witnesses.entry(node).or_insert_with(|| Witness {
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
                if let Some(endpoint) = electorate.endpoints.get(&streak.endpoint)
                    && let Some(service) = services.get(&endpoint.service)
                    && self
                        .note_streak(node, streak, endpoint, service.config())
                        .is_some()
                {
                    named.insert(endpoint.service.clone());
                }
            }
        } else if let Some(witness) = self.witnesses.get_mut(&node) {
            if witness.is_seeing {
                witness.sight.insert(witness.heard..received);
            }
            witness.heard = received;
        }
    }

    /// `None` if the file no longer has the probe's region.
    fn note_streak(
        &mut self,
        node: NodeId,
        streak: &ReportedStreak,
        endpoint: &EndpointState,
        file: &Service,
    ) -> Option<()> {
        let witness = self.witnesses.get(&node)?;
        let (process, heard) = (witness.process, witness.heard);
        let counts_at_site = endpoint.counts_at(&witness.site);
        let region = file.region(&endpoint.region)?;
        let tested = match region.address_of(&endpoint.probe) {
            _ if endpoint.probe.is_of_database() => Tested::Database,
            Some(address) if region.tested_addresses().contains(&address) => {
                Tested::Server(address)
            }
            _ => Tested::Region,
        };

        let ledger = self
            .services
            .get_or_default(&file.name)
            .ledgers
            .entry(region.name.clone())
            .or_default();
        let was_going_blind = !ledger.has_dead()
            && matches!(streak.end, Some((StreakEnd::SightLost, ago)) if streak.began_ago.saturating_sub(ago) < BLINDNESS_DELAY);
        ledger.note(Streak {
            node,
            process,
            endpoint: streak.endpoint,
            number: streak.number,
            tested,
            counts: counts_at_site && !was_going_blind,
            began: heard.saturating_sub(streak.began_ago),
            reported: heard,
            end: streak
                .end
                .map(|(how, ago)| (how, heard.saturating_sub(ago))),
            reason: ledger.shared_reason(&streak.reason),
        });
        Some(())
    }

    /// Forgets what no count needs any more.
    pub(crate) fn sweep_witnesses(&mut self, electorate: Electorate<'_>) {
        let Some(horizon) = &mut self.horizon else {
            return;
        };
        horizon.advance(&self.clock, electorate.now);
        let oldest = horizon.elapsed.saturating_sub(SIGHT_MEMORY);

        let removed: Vec<_> = self
            .witnesses
            .keys()
            .copied()
            .filter(|node| !electorate.voters.contains_key(node))
            .collect();
        for node in removed {
            self.end_sight(node);
        }
        self.witnesses.retain(|node, witness| {
            witness.sight.forget_before(oldest);
            electorate.voters.contains_key(node) || witness.heard >= oldest
        });
    }

    /// The node's process has said its last word.
    fn end_sight(&mut self, node: NodeId) {
        let Some(witness) = self.witnesses.get_mut(&node) else {
            return;
        };
        witness.is_seeing = false;
        let ledgers = self
            .services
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
