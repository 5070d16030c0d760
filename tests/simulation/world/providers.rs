//! The providers' APIs. A request takes effect after a delay, even if its sender is gone by then.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use quorate::providers::budget::{Budget, Limit};
use quorate::providers::{
    self, ConditionalWrite, Finding, Grade, ProviderError, Reading, Receipt, Result, subject,
};
use quorate::rules::{ClusterId, FencingToken, Record};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::records::{Traffic, key_of};
use super::{SharedWorld, World};
use crate::simulation::script::{App, Fault, Provider, Seat};

/// How long a node waits for an answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(4);
/// The provider of grade C promises to carry out no request later than this. Only `stuck-writes` breaks that promise.
pub const LONGEST_REQUEST: u64 = 6_000;
const LIMIT_PERIOD: u64 = 60_000;

impl Provider {
    /// Its `check_every`: the shortest, one in between, and the default.
    pub fn record_period(self) -> u64 {
        [1, 24, 360][self.0] * 60_000
    }

    /// The time in which the manual promises a check of the right to write in its zone.
    pub fn zone_period(self) -> u64 {
        [1, 1, 15][self.0] * 60_000
    }
}

/// A line of a provider's log.
#[derive(Debug, Clone)]
pub struct SentWrite {
    pub at: u64,
    pub sender: Seat,
    pub app: App,
    pub epoch: u64,
    pub traffic: Traffic,
}

#[derive(Default)]
pub struct Requests {
    pub writes: Vec<SentWrite>,
    /// When each edit of a scratch record began.
    pub scratch_edits: Vec<u64>,
    /// When the limit of calls last refused one.
    pub limited_at: Option<u64>,
    under_way: Vec<Request>,
    counted_calls: VecDeque<u64>,
}

struct Request {
    due: u64,
    record: Record,
    change: Option<ConditionalWrite>,
    fate: Fate,
    reply: oneshot::Sender<Result<Reading>>,
}

enum Fate {
    Answered,
    Refused(ProviderError),
    /// It is carried out, and its sender does not learn that.
    Unanswered,
    /// The same, but only for the values of a write.
    Stuck,
}

fn transient(message: &str, retry_after: Option<u64>) -> ProviderError {
    ProviderError::Transient {
        message: message.to_owned(),
        retry_after: retry_after.map(Duration::from_millis),
    }
}

fn forbidden(message: &str) -> ProviderError {
    ProviderError::Permanent {
        message: message.to_owned(),
        hint: "correct the key".to_owned(),
    }
}

fn missing_right() -> Finding {
    Finding::fail(subject::PERMISSIONS, "403", "grant the permission")
}

impl World {
    pub(super) fn deliver_requests(&mut self) {
        let now = self.now;
        let mut due: Vec<_> = self
            .requests
            .under_way
            .extract_if(.., |request| request.due <= now)
            .collect();
        due.sort_by_key(|request| request.due);
        for request in due {
            let answer = match request.fate {
                Fate::Refused(error) => Err(error),
                Fate::Answered => self.carry_out(&request.record, request.change),
                Fate::Unanswered => {
                    let _ = self.carry_out(&request.record, request.change);
                    continue;
                }
                Fate::Stuck => {
                    if let (Some(change), Some(key)) = (request.change, key_of(&request.record)) {
                        self.records
                            .0
                            .entry(key)
                            .or_default()
                            .write(now, change.rrset, None);
                    }
                    continue;
                }
            };
            // Its sender may be gone.
            let _ = request.reply.send(answer);
        }
    }

    fn carry_out(&mut self, record: &Record, change: Option<ConditionalWrite>) -> Result<Reading> {
        let reading = self.records.read(record);
        if let (Some(change), Some(key)) = (change, key_of(record)) {
            // Only this comparison keeps out a late write.
            if key.1 != Provider::UNCONDITIONAL
                && change
                    .condition()
                    .is_some_and(|condition| *condition != reading)
            {
                return Err(ProviderError::Stale(
                    "the condition does not hold".to_owned(),
                ));
            }
            let stored = self.records.0.entry(key).or_default();
            stored.write(self.now, change.rrset, Some(change.fence));
            stored.raise_ttl(key.1, &self.faults);
        }
        Ok(reading)
    }

