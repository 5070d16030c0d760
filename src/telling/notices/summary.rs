//! When a summary is due, and its full text. What needs a person comes first.

use crate::findings::topic::TopicMeaning;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_rules::{
    GroupKind, NoticeChange, Occasion, RegionName, ServiceName, ServiceState, SwitchStatus,
    TargetName, Topic, human_duration, join,
};

use crate::incident::book::SAME_OUTAGE;
use crate::incident::exposure::sends_users_to;
use crate::notices::apply::switch_of;
use crate::notices::group::{Group, Member};
use crate::state::ClusterState;
use crate::status::failure::cause_of_failure;
use crate::status::readiness::{Defect, Hindrance};
use crate::status::service::{failover_status, has_missed_switch, why_nothing_is_written};
use crate::status::users::Harm;
use crate::wording::steps::word_hold;

/// A list takes no further name once it has this length in bytes.
const NAMES_LIMIT: usize = 60;

/// How many different things a summary says about services.
const CLAUSES_LIMIT: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Trouble,
    Change,
    Fine,
}

/// The notices of which the same can be said.
type Clauses<'g> = BTreeMap<(Rank, String), Vec<&'g Member>>;

impl ClusterState {
    /// The summaries that are due. `waiting` are the notices whose delay has not passed yet.
    pub fn due_summaries(&self, waiting: &[Topic]) -> Vec<NoticeChange> {
        let summary = |(id, group): (&u64, &Group)| {
            let (occasion, text) = if let GroupKind::Outage { incident, region } = &group.kind {
                self.summary_of_outage(group, *incident, region)?
            } else {
                self.summary_of_wave(group, waiting)?
            };
            Some(NoticeChange::Summary {
                group: *id,
                occasion,
                brief: self.brief_of_group(group, occasion).map(Box::new),
                text,
            })
        };
        self.notices.groups().iter().filter_map(summary).collect()
    }

    fn summary_of_wave(&self, group: &Group, waiting: &[Topic]) -> Option<(Occasion, String)> {
        let expects_more = if group.kind != GroupKind::Alarm {
            false
        } else if group.members().all(|it| it.is_over) {
            // What ended the alarm is news in the outage too, and both fit into one post.
            let mut groups = self.notices.groups().values();
            groups.any(|it| it.is_changing_outage(self.log_time()))
        } else {
            waiting
                .iter()
                .any(|it| matches!(it, Topic::Blocked(_) | Topic::Stuck(_) | Topic::Overload(_)))
        };
        let occasion = group.due(self.log_time(), expects_more, true)?;

        if group.kind == GroupKind::Deploy {
            return Some((occasion, describe_deploys(group)));
        }

        let is_unmentioned = group.kind == GroupKind::Aftermath && group.announced.is_empty();
        if is_unmentioned && occasion == Occasion::End {
            return Some((occasion, String::new()));
        }
        // Gates and checks need a moment to pass again.
        if is_unmentioned
            && (group.is_young(self.log_time())
                || !group.members().any(|it| self.stays_unprotected(it)))
        {
            return None;
        }
        Some((occasion, self.describe_wave(group)))
    }

    /// Whether a service has a defect that does not end by itself, and that is no further outage.
    fn stays_unprotected(&self, member: &Member) -> bool {
        let service = member
            .topic
            .service()
            .and_then(|name| self.services().get(name));
        let Some(service) = service else {
            return false;
        };
        if member.is_over {
            return false;
        }

        // `min_active` lacks a spare region until the one that has returned is steady.
        let mut others = service.others();
        let will_join = others.any(|it| {
            !service.is_active(it)
                && !service.is_drained(it)
                && service
                    .up_since(it)
                    .is_some_and(|up| self.log_time().since(up) < SAME_OUTAGE)
        });
        let is_lasting = |defect: &Defect| match defect {
            _ if !defect.is_hidden() || self.follows_from_plan(service, defect) => false,
            Defect::MinActive(_) => !will_join,
            Defect::Standby {
                why: Hindrance::Down,
                ..
            } => false,
            _ => !defect.is_usual_at_first(),
        };
        self.readiness(service).defects.iter().any(is_lasting)
    }

