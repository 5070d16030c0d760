//! One service in the overview: its condition, its regions, and its availability.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use super::condition::Condition;
use quorate_core::{
    Availability, EndpointId, FLAPPING, Phase, Region, RegionName, ServiceName, ServiceState,
    ServiceStatus, State, Switch, Verdict, clip,
};

const DAY: Duration = Duration::from_hours(24);
const DAYS: u32 = 7;
/// The longest note, in characters. The service's details have all of it.
const NOTE_LIMIT: usize = 140;

/// Whether this node's last check of each endpoint passed.
pub(super) type OwnChecks = BTreeMap<EndpointId, bool>;

#[derive(Serialize)]
pub(super) struct Row {
    pub name: ServiceName,
    /// The names of its records.
    record: String,
    /// What they should answer.
    address: String,
    pub condition: Condition,
    /// The reason for the condition.
    note: String,
    readiness: Readiness,
    /// When traffic last moved, in log time.
    moved_ms: Option<u64>,
    pub regions: Vec<Cell>,
    availability: Week,
    /// What the filter searches, in lower case.
    #[serde(skip)]
    pub keywords: String,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
enum Readiness {
    Protected,
    AtRisk,
    NotProtected,
}

/// One region of the service.
#[derive(Serialize)]
pub(super) struct Cell {
    pub name: RegionName,
    pub health: Health,
    pub role: Role,
    /// Its part of the traffic during a rollout.
    #[serde(skip_serializing_if = "Option::is_none")]
    percent: Option<u8>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_drained: bool,
    /// Its addresses that the records leave out.
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<String>,
    /// Only without a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    own: Option<OwnProbes>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Health {
    Up,
    Degraded,
    Down,
    Undecided,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    Active,
    Standby,
}

/// How many of a region's probes passed and failed when this node last ran them.
#[derive(Serialize)]
struct OwnProbes {
    passed: usize,
    failed: usize,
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
    /// `own` is given while no quorum confirms the state.
    pub fn new(state: &State, service: &ServiceState, own: Option<&OwnChecks>) -> Self {
        let config = service.config();
        let status = state.status(service);
        let regions = config.regions.iter().zip(service.endpoints());
        let regions: Vec<_> = regions
            .map(|(region, endpoints)| {
                let own = own.map(|own| OwnProbes::count(own, endpoints));
                Cell::new(state, service, region, own)
            })
            .collect();
        let last_move = service
            .switches()
            .filter(|switch| switch.moves_traffic())
            .find_map(Switch::took_effect);

        let facts = Facts {
            state,
            service,
            status: &status,
            regions: &regions,
            has_moved: last_move.is_some(),
        };
        let (condition, note) = if own.is_some() {
            facts.without_quorum()
        } else {
            facts.condition()
        };
        let readiness = if own.is_some() || !status.readiness.defects.is_empty() {
            Readiness::NotProtected
        } else if status.readiness.risks.is_empty() {
            Readiness::Protected
        } else {
            Readiness::AtRisk
        };

        let answers = service.wanted_answers();
        let values = answers.iter().flat_map(|(_, answer)| &answer.values);
        Self {
            name: config.name.clone(),
            record: abridge(config.records.iter().map(|record| &record.name)),
            address: abridge(values),
            condition,
            note: clip(&note, NOTE_LIMIT),
            readiness,
            moved_ms: last_move.map(|stamp| stamp.at.0),
            regions,
            availability: Week::new(state, service),
            keywords: keywords(service, condition),
        }
    }
}

/// `a`, `a and b`, or `a and 2 more`.
pub(super) fn abridge<T: ToString + Ord + Copy>(items: impl Iterator<Item = T>) -> String {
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
    fn new(state: &State, service: &ServiceState, region: &Region, own: Option<OwnProbes>) -> Self {
        let name = &region.name;
        let health = match service.verdict(name) {
            Verdict::Up if state.degradation(service, region).is_some() => Health::Degraded,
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
            role: if placement.is_some() {
                Role::Active
            } else {
                Role::Standby
            },
            percent: divided.map(|placement| placement.percent_of(name)),
            is_drained: service.is_drained(name),
            dropped: dropped.map(|addresses| abridge(addresses.iter())),
            own,
        }
    }
}

impl OwnProbes {
    fn count(own: &OwnChecks, endpoints: &[EndpointId]) -> Self {
        let count = |passed| {
            endpoints
                .iter()
                .filter(|id| own.get(id) == Some(&passed))
                .count()
        };
        Self {
            passed: count(true),
            failed: count(false),
        }
    }
}

impl Week {
    fn new(state: &State, service: &ServiceState) -> Self {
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

/// What decides a service's condition.
struct Facts<'a> {
    state: &'a State,
    service: &'a ServiceState,
    status: &'a ServiceStatus,
    regions: &'a [Cell],
    has_moved: bool,
}

impl Facts<'_> {
    /// The worst condition that holds, and its reason.
    fn condition(&self) -> (Condition, String) {
        self.outage()
            .or_else(|| self.weakness())
            .unwrap_or((Condition::Fine, String::new()))
    }

