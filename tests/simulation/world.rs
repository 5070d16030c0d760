//! The DNS providers: their records, and every request to them.
//!
//! A request takes effect after a delay, even if its sender has lost its power by then. Its answer may be late, missing or
//! wrong. The world keeps every write that arrived, and the invariants check them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use quorate::core::{Epoch, NameserverLine, NodeId, Record, RrSet, ServiceState};
use quorate::leader::Nameservers;
use quorate::providers::{
    ConditionalWrite, FenceReading, Grade, Provider, ProviderError, Reading, Receipt,
};
use tokio::{sync::oneshot, time::timeout};

use crate::simulation::{cluster::REGIONS, random::Random};

/// How long a node waits for an answer.
const PATIENCE: Duration = Duration::from_secs(4);
/// The longest delay of a request of grade C.
pub const LONGEST: Duration = Duration::from_secs(6);

/// How a provider misbehaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProviderFault {
    /// Requests take seconds, and overtake each other.
    Slow,
    /// Half of the writes take seconds, so that later writes arrive before them.
    DelayedWrites,
    /// Requests arrive, but no answer comes back.
    NoAnswers,
    /// It answers 429 and does nothing.
    TooManyRequests,
    /// It answers 500, sometimes although it carried out the write.
    ServerErrors,
}

/// A write that arrived at its provider. Times are in ms of the simulation.
#[derive(Debug, Clone)]
pub struct ArrivedWrite {
    pub sent_at: u64,
    pub arrived_at: u64,
    pub sender: NodeId,
    pub grade: Grade,
    pub change: ConditionalWrite,
    /// Whether no earlier write of this epoch may have been carried out when it was sent.
    pub is_first: bool,
    /// Whether the provider carried it out.
    pub is_applied: bool,
}

/// What somebody does to the record of a service without Quorate.
#[derive(Debug, Clone, Copy)]
pub enum OutsideChange {
    /// Terraform writes the values of a region, because its files say so.
    Reset(usize),
    /// A person deletes a TXT record that nobody seems to need.
    DeleteFence,
}

impl fmt::Display for OutsideChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reset(_) => "record reset",
            Self::DeleteFence => "fence deleted",
        })
    }
}

struct Pending {
    due: u64,
    sent_at: u64,
    sender: NodeId,
    grade: Grade,
    request: Request,
    is_first: bool,
    /// The provider carries out the request, but answers with an error or not at all.
    has_false_answer: bool,
    /// The provider does nothing and answers with this error.
    refusal: Option<ProviderError>,
}

enum Request {
    Read(Record, oneshot::Sender<Result<Reading, ProviderError>>),
    Write(
        Box<ConditionalWrite>,
        oneshot::Sender<Result<Receipt, ProviderError>>,
    ),
}

