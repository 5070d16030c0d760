//! The servers under `jobs`, `watchdogs` and `forwarding` in the cluster file, and what they need to ask the nodes.

use super::file::ClusterFile;
use super::forwarding;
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
    pub duty: Duty,
}

/// The list of the cluster file that has a server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Duty {
    Jobs,
    Watchdog,
    Forwarding,
}

impl Duty {
    pub fn key(self) -> &'static str {
        match self {
            Self::Jobs => "jobs",
            Self::Watchdog => "watchdogs",
            Self::Forwarding => "forwarding",
        }
    }
}

/// How jobs and web servers ask the nodes over HTTPS.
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
    for (duty, list) in file.servers() {
        let key = duty.key();
        for ssh in list {
            screen.progress(&format!("{key}: looking at {ssh}"))?;
            match Host::log_in(&key.parse().expect("it is a name"), ssh).await {
                Ok(host) => servers.push(Server { host, duty }),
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
        match self.duty {
            Duty::Jobs => JOBS,
            Duty::Watchdog => WATCHDOG,
            Duty::Forwarding => forwarding::DIRECTORY,
        }
    }

    pub async fn keyring(&self, authority: Option<&Authority>) -> Result<Keyring<'_>, Failure> {
        let keyring = Keyring::of_server(&self.host, self.directory(), authority).await;
        let keyring = keyring.map_err(|failure| {
            failure.hint("log in as root, or as a user who may use sudo without a password")
        })?;
        if self.duty == Duty::Watchdog && authority.is_some() && keyring.own.is_empty() {
            let why =
                format!("{WATCHDOG} has no NAME.crt and NAME.key of a watchdog of this cluster");
            return Err(self
                .host
                .refuse(&why)
                .hint("set the watchdog up first: see watchdog.md"));
        }
        Ok(keyring)
    }

    /// Its files that differ, by their paths. The Laravel package begins to use them once `nodes` is there.
    pub async fn outdated_files(&self, access: &Access) -> Result<Vec<(String, Secret)>, Failure> {
        let mut files = match self.duty {
            Duty::Watchdog => return Ok(vec![]),
            Duty::Jobs => vec![],
            Duty::Forwarding => forwarding::PROGRAMS
                .map(|(name, text)| (name, text.to_owned().into()))
                .into(),
        };
        files.extend([
            ("token", access.token.clone()),
            ("name", format!("{}\n", self.host.destination).into()),
            ("nodes", format!("{}\n", access.urls.join("\n")).into()),
        ]);
        let mut outdated = vec![];
        for (name, text) in files {
            let path = format!("{}/{name}", self.directory());
            if self.host.read(&path).await? != text.expose() {
                outdated.push((path, text));
            }
        }
        Ok(outdated)
    }

    pub async fn prepare(&self) -> Result<(), Failure> {
        match self.duty {
            Duty::Jobs => self.host.step(&["prepare_jobs", JOBS]).await,
            Duty::Watchdog => Ok(()),
            Duty::Forwarding => {
                self.host
                    .step(&["prepare_forwarding", self.directory()])
                    .await
            }
        }
    }

    /// Writes the outdated files.
    pub async fn give(&self, access: &Access, screen: &mut Screen<'_>) -> Result<(), Failure> {
        let outdated = self.outdated_files(access).await?;
        if outdated.is_empty() {
            return Ok(());
        }
        let (key, server) = (self.duty.key(), &self.host.destination);
        screen.progress(&format!("{key}: telling {server} how to ask the nodes"))?;
        let files = outdated
            .iter()
            .map(|(path, text)| (path.as_str(), text.expose()));
        self.host.put(&files.collect::<Vec<_>>()).await?;
        let mut loss = "Its jobs stop";
        if self.duty == Duty::Forwarding {
            loss = "It forwards nobody";
            reload_web_servers(&self.host).await?;
        }

        let ca = format!("{}/ca.crt", self.directory());
        let urls = access.urls.iter().map(String::as_str);
        let step: Vec<_> = ["unreached", &ca].into_iter().chain(urls).collect();
        for url in self.host.text(&step).await?.lines() {
            screen.warn(format!(
                "{server} gets no answer from {url}: open that port for it. {loss} while it reaches no node"
            ));
        }
        Ok(())
    }
}

/// nginx and HAProxy read the files only then. One whose configuration fails its own check keeps running as it is.
pub(super) async fn reload_web_servers(host: &Host) -> Result<(), Failure> {
    let reloaded = host
        .step(&["reload_web_servers", forwarding::DIRECTORY])
        .await;
    reloaded.map_err(|failure| {
        failure.hint("its new files are in place: mend the web server's configuration, and reload it yourself")
    })
}
