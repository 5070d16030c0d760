//! Questions about all services, or about a service by its name.

use std::time::Duration;

use crate::decision::cause::Cause;
use crate::decision::rules::{Rule, RuleResult};
use crate::decision::switch::{Intent, Switch};
use crate::health::outages::clock::Moment;
use crate::log::refusal::Refusal;
use crate::model::names::{EndpointId, Epoch, RegionName, ServiceName};
use crate::model::stamp::Stamp;
use crate::reports::verdict::Verdict;
use crate::sabotage::Sabotage;
use crate::service::state::ServiceState;
use crate::state::State;

/// The first report of delivery begins the wait for the lease. If none has come after this time, an entry of its own does.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// For how long after a switch the processors are left to its delivery.
const BUSY: Duration = Duration::from_secs(3);

impl State {
    /// The moment of the last entry.
    pub fn moment(&self) -> Moment {
        self.outages.clock.moment(self.log_time)
    }

    /// The switch that an intent asks for, unless something forbids it.
    pub fn check_intent(&self, stamp: Stamp, intent: &Intent) -> Result<Switch, Refusal> {
        self.planner(self.known_service(&intent.service)?)
            .check_intent(stamp, intent)
    }

    /// As [`Checks::check_rules`](crate::Checks::check_rules). Empty if there is no such service.
    pub fn check_rules(&self, intent: &Intent) -> Vec<RuleResult> {
        let service = self.services.get(&intent.service);
        service.map_or_else(Vec::new, |service| self.checks(service).check_rules(intent))
    }

    /// The switches that are due, at most one per service, in the order of the services' names.
    pub fn due(&self) -> Vec<Intent> {
        let is_dead = |service: &ServiceState| {
            service
                .verdicts()
                .values()
                .all(|current| current.verdict == Verdict::Down)
        };
        if Sabotage::DeadServicesHold.active() && self.services.values().any(is_dead) {
            return vec![];
        }
        self.services
            .values()
            .filter_map(|service| self.planner(service).due_for())
            .collect()
    }

    pub fn service_of(&self, endpoint: EndpointId) -> Option<&ServiceName> {
        Some(&self.health.endpoints.get(&endpoint)?.service)
    }

    /// The bytes of all service files.
    pub fn length_of_files(&self) -> usize {
        self.services
            .values()
            .map(|service| service.source().len())
            .sum()
    }

    /// The failover that a drill checks: to `to`, or to where one would go now. `None` without a second region.
    pub fn drill_intent(&self, name: &ServiceName, to: Option<&RegionName>) -> Option<Intent> {
        let service = self.services.get(name)?;
        let to = to
            .or_else(|| self.moves(service).failover_candidate(&Cause::Failover))
            .or_else(|| service.others().next())?;
        Some(service.next_intent(to, Cause::Failover))
    }

    /// The rules for a failover as if the active region were down.
    pub fn drill_rules(&self, intent: &Intent) -> Vec<RuleResult> {
        self.check_rules(intent)
            .into_iter()
            .filter(|result| result.rule != Rule::ActiveDown)
            .collect()
    }

    /// The decisions that still need an entry from which the wait for the old lease counts.
    pub fn unbegun_lease_waits(&self) -> Vec<(ServiceName, Epoch)> {
        let services = self.services.iter();
        services
            .filter_map(|(name, service)| {
                self.unbegun_lease_wait(service)
                    .map(|epoch| (name.clone(), epoch))
            })
            .collect()
    }

    /// The epoch of a decision that still needs an entry from which the wait for the old lease counts.
    pub fn unbegun_lease_wait(&self, service: &ServiceState) -> Option<Epoch> {
        let is_due = !service.leases.have_begun_to_wait()
            && (service.is_fenced()
                || self.log_time >= service.recent.last().after(FIRST_REPORT_TIMEOUT));
        is_due.then(|| service.epoch_of_leases())
    }

    /// The revisions of files that still need an entry from which the end of the longer leases counts.
    pub fn shortened_leases(&self) -> Vec<(ServiceName, u64)> {
        let services = self.services.iter();
        services
            .filter_map(|(name, service)| {
                service
                    .shortened_lease()
                    .map(|revision| (name.clone(), revision))
            })
            .collect()
    }

    /// Seals about `limit` of the switches that full histories drop next, so that an outage need not. Returns how many.
    ///
    /// All copies of the state share the result. Nothing but speed depends on it.
    pub fn seal_ahead(&self, limit: usize) -> usize {
        let mut open = self.services.values().filter_map(ServiceState::open);
        if open.any(|switch| self.log_time.since(switch.authorised.at) < BUSY) {
            return 0;
        }
        let mut sealed = 0;
        for (name, service) in &self.services {
            if sealed >= limit {
                break;
            }
            sealed += service.past.seal_ahead(name);
        }
        sealed
    }

    /// The services whose rollout has finished but is not marked as complete yet.
    pub fn finished_rollouts(&self) -> Vec<ServiceName> {
        let over = self
            .services
            .iter()
            .filter(|(_, service)| self.rollouts(service).is_rollout_over());
        over.map(|(name, _)| name.clone()).collect()
    }

    /// The stamp of the last entry.
    pub fn present_stamp(&self) -> Stamp {
        Stamp {
            at: self.log_time,
            wall: self.moment().wall,
            term: self.position.term,
            index: self.position.index,
        }
    }

    /// Whether the next sign of this region's watchdog starts the time until the alarm, or ends a wait for it.
    pub fn awaits_first_sign(&self, service: &ServiceState, region: &RegionName) -> bool {
        self.version.number.watches_writers()
            && service.primary() == Some(region)
            && (service.roster.last_commit().is_none() || service.roster.quorum_returned.is_some())
    }
}