    fn without_quorum(&self) -> (Condition, String) {
        let fails = |cell: &&Cell| cell.own.as_ref().is_some_and(|own| own.failed > 0);
        match self.active().find(fails) {
            Some(cell) => (
                Condition::Failing,
                format!("this node's probes of {} fail", cell.name),
            ),
            None => (Condition::Unknown, String::new()),
        }
    }

    fn active(&self) -> impl Iterator<Item = &Cell> {
        self.regions.iter().filter(|cell| cell.role == Role::Active)
    }

    /// The regions that should have traffic by the service file, and have lost it.
    fn left(&self) -> impl Iterator<Item = &Cell> {
        let count = if self.service.config().is_active_active() {
            self.regions.len()
        } else {
            1
        };
        let preferred = self.regions.iter().take(count);
        preferred.filter(|cell| self.has_moved && cell.role != Role::Active)
    }

    /// What users may notice now.
    fn outage(&self) -> Option<(Condition, String)> {
        // An overload explains why regions are down.
        if let Some(why) = self.state.overload(self.service) {
            return Some((Condition::Overload, why.to_string()));
        }
        let next_step = self
            .state
            .next_move(self.service)
            .map(|next| next.describe());
        if let Some(Cell { name, .. }) = self.active().find(|cell| cell.health == Health::Down) {
            let note = match self.status.failover.blocked_by() {
                _ if self.regions.iter().all(|cell| cell.health == Health::Down) => {
                    "every region is down".to_owned()
                }
                _ if self.service.is_only_observed() => {
                    format!("{name} is down, and Quorate only observes")
                }
                Some(rule) => format!("the rule {rule} blocks the failover"),
                None => {
                    next_step.unwrap_or_else(|| format!("{name} is down, and still gets traffic"))
                }
            };
            return Some((Condition::Down, note));
        }
        if let Some(rule) = self.status.failover.blocked_by() {
            return Some((
                Condition::DeadServer,
                format!("the rule {rule} keeps a dead server in DNS"),
            ));
        }
        if let Some(hold) = self.state.step_hold(self.service) {
            return Some((Condition::Held, hold.to_string()));
        }
        if let Some(why) = &self.status.no_writes {
            return Some((Condition::NoWrites, why.to_string()));
        }
        let stalled = self.status.stalled.as_ref().map(ToString::to_string);
        if let Some(why) = stalled.or_else(|| self.status.drift.clone()) {
            return Some((Condition::Stuck, why));
        }
        let Some(placement) = self.service.placement() else {
            return Some((Condition::Unknown, "no region is active yet".to_owned()));
        };
        if matches!(self.status.phase, Phase::Authorised | Phase::Written) {
            return Some((
                Condition::Switching,
                next_step
                    .unwrap_or_else(|| format!("not every nameserver answers {placement} yet")),
            ));
        }
        if let Some(cell) = self
            .left()
            .find(|cell| cell.health == Health::Down && !cell.is_drained)
        {
            return Some((
                Condition::FailedOver,
                format!("from {} to {placement}", cell.name),
            ));
        }
        let cell = self
            .active()
            .find(|cell| cell.health == Health::Undecided)?;
        Some((
            Condition::Unknown,
            format!("too few sites agree on {}", cell.name),
        ))
    }

    /// What a person should know while users are served.
    fn weakness(&self) -> Option<(Condition, String)> {
        let is_observed = self.service.config().observe_only;
        if !is_observed && let Some(why) = self.status.readiness.not_protected() {
            return Some((Condition::Unprotected, why));
        }
        if let Some(why) = self.warning() {
            return Some((Condition::Warning, why));
        }
        if let Some(why) = self.status.readiness.at_risk() {
            return Some((Condition::AtRisk, why));
        }
        let placement = self.service.placement()?;
        if placement.share.is_some() {
            return Some((Condition::Moved, format!("in a rollout: {placement}")));
        }
        if let Some(cell) = self.left().next() {
            return Some((
                Condition::Moved,
                format!("from {} to {placement}", cell.name),
            ));
        }
        is_observed.then(|| (Condition::Observed, "Quorate writes nothing".to_owned()))
    }

    fn warning(&self) -> Option<String> {
        if let Some(cell) = self.active().find(|cell| cell.is_drained) {
            return Some(format!("{} is drained, and still gets traffic", cell.name));
        }
        if let Some(why) = self.state.flapping_servers(self.service).first() {
            return Some(why.to_string());
        }
        if let Some((address, drain)) = self
            .state
            .server_drains()
            .iter()
            .find(|(address, _)| self.service.is_server_drained(**address))
        {
            return Some(drain.describe_server(*address).to_string());
        }
        // A drained region may well be down: people work on it.
        for Cell {
            name,
            health,
            dropped,
            ..
        } in self.regions.iter().filter(|cell| !cell.is_drained)
        {
            if let Some(dropped) = dropped {
                return Some(format!("{name} serves without {dropped}"));
            }
            match health {
                Health::Down => return Some(format!("{name} is down")),
                Health::Degraded => return Some(format!("{name} is degraded")),
                Health::Up | Health::Undecided => {}
            }
            if let Some(warning) = self.state.warnings(self.service, name).values().next() {
                return Some(format!("{name}: {warning}"));
            }
        }
        let switches = self.service.recent().in_last_hour(self.state.log_time());
        (switches >= FLAPPING).then(|| format!("{switches} automatic switches in the last hour"))
    }
}
