//! One service in the overview: its condition, its regions, and its availability.

use std::collections::BTreeSet;
use std::hash::Hash;
use std::time::Duration;

use serde::Serialize;

use super::wording::{Readiness, reason};
use crate::node_findings::{NodeFindings, OwnProbes};
use quorate_rules::{
    Region, RegionName, ServiceName, ServiceState, Stamp, Switch, Verdict, abbreviate,
};
use quorate_telling::{Availability, ClusterState, Condition, Finding, Prospect};

const DAY: Duration = Duration::from_hours(24);
const DAYS: u32 = 7;
/// The longest note, in characters. The service's details have all of it.
const NOTE_LIMIT: usize = 140;

#[derive(Serialize)]
pub(crate) struct Row {
    pub name: ServiceName,
    /// The names of its records.
    record: String,
    /// What they answer. During a switch, that is the old value until a nameserver has the new one.
    address: String,
    pub condition: Condition,
    /// The reason for the condition.
    note: String,
    readiness: Readiness,
    /// When DNS last followed a switch, in ms since 1970. `None` while it has not followed the newest one.
    moved_ms: Option<u64>,
    pub regions: Vec<Cell>,
    availability: Week,
    /// What the filter searches, in lower case.
    #[serde(skip)]
    pub keywords: String,
    #[serde(skip)]
    pub is_deploying: bool,
    #[serde(skip)]
    pub prospect: Prospect,
    /// The kind and the subject of the finding behind the note.
    #[serde(skip)]
    reason: Option<(&'static str, String)>,
}

/// One region of the service.
#[derive(Serialize)]
pub(crate) struct Cell {
    pub name: RegionName,
    pub health: Health,
    pub role: Role,
    /// Its part of the traffic during a rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    percent: Option<u8>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_drained: bool,
    /// Users get errors from it.
    #[serde(skip)]
    pub harms_users: bool,
    /// If it is down, a fence explains that.
    #[serde(skip)]
    pub is_fenced: bool,
    /// Its addresses that the records leave out.
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<String>,
    /// Only without a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    own: Option<OwnProbes>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Health {
    Up,
    Degraded,
    Down,
    Undecided,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    /// DNS answers it.
    Active,
    /// The decision in effect gives it traffic, and DNS does not answer it.
    Next,
    Standby,
}

#[derive(Serialize)]
struct Week {
    /// In hundredths of a percent.
    day: Option<u128>,
    week: Option<u128>,
    /// For how many seconds users were affected in each 24 hours, the newest first. It ends where the service was not known.
    days: Vec<u128>,
}

impl Row {
    pub fn new(state: &ClusterState, service: &ServiceState, node_findings: &NodeFindings) -> Self {
        let config = service.config();
        let findings = node_findings.of_service(state, service);
        let condition = findings
            .first()
            .map_or(Condition::Fine, |worst| worst.condition);

        let answered = state.answered_regions(service);
        let regions = config.regions.iter().zip(service.endpoints());
        let regions = regions.map(|(region, endpoints)| {
            let name = &region.name;
            let is_about = |finding: &Finding| finding.subject == name.as_str();
            let mut cell = Cell::new(state, service, region, node_findings.own_probes(endpoints));
            cell.harms_users = findings
                .iter()
                .any(|it| it.harm().is_some() && is_about(it));
            if answered.contains(&name) {
                cell.role = Role::Active;
            }
            cell
        });
        let mut switches = service.switches();
        let last_move = switches.find(|it| it.moves_traffic() && it.took_effect().is_some());
        // The finding of the cluster that explains a condition stands above, so that one lost node is one line.
        let cause = findings
            .iter()
            .find(|finding| finding.condition == condition && finding.explained_by.is_none());
        Self {
            name: config.name.clone(),
            record: abridge(config.records.iter().map(|record| &record.name)),
            address: address(state, service),
            condition,
            note: abbreviate(&cause.map(reason).unwrap_or_default(), NOTE_LIMIT),
            reason: cause.map(|finding| (finding.kind.word(), finding.subject.clone())),
            prospect: state.prospect(service, &findings),
            readiness: Readiness::of(&findings).0,
            moved_ms: last_move.and_then(arrival).map(|stamp| stamp.wall),
            regions: regions.collect(),
            availability: Week::new(state, service),
            keywords: keywords(service, condition),
            is_deploying: service.deploying_since().is_some(),
        }
    }

