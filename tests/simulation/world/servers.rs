//! The servers of one service: their health over time, their capacity, and their access log.

use std::collections::BTreeMap;
use std::ops::Range;

use super::faults::Faults;
use super::proxies::Proxies;
use crate::simulation::script::file::DATABASE_INTERVAL;
use crate::simulation::script::{Fault, Region, Seat, Servers, ServiceFile};

/// How often servers feel their load.
pub const LOAD_INTERVAL: u64 = 500;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Health {
    /// They fail every request.
    pub dead: Servers,
    /// Those of the dead that would live without their traffic.
    pub overloaded: Servers,
    /// They fail every third request.
    pub grey: Servers,
    /// They fail their probes, because their database's port is closed.
    pub closed: Servers,
    /// Those of the closed that have no other fault.
    pub fenced: Servers,
    /// All that have any fault, for any site.
    pub troubled: Servers,
}

pub struct Deployment {
    /// The file with which the script begins.
    pub file: ServiceFile,
    /// Each change, with its time.
    pub history: Vec<(u64, Health)>,
    /// For each site and server: when it was probed, and whether it answered well.
    pub access_log: BTreeMap<(Seat, Servers), Vec<(u64, bool)>>,
    pub proxies: Proxies,
    /// Users come when the records first have enough servers for them.
    has_users: bool,
}

impl Deployment {
    pub fn new(file: &ServiceFile) -> Self {
        Self {
            file: file.clone(),
            history: vec![(0, Health::default())],
            access_log: BTreeMap::new(),
            proxies: Proxies::default(),
            has_users: false,
        }
    }

    pub fn advance(&mut self, now: u64, faults: &Faults, served: Servers, closed: Servers) {
        let app = self.file.app;
        let mut health = Health::default();
        for fault in faults.active() {
            let (set, scope, servers) = match *fault {
                Fault::Down(scope, servers)
                | Fault::Gone(scope, servers)
                | Fault::Hangs(scope, servers) => (&mut health.dead, scope, servers),
                Fault::Fragile(scope, servers) => (&mut health.overloaded, scope, servers & served),
                Fault::Grey(scope, servers) => (&mut health.grey, scope, servers),
                Fault::Slow(scope, servers)
                | Fault::Lossy(scope, servers, _)
                | Fault::ShutOut(scope, servers, _) => (&mut health.troubled, scope, servers),
                _ => continue,
            };
            if scope.covers(app) {
                *set = *set | servers;
            }
        }

        // The probe of a database is slow to forget its death.
        if self.file.has("database_probe") {
            let checks = if self.file.has_tolerance {
                105
            } else {
                self.file.rise + 1
            };
            let since = now.saturating_sub(checks * DATABASE_INTERVAL);
            let was_dead = |region: &Region| {
                faults.any_since(since, |fault| {
                    fault.kills_database() == Some((app, *region))
                })
            };
            health.troubled = health.troubled
                | self
                    .file
                    .servers
                    .regions()
                    .filter(was_dead)
                    .map(Region::servers)
                    .collect();
        }

        // Each address in DNS gets an equal share of the load, dead or alive.
        let is_enough = served.len() >= self.file.settings.value("load").unwrap_or(0);
        self.has_users |= is_enough;
        if self.has_users && !is_enough {
            health.overloaded = served;
        }
        health.overloaded = health.overloaded - health.dead;
        health.dead = health.dead | health.overloaded;
        health.troubled = health.troubled | health.dead | health.grey;
        if faults.has(&Fault::ProbesNeedPort(app)) {
            health.fenced = closed - health.troubled;
            health.troubled = health.troubled | closed;
            health.closed = closed;
        }
        if health != self.health() {
            self.history.push((now, health));
        }
    }

    pub fn health(&self) -> Health {
        self.history[self.history.len() - 1].1
    }

    pub fn changed_at(&self) -> u64 {
        self.history[self.history.len() - 1].0
    }

    /// Each health that the servers had in this time, both ends included.
    pub fn during(&self, span: Range<u64>) -> impl Iterator<Item = Health> {
        let after = |time| self.history.partition_point(|(at, _)| *at <= time);
        self.history[after(span.start) - 1..after(span.end.max(span.start))]
            .iter()
            .map(|(_, health)| *health)
    }

    pub fn were_dead(&self, servers: Servers, span: Range<u64>) -> bool {
        !servers.is_empty()
            && self
                .during(span)
                .all(|health| health.dead.contains(servers))
    }

    pub fn were_sound(&self, servers: Servers, span: Range<u64>) -> bool {
        !servers.is_empty()
            && self
                .during(span)
                .all(|health| !health.troubled.meets(servers))
    }
}
