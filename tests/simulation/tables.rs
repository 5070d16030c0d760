//! A global table in two AWS regions. Replication takes a fixed time, and what is under way when a region dies is lost.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use quorate::aws::AwsError;
use quorate::aws::dynamodb::{
    Description, Heartbeat, HeartbeatKey, KeySchema, KeyType, ReplicaLine, Tables,
};
use quorate::core::Table;
use tokio::time::sleep;

/// The AWS regions of west and east.
pub const AWS_REGIONS: [&str; 2] = ["eu-west-3", "us-east-1"];
/// How long a request is under way, and its answer.
const LATENCY: Duration = Duration::from_millis(40);
/// After these times the real client gives up.
const ITEM_TIMEOUT: Duration = Duration::from_secs(1);
const TABLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The table. Clones share it.
#[derive(Clone, Default)]
pub struct GlobalTable(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    delay: Duration,
    /// From then on nothing arrives in the other region.
    stalled: Option<Instant>,
    is_west_dead: bool,
    /// The accepted heartbeats by key: where, when, and which.
    heartbeats: BTreeMap<String, Vec<(String, Instant, Heartbeat)>>,
}

impl GlobalTable {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_delay(&self, delay: Duration) {
        self.lock().delay = delay;
    }

    pub fn stall(&self) {
        self.lock().stalled.get_or_insert_with(Instant::now);
    }

    /// Replication catches up.
    pub fn resume(&self) {
        self.lock().stalled = None;
    }

    pub fn kill_west(&self) {
        self.stall();
        self.lock().is_west_dead = true;
    }

    /// What was acknowledged until then has arrived in the other region, and nothing else.
    pub fn replicated_until(&self) -> Instant {
        let table = self.lock();
        table
            .stalled
            .unwrap_or_else(Instant::now)
            .checked_sub(table.delay)
            .expect("the clock begins late enough")
    }

    /// Lets a request travel to its region. A dead region never answers.
    async fn reach(&self, table: &Table, timeout: Duration) -> Result<(), AwsError> {
        sleep(LATENCY).await;
        if table.region == AWS_REGIONS[0] && self.lock().is_west_dead {
            sleep(timeout.saturating_sub(LATENCY)).await;
            return Err(AwsError::Unavailable("no answer in time".to_owned()));
        }
        Ok(())
    }
}

#[async_trait]
impl Tables for GlobalTable {
    async fn sign_in(&self, _: &Table) -> Result<(), AwsError> {
        Ok(())
    }

    fn seconds_ahead(&self) -> Option<i64> {
        None
    }

    async fn describe(&self, table: &Table) -> Result<Description, AwsError> {
        self.reach(table, TABLE_TIMEOUT).await?;
        sleep(LATENCY).await;
        let active = ReplicaLine {
            status: "ACTIVE".to_owned(),
            description: None,
            progress: None,
        };
        Ok(Description {
            status: active.status.clone(),
            keys: KeySchema {
                hash: ("key".to_owned(), KeyType::Text),
                range: None,
            },
            replicas: AWS_REGIONS
                .map(|region| (region.to_owned(), active.clone()))
                .into(),
            billing: "PAY_PER_REQUEST".to_owned(),
            stream: Some("NEW_AND_OLD_IMAGES".to_owned()),
            global_version: Some("2019.11.21".to_owned()),
            may_be_legacy: false,
            is_strongly_consistent: false,
        })
    }

    async fn write_heartbeat(
        &self,
        table: &Table,
        key: &HeartbeatKey,
        heartbeat: Heartbeat,
    ) -> Result<(), AwsError> {
        self.reach(table, ITEM_TIMEOUT).await?;
        let is_newest = {
            let mut inner = self.lock();
            let accepted = inner.heartbeats.entry(format!("{key:?}")).or_default();
            let is_newest = accepted.last().is_none_or(|(_, _, last)| *last < heartbeat);
            if is_newest {
                accepted.push((table.region.clone(), Instant::now(), heartbeat));
            }
            is_newest
        };
        sleep(LATENCY).await;
        let code = "ConditionalCheckFailedException".to_owned();
        if is_newest {
            Ok(())
        } else {
            Err(AwsError::Refused {
                code,
                message: String::new(),
            })
        }
    }

    async fn may_write(&self, table: &Table, _: &HeartbeatKey) -> Result<(), AwsError> {
        self.reach(table, ITEM_TIMEOUT).await
    }

    async fn read_heartbeat(
        &self,
        table: &Table,
        key: &HeartbeatKey,
    ) -> Result<Option<Heartbeat>, AwsError> {
        self.reach(table, ITEM_TIMEOUT).await?;
        let until = self.replicated_until();
        let newest = self
            .lock()
            .heartbeats
            .get(&format!("{key:?}"))
            .and_then(|accepted| {
                let mut arrived = accepted
                    .iter()
                    .filter(|(region, at, _)| *region == table.region || *at <= until);
                arrived.next_back().map(|(_, _, heartbeat)| *heartbeat)
            });
        sleep(LATENCY).await;
        Ok(newest)
    }
}
