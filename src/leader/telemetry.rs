//! The leader's log lines and metrics of delivery: how far a switch is, and how long users waited.

use std::time::Duration;

use metrics::{counter, histogram};
use tracing::{info, warn};

use quorate_rules::{
    Action, Cause, LogTime, Outcome, Position, Record, RecordReport, Service, ServiceName,
    ServiceState, Stamp, Switch,
};
use quorate_telling::describe_switch;

/// Logs what a report changes for a record that its provider has held.
pub(super) fn log_report(service: &ServiceState, record: &Record, report: &RecordReport) {
    let name = &service.config().name;
    let Some(before) = service
        .delivery()
        .record(record)
        .filter(|known| known.is_held())
    else {
        return;
    };
    match report {
        RecordReport::Failed { why, .. } => {
            warn!(service = %name, "records cannot be checked: {why}")
        }
        RecordReport::Changed(change) => warn!(service = %name, "drift: {}", change.what),
        RecordReport::Held { .. } if before.change().is_some() => {
            info!(service = %name, "drift resolved: {record} is in sync again");
        }
        RecordReport::Held { .. }
        | RecordReport::Unsent
        | RecordReport::Sending
        | RecordReport::Skipped
        | RecordReport::FenceAhead(_)
        | RecordReport::HighTtl(_)
        | RecordReport::PublicationTime(_)
        | RecordReport::Answers(_) => {}
    }
}

/// Logs and counts a switch that the entry at `position` has made written or observed.
pub(super) fn note_progress(service: &ServiceState, position: Position) {
    let name = &service.config().name;
    let is_now = |stamp: &Stamp| stamp.index == position.index;
    // The next decision may have followed already.
    for switch in service.switches().take(2) {
        let epoch = switch.epoch;
        if let Some(written) = switch.written.filter(is_now) {
            info!(service = %name, %epoch, "all records are written");
            count(service.config(), switch, Some(written.at));
        }
        if switch.observed.as_ref().is_some_and(is_now) {
            let nameservers = count_answers(service, switch);
            info!(service = %name, %epoch, nameservers, agreeing = nameservers, "switch complete: traffic goes to {}", switch.placement());
        }
    }
}

/// The evidence of an ended switch is packed. The records have the same answers until their next delivery begins.
fn count_answers(service: &ServiceState, switch: &Switch) -> usize {
    let records = service.delivery().records();
    if switch.epoch == service.epoch() && records.iter().all(|it| !it.answers().is_empty()) {
        records.iter().map(|it| it.answers().len()).sum()
    } else {
        switch.evidence.get().answers.len()
    }
}

/// The service for which an action may make a decision.
pub(super) fn service_to_decide(action: &Action) -> Option<ServiceName> {
    match action.inner() {
        Action::Authorise(intent) => Some(intent.service.clone()),
        Action::ApplyService { service, .. } => Some(service.name.clone()),
        _ => None,
    }
}

/// Logs and counts a switch that the entry at `position` has both authorised and ended. No delivery will do that.
pub(super) fn note_switch_without_records(service: &ServiceState, position: Position) {
    let name = &service.config().name;
    for switch in service.switches().take(2) {
        if switch.without_records && switch.authorised.index == position.index {
            info!(service = %name, epoch = %switch.epoch, "{}", describe_switch(switch, name));
            count(service.config(), switch, None);
        }
    }
}

fn count(service: &Service, switch: &Switch, written: Option<LogTime>) {
    let name = service.name.to_string();
    counter!("quorate_switches_total", "service" => name.clone(), "cause" => switch.cause.word())
        .increment(1);
    let Some(detection) = (switch.cause == Cause::Failover)
        .then(|| time_to_verdict(service, switch))
        .flatten()
    else {
        return;
    };
    let dns = written.map(|written| ("dns", detection + written.since(switch.authorised.at)));
    for (until, took) in [("verdict", detection)].into_iter().chain(dns) {
        histogram!("quorate_outage_seconds", "service" => name.clone(), "until" => until)
            .record(took);
    }
}

/// How long the first site had seen the region fail when the switch was authorised.
fn time_to_verdict(service: &Service, switch: &Switch) -> Option<Duration> {
    let from = switch.from.as_ref()?;
    let evidence = switch.evidence.get();
    let (probes, votes) = (
        &service.region(from)?.probes,
        &evidence.regions.get(from)?.votes,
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
