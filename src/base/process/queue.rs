//! Which programs run, and which wait. Pure: it takes the time as data.
//!
//! Programs wait in lanes. The first lane with room goes first, and no lane can take all places. A check that overruns moves to
//! the lane of those that hang, or is killed if that is full. It stays in that lane until it answers again.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// How many programs run at a time. The unit allows 512 MB and 512 tasks, and a Python program with its shell needs 12 MB and two tasks.
const PLACES: usize = 32;
/// How many of them are not for a switch or an alert.
const ROUTINE_PLACES: usize = 24;
/// A check overruns after twice the time of its last answer, but not before this.
const LEAST_ALLOWANCE: Duration = Duration::from_secs(1);
/// Above so many names, the checks that have not run for [`MEMORY`] are forgotten.
const REMEMBERED_CHECKS: usize = 10_000;
const MEMORY: Duration = Duration::from_hours(1);

/// The most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    Alert,
    Switch,
    Usual,
    Hanging,
    Background,
}

impl Lane {
    const ALL: [Self; 5] = [
        Self::Alert,
        Self::Switch,
        Self::Usual,
        Self::Hanging,
        Self::Background,
    ];

    fn places(self) -> usize {
        match self {
            Self::Alert => 4,
            // The gates of other services need the rest.
            Self::Switch => 26,
            Self::Usual => ROUTINE_PLACES,
            Self::Hanging | Self::Background => 8,
        }
    }

    fn is_routine(self) -> bool {
        self >= Self::Usual
    }
}

/// The lane in which a program has waited, its rank there, and a serial number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(Lane, Option<Instant>, u64);

/// `W` wakes a program that waits.
pub(super) struct Queue<W> {
    /// Each with the name of its check.
    waiting: BTreeMap<Ticket, (W, Option<String>)>,
    running: BTreeMap<Ticket, Run>,
    checks: BTreeMap<String, LastRun>,
    serial: u64,
}

struct Run {
    lane: Lane,
    began: Instant,
    check: Option<String>,
}

#[derive(Clone, Copy)]
struct LastRun {
    began: Instant,
    /// `None` if it has overrun and given no answer.
    took: Option<Duration>,
}

impl<W> Default for Queue<W> {
    fn default() -> Self {
        Self {
            waiting: BTreeMap::new(),
            running: BTreeMap::new(),
            checks: BTreeMap::new(),
            serial: 0,
        }
    }
}

impl<W> Queue<W> {
    /// Within a lane, the work that has waited longest goes first.
    pub(super) fn add(&mut self, lane: Lane, since: Instant, waiter: W) -> Ticket {
        self.enqueue(lane, Some(since), (waiter, None))
    }

    pub(super) fn add_check(&mut self, name: String, since: Instant, waiter: W) -> Ticket {
        // A check that gives up and asks again must not lose its rank among those that hang.
        let (lane, rank) = match self.checks.get(&name) {
            Some(LastRun { took: None, began }) => (Lane::Hanging, *began),
            _ => (Lane::Usual, since),
        };
        self.enqueue(lane, Some(rank), (waiter, Some(name)))
    }

    fn enqueue(&mut self, lane: Lane, rank: Option<Instant>, entry: (W, Option<String>)) -> Ticket {
        self.serial += 1;
        let ticket = Ticket(lane, rank, self.serial);
        self.waiting.insert(ticket, entry);
        ticket
    }

    /// Lets the next program run, if there is a place for one.
    pub(super) fn admit_next(&mut self, now: Instant) -> Option<W> {
        let mut with_room = Lane::ALL.into_iter().filter(|lane| self.has_room(*lane));
        let ticket = with_room.find_map(|lane| self.first_in(lane))?;
        let (waiter, check) = self.waiting.remove(&ticket)?;
        self.running.insert(
            ticket,
            Run {
                lane: ticket.0,
                began: now,
                check,
            },
        );
        Some(waiter)
    }

    fn first_in(&self, lane: Lane) -> Option<Ticket> {
        let (ticket, _) = self.waiting.range(Ticket(lane, None, 0)..).next()?;
        (ticket.0 == lane).then_some(*ticket)
    }

    fn count(&self, is_meant: impl Fn(Lane) -> bool) -> usize {
        self.running
            .values()
            .filter(|run| is_meant(run.lane))
            .count()
    }

    fn has_room(&self, lane: Lane) -> bool {
        let has_routine_place = !lane.is_routine() || self.count(Lane::is_routine) < ROUTINE_PLACES;
        self.running.len() < PLACES
            && has_routine_place
            && self.count(|other| other == lane) < lane.places()
    }

