//! `quoratectl`: the cluster from a shell. Each family of commands has a file, and speaks only the public API (`quorate.v1`).
//! `restore` opens the store of a node, which must not run. `cluster`, `lease` and `watchdog` have crates of their own.
//!
//! Absent on purpose: colours, and questions that no option can answer. Tables are for people and are never cut. JSON is for programs: it
//! shows the API's messages. The exit code is an [`Exit`].

mod backup;
mod deploy;
pub mod documents;
mod drain;
mod dynamodb;
mod explain;
mod findings;
mod freeze;
mod health_checks;
mod history;
#[cfg(feature = "testing")]
pub mod internals;
pub mod local_probes;
mod login;
mod member;
mod notify;
mod page;
mod pki;
mod progress;
mod provider;
mod provider_test;
mod region;
mod rollout;
mod selection;
mod server;
mod service;
mod status;
mod switch;
mod verdict;

pub use service::sources;

use std::{ffi::OsString, io::Write, path::PathBuf};

use clap::{Args, CommandFactory, Parser, Subcommand};
use futures::future::LocalBoxFuture;

pub use quorate_client::failure::Exit;
use quorate_client::failure::{Failure, usage};
use quorate_client::output::{Output, Screen};
pub use verdict::exit_code_of;

use quorate_client::{connect, files, own_certificate};
use quorate_rules::join;

/// clap lists all commands in one block. This opens with the dozen that a first user needs.
const HELP: &str = "\
Asks and changes a Quorate cluster
Usage: quoratectl [OPTIONS] COMMAND
Set up:
  cluster create  Installs the nodes over ssh
  service init    Writes the file of a service
  service apply   Protects that service, or changes it
  switch drill    Checks that a failover would work, and changes nothing
In an outage:
  status          What is wrong, and what to type next
  explain         What each site sees, and why a service does or does not switch
  switch start    Moves the traffic of a service now
  switch show     How far a switch is, and why it happened
  switch home     Brings all services back to their first regions
Planned work:
  freeze          Stops automatic switches, as for a deploy, until `unfreeze`
  region drain    Moves all services out of a region, until `region undrain`
  cluster apply   Changes, upgrades and renews the nodes, from cluster.toml
All commands:
  backup, cluster, completions, dynamodb, explain, freeze, history, lease, login, member, notify,
  page, pki, provider, region, restore, rollout, server, service, status, switch, unfreeze,
  verdict, watchdog
`help COMMAND` has the options, and `help options` the connection, the output and the exit codes.
Examples:
  quoratectl switch start app --to us-east-1 --reason 'move before the upgrade' --wait
";

