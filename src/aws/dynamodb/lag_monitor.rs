//! Measures how far replicas are behind: writes heartbeats in one region, and reads them in another.
//!
//! ```text
//!   writer, one per table and region written to                       reader, one per link
//!   Accepted ◀─▶ Throttled ◀─▶ Unavailable { since } ◀─▶ Refused      the newest heartbeat of this term, and the replica's status
//! ```
//! Writers and readers never wait for each other, nor does one link wait for another. The latest results are kept, and
//! their age is part of the answer.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::{Description, Heartbeat, HeartbeatKey, KeySchema, Tables, status::explain_status};
use crate::aws::AwsError;
use crate::core::{ClusterId, Lag, LogTime, Replica, SAMPLE_TTL, Table};

/// How often a usable replica is asked for its status.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);
/// How often an unusable replica is asked for its status.
const UNUSABLE_STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// One table between two AWS regions, which may be one and the same.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicationLink {
    pub table: String,
    /// The AWS region in which heartbeats are written.
    pub through: String,
    /// The AWS region in which they are read.
    pub read: String,
}

/// The leader that writes the heartbeats.
#[derive(Clone)]
pub struct HeartbeatAuthor {
    /// In every heartbeat's key.
    pub cluster: ClusterId,
    /// In every heartbeat.
    pub term: u64,
    /// The leader's log time.
    pub clock: Arc<dyn Fn() -> LogTime + Send + Sync>,
}

/// Measures any number of links. Dropping it stops its tasks.
pub struct LagMonitor {
    tables: Arc<dyn Tables>,
    author: HeartbeatAuthor,
    every: Duration,
    writers: BTreeMap<Table, Background<HeartbeatState>>,
    readers: BTreeMap<ReplicationLink, Background<ReplicaState>>,
}

impl LagMonitor {
    /// Measures nothing yet. `every` is the interval of heartbeats, and of looking for them.
    pub fn new(tables: Arc<dyn Tables>, author: HeartbeatAuthor, every: Duration) -> Self {
        Self { tables, author, every, writers: BTreeMap::new(), readers: BTreeMap::new() }
    }

    /// Measures these links and no others.
    pub fn follow(&mut self, links: &BTreeSet<ReplicationLink>) {
        let sources: BTreeSet<Table> = links.iter().map(ReplicationLink::source).collect();
        self.writers.retain(|source, _| sources.contains(source));
        self.readers.retain(|link, _| links.contains(link));
        for source in sources {
            self.writers.entry(source.clone()).or_insert_with(|| {
                let (tables, author) = (self.tables.clone(), self.author.clone());
                Background::spawn(|latest| write_heartbeats(tables, author, self.every, source, latest))
            });
        }
        for link in links {
            self.readers.entry(link.clone()).or_insert_with(|| {
                let (tables, author) = (self.tables.clone(), self.author.clone());
                Background::spawn(|latest| observe_replica(tables, author, self.every, link.clone(), latest))
            });
        }
    }

    /// The latest result for a link.
    pub fn reading(&self, link: &ReplicationLink) -> (Replica, Lag) {
        let not_yet = || "not measured yet".to_owned();
        let Some(reader) = self.readers.get(link) else {
            return (Replica::Unknown(not_yet()), Lag::Unknown(not_yet()));
        };
        let observed = reader.latest();
        let heartbeats = self.writers.get(&link.source()).map(Background::latest).unwrap_or_default();
        let lag = observed.lag(&link.read, &heartbeats);
        (observed.replica.unwrap_or_else(|| Replica::Unknown(not_yet())), lag)
    }
}

impl ReplicationLink {
    fn source(&self) -> Table {
        Table { table: self.table.clone(), region: self.through.clone() }
    }

    fn destination(&self) -> Table {
        Table { table: self.table.clone(), region: self.read.clone() }
    }
}

/// A task that publishes its latest result. It ends when this is dropped.
struct Background<T> {
    latest: watch::Receiver<T>,
    _task: AbortOnDropHandle<()>,
}

