//! The rules of one watchdog. `quoratectl watchdog run`, the model and the simulation all run this.
//!
//! Its driver passes on what nodes, vouchers and the server answer. After each of these, and as time passes, it does this in order:
//!
//! 1. It brings the kernel to [`Watchdog::opening`], and the server to [`Watchdog::order`].
//! 2. It stores [`Watchdog::memory_to_store`], and then calls [`Watchdog::note_stored`].
//! 3. It sends [`Watchdog::report`], which confirms only what has come through both.
//!
//! Times count from any fixed moment, on a clock that nobody can set. A lease or a promise counts from before its request.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::Epoch;
use crate::sabotage::Sabotage;
use crate::writer::messages::{
    Briefing, TestCommit, Voucher, WatchdogId, WatchdogReport, WatchdogRole,
};
use crate::writer::promises::{GivenPromises, NoPromise, PromiseRequest};
use crate::writer::server::{Server, ServerAnswer, ServerOrder};

/// The port closes this long before a lease ends, which leaves time to stop the writers that the kernel does not see.
const LONGEST_MARGIN: Duration = Duration::from_secs(2);

/// What a watchdog keeps on its disk.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WatchdogMemory {
    pub briefing: Briefing,
    /// The length of the longest promise that may be outstanding.
    pub promised: Option<Duration>,
}

/// For how long clients may reach the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Opening {
    Closed,
    /// The server was read-only a moment ago, or is being stopped within its lease.
    ToRead {
        until: Duration,
    },
    ToWrite {
        until: Duration,
    },
    Paused,
}

impl Opening {
    pub fn is_open(self, now: Duration) -> bool {
        match self {
            Self::Closed => false,
            Self::ToRead { until } | Self::ToWrite { until } => now < until,
            Self::Paused => true,
        }
    }
}

#[derive(Debug, Clone, Hash)]
pub struct Watchdog {
    id: WatchdogId,
    address: Option<String>,
    briefing: Option<Briefing>,
    /// Whether the briefing is from the nodes, and not from the disk.
    has_heard: bool,
    /// What this process has both put in force and stored.
    stored: Option<WatchdogMemory>,
    /// Until when the briefing lets a writer write, or a successor keep its port open.
    leased_until: Duration,
    vouched_until: BTreeMap<WatchdogId, Duration>,
    given: GivenPromises,
    /// Until then an earlier primary may write on a promise of this watchdog.
    barred_until: Duration,
    readable_until: Duration,
    /// With the moment of its order.
    last_commit: Option<(Epoch, Duration)>,
    fault: Option<String>,
    server: Server,
}

/// The part of a lease or a promise in which the port is open.
fn usable(length: Duration) -> Duration {
    length.saturating_sub(LONGEST_MARGIN.min(length / 5))
}

impl Watchdog {
    /// With an `address`, it gives and takes promises. `inherited` is what an earlier process has left in the kernel.
    pub fn start(
        id: WatchdogId,
        address: Option<String>,
        memory: Option<WatchdogMemory>,
        inherited: Opening,
        now: Duration,
    ) -> Self {
        let promised = memory.as_ref().and_then(|memory| memory.promised);
        let had_lease = memory.as_ref().is_some_and(|memory| {
            let role = memory.briefing.role;
            role.has_lease() || role == WatchdogRole::Fenced
        });
        let mut watchdog = Self {
            id,
            address,
            briefing: memory.map(|memory| memory.briefing),
            has_heard: false,
            stored: None,
            leased_until: Duration::ZERO,
            vouched_until: BTreeMap::new(),
            given: promised
                .map(|length| GivenPromises::unknown(length, now))
                .unwrap_or_default(),
            barred_until: Duration::ZERO,
            readable_until: Duration::ZERO,
            last_commit: None,
            fault: None,
            server: Server::new(had_lease),
        };
        match inherited {
            Opening::ToWrite { until } => watchdog.leased_until = until,
            Opening::ToRead { until } => watchdog.readable_until = until,
            Opening::Closed | Opening::Paused => {}
        }
        watchdog
    }

    pub fn id(&self) -> &WatchdogId {
        &self.id
    }

    pub fn briefing(&self) -> Option<&Briefing> {
        self.briefing.as_ref()
    }

    pub fn role(&self) -> Option<WatchdogRole> {
        self.briefing().map(|briefing| briefing.role)
    }

