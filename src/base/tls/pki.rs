//! Creates the cluster's CA, and issues certificates to nodes and people.
//!
//! Only the owner can read private keys (mode 0600), and Git ignores them. No file is left incomplete, and only a renewal replaces one.

mod expiry;
mod ledger;
mod renewal;

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType,
};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde::Serialize;
use time::{Duration, OffsetDateTime};
use x509_parser::prelude::{FromDer, X509Certificate};

pub use self::expiry::{Authority, Issued, Pair};
pub use self::ledger::{Ledger, LedgerEntry};
pub use self::renewal::{CaStep, Renewal, Renewed, renew, renew_ca};
use crate::git;
use crate::tls::{self, Identity, Role};
use quorate_rules::ClusterId;

/// How long a CA is valid, in days.
pub const CA_DAYS: u32 = 3650;
/// How long the certificate of a person or a pipeline is valid, in days.
const PERSON_DAYS: u32 = 365;
const CA: &str = "ca";
/// Certificates are valid from this long before their issue, because clocks differ.
const SKEW: Duration = Duration::hours(1);
/// The longest validity, in days.
const MAX_DAYS: u32 = 36_500;
const PRIVATE: u32 = 0o600;
/// The files with private keys: alone, on their way to replace another, and joined with a certificate.
const KEY_FILES: [&str; 3] = ["/*.key", "/*.key.new", "/*.access"];

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CertificateFiles {
    pub certificate: PathBuf,
    /// Its private key, PEM, which only the owner can read.
    pub key: PathBuf,
}

/// Why no certificate was issued.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    #[error("{0} already exists, and is not overwritten")]
    Exists(PathBuf),
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("{path}: {why}")]
    Ca { path: PathBuf, why: String },
    #[error("the CA in {dir} belongs to cluster {ca}, not to {requested}")]
    OtherCluster {
        /// The directory of the CA.
        dir: PathBuf,
        ca: String,
        /// The cluster in the requested identity.
        requested: ClusterId,
    },
    /// The requested identity, name or validity is invalid.
    #[error("{0}")]
    Request(String),
}

/// How long a certificate is valid unless somebody says otherwise. Nobody watches a machine, so its certificate lasts as long as the CA.
pub fn usual_days(identity: &Identity) -> u32 {
    match identity {
        Identity::Node { .. }
        | Identity::Person {
            role: Role::Watchdog,
            ..
        } => MAX_DAYS,
        Identity::Person { .. } => PERSON_DAYS,
    }
}

/// Creates the CA of a cluster: `ca.crt` and `ca.key` in `dir`.
pub fn init(dir: &Path, cluster: &ClusterId, days: u32) -> Result<CertificateFiles, PkiError> {
    fs::create_dir_all(dir).map_err(|source| PkiError::Io {
        path: dir.to_owned(),
        source,
    })?;
    let (certificate, key) = make_ca(&ca_name(cluster), days)?;
    write_pair(dir, CA, &certificate, &key)
}

/// When the CA that issues certificates in `dir` expires.
pub fn ca_expiry(dir: &Path) -> Result<std::time::SystemTime, PkiError> {
    Ok(Ca::load(dir)?.expires.into())
}

/// When the oldest of these CAs was made.
pub fn oldest_ca(authorities: &str) -> Option<std::time::SystemTime> {
    let made = |der: &CertificateDer<'_>| {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        Some((parsed.validity().not_before.to_datetime() + SKEW).into())
    };
    let all = tls::pem::certificates(authorities).ok()?;
    all.iter().filter_map(made).min()
}

/// A new CA and its key, PEM.
fn make_ca(name: &str, days: u32) -> Result<(String, String), PkiError> {
    let mut params = params(in_days(days)?)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate().map_err(request)?;
    let certificate = params.self_signed(&key).map_err(request)?;
    Ok((certificate.pem(), key.serialize_pem()))
}

/// Issues a certificate with the CA in `dir`: `node-<id>.crt` or `<role>-<name>.crt`, and its `.key`.
///
/// `extra_sans` are further DNS names or IP addresses of a node.
pub fn issue(
    dir: &Path,
    identity: &Identity,
    extra_sans: &[String],
    days: u32,
) -> Result<CertificateFiles, PkiError> {
    issue_into(dir, dir, identity, extra_sans, in_days(days)?)
}