impl<T: Clone + Default + Send + Sync + 'static> Background<T> {
    fn spawn<F: Future<Output = ()> + Send + 'static>(task: impl FnOnce(watch::Sender<T>) -> F) -> Self {
        let (sender, latest) = watch::channel(T::default());
        Self { latest, _task: AbortOnDropHandle::new(tokio::spawn(task(sender))) }
    }

    fn latest(&self) -> T {
        self.latest.borrow().clone()
    }
}

/// How the region that receives the writes answers them.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
enum HeartbeatState {
    /// It accepts them, or none was written yet.
    #[default]
    Accepted,
    /// It limits their number, so it is up.
    Throttled,
    /// It does not answer. `since` is when the first unanswered write began.
    Unavailable { since: LogTime },
    /// It refuses them, so nothing can be measured.
    Refused(String),
}

impl HeartbeatState {
    /// The state after a write that began at `began`.
    fn after(&self, began: LogTime, outcome: Result<(), AwsError>) -> Self {
        let error = match outcome {
            Ok(()) => return Self::Accepted,
            Err(error) => error,
        };
        match error {
            AwsError::Unavailable(_) => match self {
                Self::Unavailable { since } => Self::Unavailable { since: *since },
                _ => Self::Unavailable { since: began },
            },
            AwsError::Refused { code, .. } if is_throttling(&code) => Self::Throttled,
            AwsError::Refused { code, .. } if code == "ConditionalCheckFailedException" => Self::Refused(
                "the table has a heartbeat of a later term: if that cluster no longer exists, delete its item"
                    .to_owned(),
            ),
            error => Self::Refused(error.to_string()),
        }
    }

    fn log(&self, Table { table, region }: &Table) {
        match self {
            Self::Accepted => tracing::info!(table, region, "the region accepts heartbeats"),
            Self::Throttled => tracing::warn!(table, region, "the region throttles heartbeats"),
            Self::Unavailable { .. } => tracing::warn!(table, region, "the region does not answer heartbeats"),
            Self::Refused(reason) => tracing::warn!(table, region, reason, "the region refuses heartbeats"),
        }
    }
}

fn is_throttling(code: &str) -> bool {
    matches!(code, "ProvisionedThroughputExceededException" | "RequestLimitExceeded" | "ThrottlingException")
}

/// What a reader found in its region.
#[derive(Debug, Default, Clone)]
struct ReplicaState {
    /// The newest heartbeat of this term, as of the last answer.
    newest: Option<LogTime>,
    /// Why `newest` is `None`; empty before the first answer.
    none_because: String,
    /// When the region answered last.
    answered: Option<Instant>,
    replica: Option<Replica>,
}

impl ReplicaState {
    fn record_heartbeat(&mut self, term: u64, answer: Result<Option<Heartbeat>, AwsError>) {
        match answer {
            Ok(heartbeat) => {
                self.answered = Some(Instant::now());
                // If somebody deletes or overwrites the item, the lag becomes unknown, and not zero.
                self.newest = heartbeat.filter(|heartbeat| heartbeat.term == term).map(|heartbeat| heartbeat.at);
                self.none_because = match heartbeat {
                    Some(heartbeat) if heartbeat.term != term => "only heartbeats of an earlier leader have arrived",
                    _ => "no heartbeat has arrived",
                }
                .to_owned();
            }
            // The newest heartbeat stays, and gets older.
            Err(error) => self.none_because = format!("it cannot be read: {error}"),
        }
    }

    fn lag(&self, region: &str, heartbeats: &HeartbeatState) -> Lag {
        let failing = match heartbeats {
            HeartbeatState::Refused(why) => return Lag::Unknown(format!("no heartbeat can be written: {why}")),
            HeartbeatState::Unavailable { since } => Some(*since),
            HeartbeatState::Accepted | HeartbeatState::Throttled => None,
        };
        let Some(seen) = self.newest else {
            return Lag::Unknown(if self.none_because.is_empty() {
                "not measured yet".to_owned()
            } else if failing.is_some() {
                format!("{region}: {}, and no more can be written", self.none_because)
            } else {
                format!("{region}: {}", self.none_because)
            });
        };
        if self.answered.is_some_and(|at| at.elapsed() <= SAMPLE_TTL) {
            Lag::Seen { seen, failing }
        } else {
            Lag::Unknown(format!("{region} has not answered for more than {} s", SAMPLE_TTL.as_secs()))
        }
    }
}

