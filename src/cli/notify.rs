//! `quoratectl notify`: the channels that tell people what happens.

use std::collections::BTreeMap;

use clap::Subcommand;

use super::provider::silent;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, some_of, table};
use quorate_notify::{ServicePattern, is_chosen};
use quorate_proto::v1;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  quoratectl notify test")]
pub enum Command {
    /// Has every node send a test message on each channel of its configuration, `[notify.NAME]`
    ///
    /// A pager gets a real alert, which is resolved at once. Exits with 3 if a channel fails, and with 5 if a node is silent.
    #[command(after_help = "Examples:\n  quoratectl notify test")]
    Test,
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Command::Test = command;
    let answer = session
        .call(
            Kind::Write,
            v1::TestChannelsRequest {},
            Admin::test_channels,
        )
        .await?;
    let routes = if answer
        .results
        .iter()
        .any(|result| !result.services.is_empty())
    {
        describe_routes(&answer.results, &service_names(session).await?, screen)
    } else {
        String::new()
    };
    screen.answer(&answer, |answer| {
        let row = |result: &v1::ChannelResult| {
            let outcome = if result.failure.is_empty() { "delivered" } else { &result.failure };
            [result.node.to_string(), result.channel.clone(), result.r#type.clone(), outcome.to_owned()]
        };
        let results = match answer.results.as_slice() {
            [] => "no node that answered has a channel: add [notify.NAME] to the nodes' configuration\n".to_owned(),
            some => table(["NODE", "CHANNEL", "TYPE", "RESULT"], some.iter().map(row)),
        };
        format!("{results}{routes}{}", silent(&answer.silent))
    })?;
    let works = !answer.results.is_empty()
        && answer
            .results
            .iter()
            .all(|result| result.failure.is_empty());
    Ok(if !works {
        Exit::Refused
    } else if answer.silent.is_empty() {
        Exit::Done
    } else {
        Exit::Unreachable
    })
}

async fn service_names(session: &Session) -> Result<Vec<String>, Failure> {
    let request = v1::GetStatusRequest {
        consistency: session.consistency(),
    };
    let status = session
        .call(Kind::Read, request, Verdicts::get_status)
        .await?;
    let mut names: Vec<_> = status
        .services
        .into_iter()
        .map(|each| each.service)
        .collect();
    names.sort();
    Ok(names)
}

/// Which services each channel gets. Warns of a pattern that matches nothing, and of a service that nobody would hear of.
fn describe_routes(
    results: &[v1::ChannelResult],
    services: &[String],
    screen: &mut Screen<'_>,
) -> String {
    let with_notices = results.iter().filter(|result| result.r#type != "heartbeat");
    let channels: BTreeMap<_, _> = with_notices
        .map(|result| (&result.channel, &result.services))
        .collect();
    let mut unheard = services.to_vec();
    let mut text = "\n".to_owned();
    for (channel, texts) in channels {
        let patterns: Vec<ServicePattern> = texts.iter().flat_map(|text| text.parse()).collect();
        for pattern in &patterns {
            if !services.iter().any(|service| pattern.names(service)) {
                screen.warn(format!("{channel}: `{pattern}` matches no service"));
            }
        }
        unheard.retain(|service| !is_chosen(&patterns, service));
        let mut chosen = services.to_vec();
        chosen.retain(|service| is_chosen(&patterns, service));
        let names = match chosen.len() {
            0 => "no service".to_owned(),
            count if count == services.len() => "all services".to_owned(),
            _ => some_of(&chosen),
        };
        text += &format!("{channel} gets {names}\n");
    }
    if !unheard.is_empty() {
        screen.warn(format!(
            "no channel gets the alerts of {}",
            some_of(&unheard)
        ));
    }
    text
}
