//! `quoratectl region`: lists the regions of all services, and drains one.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::connect::{Admin, Kind, Session};
use super::failure::{Exit, Failure};
use super::output::{Screen, ms, printable, table};
use super::verdict::{age, without_leader};
use quorate_core::{RegionName, human_duration, millis};
use quorate_proto::v1::{self, Consistency, DrainStatus, DrainedService, RegionStatus};

/// How often a drain asks for its progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many services that need no attention are named in a line.
const NAMED_SERVICES: usize = 8;

#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl region list\n  quoratectl region drain eu-west-3 --reason 'new routers'"
)]
pub enum Command {
    /// Every region: its services, their traffic, and its drain
    #[command(after_help = "Examples:\n  quoratectl region list")]
    List,
    /// Moves every service out of a region, and keeps them away
    #[command(after_help = "Examples:\n  \
        quoratectl region drain eu-west-3 --reason 'new routers' --dry-run\n  \
        quoratectl region drain eu-west-3 --reason 'new routers' --for 4h")]
    Drain(DrainArguments),
    /// Ends a drain. Traffic returns as each service's policy says
    #[command(after_help = "Examples:\n  quoratectl region undrain eu-west-3")]
    Undrain {
        /// The region
        region: RegionName,
    },
}

#[derive(Debug, Args)]
pub struct DrainArguments {
    /// The region, as the service files name it
    region: RegionName,
    /// Why; every answer about the region shows it
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// End it after this time [default: only with `region undrain`]
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration)]
    lasts: Option<Duration>,
    /// Only show the plan
    #[arg(long)]
    dry_run: bool,
    /// How long to follow the progress. The drain goes on without this command
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

#[derive(Serialize)]
struct Drained {
    region: RegionName,
    plan: Vec<DrainedService>,
    /// When the command ended; `None` after a dry run.
    drain: Option<v1::Drain>,
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::List => {
            let answer = list(session, session.consistency()).await?;
            screen.answer(&answer, |it| {
                format!(
                    "{}{}{}",
                    without_leader(it.read),
                    describe_regions(&it.regions),
                    age(it.read)
                )
            })
        }
        Command::Drain(arguments) => drain(arguments, session, screen).await,
        Command::Undrain { region } => {
            let request = v1::UndrainRegionRequest {
                region: region.to_string(),
            };
            let answer = session
                .call(Kind::Write, request, Admin::undrain_region)
                .await?;
            screen.answer(&answer, |answer| describe_undrain(&region, answer))
        }
    }
}

async fn list(session: &Session, consistency: i32) -> Result<v1::ListRegionsResponse, Failure> {
    session
        .call(
            Kind::Read,
            v1::ListRegionsRequest { consistency },
            Admin::list_regions,
        )
        .await
}

async fn drain(
    arguments: DrainArguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let DrainArguments {
        region,
        reason,
        lasts,
        dry_run,
        wait,
    } = arguments;
    let request = v1::DrainRegionRequest {
        region: region.to_string(),
        reason,
        for_ms: lasts.map(millis),
        plan_only: dry_run,
    };
    let kind = if dry_run { Kind::Read } else { Kind::Write };
    let plan = session.call(kind, request, Admin::drain_region).await?.plan;
    let planned = format!(
        "{region} has the traffic of {}\n{}",
        count(plan.len()),
        describe_services(&plan)
    );
    if dry_run {
        let answer = Drained {
            region,
            plan,
            drain: None,
        };
        return screen.answer(&answer, |_| format!("{planned}nothing was changed\n"));
    }
    planned.lines().try_for_each(|line| screen.progress(line))?;

    let drain = follow(&region, plan.len(), wait, session, screen).await?;
    let text = describe_drain(region.as_str(), &drain);
    let exit = if drain.remaining.is_empty() {
        Exit::Done
    } else {
        Exit::TrafficStays
    };
    screen.answer(
        &Drained {
            region,
            plan,
            drain: Some(drain),
        },
        |_| text,
    )?;
    Ok(exit)
}

