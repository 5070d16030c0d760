//! `quoratectl server`: lists the addresses of all services, and drains one.

use std::net::IpAddr;

use clap::Subcommand;

use super::connect::{Admin, Kind, Session};
use super::drain::{self, Target};
use super::failure::{Exit, Failure};
use super::output::{Screen, some_of, table};
use super::verdict::{age, without_leader};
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
                format!(
                    "{}{}{}",
                    without_leader(answer.read),
                    describe_servers(&answer.servers),
                    age(answer.read)
                )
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
        Command::Undrain { address } => {
            let request = v1::UndrainServerRequest {
                address: address.to_string(),
            };
            let mut answer = session
                .call(Kind::Write, request, Admin::undrain_server)
                .await?;
            screen.report(answer.consequences.take());
            screen.answer(&answer, |answer| describe_undrain(address, answer))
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
        if let Some(drain) = &server.drain {
            text += &format!(
                "\n{}",
                drain::describe(&Target::Server(server.address.clone()), drain)
            );
        }
    }
    text
}

fn describe_undrain(address: IpAddr, answer: &v1::UndrainServerResponse) -> String {
    if !answer.was_drained {
        return format!("{address} was not drained\n");
    }
    let mut text = format!("{address} is not drained any more\n");
    if !answer.returning.is_empty() {
        text += &format!(
            "  returning once it is up and steady: {}\n",
            some_of(&answer.returning)
        );
    }
    text
}
