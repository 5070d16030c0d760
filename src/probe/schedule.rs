//! Probes each endpoint at a fixed offset in its interval. One task schedules and runs all of them.
//!
//! The wall clock places only the first probe. The monotonic clock times all others, so that a jump of the wall clock
//! neither stops nor bunches them. A probe never waits for that of another endpoint.
//!
//! After a start, an endpoint is probed every second until it has passed often enough for an opinion. Otherwise a slow probe would keep
//! its region from taking over for minutes. The same holds after the script of a deploy.
//! Failures are never hastened this way: the policy says how long an outage must last.
//!
//! With `confirm` in the policy, every site probes faster from the first failure that one of them sees, until it is known whether
//! the failure lasts:
//!
//! ```text
//!   site 1:  pass ─────────── interval ───────────── fail ── fail ── fail       confirm
//!   site 2:  ─────── pass ────────────────────────────── fail ── fail ── fail    ├─────────────┤
//! ```
//! An answer that is overdue has the same effect. Only then do the probes of one endpoint overlap, so a region that hangs costs one timeout,
//! not one for each failure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Abortable, Aborted, BoxFuture, abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use metrics::{Histogram, histogram};
use tokio::sync::watch;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep_until};

use super::flights::{Flights, Landing};
use super::offsets::{interval, next_after, offset, until_offset};
use super::{Phase, Shared, check::probe_again, client::Client, http::KeptRequest};
use quorate_base::runtime::WallClock;
use quorate_rules::{Catalogue, Endpoint, EndpointId, Observation, Outcome};

/// The time between two probes of an endpoint that has no opinion yet.
const QUICK_INTERVAL: Duration = Duration::from_secs(1);
/// With many endpoints it is this much for each of them, so that a start is no burst.
const QUICK_SPACING: Duration = Duration::from_millis(2);

/// Probes the endpoints of the catalogue, until its sender is dropped.
pub(super) async fn run(
    shared: Arc<Shared>,
    client: Arc<Client>,
    mut catalogue: watch::Receiver<Arc<Catalogue>>,
    mut failing: watch::Receiver<BTreeSet<EndpointId>>,
    mut phase: watch::Receiver<Phase>,
) {
    let mut schedule = Schedule::new(shared, client, *phase.borrow_and_update());
    let first = Arc::clone(&catalogue.borrow_and_update());
    schedule.update(&first);
    drop(first);
    loop {
        tokio::select! {
            changed = catalogue.changed() => {
                if changed.is_err() {
                    return;
                }
                let new = Arc::clone(&catalogue.borrow_and_update());
                schedule.update(&new);
            }
            Ok(()) = phase.changed() => {
                let new = *phase.borrow_and_update();
                schedule.set_phase(new);
            }
            Ok(()) = failing.changed() => {
                let new = failing.borrow_and_update().clone();
                schedule.set_failing(new);
            }
            never = schedule.work() => match never {},
        }
    }
}

struct Schedule {
    shared: Arc<Shared>,
    client: Arc<Client>,
    phase: Phase,
    slots: BTreeMap<EndpointId, Slot>,
    /// Endpoints that some site has just seen fail.
    failing: BTreeSet<EndpointId>,
    /// When each slot is due. An entry with another turn than its slot is outdated, and skipped.
    due: BinaryHeap<Reverse<(Instant, EndpointId, u64)>>,
    turn: u64,
    /// When the answer of a probe with `confirm` is overdue, and when that probe began.
    overdue: BinaryHeap<Reverse<(Instant, EndpointId, Instant)>>,
    /// As [`QUICK_INTERVAL`], for the present number of endpoints.
    quick_interval: Duration,
    probes: FuturesUnordered<Abortable<BoxFuture<'static, FinishedProbe>>>,
}

struct Slot {
    endpoint: Arc<Endpoint>,
    request: KeptRequest,
    turn: u64,
    flights: Flights,
    /// The longest time that recent passes took.
    usual_time: Duration,
    /// When the last probe began.
    started: Option<Instant>,
    /// When the next probe at the offset is due.
    regular: Instant,
    /// When the next probe is due: at `regular`, or sooner.
    next: Instant,
    /// Whether the next probe comes sooner only to form an opinion.
    is_hastened: bool,
    /// Counts how long its probes take.
    durations: Histogram,
}

