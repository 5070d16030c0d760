//! `quoratectl page`: lets a browser act on the status page.

use clap::Subcommand;

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms};
use quorate_proto::v1;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  quoratectl page sign-in")]
pub enum Command {
    /// Prints a link for each node's page. It signs one browser in, with your name and role
    ///
    /// A link works once, within ten minutes. The browser stays signed in for 90 days, while your certificate is valid.
    #[command(
        after_help = "Examples:\n  quoratectl page sign-in\n  quoratectl page sign-in --url http://127.0.0.1:8000"
    )]
    SignIn {
        /// The address of a page; may be repeated [default: the nodes' `page_url`]
        #[arg(long, value_name = "URL")]
        url: Vec<String>,
    },
    /// Signs all your browsers out, as after the loss of a phone
    #[command(after_help = "Examples:\n  quoratectl page sign-out")]
    SignOut,
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::SignIn { url } => {
            let request = v1::CreateSignInLinksRequest { page_urls: url };
            let answer = session
                .call(Kind::Write, request, Admin::create_sign_in_links)
                .await?;
            screen.answer(&answer, describe_links)
        }
        Command::SignOut => {
            let answer = session
                .call(Kind::Write, v1::EndSignInsRequest {}, Admin::end_sign_ins)
                .await?;
            screen.answer(&answer, |answer| {
                let words = if answer.unchanged {
                    "no browser was signed in"
                } else {
                    "all your browsers are signed out"
                };
                format!("{words}\n")
            })
        }
    }
}

fn describe_links(answer: &v1::CreateSignInLinksResponse) -> String {
    let v1::CreateSignInLinksResponse {
        links,
        person,
        role,
        ..
    } = answer;
    let which = if links.len() == 1 {
        "this link"
    } else {
        "each link"
    };
    format!(
        "Open {which} within {}, and give it to nobody. It signs one browser in as {person} ({role}):\n{}\n",
        ms(answer.expires_in_ms),
        links.join("\n")
    )
}
