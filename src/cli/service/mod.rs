//! `quoratectl service`: writes, checks, applies, shows and removes service files.

mod apply;
mod batches;
mod check;
mod conflicts;
mod forwarding;
mod handover;
mod init;
mod limits;
mod present;
mod preview;
mod removal;
pub mod sources;
mod summary;

use std::path::PathBuf;

use clap::Subcommand;

use self::preview::ask;
use self::removal::Removal;
use super::health_checks;
use super::verdict::age;
use quorate_client::connect::{self, Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::fences;
use quorate_client::output::{Screen, table};
use quorate_proto::v1::{self, AppliedService, ListServicesResponse};
use quorate_service_file::schema::SCHEMA;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl service check app.toml\n  quoratectl service apply app.toml"
)]
pub enum Command {
    /// Writes a service file for a name: reads its present record, asks for the standby, and tries probes
    Init(init::Arguments),
    /// Checks service files without a cluster, and lists every problem with its line
    #[command(after_help = "Examples:\n  quoratectl service check app.toml")]
    Check {
        /// A TOML file, or a directory of them; `-` reads stdin
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Creates or replaces services, and shows first what changes
    #[command(
        after_help = "Examples:\n  quoratectl service apply app.toml\n  quoratectl service apply app.toml --dry-run\n  \
        quoratectl service apply services --prune --dry-run --exit-code\n\n\
        A `!` marks what needs a confirmation: traffic moves, a record has no failover any more, a new\n\
        probe fails at most nodes, or a region changes its address and its probe does not.\n\
        Without a terminal and without --yes, nothing is changed (exit code 3)."
    )]
    Apply(apply::Arguments),
    /// The names of all services
    #[command(after_help = "Examples:\n  quoratectl service list")]
    List,
    /// A service file as it was applied; for a name of shared files, the ordinary file that they gave
    #[command(after_help = "Examples:\n  quoratectl service show app > app.toml")]
    Show {
        /// The service
        name: String,
    },
    /// Removes a service; its DNS records keep their values
    #[command(after_help = "Examples:\n  quoratectl service remove app")]
    Remove {
        /// The service
        name: String,
        /// Also delete its `_quorate` TXT records
        #[arg(long)]
        delete_fences: bool,
        /// Confirm that it loses its failover
        #[arg(long, short)]
        yes: bool,
    },
    /// Prints health checks and records with which a DNS provider follows a service without records
    #[command(
        override_usage = "quoratectl service health-checks FILE OPTIONS",
        after_help = "Examples:\n  quoratectl service health-checks app.toml --for route53 \\\n    \
        --ask n1.example.net:7702,n2.example.net:7702,n3.example.net:7702\n\n\
        The provider then asks the nodes which region is active, so a switch needs no API. The file needs\n\
        mode = \"answer\" and a [dns] table with zone, names and values. The nodes watch those names. Each\n\
        node needs `public_http`. --for and --ask are required."
    )]
    HealthChecks(health_checks::Arguments),
    /// Prints what nginx or HAProxy needs to forward visitors to the new region while DNS is on its way
    #[command(
        after_help = "Examples:\n  quoratectl service forwarding app.toml --for nginx\n  \
    quoratectl service forwarding services --for haproxy --region eu\n\n\
    List the web servers under `forwarding` in the cluster file first. One text serves all services of the cluster."
    )]
    Forwarding(forwarding::Arguments),
    /// Prints the JSON Schema of service files, with which editors complete and check them
    #[command(after_help = "Examples:\n  quoratectl service schema > service.schema.json")]
    Schema,
}

pub async fn run(
    command: Command,
    connection: connect::Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::Init(arguments) => init::run(arguments, connection, screen).await,
        Command::Schema => Ok(screen
            .out
            .write_all(SCHEMA.as_bytes())
            .map(|()| Exit::Done)?),
        Command::Check { files } => check::run(&files, screen),
        Command::Apply(arguments) => apply::run(arguments, &connection.session()?, screen).await,
        Command::HealthChecks(arguments) => health_checks::run(arguments, screen),
        Command::Forwarding(arguments) => forwarding::run(&arguments, screen),
        Command::List => {
            let answer = list("", &connection.session()?).await?;
            screen.answer(&answer, |answer| {
                let row = |service: &AppliedService| {
                    [
                        service.name.clone(),
                        service.toml.lines().count().to_string(),
                    ]
                };
                format!(
                    "{}{}",
                    table(["SERVICE", "LINES"], answer.services.iter().map(row)),
                    age(answer.read)
                )
            })
        }
        Command::Show { name } => {
            let service = find(&name, &connection.session()?).await?;
            // As written, so that it can be applied again. The screen would replace the first half of a Windows line break.
            screen.answer(&service, |service| service.toml.replace("\r\n", "\n"))
        }
        Command::Remove {
            name,
            delete_fences,
            yes,
        } => {
            let session = connection.session()?;
            let (mut removal, _) = Removal::preview(name, vec![], &session).await?;
            if delete_fences {
                removal.plan_fence_deletion();
            }
            removal.show(screen)?;
            if !yes {
                screen.event(&removal, |_| String::new())?;
                ask(screen)?;
            }
            if delete_fences {
                removal.fences = fences::delete(Some(&removal.service), &session, screen).await?;
            }
            removal.carry_out(&mut [], &session).await?;
            screen.answer(&removal, Removal::done)
        }
    }
}

/// All services if `only` is empty.
async fn list(only: &str, session: &Session) -> Result<ListServicesResponse, Failure> {
    let request = v1::ListServicesRequest {
        service: only.to_owned(),
        consistency: session.consistency(),
    };
    session
        .call(Kind::Read, request, Admin::list_services)
        .await
}

async fn find(name: &str, session: &Session) -> Result<AppliedService, Failure> {
    let found = list(name, session)
        .await?
        .services
        .into_iter()
        .find(|service| service.name == name);
    found.ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("there is no service `{name}`"))
            .hint("`quoratectl service list` names the services")
    })
}