    /// Takes the cluster's answer to a request that was sent after the last answer. It overrides all promises, unless it is provisional.
    pub fn hear(&mut self, asked: Duration, mut briefing: Briefing) {
        use WatchdogRole::{Fenced, Paused, Standby, Successor, Waiting, Writer};

        if self.goes_on_through_restore(asked, &mut briefing) {
            self.has_heard = true;
            return;
        }
        if self.address.is_none() {
            briefing.vouchers.clear();
        }
        match &self.briefing {
            Some(earlier) if earlier.floor != briefing.floor => {
                self.barred_until = self.given.outdate()
            }
            // The cluster knows this name, so a disk was lost.
            None if briefing.is_listed && self.address.is_some() => {
                self.given = GivenPromises::unknown(briefing.length, asked)
            }
            Some(_) | None => {}
        }
        if self.briefing.as_ref() != Some(&briefing) {
            self.vouched_until.clear();
        }

        let leased_until = asked + usable(briefing.length);
        self.readable_until = match (self.role(), briefing.role) {
            // The switch waits for this lease or proves a fence. Until then its steps get through, whichever addresses are exempt.
            (Some(Writer), Fenced)
                if self.has_heard
                    && self.briefing().map(|earlier| earlier.epoch) == Some(briefing.epoch) =>
            {
                self.leased_until
            }
            (Some(Fenced), Standby | Waiting | Successor) => Duration::ZERO,
            (Some(Fenced), Fenced) | (_, Standby | Waiting) => self.readable_until,
            (_, Successor) => self.readable_until.min(leased_until),
            (_, Writer | Paused | Fenced) => Duration::ZERO,
        };
        self.leased_until = leased_until;
        self.briefing = Some(briefing);
        self.has_heard = true;
    }

    /// A restored cluster knows less than the watchdogs. Until it has a writer, promises go on as if the nodes were still away.
    ///
    /// So the primary writes for as long as all others vouch for it. A pause is nobody's confirmation, and ends with one more lease.
    /// Returns whether this watchdog keeps its own briefing for that.
    fn goes_on_through_restore(&mut self, asked: Duration, heard: &mut Briefing) -> bool {
        use WatchdogRole::{Paused, Waiting, Writer};

        let is_of_lost_cluster = |own: &&mut Briefing| {
            own.floor.incarnation() < heard.epoch.incarnation()
                && heard.is_provisional
                && !heard.role.has_lease()
                && !Sabotage::RestoreStopsWrites.active()
        };
        let Some(own) = self.briefing.as_mut().filter(is_of_lost_cluster) else {
            return false;
        };
        heard.floor = own.floor;
        if !own.role.has_lease() || heard.role != Waiting {
            return false;
        }
        if own.role == Paused {
            own.role = Writer;
            self.leased_until = asked + usable(own.length.min(heard.length));
        }
        // It obeys that roster too, if it asks all of its vouchers.
        if heard.vouchers.iter().all(|it| own.vouchers.contains(it)) {
            own.revision = heard.revision;
        }
        true
    }

    /// The cluster answers that it has no such service or region.
    pub fn hear_of_removal(&mut self) {
        if let Some(briefing) = &mut self.briefing {
            briefing.role = WatchdogRole::Standby;
            briefing.vouchers.clear();
        }
    }

    pub fn opening(&self, now: Duration) -> Opening {
        let to_write = match self.role() {
            _ if now < self.barred_until => Opening::Closed,
            Some(WatchdogRole::Paused) => Opening::Paused,
            Some(WatchdogRole::Writer) => Opening::ToWrite {
                until: self.leased_until.max(self.end_of_promises()),
            },
            _ => Opening::Closed,
        };
        let to_read = Opening::ToRead {
            until: self.readable_until,
        };
        let mut openings = [to_write, to_read].into_iter();
        openings
            .find(|opening| opening.is_open(now))
            .unwrap_or(Opening::Closed)
    }

    pub fn order(&self, now: Duration) -> ServerOrder {
        let epoch = self
            .briefing()
            .map(|briefing| briefing.epoch)
            .unwrap_or_default();
        match (self.opening(now), self.role()) {
            (Opening::ToWrite { .. } | Opening::Paused, _) => ServerOrder::Write(epoch),
            (Opening::ToRead { .. }, Some(WatchdogRole::Successor)) => ServerOrder::Look(epoch),
            (Opening::ToRead { .. } | Opening::Closed, _) => ServerOrder::Stop(epoch),
        }
    }

    /// Takes the answer to an order that was given at `ordered`.
    pub fn take_answer(&mut self, ordered: Duration, order: ServerOrder, answer: ServerAnswer) {
        self.fault = None;
        self.server.note(ordered, order, &answer);
        let Some(briefing) = &self.briefing else {
            return;
        };
        let is_in_switch = matches!(
            briefing.role,
            WatchdogRole::Successor | WatchdogRole::Fenced
        );
        match (order, answer) {
            (_, ServerAnswer::Failed(why) | ServerAnswer::Dead(why)) => self.fault = Some(why),
            (ServerOrder::Write(epoch), ServerAnswer::Committed) => {
                self.last_commit = Some((epoch, ordered))
            }
            (ServerOrder::Write(_), _) => {}
            // Under an earlier epoch, the server may still accept a late promotion.
            (ServerOrder::Stop(epoch) | ServerOrder::Look(epoch), ServerAnswer::Replica) => {
                if epoch == briefing.epoch {
                    self.readable_until = self
                        .limit_of_reading()
                        .min(ordered + usable(briefing.length));
                }
            }
            // A lease covers its port. So a successor's clients do not notice the promotion.
            _ if is_in_switch => {}
            _ => self.readable_until = Duration::ZERO,
        }
    }