/// The command line.
#[derive(Debug, Parser)]
#[command(name = "quoratectl", version, help_template = HELP, mut_args(|arg| arg.hide(true)))]
pub struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// The options of every command. Only `quoratectl help options` shows them.
#[derive(Debug, Args)]
struct Global {
    #[command(flatten)]
    connection: connect::Options,
    /// `table` for people, `json` for programs
    #[arg(
        long,
        short,
        global = true,
        value_name = "FORMAT",
        hide_possible_values = true,
        default_value = "table"
    )]
    output: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// For people
    Table,
    /// For programs: one document, or one on each line of a stream
    Json,
    /// For spreadsheets, only from `history availability`
    Csv,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// What is wrong, why, and what to type next: nodes and services on one screen
    #[command(after_help = "Examples:\n  quoratectl status\n  quoratectl status -o json")]
    Status {
        /// Exit with 10 when the users of any service suffer, else with 11 when any is undecided or the nodes have no quorum
        #[arg(long)]
        exit_code: bool,
    },
    /// For scripts: which regions are up, and which one is active
    #[command(subcommand)]
    Verdict(verdict::Command),
    /// What each site sees, and why a service does or does not switch
    Explain(explain::Arguments),
    /// Switches to another region: past, open and new ones
    #[command(subcommand)]
    Switch(switch::Command),
    /// Moves traffic to another region in steps, and takes it back if that region is worse
    #[command(subcommand)]
    Rollout(rollout::Command),
    /// The regions of all services, and their drains
    #[command(subcommand)]
    Region(region::Command),
    /// The addresses of all services, and their drains
    #[command(subcommand)]
    Server(server::Command),
    /// Stops automatic switches of some services or of all
    Freeze(freeze::FreezeArguments),
    /// Lets automatic switches resume
    Unfreeze(freeze::UnfreezeArguments),
    /// Runs a command only in the region that holds the lease
    #[command(
        subcommand,
        after_help = "Examples:\n  quoratectl lease run app eu-west-3 -- ./worker"
    )]
    Lease(quorate_lease::Command),
    /// Lets a database take writes in one region only
    #[command(subcommand)]
    Watchdog(quorate_watchdog::Command),
    /// Sets up, upgrades and replaces the nodes over ssh
    #[command(subcommand)]
    Cluster(quorate_installer::Command),
    /// Service files: write, check, apply, show and remove them
    #[command(subcommand)]
    Service(service::Command),
    /// DNS providers, and what the nodes' credentials may do there
    #[command(subcommand)]
    Provider(provider::Command),
    /// Replicas of `DynamoDB` tables, and how far they lag behind
    #[command(subcommand)]
    Dynamodb(dynamodb::Command),
    /// Lists the nodes. The other commands are for a set-up by hand: over ssh, use `cluster`
    #[command(subcommand)]
    Member(member::Command),
    /// The channels that tell people what happens
    #[command(subcommand)]
    Notify(notify::Command),
    /// Signs a browser in to the status page, or out
    #[command(subcommand)]
    Page(page::Command),
    /// Lets this computer use a cluster, with an access file from `pki issue`
    Login(login::Arguments),
    /// The certificate authority, and certificates for nodes and people
    #[command(subcommand)]
    Pki(pki::Command),
    /// Saves the cluster's whole state to a file: services, switches, members and the audit log, but no secrets
    Backup(backup::BackupArguments),
    /// Makes this machine's node the whole cluster, after the others were lost. Over ssh, use `cluster restore`
    Restore(backup::RestoreArguments),
    /// What happened, and what another policy would have done
    #[command(subcommand)]
    History(history::Command),
    /// Prints a completion script for a shell
    #[command(after_help = "Examples:\n  quoratectl completions zsh > ~/.zfunc/_quoratectl")]
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Writes the manual pages and completion scripts for a package
    #[command(
        hide = true,
        after_help = "Examples:\n  quoratectl documents ./documents"
    )]
    Documents {
        /// Where to; it must exist
        directory: PathBuf,
    },
    /// How every command reaches the cluster and answers
    #[command(hide = true, override_usage = "quoratectl [OPTIONS] COMMAND", after_help = help_of_options())]
    Options(Global),
}

fn help_of_options() -> String {
    let codes = Exit::all().map(|(code, meaning)| format!("  {code:<3} {meaning}"));
    format!(
        "A context file has the keys nodes, ca, cert, key, timeout and consistency.\n\
         Options override the environment, the environment overrides the file.\n\n\
         Examples:\n  quoratectl --node 192.0.2.1:7700 --ca ca.crt --cert ada.crt --key ada.key verdict list -o json\n\n\
         Exit codes:\n{}",
        join(codes, "\n")
    )
}

/// Runs one command line, program name first. Answers go to `out`, progress and errors to `err`.
///
/// The box keeps the commands' code in this crate: every crate that awaits an `async fn` compiles it again.
pub fn run<'a>(
    args: Vec<OsString>,
    out: &'a mut (dyn Write + Send),
    err: &'a mut (dyn Write + Send),
) -> LocalBoxFuture<'a, Exit> {
    Box::pin(parse_and_run(args, out, err))
}

