//! When the caller's own certificate ends, and how this caller gets the next one.

use std::path::{Path, PathBuf};

use super::connect::Options;
use quorate_base::shell::quote;
use quorate_base::tls::pki::{Authority, Issued};
use quorate_base::tls::{Identity, Role};

pub struct OwnCertificate {
    issued: Issued,
    file: PathBuf,
    /// The directory of the CA's certificate, which may have its key too.
    ca_directory: PathBuf,
}

/// The warning in the last 30 days of the context's certificate.
pub fn warning(connection: &Options) -> Option<String> {
    // The command has read a pipe already.
    if !connection
        .file()
        .is_none_or(|file| file.is_file() || is_missing(&file))
    {
        return None;
    }
    let context = connection.context().ok()?;
    let own = OwnCertificate::load(&context.ca?, &context.cert?)?;
    own.issued.ends_soon().then(|| own.describe_end())
}

fn is_missing(file: &Path) -> bool {
    file != Path::new("-") && !file.exists()
}

impl OwnCertificate {
    /// `None` if the file has no certificate, or is a pipe, which can be read only once.
    pub fn load(ca: &Path, file: &Path) -> Option<Self> {
        if !file.is_file() {
            return None;
        }
        Some(Self {
            issued: Issued::load(file).ok()?,
            file: std::path::absolute(file).ok()?,
            ca_directory: std::path::absolute(ca).ok()?.parent()?.to_owned(),
        })
    }

    pub fn is_expired(&self) -> bool {
        self.issued.is_expired()
    }

    /// `your certificate ends at …: run …`
    pub fn describe_end(&self) -> String {
        format!("{}: {}", end_of(&self.issued), self.how_to_renew())
    }

    pub fn how_to_renew(&self) -> String {
        let (Ok(authority), Identity::Person { role, name, .. }) =
            (Authority::load(&self.ca_directory), &self.issued.identity)
        else {
            return how_to_ask(&self.issued.identity);
        };
        let directory = quote(&self.ca_directory.to_string_lossy());
        let has_cluster_file = self.ca_directory.join("hosts.json").exists();

        // No certificate outlives its CA, so a new one would gain nothing.
        let ends_with_ca = self.issued.expires >= authority.expires() && self.issued.ends_soon();
        let is_renewed_by_apply = has_cluster_file
            && *role == Role::Admin
            && self.issued.is_of(&authority.trusted())
            && authority.kept(&self.issued.identity).is_some();
        if ends_with_ca && has_cluster_file {
            "replace the CA, which ends then too, with `quoratectl cluster apply --replace-ca`"
                .to_owned()
        } else if ends_with_ca {
            format!(
                "replace the CA, which ends then too, with `quoratectl pki renew {directory} --replace-ca`"
            )
        } else if is_renewed_by_apply {
            "run `quoratectl cluster apply`, which renews your certificate".to_owned()
        } else {
            let out = self.file.parent().filter(|out| *out != self.ca_directory);
            let out = out.map(|out| format!(" --out {}", quote(&out.to_string_lossy())));
            let place = format!("{directory}{}", out.unwrap_or_default());
            format!("run `quoratectl pki issue {place} --person {name} --role {role}`")
        }
    }
}

/// `your certificate (bob, operator) ends at …`
pub fn end_of(issued: &Issued) -> String {
    let owner = match &issued.identity {
        Identity::Node { id, .. } => format!("node {id}"),
        Identity::Person { role, name, .. } => format!("{name}, {role}"),
    };
    let verb = if issued.is_expired() {
        "expired"
    } else {
        "ends"
    };
    let end = humantime::format_rfc3339_seconds(issued.expires);
    format!("your certificate ({owner}) {verb} at {end}")
}

/// How somebody without the CA's key gets a new certificate.
pub fn how_to_ask(owner: &Identity) -> String {
    let ask = "ask the person with the CA's key to run";
    match owner {
        Identity::Node { .. } => format!("{ask} `quoratectl cluster apply`"),
        Identity::Person {
            role: Role::Watchdog,
            ..
        } => {
            format!(
                "{ask} `quoratectl cluster apply`, with this server under `jobs` or `watchdogs`"
            )
        }
        Identity::Person { role, name, .. } => {
            let then = match role {
                Role::Pipeline => "put the new access file into the pipeline's secret",
                _ => "run `quoratectl login FILE` with the new access file",
            };
            format!("{ask} `quoratectl pki issue DIR --person {name} --role {role}`. Then {then}")
        }
    }
}