/// As [`issue`], for any time and into any directory. It replaces only a certificate that `is_replaceable`.
pub fn issue_into(
    dir: &Path,
    out: &Path,
    identity: &Identity,
    extra_sans: &[String],
    validity: std::time::Duration,
) -> Result<CertificateFiles, PkiError> {
    let text = identity.to_string();
    if text.parse::<Identity>().as_ref() != Ok(identity) {
        return Err(PkiError::Request(format!(
            "`{text}` is not a valid identity"
        )));
    }
    let ca = Ca::load(dir)?;
    if ca.name != ca_name(identity.cluster()) {
        let name = ca
            .name
            .strip_prefix("quorate ")
            .and_then(|name| name.strip_suffix(" CA"))
            .unwrap_or(&ca.name);
        let (dir, requested) = (dir.to_owned(), identity.cluster().clone());
        return Err(PkiError::OtherCluster {
            dir,
            ca: name.to_owned(),
            requested,
        });
    }
    let (certificate, key) = ca.sign(identity, extra_sans, validity)?;
    let stem = stem(identity);
    let failed = |source| PkiError::Io {
        path: out.to_owned(),
        source,
    };
    fs::create_dir_all(out).map_err(failed)?;
    let files = files_of(out, &stem);
    if files.certificate.exists() && is_replaceable(&files.certificate, &ca, dir)? {
        ledger::record(dir, &certificate, Some(&files.certificate))?;
        renewal::replace_pair((&files.certificate, &files.key), &certificate, &key)?;
        return Ok(files);
    }

    let files = write_pair(out, &stem, &certificate, &key)?;
    // A certificate that no list shows would be forgotten when its owner leaves.
    if let Err(error) = ledger::record(dir, &certificate, None) {
        let _ = (
            fs::remove_file(&files.key),
            fs::remove_file(&files.certificate),
        );
        return Err(error);
    }
    Ok(files)
}

/// Whether the certificate was issued for less than a day, or is a person's that needs a successor.
fn is_replaceable(file: &Path, ca: &Ca, dir: &Path) -> Result<bool, PkiError> {
    let Ok(old) = Issued::load(file) else {
        return Ok(false);
    };
    if old.is_short_lived() {
        return Ok(true);
    }
    let is_person = matches!(old.identity, Identity::Person { .. });
    let needs_successor = old.is_expired() || old.ends_soon() || !old.is_of(&ca.certificate);
    // Two clusters can have one name, and the key of the other must not be lost.
    let is_ours = old.is_of(&ca.trusted.concat())
        || Ledger::load(dir)?.certificates().any(|known| *known == old);
    Ok(is_person && needs_successor && is_ours)
}

/// Whether the file has a certificate that was issued for less than a day. Nobody renews such a one.
fn is_short_lived(file: &Path) -> bool {
    Issued::load(file).is_ok_and(|issued| issued.is_short_lived())
}

/// So many days, if a certificate may be valid for them.
pub fn in_days(days: u32) -> Result<std::time::Duration, PkiError> {
    if days == 0 || days > MAX_DAYS {
        return Err(PkiError::Request(format!(
            "the validity must be 1 to {MAX_DAYS} days, not {days}"
        )));
    }
    Ok(std::time::Duration::from_hours(24) * days)
}

/// The name of an identity's files, without their ending.
pub fn stem(identity: &Identity) -> String {
    match identity {
        Identity::Node { id, .. } => format!("node-{id}"),
        Identity::Person { role, name, .. } => format!("{role}-{name}"),
    }
}

fn ca_name(cluster: &ClusterId) -> String {
    format!("quorate {cluster} CA")
}

fn request(error: impl std::fmt::Display) -> PkiError {
    PkiError::Request(error.to_string())
}

fn params(validity: std::time::Duration) -> Result<CertificateParams, PkiError> {
    if validity.as_secs() < 60 || validity > in_days(MAX_DAYS)? {
        return Err(PkiError::Request(format!(
            "the validity must be between a minute and {MAX_DAYS} days"
        )));
    }
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.not_before = OffsetDateTime::now_utc() - SKEW;
    params.not_after = OffsetDateTime::now_utc() + validity;
    Ok(params)
}

