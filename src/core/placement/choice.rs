//! Which targets serve. The fit ones do. Where those are too few, the next best fill in, and never a dead one.

use std::cmp::Reverse;

use crate::placement::target::{Health, Server, Target};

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
    let whole = || all.iter().filter(|it| it.is_fit() && it.is_serving);
    let surely = whole().filter(|it| it.health == Health::Up).count();
    let perhaps = whole().count();
    let fills_in = move |it: &Target| {
        let others = if it.is_serving { surely } else { perhaps };
        it.health == Health::Short && !it.is_drained() && others < least
    };
    all.iter().filter(move |it| it.is_fit() || fills_in(it))
}

/// The servers that one record should have.
pub(super) fn servers(all: &[Server], demand: Demand) -> Vec<&Server> {
    let fit = all.iter().filter(|it| it.target.is_fit());
    let (mut chosen, waiting): (Vec<_>, Vec<_>) =
        fit.partition(|it| it.target.is_serving || it.is_steady && it.is_clean);

    let serving = || all.iter().filter(|it| it.target.is_serving);
    let has_gap =
        serving().any(|it| it.target.health == Health::Down) || serving().next().is_none();
    if has_gap && chosen.len() < demand.least {
        chosen.extend(waiting);
    }

    // It takes more to send a degraded server away than to keep it away, so servers that are equally bad do not take turns.
    let others = chosen.len();
    let clean = chosen.iter().filter(|it| it.is_clean).count();
    let is_needed = |it: &&Server| {
        if it.target.is_serving {
            clean < demand.enough
        } else {
            others < demand.enough && it.is_steady || others == 0 && has_gap
        }
    };
    let degraded = all
        .iter()
        .filter(|it| it.target.health == Health::Degraded && !it.target.is_drained());
    chosen.extend(degraded.filter(is_needed));

    let lacking = demand.least.saturating_sub(chosen.len());
    let may_return = demand.is_last_resort && chosen.is_empty();
    chosen.extend(drained_reserve(all, may_return).into_iter().take(lacking));
    chosen
}

/// The drained servers that could fill in. People may be at work on those that left long ago, so they come last.
fn drained_reserve(all: &[Server], may_return: bool) -> Vec<&Server> {
    let can_serve = |it: &Target| match it.health {
        Health::Down => false,
        Health::Undecided => it.is_serving,
        Health::Up | Health::Short | Health::Degraded => it.is_serving || may_return,
    };
    let mut reserve: Vec<_> = all
        .iter()
        .filter(|it| it.target.is_drained() && can_serve(&it.target))
        .collect();
    reserve.sort_by_key(|it| Reverse((it.target.is_serving, it.target.drained_at)));
    reserve
}
