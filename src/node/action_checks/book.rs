//! Which checks of actions are due, and what their results mean. It takes the time as data.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use crate::node::record_checks::{CHECK_INTERVAL, RECHECK_INTERVAL};
use quorate_inspect::actions::label;
use quorate_rules::{
    ActionAnswer, ActionCall, ActionChecks, RegionName, RuleOutcome, ServiceName, clean, printable,
};

/// For how long a pass counts, if slow checks keep the next one waiting.
const PASS_TTL: Duration = CHECK_INTERVAL.saturating_mul(3);

/// In the detail of a check, the reason follows this, up to a semicolon.
const HOLDS_PLANNED: &str = "a planned switch would be held, because ";

/// What the state wants checked for one service.
pub(super) struct Wanted {
    pub revision: u64,
    pub from: RegionName,
    /// Each with whether it is optional.
    pub calls: Vec<(ActionCall, bool)>,
}

/// Names one call. Its result is dropped if the question has changed meanwhile.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

#[derive(Default)]
pub(in crate::node) struct Book {
    services: BTreeMap<ServiceName, ServiceChecks>,
    /// The checks that were due at the last search, in order: since when, whose, and which of its checks.
    backlog: VecDeque<(Instant, ServiceName, usize)>,
    running: BTreeMap<Ticket, ServiceName>,
    calls_begun: u64,
}

struct ServiceChecks {
    revision: u64,
    from: RegionName,
    checks: Vec<Check>,
}

struct Check {
    call: ActionCall,
    is_optional: bool,
    turn: Turn,
    last: LastResult,
    holds_planned: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    DueAt(Instant),
    Running(Ticket),
}

enum LastResult {
    None,
    PassedAt(Instant),
    Failed(String),
}

impl Book {
    /// Keeps the results that still apply. All other checks are due at once.
    pub(super) fn follow(&mut self, wanted: Vec<(ServiceName, Wanted)>, now: Instant) {
        self.backlog.clear();
        let mut before = std::mem::take(&mut self.services);
        for (
            name,
            Wanted {
                revision,
                from,
                calls,
            },
        ) in wanted
        {
            let known = before
                .remove(&name)
                .filter(|it| it.revision == revision && it.from == from);
            let mut known = known.map(|it| it.checks).unwrap_or_default();
            let check = |(call, is_optional): (ActionCall, bool)| {
                let is_same = |it: &Check| {
                    it.call.to == call.to
                        && it.call.phase == call.phase
                        && it.call.step == call.step
                };
                match known.iter().position(is_same) {
                    Some(i) => Check {
                        call,
                        ..known.swap_remove(i)
                    },
                    None => Check {
                        call,
                        is_optional,
                        turn: Turn::DueAt(now),
                        last: LastResult::None,
                        holds_planned: None,
                    },
                }
            };
            let checks = calls.into_iter().map(check).collect();
            self.services.insert(
                name,
                ServiceChecks {
                    revision,
                    from,
                    checks,
                },
            );
        }
    }

    /// Makes the checks of one service due, or those of all. Their results count until there are new ones.
    pub fn doubt(&mut self, service: Option<&ServiceName>, now: Instant) {
        for check in self.checks_mut() {
            let has_waited = matches!(check.turn, Turn::DueAt(at) if at <= now);
            if !has_waited && service.is_none_or(|name| *name == check.call.service) {
                check.turn = Turn::DueAt(now);
            }
        }
    }

    /// The check that has been due for longest, so that failing ones keep no other from its turn.
    pub(super) fn begin_next(&mut self, now: Instant) -> Option<(Ticket, ActionCall)> {
        if self.backlog.is_empty() {
            self.backlog = self.due(now);
        }
        let (_, service, place) = self.backlog.pop_front()?;
        let check = self.services.get_mut(&service)?.checks.get_mut(place)?;
        let ticket = Ticket(self.calls_begun);
        self.calls_begun += 1;
        check.turn = Turn::Running(ticket);
        self.running.insert(ticket, service);
        Some((ticket, check.call.clone()))
    }

    fn due(&self, now: Instant) -> VecDeque<(Instant, ServiceName, usize)> {
        let mut due = vec![];
        for (name, service) in &self.services {
            for (place, check) in service.checks.iter().enumerate() {
                if let Turn::DueAt(at) = check.turn
                    && at <= now
                {
                    due.push((at, name.clone(), place));
                }
            }
        }
        due.sort_by_key(|(at, ..)| *at);
        due.into()
    }

    /// Whether checks are known to wait for their turn.
    pub(super) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    pub(super) fn note(&mut self, ticket: Ticket, answer: &ActionAnswer, now: Instant) {
        let service = self
            .running
            .remove(&ticket)
            .and_then(|name| self.services.get_mut(&name));
        let mut checks = service.into_iter().flat_map(|it| &mut it.checks);
        let Some(check) = checks.find(|check| check.turn == Turn::Running(ticket)) else {
            return;
        };
        let ActionCall { service, to, .. } = &check.call;
        let what = label(&check.call);
        let had_failed = matches!(check.last, LastResult::Failed(_));

        check.holds_planned = answer.detail.split_once(HOLDS_PLANNED).map(|(_, rest)| {
            let why = rest.split_once("; ").map_or(rest, |(first, _)| first);
            clean(why)
        });

        if answer.outcome == RuleOutcome::Pass {
            if had_failed {
                info!(%service, %to, "the check of {what} passes again");
            }
            check.last = LastResult::PassedAt(now);
            check.turn = Turn::DueAt(now + CHECK_INTERVAL);
        } else {
            if !had_failed {
                warn!(%service, %to, optional = check.is_optional, "the check of {what} fails: {}", printable(&answer.detail));
            }
            check.last = LastResult::Failed(clean(&format!("{what}: {}", answer.detail)));
            // Nobody waits for an optional step to recover.
            let pause = if check.is_optional {
                CHECK_INTERVAL
            } else {
                RECHECK_INTERVAL
            };
            check.turn = Turn::DueAt(now + pause);
        }
    }

    /// What the node reports. A service is missing until each check that it needs has a result.
    pub(super) fn summary(&self, now: Instant) -> BTreeMap<ServiceName, ActionChecks> {
        self.services
            .iter()
            .filter_map(|(name, service)| Some((name.clone(), service.summary(now)?)))
            .collect()
    }

    fn checks_mut(&mut self) -> impl Iterator<Item = &mut Check> {
        self.services
            .values_mut()
            .flat_map(|service| &mut service.checks)
    }
}

impl ServiceChecks {
    fn summary(&self, now: Instant) -> Option<ActionChecks> {
        let mut failures = BTreeMap::new();
        for check in self.checks.iter().filter(|check| !check.is_optional) {
            let why = match &check.last {
                LastResult::None => return None,
                LastResult::PassedAt(at) if now <= *at + PASS_TTL => continue,
                LastResult::PassedAt(_) => {
                    format!("{}: slow checks keep it waiting", label(&check.call))
                }
                LastResult::Failed(why) => why.clone(),
            };
            failures.entry(check.call.to.clone()).or_insert(why);
        }
        let mut needed = self.checks.iter().filter(|check| !check.is_optional);
        Some(ActionChecks {
            holds_planned: needed.find_map(|check| check.holds_planned.clone()),
            revision: self.revision,
            from: self.from.clone(),
            failures,
        })
    }
}
