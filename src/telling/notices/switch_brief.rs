//! The alert of switches that belong to no outage of a region: a person's, a way back, or the loss of a server.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_rules::{Brief, Cause, Priority, ServiceState, Switch, SwitchStatus, Topic, name_all};

use crate::notices::apply::switch_of;
use crate::notices::brief::{brief_of_situation, title_of_alarm};
use crate::state::ClusterState;
use crate::status::prospect::Prospect;
use crate::status::situation::{Situation, word_priority};
use crate::status::switch::reason_of_switch;
use crate::wording::spoken::{Subject, sentence};

impl ClusterState {
    /// `None` if the cluster has forgotten these switches.
    pub(super) fn brief_of_switches(&self, topics: &[&Topic]) -> Option<Brief> {
        let find = |topic: &&Topic| {
            let service = self.services().get(topic.service()?)?;
            Some((service, switch_of(self, topic)?))
        };
        let all: Vec<_> = topics.iter().filter_map(find).collect();
        let (service, newest) = *all.iter().max_by_key(|(_, it)| it.authorised.index)?;
        let (alike, others): (Vec<_>, Vec<_>) = all.iter().partition(|(_, it)| it.to == newest.to);
        let names = |switches: &[&(&'_ ServiceState, &Switch)]| -> BTreeSet<_> {
            let services = switches.iter().map(|(service, _)| service.config());
            services.map(|file| file.name.clone()).collect()
        };
        let prospects: Vec<_> = names(&alike)
            .iter()
            .filter_map(|it| self.prospect_of(it))
            .collect();
        let subject = Subject::of(prospects.iter().map(|prospect| &prospect.service));

        let dead = dead_servers(service, newest);
        let is_open = alike.iter().any(|(_, switch)| is_open(switch));
        // A summary can come late, also from a backup.
        let is_present = alike.iter().all(|(own, it)| own.primary() == Some(&it.to));
        let drops = subject.with("drops", "drop");
        let title = match Vec::from_iter(&dead)[..] {
            _ if prospects.iter().any(Prospect::needs_person) => title_of_alarm(&prospects),
            [] => title_of_move(&subject, newest, is_open, is_present),
            [server] => format!("Server {server} is down: {drops} it"),
            _ => format!("{} servers are down: {drops} them", dead.len()),
        };
        let situation = Situation::new(&prospects, &[], self.moment().wall);
        if situation.outlook.is_some() {
            return Some(brief_of_situation(title, situation, &prospects));
        }

        let mut reason = sentence(&format!("why: {}", reason_of_switch(newest)));
        if !others.is_empty() {
            let places: BTreeSet<_> = others.iter().map(|(_, switch)| &switch.to).collect();
            let whose = Subject::of(&names(&others));
            reason = format!("Before that, {whose} switched to {}.", name_all(places));
        }
        let is_planned = topics.iter().all(|topic| topic.is_planned());
        let priority = match (is_planned && dead.is_empty(), is_open) {
            (false, _) => situation.priority.min(Priority::Later),
            (true, true) => Priority::Info,
            (true, false) => Priority::Good,
        };
        let next_step = match newest.cause {
            Cause::Outside if priority != Priority::Act => {
                "Nothing to do, if that change was intended."
            }
            _ => word_priority(priority),
        };
        let lines = [situation.users, reason, next_step.to_owned()];
        Some(Brief::new(title, lines, priority))
    }
}

fn is_open(switch: &Switch) -> bool {
    switch.is_pending()
        || matches!(
            switch.status(),
            SwitchStatus::Authorised | SwitchStatus::Written
        )
}

/// The dead servers that a switch within the same regions leaves out.
fn dead_servers(service: &ServiceState, switch: &Switch) -> BTreeSet<IpAddr> {
    let mut dead = BTreeSet::new();
    for (region, dropped) in switch.dropped.iter().filter(|_| !switch.changes_primary()) {
        let is_dead = |address: &&IpAddr| {
            let verdict = service.address_verdict(region, **address);
            verdict.is_some_and(|it| it.down_since().is_some())
                && !service.is_server_drained(**address)
        };
        dead.extend(dropped.iter().filter(is_dead));
    }
    dead
}

fn title_of_move(subject: &Subject, switch: &Switch, is_open: bool, is_present: bool) -> String {
    let to = switch.placement();
    match switch.status() {
        SwitchStatus::Simulated => format!("{subject} would have moved to region {to}"),
        _ if is_open => format!("{} moving to region {to}", subject.with("is", "are")),
        _ if switch.is_without_effect() => {
            format!("The switch of {subject} to {to} was called off")
        }
        SwitchStatus::Superseded => format!("The switch of {subject} to {to} was replaced"),
        _ if !is_present => format!("Earlier, {subject} moved to region {to}"),
        _ => format!("{} in region {to}", subject.with("now runs", "now run")),
    }
}