fn alternative(name: &str) -> Result<SanType, PkiError> {
    if let Ok(address) = name.parse() {
        return Ok(SanType::IpAddress(address));
    }
    let label = |l: &str| {
        !l.is_empty() && l.len() <= 63 && l.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-')
    };
    if name.len() > 253 || !name.split('.').all(label) {
        return Err(PkiError::Request(format!(
            "`{name}` is neither a DNS name nor an IP address"
        )));
    }
    Ok(SanType::DnsName(name.try_into().map_err(request)?))
}

/// The CA in a directory.
struct Ca {
    /// The common name of its certificate.
    name: String,
    /// Everything in `ca.crt`, PEM. While one CA replaces another, both are trusted.
    trusted: Vec<String>,
    /// The certificate among them that belongs to `ca.key`.
    certificate: String,
    expires: OffsetDateTime,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn load(dir: &Path) -> Result<Self, PkiError> {
        let path = |suffix: &str| dir.join(format!("{CA}.{suffix}"));
        let (trusted, key) = (read(&path("crt"))?, read(&path("key"))?);
        let bad = |suffix: &str, e: &dyn std::fmt::Display| PkiError::Ca {
            path: path(suffix),
            why: e.to_string(),
        };
        // The parser's message could quote the key.
        let key =
            KeyPair::from_pem(&key).map_err(|_| bad("key", &"it is not a PEM private key"))?;
        let end = "-----END CERTIFICATE-----";
        let texts = trusted
            .split_inclusive(end)
            .filter(|text| text.ends_with(end));
        let trusted: Vec<String> = texts
            .map(|text| format!("{}\n", text.trim_start()))
            .collect();
        for certificate in &trusted {
            let der = CertificateDer::from_pem_slice(certificate.as_bytes())
                .map_err(|e| bad("crt", &e))?;
            let (_, parsed) = X509Certificate::from_der(&der).map_err(|e| bad("crt", &e))?;
            if parsed.public_key().raw != key.subject_public_key_info() {
                continue;
            }
            let name = parsed
                .subject()
                .iter_common_name()
                .next()
                .and_then(|name| name.as_str().ok());
            let (name, certificate) = (name.unwrap_or_default().to_owned(), certificate.clone());
            let expires = parsed.validity().not_after.to_datetime();
            let issuer = Issuer::from_ca_cert_der(&der, key).map_err(|e| bad("crt", &e))?;
            return Ok(Self {
                name,
                trusted,
                certificate,
                expires,
                issuer,
            });
        }
        Err(bad("crt", &"no certificate in it belongs to ca.key"))
    }

    /// A certificate that this CA issues, and its key.
    fn sign(
        &self,
        identity: &Identity,
        extra_sans: &[String],
        validity: std::time::Duration,
    ) -> Result<(String, String), PkiError> {
        let text = identity.to_string();
        let mut params = params(validity)?;
        params.not_after = params.not_after.min(self.expires);
        params
            .distinguished_name
            .push(DnType::CommonName, text.clone());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        params
            .subject_alt_names
            .push(SanType::URI(text.as_str().try_into().map_err(request)?));
        match identity {
            Identity::Node { id, .. } => {
                params
                    .extended_key_usages
                    .push(ExtendedKeyUsagePurpose::ServerAuth);
                // Peers identify a node by its name under `quorate.internal`, so nobody can request one.
                if let Some(name) = extra_sans
                    .iter()
                    .find(|n| n.to_ascii_lowercase().ends_with("quorate.internal"))
                {
                    return Err(PkiError::Request(format!(
                        "`{name}` is reserved: names under quorate.internal identify nodes"
                    )));
                }
                for name in [tls::node_name(*id), tls::ANY_NODE.to_owned()]
                    .iter()
                    .chain(extra_sans)
                {
                    params.subject_alt_names.push(alternative(name)?);
                }
            }
            Identity::Person { .. } if !extra_sans.is_empty() => {
                return Err(PkiError::Request(
                    "only a node can have further names".to_owned(),
                ));
            }
            Identity::Person { .. } => {}
        }
        let key = KeyPair::generate().map_err(request)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(request)?;
        Ok((certificate.pem(), key.serialize_pem()))
    }
}

fn read(path: &Path) -> Result<String, PkiError> {
    tls::pem::read(path).map_err(|source| PkiError::Io {
        path: path.to_owned(),
        source,
    })
}

fn files_of(dir: &Path, stem: &str) -> CertificateFiles {
    CertificateFiles {
        certificate: dir.join(format!("{stem}.crt")),
        key: dir.join(format!("{stem}.key")),
    }
}

