//! Everything around the nodes: servers, DNS, tables, databases and the channels to people. It knows what really happens.

pub mod actions;
pub mod faults;
pub mod inbox;
pub mod internet;
pub mod names;
pub mod providers;
pub mod proxies;
pub mod records;
pub mod servers;
pub mod setup;
pub mod tables;
pub mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate::rules::Table;

use self::{
    actions::Actions, faults::Faults, inbox::Inbox, providers::Requests, records::Records,
    servers::Deployment, tables::Heartbeats,
};
use super::random::Random;
use super::script::{App, Fault, Region, Script, Seat, Settings};

pub struct World {
    pub now: u64,
    pub cluster: Settings,
    pub faults: Faults,
    /// Every node that was ever started, by its id.
    pub nodes: BTreeMap<u64, Machine>,
    /// When a node was last upgraded or lost for good.
    pub nodes_changed_at: u64,
    pub restored_at: Option<u64>,
    pub deployments: BTreeMap<App, Deployment>,
    pub records: Records,
    pub names: names::Names,
    pub requests: Requests,
    pub actions: Actions,
    pub inbox: Inbox,
    pub owner_inbox: Inbox,
    heartbeats: Heartbeats,
    /// The tables that each seat has had a description of. Unlike a real node, it keeps that through a restart.
    described: BTreeSet<(Seat, Table)>,
    random: Random,
}

#[derive(Debug, Clone, Copy)]
pub struct Machine {
    pub seat: Seat,
    pub site: &'static str,
    pub is_lost: bool,
    pub has_last_release: bool,
}

#[derive(Clone)]
pub struct SharedWorld(Arc<Mutex<World>>);

impl SharedWorld {
    pub fn new(script: &Script) -> Self {
        Self(Arc::new(Mutex::new(World {
            now: 0,
            cluster: script.cluster.clone(),
            faults: Faults::default(),
            nodes: BTreeMap::new(),
            nodes_changed_at: 0,
            restored_at: None,
            deployments: script
                .services
                .iter()
                .map(|file| (file.app, Deployment::new(file)))
                .collect(),
            records: Records::new(&script.services),
            names: names::Names::new(),
            requests: Requests::default(),
            actions: Actions::new(&script.services),
            inbox: Inbox::default(),
            owner_inbox: Inbox::default(),
            heartbeats: Heartbeats::default(),
            described: BTreeSet::new(),
            random: Random::new(!script.seed),
        })))
    }

    pub fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl World {
    /// Returns whether a fault has begun or ended.
    pub fn advance(&mut self, now: u64) -> bool {
        self.now = now;
        let has_changed = self.faults.advance(now);
        self.deliver_requests();
        self.records.publish(now, &self.faults);
        if has_changed || now.is_multiple_of(servers::LOAD_INTERVAL) {
            for (app, deployment) in &mut self.deployments {
                let closed = self.actions.closed_ports(&deployment.file);
                deployment.advance(now, &self.faults, self.records.served(*app), closed);
                self.actions.follow_outages(now, deployment);
            }
        }
        self.note_forwarding();
        self.actions.deliver(now, &self.faults);
        self.actions.run_writers(now, &self.faults);
        has_changed
    }

    /// Whether this watchdog runs, and reaches the nodes.
    pub fn hears_watchdog(&self, app: App, region: Region) -> bool {
        self.actions.writers[&app][&region].has_watchdog(app, region, &self.faults)
            && !self.faults.has(&Fault::WatchdogCut(app, region))
            && !self.actions.databases[&app].is_cut_off(&actions::name_of(region))
    }

    pub fn round_trip(&self) -> u64 {
        self.cluster.time("round_trip").unwrap_or(100)
    }

    pub fn node_at(&self, seat: Seat) -> Option<u64> {
        let mut nodes = self.nodes.iter();
        nodes
            .find(|(_, machine)| machine.seat == seat && !machine.is_lost)
            .map(|(id, _)| *id)
    }

    pub fn running_nodes(&self) -> Vec<u64> {
        let runs = |machine: &Machine| !machine.is_lost && self.faults.has_power(machine.seat);
        self.nodes
            .iter()
            .filter(|(_, machine)| runs(machine))
            .map(|(id, _)| *id)
            .collect()
    }
}
