//! A failover must not cause the outage: what follows when targets fail of the traffic that they get.

use crate::decision::sentence::Sentence;
use crate::decision::target::TargetName;
use crate::placement::facts::Placer;
use crate::service::parts::steady::FLAPPING;

impl Placer<'_> {
    /// The alarm for targets that die in turn as they get traffic.
    pub fn overload(&self) -> Option<Sentence> {
        let swing = self.service.swing(self.version, self.now)?;
        if self.now > swing.last.after(self.service.turn()) {
            return None;
        }
        // A region says it all where several swing, and nothing where only its servers do.
        let has_regions = swing
            .targets
            .iter()
            .filter(|it| it.server.is_none())
            .count()
            > 1;
        let named = swing
            .targets
            .iter()
            .filter(|it| it.server.is_none() == has_regions);
        Some(Sentence::Overload {
            targets: named.clone().map(ToString::to_string).collect(),
            is_spread: named.clone().any(|it| self.is_spread_over(it)),
        })
    }

    /// Whether a target should have traffic whatever its health is. That ends by time, so one that is really dead leaves again.
    pub fn is_spread_over(&self, target: &TargetName) -> bool {
        let service = self.service;
        if !service.config().policy.spreads_overload || service.config().has_steps() {
            return false;
        }
        let Some(swing) = service
            .swing(self.version, self.now)
            .filter(|it| self.now <= it.last.after(service.onset()))
        else {
            return false;
        };
        let swings = |target: &TargetName| {
            let is_partner = |other: &&TargetName| {
                other.is_apart_from(target)
                    && (service.config().is_active_active() || other.region == target.region)
            };
            swing.targets.contains(target) && swing.targets.iter().any(is_partner)
        };
        // What dies while another target carries the same load has not died of it.
        let has_stopped = self.version.knows_restarts()
            && service.target_down_since(target) > Some(swing.last)
            && service.has_survivor_beside(target);
        if has_stopped {
            return false;
        }
        let was_dead_before = service
            .target_down_since(target)
            .is_some_and(|since| since < swing.first)
            || self.version.spreads_over_no_stranger() && self.is_strange_server(target);
        swings(target) || swings(&TargetName::region(&target.region)) && !was_dead_before
    }

    fn is_strange_server(&self, target: &TargetName) -> bool {
        let region = self.service.config().region(&target.region);
        let server = region.zip(target.server);
        server.is_some_and(|(region, address)| self.is_stranger(region, address))
    }

    /// The servers that have left the records again and again.
    pub fn flapping_servers(&self) -> Vec<Sentence> {
        let servers = self.service.targets().filter(|it| it.server.is_some());
        servers
            .filter_map(|it| flapping(&it, self.service.falls.departures_of(&it, self.now)))
            .collect()
    }

    /// Whether a server that is about to leave does so again and again.
    pub(crate) fn flaps_by_leaving(&self, server: &TargetName) -> Option<Sentence> {
        flapping(
            server,
            self.service.falls.departures_of(server, self.now) + 1,
        )
    }
}

fn flapping(server: &TargetName, departures: u32) -> Option<Sentence> {
    (departures >= FLAPPING).then(|| Sentence::Flapping(server.to_string(), departures))
}