    /// Services are in the same state if this is equal.
    pub fn likeness(&self) -> impl Eq + Hash {
        let cell = |it: &Cell| {
            (
                it.name.clone(),
                it.health,
                it.role,
                it.is_drained,
                it.percent,
                it.dropped.clone(),
            )
        };
        let cells: Vec<_> = self.regions.iter().map(cell).collect();
        (
            self.condition.word(),
            self.readiness as u8,
            self.reason.clone(),
            cells,
        )
    }
}

/// When users could get what a switch has decided, as far as Quorate can see.
fn arrival(switch: &Switch) -> Option<Stamp> {
    switch
        .answered()
        .or(switch.took_effect().filter(|_| switch.without_records))
}

fn address(state: &ClusterState, service: &ServiceState) -> String {
    let known = abridge(state.answered_values(service).iter());
    match (service.has_foreign_values(), known.is_empty()) {
        (false, _) => known,
        (true, true) => "somebody else's value".to_owned(),
        (true, false) => format!("{known}, and somebody else's value"),
    }
}

/// `a`, `a and b`, or `a and 2 more`.
pub(crate) fn abridge<T: ToString + Ord + Copy>(items: impl Iterator<Item = T>) -> String {
    let mut seen = BTreeSet::new();
    let items: Vec<_> = items
        .filter(|item| seen.insert(*item))
        .map(|item| item.to_string())
        .collect();
    match items.as_slice() {
        [first, rest @ ..] if rest.len() > 1 => format!("{first} and {} more", rest.len()),
        _ => items.join(" and "),
    }
}

fn keywords(service: &ServiceState, condition: Condition) -> String {
    let config = service.config();
    let mut words = vec![config.name.to_string(), format!("is:{}", condition.word())];
    words.extend(config.records.iter().map(|record| record.name.to_string()));
    for region in &config.regions {
        words.push(region.name.to_string());
        words.extend(region.values.values().flatten().map(ToString::to_string));
    }
    words.join(" ").to_lowercase()
}

impl Cell {
    fn new(
        state: &ClusterState,
        service: &ServiceState,
        region: &Region,
        own: Option<OwnProbes>,
    ) -> Self {
        let name = &region.name;
        let health = match service.verdict(name) {
            Verdict::Up if state.health(service).degradation(region).is_some() => Health::Degraded,
            Verdict::Up => Health::Up,
            // An election must not make an outage look as if it were over.
            _ if !service.is_live(name) => Health::Down,
            // Opinions often expire just before the quorum is lost.
            _ if own.is_some() && service.up_since(name).is_some() => Health::Up,
            _ => Health::Undecided,
        };
        let placement = service.placement().filter(|placement| placement.has(name));
        let dropped = placement.and_then(|placement| placement.dropped.get(name));
        let divided = placement.filter(|placement| placement.share.is_some());
        Self {
            name: name.clone(),
            health,
            harms_users: false,
            role: if placement.is_some() {
                Role::Next
            } else {
                Role::Standby
            },
            percent: divided.map(|placement| placement.percent_of(name)),
            is_drained: service.is_drained(name),
            is_fenced: state.is_only_fenced(service, name),
            dropped: dropped.map(|addresses| abridge(addresses.iter())),
            own,
        }
    }
}

impl Week {
    fn new(state: &ClusterState, service: &ServiceState) -> Self {
        let spans: Vec<_> = (0..=DAYS)
            .map(|days| state.availability(service, DAY * days))
            .collect();
        let known_days = spans
            .windows(2)
            .take_while(|pair| pair[1].known > pair[0].known);
        let affected = known_days.map(|pair| pair[1].affected.saturating_sub(pair[0].affected));
        Self {
            day: spans.get(1).and_then(hundredths),
            week: spans.last().and_then(hundredths),
            days: affected
                .map(|span| span.as_millis().div_ceil(1_000))
                .collect(),
        }
    }
}

/// Rounds down, so that only a service without any outage has 100 %.
fn hundredths(availability: &Availability) -> Option<u128> {
    let available = availability.known.saturating_sub(availability.affected);
    (available.as_millis() * 10_000).checked_div(availability.known.as_millis())
}
