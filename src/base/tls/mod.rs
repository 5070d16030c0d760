//! Identities in certificates, and the TLS settings of clients and servers.
//!
//! Each cluster has one CA. A certificate contains exactly one identity, as a URI in its subject alternative names:
//! `quorate://<cluster>/node/<id>` or `quorate://<cluster>/<role>/<name>`.
//!
//! A node's certificate also contains the DNS names `node-<id>.quorate.internal` and `node.quorate.internal`. Clients verify
//! the second. Peers verify the first, so that no node can pretend to be another. Every listener but the HTTP port
//! requires a client certificate.

mod among_watchdogs;
mod caller;
pub mod pem;
pub mod pki;

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fmt, io};

use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use serde::de::{IntoDeserializer, value};
use serde::{Deserialize, Serialize};
use tonic::transport::{Certificate, ClientTlsConfig, Identity as TlsIdentity};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

pub use self::caller::{caller_expiry, caller_identity, is_expired};
use quorate_rules::{ClusterId, NameError, NodeId, clip};

/// The DNS name in every node's certificate.
pub const ANY_NODE: &str = "node.quorate.internal";

/// The DNS name in this node's certificate alone.
pub fn node_name(id: NodeId) -> String {
    format!("node-{id}.quorate.internal")
}

/// The role of a person or program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// May read.
    Viewer,
    /// May switch, freeze and unfreeze.
    Operator,
    /// May change services, run rollouts, and freeze a service for a time.
    Pipeline,
    /// May do everything.
    Admin,
    /// May hold leases, also the writer's, and nothing else.
    Watchdog,
}

impl Role {
    /// Whether this role may do all that the other may.
    pub fn includes(self, other: Self) -> bool {
        self == other || self == Self::Admin || (other == Self::Viewer && self != Self::Watchdog)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl FromStr for Role {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Self, IdentityError> {
        Self::deserialize(text.into_deserializer())
            .map_err(|_: value::Error| IdentityError::Uri(clip(text, 80)))
    }
}

/// The owner of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Identity {
    Node {
        cluster: ClusterId,
        id: NodeId,
    },
    /// A person or program that calls the API.
    Person {
        cluster: ClusterId,
        role: Role,
        /// The person's name: at most 64 letters, digits, `.`, `-`, `_` and `@`.
        name: String,
    },
}

/// Why a certificate has no valid identity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("the certificate cannot be parsed: {0}")]
    Certificate(String),
    #[error(
        "the certificate has {0} identities, expected 1: `quoratectl pki issue --help` says how to get another"
    )]
    Count(usize),
    #[error(
        "`{0}` is not an identity: use quorate://<cluster>/node/<id> or quorate://<cluster>/<viewer|operator|pipeline|watchdog|admin>/<name>"
    )]
    Uri(String),
    #[error(transparent)]
    Cluster(#[from] NameError),
}

impl Identity {
    pub fn cluster(&self) -> &ClusterId {
        match self {
            Self::Node { cluster, .. } | Self::Person { cluster, .. } => cluster,
        }
    }

    /// Reads the identity in a DER certificate.
    pub fn from_certificate(der: &[u8]) -> Result<Self, IdentityError> {
        let bad = |e: &dyn fmt::Display| IdentityError::Certificate(e.to_string());
        let (_, certificate) = X509Certificate::from_der(der).map_err(|e| bad(&e))?;
        let names = certificate
            .subject_alternative_name()
            .map_err(|e| bad(&e))?;
        let uris: Vec<&str> = names
            .iter()
            .flat_map(|names| &names.value.general_names)
            .filter_map(|name| match name {
                GeneralName::URI(uri) if uri.starts_with("quorate:") => Some(*uri),
                _ => None,
            })
            .collect();
        match uris[..] {
            [uri] => uri.parse(),
            _ => Err(IdentityError::Count(uris.len())),
        }
    }

    /// Reads the identity in the first certificate of a PEM text.
    pub fn from_pem(text: &str) -> Result<Self, IdentityError> {
        let chain =
            pem::certificates(text).map_err(|why| IdentityError::Certificate(why.to_owned()))?;
        Self::from_certificate(&chain[0])
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node { cluster, id } => write!(f, "quorate://{cluster}/node/{id}"),
            Self::Person {
                cluster,
                role,
                name,
            } => write!(f, "quorate://{cluster}/{role}/{name}"),
        }
    }
}