    fn summary_of_outage(
        &self,
        group: &Group,
        id: u64,
        region: &RegionName,
    ) -> Option<(Occasion, String)> {
        let now = self.moment();
        let incident = self.incidents().get(&id);
        let impacts = || {
            group
                .services
                .keys()
                .filter_map(|name| incident?.services.get(name))
        };
        // One restless service must not delay the resolution for all others.
        let restless = impacts().filter(|it| it.relapses > 0 && !it.is_removed);
        let flaps = restless.count() * 2 > group.services.len();
        let ended = impacts().filter_map(|it| it.ended).max();
        let may_end = !flaps || ended.is_none_or(|ended| now.since(ended) >= SAME_OUTAGE);
        let expects_more = self.begins_to_fail(region);
        let occasion = if !self.version().number.has_briefs() {
            group.due(self.log_time(), expects_more, may_end)?
        } else if group.is_gathering(self.log_time(), expects_more) {
            return None;
        } else {
            group.due_of_outage(self.log_time(), self.stage_of(group, region), may_end)?
        };

        let mut clauses = Clauses::new();
        let mut down = 0;
        for member in group.members() {
            if let Topic::RegionDown { service, .. } = &member.topic {
                down += usize::from(!member.is_over);
                for fate in self.fates(service, region) {
                    clauses.entry(fate).or_default().push(member);
                }
            }
        }

        let still_dead = self.dead_servers_of(group, region);
        let mut parts = vec![match (down, self.toll_of(group, id)) {
            (1.., _) => format!("region {region} is down for {}", count_services(down)),
            (0, _) if !still_dead.is_empty() => {
                let servers = join(still_dead, ", ");
                format!(
                    "region {region} is up in part, and these servers are still down: {servers}"
                )
            }
            (0, Some(toll)) if ended.is_some() => {
                let users = match toll.affected {
                    Duration::ZERO => "no users were affected".to_owned(),
                    time => format!("users were affected for up to {}", human_duration(time)),
                };
                let lasted = human_duration(toll.down);
                format!("the outage of region {region} is over after {lasted}, and {users}")
            }
            (0, _) => format!("the outage of region {region} is over"),
        }];
        parts.splice(..0, self.word_users(group).filter(|_| down > 0));
        parts.extend(word_clauses(clauses, |_| false));
        if flaps && occasion != Occasion::End {
            let calm = human_duration(SAME_OUTAGE);
            parts.push(format!(
                "it fails again and again, so this ends once it has been up for {calm}"
            ));
        }
        let present_reason = group.services.keys().find_map(|name| {
            let impact = incident?.services.get(name)?;
            let service = self
                .services()
                .get(name)
                .filter(|_| impact.ended.is_none())?;
            cause_of_failure(self, service, region)
        });
        parts.extend(present_reason.map(|reason| format!("one probe says: {reason}")));
        parts.push(format!("see `quoratectl history incidents {id}`"));
        Some((occasion, parts.join("; ")))
    }

    /// What the users of a group's open alerts suffer, or else risk. A summary begins with that.
    fn word_users(&self, group: &Group) -> Option<String> {
        let alerts = || {
            let open = group.members().filter(|it| !it.is_over);
            open.map(|it| &it.topic).filter(|it| !it.is_planned())
        };
        let names: BTreeSet<_> = alerts().filter_map(Topic::service).collect();
        let services = names.into_iter().filter_map(|it| self.services().get(it));
        let is_harmed = |service: &&ServiceState| {
            let mut regions = service.config().regions.iter();
            regions.any(|region| self.harm_in(service, region) != Harm::default())
        };
        match services.filter(is_harmed).count() {
            0 => alerts().find_map(|it| it.kind().0.stake).map(str::to_owned),
            count => Some(format!("users of {} get errors", count_services(count))),
        }
    }

    /// What the outage of a region means for a service now.
    fn fates(&self, name: &ServiceName, region: &RegionName) -> Vec<(Rank, String)> {
        let service = self.services().get(name);
        let Some(service) = service.filter(|it| it.config().region(region).is_some()) else {
            return vec![(
                Rank::Fine,
                "the region or the service was removed".to_owned(),
            )];
        };
        let mut fates = vec![self.fate_of_traffic(service, region)];
        let newest = service.switches().find(|it| !it.is_without_effect());
        if let Some(switch) = newest.filter(|it| it.is_last_resort() && !it.simulated) {
            fates.push((
                Rank::Trouble,
                format!(
                    "the DRAINED region {} took over as the last resort",
                    switch.to
                ),
            ));
        }
        if service.is_partly_up(region) {
            fates.push((Rank::Change, "some of its addresses are up".to_owned()));
        }

        let regions = || service.config().regions.iter().map(|it| &it.name);
        let live = regions().filter(|it| service.is_live(it)).count();
        let has_spare = live > service.config().policy.min_active.unwrap_or(1);
        if live == 0 && !regions().any(|it| service.is_partly_up(it)) {
            fates.push((Rank::Trouble, "ALL regions are down".to_owned()));
        } else if !has_spare && !service.is_live(region) && !service.is_active(region) {
            fates.push((
                Rank::Fine,
                "not protected, as no spare region is left".to_owned(),
            ));
        }
        fates
    }

