//! Metrics of switches: how many, and how long users waited.

use std::time::Duration;

use metrics::{counter, histogram};

use crate::core::{Cause, LogTime, Outcome, Service, ServiceName, State, Switch};

/// Counts the open switch, whose records are written now. After a failover, also how long users waited.
pub(super) fn count_written(state: &State, name: &ServiceName) {
    let Some(service) = state.services.get(name) else {
        return;
    };
    if let Some(switch) = &service.open {
        count(&service.service, switch, state.log_time);
    }
}

fn count(service: &Service, switch: &Switch, written: LogTime) {
    let name = service.name.to_string();
    counter!("quorate_switches_total", "service" => name.clone(), "cause" => switch.cause.word())
        .increment(1);
    let Some(detection) = (switch.cause == Cause::Failover)
        .then(|| time_to_verdict(service, switch))
        .flatten()
    else {
        return;
    };
    for (until, took) in [
        ("verdict", detection),
        ("dns", detection + written.since(switch.authorised.at)),
    ] {
        histogram!("quorate_outage_seconds", "service" => name.clone(), "until" => until)
            .record(took);
    }
}

/// How long the first site had seen the region fail when the switch was authorised.
fn time_to_verdict(service: &Service, switch: &Switch) -> Option<Duration> {
    let from = switch.from.as_ref()?;
    let (probes, votes) = (
        &service.region(from)?.probes,
        &switch.evidence.regions.get(from)?.votes,
    );
    let failing = votes
        .iter()
        .flat_map(|vote| &vote.runs)
        .filter(|run| run.outcome == Outcome::Fail);
    failing
        .filter_map(|run| {
            Some(
                service.policy.confirm_interval(probes.get(run.probe)?)
                    * run.count.saturating_sub(1),
            )
        })
        .max()
}
