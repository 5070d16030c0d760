//! `quoratectl service init --into DIR`: adds all names that share servers to the shared files of a directory.
//!
//! | file | question |
//! |---|---|
//! | `servers` | Has the directory these servers, or must they be declared? |
//! | `names` | Which names of the zones run on them? |
//! | `health` | Does the shared probe show the health of a name, or does it need its own? |
//! | `files` | Where do the new lines go? |

mod files;
mod health;
mod names;
mod servers;

use std::path::Path;

use futures::{StreamExt, stream};
use serde::Serialize;

use self::files::Files;
use self::names::{Name, Search};
use super::Arguments;
use super::health_check::Given;
use crate::local_probes::LocalProbes;
use quorate_base::shell;
use quorate_client::connect::Session;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, count_services, table};
use quorate_rules::{DomainName, ServiceName};

const NAMES_AT_ONCE: usize = 8;

#[derive(Serialize)]
struct Written {
    /// The files that were created or changed.
    files: Vec<String>,
    services: Vec<Added>,
    /// Whether every probe passed from this machine.
    probes_pass: bool,
}

#[derive(Serialize)]
struct Added {
    service: ServiceName,
    name: DomainName,
    servers: String,
}

pub(super) async fn run(
    arguments: &Arguments,
    directory: &Path,
    session: Option<&Session>,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let given = Given::parse(arguments.probe.as_deref(), &arguments.name)?;
    let mut files = Files::read(directory)?;
    let probes = LocalProbes::default();
    let servers = servers::choose(arguments, &given, &mut files, &probes, screen).await?;
    let search = Search::new(arguments, &servers, &files, session).await?;
    let candidates = search.find_names(screen).await?;

    screen.progress("trying the probes of each name from this machine")?;
    let with_shared_probes = files.with_names(&candidates)?.services()?;
    let trials = candidates.into_iter().map(async |name| {
        let trial = health::try_name(
            &name,
            &with_shared_probes[&name.service],
            &servers,
            &given,
            &probes,
        )
        .await;
        (name, trial)
    });
    let trials: Vec<_> = stream::iter(trials).buffered(NAMES_AT_ONCE).collect().await;

    let (mut names, mut probes_pass) = (vec![], true);
    for (name, trial) in trials {
        match trial {
            Ok(trial) => {
                probes_pass &= trial.probes_pass;
                // New servers were tried with the first name, which gave the same warnings.
                let has_warned = servers.is_new && name.name == servers.first_name;
                for warning in trial.warnings.iter().filter(|_| !has_warned) {
                    screen.warn(format!("{}: {warning}", name.name));
                }
                names.push(Name {
                    own_probe: trial.own_probe,
                    ..name
                });
            }
            Err(mut failure) if name.is_named => {
                failure.message = format!("{}: {}", name.name, failure.message);
                return Err(failure);
            }
            Err(_) => screen.warn(format!(
                "{0} has the same address, and no probe shows its health, so it is left out. To see why, run this command for {0}",
                name.name
            )),
        }
    }

    let first = names.first().map(|name| &with_shared_probes[&name.service]);
    if let Some(service) = first {
        super::subzone::advise(session, service, screen).await?;
    }

    let added = |name: &Name| Added {
        service: name.service.clone(),
        name: name.name.clone(),
        servers: name.servers.clone(),
    };
    let written = Written {
        // Servers without a name would only be in the way.
        files: if names.is_empty() {
            vec![]
        } else {
            files.with_names(&names)?.write()?
        },
        services: names.iter().map(added).collect(),
        probes_pass,
    };
    screen.answer(&written, |written| written.describe(directory))
}

impl Written {
    fn describe(&self, directory: &Path) -> String {
        if self.services.is_empty() {
            return "there is no name to add, so nothing was written\n".to_owned();
        }
        let row = |added: &Added| {
            [
                added.service.to_string(),
                added.name.to_string(),
                added.servers.clone(),
            ]
        };
        format!(
            "{}added {} to {}\nnext: read it, then run `quoratectl service apply {}`\n",
            table(
                ["SERVICE", "NAME", "SERVERS"],
                self.services.iter().map(row)
            ),
            count_services(self.services.len()),
            self.files.join(" and "),
            shell::quote(&directory.to_string_lossy())
        )
    }
}
