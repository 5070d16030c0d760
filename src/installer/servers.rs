//! The servers under `jobs` and `watchdogs` in the cluster file, and what they need to get leases.

use super::file::ClusterFile;
use super::host::Host;
use super::keyring::Keyring;
use quorate_base::secret::Secret;
use quorate_base::tls::pki::Authority;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;

/// The Laravel package looks here.
const JOBS: &str = "/etc/quorate-jobs";
const WATCHDOG: &str = "/etc/quorate-watchdog";

pub(super) struct Server {
    pub host: Host,
    pub runs_jobs: bool,
}

/// How jobs ask the nodes over HTTPS.
pub(super) struct Access {
    pub urls: Vec<String>,
    pub token: Secret,
}

/// Also returns the servers that ssh does not reach.
pub(super) async fn connect(
    file: &ClusterFile,
    screen: &mut Screen<'_>,
) -> Result<(Vec<Server>, Vec<String>), Failure> {
    let (mut servers, mut absent) = (vec![], vec![]);
    for (key, list) in [("jobs", &file.jobs), ("watchdogs", &file.watchdogs)] {
        for ssh in list {
            screen.progress(&format!("{key}: looking at {ssh}"))?;
            match Host::log_in(&key.parse().expect("it is a name"), ssh).await {
                Ok(host) => servers.push(Server {
                    host,
                    runs_jobs: key == "jobs",
                }),
                Err(failure) if failure.exit == Exit::Unreachable => {
                    screen.warn(failure.message);
                    absent.push(ssh.clone());
                }
                Err(failure) => return Err(failure),
            }
        }
    }
    Ok((servers, absent))
}

impl Server {
    pub fn directory(&self) -> &'static str {
        if self.runs_jobs { JOBS } else { WATCHDOG }
    }

    pub async fn keyring(&self, authority: Option<&Authority>) -> Result<Keyring<'_>, Failure> {
        let keyring = Keyring::of_server(&self.host, self.directory(), authority).await;
        let keyring = keyring.map_err(|failure| {
            failure.hint("log in as root, or as a user who may use sudo without a password")
        })?;
        if !self.runs_jobs && authority.is_some() && keyring.own.is_empty() {
            let why =
                format!("{WATCHDOG} has no NAME.crt and NAME.key of a watchdog of this cluster");
            return Err(self
                .host
                .refuse(&why)
                .hint("set the watchdog up first: see watchdog.md"));
        }
        Ok(keyring)
    }

    /// The files of a server with jobs that differ, by their paths. The package begins to use them once `nodes` is there.
    pub async fn outdated_files(&self, access: &Access) -> Result<Vec<(String, Secret)>, Failure> {
        let files = [
            ("token", access.token.clone()),
            ("name", format!("{}\n", self.host.destination).into()),
            ("nodes", format!("{}\n", access.urls.join("\n")).into()),
        ];
        let mut outdated = vec![];
        for (name, text) in files.into_iter().filter(|_| self.runs_jobs) {
            let path = format!("{JOBS}/{name}");
            if self.host.read(&path).await? != text.expose() {
                outdated.push((path, text));
            }
        }
        Ok(outdated)
    }

    pub async fn prepare(&self) -> Result<(), Failure> {
        if self.runs_jobs {
            self.host.step(&["prepare_jobs", JOBS]).await?;
        }
        Ok(())
    }

    /// Writes the outdated files.
    pub async fn give(&self, access: &Access, screen: &mut Screen<'_>) -> Result<(), Failure> {
        let outdated = self.outdated_files(access).await?;
        if outdated.is_empty() {
            return Ok(());
        }
        let server = &self.host.destination;
        screen.progress(&format!("jobs: telling {server} how to ask the nodes"))?;
        let files = outdated
            .iter()
            .map(|(path, text)| (path.as_str(), text.expose()));
        self.host.put(&files.collect::<Vec<_>>()).await?;

        let ca = format!("{JOBS}/ca.crt");
        let urls = access.urls.iter().map(String::as_str);
        let step: Vec<_> = ["unreached", &ca].into_iter().chain(urls).collect();
        for url in self.host.text(&step).await?.lines() {
            screen.warn(format!(
                "{server} gets no answer from {url}: open that port for it. Its jobs stop while it reaches no node"
            ));
        }
        Ok(())
    }
}
