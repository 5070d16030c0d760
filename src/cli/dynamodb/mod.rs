//! `quoratectl dynamodb`: lists and creates the replicas of a table, and shows how far they lag behind.
//!
//! `replicas` and `replicate` ask AWS with your own credentials and need no cluster. `lag` asks the cluster, which measures it.

mod lag;
mod replicas;
mod replicate;

use clap::{Args, Subcommand};

use quorate_aws::dynamodb::DynamoDb;
use quorate_aws::{Access, AwsError, SET_THE_CLOCK, Settings};
use quorate_base::url;
use quorate_client::connect;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_rules::Table;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl dynamodb replicas sessions --region us-east-1\n  quoratectl dynamodb lag app"
)]
pub enum Command {
    /// The replicas of a table, and what their states mean
    #[command(after_help = "Examples:\n  \
        quoratectl dynamodb replicas sessions --region us-east-1")]
    Replicas(replicas::Arguments),
    /// Creates a replica and waits until it is usable; run it again to continue waiting
    #[command(after_help = "Examples:\n  \
        quoratectl dynamodb replicate sessions --region eu-west-3 --to us-east-1")]
    Replicate(replicate::Arguments),
    /// How far the tables of the other regions lag behind the active one
    #[command(after_help = "Examples:\n  quoratectl dynamodb lag app")]
    Lag {
        /// The service [default: all]
        service: Option<String>,
    },
}

/// Which table, and how AWS is reached.
#[derive(Debug, Args)]
struct At {
    /// The table
    table: String,
    /// The AWS region to ask; it must have the table and be up
    #[arg(long, value_name = "REGION", env = "AWS_REGION")]
    region: String,
    /// A profile of ~/.aws/config [default: the standard credentials of AWS]
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// An endpoint other than AWS's own, for all regions
    #[arg(long, value_name = "URL", value_parser = endpoint)]
    endpoint_url: Option<String>,
}

/// As in a node's configuration.
fn endpoint(text: &str) -> Result<String, String> {
    let url = url::parse(text)?;
    if url.path == "/" {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("an endpoint has no path".to_owned())
    }
}

impl At {
    fn open(self) -> (DynamoDb, Table) {
        let Self {
            table,
            region,
            profile,
            endpoint_url,
        } = self;
        let settings = Settings {
            endpoint_url,
            profile,
            region: Some(region.clone()),
            ..Settings::default()
        };
        (
            DynamoDb::new(Access::new(settings)),
            Table { table, region },
        )
    }
}

pub async fn run(
    command: Command,
    connection: connect::Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::Replicas(arguments) => replicas::run(arguments, screen).await,
        Command::Replicate(arguments) => replicate::run(arguments, screen).await,
        Command::Lag { service } => {
            lag::run(service.unwrap_or_default(), &connection.session()?, screen).await
        }
    }
}

/// Turns an error of AWS into an exit code and a hint.
fn failure(dynamodb: &DynamoDb, table: &Table, fault: &AwsError) -> Failure {
    let clock_is_off = dynamodb.clock().problem();
    let Table { table, region } = table;
    let said = format!("{table} in {region}: {fault}");
    match fault {
        AwsError::Unavailable(_) => Failure::new(Exit::Unreachable, said).hint(
            "try again, and see that the region's name is right; if the region is down, ask another one that has the \
                   table with --region",
        ),
        AwsError::NotSent(_) => Failure::new(Exit::Forbidden, said)
            .hint("set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --profile; an SSO profile needs `aws sso login`"),
        AwsError::Refused { .. } if fault.is("ResourceNotFoundException") => {
            Failure::new(Exit::NotFound, format!("there is no table `{table}` in {region}"))
                .hint("give the region that has it with --region")
        }
        AwsError::Refused { .. } if fault.is_about_credentials() => {
            let denied = fault.is("AccessDeniedException");
            let hint = match clock_is_off {
                Some(detail) if !denied => format!("{detail}: {SET_THE_CLOCK}"),
                _ if denied => "dynamodb.md in the manual lists the rights that each command needs".to_owned(),
                _ => "AWS does not take these credentials: renew them, or give others with AWS_PROFILE or --profile"
                    .to_owned(),
            };
            Failure::new(Exit::Forbidden, said).hint(hint)
        }
        AwsError::Refused { .. } => Failure::new(Exit::Refused, said),
    }
}
