//! Where traffic will go if health stays as it is, and whether it could go home.

use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{
    Cause, Intent, Placement, Promotion, Rule, Sabotage, Sentence, ServiceName, ServiceState,
    Switch,
};

use crate::state::ClusterState;
use crate::status::service::RESTORE_WAITS;

/// More moves in a row than any service needs: each of its regions leaves or joins, and changes its servers.
const MOST_MOVES: usize = 64;

/// An automatic switch that nothing but time holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComingMove {
    pub cause: Cause,
    pub to: Placement,
    /// The servers that join a region which has traffic already.
    pub added: Vec<IpAddr>,
    pub wait: Duration,
    /// After that wait the switch begins, and these two come before traffic moves.
    pub has_steps: bool,
    pub needs_approval: bool,
}

/// Whether a service can return to the first region of its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Homecoming {
    AtHome,
    /// It is decided, and not over yet.
    Moving,
    Ready(Placement),
    Held(String),
}

fn added_servers(service: &ServiceState, to: &Placement) -> Vec<IpAddr> {
    let Some(from) = service.placement() else {
        return vec![];
    };
    to.regions()
        .flat_map(|region| from.dropped_in(region).difference(to.dropped_in(region)))
        .copied()
        .collect()
}

impl ClusterState {
    /// Makes the due decisions on a copy, and adds those that wait for a known time then.
    pub fn coming_moves(&self, name: &ServiceName) -> Vec<ComingMove> {
        if self
            .services()
            .get(name)
            .is_none_or(ServiceState::is_only_observed)
        {
            return vec![];
        }
        let mut copy = self.excerpt(name);
        let mut moves = vec![];
        for _ in 0..MOST_MOVES {
            let Some(intent) = copy.due().pop() else {
                break;
            };
            moves.extend(copy.coming_move(&intent));
            if copy.rules.suppose_authorised(&intent).is_err() {
                break;
            }
        }

        let service = &copy.services()[name];
        if service.pending().is_none() {
            let wanted = copy.moves(service).wanted_switches();
            let waiting = wanted.iter().filter_map(|intent| copy.coming_move(intent));
            let mut waiting: Vec<_> = waiting.collect();
            // Once the primary has moved, the other differences are others too.
            if let Some(first) = waiting
                .iter()
                .position(|it| Some(&it.to.primary) != service.primary())
            {
                waiting.truncate(first + 1);
            }
            moves.append(&mut waiting);
        }
        moves
    }

    fn coming_move(&self, intent: &Intent) -> Option<ComingMove> {
        let service = self.services().get(&intent.service)?;
        let to = self
            .planner(service)
            .place(intent)
            .ok()
            .filter(|to| Some(to) != service.placement())?;
        let procedure = service.procedure_for(intent);
        let asks = !matches!(
            service.config().policy.promotion,
            Promotion::Automatic { .. }
        );
        Some(ComingMove {
            cause: intent.cause.clone(),
            added: added_servers(service, &to),
            to,
            wait: self.wait_for_rules(intent)?,
            has_steps: procedure.is_some(),
            needs_approval: asks && procedure.is_some_and(|procedure| procedure.moves_writer()),
        })
    }

    /// Whether to advise the way home: it is open, and it undoes nothing that a person chose. After a rollout, home has the old release.
    pub fn should_go_home(&self, service: &ServiceState) -> bool {
        let was_forced = move_away(service).is_some_and(|switch| {
            switch.cause.departure().is_some() || Sabotage::AlwaysAdviseHome.active()
        });
        was_forced
            && service.away_since().is_some()
            && matches!(self.homecoming(service), Homecoming::Ready(_))
    }

    /// Whether a person has chosen where the traffic is, and no failure or drain.
    pub fn is_away_on_purpose(&self, service: &ServiceState) -> bool {
        move_away(service).is_some_and(is_persons)
    }

    /// Home must be as good as for an automatic failback, but a person waits for no `steady` and no window.
    pub fn homecoming(&self, service: &ServiceState) -> Homecoming {
        let (Some(home), Some(primary)) = (service.home(), service.primary()) else {
            return Homecoming::Held(Sentence::NotAdopted.to_string());
        };
        let hold = match service.pending() {
            Some(pending) if pending.to == *home => return Homecoming::Moving,
            Some(pending) => Some(format!("a switch to {} runs its steps", pending.to)),
            None if service.running_rollout().is_some() => {
                Some("a rollout is under way".to_owned())
            }
            None if primary == home && service.delivery().origin().is_some() => {
                return Homecoming::Moving;
            }
            None if primary == home => return Homecoming::AtHome,
            None if service.config().observe_only => {
                Some("Quorate only observes this service".to_owned())
            }
            None if service.is_only_observed() => Some(RESTORE_WAITS.to_owned()),
            // While some record follows decisions, the rule `drift` says whether the others hold it.
            None if has_unchanged_record(service) => None,
            None => service
                .drift()
                .map(|what| format!("a record was changed outside Quorate: {what}")),
        };

        let intent = service.next_intent(home, Cause::Failback);
        let mut results = self.check_rules(&intent).into_iter();
        let blocking = results.find(|it| {
            !it.permits() && !matches!(it.rule, Rule::Failback | Rule::Steady | Rule::Window)
        });
        match hold.or(blocking.map(|it| format!("{}: {}", it.rule, it.detail))) {
            Some(why) => Homecoming::Held(why),
            None => Homecoming::Ready(self.placer(service).placement_on(home, &intent.cause)),
        }
    }
}

fn has_unchanged_record(service: &ServiceState) -> bool {
    let mut records = service.delivery().records().iter();
    records.any(|record| record.change().is_none())
}

/// The last switch by which traffic has left home, or by which a person has sent it on since then.
fn move_away(service: &ServiceState) -> Option<&Switch> {
    service.switches().find(|switch| {
        switch.took_effect().is_some()
            && switch.changes_primary()
            && (switch.from.as_ref() == service.home() || is_persons(switch))
    })
}

fn is_persons(switch: &Switch) -> bool {
    matches!(
        switch.cause,
        Cause::Manual { .. } | Cause::Rollout { .. } | Cause::Outside
    )
}
