//! `quoratectl server`: lists the addresses of all services, and drains one.

use std::net::IpAddr;

use clap::Subcommand;

use super::drain::{self, Target};
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, table};
use quorate_proto::v1::{self, ServerStatus};

#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl server list\n  quoratectl server drain 203.0.113.11 --reason 'new disks'"
)]
pub enum Command {
    /// Every address: its services, their traffic, and its drain
    #[command(after_help = "Examples:\n  quoratectl server list")]
    List,
    /// Takes a server out of the records of every service, and keeps it out
    #[command(after_help = "Examples:\n  \
        quoratectl server drain 203.0.113.11 --reason 'new disks' --dry-run\n  \
        quoratectl server drain 203.0.113.11 --reason 'new disks' --for 4h")]
    Drain {
        /// Its IP address, as in the `values` of the service files
        address: IpAddr,
        #[command(flatten)]
        options: drain::Options,
    },
    /// Ends a drain. The server returns once it is up and steady
    #[command(after_help = "Examples:\n  quoratectl server undrain 203.0.113.11")]
    Undrain {
        /// Its IP address
        address: IpAddr,
        #[command(flatten)]
        options: drain::EndOptions,
    },
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::List => {
            let request = v1::ListServersRequest {
                consistency: session.consistency(),
            };
            let answer = session
                .call(Kind::Read, request, Admin::list_servers)
                .await?;
            screen.answer(&answer, |answer| {
                drain::describe_list(answer.read, &describe_servers(&answer.servers))
            })
        }
        Command::Drain { address, options } => {
            drain::run(
                Target::Server(address.to_string()),
                options,
                session,
                screen,
            )
            .await
        }
        Command::Undrain { address, options } => {
            let target = Target::Server(address.to_string());
            target.await_recovery(&options, session, screen).await?;
            let request = v1::UndrainServerRequest {
                address: address.to_string(),
            };
            let mut answer = session
                .call(Kind::Write, request, Admin::undrain_server)
                .await?;
            let text = if drain::goes_on(answer.consequences.as_ref()) {
                drain::describe_lasting(&target)
            } else {
                drain::describe_end(&target, answer.was_drained, &answer.returning)
            };
            screen.report(answer.consequences.take());
            screen.answer(&answer, |_| text)
        }
    }
}

fn describe_servers(servers: &[ServerStatus]) -> String {
    if servers.is_empty() {
        return "no servers: no service has an IP address among its `values`\n".into();
    }
    let row = |server: &ServerStatus| {
        [
            server.address.clone(),
            server.regions.join(", "),
            server.services.to_string(),
            server.active.to_string(),
            server.up.to_string(),
            server.down.to_string(),
            drain::cell(server.drain.as_ref()),
        ]
    };
    let mut text = table(
        [
            "SERVER", "REGION", "SERVICES", "ACTIVE", "UP", "DOWN", "DRAINED",
        ],
        servers.iter().map(row),
    );
    for server in servers {
        text += &drain::footnote(
            &Target::Server(server.address.clone()),
            server.drain.as_ref(),
        );
    }
    text
}