impl Slot {
    /// Whether the policy has `confirm`, and that makes probes faster.
    fn confirms(&self) -> bool {
        self.endpoint.confirm_interval < interval(&self.endpoint)
    }

    /// After how long an answer is overdue. An endpoint that is always slow must not be probed faster all the time.
    fn max_wait(&self) -> Duration {
        let least = (self.endpoint.probe.timeout / 4).min(self.endpoint.confirm_interval);
        least.max(self.usual_time * 2)
    }
}

type FinishedProbe = (EndpointId, Box<Landing>);

impl Schedule {
    fn new(shared: Arc<Shared>, client: Arc<Client>, phase: Phase) -> Self {
        let (slots, failing, due) = (BTreeMap::new(), BTreeSet::new(), BinaryHeap::new());
        Self {
            shared,
            client,
            phase,
            slots,
            failing,
            due,
            turn: 0,
            overdue: BinaryHeap::new(),
            quick_interval: QUICK_INTERVAL,
            probes: FuturesUnordered::new(),
        }
    }

    /// Starts and counts probes. Cancel safe.
    async fn work(&mut self) -> Infallible {
        // Setting a timer can cost a system call, so it stays set while answers arrive.
        let mut timer = pin!(sleep_until(Instant::now()));
        loop {
            let due = self.next_due();
            if let Some(due) = due
                && due != timer.deadline()
            {
                timer.as_mut().reset(due);
            }
            tokio::select! {
                // A probe whose answer is there must not look overdue.
                biased;
                Some(result) = self.probes.next() => self.finish(result),
                () = &mut timer, if due.is_some() => self.start_due(),
                else => std::future::pending().await,
            }
        }
    }

    /// Adds, removes and restarts endpoints as the catalogue changed. All others keep their schedule and their run.
    fn update(&mut self, catalogue: &Catalogue) {
        let mut named: BTreeMap<EndpointId, &Endpoint> =
            catalogue.endpoints.iter().map(|e| (e.id, e)).collect();
        let endpoints = u32::try_from(named.len()).unwrap_or(u32::MAX);
        self.quick_interval = QUICK_INTERVAL.max(QUICK_SPACING * endpoints);

        let mut tracker = self.shared.tracker();
        self.slots.retain(|id, slot| {
            let named = named.get(id);
            let is_unchanged = named.is_some_and(|endpoint| endpoint.probe == slot.endpoint.probe);
            if !is_unchanged {
                // The state gives a changed probe a new id, so `reset` is only a precaution.
                if named.is_some() {
                    tracker.reset(*id)
                } else {
                    tracker.remove(*id)
                }
            }
            is_unchanged
        });
        named.retain(|id, endpoint| {
            self.slots
                .get(id)
                .is_none_or(|slot| *slot.endpoint != **endpoint)
        });
        for endpoint in named.values() {
            tracker.track(endpoint);
            tracker.follow_deploy(endpoint, super::now());
        }
        drop(tracker);

        for (id, endpoint) in named {
            if let Some(slot) = self.slots.get_mut(&id) {
                slot.endpoint = Arc::new(endpoint.clone());
                if endpoint.deploy.is_some() {
                    self.hasten(id);
                }
            } else {
                let (endpoint, now) = (Arc::new(endpoint.clone()), Instant::now());
                let (service, region) = (endpoint.service.to_string(), endpoint.region.to_string());
                let durations = if self.shared.has_metrics {
                    histogram!("quorate_probe_seconds", "service" => service, "region" => region)
                } else {
                    Histogram::noop()
                };
                let slot = Slot {
                    endpoint,
                    request: KeptRequest::default(),
                    turn: 0,
                    flights: Flights::default(),
                    usual_time: Duration::ZERO,
                    started: None,
                    regular: now,
                    next: now,
                    is_hastened: false,
                    durations,
                };
                self.slots.insert(id, slot);
                self.place(id, Duration::ZERO);
            }
        }
    }

    /// Moves every endpoint to its offset in the new phase. It waits half an interval first, so that no endpoint is probed
    /// twice in a row.
    fn set_phase(&mut self, phase: Phase) {
        if self.phase == phase {
            return;
        }
        self.phase = phase;
        let ids: Vec<EndpointId> = self.slots.keys().copied().collect();
        for id in ids {
            let pause = self.slots[&id].endpoint.probe.interval / 2;
            self.place(id, pause);
        }
    }