impl FromStr for Identity {
    type Err = IdentityError;

    fn from_str(uri: &str) -> Result<Self, IdentityError> {
        let bad = || IdentityError::Uri(clip(uri, 200));
        let mut parts = uri.strip_prefix("quorate://").ok_or_else(bad)?.split('/');
        let (Some(cluster), Some(kind), Some(name), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(bad());
        };
        let cluster = cluster.parse()?;
        if kind == "node" {
            let id: NodeId = name.parse().map_err(|_| bad())?;
            // Each identity has one spelling, so `+1` and `01` are invalid.
            return if id.to_string() == name {
                Ok(Self::Node { cluster, id })
            } else {
                Err(bad())
            };
        }
        let role = kind.parse().map_err(|_| bad())?;
        if !is_person(name) {
            return Err(bad());
        }
        Ok(Self::Person {
            cluster,
            role,
            name: name.to_owned(),
        })
    }
}

/// Whether a certificate can name a person like this.
pub fn is_person(name: &str) -> bool {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || b".-_@".contains(&c);
    (1..=64).contains(&name.len()) && name.bytes().all(allowed)
}

/// A certificate, its private key and the trusted CAs. Clones share them.
#[derive(Clone)]
pub struct PeerTls(Arc<Material>);

struct Material {
    ca: String,
    certificate: String,
    key: String,
    identity: Identity,
    expires: SystemTime,
    server: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerTls")
            .field("identity", &self.0.identity)
            .field("key", &"<redacted>")
            .finish()
    }
}

/// Why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{}: {error}{}", path.display(), remedy(error))]
    File { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// A certificate or key cannot be parsed, or the key belongs to another certificate.
    #[error("{0}")]
    Invalid(String),
}

fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "; `quoratectl pki issue --help` says how to create it",
        _ => "",
    }
}

fn invalid(what: &str, why: impl fmt::Display) -> TlsError {
    TlsError::Invalid(format!("{what}: {why}"))
}

impl PeerTls {
    /// Takes PEM texts. `ca` may contain several certificates, all of which are trusted: a cluster has two CAs while one
    /// replaces the other.
    pub fn new(ca: String, certificate: String, key: String) -> Result<Self, TlsError> {
        let chain = certificates("the certificate", &certificate)?;
        let (identity, expires) = (Identity::from_certificate(&chain[0])?, expiry(&chain[0])?);
        let mut roots = RootCertStore::empty();
        for root in certificates("the CA", &ca)? {
            roots.add(root).map_err(|error| invalid("the CA", error))?;
        }
        let provider = Arc::new(cryptography());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
        let verifier = verifier.build().map_err(|error| invalid("the CA", error))?;
        let private = private_key(&key)?;
        let server =
            ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let mut server = server
            .map_err(|error| invalid("TLS", error))?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(chain, private)
            .map_err(|error| {
                invalid("the private key does not belong to the certificate", error)
            })?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self(Arc::new(Material {
            ca,
            certificate,
            key,
            identity,
            expires,
            server: Arc::new(server),
            verifier,
        })))
    }

    /// Reads PEM files.
    pub fn load(ca: &Path, certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        Self::new(read(ca)?, read(certificate)?, read(key)?)
    }

    pub fn identity(&self) -> &Identity {
        &self.0.identity
    }

    pub fn expires(&self) -> SystemTime {
        self.0.expires
    }

    /// Whether both have the same texts.
    pub fn is_same(&self, other: &Self) -> bool {
        let (this, other) = (&self.0, &other.0);
        (&this.ca, &this.certificate, &this.key) == (&other.ca, &other.certificate, &other.key)
    }

    /// Checks what peers will check: the certificate is valid now, and a trusted CA issued it.
    pub fn verify(&self) -> Result<(), TlsError> {
        self.trusts(
            &certificates("the certificate", &self.0.certificate)?,
            UnixTime::now(),
        )
    }

    /// Whether a trusted CA issued this certificate, which comes first in its chain, and it was valid at that time.
    pub fn trusts(&self, chain: &[CertificateDer<'_>], at: UnixTime) -> Result<(), TlsError> {
        let (leaf, rest) = chain
            .split_first()
            .ok_or_else(|| invalid("the certificate", "it is missing"))?;
        let verified = self.0.verifier.verify_client_cert(leaf, rest, at);
        verified
            .map(drop)
            .map_err(|error| invalid("the certificate", error))
    }

    /// The settings of a listener, which requires client certificates of a trusted CA.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.0.server.clone()
    }

    /// The settings of a client. The server's certificate must be valid for `name`: [`node_name`] or [`ANY_NODE`].
    pub fn client(&self, name: &str) -> ClientTlsConfig {
        ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(&self.0.ca))
            .identity(TlsIdentity::from_pem(&self.0.certificate, &self.0.key))
            .domain_name(name)
    }
}

