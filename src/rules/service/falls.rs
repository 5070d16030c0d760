//! Notes the targets that fail while they have traffic.

use std::time::Duration;

use crate::decision::cause::Departure;
use crate::decision::switch::Switch;
use crate::decision::target::TargetName;
use crate::model::names::LogTime;
use crate::model::version::Version;
use crate::sabotage::Sabotage;
use crate::service::parts::falls::Swing;
use crate::service::parts::steady::longest_failover_wait;
use crate::service::state::ServiceState;

/// Within this time and the TTL, a target that cannot carry its new load is reported down.
const ONSET: Duration = Duration::from_mins(1);

const LONGEST_TTL: u32 = 300;

/// For how many turns a fall can belong to a swing.
const TURNS: u32 = 5;

impl ServiceState {
    pub(crate) fn onset(&self) -> Duration {
        let ttl = self.config().records.iter().map(|record| record.ttl).max();
        ONSET + Duration::from_secs(ttl.unwrap_or_default().min(LONGEST_TTL).into())
    }

    /// The longest time from one fall of a swing to the next.
    pub(crate) fn turn(&self) -> Duration {
        self.onset()
            .saturating_add(longest_failover_wait(self.config().policy.steady))
    }

    pub(crate) fn swing(&self, version: Version, now: LogTime) -> Option<Swing<'_>> {
        let swing = self
            .falls
            .swing(self.turn().saturating_mul(TURNS), version, now);
        swing.filter(|_| !Sabotage::SilentSwings.active())
    }

    /// Every target that has a verdict.
    pub fn targets(&self) -> impl Iterator<Item = TargetName> {
        self.config().regions.iter().flat_map(|region| {
            let servers = self
                .address_verdicts(&region.name)
                .map(|(address, _)| TargetName::server(&region.name, address));
            servers.chain([TargetName::region(&region.name)])
        })
    }

    pub fn target_down_since(&self, target: &TargetName) -> Option<LogTime> {
        match target.server {
            Some(address) => self.address_verdict(&target.region, address)?.down_since(),
            None => self.down_since(&target.region),
        }
    }

    /// The targets with traffic whose verdict has just become "down".
    pub(crate) fn deaths_at(&self, now: LogTime) -> impl Iterator<Item = TargetName> {
        self.targets().filter(move |target| {
            self.target_down_since(target) == Some(now) && self.serves(target)
        })
    }

    /// Notes the targets that lose their traffic for their health, by a decision that is about to take effect.
    pub(crate) fn note_departures(&mut self, switch: &Switch, now: LogTime) {
        if !switch.cause.is_automatic() {
            return;
        }
        let version = switch.rules_version.cluster_version().unwrap_or_default();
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
                let is_collapse = version.knows_restarts() && !self.has_survivor_beside(&target);
                self.note_failure(target.clone(), is_collapse, now);
            }
            self.falls.note_departure(&target, now);
        }
    }

    /// Whether another target has traffic and lives.
    pub(crate) fn has_survivor_beside(&self, target: &TargetName) -> bool {
        self.survivors_beside(target).next().is_some()
    }

    pub(crate) fn survivors_beside(&self, target: &TargetName) -> impl Iterator<Item = TargetName> {
        // A region with servers is as alive as they are.
        let has_own_verdict = |other: &TargetName| {
            other.server.is_some() || self.address_verdicts(&other.region).next().is_none()
        };
        self.targets().filter(has_own_verdict).filter(|other| {
            other.is_apart_from(target)
                && self.serves(other)
                && self.target_down_since(other).is_none()
        })
    }

    pub(crate) fn note_failure(&mut self, target: TargetName, is_collapse: bool, now: LogTime) {
        if let Some(present) = self
            .placement()
            .filter(|_| !self.is_only_observed())
            .cloned()
        {
            self.falls
                .note_failure(target, &present, is_collapse, self.onset(), now);
        }
    }
}
