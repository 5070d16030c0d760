//! One node's machine, and the steps of `host.sh` on it.

use std::collections::BTreeMap;
use std::path::Path;

use tokio::io::{AsyncRead, empty};

use super::ssh::Ssh;
use super::stopped;
use crate::failure::{Exit, Failure};
use crate::files::cannot;
use crate::reach::Reached;
use quorate_base::secret::Secret;
use quorate_config::{self as config, NodeSection};
use quorate_core::Site;
use quorate_proto::errors::Violation;

const SCRIPT: &str = include_str!("host.sh");
/// Where a node has its settings, and its store.
pub(super) const ETC: &str = "/etc/quorate";
pub(super) const DATA: &str = "/var/lib/quorate";

pub(super) struct Host {
    pub site: Site,
    pub destination: String,
    ssh: Ssh,
    /// As it was when the connection was made.
    pub found: Found,
}

/// What is on a machine.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct Found {
    /// As `uname -m` prints it.
    pub machine: String,
    /// The release of its programs, and their SHA-256.
    pub programs: Option<(String, String)>,
    /// Whether they belong to the Debian package.
    pub is_packaged: bool,
    /// What its `node.toml` says.
    pub node: Option<NodeSection>,
    /// Its `ca.crt`.
    pub ca: String,
    /// Whether all files that `cluster create` wrote are as it wrote them.
    pub is_unedited: bool,
    pub has_store: bool,
    pub is_running: bool,
}

/// Where files wait until a step puts them into place.
#[derive(Clone, Copy)]
pub(super) enum Stage {
    Programs,
    Files,
}

impl Stage {
    fn word(self) -> &'static str {
        match self {
            Self::Programs => "programs",
            Self::Files => "files",
        }
    }
}

impl Host {
    /// Changes nothing.
    pub async fn connect(site: &Site, destination: &str) -> Result<Self, Failure> {
        let ssh = Ssh::connect(destination).await.map_err(|why| {
            Failure::new(
                Exit::Unreachable,
                format!("{site}: no connection to {destination}: {why}"),
            )
            .hint(format!("`ssh {destination} true` must work"))
        })?;
        let mut host = Self {
            site: site.clone(),
            destination: destination.to_owned(),
            ssh,
            found: Found::default(),
        };
        host.found = host.inspect().await?;
        Ok(host)
    }

    async fn inspect(&self) -> Result<Found, Failure> {
        let facts = self.text(&["inspect"]).await;
        let facts = facts.map_err(|failure| {
            failure.hint("log in as root, or as a user who may use sudo without a password")
        })?;
        let facts: BTreeMap<_, _> = facts
            .lines()
            .filter_map(|line| line.split_once('='))
            .collect();
        let fact = |name: &str| facts.get(name).map(|value| (*value).to_owned());
        if fact("systemd").is_none() {
            return Err(self
                .refuse("this machine has no systemd")
                .hint("set it up by hand: see manual-setup.md"));
        }
        let node = match self.show("node.toml").await? {
            text if text.is_empty() => None,
            text => Some(config::parse_node(&text).map_err(|problems| {
                let file = format!("{ETC}/node.toml at {}", self.site);
                Failure::of_problems(Exit::Refused, &problems.in_file(file))
            })?),
        };
        Ok(Found {
            machine: fact("machine").unwrap_or_default(),
            programs: fact("version").zip(fact("programs")),
            is_packaged: fact("packaged").is_some(),
            node: node.map(|(node, _)| node),
            ca: self.show("ca.crt").await?,
            is_unedited: fact("unedited").is_some(),
            has_store: fact("store").is_some(),
            is_running: fact("running").is_some(),
        })
    }

    /// A reason not to begin.
    pub fn refuse(&self, why: &str) -> Failure {
        Failure::new(
            Exit::Refused,
            format!("{} ({}): {why}", self.site, self.destination),
        )
    }

    /// A file in [`ETC`]; empty if there is none.
    pub async fn show(&self, name: &str) -> Result<String, Failure> {
        self.text(&["show", name]).await
    }

    /// Runs a step of the script, and returns what it printed.
    pub async fn text(&self, step: &[&str]) -> Result<String, Failure> {
        Ok(String::from_utf8_lossy(&self.run(step, empty()).await?).into_owned())
    }

    pub async fn step(&self, step: &[&str]) -> Result<(), Failure> {
        self.run(step, empty()).await.map(drop)
    }

    pub async fn run(
        &self,
        step: &[&str],
        input: impl AsyncRead + Unpin,
    ) -> Result<Vec<u8>, Failure> {
        let words = [&["sh", "-c", SCRIPT, "quoratectl"], step].concat();
        self.ssh.run(&words, input).await.map_err(|complaint| {
            let failure = stopped(format!(
                "{}: the step `{}` failed on {}",
                self.site, step[0], self.destination
            ));
            self.with_lines(failure, &complaint)
        })
    }

    /// Adds what the machine has printed.
    pub fn with_lines(&self, mut failure: Failure, text: &str) -> Failure {
        let line = |line: &str| Violation {
            field: self.site.to_string(),
            description: line.to_owned(),
        };
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        failure.more.violations.extend(lines.map(line));
        failure
    }

    pub async fn clear(&self, stage: Stage) -> Result<(), Failure> {
        self.step(&["clear_stage", stage.word()]).await
    }

    pub async fn send(
        &self,
        stage: Stage,
        name: &str,
        content: impl AsyncRead + Unpin,
    ) -> Result<(), Failure> {
        self.run(&["receive", stage.word(), name], content)
            .await
            .map(drop)
    }

    pub async fn send_file(&self, stage: Stage, name: &str, path: &Path) -> Result<(), Failure> {
        let file = tokio::fs::File::open(path)
            .await
            .map_err(|error| cannot("read", path, error))?;
        self.send(
            stage,
            name,
            tokio::io::BufReader::with_capacity(1 << 20, file),
        )
        .await
    }

    /// Puts settings, certificates and secrets into their stage.
    pub async fn send_files(&self, files: &[(String, Secret)]) -> Result<(), Failure> {
        for (name, text) in files {
            self.send(Stage::Files, name, text.expose().as_bytes())
                .await?;
        }
        Ok(())
    }

    /// Connects from this machine to each address.
    pub async fn reach(&self, addresses: &[String]) -> Result<Vec<Reached>, Failure> {
        let step: Vec<_> = ["reach"]
            .into_iter()
            .chain(addresses.iter().map(String::as_str))
            .collect();
        let printed = self.text(&step).await?;
        let last = printed.lines().last().unwrap_or_default();
        serde_json::from_str(last).map_err(|error| {
            stopped(format!(
                "{}: `quorated reach` printed no results: {error}",
                self.site
            ))
        })
    }
}
