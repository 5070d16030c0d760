//! `quoratectl cluster`: sets up, changes and removes nodes over the user's own `ssh`. [`setup`] does that for one node, on its machine.
//!
//! Each command looks at the machines first, shows what it would do, and then does only what is missing. So any of them can be
//! repeated after a failure. Two rules hold throughout:
//!
//! * An id that may have voted never gets a new store (`inventory::Node::may_have_voted`).
//! * A working member is restarted only while all others work (`members::Members::require_others`). Only an upgrade from before
//!   the last release stops all nodes, and its plan says so (`full_stop`).

mod access;
mod apply;
mod certificates;
mod check;
mod create;
mod destroy;
mod download;
mod export;
mod file;
pub mod forwarding;
mod full_stop;
mod host;
mod http_port;
#[cfg(feature = "testing")]
pub mod internals;
mod inventory;
mod keyring;
mod last_release;
mod leftovers;
mod machines;
mod members;
mod new_ca;
mod offline_check;
mod pauses;
mod plan;
mod ports;
mod programs;
pub mod reach;
mod release;
mod remains;
mod replace;
mod restore;
mod rewrite;
mod rolling;
mod secret_files;
mod servers;
mod settings;
pub mod setup;
mod ssh;
mod stand_ins;
mod sums;
mod turns;
mod upgrade;
mod version;
mod wanted;
mod warnings;
mod watchdogs;

use std::collections::BTreeSet;
use std::str::FromStr;

use clap::Subcommand;

pub use self::inventory::node_addresses;
use quorate_client::connect::Options;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Output, Screen};
use quorate_client::terminal::confirm;
use quorate_rules::{Site, printable_lines};

/// The commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  quoratectl cluster apply cluster.toml")]
pub enum Command {
    /// Sets up a cluster on three or five machines. Repeat it after a failure
    Create(create::Arguments),
    /// Checks cluster.toml without secrets, ssh or a cluster, as for a pull request
    Check(offline_check::Arguments),
    /// Makes the machines match cluster.toml: settings, secrets, certificates, members and programs
    Apply(apply::Arguments),
    /// Prints the cluster.toml of a cluster that exists
    Export(export::Arguments),
    /// Gives each node this machine's programs. With a cluster file, use `apply`
    Upgrade(upgrade::Arguments),
    /// Whether an upgrade can still go back; takes the new rules, or holds them off
    Version(version::Arguments),
    /// Puts a new node in the place of a lost one
    Replace(replace::Arguments),
    /// Sets the cluster up again after its majority was lost, on new machines or the old ones
    Restore(restore::Arguments),
    /// Removes the cluster from its machines. DNS stays as it is
    Destroy(destroy::Arguments),
}

pub async fn run(
    command: Command,
    connection: Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::Create(arguments) => create::run(arguments, &connection, screen).await,
        Command::Check(arguments) => offline_check::run(arguments, screen).await,
        Command::Apply(arguments) => Box::pin(apply::run(arguments, &connection, screen)).await,
        Command::Export(arguments) => export::run(arguments, &connection, screen).await,
        Command::Destroy(arguments) => destroy::run(arguments, &connection, screen).await,
        Command::Upgrade(arguments) => upgrade::run(arguments, &connection, screen).await,
        Command::Version(arguments) => version::run(arguments, &connection, screen).await,
        Command::Replace(arguments) => replace::run(arguments, &connection, screen).await,
        Command::Restore(arguments) => Box::pin(restore::run(arguments, &connection, screen)).await,
    }
}

/// `SITE=TEXT`, where the text is a destination of ssh or an address.
#[derive(Debug, Clone)]
struct AtSite {
    site: Site,
    text: String,
}

impl FromStr for AtSite {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let (site, text) = word
            .split_once('=')
            .ok_or("write the site first, as in paris=root@203.0.113.11")?;
        // ssh would take it for an option.
        if text.is_empty()
            || text.starts_with('-')
            || text.contains(|c: char| !c.is_ascii_graphic())
        {
            return Err("this is no machine: write for example paris=root@203.0.113.11".to_owned());
        }
        Ok(Self {
            site: site.parse().map_err(|error| format!("{error}"))?,
            text: text.to_owned(),
        })
    }
}

/// Refuses a list that has something twice.
fn require_distinct<T: Ord + std::fmt::Display>(
    what: &str,
    all: impl IntoIterator<Item = T>,
) -> Result<(), Failure> {
    let mut seen = BTreeSet::new();
    for item in all {
        if let Some(twice) = seen.replace(item) {
            return Err(usage(format!(
                "the {what} {twice} is given twice: each node needs its own"
            )));
        }
    }
    Ok(())
}

/// Shows a plan, and fails unless it is confirmed.
fn agree_on(plan: &str, yes: bool, screen: &mut Screen<'_>) -> Result<(), Failure> {
    if screen.format == Output::Table {
        writeln!(screen.err, "\n{}", printable_lines(plan))?;
    }
    if yes {
        return Ok(());
    }
    confirm(screen, "Go on?", "the plan needs a confirmation")
}

/// A step that did not work. What was done before stays done.
fn stopped(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Unexpected, message)
        .hint("correct that, and run the same command again: it goes on where it stopped")
}
