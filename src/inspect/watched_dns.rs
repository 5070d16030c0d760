//! What a drill says about the names of a service without records. It rests on the nodes' last reports.

use quorate_providers::inspect::Finding;
use quorate_rules::{DnsOpinion, ServiceState};
use quorate_telling::ClusterState;

pub(crate) fn finding(
    subject: &'static str,
    state: &ClusterState,
    service: &ServiceState,
) -> Finding {
    const LOOK_AT_PROVIDER: &str = "look at the provider's log and health checks, and compare its records with `quoratectl service health-checks FILE --for PROVIDER --ask HOST:PORT`";
    if service.config().dns.is_none() {
        return Finding::unknown(
            subject,
            "none was asked: the service has no records and no [dns] table, so Quorate does not see whether DNS follows the nodes",
            "add the table that `quoratectl service health-checks FILE --for PROVIDER --ask HOST:PORT` prints to the service file",
        );
    }
    match state.dns_opinion(service) {
        Some(DnsOpinion::Wrong(why)) => Finding::fail(
            subject,
            format!("DNS does not answer the active region: {why}"),
            LOOK_AT_PROVIDER,
        ),
        Some(DnsOpinion::Incomplete(why)) => Finding::unknown(
            subject,
            format!("not every nameserver answers: {why}"),
            LOOK_AT_PROVIDER,
        ),
        Some(DnsOpinion::Unattributed) => Finding::unknown(
            subject,
            "they answer, but with addresses that the nodes find at no region's alias",
            LOOK_AT_PROVIDER,
        ),
        _ if state.most_sites_find_dns(service, |opinion| *opinion == DnsOpinion::Right) => {
            Finding::pass(
                subject,
                "all answer the active region; only a real switch shows that they follow it",
            )
        }
        _ => Finding::unknown(
            subject,
            "too few sites agree on what they answer",
            "try again in a minute",
        ),
    }
}