/// Keeps all keys of a directory from `git add`. Call it before a key is written there.
pub fn ignore_keys(dir: &Path) -> Result<(), PkiError> {
    let ignored = git::ignore_patterns(dir, &KEY_FILES);
    ignored.map(drop).map_err(|source| PkiError::Io {
        path: dir.to_owned(),
        source,
    })
}

fn write_pair(
    dir: &Path,
    stem: &str,
    certificate: &str,
    key: &str,
) -> Result<CertificateFiles, PkiError> {
    let paths = files_of(dir, stem);
    if paths.certificate.exists() {
        return Err(PkiError::Exists(paths.certificate));
    }
    write_new(&paths.key, key, PRIVATE)?;
    if let Err(e) = write_new(&paths.certificate, certificate, 0o644) {
        let _ = fs::remove_file(&paths.key);
        return Err(e);
    }
    Ok(paths)
}

fn write_new(path: &Path, text: &str, mode: u32) -> Result<(), PkiError> {
    if mode == PRIVATE {
        ignore_keys(&path.with_file_name(""))?;
    }
    let io = |source: io::Error| match source.kind() {
        io::ErrorKind::AlreadyExists => PkiError::Exists(path.to_owned()),
        _ => PkiError::Io {
            path: path.to_owned(),
            source,
        },
    };
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
        .map_err(io)?;
    let written = file
        .write_all(text.as_bytes())
        .and_then(|()| file.sync_all());
    written.map_err(|e| {
        let _ = fs::remove_file(path);
        io(e)
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn node(cluster: &str, id: u64) -> Identity {
        Identity::Node {
            cluster: cluster.parse().unwrap(),
            id,
        }
    }

    #[test]
    fn issues_to_nodes_and_people_and_overwrites_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let cluster: ClusterId = "c1".parse().unwrap();
        let ca = init(dir.path(), &cluster, 100).unwrap();
        assert!(matches!(
            init(dir.path(), &cluster, 10),
            Err(PkiError::Exists(_))
        ));
        let person = Identity::Person {
            cluster,
            role: Role::Admin,
            name: "ada".to_owned(),
        };
        for identity in [node("c1", 1), node("c1", 2), person] {
            let paths = issue(dir.path(), &identity, &[], 50).unwrap();
            let pem = fs::read_to_string(&paths.certificate).unwrap();
            assert_eq!(Identity::from_pem(&pem).as_ref(), Ok(&identity));
            assert!(matches!(
                issue(dir.path(), &identity, &[], 5),
                Err(PkiError::Exists(_))
            ));
            for key in [&paths.key, &ca.key] {
                assert_eq!(
                    fs::metadata(key).unwrap().permissions().mode() & 0o777,
                    0o600
                );
            }
        }
        let names = ["db.example.com".to_owned(), "::1".to_owned()];
        issue(dir.path(), &node("c1", 3), &names, 5).unwrap();
    }

    #[test]
    fn invalid_requests_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert!(
            matches!(
                issue(dir.path(), &node("c1", 1), &[], 5),
                Err(PkiError::Io { .. })
            ),
            "no CA"
        );
        init(dir.path(), &"c1".parse().unwrap(), 10).unwrap();
        assert!(matches!(
            issue(dir.path(), &node("c2", 1), &[], 5),
            Err(PkiError::OtherCluster { .. })
        ));
        assert!(matches!(
            issue(dir.path(), &node("c1", 1), &[], 0),
            Err(PkiError::Request(_))
        ));
        for name in [
            "a b",
            "",
            "node-2.quorate.internal",
            "NODE-2.Quorate.internal",
        ] {
            let refused = issue(dir.path(), &node("c1", 1), &[name.to_owned()], 5);
            assert!(matches!(refused, Err(PkiError::Request(_))), "{name}");
        }
        let person = Identity::Person {
            cluster: "c1".parse().unwrap(),
            role: Role::Viewer,
            name: "../x".into(),
        };
        assert!(matches!(
            issue(dir.path(), &person, &[], 5),
            Err(PkiError::Request(_))
        ));
        fs::write(dir.path().join("ca.key"), "SECRET").unwrap();
        let error = issue(dir.path(), &node("c1", 1), &[], 5).unwrap_err();
        assert!(matches!(error, PkiError::Ca { .. }) && !error.to_string().contains("SECRET"));
        assert!(!dir.path().join("node-1.crt").exists());
    }
}
