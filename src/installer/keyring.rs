//! The certificates on one machine: the CAs that it trusts, and its own.

use std::time::SystemTime;

use super::forwarding;
use super::host::Host;
use super::servers::reload_web_servers;
use quorate_base::tls::pki::{Authority, Issued};
use quorate_base::tls::{Identity, Role, pem};
use quorate_client::failure::Failure;
use quorate_config as config;

pub(super) struct Keyring<'h> {
    pub host: &'h Host,
    is_node: bool,
    is_of_web_server: bool,
    ca_path: String,
    /// PEM.
    ca: String,
    pub own: Vec<Own>,
}

/// A certificate that the machine has the key of.
pub(super) struct Own {
    path: String,
    key_path: String,
    pub issued: Issued,
    /// The names that it must have.
    names: Vec<String>,
}

impl<'h> Keyring<'h> {
    /// As the node has them now. Its certificate must have these names.
    pub async fn of_node(host: &'h Host, names: Vec<String>) -> Result<Self, Failure> {
        let text = host.show("node.toml").await?;
        let (_, tls) = config::parse_node(&text).map_err(|_| host.refuse("it has no node"))?;
        let [ca_path, path, key_path] =
            [tls.ca, tls.certificate, tls.key].map(|it| it.display().to_string());
        let issued = Issued::parse(&host.read(&path).await?)
            .map_err(|error| host.refuse(&format!("{path}: {error}")))?;
        Ok(Self {
            host,
            is_node: true,
            is_of_web_server: false,
            ca: host.read(&ca_path).await?,
            ca_path,
            own: vec![Own {
                path,
                key_path,
                issued,
                names,
            }],
        })
    }

    /// `ca.crt` in a server's directory, and each `NAME.crt` there with its `NAME.key`.
    ///
    /// A server gets a new key only for one that it has, and only in a role that can change nothing.
    pub async fn of_server(
        host: &'h Host,
        directory: &str,
        authority: Option<&Authority>,
    ) -> Result<Self, Failure> {
        let mut own = vec![];
        for name in host.names_in(directory).await? {
            let (Some(stem), Some(authority)) = (name.strip_suffix(".crt"), authority) else {
                continue;
            };
            let [path, key_path] = ["crt", "key"].map(|it| format!("{directory}/{stem}.{it}"));
            let certificate = host.read(&path).await?;
            if let Ok(issued) = Issued::parse(&certificate)
                && let Identity::Person {
                    role: Role::Watchdog | Role::Viewer,
                    ..
                } = issued.identity
                && issued.is_of(&authority.trusted())
                && authority.is_key_of(&certificate, &host.read(&key_path).await?.into())
            {
                own.push(Own {
                    path,
                    key_path,
                    issued,
                    names: vec![],
                });
            }
        }
        let ca_path = format!("{directory}/ca.crt");
        Ok(Self {
            host,
            is_node: false,
            is_of_web_server: directory == forwarding::DIRECTORY,
            ca: host.read(&ca_path).await?,
            ca_path,
            own,
        })
    }

    /// Whether it trusts CAs, and none of these.
    pub fn is_foreign(&self, trusted: &str) -> bool {
        let [ours, theirs] =
            [trusted, &self.ca].map(|it| pem::certificates(it).unwrap_or_default());
        !theirs.is_empty() && !ours.iter().any(|ca| theirs.contains(ca))
    }

    pub fn lacks_a_ca(&self, trusted: &str) -> bool {
        let [ours, theirs] =
            [trusted, &self.ca].map(|it| pem::certificates(it).unwrap_or_default());
        ours.iter().any(|ca| !theirs.contains(ca))
    }

    /// When the first of its own certificates ends.
    pub fn expires(&self) -> Option<SystemTime> {
        self.own.iter().map(|own| own.issued.expires).min()
    }

    pub fn lacks_a_name(&self) -> bool {
        let lacks = |own: &Own| own.names.iter().any(|it| !own.issued.names.contains(it));
        self.own.iter().any(lacks)
    }

    /// What [`Self::add_trust`] and [`Self::renew`] would change, for a plan.
    pub fn changes(&self, trusted: &str, authority: Option<&Authority>) -> Vec<String> {
        let ca = self.lacks_a_ca(trusted);
        let ca = ca.then(|| format!("~ {}: the cluster's CA", self.ca_path));
        let due = self.own.iter().filter_map(|own| {
            let why = own.why_due(authority?)?;
            Some(format!("~ {}: a new certificate, because {why}", own.path))
        });
        ca.into_iter().chain(due).collect()
    }

    /// Makes it trust these CAs, if it lacks one of them.
    pub async fn add_trust(&mut self, trusted: &str) -> Result<(), Failure> {
        if self.lacks_a_ca(trusted) {
            self.trust_only(trusted).await?;
        }
        Ok(())
    }

    pub async fn trust_only(&mut self, trusted: &str) -> Result<(), Failure> {
        self.host.put(&[(&self.ca_path, trusted)]).await?;
        trusted.clone_into(&mut self.ca);
        self.reload().await
    }

    /// Replaces its certificates that are due.
    pub async fn renew(&mut self, authority: &Authority) -> Result<(), Failure> {
        let mut has_changed = false;
        for own in &mut self.own {
            if own.why_due(authority).is_some() {
                let names = [&own.issued.names[..], &own.names].concat();
                let pair = authority.current(&own.issued.identity, &names)?;
                let files = [
                    (own.key_path.as_str(), pair.key.expose()),
                    (own.path.as_str(), pair.certificate.as_str()),
                ];
                self.host.put(&files).await?;
                own.issued = Issued::parse(&pair.certificate)?;
                has_changed = true;
            }
        }
        if has_changed {
            self.reload().await?;
        }
        Ok(())
    }

    /// Watchdogs and jobs notice new files by themselves, and a stopped node reads them at its start.
    async fn reload(&self) -> Result<(), Failure> {
        if self.is_of_web_server {
            return reload_web_servers(self.host).await;
        }
        if self.is_node && self.host.step(&["is_alive"]).await.is_ok() {
            self.host.step(&["reload"]).await?;
        }
        Ok(())
    }
}

impl Own {
    fn why_due(&self, authority: &Authority) -> Option<String> {
        let is_outdated = authority.has_newer(&self.issued);
        authority
            .why_due(&self.issued, &self.names)
            .or_else(|| is_outdated.then(|| "it was issued again".to_owned()))
    }
}
