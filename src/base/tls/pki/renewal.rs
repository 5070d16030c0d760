//! Renews certificates, and replaces the CA while the cluster runs.
//!
//! Nodes trust every certificate in `ca.crt`. So the CA is replaced in three steps, and the files are copied after each:
//!
//! 1. `ca.crt` gets a second CA. Its key waits in `next-ca.key`.
//! 2. That key becomes `ca.key`, and issues all certificates again, also those of people whose files are elsewhere.
//! 3. The first CA leaves `ca.crt`.
//!
//! The files alone say which step is next. A step that was interrupted is repeated.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::{
    CA, Ca, Issued, Ledger, PRIVATE, PkiError, files_of, in_days, is_short_lived, ledger, make_ca,
    read, stem, usual_days, write_new,
};
use crate::tls::{Identity, PeerTls, Role};

/// The key of a CA that has not issued anything yet.
pub(super) const NEXT_KEY: &str = "next-ca.key";

/// The files that changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Renewal {
    /// What was done to the CA.
    pub ca: Option<CaStep>,
    pub certificates: Vec<Renewed>,
}

/// A step of the CA's replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum CaStep {
    /// `ca.crt` has the new CA too.
    Added,
    /// The new CA issues all certificates.
    Used,
    /// `ca.crt` no longer has the old CA.
    Completed,
}

/// A renewed certificate, which replaced the one before it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Renewed {
    pub owner: String,
    pub certificate: PathBuf,
    /// Its new private key, PEM.
    pub key: PathBuf,
    /// When it expires (RFC 3339).
    pub expires: String,
}

/// Issues every certificate in `dir` again, with a new key and the same names. Without `days`, each gets [`usual_days`].
pub fn renew(dir: &Path, days: Option<u32>) -> Result<Renewal, PkiError> {
    let ca = Ca::load(dir)?;
    let certificates = issued(dir)?
        .iter()
        .map(|file| renew_one(&ca, dir, file, days))
        .collect::<Result<_, _>>()?;
    Ok(Renewal {
        ca: None,
        certificates,
    })
}

/// Takes the next step of the CA's replacement. New certificates are valid for `days`, and a new CA for `ca_days`.
pub fn renew_ca(dir: &Path, days: Option<u32>, ca_days: u32) -> Result<Renewal, PkiError> {
    let next_key = dir.join(NEXT_KEY);
    let ca = Ca::load(dir)?;
    if next_key.exists() {
        rename(&next_key, &dir.join(format!("{CA}.key")))?;
        let mut certificates = renew(dir, days)?.certificates;
        certificates.extend(renew_outside(&Ca::load(dir)?, dir)?);
        return Ok(Renewal {
            ca: Some(CaStep::Used),
            certificates,
        });
    }
    let trusted = dir.join(format!("{CA}.crt"));
    // A new CA comes last, and issues nothing yet.
    if ca.trusted.first() == Some(&ca.certificate) {
        let (certificate, key) = make_ca(&ca.name, ca_days)?;
        replace(&trusted, &(ca.certificate + &certificate), 0o644)?;
        write_new(&next_key, &key, PRIVATE)?;
        return Ok(Renewal {
            ca: Some(CaStep::Added),
            certificates: vec![],
        });
    }
    let mut old = vec![];
    for file in issued(dir)? {
        let tls = PeerTls::new(
            ca.certificate.clone(),
            read(&file)?,
            read(&file.with_extension("key"))?,
        );
        if !tls.is_ok_and(|tls| tls.verify().is_ok()) {
            old.push(file);
        }
    }
    let mut certificates: Vec<_> = old
        .iter()
        .map(|file| renew_one(&ca, dir, file, days))
        .collect::<Result<_, _>>()?;
    certificates.extend(renew_outside(&ca, dir)?);
    let step = if certificates.is_empty() {
        replace(&trusted, &ca.certificate, 0o644)?;
        CaStep::Completed
    } else {
        CaStep::Used
    };
    Ok(Renewal {
        ca: Some(step),
        certificates,
    })
}

/// The certificates in a directory, except those of CAs and those that were meant to last for hours.
fn issued(dir: &Path) -> Result<Vec<PathBuf>, PkiError> {
    let mut files = ledger::certificate_files(dir)?;
    files.retain(|file| file.file_stem().is_some_and(|stem| stem != CA) && !is_short_lived(file));
    Ok(files)
}

/// Gives a certificate of the new CA to each person who has only one of the old CA, in a file that is not in `dir`.
///
/// The new one ends when the old one does: a guest of a week must not get a year.
fn renew_outside(ca: &Ca, dir: &Path) -> Result<Vec<Renewed>, PkiError> {
    let trusted = ca.trusted.concat();
    let mut renewed = vec![];
    for entries in Ledger::load(dir)?.by_owner() {
        let all = entries.iter().map(|entry| &entry.issued);
        let has_new = all.clone().any(|issued| issued.is_of(&ca.certificate));
        let working = all.filter(|issued| {
            !issued.is_expired() && !issued.is_short_lived() && issued.is_of(&trusted)
        });
        let Some(old) = working
            .max_by_key(|issued| issued.expires)
            .filter(|_| !has_new)
        else {
            continue;
        };
        let validity = match old.identity {
            Identity::Node { .. } => continue,
            Identity::Person {
                role: Role::Watchdog,
                ..
            } => in_days(usual_days(&old.identity))?,
            Identity::Person { .. } => {
                let left = old.expires.duration_since(SystemTime::now());
                left.unwrap_or_default().max(Duration::from_mins(1))
            }
        };
        let file = files_of(dir, &stem(&old.identity)).certificate;
        renewed.push(reissue(ca, dir, old, &file, validity)?);
    }
    Ok(renewed)
}

