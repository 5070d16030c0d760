//! A switch in words.

use quorate_rules::{Cause, Departure, RegionName, Rule, ServiceName, Switch, Verdict};

/// The switch in an operator's words: `failover app: eu-west-3 -> us-east-1 (3 of 3 sites report eu-west-3 down)`.
pub fn describe_switch(switch: &Switch, service: &ServiceName) -> String {
    let route = match &switch.from {
        Some(from) if *from != switch.to => format!("{from} -> {}", switch.placement()),
        _ => switch.placement().to_string(),
    };
    let outage = switch
        .cause
        .leaving()
        .or(switch.from.as_ref())
        .and_then(|from| {
            let evidence = switch.evidence.get();
            let mut rules = evidence.rules.iter();
            if let Some(result) =
                rules.find(|result| matches!(result.rule, Rule::ActiveDegraded | Rule::Addresses))
            {
                return Some(result.detail.to_string());
            }
            let tally = evidence.regions.get(from)?.tally;
            Some(format!(
                "{} of {} sites report {from} down",
                tally.down, tally.sites
            ))
        });
    let (word, mut reason) = wording(switch, outage.unwrap_or_default());
    if let Some(why) = switch.evidence.last_resort() {
        reason += &format!("; {why}");
    }
    if switch.simulated {
        return format!(
            "{service}: would have switched {route}, because {reason}; nothing was written"
        );
    }
    if switch.without_records && switch.cause == Cause::Adopt {
        return format!("{word} {service}: {route} (the nodes begin to answer for the service)");
    }
    format!("{word} {service}: {route} ({reason})")
}

/// Why a switch was made, without the count of the sites.
pub(crate) fn reason_of_switch(switch: &Switch) -> String {
    let left = switch.cause.leaving().or(switch.from.as_ref());
    let outage = match (switch.cause.departure(), left) {
        (Some(Departure::Down), Some(left)) => format!("{left} is down"),
        (Some(Departure::Degraded), Some(left)) => format!("{left} fails too often"),
        _ if switch.dropped.is_empty() => "all servers are back".to_owned(),
        _ => "not all servers are in service".to_owned(),
    };
    wording(switch, outage).1
}

/// The verb and the reason in the description of a switch. `outage` says who reports the old region down or degraded.
fn wording(switch: &Switch, outage: String) -> (&'static str, String) {
    let Switch { cause, to, .. } = switch;
    let was_up = |region: &RegionName| {
        let evidence = switch.evidence.get();
        let seen = evidence.regions.get(region);
        seen.is_some_and(|seen| seen.tally.verdict() == Verdict::Up)
    };
    let requested = match (cause.by(), cause.reason()) {
        (by, "") => format!("requested by {by}"),
        (by, reason) => format!("requested by {by}: {reason}"),
    };
    match cause {
        Cause::Adopt => (
            "adopt",
            "Quorate begins with what the record answers".into(),
        ),
        Cause::Outside => (
            "follow",
            format!("the record was changed to {to} outside Quorate"),
        ),
        Cause::Failover | Cause::Degraded => ("failover", outage),
        Cause::Short => (
            "switch",
            format!("the primary has too few live servers, and {to} has enough"),
        ),
        Cause::Failback => ("failback", format!("{to} is preferred and up again")),
        Cause::Rollout { .. } => ("rollout", requested),
        Cause::TakeBack { why } => ("take back", why.to_string()),
        Cause::Practice {
            is_return: true, ..
        } => ("practice", "the way back".into()),
        Cause::Practice { by, .. } => ("practice", format!("{by} chose this window for it")),
        Cause::Manual {
            is_outage: true, ..
        } => ("switch", format!("as in an outage, {requested}")),
        Cause::Manual { .. } => ("switch", requested),
        Cause::Abort { .. } => ("abort", requested),
        Cause::Revise { by } => ("revise", format!("{by} changed the service file")),
        Cause::Withdraw => ("withdraw", "the reason of the switch is gone".into()),
        Cause::Drain { .. } => ("drain", requested),
        Cause::Leave {
            region,
            why: Departure::Drained,
        } => ("drain", format!("{region} is drained")),
        Cause::Leave {
            region,
            why: Departure::Short,
        } => (
            "leave",
            format!("{region} has too few live servers, and is not needed any more"),
        ),
        Cause::DrainServer { .. } => ("drain", outage),
        Cause::Spread { region } => (
            "spread",
            format!(
                "targets die in turn as they get traffic, so region {region} gets its part whatever the probes find"
            ),
        ),
        Cause::Leave { .. } => ("leave", outage),
        Cause::Join { region } => ("join", format!("{region} is up")),
        Cause::Addresses { .. } => ("addresses of", outage),
        Cause::Restore { changed_to } if changed_to == to || was_up(changed_to) => (
            "restore",
            "the record was changed to an address that is down or drained".into(),
        ),
        Cause::Restore { changed_to } => (
            "restore",
            format!("the record was changed to {changed_to}, which is down"),
        ),
    }
}
