//! Which targets serve. The fit ones do. Where those are too few, the next best fill in, and never a dead one.

use std::cmp::Reverse;

use crate::placement::target::{Server, Target, TargetHealth};

/// How many servers a region should have in each record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Demand {
    /// With fewer, no wait keeps a server out, and no drain takes one out.
    pub least: usize,
    /// With fewer, no degraded server stays out.
    pub enough: usize,
    /// Whether a drained server may return if no other is left, because no other region could take over.
    pub is_last_resort: bool,
}

/// The regions that should be active together. `least` is the policy's `min_active`.
///
/// A region's waits, its gates and `min_active` itself are rules, so that people can see them hold a switch.
pub(super) fn regions(all: &[Target], least: usize) -> impl Iterator<Item = &Target> {
    let fit_and_serving = || {
        all.iter()
            .filter(|region| region.is_fit() && region.is_serving)
    };
    let perhaps_up = fit_and_serving().count();
    let surely_up = fit_and_serving()
        .filter(|region| region.health == TargetHealth::Up)
        .count();

    // A region with too few servers fills in while the others are too few.
    // An undecided region makes it neither leave nor join.
    let fills_in = move |region: &Target| {
        let others = if region.is_serving {
            surely_up
        } else {
            perhaps_up
        };
        region.health == TargetHealth::Short && !region.is_drained() && others < least
    };
    all.iter()
        .filter(move |region| region.is_fit() || fills_in(region))
}

/// The servers that one record should have.
pub(super) fn servers(all: &[Server], demand: Demand) -> Vec<&Server> {
    // A fit server stays. It joins only when it has been up and clean for a while.
    let fit = all.iter().filter(|server| server.target.is_fit());
    let (mut chosen, waiting): (Vec<_>, Vec<_>) =
        fit.partition(|server| server.target.is_serving || (server.is_steady && server.is_clean));

    // That wait must not leave the record short when a server dies.
    let needs_replacement = needs_replacement(all);
    if needs_replacement && chosen.len() < demand.least {
        chosen.extend(waiting);
    }

    let degraded = degraded_reserve(all, &chosen, demand, needs_replacement);
    chosen.extend(degraded);

    let lacking = demand.least.saturating_sub(chosen.len());
    let may_return = demand.is_last_resort && chosen.is_empty();
    chosen.extend(drained_reserve(all, may_return).into_iter().take(lacking));
    chosen
}

/// Whether the record has a dead server, or none yet.
fn needs_replacement(all: &[Server]) -> bool {
    let serving = || all.iter().filter(|server| server.target.is_serving);
    serving().any(|server| server.target.health == TargetHealth::Down) || serving().next().is_none()
}

/// The degraded servers that the record needs beside the chosen ones.
///
/// One leaves only if enough clean servers remain, and returns only if the record is short.
/// With one threshold for both, equally bad servers would take turns.
fn degraded_reserve<'s>(
    all: &'s [Server],
    chosen: &[&Server],
    demand: Demand,
    needs_replacement: bool,
) -> Vec<&'s Server> {
    let clean = chosen.iter().filter(|server| server.is_clean).count();
    let lacks_clean_servers = clean < demand.enough;
    let is_short = chosen.len() < demand.enough;
    let has_nothing_else = chosen.is_empty() && needs_replacement;

    let is_needed = |server: &Server| {
        if server.target.is_serving {
            lacks_clean_servers
        } else {
            (is_short && server.is_steady) || has_nothing_else
        }
    };
    all.iter()
        .filter(|server| {
            server.target.health == TargetHealth::Degraded && !server.target.is_drained()
        })
        .filter(|server| is_needed(server))
        .collect()
}

/// The drained servers that could fill in. People may be at work on those that left long ago, so they come last.
fn drained_reserve(all: &[Server], may_return: bool) -> Vec<&Server> {
    let can_serve = |target: &Target| match target.health {
        TargetHealth::Down => false,
        TargetHealth::Undecided => target.is_serving,
        TargetHealth::Up | TargetHealth::Short | TargetHealth::Degraded => {
            target.is_serving || may_return
        }
    };
    let mut reserve: Vec<_> = all
        .iter()
        .filter(|server| server.target.is_drained() && can_serve(&server.target))
        .collect();
    reserve.sort_by_key(|server| Reverse((server.target.is_serving, server.target.drained_at)));
    reserve
}
