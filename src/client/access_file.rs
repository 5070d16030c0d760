//! `ROLE-NAME.access`: all that a person or a pipeline needs to reach a cluster, for `quoratectl login`.
//!
//! The file is one word, so that it survives a mail and fits a masked variable of any pipeline: a prefix, and JSON in Base64.

use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

use super::failure::{Exit, Failure};
use super::files::{self, cannot, read_text};
use quorate_base::tls::pki::{self, Issued, Ledger};
use quorate_base::tls::{Identity, PeerTls, Role, pem};
use quorate_rules::is_host_and_port;

const PREFIX: &str = "quorate-access:";
const ENDING: &str = "access";

/// It has no `Debug`, because of the key.
#[derive(Serialize, Deserialize)]
pub struct AccessFile {
    /// Empty if the computer that issued it knew no node.
    pub nodes: Vec<String>,
    /// PEM, as are the certificate and the key.
    pub ca: String,
    pub certificate: String,
    pub key: String,
}

pub fn is_one(text: &str) -> bool {
    text.trim_start().starts_with(PREFIX)
}

/// The access file that belongs to the file of a certificate.
pub fn beside(certificate: &Path) -> PathBuf {
    certificate.with_extension(ENDING)
}

/// Whether this owner types commands. Nodes and watchdogs get their files from `cluster apply`.
pub fn is_for(owner: &Identity) -> bool {
    matches!(owner, Identity::Person { role, .. } if *role != Role::Watchdog)
}

impl AccessFile {
    /// Reads and checks a file; `-` is stdin. No error has a part of its text.
    pub fn load(path: &Path) -> Result<(Self, Issued), Failure> {
        // Pipelines keep it in a variable, and such a variable ends up where a file's name belongs.
        if is_one(&path.to_string_lossy()) {
            return Err(Failure::new(
                Exit::Usage,
                "the text of an access file stands where its name belongs",
            )
            .hint("pass it on stdin: printenv QUORATE_ACCESS | quoratectl login -"));
        }
        let text = read_text(path)?;
        let name = if path == Path::new("-") {
            "stdin".to_owned()
        } else {
            path.display().to_string()
        };
        let invalid = |why: &str| Failure::new(Exit::Invalid, format!("{name} {why}"));

        // Mail programs break long lines.
        let word: String = text.split_whitespace().collect();
        if word.is_empty() {
            return Err(
                invalid("is empty").hint("in a pipeline, check that this job gets the secret")
            );
        }
        let Some(encoded) = word.strip_prefix(PREFIX) else {
            return Err(invalid("is no access file")
                .hint("`quoratectl pki issue DIR --person NAME --role ROLE` writes one, as ROLE-NAME.access"));
        };
        Self::decode(encoded)
            .ok_or_else(|| invalid("is damaged or cut short").hint("copy the file again"))
    }

    fn decode(encoded: &str) -> Option<(Self, Issued)> {
        let file: Self = serde_json::from_slice(&BASE64.decode(encoded.as_bytes()).ok()?).ok()?;
        let issued = Issued::parse(&file.certificate).ok()?;
        PeerTls::new(file.ca.clone(), file.certificate.clone(), file.key.clone()).ok()?;
        let is_whole =
            issued.is_of(&file.ca) && file.nodes.iter().all(|node| is_host_and_port(node));
        is_whole.then_some((file, issued))
    }
}

/// Writes the access file of a certificate that the CA in `dir` has issued. Returns its path.
pub fn write(dir: &Path, certificate: &Path, nodes: &[String]) -> Result<PathBuf, Failure> {
    let read = |path: &Path| pem::read(path).map_err(|error| cannot("read", path, error));
    let file = AccessFile {
        nodes: nodes.to_vec(),
        ca: read(&dir.join("ca.crt"))?,
        certificate: read(certificate)?,
        key: read(&certificate.with_extension("key"))?,
    };
    let path = beside(certificate);
    let json = serde_json::to_vec(&file).map_err(|error| cannot("write", &path, error))?;
    let text = format!("{PREFIX}{}\n", BASE64.encode(&json));

    pki::ignore_keys(&path.with_file_name(""))?;
    if read_text(&path).ok().as_ref() != Some(&text) {
        files::replace(&path, &text)?;
    }
    Ok(path)
}

/// Gives each person with files in the CA's directory an access file with today's certificate, CA and nodes.
///
/// Without `nodes`, each file keeps its own.
pub fn write_all(dir: &Path, nodes: &[String]) -> Result<(), Failure> {
    for entry in Ledger::load(dir)?.entries {
        // The key may have gone to its user.
        let file = entry
            .file
            .filter(|file| file.with_extension("key").exists());
        let Some(certificate) = file.filter(|_| is_for(&entry.issued.identity)) else {
            continue;
        };
        let nodes = match nodes {
            [] => AccessFile::load(&beside(&certificate))
                .map(|(earlier, _)| earlier.nodes)
                .unwrap_or_default(),
            nodes => nodes.to_vec(),
        };
        write(dir, &certificate, &nodes)?;
    }
    Ok(())
}