    fn fate_of_traffic(&self, service: &ServiceState, region: &RegionName) -> (Rank, String) {
        let Some(placement) = service.placement() else {
            return (Rank::Trouble, "the records are not adopted".to_owned());
        };
        let is_placed = placement.has(region);
        let impact = self.incidents.current(&service.config().name, region);

        if service.is_live(region) {
            (Rank::Fine, format!("up again, with traffic in {placement}"))
        } else if is_placed && service.is_only_observed() {
            (
                Rank::Trouble,
                format!(
                    "traffic is STILL there, and {}",
                    why_nothing_is_written(service)
                ),
            )
        } else if is_placed && service.pending().is_some() {
            let why = self
                .sequencer(service)
                .step_hold()
                .map_or("the switch runs its steps", |hold| word_hold(&hold));
            (Rank::Trouble, format!("traffic is STILL there, and {why}"))
        } else if is_placed {
            let rule = failover_status(self, service).blocked_by();
            let why = rule.map_or_else(String::new, |rule| format!(", held by the rule `{rule}`"));
            (Rank::Trouble, format!("traffic is STILL there{why}"))
        } else if self.is_forwarded(service, &TargetName::region(region)) {
            (
                Rank::Change,
                format!("switched, and its web servers forward users to {placement}"),
            )
        } else if sends_users_to(service, region, self.version().number, self.log_time()) {
            (
                Rank::Trouble,
                format!("switched to {placement}, but DNS does not answer that yet"),
            )
        } else if service.has_drift() {
            (
                Rank::Trouble,
                format!("traffic belongs in {placement}, but somebody else has changed a record"),
            )
        } else if !impact.is_some_and(|(_, it)| it.awaits_way_back(region)) {
            (
                Rank::Change,
                format!("only a standby, traffic stays in {placement}"),
            )
        } else if service.config().has_records() {
            (
                Rank::Change,
                format!("switched, and DNS answers {placement}"),
            )
        } else {
            (
                Rank::Change,
                format!("switched, and the nodes answer {placement}"),
            )
        }
    }

    fn describe_wave(&self, group: &Group) -> String {
        let mut clauses = Clauses::new();
        for member in group.members() {
            clauses
                .entry(self.clause_of(member))
                .or_default()
                .push(member);
        }
        let is_quoted = |it: &Member| !it.text.is_empty() && (!it.is_over || it.is_news());
        let mut parts = Vec::from_iter(self.word_users(group));
        parts.extend(word_clauses(clauses, is_quoted));
        parts.extend(group.members().find_map(|it| self.missing_quote(it)));
        parts.push("see `quoratectl status`".to_owned());
        parts.join("; ")
    }

    /// A notice that outlasts an outage has another reason than it began with.
    fn missing_quote(&self, member: &Member) -> Option<String> {
        let name = member
            .topic
            .service()
            .filter(|_| member.text.is_empty() && self.stays_unprotected(member))?;
        let why = self
            .readiness(self.services().get(name)?)
            .hidden_defects()?;
        Some(format!("for example \"{name}: {why}\""))
    }

