//! What a decision may do to the addresses of a record, and what they must be in the end. No rule of the product is asked.

use std::collections::{BTreeMap, BTreeSet};

use quorate::rules::Cause;

use super::Shape;

/// The number of a region, and that of one of its addresses.
pub type Server = (u8, u8);
/// The values of a record.
pub type Answer = BTreeSet<Server>;

/// What is really the case.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub dead: BTreeSet<Server>,
    /// The regions that were wholly dead since the last wait, so for less than `steady`.
    pub unsteady: BTreeSet<u8>,
    /// The drained regions, and whether the next wait ends the drain.
    pub drains: BTreeMap<u8, bool>,
    pub is_frozen: bool,
}

/// A decision that the log accepted.
pub struct Decision<'a> {
    pub cause: &'a Cause,
    /// What the decision before asked for.
    pub before: &'a Answer,
    pub after: &'a Answer,
    /// What each provider holds.
    pub held: Vec<&'a Answer>,
}

impl Decision<'_> {
    /// Whether it calls off the decision before, which then says nothing about where traffic is.
    fn is_way_back(&self) -> bool {
        matches!(self.cause, Cause::Withdraw | Cause::Abort { .. })
    }

    /// The servers that get traffic only because of it.
    fn added(&self) -> Answer {
        let is_new = |server: &Server| !self.held.iter().any(|held| held.contains(server));
        self.after
            .difference(self.before)
            .copied()
            .filter(is_new)
            .collect()
    }

    /// The servers that lose traffic only because of it.
    fn removed(&self) -> Answer {
        let is_held = |server: &Server| self.held.iter().any(|held| held.contains(server));
        self.before
            .difference(self.after)
            .copied()
            .filter(is_held)
            .collect()
    }
}

fn regions(answer: &Answer) -> BTreeSet<u8> {
    answer.iter().map(|(region, _)| *region).collect()
}

fn part(answer: &Answer, region: u8) -> Answer {
    answer
        .iter()
        .copied()
        .filter(|server| server.0 == region)
        .collect()
}

fn forbid(is_so: bool, violation: &'static str) -> Result<(), &'static str> {
    if is_so { Err(violation) } else { Ok(()) }
}

impl Shape {
    pub fn all_servers(&self) -> Answer {
        let of_region =
            |(region, count): (u8, &u8)| (0..*count).map(move |server| (region, server));
        (0..).zip(self.servers).flat_map(of_region).collect()
    }
}

pub struct Judge<'a> {
    pub shape: Shape,
    pub facts: &'a Facts,
}

