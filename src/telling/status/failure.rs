//! Why a region or a server fails, in the words of its probes.

use quorate_rules::State;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_rules::{Opinion, Outcome, RegionName, ServiceState};

/// How much a reason tells. An earlier field outweighs all later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Weight {
    /// A server that has left the records has an older fault.
    is_in_records: bool,
    /// A lapse, or the bad route of one site, has caused no verdict.
    is_down_at_most_sites: bool,
    names_dependencies: bool,
    /// How many nodes give this reason.
    nodes: usize,
}

/// The most telling reason among the failing probes of a region. A server that a drain has emptied gives none.
pub fn cause_of_failure(
    rules: &State,
    service: &ServiceState,
    region: &RegionName,
) -> Option<String> {
    let config = service.config().region(region)?;
    let drained = config.spared(&service.absent_servers());
    most_telling_reason(rules, service, region, |server| {
        server.is_none_or(|server| !drained.contains(&server))
    })
}

/// The most telling reason among the failing probes of these servers.
pub fn cause_of_server_failure(
    rules: &State,
    service: &ServiceState,
    region: &RegionName,
    servers: &BTreeSet<IpAddr>,
) -> Option<String> {
    most_telling_reason(rules, service, region, |server| {
        server.is_some_and(|server| servers.contains(&server))
    })
}

/// `counts` gets the server that a probe tests, or `None` for a probe of the whole region.
fn most_telling_reason(
    rules: &State,
    service: &ServiceState,
    region: &RegionName,
    counts: impl Fn(Option<IpAddr>) -> bool,
) -> Option<String> {
    let config = service.config().region(region)?;
    let left_out = service.dropped_in(region);
    let sites = rules.electorate().sites().len();

    let mut candidates = vec![];
    for (probe, id) in service.probes(region) {
        let server = config.address_of(probe);
        if !counts(server) {
            continue;
        }
        // Until an edited probe has passed, the failures of its predecessor count.
        let predecessor = rules.endpoints().get(id).and_then(|new| new.replaces);
        let ids = [*id].into_iter().chain(predecessor);

        let mut down_at = BTreeSet::new();
        let mut reasons = BTreeMap::new();
        for (site, run) in ids.flat_map(|id| rules.health(service).counted_runs(id)) {
            if run.opinion == Opinion::Down {
                down_at.insert(site);
            }
            if run.outcome == Outcome::Fail && !run.reason.is_empty() {
                let said = (&run.reason, !run.dependencies.is_empty());
                *reasons.entry(said).or_default() += 1;
            }
        }
        for ((reason, names_dependencies), nodes) in reasons {
            let weight = Weight {
                is_in_records: server.is_none_or(|server| !left_out.contains(&server)),
                is_down_at_most_sites: down_at.len() * 2 > sites,
                names_dependencies,
                nodes,
            };
            candidates.push((Reverse(weight), reason));
        }
    }
    let (_, reason) = candidates.into_iter().min()?;
    Some(reason.clone())
}