    fn word_stuck(&self, name: &ServiceName, is_over: bool) -> &'static str {
        let service = self.services().get(name);
        // What held it is not known any more.
        if is_over && service.is_some_and(|it| it.config().has_steps()) {
            return "steps or records stuck";
        }
        service
            .and_then(|it| self.sequencer(it).step_hold())
            .map_or("records stuck", |hold| word_hold(&hold))
    }

    fn word_drift(&self, name: &ServiceName) -> &'static str {
        match self.services().get(name) {
            Some(service) if has_missed_switch(service) => "records behind the last switch",
            _ => "records changed outside Quorate",
        }
    }

    fn clause_of(&self, member: &Member) -> (Rank, String) {
        if let Some(switch) = switch_of(self, &member.topic) {
            let service = member
                .topic
                .service()
                .and_then(|name| self.services().get(name));
            let is_replaced = service.is_some_and(|own| own.epoch() > switch.epoch);
            let (rank, progress) = match switch.status() {
                _ if switch.is_pending() => (Rank::Trouble, "traffic moves only after its steps"),
                _ if switch.is_without_effect() => {
                    (Rank::Fine, "it was called off before traffic moved")
                }
                SwitchStatus::Observed | SwitchStatus::Decided if is_replaced => {
                    (Rank::Fine, "a newer one replaced it")
                }
                SwitchStatus::Written if switch.answered().is_some() => {
                    (Rank::Change, "DNS answers it, but steps are left")
                }
                SwitchStatus::Authorised | SwitchStatus::Written => {
                    (Rank::Trouble, "DNS does not answer it yet")
                }
                SwitchStatus::Observed => (Rank::Change, "DNS answers it"),
                SwitchStatus::Decided => (Rank::Change, "the nodes answer it"),
                SwitchStatus::Superseded => (Rank::Fine, "a newer one replaced it"),
                SwitchStatus::Simulated => (Rank::Fine, "nothing was written"),
            };
            let cause = if switch.is_last_resort() {
                "DRAINED, but the last resort"
            } else {
                switch.cause.word()
            };
            return (
                rank,
                format!("switch to {} ({cause}), and {progress}", switch.placement()),
            );
        }
        let what = match member.topic.plain() {
            Topic::RegionDown { region, .. } if member.topic.is_planned() => {
                format!("the drained region {region} is down")
            }
            Topic::Finding { kind, .. } => kind.replace('-', " "),
            Topic::Degraded { region, .. } => format!("degraded in region {region}"),
            Topic::Warning { region, kind, .. } => {
                format!("warning `{}` about region {region}", kind.word())
            }
            Topic::Blocked(_) => "failover blocked".to_owned(),
            Topic::Stuck(name) => self.word_stuck(name, member.is_over).to_owned(),
            Topic::Drift(name) => self.word_drift(name).to_owned(),
            Topic::Rollout(_) => "rollout waits".to_owned(),
            other => other.word().replace('-', " "),
        };
        if member.is_over {
            (Rank::Fine, format!("\"{what}\" is over"))
        } else {
            (Rank::Trouble, what)
        }
    }
}

/// `deploy by ci: release 12; it has ended for 13 services: api, shop and 11 more`
fn describe_deploys(group: &Group) -> String {
    let mut clauses = Clauses::new();
    for (name, members) in &group.services {
        for member in members.iter() {
            let (prefix, text) = (format!("{name}: "), member.quote());
            let deploy = text.strip_prefix(&prefix).unwrap_or(&text);
            let clause = if member.is_over {
                (Rank::Fine, format!("{deploy}; it has ended for"))
            } else {
                let clause = format!("{deploy}; it goes on, and stops automatic switches of");
                (Rank::Change, clause)
            };
            clauses.entry(clause).or_default().push(member);
        }
    }
    let counted = clauses.into_iter().map(|((rank, clause), members)| {
        let services = count_services(members.len());
        ((rank, format!("{clause} {services}")), members)
    });
    word_clauses(counted.collect(), |_| false).join("; ")
}

/// Each clause with its services, and then examples of the notices behind the first clauses.
fn word_clauses(clauses: Clauses<'_>, is_quoted: impl Fn(&Member) -> bool) -> Vec<String> {
    let mut parts = vec![];
    let mut quotes = vec![];
    let mut rest = vec![];
    for ((_, clause), mut members) in clauses {
        if parts.len() == CLAUSES_LIMIT {
            rest.append(&mut members);
            continue;
        }
        // An update must name those that people do not know of yet.
        members.sort_by_key(|it| !it.is_news());
        parts.push(format!("{clause}: {}", list_services(&members)));
        let example = members.iter().find(|it| is_quoted(it));
        quotes.extend(example.map(|member| format!("for example \"{}\"", member.quote())));
    }
    if !rest.is_empty() {
        parts.push(format!("other cases: {}", list_services(&rest)));
    }
    parts.extend(quotes.into_iter().take(2));
    parts
}

/// `api, shop and 38 more`
fn list_services(members: &[&Member]) -> String {
    let mut names = members.iter().filter_map(|it| it.topic.service());
    let mut list = String::new();
    while list.len() < NAMES_LIMIT
        && let Some(name) = names.next()
    {
        if !list.is_empty() {
            list += ", ";
        }
        list += name.as_str();
    }
    match names.count() {
        0 => list,
        more => format!("{list} and {more} more"),
    }
}

fn count_services(count: usize) -> String {
    format!("{count} service{}", if count == 1 { "" } else { "s" })
}
