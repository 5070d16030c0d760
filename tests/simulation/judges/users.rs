//! What the world's clients get. The judges `served`, `quiet` and `truthful` hold everything else against this.

use super::case::{Case, HANDOVER};
use super::court::Excuse;
use crate::simulation::script::{Fault, Region, Servers, ServiceFile};

/// So many checks show that a server fails more often than "5 of 20" allows, or does not any more.
pub const WINDOW_CHECKS: u64 = 22;

/// For how long what has failed too often still counts as failing.
pub fn tolerance_window(file: &ServiceFile) -> u64 {
    u64::from(file.has_tolerance) * WINDOW_CHECKS * file.interval
}

/// A command without an answer may take effect this much later.
const COMMAND_TIME: u64 = 5_000;

impl Case<'_> {
    /// The servers that a client gets who asks now.
    pub fn answered(&self) -> Servers {
        if self.file.asks_nameservers() {
            return self.world.records.served(self.app);
        }
        let routes = self.routes().into_iter();
        routes.map(|route| route.traffic.servers).collect()
    }

    /// The servers whose applications get clients.
    pub fn reached(&self) -> Servers {
        let (answered, forwarding) = (self.answered(), self.world.forwarding(self.app));
        if !answered.meets(forwarding.from) {
            return answered;
        }
        (answered - forwarding.from) | forwarding.to
    }

    /// The servers whose failures are no mistake of a probe: it has passed, or that of another server of the region has.
    pub fn trusted(&self) -> Servers {
        if !self.file.has_addresses() {
            return self.proven;
        }
        let regions = self.proven.regions();
        regions.map(|region| self.file.of(region)).collect()
    }

    /// Whether a provider, its nameservers or a key keep the leader from seeing what users get.
    pub fn hides_dns(&self, fault: &Fault) -> bool {
        let provider = fault.broken_api().or(fault.late_nameservers());
        provider.is_some_and(|provider| self.file.providers.contains(&provider))
            || fault.locked_out(self.app).is_some()
    }

    /// The servers that fail more often than the service file allows, and are not dead.
    pub fn grey(&self) -> Servers {
        if !self.file.leaves_grey_servers() || self.file.has("need") {
            return Servers::NONE;
        }
        (self.health.grey & self.proven) - self.health.dead
    }

    /// The dead and grey servers that clients get. Where no probe is tied to an address, only whole regions count.
    pub fn failing(&self) -> Servers {
        let failing = (self.health.dead & self.trusted()) | self.grey();
        let counts =
            |region: &Region| self.file.has_addresses() || failing.contains(self.file.of(*region));
        let counted: Servers = failing
            .regions()
            .filter(counts)
            .map(Region::servers)
            .collect();
        failing & counted & self.reached()
    }

    /// How long the cluster may need to know that these servers fail, or that they have recovered.
    pub fn time_to_see(&self, servers: Servers) -> Result<u64, Excuse> {
        let probing = if servers.meets(self.grey()) {
            WINDOW_CHECKS * self.file.interval
        } else {
            self.file.detection().max(self.file.recovery())
        };
        // A leader that hears too few sites hands over.
        let is_cut = |fault: &Fault| matches!(fault, Fault::Cut(..) | Fault::OneWay(..));
        let handover = u64::from(self.world.faults.any(is_cut)) * HANDOVER;
        let command = u64::from(self.was_commanded(self.seen.read_at)) * COMMAND_TIME;
        Ok(self.time_to_judge()? + probing + handover + command)
    }

    /// It changes with each event of the world, so that a deadline begins again.
    pub fn era(&self) -> [u64; 5] {
        let times = self.world.faults.times(|_| true);
        let changes = times.flat_map(|time| [time.start, time.end]);
        let last_change = changes.filter(|at| *at <= self.now).max();
        [
            last_change.unwrap_or(0).max(self.world.nodes_changed_at),
            self.deployment.changed_at(),
            self.poll.term,
            self.seen.calls.len() as u64,
            self.service.switches.len() as u64,
        ]
    }

    /// Whether the pager has an open alert that is about this service, or about several.
    pub fn is_paged(&self) -> bool {
        let mut open = self.world.inbox.open();
        open.any(|notice| notice.is_page && notice.app.is_none_or(|app| app == self.app))
    }
}