    pub fn call_limit(&self, provider: Provider) -> Option<u32> {
        self.cluster
            .value("call_limit")
            .filter(|_| provider == Provider::LIMITED)
    }

    /// Counts a call, or says how long the caller must wait.
    fn count_call(&mut self, provider: Provider) -> Option<u64> {
        let limit = self.call_limit(provider)?;
        let calls = &mut self.requests.counted_calls;
        calls.retain(|at| at + LIMIT_PERIOD > self.now);
        if calls.len() < limit as usize {
            calls.push_back(self.now);
            return None;
        }
        self.requests.limited_at = Some(self.now);
        Some(calls[0] + LIMIT_PERIOD - self.now)
    }

    /// What becomes of a request, and after which delay.
    fn fate(&mut self, provider: Provider, is_write: bool) -> (Fate, u64) {
        let usual = self.random.between(5, 60);
        if let Some(wait) = self.count_call(provider) {
            return (Fate::Refused(transient("429", Some(wait))), usual);
        }
        let longest = if provider == Provider::UNCONDITIONAL {
            LONGEST_REQUEST - 100
        } else {
            15_000
        };
        match self
            .faults
            .active()
            .iter()
            .rfind(|fault| fault.broken_api() == Some(provider))
        {
            Some(Fault::ProviderDown(_)) => {
                (Fate::Refused(transient("no connection", None)), usual)
            }
            Some(Fault::ProviderBusy(_)) => (
                Fate::Refused(transient("429", Some(self.random.between(100, 3_000)))),
                usual,
            ),
            Some(Fault::ProviderErrors(_)) if is_write && self.random.one_in(2) => {
                (Fate::Unanswered, usual)
            }
            Some(Fault::ProviderErrors(_)) => (Fate::Refused(transient("500", None)), usual),
            Some(Fault::ProviderMute(_)) => (Fate::Unanswered, self.random.between(5, 2_000)),
            Some(Fault::ProviderSlow(_)) => (Fate::Answered, self.random.between(50, longest)),
            Some(Fault::LateWrites(_, delay)) if is_write => (Fate::Answered, delay.0.min(longest)),
            Some(Fault::StuckWrites(delay)) if is_write => (Fate::Stuck, delay.0),
            _ => (Fate::Answered, usual),
        }
    }
}

/// One node's client of one provider.
pub struct Client {
    world: SharedWorld,
    seat: Seat,
    provider: Provider,
    budget: Option<Budget>,
}

impl Client {
    pub fn new(world: &SharedWorld, seat: Seat, provider: Provider) -> Self {
        let budget = |calls| {
            Budget::new(Limit {
                calls,
                per: Duration::from_millis(LIMIT_PERIOD),
            })
        };
        Self {
            world: world.clone(),
            seat,
            provider,
            budget: world.lock().call_limit(provider).map(budget),
        }
    }

    fn refuses_all(&self) -> bool {
        let world = self.world.lock();
        world.faults.has(&Fault::ProviderRefuses(self.provider))
    }

    fn may_write(&self, record: &Record) -> bool {
        !self.world.lock().faults.any(|fault| {
            *fault == Fault::ProviderRefuses(self.provider)
                || key_of(record).is_some_and(|(app, _)| fault.locked_out(app) == Some(self.seat))
        })
    }