impl Judge<'_> {
    fn live(&self) -> Answer {
        &self.shape.all_servers() - &self.facts.dead
    }

    pub fn is_dead(&self, region: u8) -> bool {
        part(&self.live(), region).is_empty()
    }

    fn is_whole(&self, region: u8) -> bool {
        part(&self.facts.dead, region).is_empty()
    }

    fn is_drained(&self, region: u8) -> bool {
        self.facts.drains.contains_key(&region)
    }

    fn has_live(&self, answer: &Answer) -> bool {
        !answer.is_subset(&self.facts.dead)
    }

    fn has_dead(&self, answer: &Answer) -> bool {
        !answer.is_disjoint(&self.facts.dead)
    }

    /// The regions against which nothing speaks.
    fn fit_regions(&self) -> BTreeSet<u8> {
        let mut fit = regions(&self.live());
        fit.retain(|region| self.is_whole(*region) && !self.is_drained(*region));
        fit
    }

    pub fn check_decision(&self, decision: &Decision<'_>) -> Result<(), &'static str> {
        let Decision { cause, after, .. } = decision;
        forbid(after.is_empty(), "5: the record is empty")?;
        forbid(
            !after.is_subset(&self.shape.all_servers()),
            "5: a value belongs to no region",
        )?;

        let is_asked_for = matches!(cause, Cause::Manual { .. }) || decision.is_way_back();
        forbid(
            self.facts.is_frozen && !is_asked_for,
            "14: it is decided during a freeze",
        )?;
        // A way back may lead from one dead region to another.
        let is_hopeless =
            decision.is_way_back() && !decision.held.iter().any(|held| self.has_live(held));
        forbid(
            self.has_dead(&decision.added()) && !is_hopeless,
            "15: a dead server gets traffic",
        )?;
        for held in &decision.held {
            forbid(
                self.has_live(held) && !self.has_live(after),
                "15: the last live server loses its traffic",
            )?;
        }

        self.check_arrivals(decision)?;
        self.check_departures(decision)
    }

    fn check_arrivals(&self, decision: &Decision<'_>) -> Result<(), &'static str> {
        let is_failover = *decision.cause == Cause::Failover;
        for region in &regions(&decision.added()) - &regions(decision.before) {
            let is_last_resort = is_failover && self.fit_regions().is_subset(&self.facts.unsteady);
            let is_overridden =
                matches!(decision.cause, Cause::Manual { overrides, .. } if !overrides.is_empty());
            forbid(
                self.is_drained(region) && !is_last_resort && !is_overridden,
                "15: a drained region gets traffic",
            )?;

            // Users who have no working region need not wait, and neither does a person.
            let has_working_region = regions(decision.before)
                .iter()
                .any(|region| self.is_whole(*region));
            let is_optional = matches!(
                decision.cause,
                Cause::Join { .. } | Cause::Failback | Cause::Failover
            ) && has_working_region;
            forbid(
                is_optional && self.facts.unsteady.contains(&region),
                "11: a region returns before it is steady",
            )?;
        }
        Ok(())
    }

    fn check_departures(&self, decision: &Decision<'_>) -> Result<(), &'static str> {
        let staying = regions(decision.after);
        let removed = decision.removed();
        for region in regions(&removed) {
            if staying.contains(&region) {
                forbid(
                    self.has_live(&part(&removed, region)),
                    "3: a live address is dropped",
                )?;
                continue;
            }
            let needs_reason = self.shape.min_active.is_some()
                || matches!(decision.cause, Cause::Failover | Cause::Drain { .. });
            forbid(
                needs_reason && !self.shape.has_rollout && self.fit_regions().contains(&region),
                "3: a region leaves that is neither down nor drained",
            )?;
        }
        forbid(
            staying.len() < self.shape.min_active.unwrap_or(1),
            "5: fewer regions than `min_active` stay",
        )
    }

    /// Nothing is due any more, and all providers hold `answer`. The region `primary` has the lease.
    pub fn check_rest(&self, answer: &Answer, primary: u8) -> Result<(), &'static str> {
        let active = regions(answer);
        forbid(
            !active.contains(&primary),
            "18: the lease is in a region without traffic",
        )?;
        if self.facts.is_frozen {
            return Ok(());
        }

        // What needs no wait.
        let fit = &self.fit_regions() - &self.facts.unsteady;
        let can_serve = !regions(&self.live()).is_subset(&self.facts.unsteady);
        forbid(
            can_serve && !self.has_live(answer),
            "12: all traffic stays on dead servers",
        )?;
        forbid(
            can_serve && self.is_dead(primary),
            "18: a dead region keeps the lease",
        )?;
        forbid(
            !fit.is_empty() && self.is_drained(primary),
            "18: a drained region keeps the lease",
        )?;

        let least = self.shape.min_active.unwrap_or(1);
        for region in active.iter().copied() {
            let served = part(answer, region);
            let live = part(&self.live(), region);
            let can_leave = fit.len() >= least;
            let can_shrink = !live.is_empty();
            forbid(
                self.has_dead(&served) && (can_leave || can_shrink),
                "12: a dead server keeps its traffic",
            )?;
            forbid(
                live.is_empty() && can_serve && active.len() > least,
                "12: a dead region stays above `min_active`",
            )?;
            forbid(
                self.is_drained(region) && can_leave,
                "15: a drained region keeps its traffic",
            )?;
            forbid(
                fit.contains(&region) && served != live,
                "16: a live address stays out",
            )?;
        }
        forbid(
            self.shape.min_active.is_some() && !fit.is_subset(&active),
            "16: a live region stays out",
        )
    }
}
