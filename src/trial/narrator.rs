//! Tells the person at the terminal what a trial sees, and what a cluster would do about it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use time::OffsetDateTime;
use tokio::time::sleep;

use super::subject::Subject;
use quorate_client::connect::{Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::terminal::note;
use quorate_proto::v1::{self, ExplainResponse, RegionVerdict, Verdict};
use quorate_rules::{Region, Service, human_duration};

/// How often the node is asked.
const INTERVAL: Duration = Duration::from_millis(250);

const NEVER_PASSED: &str = "Quorate would not switch for this: a probe counts only once it has passed, so that a typing error \
    moves no traffic. Correct the URL, or start the endpoint.";

pub(super) fn introduce(subject: &Subject, page: SocketAddr) {
    let service = &subject.service;
    for region in &service.regions {
        for probe in &region.probes {
            note(format!(
                "Watching {}: {}, every {}",
                region.name,
                probe.check,
                human_duration(probe.interval)
            ));
        }
    }
    for remark in &subject.remarks {
        note(remark);
    }
    if service.is_active_active() {
        note(
            "\nThis trial supposes that all regions are active. Quorate would take one that is down out of the records.",
        );
    } else if let [active, standby, ..] = service.regions.as_slice() {
        let (active, fall) = (&active.name, service.policy.fall);
        note(format!(
            "\nThis trial supposes that {active} is active. If {fall} of its probes fail in a row and {} is up, Quorate would {}.",
            standby.name,
            switch_to(service, standby)
        ));
    }
    note(
        "Nothing is written. One site is no quorum: a fault of this machine's network looks like an outage here.\n\
         `quoratectl cluster create SITE=SSH` sets up three sites, which must agree before they change DNS.",
    );
    note(format!(
        "\nThe status page: http://{page}/    Ctrl-C ends the trial.\n"
    ));
}

/// `change app.example.com A to 198.51.100.20`
fn switch_to(service: &Service, region: &Region) -> String {
    let changes = service.records.iter().filter_map(|record| {
        let values: Vec<_> = service
            .rrset(record, region)?
            .values
            .iter()
            .map(ToString::to_string)
            .collect();
        Some(format!(
            "{} {} to {}",
            record.name,
            record.rtype,
            values.join(", ")
        ))
    });
    match changes.collect::<Vec<_>>().join(" and ") {
        changes if changes.is_empty() => format!("answer that {} is active", region.name),
        changes => format!("change {changes}"),
    }
}

/// Prints a line whenever a region's state or its consequence changes. Returns only with a failure.
pub(super) async fn follow(session: &Session, service: &Service) -> Result<(), Failure> {
    let request = v1::ExplainRequest {
        service: service.name.to_string(),
        to: String::new(),
        consistency: v1::Consistency::Stale.into(),
        outage: false,
    };
    let (mut states, mut were_up, mut said) = (BTreeMap::new(), BTreeSet::new(), None);
    loop {
        sleep(INTERVAL).await;
        let answer = match session
            .call(Kind::Read, request.clone(), Verdicts::explain)
            .await
        {
            // This machine was busy, or asleep.
            Err(failure) if failure.exit == Exit::Unreachable => continue,
            answer => answer?,
        };
        for region in answer.verdict.iter().flat_map(|verdict| &verdict.regions) {
            if region.verdict() == Verdict::Up {
                were_up.insert(region.region.clone());
            }
            if let Some((state, why)) = state(region, were_up.contains(&region.region))
                && states.insert(region.region.clone(), state) != Some(state)
            {
                line(&format!("{} {state}{why}", region.region));
            }
        }
        let consequence = consequence(service, &answer);
        if let Some(text) = consequence.as_ref().filter(|_| consequence != said) {
            line(text);
        }
        said = consequence;
    }
}

/// `None` while the first probes are counted.
fn state(region: &RegionVerdict, was_up: bool) -> Option<(&'static str, String)> {
    let reason = region
        .opinions
        .first()
        .map_or("", |opinion| &opinion.reason);
    match (region.verdict(), &region.degraded) {
        (Verdict::Down, _) => Some(("is down", format!(": {reason}"))),
        (_, Some(why)) => Some(("is degraded", format!(": {why}"))),
        (Verdict::Up, None) => Some(("is up", String::new())),
        _ if !reason.contains("fail") => None,
        _ if was_up => Some(("fails", format!(": {reason}"))),
        _ => {
            let why = reason.split_once(": ").map_or(reason, |(_, why)| why);
            Some((
                "has never passed",
                format!(": {why}\n          {NEVER_PASSED}"),
            ))
        }
    }
}

/// What a cluster would do now; `None` while the active region needs no help.
fn consequence(service: &Service, answer: &ExplainResponse) -> Option<String> {
    let verdict = answer.verdict.as_ref()?;
    let active = verdict
        .regions
        .iter()
        .find(|it| Some(&it.region) == verdict.active_region.as_ref())?;
    let candidate = service
        .regions
        .iter()
        .find(|it| Some(it.name.as_str()) == answer.candidate.as_deref())?;
    if answer.due && answer.placement != answer.candidate {
        return Some(format!(
            "Quorate would now let the records answer {}",
            answer.placement()
        ));
    }
    if answer.due {
        return Some(format!(
            "Quorate would now {}",
            switch_to(service, candidate)
        ));
    }
    let why = match answer
        .blocked_by
        .as_deref()
        .filter(|_| active.verdict() == Verdict::Down)?
    {
        "active-down" => format!("{} answers again", active.region),
        "candidate-up" => "no other region passes its probes".to_owned(),
        "steady" => format!("{} has only just come up", candidate.name),
        rule => format!("the rule `{rule}` holds it back"),
    };
    Some(format!("Quorate would not switch now: {why}"))
}

fn line(text: &str) {
    let (hour, minute, second) = OffsetDateTime::now_utc().to_hms();
    note(format!("{hour:02}:{minute:02}:{second:02}Z {text}"));
}