    fn send(
        &self,
        record: &Record,
        change: Option<&ConditionalWrite>,
    ) -> oneshot::Receiver<Result<Reading>> {
        let is_forbidden = change.is_some() && !self.may_write(record);
        let world = &mut *self.world.lock();
        let (fate, delay) = if world.faults.has(&Fault::WrongKey(self.seat)) {
            (Fate::Refused(forbidden("wrong key")), 20)
        } else if is_forbidden {
            (Fate::Refused(forbidden("403")), 20)
        } else {
            world.fate(self.provider, change.is_some())
        };
        if let (Some(change), Some((app, _))) = (change, key_of(record)) {
            let traffic = Traffic::of(&change.rrset);
            world.requests.writes.push(SentWrite {
                at: world.now,
                sender: self.seat,
                app,
                epoch: change.fence.epoch.0,
                traffic,
            });
        }
        let (reply, answer) = oneshot::channel();
        world.requests.under_way.push(Request {
            due: world.now + delay,
            record: record.clone(),
            change: change.cloned(),
            fate,
            reply,
        });
        answer
    }

    async fn call(&self, record: &Record, change: Option<&ConditionalWrite>) -> Result<Reading> {
        if let Some(budget) = &self.budget {
            budget.spend().await?;
        }
        match timeout(CALL_TIMEOUT, self.send(record, change)).await {
            Ok(Ok(answer)) => answer,
            _ if change.is_some() => Err(ProviderError::Indeterminate("no answer".to_owned())),
            _ => Err(transient("no answer", None)),
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "provider {} at seat {}", self.provider, self.seat)
    }
}

#[async_trait]
impl providers::Provider for Client {
    fn grade(&self) -> Grade {
        [Grade::A, Grade::B, Grade::C][self.provider.0]
    }

    fn longest_request(&self) -> Duration {
        Duration::from_millis(LONGEST_REQUEST)
    }

    fn publication_time(&self, _: &Record) -> Option<Duration> {
        let time = self.world.lock().cluster.time("publication");
        time.map(Duration::from_millis)
    }

    fn budget(&self) -> Option<&Budget> {
        self.budget.as_ref()
    }

    fn writes_without_read(&self) -> bool {
        self.grade() == Grade::A && self.budget.is_none()
    }

    /// A world has few services, so its second switch already belongs to a rush.
    fn reads_before_burst(&self) -> usize {
        1
    }

    fn supports_weights(&self, _: &Record) -> bool {
        true
    }

    fn publishes_values(&self, record: &Record) -> bool {
        record.ttl > 0
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let mut reading = self.call(record, None).await?;
        // The world keeps one type for each name.
        let has_other_type = |rrset: &mut quorate::rules::RrSet| {
            let parts = rrset.parts();
            parts
                .iter()
                .flat_map(|part| &part.values)
                .any(|value| !value.fits(record.rtype))
        };
        reading.rrset.take_if(has_other_type);
        Ok(reading)
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        let is_hidden = self.hides_rights() && self.refuses_all();
        if self.may_write(record) || is_hidden {
            vec![]
        } else {
            vec![missing_right()]
        }
    }

    fn hides_rights(&self) -> bool {
        self.provider == Provider::UNCONDITIONAL && self.world.lock().cluster.has("rights")
    }

    async fn edit_scratch_record(&self, record: &Record, _: &ClusterId) -> Result<Option<Finding>> {
        {
            let world = &mut *self.world.lock();
            world.requests.scratch_edits.push(world.now);
        }
        self.call(record, None).await?;
        Ok(self.refuses_all().then(missing_right))
    }

    fn deletes_fence(&self, record: &Record) -> bool {
        record.rtype.is_in_dns()
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        if !self.may_write(record) {
            return Err(forbidden("403"));
        }
        self.call(record, None).await?;
        let world = &mut *self.world.lock();
        let stored = key_of(record).and_then(|key| world.records.0.get_mut(&key));
        let Some(stored) = stored.filter(|stored| stored.fence.as_ref() == Some(expected)) else {
            return Err(ProviderError::Stale(
                "the condition does not hold".to_owned(),
            ));
        };
        stored.fence = None;
        stored.fence_edited_at = Some(world.now);
        Ok(())
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        self.call(&change.record, Some(change)).await?;
        Ok(Receipt("done".to_owned()))
    }
}
