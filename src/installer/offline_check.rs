//! `quoratectl cluster check`: judges a cluster file without secrets, ssh or a cluster, as in the clone of a pull request.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::file::{self, ClusterFile, Machine};
use super::programs::Source;
use super::secret_files::SecretFiles;
use super::settings::Key;
use super::{http_port, last_release};
use crate::setup::node_file::with_port;
use quorate_base::permissions::is_hidden_by_unit;
use quorate_base::problem::Problem;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_rules::{ClusterId, join};

#[derive(Debug, Args)]
#[command(
    after_help = "It reads no secret and asks no machine. `cluster apply --dry-run` does both.\n\n\
    Examples:\n  quoratectl cluster check cluster.toml"
)]
pub struct Arguments {
    /// The cluster file
    #[arg(default_value = file::NAME)]
    file: PathBuf,
}

#[derive(Serialize)]
struct Checked<'a> {
    cluster: &'a ClusterId,
    sites: Vec<&'a str>,
    /// The keys whose files or variables were not read.
    not_read: BTreeSet<String>,
}

pub(super) async fn run(arguments: Arguments, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let file = ClusterFile::load_offline(&arguments.file)?;
    SecretFiles::near(&arguments.file, file.secret_files())
        .warn(screen)
        .await;

    let not_read = file
        .machines
        .iter()
        .flat_map(|machine| machine.wanted.keys_not_read());
    let checked = Checked {
        cluster: &file.name,
        sites: file
            .machines
            .iter()
            .map(|machine| machine.site.as_str())
            .collect(),
        not_read: not_read.map(|key| key.path().to_string()).collect(),
    };
    screen.answer(
        &checked,
        |Checked {
             cluster,
             sites,
             not_read,
         }| {
            let mut text = format!(
                "{} is valid: cluster {cluster} at {}\n",
                arguments.file.display(),
                sites.join(", ")
            );
            if !not_read.is_empty() {
                text += &format!("not read: {}\n", join(not_read, ", "));
            }
            text
        },
    )
}

/// The mistakes in a machine's settings that `cluster apply` finds once it has reached that machine.
pub(super) fn problems_of_settings(machine: &Machine, has_jobs: bool) -> Vec<Problem> {
    let settings = &machine.wanted.settings;
    let mut problems = vec![];
    for (key, _) in settings
        .files()
        .filter(|(_, path)| is_hidden_by_unit(Path::new(path)))
    {
        problems.push(key.problem(super::check::HIDDEN));
    }
    if has_jobs && let Err((key, why)) = http_port::check_for_jobs(settings) {
        problems.push(key.problem(format!("`jobs` {why}")));
    }
    problems
}

/// Why no machine would get these programs.
pub(super) fn refusal_of_programs(source: &Source) -> Option<String> {
    let is_too_old =
        matches!(source, Source::Release(version) if last_release::is_too_old(version));
    is_too_old.then(|| {
        format!(
            "this quoratectl installs no release before {}",
            last_release::name()
        )
    })
}

/// Machines that the others would reach at one address. `machines` has each with its site as it is written.
pub(super) fn shared_addresses(machines: &[(String, Machine)]) -> Vec<Problem> {
    let mut problems = vec![];
    for (position, (site, machine)) in machines.iter().enumerate() {
        let address = likely_address(machine);
        let mut earlier = machines[..position].iter();
        // The same machine twice is a mistake of its own.
        let twin =
            earlier.find(|(_, other)| other.ssh != machine.ssh && likely_address(other) == address);
        if let Some((other, _)) = twin {
            let why =
                format!("{other} has the address {address} too: give each node its own `address`");
            problems.push(Key::new(&["machine", site]).problem(why));
        }
    }
    problems
}

/// The port on which the node would listen.
pub(super) fn likely_port(machine: &Machine) -> String {
    let written = machine.address.clone().unwrap_or_else(|| with_port("any"));
    written.rsplit(':').next().unwrap_or_default().to_owned()
}

/// `HOST:PORT`, as far as the file tells: the settings of ssh can lead a name elsewhere.
fn likely_address(machine: &Machine) -> String {
    let of_ssh = || {
        let in_url = url::Url::parse(&machine.ssh)
            .ok()
            .filter(|url| url.scheme() == "ssh");
        let host = in_url.as_ref().and_then(url::Url::host_str);
        with_port(host.or(machine.ssh.rsplit('@').next()).unwrap_or_default())
    };
    machine
        .address
        .clone()
        .unwrap_or_else(of_ssh)
        .to_lowercase()
}