/// Waits until every service has left that can, or for `limit`.
async fn follow(
    region: &RegionName,
    planned: usize,
    limit: Duration,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<v1::Drain, Failure> {
    let began = Instant::now();
    let mut said = String::new();
    loop {
        let is_late = began.elapsed() >= limit;
        // A node that is behind would not know the drain yet.
        let line = match list(session, Consistency::Linearizable.into()).await {
            Ok(answer) => {
                let status = answer
                    .regions
                    .into_iter()
                    .find(|it| it.region == region.as_str());
                let drain = status.and_then(|it| it.drain).ok_or_else(|| {
                    Failure::new(
                        Exit::OutcomeUnknown,
                        format!("the drain of {region} has ended already"),
                    )
                    .hint("`quoratectl region list` shows where traffic is")
                })?;
                if is_late
                    || drain
                        .remaining
                        .iter()
                        .all(|it| it.status() == DrainStatus::Held)
                {
                    return Ok(drain);
                }
                describe_progress(planned, &drain.remaining)
            }
            Err(failure) if !matches!(failure.exit, Exit::Unreachable | Exit::OutcomeUnknown) => {
                return Err(failure);
            }
            Err(failure) if is_late => {
                let message = format!(
                    "{region} is drained, but the progress is not known: {}",
                    failure.message
                );
                return Err(Failure::new(Exit::OutcomeUnknown, message)
                    .hint("follow it with `quoratectl region list`"));
            }
            // The next leader goes on with the drain.
            Err(failure) => format!("{}, asking again", failure.message),
        };
        if line != said {
            screen.progress(&format!(
                "after {}: {line}",
                human_duration(began.elapsed())
            ))?;
            said = line;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn describe_progress(planned: usize, remaining: &[DrainedService]) -> String {
    let all = planned.max(remaining.len());
    let mut line = format!("{} of {all} have left", all - remaining.len());
    let mut moving = remaining
        .iter()
        .filter(|it| it.status() == DrainStatus::Moving);
    if let Some(why) = moving.find_map(|it| it.detail.as_ref()) {
        line += &format!("; stalled, the cluster keeps trying: {why}");
    }
    line
}

fn describe_regions(regions: &[RegionStatus]) -> String {
    if regions.is_empty() {
        return "no regions: apply a service with `quoratectl service apply FILE`\n".into();
    }
    let row = |it: &RegionStatus| {
        let drained = it
            .drain
            .as_ref()
            .map(|drain| format!("by {}: {}", drain.by, drain.reason));
        [
            it.region.clone(),
            it.services.to_string(),
            it.active.to_string(),
            it.up.to_string(),
            it.down.to_string(),
            drained.unwrap_or_default(),
        ]
    };
    let mut text = table(
        ["REGION", "SERVICES", "ACTIVE", "UP", "DOWN", "DRAINED"],
        regions.iter().map(row),
    );
    for status in regions {
        if let Some(drain) = &status.drain {
            text += &format!("\n{}", describe_drain(&status.region, drain));
        }
    }
    text
}

fn describe_drain(region: &str, drain: &v1::Drain) -> String {
    let mut text = match drain.remaining.len() {
        0 if drain.ttl == 0 => format!("{region} is drained: all services have left\n"),
        0 => format!(
            "{region} is drained: all services have left, and resolvers follow within the TTL of {} s\n",
            drain.ttl
        ),
        left => format!(
            "{region} STILL HAS THE TRAFFIC of {}; the cluster keeps trying\n{}",
            count(left),
            describe_services(&drain.remaining)
        ),
    };
    if !drain.unverified.is_empty() {
        text += &format!(
            "without records, so Quorate does not see whether DNS follows: {}\n",
            some_of(&drain.unverified)
        );
    }
    text + &match drain.ends_in_ms {
        Some(left) => format!(
            "the drain ends in {}, or with `quoratectl region undrain {region}`\n",
            ms(left)
        ),
        None => format!("`quoratectl region undrain {region}` ends the drain\n"),
    }
}

/// One line for all services that fare alike. Those with a problem are all named.
fn describe_services(services: &[DrainedService]) -> String {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for it in services {
        let mut to = it.to.clone();
        to.sort();
        groups
            .entry((it.status(), to, &it.detail))
            .or_default()
            .push(it.service.clone());
    }

    let mut text = String::new();
    for ((status, to, detail), names) in groups {
        let fate = match status {
            DrainStatus::Due => format!("to {}", to.join(" + ")),
            DrainStatus::Moving => format!("on the way to {}", to.join(" + ")),
            DrainStatus::Waiting => "must wait".to_owned(),
            DrainStatus::Held | DrainStatus::Unspecified => "cannot move".to_owned(),
        };
        text += &match detail {
            Some(why) => format!("  {fate}: {} ({})\n", names.join(", "), printable(why)),
            None => format!("  {fate}: {}\n", some_of(&names)),
        };
    }
    text
}

fn describe_undrain(region: &RegionName, answer: &v1::UndrainRegionResponse) -> String {
    if !answer.was_drained {
        return format!("{region} was not drained\n");
    }
    let mut text = format!("{region} is not drained any more\n");
    if !answer.returning.is_empty() {
        text += &format!(
            "  returning once it is steady: {}\n",
            some_of(&answer.returning)
        );
    }
    if !answer.staying_away.is_empty() {
        text += &format!(
            "  staying away until `quoratectl switch start SERVICE --to {region}`: {}\n",
            answer.staying_away.join(", ")
        );
    }
    text
}

fn some_of(services: &[String]) -> String {
    match services.split_at_checked(NAMED_SERVICES) {
        Some((named, others)) if !others.is_empty() => {
            format!("{} and {} more", named.join(", "), others.len())
        }
        _ => services.join(", "),
    }
}

fn count(services: usize) -> String {
    format!("{services} service{}", if services == 1 { "" } else { "s" })
}