fn renew_one(ca: &Ca, dir: &Path, file: &Path, days: Option<u32>) -> Result<Renewed, PkiError> {
    let old = Issued::load(file)?;
    let validity = in_days(days.unwrap_or(usual_days(&old.identity)))?;
    reissue(ca, dir, &old, file, validity)
}

fn reissue(
    ca: &Ca,
    dir: &Path,
    old: &Issued,
    file: &Path,
    validity: Duration,
) -> Result<Renewed, PkiError> {
    let (certificate, key) = ca.sign(&old.identity, &old.names, validity)?;
    let key_file = file.with_extension("key");
    ledger::record(dir, &certificate, Some(file))?;
    replace_pair((file, &key_file), &certificate, &key)?;
    Ok(Renewed {
        owner: old.identity.to_string(),
        certificate: file.to_owned(),
        key: key_file,
        expires: humantime::format_rfc3339_seconds(Issued::load(file)?.expires).to_string(),
    })
}

pub(super) fn replace_pair(
    (certificate_file, key_file): (&Path, &Path),
    certificate: &str,
    key: &str,
) -> Result<(), PkiError> {
    // A node that reads the files between these two lines keeps its old certificate, and reads them again.
    replace(key_file, key, PRIVATE)?;
    replace(certificate_file, certificate, 0o644)
}

/// Replaces a file as a whole.
fn replace(path: &Path, text: &str, mode: u32) -> Result<(), PkiError> {
    let new = path.with_added_extension("new");
    // It is left from an interrupted renewal.
    let _ = fs::remove_file(&new);
    write_new(&new, text, mode)?;
    rename(&new, path)
}

fn rename(from: &Path, to: &Path) -> Result<(), PkiError> {
    fs::rename(from, to).map_err(|source| PkiError::Io {
        path: to.to_owned(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::{super::*, *};

    /// Whether a certificate is accepted by someone who trusts `ca`.
    fn accepted(dir: &Path, ca: &str, stem: &str) -> bool {
        let text = |suffix| read(&dir.join(format!("{stem}.{suffix}"))).unwrap();
        PeerTls::new(ca.to_owned(), text("crt"), text("key"))
            .unwrap()
            .verify()
            .is_ok()
    }

    #[test]
    fn each_step_accepts_the_certificates_of_the_one_before_it() {
        let directory = tempfile::tempdir().unwrap();
        let dir = directory.path();
        init(dir, &"c".parse().unwrap(), 40).unwrap();
        issue(
            dir,
            &"quorate://c/node/1".parse().unwrap(),
            &["n1.example.com".into(), "192.0.2.1".into()],
            10,
        )
        .unwrap();
        issue(dir, &"quorate://c/admin/ada".parse().unwrap(), &[], 10).unwrap();
        let ca = || read(&dir.join("ca.crt")).unwrap();
        let certificate = |stem: &str| read(&dir.join(format!("{stem}.crt"))).unwrap();
        let (first, old) = (ca(), certificate("node-1"));

        let renewed = renew(dir, Some(400)).unwrap();
        assert_eq!((renewed.ca, renewed.certificates.len()), (None, 2));
        assert!(
            certificate("node-1") != old
                && accepted(dir, &first, "node-1")
                && accepted(dir, &first, "admin-ada")
        );
        let (_, pem) = x509_parser::pem::parse_x509_pem(certificate("node-1").as_bytes()).unwrap();
        let names = format!(
            "{:?}",
            pem.parse_x509()
                .unwrap()
                .subject_alternative_name()
                .unwrap()
                .unwrap()
                .value
        );
        assert!(
            names.contains("n1.example.com") && names.contains("[192, 0, 2, 1]"),
            "{names}"
        );
        // No certificate outlives its CA.
        assert!(
            tls::expiry(&pem.contents).unwrap()
                < std::time::SystemTime::now() + std::time::Duration::from_hours(41 * 24)
        );

        assert_eq!(
            renew_ca(dir, Some(10), 40).unwrap(),
            Renewal {
                ca: Some(CaStep::Added),
                certificates: vec![]
            }
        );
        let both = ca();
        assert!(accepted(dir, &both, "node-1"));
        issue(dir, &"quorate://c/viewer/bob".parse().unwrap(), &[], 10).unwrap();
        assert!(
            accepted(dir, &first, "viewer-bob"),
            "the old CA still issues"
        );

        let used = renew_ca(dir, Some(10), 40).unwrap();
        assert_eq!(
            (used.ca, used.certificates.len(), ca()),
            (Some(CaStep::Used), 3, both.clone())
        );
        assert!(accepted(dir, &both, "node-1") && !accepted(dir, &first, "node-1"));

        assert_eq!(
            renew_ca(dir, Some(10), 40).unwrap().ca,
            Some(CaStep::Completed)
        );
        assert!(
            accepted(dir, &ca(), "node-1") && accepted(dir, &ca(), "viewer-bob") && ca() != first
        );
        assert_eq!(
            renew_ca(dir, Some(10), 40).unwrap().ca,
            Some(CaStep::Added),
            "and the next replacement begins"
        );
    }
}
