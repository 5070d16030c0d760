//! `quoratectl switch home`: brings many services back to the first regions of their files.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use crate::progress;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, count_services, printable};
use quorate_client::{consequences, terminal};
use quorate_proto::v1::{self, HomeStatus, Homecoming};

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    quoratectl switch home --dry-run\n  \
    quoratectl switch home app shop --reason 'the outage is over' --yes\n\n\
    It overrides no rule. Exit code 14: some service is not at home. It is safe to repeat.")]
pub struct Arguments {
    /// The services [default: all]
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Why; kept in the audit log
    #[arg(long, value_name = "TEXT", default_value = "back home")]
    reason: String,
    /// Only show the plan
    #[arg(long)]
    dry_run: bool,
    /// Confirm the plan
    #[arg(long, short)]
    yes: bool,
    /// How long to follow the progress. The switches go on without this command
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

#[derive(Serialize)]
struct Answer {
    plan: Vec<Homecoming>,
    /// When the command ended; `None` after a dry run.
    services: Option<Vec<Homecoming>>,
}

pub(super) async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let question = v1::SwitchHomeRequest {
        services: arguments.services,
        reason: arguments.reason,
        plan_only: true,
    };
    let v1::SwitchHomeResponse {
        services: plan,
        consequences: foreseen,
    } = session
        .call(Kind::Read, question.clone(), Admin::switch_home)
        .await?;
    let mut planned = describe(&plan);
    planned.extend(foreseen.iter().map(consequences::describe));
    if arguments.dry_run {
        screen.report_only(foreseen, |shown| *shown = v1::Consequences::default());
        return screen.answer(
            &Answer {
                plan,
                services: None,
            },
            |_| format!("{planned}nothing was changed\n"),
        );
    }

    // Only the services that the person has seen in the plan may move.
    let ready: Vec<_> = with_status(&plan, HomeStatus::Ready)
        .map(|each| each.service.clone())
        .collect();
    let mut started = vec![];
    if !ready.is_empty() {
        planned.lines().try_for_each(|line| screen.progress(line))?;
        if !arguments.yes {
            let count = count_services(ready.len());
            terminal::confirm(
                screen,
                &format!("Switch {count}?"),
                &format!("{count} would switch"),
            )?;
        }
        let request = v1::SwitchHomeRequest {
            services: ready,
            reason: question.reason.clone(),
            plan_only: false,
        };
        let answer = session
            .call(Kind::Write, request, Admin::switch_home)
            .await?;
        screen.report_only(answer.consequences, |shown| {
            consequences::omit(shown, foreseen.as_ref())
        });
        started = answer.services;
    }

    let mut services = follow(&question, arguments.wait, session, screen).await?;
    for service in &mut services {
        let start = started
            .iter()
            .find(|start| start.service == service.service);
        service.epoch = start.and_then(|start| start.epoch);
        if service.status() == HomeStatus::Ready {
            service.detail =
                Some("it has changed since the plan: run this command again".to_owned());
        }
    }
    let text = describe(&services);
    let are_home = services.iter().all(is_at_home);
    screen.answer(
        &Answer {
            plan,
            services: Some(services),
        },
        |_| text,
    )?;
    Ok(if are_home {
        Exit::Done
    } else {
        Exit::TrafficStays
    })
}

/// Waits until no service is on its way, or for `limit`.
async fn follow(
    question: &v1::SwitchHomeRequest,
    limit: Duration,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Vec<Homecoming>, Failure> {
    let ask = async || {
        session
            .call(Kind::Read, question.clone(), Admin::switch_home)
            .await
    };
    let describe = |answer: &v1::SwitchHomeResponse| {
        let moving = || {
            with_status(&answer.services, HomeStatus::Moving).filter(|service| !is_at_home(service))
        };
        moving().next()?;
        let mut line = format!(
            "{}, {} on the way",
            headline(&answer.services),
            moving().count()
        );
        if let Some(why) = moving().find_map(|service| service.detail.as_ref()) {
            line += &format!("; stuck, the cluster keeps trying: {why}");
        }
        Some(line)
    };
    let unknown = |why: &str| {
        Failure::new(Exit::OutcomeUnknown, format!("the progress is not known: {why}"))
            .hint("the cluster continues the switches; follow them with `quoratectl switch home --dry-run`")
    };
    Ok(progress::follow(limit, screen, ask, describe, unknown)
        .await?
        .services)
}

fn is_at_home(service: &Homecoming) -> bool {
    service.status() == HomeStatus::Home || service.is_forwarded
}

fn with_status(services: &[Homecoming], status: HomeStatus) -> impl Iterator<Item = &Homecoming> {
    services
        .iter()
        .filter(move |service| service.status() == status)
}

fn headline(services: &[Homecoming]) -> String {
    let home = services
        .iter()
        .filter(|service| is_at_home(service))
        .count();
    format!("{home} of {} at home", count_services(services.len()))
}

/// Names every service that is away, in whole or in part. Those that fare alike share a line.
fn describe(services: &[Homecoming]) -> String {
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for service in services {
        let home = &service.home;
        let fate = match service.status() {
            HomeStatus::Home if service.detail.is_none() => continue,
            HomeStatus::Home => format!("in {home}"),
            HomeStatus::Ready if service.pauses_writes => {
                format!("can go to {home}, with steps that PAUSE WRITES")
            }
            HomeStatus::Ready if service.runs_steps => format!("can go to {home}, with steps"),
            HomeStatus::Ready => format!("can go to {home}"),
            HomeStatus::Moving if service.is_forwarded => {
                format!(
                    "forwarded to {home} until DNS follows, so keep the other web servers running"
                )
            }
            HomeStatus::Moving => format!("on the way to {home}"),
            HomeStatus::Held if service.epoch.is_some() => format!("held on the way to {home}"),
            HomeStatus::Held | HomeStatus::Unspecified => format!("cannot go to {home}"),
        };
        groups
            .entry((service.status(), fate, &service.detail))
            .or_default()
            .push(&service.service);
    }

    let mut text = headline(services) + "\n";
    for ((_, fate, detail), names) in groups {
        let why = detail
            .as_ref()
            .map(|why| format!(" ({})", printable(why)))
            .unwrap_or_default();
        text += &format!("  {fate}: {}{why}\n", names.join(", "));
    }
    text
}
