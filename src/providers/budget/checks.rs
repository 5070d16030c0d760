//! The calls of the checks that each node makes by itself. The leader does not see them, so they have a fixed share of the limit.

use std::time::Duration;

use tokio::time::Instant;

use super::{Budget, Limit};

/// No check needs more calls. A higher count includes what the leader has done meanwhile.
const MOST_CALLS: u32 = 12;
/// How far ahead an urgent check may spend the share of a short limit. Otherwise it is the limit's span.
const SHORT_LIMIT_CREDIT: Duration = Duration::from_mins(1);

/// The calls of a check that passes, once tokens and the ids of zones are known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckPrice {
    /// Those of one read.
    pub read: u32,
    /// Those that check the permissions and the regions' values. With none, a node only reads.
    pub rights: u32,
    /// How many of `rights` the provider logs as failed writes.
    pub refused_writes: u32,
}

impl CheckPrice {
    /// The rights take another read, and a write that the provider must refuse.
    pub const ONE_REFUSED_WRITE: Self = Self {
        read: 1,
        rights: 2,
        refused_writes: 1,
    };
    /// Nothing shows more than a read does.
    pub const ONLY_A_READ: Self = Self {
        read: 1,
        rights: 0,
        refused_writes: 0,
    };
}

/// A check that is under way.
#[derive(Debug)]
pub struct CheckPayment {
    budget: Budget,
    calls_before: u64,
}

impl Budget {
    /// Whether this node may begin a check now. An urgent one, which may end a stall, can borrow from the checks that follow.
    pub fn allows_check(&self, is_urgent: bool) -> bool {
        let books = self.books();
        let credit = match books.ledger.limit() {
            Some(limit) if is_urgent => credit(limit),
            _ => Duration::ZERO,
        };
        let pause_ends = books.ledger.pause_ends();
        let now = Instant::now();
        pause_ends <= now && books.checks_paid_until <= Some(now + credit)
    }

    /// How long one of so many nodes may have to wait after a check; zero without a limit.
    pub fn longest_check_pause(&self, nodes: usize) -> Duration {
        self.limit().map_or(Duration::ZERO, |limit| {
            limit.check_spacing(count(nodes)) * MOST_CALLS
        })
    }

    /// Begins to count the calls of a check.
    pub fn begin_check(&self) -> CheckPayment {
        CheckPayment {
            budget: self.clone(),
            calls_before: self.total_calls(),
        }
    }
}

impl CheckPayment {
    /// Puts the next check off until this one's calls fit into the share of one of so many nodes.
    pub fn settle(self, nodes: usize) {
        let mut books = self.budget.books();
        let Some(limit) = books.ledger.limit() else {
            return;
        };
        let calls = books.ledger.total().saturating_sub(self.calls_before);
        let calls = u32::try_from(calls).map_or(MOST_CALLS, |calls| calls.min(MOST_CALLS));

        let now = Instant::now();
        let spacing = limit.check_spacing(count(nodes));
        // A few calls that were not used are saved, so that a check that fails can be repeated soon.
        let saved = (spacing * MOST_CALLS).min(credit(limit));
        let earliest = now.checked_sub(saved).unwrap_or(now);
        let paid_until = books.checks_paid_until.map_or(now, |it| it.max(earliest));
        books.checks_paid_until = Some(paid_until + spacing * calls);
    }
}

fn credit(limit: Limit) -> Duration {
    if limit.is_short() {
        SHORT_LIMIT_CREDIT
    } else {
        limit.per
    }
}

/// A number of nodes or records, to divide by.
pub(super) fn count(items: usize) -> u32 {
    u32::try_from(items).unwrap_or(u32::MAX).max(1)
}
