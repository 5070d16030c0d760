//! Invariant 12: while the active region is down and another one is up, traffic moves.
//!
//! Judged by what users see: for how long a record answers a region that no site reaches, while all sites reach another one.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::core::{
    Action, Actor, Cause, Refusal, RegionName, Response, RrSet, ServiceName, ServiceState,
};
use quorate::raft::simulated::{AppliedEntry, Disk};
use serde::{Deserialize, Serialize};

use super::{CheckResult, Invariant, View, automatic};
use crate::simulation::clock::TICK;
use crate::simulation::cluster::{MISTYPED, REGIONS, STEADY, address, floor};
use crate::simulation::faults::Fault;

/// The longest time on a dead region, as a multiple of the shortest in which the policy notices an outage.
const LIMIT: u64 = 10;
/// How much longer than its rule `steady` may hold a switch, in ms: log time moves on only with the next report.
const STEADY_SLACK: u64 = 1_500;
/// The least time between two handovers.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

/// What users saw in a run. Times are in ms.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserView {
    /// For how long each outage left them on a dead region, and the shortest time in which the policy notices it.
    pub outages: Vec<(u64, u64)>,
    /// The time that does not count, by its cause.
    pub excluded: BTreeMap<String, u64>,
}

/// An outage that users see now. Times are in ms.
#[derive(Default)]
struct Outage {
    counted: u64,
    /// For how long `steady` held the switch.
    held: u64,
}

#[derive(Default)]
pub struct LiveTraffic {
    outages: BTreeMap<ServiceName, Outage>,
    /// How many automatic switches each service had.
    automatic: BTreeMap<ServiceName, u32>,
    users: UserView,
}

impl Invariant for LiveTraffic {
    fn number(&self) -> u8 {
        12
    }

    fn on_applied(&mut self, _: &View<'_>, entry: &AppliedEntry) -> CheckResult {
        if let Some((intent, _)) = automatic(entry) {
            *self.automatic.entry(intent.service.clone()).or_default() += 1;
        }
        match (entry.action.as_ref().map(Action::inner), &entry.response) {
            (Some(Action::Authorise(intent)), Response::Refused(why @ Refusal::SwitchOpen(_)))
                if !intent.cause.by().is_empty() =>
            {
                Err(format!(
                    "{}: an open switch blocks a person: {why}",
                    intent.service
                ))
            }
            _ => Ok(()),
        }
    }

    fn on_tick(&mut self, view: &View<'_>) -> CheckResult {
        for (name, service) in view.state().services() {
            let floor = floor(service.config().policy.fall);
            let Some((dead, alive)) = dead_and_alive(view, service) else {
                let ended = self
                    .outages
                    .remove(name)
                    .filter(|outage| outage.counted > 0);
                self.users
                    .outages
                    .extend(ended.map(|outage| (outage.counted, floor)));
                continue;
            };
            let outage = self.outages.entry(name.clone()).or_default();
            let switches = self.automatic.get(name).copied().unwrap_or_default();
            let longest_hold = u64::try_from(STEADY.as_millis()).unwrap()
                * 4.min(1 << switches.min(2))
                + STEADY_SLACK;
            let excuse = if let Some(cause) = excuse(view, service, dead) {
                Some(cause)
            } else if outage.held < longest_hold && is_held_by_steady(view, service, dead, alive) {
                outage.held += TICK;
                Some("`steady` holds the switch")
            } else {
                None
            };
            if let Some(cause) = excuse {
                *self.users.excluded.entry(cause.to_owned()).or_default() += TICK;
                continue;
            }
            outage.counted += TICK;
            if outage.counted > LIMIT * floor {
                let (dead, alive, counted) = (REGIONS[dead], REGIONS[alive], outage.counted);
                return Err(format!(
                    "{name} answers {dead} for {counted} ms, but {dead} is down and {alive} is up"
                ));
            }
        }
        Ok(())
    }

    fn user_view(&self) -> Option<&UserView> {
        Some(&self.users)
    }
}

/// The region that the service's record answers, if it works for no site, and another one that works for all sites.
fn dead_and_alive(view: &View<'_>, service: &ServiceState) -> Option<(usize, usize)> {
    let current = view.world.read(service.config().records.first()?).rrset?;
    // A share of the traffic on a dead region counts as much as all of it.
    let has_address = |rrset: &RrSet, address: &str| {
        rrset
            .parts()
            .iter()
            .any(|part| part.values.iter().all(|value| value.to_string() == address))
    };
    let voters = || view.replica.voters().keys();
    let is_up = |region| {
        move |node: &u64| {
            view.truth
                .is_up(*node, service.config().name.as_str(), region)
        }
    };
    let is_dead =
        |region: &usize| has_address(&current, &address(*region)) && !voters().any(is_up(*region));
    let dead = if has_address(&current, MISTYPED) {
        0
    } else {
        (0..REGIONS.len()).find(is_dead)?
    };
    let alive = (dead + 1) % REGIONS.len();
    // Traffic cannot move to a region with a wrong address.
    let is_reachable = service
        .answers(&name(alive))
        .iter()
        .all(|(_, rrset)| has_address(rrset, &address(alive)));
    (is_reachable && voters().all(is_up(alive))).then_some((dead, alive))
}

/// Why nobody can move the traffic now, or why nobody should.
fn excuse(view: &View<'_>, service: &ServiceState, dead: usize) -> Option<&'static str> {
    let voters: Vec<_> = view.replica.voters().keys().copied().collect();
    if !view.truth.has_connected_majority(&voters) {
        return Some("no connected majority");
    }
    if let Some(fault) = view.truth.provider_fault() {
        return Some(fault.kind());
    }
    if service.frozen().is_some() || view.state().freeze().is_some() {
        return Some("a person froze the service");
    }
    if view.world.has_foreign_values(service) {
        return Some("the record has values of no region, which only a person may overwrite");
    }
    let down_since = service.down_since(&name(dead));
    let was_restored = |since| {
        service.switches().any(|switch| {
            matches!(switch.cause, Cause::Restore { .. }) && switch.authorised.at >= since
        })
    };
    if service.drift().is_some() && down_since.is_some_and(was_restored) {
        return Some("the record was reset a second time");
    }
    let leader = view
        .disks
        .values()
        .filter_map(Disk::leader)
        .max()
        .map(|(_, leader)| leader);
    let is_refused = view
        .truth
        .has_fault(|fault| matches!(fault, Fault::WrongKey(node) if Some(*node) == leader));
    let mut handovers = view
        .state()
        .audit()
        .entries
        .iter()
        .filter(|entry| entry.by == Actor::cluster());
    if is_refused
        && handovers.any(|entry| view.state().log_time() < entry.at.at.after(HANDOVER_INTERVAL))
    {
        return Some("a leader handed over less than 30 s ago");
    }
    None
}

fn is_held_by_steady(view: &View<'_>, service: &ServiceState, dead: usize, alive: usize) -> bool {
    let (now, steady) = (view.state().log_time(), service.config().policy.steady);
    let (Some(down_since), Some(up_since)) = (
        service.down_since(&name(dead)),
        service.up_since(&name(alive)),
    ) else {
        return false;
    };
    service.target() == Some(&name(dead))
        && service
            .recent()
            .failover_at(now, steady, up_since, down_since)
            > now
}

fn name(region: usize) -> RegionName {
    REGIONS[region].parse().expect("it is a name")
}
