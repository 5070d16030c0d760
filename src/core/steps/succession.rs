//! Which automatic decisions may replace a pending one. None may once the fence phase has begun.
//!
//! | the pending switch | gives way to |
//! |---|---|
//! | has lost its reason | its withdrawal |
//! | expects a live primary | a failover |
//! | waits for consent, or a rule keeps holding it | a change of servers |
//! | is held, and would not be decided now | any permitted switch that leaves the primary for a reason |
//! | is held by a step or a check | such a switch with a more urgent reason |
//!
//! The last two rows spare a person's switch. So does a change of servers, while a rule forbids that switch.

use crate::decision::cause::{Author, Cause, Departure, Subject};
use crate::decision::switch::{Intent, Switch};
use crate::health::verdict::Verdict;
use crate::sabotage::Sabotage;
use crate::state::{ServiceState, State};
use crate::steps::next::{ELECTION_DOUBT, NextMove, StepHold, StepWait};
use crate::steps::pending::{Pending, Writer};

/// How often the wait before a replacement can double.
const MAX_DOUBLINGS: usize = 5;

impl State {
    /// The only automatic decision that is allowed while another is pending.
    pub(crate) fn due_beside_steps(&self, service: &ServiceState) -> Option<Intent> {
        if let Some(withdrawal) = self.withdrawal(service) {
            return Some(withdrawal);
        }
        if service.is_fenced() {
            return None;
        }
        let next = self.next_move(service)?;
        self.overtaking_servers(service, &next)
            .or_else(|| self.overtaking_failover(service))
            .or_else(|| self.successor_of_held(service, &next))
    }

    /// Consent and rules may take hours. So a change of servers takes the next epoch, and the decision a later one.
    fn overtaking_servers(&self, service: &ServiceState, next: &NextMove) -> Option<Intent> {
        let is_idle = match next {
            NextMove::Hold(StepHold::Approval { .. })
            | NextMove::Wait(StepWait::LongerOutage { .. }) => true,
            NextMove::Hold(StepHold::Rule { .. }) => self.has_waited_for_rules(service),
            _ => false,
        };
        if !is_idle {
            return None;
        }
        self.servers_beside_steps(service)
    }

    /// The change of servers that can overtake the pending switch once that is idle.
    pub(crate) fn servers_beside_steps(&self, service: &ServiceState) -> Option<Intent> {
        if !self.places_targets() {
            return None;
        }
        // A request that a rule forbids cannot be repeated. A practice may be lost that way, but not a person's switch.
        if let Some(request) = service.request_to_repeat()
            && request.cause.powers().author == Author::Person
            && self.blocking_rule(&request).is_some()
        {
            return None;
        }
        self.first_permitted(service, |intent| {
            intent.cause.powers().subject == Subject::Servers
        })
    }

    fn overtaking_failover(&self, service: &ServiceState) -> Option<Intent> {
        let expects_live_primary =
            service.procedure()?.is_planned || service.pending()?.cause == Cause::Degraded;
        if !expects_live_primary {
            return None;
        }
        self.first_permitted(service, |intent| intent.cause.ends_outage())
    }

    /// A switch that cannot go on must not keep traffic where another one would take it away.
    fn successor_of_held(&self, service: &ServiceState, next: &NextMove) -> Option<Intent> {
        let switch = service.pending()?;
        let NextMove::Hold(hold) = next else {
            return None;
        };
        let is_outdated =
            matches!(hold, StepHold::Rule { .. }) || self.has_lasting_obstacle(service, switch);
        if is_outdated && self.has_waited_for_rules(service) {
            return self.alternative(service, |_| true);
        }
        if matches!(hold, StepHold::Approval { .. } | StepHold::Rule { .. }) {
            return None;
        }
        let is_more_urgent = |why| switch.cause.departure().is_none_or(|own| why < own);
        self.alternative(service, is_more_urgent)
    }

    /// A switch that could leave the primary now, in place of the pending one, for a reason that `counts`.
    pub(super) fn alternative(
        &self,
        service: &ServiceState,
        counts: impl Fn(Departure) -> bool,
    ) -> Option<Intent> {
        let may_give_way = self.places_targets()
            && !service.is_fenced()
            && service.pending()?.cause.powers().recall.allows_withdrawal();
        if !may_give_way || Sabotage::HeldSwitchStays.active() {
            return None;
        }
        self.first_permitted(service, |intent| {
            let obstacle = service.obstacle_to_fence(&intent.to, self.log_time);
            intent.cause.departure().is_some_and(&counts) && obstacle.is_none()
        })
    }

    /// Whether the pending switch has been prepared for longer than an election and a recovery take.
    /// The time doubles with each replacement, because a prepare step may itself close its region's gate for a while.
    fn has_waited_for_rules(&self, service: &ServiceState) -> bool {
        let (Some(switch), Some(procedure)) = (service.pending(), service.procedure()) else {
            return false;
        };
        let probes = service.probes(&procedure.from);
        let interval = probes.map(|(probe, _)| probe.interval).max();
        let recovery = interval.unwrap_or_default() * service.config().policy.rise;
        let replacements = service.switches_without_effect().skip(1).count();
        let patience = (ELECTION_DOUBT + recovery) * (1_u32 << replacements.min(MAX_DOUBLINGS));

        let prepared = procedure.last_progress(switch.authorised.at);
        let consented = service.end_of_promotion_delay(switch, procedure);
        let ready = prepared.max(consented.unwrap_or_default());
        self.log_time.since(ready) >= patience
    }

    /// Whether more than the last probes or a missing reading stands against a switch.
    fn has_lasting_obstacle(&self, service: &ServiceState, switch: &Switch) -> bool {
        let obstacle = service.obstacle_to_fence(&switch.to, self.log_time);
        obstacle.is_some()
            || self
                .objections(service, switch)
                .any(|result| !result.lacks_reading() && result.latest_results().is_none())
    }

    /// Whether a pending decision should be withdrawn. The log shows that it has changed nothing yet, so any leader may do that.
    pub(crate) fn has_lost_reason(&self, service: &ServiceState, pending: &Pending) -> bool {
        let Switch {
            cause,
            to,
            from: Some(from),
            ..
        } = &pending.switch
        else {
            return false;
        };
        let is_too_late =
            pending.writer != Writer::Untouched && !Sabotage::WithdrawPromotion.active();
        if is_too_late || !cause.powers().recall.allows_withdrawal() {
            return false;
        }

        let may_stay = match cause.departure() {
            Some(Departure::Down) => service.verdict(from) == Verdict::Up,
            Some(Departure::Degraded) => self
                .excess(service, from)
                .is_none_or(|excess| excess.verdict() == Verdict::Up),
            Some(Departure::Drained) => !service.counts_as_drained(from),
            Some(Departure::Short) => {
                service.verdict(from) == Verdict::Up && !self.is_short(service, from)
            }
            None => false,
        };
        let cannot_arrive = service.verdict(to) == Verdict::Down
            && !service.takes_over_in_part(to, cause)
            || service.counts_as_drained(to) && !pending.switch.is_last_resort();
        may_stay || cannot_arrive || self.is_frozen(service)
    }
}
