//! A gate holds a failover while a table really lags, and the evidence covers what the table loses (invariants 12 and 20).

use super::case::{Case, Decision};
use super::court::{Court, unless};
use crate::simulation::script::{Fault, Region};

/// A sample without news is logged every 5 s.
const SAMPLE_AGE: u64 = 7_000;

pub fn judge(case: &Case<'_>, decision: &Decision<'_>, court: &mut Court) {
    if decision.cause != "failover" || !case.file.has("table") || case.file.has("steps") {
        return;
    }
    let summary = &decision.switch.summary;
    let from = Region::named(decision.switch.from());

    // The application writes until it dies, or its table does.
    let alive =
        case.deployment.history.iter().rposition(|(at, health)| {
            *at <= decision.at && !health.dead.contains(case.file.of(from))
        });
    let death = alive
        .and_then(|place| case.deployment.history.get(place + 1))
        .map(|(at, _)| *at);
    // A region can be down while some of its servers write. The bound covers only the time before the outage.
    let mut polls = case.service.polls.iter();
    let last_not_down =
        polls.rfind(|poll| poll.asked < decision.at && !poll.down.meets(from.servers()));
    let last_attempt = death
        .into_iter()
        .chain(last_not_down.map(|poll| poll.asked))
        .fold(decision.at, u64::min);
    let faults = &case.world.faults;
    let last_write = faults.last_without(last_attempt, |fault| *fault == Fault::TableDown(from));
    let lost = last_write.saturating_sub(case.world.replicated_until(from, decision.at));

    let is_clear = case.has_right_clocks().and(case.has_same_file(decision.at));
    let evidence = case.service.evidence.get(&decision.switch.epoch);
    if let Some(stated) = evidence.and_then(|evidence| evidence.lost_writes.as_ref()?.bound_ms) {
        court.judge("20/table-loss", is_clear.map(|()| stated >= lost), || {
            format!("{lost} ms are lost, and the evidence says {stated}: {summary}")
        });
    }
    if let Some(limit) = case.file.settings.time("max_replication_lag") {
        let is_strict = unless(
            ["max_gate_hold", "gate_unknown", "active"]
                .iter()
                .any(|key| case.file.has(key)),
            "the policy lets it through",
        );
        court.judge(
            "12/gate",
            is_clear.and(is_strict).map(|()| lost <= limit + SAMPLE_AGE),
            || format!("the replica lacks {lost} ms: {summary}"),
        );
    }
}