    /// A server that may be promoted at any moment is open only for as long as the next switch would wait.
    fn limit_of_reading(&self) -> Duration {
        match self.role() {
            Some(WatchdogRole::Successor) => self.leased_until,
            Some(WatchdogRole::Fenced) | None => self.readable_until,
            Some(_) => Duration::MAX,
        }
    }

    pub fn vouchers(&self) -> &[Voucher] {
        match (&self.briefing, &self.address) {
            (Some(briefing), Some(_)) => &briefing.vouchers,
            _ => &[],
        }
    }

    /// What to ask the vouchers for. `None` while the nodes renew the lease.
    pub fn wanted_promise(&self, now: Duration) -> Option<PromiseRequest> {
        let Briefing {
            role,
            epoch,
            length,
            ..
        } = *self.briefing()?;
        let runs_out = self.leased_until < now + length / 2;
        (role == WatchdogRole::Writer && runs_out && !Sabotage::NoVouching.active())
            .then_some(PromiseRequest { epoch, length })
    }

    /// Takes the promise that a voucher has given to `request`.
    pub fn take_promise(
        &mut self,
        asked: Duration,
        request: PromiseRequest,
        voucher: &Voucher,
        length: Duration,
    ) {
        let is_current = self
            .briefing()
            .is_some_and(|briefing| briefing.epoch == request.epoch);
        if is_current && self.vouchers().contains(voucher) {
            let until = self.vouched_until.entry(voucher.id.clone()).or_default();
            *until = (*until).max(asked + usable(length.min(request.length)));
        }
    }

    fn end_of_promises(&self) -> Duration {
        let ends = self
            .vouchers()
            .iter()
            .map(|voucher| self.vouched_until.get(&voucher.id).copied());
        let end = if Sabotage::OnePromise.active() {
            ends.max()
        } else {
            ends.min()
        };
        end.flatten().unwrap_or_default()
    }

    /// Answers a primary of another region. Returns the length of the promise.
    pub fn give_promise(
        &mut self,
        now: Duration,
        request: PromiseRequest,
    ) -> Result<Duration, NoPromise> {
        let briefing = self.briefing().ok_or(NoPromise::Unbriefed)?;
        if request.epoch < briefing.floor {
            return Err(NoPromise::Deposed(briefing.floor));
        }
        let length = request.length.min(briefing.length);
        self.given.add(length, now);

        // After a restart, only the disk says that a promise may be outstanding.
        if self.stored.as_ref().and_then(|stored| stored.promised) < Some(length) {
            return Err(NoPromise::NotStored);
        }
        Ok(length)
    }

    /// `None` if the disk is up to date. Store one at a time.
    pub fn memory_to_store(&mut self, now: Duration) -> Option<WatchdogMemory> {
        let memory = WatchdogMemory {
            briefing: self.briefing.clone()?,
            promised: self.given.longest_outstanding(now),
        };
        if self.stored.as_ref() == Some(&memory) {
            return None;
        }
        // From now on the disk may have either.
        if let Some(stored) = &mut self.stored {
            stored.promised = stored.promised.min(memory.promised);
        }
        Some(memory)
    }

    pub fn note_stored(&mut self, memory: WatchdogMemory) {
        self.stored = Some(memory);
    }

    /// After a failure, the disk may have the old memory or the new one.
    pub fn note_not_stored(&mut self) {
        self.stored = None;
    }

    pub fn stored(&self) -> Option<&WatchdogMemory> {
        self.stored.as_ref()
    }

    /// `None` until the nodes have answered this process.
    pub fn report(&self, now: Duration) -> Option<WatchdogReport> {
        let stored = self.stored.as_ref().map(|stored| &stored.briefing);
        let settled = match stored {
            Some(stored) if self.given.are_outdated_over(now) => stored.floor,
            _ => Epoch::default(),
        };
        self.has_heard.then(|| WatchdogReport {
            id: self.id.clone(),
            guards_port: true,
            address: self.address.clone(),
            obeys: stored.map(|stored| stored.revision).unwrap_or_default(),
            settled,
            commit: self.last_commit.map(|(epoch, at)| TestCommit {
                epoch,
                age: now.saturating_sub(at),
            }),
            fault: self.fault.clone(),
            warning: None,
            is_promising: self.given.longest_outstanding(now).is_some(),
            stoppage: self.server.stoppage(now),
        })
    }
}