async fn parse_and_run(
    args: Vec<OsString>,
    out: &mut (dyn Write + Send),
    err: &mut (dyn Write + Send),
) -> Exit {
    let cli = match Cli::try_parse_from(args) {
        Ok(cli) => cli,
        Err(usage) => {
            // clap also returns help and version this way.
            let (written, exit) = if usage.use_stderr() {
                (write!(err, "{}", usage.render()), Exit::Usage)
            } else {
                (write!(out, "{}", usage.render()), Exit::Done)
            };
            return written.map_or_else(|error| Failure::from(error).exit, |()| exit);
        }
    };

    let output = match cli.global.output {
        Format::Json => Output::Json,
        Format::Table | Format::Csv => Output::Table,
    };
    let mut screen = Screen::new(output, out, err);
    let connection = cli.global.connection.clone();
    let may_warn = cli.command.warns_of_certificate();
    let ended = Box::pin(cli.run(&mut screen))
        .await
        .and_then(|exit| screen.out.flush().map(|()| exit).map_err(Failure::from));
    // Only now, because the command may have renewed the certificate.
    if may_warn && let Some(warning) = own_certificate::warning(&connection) {
        screen.warn(warning);
    }
    // An error that stderr does not accept has nowhere else to go.
    let _ = screen.end(
        ended
            .as_ref()
            .err()
            .filter(|failure| failure.exit != Exit::Done),
    );
    ended.unwrap_or_else(|failure| failure.exit)
}

impl Command {
    /// A lease warns by itself while it runs, and a shell runs `completions` at each start.
    fn warns_of_certificate(&self) -> bool {
        !matches!(
            self,
            Self::Lease(_) | Self::Completions { .. } | Self::Documents { .. } | Self::Options(_)
        )
    }
}

