//! `quoratectl lease run`: a command that runs only while its region holds the lease.
//!
//! ```text
//! quoratectl ── deadlines ──▶ keeper ──┬─▶ the command, and --on-loss
//! asks the nodes                       └─▶ sentinel: a shell that waits for the keeper's end
//! ```
//!
//! | what fails | who stops the command |
//! |---|---|
//! | quoratectl is killed, is paused or hangs | the keeper: its input ends, or its deadline passes |
//! | the keeper is paused | the keeper: a timer of the kernel continues it |
//! | the keeper is killed, or hangs until a second timer kills it | the parent-death signal; the sentinel does the rest |
//! | nobody reads the output | the keeper: only a thread of its own writes there |

pub mod clock;
mod deadline_file;
mod keeper;
pub mod launch;
pub mod nodes;
pub mod notes;
mod on_loss;
mod orders;
mod renewal;
pub mod reporting;
mod sentinel;
mod tree;
mod witness;

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, Subcommand};

use orders::{Job, LEAST_MARGIN};
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::terminal;

use quorate_rules::human_duration;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Waits for the region's lease, runs a command, and stops it before the lease ends
    #[command(after_help = concat!(
        "The command gets QUORATE_SERVICE, QUORATE_REGION, QUORATE_EPOCH and QUORATE_LEASE_FILE.\n\n",
        "Examples:\n",
        "  quoratectl lease run app eu-west-3 -- ./worker\n",
        "  quoratectl lease run app eu-west-3 --no-wait -- ./send-invoices\n",
        "  quoratectl lease run app eu-west-3 --watchdog --on-loss ./stop-writes -- ./allow-writes",
    ))]
    Run(Arguments),
}

#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    job: Job,
    /// Sends SIGTERM this long before the lease ends, and SIGKILL after half of it [default: a third of the lease, at most 5s]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    margin: Option<Duration>,
}

pub async fn run(command: Command, connection: Options) -> Result<Exit, Failure> {
    quorate_client::linux::require("lease run")?;
    let Command::Run(Arguments { job, margin }) = command;
    if margin.is_some_and(|margin| margin < LEAST_MARGIN) {
        let least = human_duration(LEAST_MARGIN);
        return Err(usage(format!("--margin must be at least {least}")));
    }
    // A standby would otherwise find the mistake in the middle of a failover.
    if let Some(program) = job.command.first()
        && !launch::is_executable(program)
    {
        let program = program.display();
        return Err(usage(format!(
            "`{program}` is not a program that you can run"
        )));
    }

    let code = renewal::run(&job, margin, connection).await?;
    // The command may end with any code, and `Exit` has only ours.
    std::process::exit(code.into())
}

/// Does the work of a process that `lease run` has started, and returns its exit code. `None` if this process is not one of them.
pub async fn run_internal(mut args: impl Iterator<Item = OsString>) -> Option<u8> {
    let ended = match args.next()?.to_str()? {
        keeper::NAME => keeper::run().await,
        launch::NAME => launch::become_command(args),
        _ => return None,
    };
    Some(ended.unwrap_or_else(|error| {
        terminal::note(format!("error: cannot run the command: {error}"));
        Exit::Unexpected as u8
    }))
}
