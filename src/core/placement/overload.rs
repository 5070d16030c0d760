//! A failover must not cause the outage: what follows when targets fail of the traffic that they get.

use std::time::Duration;

use crate::decision::cause::Departure;
use crate::decision::sentence::Sentence;
use crate::decision::steady::{FLAPPING, longest_failover_wait};
use crate::decision::switch::Switch;
use crate::model::names::LogTime;
use crate::placement::falls::Swing;
use crate::placement::target::TargetName;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};

/// Within this time and the TTL, a target that cannot carry its new load is reported down.
const ONSET: Duration = Duration::from_mins(1);
const LONGEST_TTL: u32 = 300;
/// For how many turns a fall can belong to a swing.
const TURNS: u32 = 5;

impl State {
    /// The alarm for targets that die in turn as they get traffic.
    pub fn overload(&self, service: &ServiceState) -> Option<Sentence> {
        let swing = service.swing(self.log_time)?;
        if self.log_time > swing.last.after(service.turn()) {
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
            is_spread: named.clone().any(|it| self.is_spread_over(service, it)),
        })
    }

    /// Whether a target should have traffic whatever its health is. That ends by time, so one that is really dead leaves again.
    pub(crate) fn is_spread_over(&self, service: &ServiceState, target: &TargetName) -> bool {
        if !service.config().policy.spreads_overload || service.config().has_steps() {
            return false;
        }
        let Some(swing) = service
            .swing(self.log_time)
            .filter(|it| self.log_time <= it.last.after(service.onset()))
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
        let was_dead_before = service
            .target_down_since(target)
            .is_some_and(|since| since < swing.first);
        swings(target) || swings(&TargetName::region(&target.region)) && !was_dead_before
    }

    /// The servers that have left the records again and again.
    pub fn flapping_servers(&self, service: &ServiceState) -> Vec<Sentence> {
        let servers = service.targets().filter(|it| it.server.is_some());
        servers
            .filter_map(|it| flapping(&it, service.falls.departures_of(&it, self.log_time)))
            .collect()
    }

    /// Whether a server that is about to leave does so again and again.
    pub(crate) fn flaps_by_leaving(
        &self,
        service: &ServiceState,
        server: &TargetName,
    ) -> Option<Sentence> {
        flapping(
            server,
            service.falls.departures_of(server, self.log_time) + 1,
        )
    }
}

fn flapping(server: &TargetName, departures: u32) -> Option<Sentence> {
    (departures >= FLAPPING).then(|| Sentence::Flapping(server.to_string(), departures))
}

impl ServiceState {
    fn onset(&self) -> Duration {
        let ttl = self.config().records.iter().map(|record| record.ttl).max();
        ONSET + Duration::from_secs(ttl.unwrap_or_default().min(LONGEST_TTL).into())
    }

    /// The longest time from one fall of a swing to the next.
    fn turn(&self) -> Duration {
        self.onset()
            .saturating_add(longest_failover_wait(self.config().policy.steady))
    }

    fn swing(&self, now: LogTime) -> Option<Swing<'_>> {
        let swing = self.falls.swing(self.turn().saturating_mul(TURNS), now);
        swing.filter(|_| !Sabotage::SilentSwings.active())
    }

    /// Every target that has a verdict.
    fn targets(&self) -> impl Iterator<Item = TargetName> {
        self.config().regions.iter().flat_map(|region| {
            let servers = self
                .address_verdicts(&region.name)
                .map(|(address, _)| TargetName::server(&region.name, address));
            servers.chain([TargetName::region(&region.name)])
        })
    }

    fn target_down_since(&self, target: &TargetName) -> Option<LogTime> {
        match target.server {
            Some(address) => self.address_verdict(&target.region, address)?.down_since(),
            None => self.down_since(&target.region),
        }
    }

    /// Notes the targets with traffic whose verdict has just become "down".
    pub(crate) fn note_deaths(&mut self, now: LogTime) {
        let has_died = |it: &TargetName| self.target_down_since(it) == Some(now) && self.serves(it);
        for target in self.targets().filter(has_died).collect::<Vec<_>>() {
            self.note_failure(target, now);
        }
    }

    /// Notes the targets that lose their traffic for their health, by a decision that is about to take effect.
    pub(crate) fn note_departures(&mut self, switch: &Switch, now: LogTime) {
        if !switch.cause.is_automatic() {
            return;
        }
        let after = switch.placement();
        let has_failed = |it: &TargetName| match it.server {
            Some(address) => after.has(&it.region) && !self.is_server_drained(address),
            None => {
                switch.left_region() == Some(&it.region)
                    && matches!(
                        switch.cause.departure(),
                        Some(Departure::Down | Departure::Degraded)
                    )
            }
        };
        let leaving: Vec<_> = self
            .targets()
            .filter(|it| self.serves(it) && !it.is_in(&after) && has_failed(it))
            .collect();
        for target in leaving {
            // No verdict says when a target became degraded, and one that died without traffic has no fall yet.
            let since = self.target_down_since(&target);
            if since.is_none_or(|since| !self.falls.has_since(&target, since)) {
                self.note_failure(target.clone(), now);
            }
            self.falls.note_departure(&target, now);
        }
    }

    fn note_failure(&mut self, target: TargetName, now: LogTime) {
        if let Some(present) = self
            .placement()
            .filter(|_| !self.is_only_observed())
            .cloned()
        {
            self.falls.note_failure(target, &present, self.onset(), now);
        }
    }
}
