//! Whether forwarding would work, for the drill and the preview of a file.

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use quorate_inspect::drill::DrillFinding;
use quorate_providers::Finding;
use quorate_rules::{RegionName, Service};
use quorate_setup_checks::{Hop, HopResult};

const SUBJECT: &str = "forwarding";

/// What the drill has found.
#[derive(Default)]
pub(super) struct Rehearsed {
    /// None of them stops a switch: without forwarding, users wait for DNS.
    pub findings: Vec<DrillFinding>,
    /// Whether each server of the active region has forwarded each name.
    pub works: bool,
}

/// Sends requests both ways, because a drain needs the way back too.
pub(super) async fn rehearse(
    cluster: &dyn Cluster,
    service: &Service,
    from: &RegionName,
    to: &RegionName,
) -> Rehearsed {
    let (Some(checker), Some(old), Some(new)) = (
        cluster.setup_checker(),
        service.region(from),
        service.region(to),
    ) else {
        return Rehearsed::default();
    };
    let (there, back) = tokio::join!(
        checker.try_hops(service, Hop::between(service, old, new)),
        checker.try_hops(service, Hop::between(service, new, old))
    );
    let all = || there.iter().chain(&back);
    if !all().any(|(_, result)| result.is_set_up()) {
        return Rehearsed::default();
    }

    // One line for each kind of trouble, with its first case.
    let mut troubles = BTreeMap::new();
    for (hop, result) in all() {
        if let Some(finding) = describe_trouble(hop, result) {
            troubles.entry(result).or_insert(finding);
        }
    }
    let mut findings: Vec<_> = troubles.into_values().collect();
    if findings.is_empty() {
        let detail = format!("{from} has forwarded a request to {to}, and {to} one to {from}");
        findings.push(Finding::pass(SUBJECT, detail));
    }
    let informational = |finding| DrillFinding::of_cluster(finding).informational();
    Rehearsed {
        findings: findings.into_iter().map(informational).collect(),
        works: !there.is_empty() && there.iter().all(|(_, result)| result.serves()),
    }
}

/// Whether the region would forward the service of a file, or else why not. `None` if nobody has set that up.
pub(super) async fn would_work(
    cluster: &dyn Cluster,
    service: &Service,
    active: Option<&RegionName>,
) -> Option<Result<(), Finding>> {
    let from = active.and_then(|name| service.region(name));
    let from = from.or(service.regions.first())?;
    let to = service.regions.iter().find(|region| *region != from)?;
    let checker = cluster
        .setup_checker()
        .filter(|_| cluster.has_forwarders())?;
    let tried = checker
        .try_hops(service, Hop::between(service, from, to))
        .await;
    tried.iter().find(|(_, result)| result.is_set_up())?;

    // The web servers learn a new name only when its file is applied.
    let mut troubles = tried
        .iter()
        .filter(|(_, result)| !result.serves() && *result != HopResult::UnknownName);
    Some(
        troubles
            .find_map(|(hop, result)| describe_trouble(hop, result))
            .map_or(Ok(()), Err),
    )
}

fn describe_trouble(hop: &Hop, result: &HopResult) -> Option<Finding> {
    let Hop { name, from, to } = hop;
    let to = to.as_ref()?;
    let (detail, hint) = match result {
        HopResult::Works => return None,
        HopResult::Distrusted => (
            format!("{to} serves {name} for {from}, but does not believe its visitors' addresses"),
            "give both the configuration of `quoratectl service forwarding FILE --for nginx` (or haproxy), and let the hop leave from an address of the service file",
        ),
        HopResult::Fails(status) => (
            format!("{to} answers {status} to a request for {name} from {from}"),
            "read the error log of that web server",
        ),
        HopResult::Unreachable => (
            format!("{from} gets no connection to {to} with a valid certificate for {name}"),
            "the error log of the first web server says which. Open the port between the regions, or name your own authority with `--hop-ca`",
        ),
        HopResult::NoAnswer => (
            format!("the web server at {from} has no answer of a node"),
            "list it under `forwarding` in the cluster file, run `quoratectl cluster apply`, and read its error log",
        ),
        HopResult::UnknownName | HopResult::Stays => (
            format!("the web server at {from} does not know {name} as this service"),
            "make sure that it asks the nodes of this cluster",
        ),
        HopResult::UnknownAddress => (
            format!(
                "the web server at {from} sees another address of its own, so it does not know its region"
            ),
            "print its configuration with `--region`",
        ),
        HopResult::Absent => (
            format!("{from} does not forward {name}, so its users wait for DNS"),
            "include what `quoratectl service forwarding FILE --for nginx` (or haproxy) prints",
        ),
        HopResult::Silent(why) => {
            let detail = format!("{from} does not say whether it forwards {name}: {why}");
            return Some(Finding::unknown(SUBJECT, detail, ""));
        }
    };
    Some(Finding::fail(SUBJECT, detail, hint))
}
