//! Alerts wait a moment for forwarding. Else they would predict minutes of errors that end before anybody reads them.

use std::time::Duration;

use quorate_rules::{Departure, LogTime, Switch, Topic};

use crate::state::ClusterState;

/// So long after a decision, the leader has seen the web servers that forward.
const TIME_TO_SEE: Duration = Duration::from_secs(1);

impl ClusterState {
    /// A failover's notices begin at once: people get them in the summary of its outage, which is worded later.
    pub fn beginning_awaits_forwarding(&self, topic: &Topic, now: LogTime) -> bool {
        self.switch_that_awaits_forwarding(topic, now)
            .is_some_and(|switch| switch.cause.departure() != Some(Departure::Down))
    }

    pub fn end_awaits_forwarding(&self, topic: &Topic, now: LogTime) -> bool {
        self.switch_that_awaits_forwarding(topic, now).is_some()
    }

    /// The decision that the topic's service has just got, if forwarding may be about to end its users' errors.
    fn switch_that_awaits_forwarding(&self, topic: &Topic, now: LogTime) -> Option<&Switch> {
        let name = topic.service()?;
        let service = self.services().get(name)?;
        let (switch, took_effect) = service
            .switches()
            .find_map(|switch| Some((switch, switch.took_effect()?)))?;
        let may_help = now.since(took_effect.at) < TIME_TO_SEE
            && self.servers_due_to_forward(service) != self.forwarded_servers(service)
            && self.prospect_of(name)?.users.suffer();
        may_help.then_some(switch)
    }
}
