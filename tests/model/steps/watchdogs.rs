//! The watchdogs of the port fence, and what can ail them. A region that is cut off loses the nodes, and still reaches other watchdogs.

use std::collections::BTreeSet;

use quorate::rules::{Epoch, LogTime, RegionName, ServiceState, WatchdogReport, millis};

use super::databases::Databases;
use super::host::Host;

/// What ties writes to the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fence {
    /// The watchdog of Quorate 0.2.0, at cluster version 0.
    Commit,
    Port,
    /// The port fence with vouching.
    Vouched,
    /// The same, but the last region's watchdog has never run.
    Incomplete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ailment {
    /// It reaches no node.
    Deaf,
    /// It reaches no other watchdog.
    Apart,
    Killed,
    DiskHangs,
    /// Its server takes no writes.
    Stuck,
}

impl Ailment {
    pub const ALL: [Self; 5] = [
        Self::Deaf,
        Self::Apart,
        Self::Killed,
        Self::DiskHangs,
        Self::Stuck,
    ];
}

/// Empty under the commit fence. Regions are numbered as in the file.
#[derive(Debug, Default, Clone, Hash)]
pub struct Watchdogs {
    pub hosts: Vec<Host>,
    pub ailments: BTreeSet<(usize, Ailment)>,
    vouch: bool,
}

impl Watchdogs {
    pub fn new(fence: Fence, regions: &[RegionName], databases: &mut Databases) -> Self {
        let mut watchdogs = Self::default();
        if fence == Fence::Commit {
            return watchdogs;
        }
        watchdogs.vouch = fence != Fence::Port;
        for region in regions {
            let mut host = Host::new(region, watchdogs.vouch, databases);
            host.start(databases.uptime());
            watchdogs.hosts.push(host);
        }
        if fence == Fence::Incomplete {
            watchdogs.toggle(regions.len() - 1, Ailment::Killed, databases);
        }
        watchdogs
    }

    pub fn has(&self, region: usize, ailment: Ailment) -> bool {
        self.ailments.contains(&(region, ailment))
    }

    pub fn toggle(&mut self, region: usize, ailment: Ailment, databases: &mut Databases) {
        let begins = !self.ailments.remove(&(region, ailment));
        if begins {
            self.ailments.insert((region, ailment));
        }
        let host = &mut self.hosts[region];
        match ailment {
            Ailment::Killed if begins => host.kill(),
            Ailment::Killed => self.restart(region, databases),
            Ailment::Stuck => databases.set_stuck(&host.id.region, begins),
            Ailment::Deaf | Ailment::Apart | Ailment::DiskHangs => {}
        }
    }

    pub fn restart(&mut self, region: usize, databases: &mut Databases) {
        if !self.has(region, Ailment::Killed) {
            self.hosts[region].kill();
            self.hosts[region].start(databases.uptime());
            self.act(region, databases);
        }
    }

    fn reaches_nodes(&self, region: usize, databases: &Databases) -> bool {
        !self.has(region, Ailment::Deaf) && !databases.is_cut_off(&self.hosts[region].id.region)
    }

    /// Whether the nodes would tell it something new.
    pub fn is_behind(
        &self,
        region: usize,
        app: &ServiceState,
        at: LogTime,
        databases: &Databases,
    ) -> bool {
        let host = &self.hosts[region];
        self.reaches_nodes(region, databases)
            && host.process.as_ref().is_some_and(|watchdog| {
                watchdog.report(databases.uptime()).is_none()
                    || watchdog.briefing() != Some(&app.brief(&host.id, at))
            })
    }

    pub fn hear(&mut self, region: usize, app: &ServiceState, at: LogTime, databases: &Databases) {
        if self.reaches_nodes(region, databases)
            && let Some(watchdog) = &mut self.hosts[region].process
        {
            watchdog.hear(databases.uptime(), app.brief(watchdog.id(), at));
        }
    }

    pub fn act(&mut self, region: usize, databases: &mut Databases) {
        self.hosts[region].run_agent(databases);
        self.hosts[region].enforce(databases);
    }

    pub fn can_store(&self, region: usize) -> bool {
        self.hosts[region].is_storing() && !self.has(region, Ailment::DiskHangs)
    }

    pub fn store(&mut self, region: usize, databases: &mut Databases) {
        while self.can_store(region) {
            self.hosts[region].finish_storing();
            self.hosts[region].enforce(databases);
        }
    }

    /// What would reach the leader now.
    pub fn report(&self, region: usize, databases: &Databases) -> Option<WatchdogReport> {
        let report = self.hosts[region].report(databases.uptime());
        report.filter(|_| self.reaches_nodes(region, databases))
    }

    /// All that they do without the nodes.
    pub fn work(&mut self, databases: &mut Databases) {
        for region in 0..self.hosts.len() {
            self.ask_for_promises(region, databases);
            self.act(region, databases);
            self.store(region, databases);
        }
    }

    fn ask_for_promises(&mut self, region: usize, databases: &mut Databases) {
        let now = databases.uptime();
        let Some(asker) = &self.hosts[region].process else {
            return;
        };
        let Some(request) = asker.wanted_promise(now) else {
            return;
        };
        let vouchers = asker.vouchers().to_vec();
        for voucher in vouchers {
            let other = self
                .hosts
                .iter()
                .position(|host| host.id == voucher.id)
                .unwrap();
            if self.has(region, Ailment::Apart) || self.has(other, Ailment::Apart) {
                continue;
            }
            // The first request may have to wait for the disk.
            let promise = (0..2).find_map(|_| {
                self.hosts[other].enforce(databases);
                self.store(other, databases);
                self.hosts[other]
                    .process
                    .as_mut()?
                    .give_promise(now, request)
                    .ok()
            });
            if let (Some(length), Some(asker)) = (promise, &mut self.hosts[region].process) {
                asker.take_promise(now, request, &voucher, length);
            }
        }
    }

    /// For how long they may rest without missing a renewal, in ms.
    pub fn longest_rest(&self) -> u64 {
        let briefings = self
            .hosts
            .iter()
            .filter_map(|host| host.process.as_ref()?.briefing());
        briefings
            .map(|briefing| millis(briefing.length) / 3)
            .min()
            .unwrap_or(u64::MAX)
    }

    /// The region that must write by invariant 25, if no fence phase has begun after that of `fenced`.
    pub fn vouched_primary(&self, fenced: Epoch) -> Option<&RegionName> {
        let is_harmless = |(region, ailment): &(usize, Ailment)| {
            *ailment == Ailment::Deaf || !self.hosts[*region].is_armed()
        };
        if !self.vouch || !self.ailments.iter().all(is_harmless) {
            return None;
        }
        self.hosts.iter().find_map(|host| {
            let briefing = host.process.as_ref()?.briefing()?;
            (briefing.role.has_lease() && briefing.epoch >= fenced).then_some(&host.id.region)
        })
    }
}
