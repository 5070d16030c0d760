//! Where the traffic of a service is, and where it would go, in words.

use serde::Serialize;

use quorate_proto::v1::Phase;
use quorate_rules::{ServiceState, Verdict};
use quorate_telling::ClusterState;

/// How the active region does.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Up,
    Down,
    Undecided,
    Switching,
}

pub(super) fn present(service: &ServiceState, phase: Phase) -> (Status, String) {
    let Some(placement) = service.placement() else {
        let text = if service.config().has_records() {
            "Quorate has not read the record yet, so no region is active."
        } else {
            "No region is active yet."
        };
        return (Status::Undecided, text.to_owned());
    };
    let target = &placement.primary;
    if let Some(pending) = service.pending() {
        let health = if service.is_live(target) {
            ""
        } else {
            ", which is down"
        };
        let text = format!(
            "A switch to {} is pending. Traffic is still in {target}{health}.",
            pending.to
        );
        return (Status::Switching, text);
    }
    if let Some(open) = service.open().filter(|_| !service.is_only_observed()) {
        let route = match &open.from {
            _ if !placement.is_plain() || open.cause.region().is_some() => {
                format!("The records change to {placement}")
            }
            Some(from) if from != target => format!("Traffic moves from {from} to {target}"),
            _ => format!("The record of {target} is being written"),
        };
        let progress = match phase {
            _ if open.answered().is_some() => {
                "the nameservers answer the new record, and steps are left"
            }
            Phase::Written => {
                "the DNS provider has the new record, and some nameservers do not answer it yet"
            }
            _ => "the DNS provider has not accepted the new record yet",
        };
        return (Status::Switching, format!("{route}: {progress}."));
    }

    // Of several regions with traffic, the worst one counts.
    let with = |verdict| {
        placement
            .active()
            .find(|region| service.verdict(region) == verdict)
    };
    let target = with(Verdict::Down)
        .or_else(|| with(Verdict::Undecided))
        .unwrap_or(target);
    match service.verdict(target) {
        Verdict::Up if !placement.is_plain() => {
            (Status::Up, format!("Active and up: {placement}."))
        }
        Verdict::Up => (Status::Up, format!("{target} is active and up.")),
        Verdict::Down => (Status::Down, format!("{target} is active and down.")),
        Verdict::Undecided => (
            Status::Undecided,
            format!("{target} is active. Too few sites agree on whether it is up."),
        ),
    }
}

/// What a failover would do, as the words after "if". `active` stands for the active region.
pub(super) fn after_failover(
    state: &ClusterState,
    service: &ServiceState,
    active: &str,
) -> Option<String> {
    let to = state.drill_intent(&service.config().name, None)?.to;
    Some(if service.config().dns.is_some() {
        format!(
            "{active} fails, the nodes answer that {to} is active, and watch whether DNS follows"
        )
    } else if !service.config().has_records() {
        format!(
            "{active} fails, the nodes answer that {to} is active. The service has no records, so Quorate does not see whether DNS follows"
        )
    } else if service.placement()?.beside.is_empty() {
        format!("{active} fails, traffic moves to {to}")
    } else {
        "one region fails, the others take its traffic".to_owned()
    })
}