    /// When a check overruns. `None` for other programs, and for a check that is known to hang.
    pub(super) fn overdue_at(&self, ticket: Ticket) -> Option<Instant> {
        let run = self
            .running
            .get(&ticket)
            .filter(|run| run.lane == Lane::Usual)?;
        let last = self.checks.get(run.check.as_ref()?);
        let usual = last.and_then(|last| last.took).unwrap_or_default();
        Some(run.began + LEAST_ALLOWANCE.max(usual * 2))
    }

    /// Moves a check that has overrun to those that hang. Returns whether there was room.
    pub(super) fn move_to_hanging(&mut self, ticket: Ticket) -> bool {
        let has_room = self.count(|lane| lane == Lane::Hanging) < Lane::Hanging.places();
        if let Some(run) = self.running.get_mut(&ticket).filter(|_| has_room) {
            run.lane = Lane::Hanging;
        }
        has_room
    }

    /// Whether a program waits that could have the place of a check that has overrun.
    pub(super) fn is_in_the_way(&self) -> bool {
        let lacks_only_a_place = |lane: Lane| {
            let is_lane_full =
                lane != Lane::Usual && self.count(|other| other == lane) >= lane.places();
            self.first_in(lane).is_some() && !is_lane_full
        };
        [Lane::Alert, Lane::Switch, Lane::Usual]
            .into_iter()
            .any(lacks_only_a_place)
    }

    /// `has_ended` says whether the program has ended by itself.
    pub(super) fn remove(&mut self, ticket: Ticket, has_ended: bool, now: Instant) {
        self.waiting.remove(&ticket);
        let overdue_at = self.overdue_at(ticket);
        let Some(Run {
            began,
            check: Some(name),
            ..
        }) = self.running.remove(&ticket)
        else {
            return;
        };
        // A check that its caller drops early has shown nothing.
        if has_ended || overdue_at.is_none_or(|at| now >= at) {
            let took = has_ended.then(|| now - began);
            self.checks.insert(name, LastRun { began, took });
        }
        if self.checks.len() > REMEMBERED_CHECKS {
            self.checks.retain(|_, last| now - last.began < MEMORY);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn admitted(queue: &mut Queue<&'static str>, now: Instant) -> Vec<&'static str> {
        std::iter::from_fn(|| queue.admit_next(now)).collect()
    }

    fn add_checks(queue: &mut Queue<&'static str>, count: usize, now: Instant) -> Vec<Ticket> {
        let add = |i| queue.add_check(format!("gate {i}"), now, "gate");
        (0..count).map(add).collect()
    }

    #[test]
    fn routine_work_leaves_places_for_a_switch_and_goes_after_it() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        let checks = add_checks(&mut queue, 200, now);
        assert_eq!(admitted(&mut queue, now).len(), ROUTINE_PLACES);

        for _ in 0..300 {
            queue.add(Lane::Switch, now, "write");
        }
        assert_eq!(
            admitted(&mut queue, now),
            ["write"; PLACES - ROUTINE_PLACES]
        );
        queue.remove(checks[0], true, now);
        assert_eq!(admitted(&mut queue, now), ["write"]);
    }

    #[test]
    fn checks_that_hang_leave_places_for_the_others() {
        let (mut queue, mut now) = (Queue::default(), Instant::now());
        for tickets in add_checks(&mut queue, 200, now).chunks(ROUTINE_PLACES) {
            admitted(&mut queue, now);
            now += SECOND;
            for ticket in tickets {
                queue.remove(*ticket, false, now);
            }
        }

        add_checks(&mut queue, 200, now);
        assert_eq!(admitted(&mut queue, now).len(), Lane::Hanging.places());
        assert!(!queue.is_in_the_way());
        queue.add_check("another".to_owned(), now, "healthy");
        assert_eq!(admitted(&mut queue, now), ["healthy"]);
    }

    #[test]
    fn a_slow_check_that_answers_gets_twice_its_time() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        let first = add_checks(&mut queue, 1, now)[0];
        admitted(&mut queue, now);
        assert_eq!(queue.overdue_at(first), Some(now + SECOND));
        queue.remove(first, true, now + 3 * SECOND);

        let second = add_checks(&mut queue, 1, now)[0];
        admitted(&mut queue, now);
        assert_eq!(queue.overdue_at(second), Some(now + 6 * SECOND));
    }
}