async fn write_heartbeats(
    tables: Arc<dyn Tables>,
    author: HeartbeatAuthor,
    every: Duration,
    source: Table,
    latest: watch::Sender<HeartbeatState>,
) {
    let mut ticks = ticks(every);
    let mut known_keys = None;
    loop {
        ticks.tick().await;
        let began = (author.clock)();
        let heartbeat = Heartbeat { term: author.term, at: began };
        let outcome = match keys(&mut known_keys, tables.as_ref(), &source).await {
            Ok(keys) => {
                let key = HeartbeatKey::new(keys, &author.cluster, &source.region);
                tables.write_heartbeat(&source, &key, heartbeat).await
            }
            Err(error) => Err(error),
        };
        let state = latest.borrow().after(began, outcome);
        if state != *latest.borrow() {
            state.log(&source);
            latest.send_replace(state);
        }
    }
}

/// Reads the heartbeats that arrive, and the status of the replica.
async fn observe_replica(
    tables: Arc<dyn Tables>,
    author: HeartbeatAuthor,
    every: Duration,
    link: ReplicationLink,
    latest: watch::Sender<ReplicaState>,
) {
    let destination = link.destination();
    let read_heartbeats = async {
        let mut ticks = ticks(every);
        let mut known_keys = None;
        loop {
            ticks.tick().await;
            let answer = match keys(&mut known_keys, tables.as_ref(), &destination).await {
                Ok(keys) => {
                    let key = HeartbeatKey::new(keys, &author.cluster, &link.through);
                    tables.read_heartbeat(&destination, &key).await
                }
                Err(error) => Err(error),
            };
            latest.send_modify(|state| state.record_heartbeat(author.term, answer));
        }
    };
    let read_status = async {
        loop {
            let replica = replica(&link, tables.describe(&destination).await);
            let pause = if matches!(replica, Replica::Usable(_)) { STATUS_INTERVAL } else { UNUSABLE_STATUS_INTERVAL };
            latest.send_modify(|state| state.replica = Some(replica));
            sleep(pause).await;
        }
    };
    tokio::join!(read_heartbeats, read_status);
}

fn ticks(every: Duration) -> tokio::time::Interval {
    let mut ticks = interval(every);
    // After a delay, missed heartbeats are skipped.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// The names of a table's keys, which never change: read once.
async fn keys<'k>(
    known: &'k mut Option<KeySchema>,
    tables: &dyn Tables,
    table: &Table,
) -> Result<&'k KeySchema, AwsError> {
    match known {
        Some(keys) => Ok(keys),
        unknown => Ok(unknown.insert(tables.describe(table).await?.keys)),
    }
}

/// Whether the replica can be used, from its region's own answer.
fn replica(link: &ReplicationLink, answer: Result<Description, AwsError>) -> Replica {
    let ReplicationLink { table, through, read } = link;
    let description = match answer {
        Ok(description) => description,
        Err(error) if error.is("ResourceNotFoundException") => {
            return Replica::Unusable(format!(
                "there is none: `quoratectl dynamodb replicate {table} --to {read}` creates it"
            ));
        }
        Err(error) => return Replica::Unknown(error.to_string()),
    };
    if through != read && !description.replicas.contains_key(through) {
        return Replica::Unusable(format!("a table of its own, and no replica of the one in {through}"));
    }
    let status = description.replicas.get(read).map_or(&description.status, |line| &line.status);
    let explained = explain_status(status);
    if explained.usable {
        Replica::Usable(status.clone())
    } else {
        Replica::Unusable(format!("{status}: {}", explained.means))
    }
}
