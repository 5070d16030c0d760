//! The faults of a run, each with its time.

use std::ops::Range;

use crate::simulation::script::{Fault, Seat};

#[derive(Default)]
pub struct Faults {
    /// One that has no end yet lasts until `u64::MAX`.
    spells: Vec<(Fault, Range<u64>)>,
    active: Vec<Fault>,
    next_end: u64,
    now: u64,
}

impl Faults {
    /// It takes effect with the next [`Self::advance`], and so does an end.
    pub fn begin(&mut self, fault: Fault, lasts: Option<u64>) {
        self.spells.push((
            fault,
            self.now..lasts.map_or(u64::MAX, |time| self.now + time),
        ));
        self.next_end = 0;
    }

    pub fn end(&mut self, is_meant: impl Fn(&Fault) -> bool) {
        for (_, time) in self.spells.iter_mut().filter(|(fault, _)| is_meant(fault)) {
            time.end = time.end.min(self.now);
        }
        self.next_end = 0;
    }

    /// Returns whether one has begun or ended.
    pub fn advance(&mut self, now: u64) -> bool {
        self.now = now;
        if now < self.next_end {
            return false;
        }
        let lasting = self.spells.iter().filter(|(_, time)| time.end > now);
        self.next_end = lasting
            .clone()
            .map(|(_, time)| time.end)
            .min()
            .unwrap_or(u64::MAX);
        self.active = lasting.map(|(fault, _)| fault.clone()).collect();
        true
    }

    pub fn active(&self) -> &[Fault] {
        &self.active
    }

    pub fn has(&self, fault: &Fault) -> bool {
        self.active.contains(fault)
    }

    pub fn any(&self, is_meant: impl Fn(&Fault) -> bool) -> bool {
        self.active.iter().any(is_meant)
    }

    pub fn spells(&self) -> impl Iterator<Item = &(Fault, Range<u64>)> {
        self.spells.iter()
    }

    pub fn times(&self, is_meant: impl Fn(&Fault) -> bool) -> impl Iterator<Item = &Range<u64>> {
        self.spells
            .iter()
            .filter(move |(fault, _)| is_meant(fault))
            .map(|(_, time)| time)
    }

    /// The last moment until `time` without such a fault. One spell may continue another.
    pub fn last_without(&self, mut time: u64, is_meant: impl Fn(&Fault) -> bool) -> u64 {
        while let Some(spell) = self
            .times(&is_meant)
            .find(|spell| spell.start < time && time < spell.end)
        {
            time = spell.start;
        }
        time
    }

    /// Whether such a fault was active at any time since then.
    pub fn any_since(&self, then: u64, is_meant: impl Fn(&Fault) -> bool) -> bool {
        self.times(is_meant).any(|time| time.end >= then)
    }

    /// Whether one such fault was active all this time.
    pub fn lasted(&self, span: Range<u64>, is_meant: impl Fn(&Fault) -> bool) -> bool {
        self.times(is_meant)
            .any(|time| time.start <= span.start && span.end <= time.end)
    }

    /// Whether such a fault began or ended in this time.
    pub fn changed(&self, span: Range<u64>, is_meant: impl Fn(&Fault) -> bool) -> bool {
        self.times(is_meant)
            .any(|time| span.contains(&time.start) || span.contains(&time.end))
    }

    pub fn has_power(&self, seat: Seat) -> bool {
        !self.has(&Fault::PowerOff(seat)) && !self.has(&Fault::Blackout)
    }

    pub fn pauses(&self, one: Seat, other: Seat) -> bool {
        one != other && (self.has(&Fault::Pause(one)) || self.has(&Fault::Pause(other)))
    }

    /// Whether both run, and messages pass in both directions.
    pub fn links(&self, one: Seat, other: Seat) -> bool {
        self.connects(one, other) && self.connects(other, one)
    }

    /// Whether one can call the other and gets answers. Its own closed port does not hinder that.
    pub fn connects(&self, one: Seat, other: Seat) -> bool {
        let half_cuts = |fault: &Fault| {
            *fault != Fault::ClosedPort(one)
                && [Some(one), Some(other)].contains(&fault.half_cut_node())
        };
        self.has_power(one)
            && self.has_power(other)
            && !self.pauses(one, other)
            && (one == other || !self.any(half_cuts))
            && !self.any(|fault| fault.drops(one, other) || fault.drops(other, one))
    }
}
