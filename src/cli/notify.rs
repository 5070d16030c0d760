//! `quoratectl notify`: the channels that tell people what happens.

use clap::Subcommand;

use super::provider::silent;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, table};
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
    screen.answer(&answer, |answer| {
        let row = |result: &v1::ChannelResult| {
            let outcome = if result.failure.is_empty() { "delivered" } else { &result.failure };
            [result.node.to_string(), result.channel.clone(), result.r#type.clone(), outcome.to_owned()]
        };
        let results = match answer.results.as_slice() {
            [] => "no node that answered has a channel: add [notify.NAME] to the nodes' configuration\n".to_owned(),
            some => table(["NODE", "CHANNEL", "TYPE", "RESULT"], some.iter().map(row)),
        };
        format!("{results}{}", silent(&answer.silent))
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