/// The settings of an HTTPS listener, which asks its clients for no certificate. Any CA may have issued its own.
pub fn https_server(certificate: &Path, key: &Path) -> Result<Arc<ServerConfig>, TlsError> {
    let chain = certificates("the certificate", &read(certificate)?)?;
    let server = ServerConfig::builder_with_provider(Arc::new(cryptography()));
    let mut server = server
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid("TLS", error))?
        .with_no_client_auth()
        .with_single_cert(chain, private_key(&read(key)?)?)
        .map_err(|error| invalid("the private key does not belong to the certificate", error))?;
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(server))
}

fn read(path: &Path) -> Result<String, TlsError> {
    pem::read(path).map_err(|error| TlsError::File {
        path: path.to_owned(),
        error: crate::permissions::explain_read(path, error),
    })
}

fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    pem::private_key(text).map_err(|why| invalid("the private key", why))
}

fn certificates(what: &str, text: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    pem::certificates(text).map_err(|why| invalid(what, why))
}

/// Whether the certificate has begun and not ended, by this machine's clock.
pub fn is_valid_now(certificate: &CertificateDer<'_>) -> bool {
    x509_parser::parse_x509_certificate(certificate)
        .is_ok_and(|(_, parsed)| parsed.validity().is_valid())
}

/// When a DER certificate expires.
pub fn expiry(der: &[u8]) -> Result<SystemTime, IdentityError> {
    let (_, certificate) = X509Certificate::from_der(der)
        .map_err(|error| IdentityError::Certificate(error.to_string()))?;
    Ok(certificate.validity().not_after.to_datetime().into())
}

/// The algorithms of every TLS connection.
#[allow(
    deprecated,
    reason = "rustls 0.23.48 deprecates ring for its lack of post-quantum key exchange; its successor adds a large C library to every build"
)]
pub fn cryptography() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Makes [`cryptography`] the default of this process, for libraries that configure TLS themselves.
pub fn install_cryptography() {
    // It fails only when it is installed already.
    let _ = cryptography().install_default();
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn identities_have_one_spelling() {
        for good in [
            "quorate://c/node/1",
            "quorate://c/admin/a.b@c",
            "quorate://c-1/viewer/x",
            "quorate://c/operator/_",
        ] {
            assert_eq!(good.parse::<Identity>().unwrap().to_string(), good);
        }
        for bad in [
            "",
            "quorate://",
            "quorate://c/node",
            "quorate://c/node/",
            "quorate://c/node/01",
            "quorate://c/node/+1",
            "quorate://c/node/1/",
            "quorate://c/root/x",
            "quorate://C/node/1",
            "http://c/node/1",
            "quorate://c/admin/",
            "quorate://c/admin/a b",
            "quorate:///node/1",
            "quorate://c/Admin/x",
        ] {
            assert!(bad.parse::<Identity>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_key_is_never_printed() {
        let dir = tempfile::tempdir().unwrap();
        let ca = pki::init(dir.path(), &"c".parse().unwrap(), 1).unwrap();
        let issued =
            pki::issue(dir.path(), &"quorate://c/node/1".parse().unwrap(), &[], 1).unwrap();
        let tls = PeerTls::load(&ca.certificate, &issued.certificate, &issued.key).unwrap();
        tls.verify().unwrap();
        let key = fs::read_to_string(&issued.key).unwrap();
        let secret = key.lines().nth(1).unwrap();
        assert!(!format!("{tls:?}").contains(secret));
        // A key of another certificate, and one that cannot be read.
        for key in [
            fs::read_to_string(&ca.key).unwrap(),
            key.replace("BEGIN", "BEGUN"),
        ] {
            let error = PeerTls::new(tls.0.ca.clone(), tls.0.certificate.clone(), key)
                .unwrap_err()
                .to_string();
            assert!(
                error.contains("private key") && !error.contains(secret),
                "{error}"
            );
        }
    }
}