    /// Schedules the next probe at the endpoint's offset by the wall clock, but not before `pause` has passed.
    fn place(&mut self, id: EndpointId, pause: Duration) {
        let Some(slot) = self.slots.get(&id) else {
            return;
        };
        let wall = WallClock::default().now();
        let wait = until_offset(
            wall + pause,
            interval(&slot.endpoint),
            offset(&slot.endpoint, self.phase),
        );
        self.schedule_regular(id, Instant::now() + pause + wait);
        self.hasten(id);
    }

    /// Probes the endpoint sooner than at its offset if a few passes would give this node an opinion.
    fn hasten(&mut self, id: EndpointId) {
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };
        let is_slow = interval(&slot.endpoint) > self.quick_interval;
        if !is_slow || !slot.flights.is_empty() || !self.shared.tracker().awaits_passes(id) {
            return;
        }
        let now = Instant::now();
        let at = match slot.started {
            Some(started) => now.max(started + self.quick_interval),
            None => {
                let share =
                    offset(&slot.endpoint, self.phase).div_duration_f64(interval(&slot.endpoint));
                now + self.quick_interval.mul_f64(share)
            }
        };
        if at < slot.next {
            slot.is_hastened = true;
            self.schedule_at(id, at);
        }
    }

    fn schedule_regular(&mut self, id: EndpointId, at: Instant) {
        if let Some(slot) = self.slots.get_mut(&id) {
            slot.regular = at;
            self.schedule_at(id, at);
        }
    }

    fn set_failing(&mut self, failing: BTreeSet<EndpointId>) {
        self.failing = failing;
        for id in self.failing.clone() {
            self.confirm(id);
        }
    }

    /// Probes the endpoint sooner than at its offset if it is not known yet whether its failure lasts.
    fn confirm(&mut self, id: EndpointId) {
        if let Some(at) = self.confirmation_due(id)
            && self.slots.get(&id).is_some_and(|slot| at < slot.next)
        {
            self.schedule_at(id, at);
        }
    }

    /// When the next probe may help to confirm a failure; `None` if none would.
    fn confirmation_due(&self, id: EndpointId) -> Option<Instant> {
        let slot = self.slots.get(&id).filter(|slot| slot.confirms())?;
        let tracker = self.shared.tracker();
        let failures = match tracker.current_run(id) {
            Some((Outcome::Fail, count)) => count,
            // Probes that wait for the first lookup of a name would all ask at the same moment.
            None if !slot.flights.is_empty() => return None,
            _ if self.failing.contains(&id) || tracker.is_overdue(id) => 0,
            _ => return None,
        };
        let missing = slot.endpoint.report_threshold.saturating_sub(failures);
        let now = Instant::now();
        let spaced = slot
            .started
            .map(|started| started + slot.endpoint.confirm_interval);
        slot.flights
            .has_room(missing)
            .then(|| spaced.map_or(now, |at| at.max(now)))
    }

    fn schedule_at(&mut self, id: EndpointId, at: Instant) {
        self.turn += 1;
        if let Some(slot) = self.slots.get_mut(&id) {
            (slot.turn, slot.next) = (self.turn, at);
            self.due.push(Reverse((at, id, self.turn)));
        }
    }

    fn next_due(&self) -> Option<Instant> {
        let probe = self.due.peek().map(|Reverse((at, ..))| *at);
        let answer = self.overdue.peek().map(|Reverse((at, ..))| *at);
        probe.into_iter().chain(answer).min()
    }

    /// Starts every probe that is due, and schedules the next one of each endpoint.
    fn start_due(&mut self) {
        let now = Instant::now();
        while let Some(&Reverse((at, id, started))) = self.overdue.peek()
            && at <= now
        {
            self.overdue.pop();
            self.note_overdue(id, started);
        }

        while let Some(&Reverse((at, id, turn))) = self.due.peek()
            && at <= now
        {
            self.due.pop();
            let Some(slot) = self.slots.get(&id).filter(|slot| slot.turn == turn) else {
                continue;
            };
            // A regular probe that comes right after an extra one is skipped: together they would confirm too soon.
            let (regular, interval) = (slot.regular, interval(&slot.endpoint));
            let is_hastened = slot.is_hastened && at != regular;
            let next = match regular {
                _ if at == regular => next_after(regular, now, interval),
                _ if is_hastened => regular,
                _ if regular < now + slot.endpoint.confirm_interval => regular + interval,
                _ => regular,
            };
            let may_overlap = || {
                self.confirmation_due(id)
                    .is_some_and(|due| due <= Instant::now())
            };
            if slot.flights.is_empty() || may_overlap() {
                self.start(id, now, is_hastened);
            }
            self.schedule_regular(id, next);
            self.confirm(id);
        }
    }

    fn start(&mut self, id: EndpointId, started: Instant, was_hastened: bool) {
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };
        let (client, endpoint) = (Arc::clone(&self.client), Arc::clone(&slot.endpoint));
        let request = slot.request.clone();
        let probe = async move {
            let result =
                probe_again(&client, &endpoint.probe, &endpoint.other_regions, &request).await;
            let landing = Landing {
                started,
                ended: Instant::now(),
                was_hastened,
                result: result.and_then(|observation| of_own_region(observation, &endpoint)),
            };
            (id, Box::new(landing))
        };
        // With tokio's budget for one task, each of many waiting probes would be polled again and again in vain.
        // The bytes that a probe reads are limited, so it cannot keep the thread.
        let (probe, handle) = abortable(unconstrained(probe).boxed());
        self.probes.push(probe);
        slot.flights.begin(started, handle);
        slot.started = Some(started);
        slot.is_hastened = false;
        if slot.confirms() {
            self.overdue
                .push(Reverse((started + slot.max_wait(), id, started)));
        }
    }

    /// The probe that began at `started` should have ended by now.
    fn note_overdue(&mut self, id: EndpointId, started: Instant) {
        let is_waiting = self
            .slots
            .get(&id)
            .is_some_and(|slot| slot.flights.waits_for(started));
        if is_waiting
            && matches!(
                self.shared.tracker().current_run(id),
                Some((Outcome::Pass, _))
            )
        {
            self.shared.update(|tracker| tracker.set_overdue(id));
            self.confirm(id);
        }
    }

    /// Records the result of a probe. An aborted probe has none.
    fn finish(&mut self, result: Result<FinishedProbe, Aborted>) {
        let Ok((id, landing)) = result else {
            return;
        };
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };
        slot.flights.land(landing);
        while let Some(landing) = self
            .slots
            .get_mut(&id)
            .and_then(|it| it.flights.next_to_count())
        {
            self.count(id, *landing);
        }
        self.confirm(id);
    }

    fn count(&mut self, id: EndpointId, landing: Landing) {
        let Some(slot) = self.slots.get_mut(&id) else {
            return;
        };
        let took = landing.ended - landing.started;
        slot.durations.record(took);
        let observation = match landing.result {
            Ok(observation) => observation,
            Err(reason) => {
                if self.shared.tracker().set_trouble(id, &reason) {
                    let Endpoint {
                        service,
                        region,
                        probe,
                        ..
                    } = &*slot.endpoint;
                    tracing::warn!(endpoint = %id, %service, %region, probe = %probe.check, reason, "a probe does not count");
                }
                return;
            }
        };

        let is_too_close = slot.regular < landing.started + slot.endpoint.confirm_interval;
        match observation.outcome {
            Outcome::Pass => slot.usual_time = took.max(slot.usual_time * 7 / 8),
            // Together with the regular probe, a hastened failure would confirm too soon.
            Outcome::Fail if landing.was_hastened && is_too_close => {
                let later = slot.regular + interval(&slot.endpoint);
                self.schedule_regular(id, later);
            }
            Outcome::Fail => {}
        }
        let (started, ended) = (landing.started.into_std(), landing.ended.into_std());
        self.shared
            .update(|tracker| tracker.observe(id, observation, started, ended));
        self.hasten(id);
    }
}

/// A name that follows a failover would let the new region answer for the dead one.
fn of_own_region(observation: Observation, endpoint: &Endpoint) -> Result<Observation, String> {
    match observation.address {
        Some(address) if endpoint.foreign_addresses.contains(&address) => Err(format!(
            "its name leads to {address}, an address of another region: ask {} at its own address",
            endpoint.region
        )),
        _ => Ok(observation.naming(&endpoint.probe.check)),
    }
}
