//! `quoratectl switch start` for several services. A refusal for one of them holds no other.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt, stream};
use serde::Serialize;
use tokio::time::Instant;

use super::wait::{self, Detail};
use super::{Start, Started, intervene, show};
use crate::freeze;
use crate::selection::CONCURRENT_CALLS;
use quorate_client::connect::Session;
use quorate_client::consequences;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Screen, count_services, printable, some_of};
use quorate_proto::v1::{self, ServiceVerdict};

/// The least time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Why a command has not done its work for one of several services.
#[derive(Serialize)]
pub(super) struct ServiceFailure {
    pub service: String,
    #[serde(serialize_with = "as_json")]
    pub error: Failure,
}

fn as_json<S: serde::Serializer>(failure: &Failure, serializer: S) -> Result<S::Ok, S::Error> {
    failure.json().serialize(serializer)
}

#[derive(Default, Serialize)]
struct Answer {
    switches: Vec<Started>,
    /// The services that had their traffic in the region before.
    unchanged: Vec<String>,
    /// Those that did not switch, and those whose switch `--wait` has not seen to its end.
    failures: Vec<ServiceFailure>,
}

pub(super) async fn start(
    start: Start,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    if start.common.expected_epoch.is_some() {
        return Err(usage(
            "--expected-epoch needs a single service: each counts its own epochs",
        ));
    }
    let session = &session.keeping_connection();
    let mut services = start.selection.verdicts(session).await?;
    if let Some(region) = &start.selection.region {
        // Who leaves eu for us does not mean a service that runs in ap.
        services.retain(|each| each.active_regions.contains(region) || is_at(each, &start.to));
    }
    require_region(&services, &start.to)?;
    let (unchanged, moving): (Vec<_>, Vec<_>) = services
        .into_iter()
        .partition(|each| is_at(each, &start.to));

    // All questions come first, so that a "no" leaves every service where it is.
    let mut agreed = vec![];
    for ServiceVerdict { service, .. } in moving {
        let epoch = intervene::confirm_start(&start, &service, session, screen).await?;
        agreed.push((service, epoch));
    }

    let mut answer = Answer {
        unchanged: unchanged.into_iter().map(|each| each.service).collect(),
        ..Answer::default()
    };
    let mut all = v1::Consequences::default();
    let authorise = async |(service, epoch): (String, _)| {
        let outcome = start.authorise(&service, epoch, session).await;
        outcome.map_err(|error| ServiceFailure { service, error })
    };
    let mut outcomes = stream::iter(agreed)
        .map(authorise)
        .buffered(CONCURRENT_CALLS);
    while let Some(outcome) = outcomes.next().await {
        match outcome {
            Ok((started, own)) => {
                consequences::append(&mut all, own.unwrap_or_default());
                answer.switches.push(started);
            }
            Err(failure) => answer.failures.push(failure),
        }
    }
    screen.report(Some(all));

    if let Some(limit) = start.common.wait {
        wait_for_all(&mut answer, limit, session, screen).await?;
    }
    screen.answer(&answer, |answer| answer.describe(&start.to))?;
    Ok(answer.exit())
}

/// Whether a switch to the region would change nothing.
fn is_at(service: &ServiceVerdict, region: &str) -> bool {
    let has_pending_switch = service
        .step_progress
        .as_ref()
        .is_some_and(|progress| progress.is_pending);
    service.active_regions == [region] && service.drift.is_none() && !has_pending_switch
}

fn require_region(services: &[ServiceVerdict], region: &str) -> Result<(), Failure> {
    let lacks_region =
        |service: &&ServiceVerdict| service.regions.iter().all(|own| own.region != region);
    let lacking = services.iter().filter(lacks_region);
    let names: Vec<_> = lacking.map(|each| each.service.clone()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let why = format!(
        "nothing was changed: there is no region `{region}` in {}",
        some_of(&names)
    );
    Err(Failure::new(Exit::NotFound, why)
        .reason("NO_REGION")
        .hint("`quoratectl region list` names the regions"))
}

/// The cluster carries the switches out side by side, so they share one time limit.
async fn wait_for_all(
    answer: &mut Answer,
    limit: Duration,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let began = Instant::now();
    let mut next_line = began;
    let count = answer.switches.len();
    for (done, started) in answer.switches.iter_mut().enumerate() {
        if Instant::now() >= next_line {
            let service = &started.service;
            screen.progress(&format!("waiting for {service}, {} of {count}", done + 1))?;
            next_line = Instant::now() + PROGRESS_INTERVAL;
        }
        let waited = wait::until_done(started, began, limit, Detail::Trouble, session, screen);
        if let Err(error) = waited.await {
            let service = started.service.clone();
            answer.failures.push(ServiceFailure { service, error });
        }
    }
    Ok(())
}

impl Answer {
    /// A refusal's own code says that nothing was changed, so it serves only if no switch has begun.
    fn exit(&self) -> Exit {
        let mut exits = self.failures.iter().map(|failure| failure.error.exit);
        let Some(first) = exits.clone().next() else {
            return Exit::Done;
        };
        let needs_attention = |exit: &Exit| matches!(exit, Exit::OutcomeUnknown | Exit::Held);
        match exits.find(needs_attention) {
            Some(exit) => exit,
            None if self.switches.is_empty() => first,
            None => Exit::TrafficStays,
        }
    }

    fn describe(&self, to: &str) -> String {
        let mut by_status: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for started in &self.switches {
            let names = by_status.entry(started.status).or_default();
            names.push(started.service.clone());
        }
        let mut text = match self.switches.len() {
            0 => format!("no service switches to {to}\n"),
            count => format!("switch to {to}: {}\n", count_services(count)),
        };
        for (status, names) in by_status {
            text += &format!("  {status}: {}\n", some_of(&names));
        }
        if !self.unchanged.is_empty() {
            text += &format!("  already in {to}: {}\n", some_of(&self.unchanged));
        }
        text += &describe_failures(&self.failures);
        for started in &self.switches {
            let service = &started.service;
            let losses = started.lost_writes.iter().map(show::lost_writes);
            text.extend(losses.map(|line| format!("{service}: {line}")));
            text.extend(
                started
                    .frozen
                    .iter()
                    .map(|why| freeze::describe(service, why)),
            );
        }
        text
    }
}

/// Services that fail for one reason share a line, which quotes the first of them.
pub(super) fn describe_failures(failures: &[ServiceFailure]) -> String {
    let mut groups: BTreeMap<_, Vec<&ServiceFailure>> = BTreeMap::new();
    for failure in failures {
        let Failure { exit, more, .. } = &failure.error;
        let cause = (*exit as u8, &more.reason, &more.hint);
        groups.entry(cause).or_default().push(failure);
    }
    let mut text = String::new();
    for group in groups.into_values() {
        let ServiceFailure { service, error } = group[0];
        let names: Vec<_> = group.iter().map(|each| each.service.clone()).collect();
        let example = if group.len() > 1 {
            format!("for example {service}: ")
        } else {
            String::new()
        };
        let why = printable(&error.message);
        text += &format!("  FAILED: {}: {example}{why}\n", some_of(&names));
        text.extend(
            error
                .more
                .hint
                .iter()
                .map(|hint| format!("    hint: {hint}\n")),
        );
    }
    text
}
