//! Where Route 53's checks see something else than the nodes do, and no setting can change that.
//!
//! Sources: `dns-failover-determining-health-of-endpoints.html` in its guide, and `HealthCheckConfig` in its API.

use std::net::IpAddr;

use super::{OwnCheck, Setup};
use quorate_rules::join;

/// Only those that concern this set-up. The command connects to nothing, so the user must look.
pub(super) fn warnings(setup: &Setup) -> Vec<String> {
    let regions_with = |is_meant: fn(&OwnCheck) -> bool| {
        let regions = setup
            .regions
            .iter()
            .filter(|region| is_meant(&region.check));
        join(regions.map(|region| &region.name), ", ")
    };
    let targets = setup
        .regions
        .iter()
        .map(|region| region.check.target())
        .chain(&setup.nodes);
    let host_names = targets
        .map(|target| &target.host)
        .filter(|host| host.parse::<IpAddr>().is_err());

    let limits = [
        (
            regions_with(|check| matches!(check, OwnCheck::Http { url, .. } if url.tls)),
            "Route 53 never sees a region alive that offers only TLS 1.3. Try the URL with `curl --tls-max 1.2`",
        ),
        (
            regions_with(|check| matches!(check, OwnCheck::Http { body: None, .. })),
            "Route 53 takes a redirect for alive. Let a dead region answer 4xx or 5xx, and a live one answer within 2 s",
        ),
        (
            regions_with(|check| matches!(check, OwnCheck::Http { body: Some(_), .. })),
            "Route 53 needs the status within 2 s, and the text of `body` within the first 5,120 bytes",
        ),
        (
            join(host_names, ", "),
            "Route 53 checks a host name over IPv4 only, so it needs a public A record",
        ),
    ];
    limits
        .into_iter()
        .filter(|(concerned, _)| !concerned.is_empty())
        .map(|(concerned, limit)| format!("{concerned}: {limit}"))
        .collect()
}