#[derive(Default)]
pub struct Inner {
    now: u64,
    /// The services that say that they are down, and in which region.
    down: BTreeSet<(&'static str, usize)>,
    fault: Option<ProviderFault>,
    /// The nodes with a wrong key.
    refused: BTreeSet<NodeId>,
    /// The epochs of the writes that may have been carried out, by the name of their fence.
    sent: BTreeSet<(String, Epoch)>,
    random: Option<Random>,
    pending: Vec<Pending>,
    records: BTreeMap<Record, RrSet>,
    /// The records that somebody else wrote last, not Quorate.
    reset: BTreeSet<Record>,
    /// By the name of the fence, which all records of one name share.
    fences: BTreeMap<String, quorate::core::Fence>,
    /// The writes that the invariants have not checked yet.
    pub arrived: VecDeque<ArrivedWrite>,
    requests: u64,
}

/// The world. Clones share it.
#[derive(Clone, Default)]
pub struct World(Arc<Mutex<Inner>>);

impl World {
    pub fn new(seed: u64) -> Self {
        let world = Self::default();
        world.lock().random = Some(Random::new(seed));
        world
    }

    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets these services say that they are down.
    pub fn set_down(&self, down: BTreeSet<(&'static str, usize)>) {
        self.lock().down = down;
    }

    pub fn is_down(&self, service: &str, region: usize) -> bool {
        self.lock()
            .down
            .iter()
            .any(|down| *down == (service, region))
    }

    /// Lets the providers misbehave, and refuse the nodes with a wrong key.
    pub fn set_provider_fault(&self, fault: Option<ProviderFault>, refused: BTreeSet<NodeId>) {
        let mut world = self.lock();
        (world.fault, world.refused) = (fault, refused);
    }

    /// Changes the records of a service without Quorate.
    pub fn change(&self, service: &ServiceState, change: OutsideChange) {
        let mut world = self.lock();
        match change {
            OutsideChange::Reset(region) => {
                world
                    .records
                    .extend(service.answers(&REGIONS[region].parse().expect("a name")));
                world.reset.extend(service.config().records.iter().cloned());
            }
            OutsideChange::DeleteFence => {
                world.fences.retain(|name, _| {
                    service
                        .config()
                        .records
                        .iter()
                        .all(|record| record.fence_name().to_string() != *name)
                });
            }
        }
    }

    /// A write that left the record like this arrives now, long after it was sent.
    pub fn write_late(&self, record: &Record, left: Reading) {
        let mut world = self.lock();
        world
            .records
            .extend(left.rrset.map(|rrset| (record.clone(), rrset)));
        world.reset.remove(record);
        if let FenceReading::Present(fence) = left.fence {
            world.fences.insert(record.fence_name().to_string(), fence);
        }
    }

    /// The provider of this grade, for one node.
    pub fn provider(&self, node: NodeId, grade: Grade) -> Arc<dyn Provider> {
        Arc::new(SimulatedProvider {
            world: self.clone(),
            node,
            grade,
        })
    }

    /// Moves the time to `now`. All requests that are due arrive.
    pub fn advance(&self, now: u64) {
        let due = {
            let mut world = self.lock();
            world.now = now;
            let (mut due, later): (Vec<_>, Vec<_>) = std::mem::take(&mut world.pending)
                .into_iter()
                .partition(|pending| pending.due <= now);
            world.pending = later;
            due.sort_by_key(|pending| pending.due);
            due
        };
        for pending in due {
            self.lock().arrive(pending);
        }
    }

    /// The current record and fence at the provider.
    pub fn read(&self, record: &Record) -> Reading {
        self.lock().read(record)
    }

    /// Whether the cluster waits for a person, because somebody else wrote values that no region has now.
    pub fn has_foreign_values(&self, service: &ServiceState) -> bool {
        let world = self.lock();
        let is_foreign = |record| {
            world.reset.contains(record)
                && service
                    .answering_region(record, &world.records[record])
                    .is_none()
        };
        // During a switch, the leader reports them as the reason why it is stalled, not as drift.
        let advises_override = service
            .error()
            .as_ref()
            .is_some_and(|why| why.to_string().contains("--override drift"));
        service.has_foreign_values()
            || advises_override && service.config().records.iter().any(is_foreign)
    }
}

impl Inner {
    fn read(&self, record: &Record) -> Reading {
        let fence = self.fences.get(&record.fence_name().to_string()).cloned();
        Reading {
            rrset: self.records.get(record).cloned(),
            fence: fence.map_or(FenceReading::Absent, FenceReading::Present),
        }
    }

    fn arrive(&mut self, pending: Pending) {
        let Pending {
            sent_at,
            sender,
            grade,
            request,
            is_first,
            has_false_answer,
            refusal,
            ..
        } = pending;
        self.requests += 1;
        match request {
            Request::Read(record, answer) => {
                let reading = self.read(&record);
                if !has_false_answer {
                    let _ = answer.send(refusal.map_or(Ok(reading), Err));
                }
            }
            Request::Write(change, answer) => {
                let current = self.read(&change.record);
                // Only this comparison keeps out a late write. A provider of grade C compares nothing.
                let condition_holds = grade == Grade::C
                    || change
                        .condition()
                        .is_none_or(|condition| *condition == current);
                let is_applied = refusal.is_none() && condition_holds;
                if is_applied {
                    self.records
                        .insert(change.record.clone(), change.rrset.clone());
                    self.reset.remove(&change.record);
                    self.fences
                        .insert(change.record.fence_name().to_string(), change.fence.clone());
                }
                let arrived_at = self.now;
                let arrived = ArrivedWrite {
                    sent_at,
                    arrived_at,
                    sender,
                    grade,
                    change: *change,
                    is_first,
                    is_applied,
                };
                let result = match refusal {
                    Some(error) => Err(error),
                    None if has_false_answer => Err(ProviderError::Indeterminate(
                        "500, although the write was carried out".to_owned(),
                    )),
                    None if !condition_holds => Err(ProviderError::Stale(
                        "the condition does not hold".to_owned(),
                    )),
                    None => Ok(Receipt(format!("request {}", self.requests))),
                };
                self.arrived.push_back(arrived);
                if !(has_false_answer && self.fault == Some(ProviderFault::NoAnswers)) {
                    let _ = answer.send(result);
                }
            }
        }
    }

