//! What the tests of `guide/alerts.md` share: its text, and TLS for the servers that stand in for those that it names.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::TlsAcceptor;

/// The guide's first block of code that contains `part`, with its files in `dir`.
pub fn block(part: &str, dir: &Path) -> String {
    let guide = crate::readme::read("deploy/guide/alerts.md");
    let mut blocks = guide.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(part)).expect(part);
    let (_language, code) = block.split_once('\n').unwrap();
    code.replace("/etc/quorate", dir.to_str().unwrap())
}

/// Writes `ca.crt`, `server.crt` and `server.key`, and accepts connections with them.
pub fn certify(dir: &Path, hosts: &[&str]) -> TlsAcceptor {
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.distinguished_name.push(DnType::CommonName, "root");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign];
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();

    let key = KeyPair::generate().unwrap();
    let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(hosts).unwrap();
    params.use_authority_key_identifier_extension = true;
    let leaf = params.signed_by(&key, &ca).unwrap();
    fs::write(dir.join("ca.crt"), ca.pem()).unwrap();
    fs::write(dir.join("server.crt"), leaf.pem()).unwrap();
    fs::write(dir.join("server.key"), key.serialize_pem()).unwrap();

    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let config = rustls::ServerConfig::builder()
        .with_no_client_auth()
        .with_single_cert(vec![leaf.der().clone()], key.into());
    TlsAcceptor::from(Arc::new(config.unwrap()))
}