impl Cli {
    async fn run(self, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
        let Self {
            global: Global { connection, output },
            command,
        } = self;
        let is_csv = output == Format::Csv;
        if is_csv && !matches!(command, Command::History(history::Command::Availability(_))) {
            return Err(usage("only `history availability` has CSV").hint("use `-o json`"));
        }
        // A command opens its session itself, because some of them work without a cluster.
        match command {
            Command::Status { exit_code } => {
                Box::pin(status::run(exit_code, &connection.session()?, screen)).await
            }
            Command::Verdict(command) => {
                verdict::run(command, &connection.session()?, screen).await
            }
            Command::Explain(arguments) => {
                explain::run(arguments, &connection.session()?, screen).await
            }
            Command::Switch(command) => switch::run(command, &connection.session()?, screen).await,
            Command::Rollout(command) => {
                rollout::run(command, &connection.session()?, screen).await
            }
            Command::Region(command) => region::run(command, &connection.session()?, screen).await,
            Command::Server(command) => server::run(command, &connection.session()?, screen).await,
            Command::Freeze(arguments) => {
                freeze::freeze(arguments, &connection.session()?, screen).await
            }
            Command::Unfreeze(arguments) => {
                freeze::unfreeze(arguments, &connection.session()?, screen).await
            }
            Command::Lease(command) => Box::pin(quorate_lease::run(command, connection)).await,
            Command::Watchdog(command) => {
                Box::pin(quorate_watchdog::run(command, connection, screen)).await
            }
            Command::Cluster(command) => {
                Box::pin(quorate_installer::run(command, connection, screen)).await
            }
            Command::Service(command) => service::run(command, connection, screen).await,
            Command::Provider(command) => provider::run(command, connection, screen).await,
            Command::Dynamodb(command) => dynamodb::run(command, connection, screen).await,
            Command::Member(command) => {
                Box::pin(member::run(command, &connection.session()?, screen)).await
            }
            Command::Notify(command) => notify::run(command, &connection.session()?, screen).await,
            Command::Page(command) => page::run(command, &connection.session()?, screen).await,
            Command::Login(arguments) => Box::pin(login::run(arguments, &connection, screen)).await,
            Command::Pki(command) => pki::run(command, connection, screen).await,
            Command::Backup(arguments) if arguments.check => backup::check_file(&arguments, screen),
            Command::Backup(arguments) => {
                backup::backup(arguments, &connection.session()?, screen).await
            }
            Command::Restore(arguments) => backup::restore(arguments, screen).await,
            Command::History(command) => history::run(command, is_csv, connection, screen).await,
            Command::Completions { shell } => {
                // clap panics when a script cannot be written, so it writes to memory.
                let mut script = vec![];
                clap_complete::generate(shell, &mut Self::command(), "quoratectl", &mut script);
                Ok(screen.out.write_all(&script).map(|()| Exit::Done)?)
            }
            Command::Documents { directory } => {
                documents::write(Self::command(), &directory)
                    .map_err(|error| files::cannot("write", &directory, error))?;
                Ok(Exit::Done)
            }
            Command::Options(_) => {
                let mut cli = Self::command();
                cli.build();
                let help = cli
                    .find_subcommand_mut("options")
                    .map(clap::Command::render_help);
                Ok(write!(screen.out, "{}", help.unwrap_or_default()).map(|()| Exit::Done)?)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits as a shell does, as far as the examples need it: blanks and single quotes; a redirection ends it.
    fn split_words(line: &str) -> Vec<String> {
        let mut words = vec![String::new()];
        let mut quoted = false;
        for c in line.chars() {
            match c {
                '\'' => quoted = !quoted,
                '>' | '|' if !quoted => break,
                ' ' if !quoted => words.push(String::new()),
                c => words.last_mut().unwrap().push(c),
            }
        }
        words.retain(|word| !word.is_empty());
        words
    }

    /// Checks what `--help` prints for a command and for those below it; returns how many there are.
    fn check_help(command: &clap::Command, path: &str) -> usize {
        let help = Cli::try_parse_from(path.split(' ').chain(["--help"]))
            .unwrap_err()
            .to_string();
        let limit = if path == "quoratectl options" { 40 } else { 30 };
        assert!(
            help.lines().count() <= limit,
            "the help of `{path}` has {} lines:\n{help}",
            help.lines().count()
        );
        assert!(
            path == "quoratectl options" || !help.contains("--consistency"),
            "`{path}` repeats the connection options"
        );
        // clap wraps longer lines, and a wrapped example cannot be pasted.
        let after_help = command
            .get_after_help()
            .map(ToString::to_string)
            .unwrap_or_default();
        let after_help = after_help.lines().filter(|line| line.starts_with("  "));
        let long = help
            .lines()
            .chain(after_help)
            .find(|line| line.chars().count() > 100);
        assert_eq!(long, None, "a long line in the help of `{path}`");
        // A backslash continues an example in the next line.
        let joined = help.replace("\\\n", "");
        let examples: Vec<_> = joined
            .lines()
            .filter(|line| line.starts_with("  quoratectl "))
            .collect();
        assert!(
            help.contains("Examples:\n") && !examples.is_empty(),
            "`{path}` has no example"
        );
        for example in examples {
            if let Err(error) = Cli::try_parse_from(split_words(example)) {
                panic!("the example `{example}` of `{path}` does not parse: {error}");
            }
            let name = path
                .trim_start_matches("quoratectl")
                .trim_start_matches(" options");
            assert!(
                example.contains(name),
                "the example `{example}` is not one of `{path}`"
            );
        }
        1 + command
            .get_subcommands()
            .map(|below| check_help(below, &format!("{path} {}", below.get_name())))
            .sum::<usize>()
    }

    #[test]
    fn every_help_fits_on_a_screen_and_its_examples_parse() {
        let count = check_help(&Cli::command(), "quoratectl");
        assert!(count > 40, "only {count} commands were checked");
    }

    #[test]
    fn the_top_help_opens_with_a_dozen_commands_and_names_all() {
        let cli = Cli::command();
        let (first, all) = HELP.split_once("All commands:").unwrap();
        let first = first.lines().filter_map(|it| it.strip_prefix("  "));
        let found = first.map(|line| {
            let mut words = line.split("  ").next().unwrap().split(' ');
            words.try_fold(&cli, clap::Command::find_subcommand)
        });
        assert_eq!(found.flatten().count(), 12);

        let shown = cli.get_subcommands().filter(|it| !it.is_hide_set());
        let mut names: Vec<_> = shown.map(clap::Command::get_name).collect();
        names.sort_unstable();
        let listed = all.split('`').next().unwrap().split(',').map(str::trim);
        assert_eq!(listed.collect::<Vec<_>>(), names);
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