    fn send(&mut self, sender: NodeId, grade: Grade, request: Request) {
        let random = self.random.get_or_insert_with(|| Random::new(0));
        let is_write = matches!(request, Request::Write(..));
        let longest = u64::try_from(LONGEST.as_millis()).unwrap();
        let (delay, has_false_answer, refusal) = match self.fault {
            _ if self.refused.contains(&sender) => {
                let (message, hint) = ("wrong key".to_owned(), "correct it".to_owned());
                (20, false, Some(ProviderError::Permanent { message, hint }))
            }
            None => (random.between(5, 60), false, None),
            Some(ProviderFault::Slow) if grade == Grade::C => {
                (random.between(50, longest - 100), false, None)
            }
            Some(ProviderFault::Slow) => (random.between(50, 15_000), false, None),
            Some(ProviderFault::DelayedWrites) if is_write && random.one_in(2) => {
                let longest = if grade == Grade::C { longest } else { 15_000 };
                (random.between(2_000, longest - 100), false, None)
            }
            Some(ProviderFault::DelayedWrites) => (random.between(5, 60), false, None),
            Some(ProviderFault::NoAnswers) => (random.between(5, 2_000), true, None),
            Some(ProviderFault::TooManyRequests) => {
                let retry_after = Some(Duration::from_millis(random.between(100, 3_000)));
                (
                    20,
                    false,
                    Some(ProviderError::Transient {
                        message: "429".to_owned(),
                        retry_after,
                    }),
                )
            }
            Some(ProviderFault::ServerErrors) if is_write && random.one_in(2) => {
                (random.between(5, 500), true, None)
            }
            Some(ProviderFault::ServerErrors) => (
                20,
                false,
                Some(ProviderError::Transient {
                    message: "500".to_owned(),
                    retry_after: None,
                }),
            ),
        };
        let is_first = match &request {
            Request::Write(change, _) => {
                let write = (change.record.fence_name().to_string(), change.fence.epoch);
                let is_first = !self.sent.contains(&write);
                if refusal.is_none() {
                    self.sent.insert(write);
                }
                is_first
            }
            Request::Read(..) => false,
        };
        let (sent_at, due) = (self.now, self.now + delay);
        self.pending.push(Pending {
            due,
            sent_at,
            sender,
            grade,
            request,
            is_first,
            has_false_answer,
            refusal,
        });
    }
}

/// One node's client of a provider.
struct SimulatedProvider {
    world: World,
    node: NodeId,
    grade: Grade,
}

impl fmt::Debug for SimulatedProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimulatedProvider({}, {})", self.node, self.grade)
    }
}

#[async_trait]
impl Provider for SimulatedProvider {
    fn grade(&self) -> Grade {
        self.grade
    }

    fn longest_request(&self) -> Duration {
        LONGEST
    }

    fn supports_weights(&self, _: &Record) -> bool {
        true
    }

    async fn read(&self, record: &Record) -> Result<Reading, ProviderError> {
        let (answer, read) = oneshot::channel();
        self.world
            .lock()
            .send(self.node, self.grade, Request::Read(record.clone(), answer));
        let late = || ProviderError::Transient {
            message: "no answer".to_owned(),
            retry_after: None,
        };
        timeout(PATIENCE, read)
            .await
            .map_err(|_| late())?
            .map_err(|_| late())?
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt, ProviderError> {
        change.check_values(|_| true)?;
        let (answer, written) = oneshot::channel();
        self.world.lock().send(
            self.node,
            self.grade,
            Request::Write(Box::new(change.clone()), answer),
        );
        let unknown = || ProviderError::Indeterminate("no answer".to_owned());
        timeout(PATIENCE, written)
            .await
            .map_err(|_| unknown())?
            .map_err(|_| unknown())?
    }
}

/// Nameservers that answer with the current records of the providers.
pub struct SimulatedNameservers(pub World);

#[async_trait]
impl Nameservers for SimulatedNameservers {
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        let agrees = || self.0.read(record).rrset.as_ref() == Some(wanted);
        let (agrees, answer) = (agrees(), format!("{:?}", self.0.read(record).rrset));
        vec![NameserverLine {
            record: record.to_string(),
            server: "ns.test".to_owned(),
            answer,
            agrees,
        }]
    }
}
