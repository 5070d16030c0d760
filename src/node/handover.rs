//! A leader hands over if it cannot write or store and another node can, if another node hears the sites that it lacks, or if its
//! clock is wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Node;
use quorate_api::operations::members::run_audited;
use quorate_base::runtime::run_blocking;
use quorate_rules::{Actor, MembershipChange, NodeId, Record, ServiceName};
use quorate_telling::ClusterState;

/// How long another node must seem to have more links. Nodes notice a dead peer up to three seconds apart.
const LINKS_SETTLE: Duration = Duration::from_secs(5);
/// How often the links are compared.
const LINKS_INTERVAL: Duration = Duration::from_millis(500);
/// How often a node compares its clock with those of its peers.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);
/// A smaller error costs no leadership. If a provider refuses it, the checks of the records hand over.
const HARMLESS_CLOCK_ERROR: Duration = Duration::from_mins(30);
/// For how long its clock must be wrong. When all clocks are set together, the peers' answers need a moment to show that.
const CLOCK_SETTLE: Duration = Duration::from_secs(3);
/// The pause after a handover for a wrong clock. If this node is the only one that can write, it soon leads again.
const CLOCK_PAUSE: Duration = Duration::from_mins(10);
/// How often the leader looks at its disk.
const DISK_INTERVAL: Duration = Duration::from_secs(1);

/// Places, each with the reason why this node cannot write there; `None` if it can.
pub(super) type WriteErrors = BTreeMap<String, Option<String>>;

/// What this node found when it last checked where it can write.
#[derive(Debug, Default, Clone)]
pub(super) struct WriteChecks {
    pub zones: WriteErrors,
    pub tables: WriteErrors,
    /// The records that were inspected since, in words, and whether each has failed. `None` for one that was left out.
    pub inspected: BTreeMap<String, Option<bool>>,
}

/// A record that this node cannot write.
#[derive(Debug, Clone)]
pub(super) struct Unwritable {
    pub service: ServiceName,
    pub record: Record,
    pub error: String,
}

impl WriteChecks {
    pub fn all(self) -> WriteErrors {
        self.zones.into_iter().chain(self.tables).collect()
    }
}

impl Node {
    pub(super) fn write_checks(&self) -> WriteChecks {
        self.write_checks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Changes the results, and has the next report carry them.
    pub(super) fn update_write_checks(&self, change: impl FnOnce(&mut WriteChecks)) {
        let mut checks = self
            .write_checks
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        change(&mut checks);
        self.prober.tracker().set_zones(checks.clone().all());
    }

    /// Hands over if another node can write one of the records. Outside an outage, no other service may lose by it.
    ///
    /// A record that no node can write must not hide one that another node can.
    pub(super) async fn hand_over_for_records(self: Arc<Self>, records: Vec<Unwritable>) {
        let (own_id, checks) = (self.raft.id(), self.write_checks());
        let state = self.raft.with_machine(ClusterState::clone);
        let choose = move || {
            let rescue = |it: &Unwritable| {
                state
                    .handover()
                    .rescuer(own_id, state.services().get(&it.service)?)
            };
            let relieve = |it: &Unwritable| {
                // The broken record of a forgotten service moves no leadership.
                let zone = it.record.zone_place();
                checks.zones.get(&zone)?.as_ref()?;
                // A leader that cannot write DNS is of no use, so a node without the tables is still better.
                let with_tables =
                    state
                        .handover()
                        .handover_target(own_id, &checks.clone().all(), &zone);
                with_tables.or_else(|| {
                    state
                        .handover()
                        .handover_target(own_id, &checks.zones, &zone)
                })
            };
            let rescued = records
                .iter()
                .find_map(|it| Some((rescue(it)?, it.clone())));
            rescued.or_else(|| {
                let mut zones = BTreeSet::new();
                records
                    .iter()
                    .filter(|it| zones.insert(it.record.zone_place()))
                    .find_map(|it| Some((relieve(it)?, it.clone())))
            })
        };
        let Some((to, Unwritable { record, error, .. })) = run_blocking(choose).await else {
            return;
        };
        // The other node's last check may be hours old. The provider may have failed for all nodes since then.
        match self.check_write(to, &record).await {
            Ok(()) => self.hand_over(to, &error).await,
            Err(why) => info!("no handover: node {to} cannot write {why}"),
        }
    }

    /// Hands over whenever this node leads, and misses a site that another node hears and a verdict needs. Never returns.
    pub(super) async fn watch_links(self: Arc<Self>) {
        let own_id = self.raft.id();
        let mut was_best = Instant::now();
        loop {
            sleep(LINKS_INTERVAL).await;
            if self
                .raft
                .with_state(|it| it.electorate().better_linked(own_id).is_empty())
            {
                was_best = Instant::now();
            }
            let is_leader = self.raft.leadership().borrow().is_leader;
            if is_leader
                && was_best.elapsed() >= LINKS_SETTLE
                && let Some(to) = self
                    .raft
                    .with_state(|it| it.handover().better_listener(own_id))
            {
                let reason =
                    format!("node {own_id} cannot end an outage, and node {to} reaches more nodes");
                self.transfer(to, reason).await;
            }
        }
    }

    /// Hands over whenever this node leads and cannot store. Never returns.
    ///
    /// A disk that is only slow is no reason: the others commit without it, and an election voids all opinions.
    pub(super) async fn watch_own_disk(self: Arc<Self>) {
        let own_id = self.raft.id();
        loop {
            sleep(DISK_INTERVAL).await;
            if !self.raft.can_store(own_id)
                && self.raft.has_storing_majority()
                && self.raft.live_leader().is_some()
                && let Some(to) = self.raft.best_successor()
            {
                self.transfer(to, format!("node {own_id} cannot store"))
                    .await;
            }
        }
    }

    /// Hands over whenever this node leads with a wrong clock, by which it may refuse people's certificates. Never returns.
    pub(super) async fn watch_own_clock(self: Arc<Self>) {
        let mut was_right = Instant::now();
        loop {
            sleep(CLOCK_INTERVAL).await;
            let error = self.raft.clock_error();
            let Some(error) = error.filter(|error| error.exceeds(HARMLESS_CLOCK_ERROR)) else {
                was_right = Instant::now();
                continue;
            };
            if was_right.elapsed() >= CLOCK_SETTLE
                && let Some(to) = self.raft.best_successor()
                && self
                    .raft
                    .status()
                    .members
                    .iter()
                    .any(|member| member.id == to && member.clock_error.is_none())
            {
                let reason = format!("the clock of node {} is {error}", self.raft.id());
                self.transfer(to, reason).await;
                sleep(CLOCK_PAUSE).await;
            }
        }
    }

    pub(super) async fn hand_over(self: &Arc<Self>, to: NodeId, error: &str) {
        let reason = format!("node {} cannot write {error}", self.raft.id());
        self.transfer(to, reason).await;
    }

    async fn transfer(self: &Arc<Self>, to: NodeId, reason: String) {
        warn!("this node hands leadership over to node {to}: {reason}");
        let change = MembershipChange::Transfer { to, reason };
        if let Err(error) = run_audited(self.clone(), Actor::cluster(), change).await {
            warn!("the handover to node {to} failed: {error}");
        }
    }
}
