//! TLS between two watchdogs. Their certificates are those of clients and name no host, so the role identifies a server.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::{Identity, PeerTls, Role, TlsError, certificates, cryptography, invalid, private_key};

impl PeerTls {
    /// Whether this certificate lets its owner be a watchdog in our cluster. It does not check the issuer.
    pub fn is_fellow_watchdog(&self, certificate: &CertificateDer<'_>) -> bool {
        matches!(
            Identity::from_certificate(certificate),
            Ok(Identity::Person { cluster, role, .. }) if cluster == *self.identity().cluster() && role.includes(Role::Watchdog)
        )
    }

    /// The settings of a client whose server must be another watchdog.
    pub fn client_of_watchdog(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let chain = certificates("the certificate", &self.0.certificate)?;
        let mut client = ClientConfig::builder_with_provider(Arc::new(cryptography()))
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid("TLS", error))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(WatchdogVerifier(self.clone())))
            .with_client_auth_cert(chain, private_key(&self.0.key)?)
            .map_err(|error| invalid("TLS", error))?;
        client.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(client))
    }
}

/// Checks a server as a node checks a watchdog.
#[derive(Debug)]
struct WatchdogVerifier(PeerTls);

impl ServerCertVerifier for WatchdogVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Self(own) = self;
        own.0.verifier.verify_client_cert(leaf, rest, now)?;
        if own.is_fellow_watchdog(leaf) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::InvalidPurpose.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .0
            .verifier
            .verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0
            .0
            .verifier
            .verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.0.verifier.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::{ANY_NODE, pki};

    #[test]
    fn only_a_watchdog_of_our_authority_passes_as_a_server() {
        let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let issuer = |dir: &tempfile::TempDir| {
            let dir = dir.path().to_owned();
            let ca = pki::init(&dir, &"c".parse().unwrap(), 1).unwrap();
            move |identity: &str| {
                let issued = pki::issue(
                    &dir,
                    &format!("quorate://c/{identity}").parse().unwrap(),
                    &[],
                    1,
                )
                .unwrap();
                PeerTls::load(&ca.certificate, &issued.certificate, &issued.key).unwrap()
            }
        };
        let issue = issuer(&ours);
        let verifier = WatchdogVerifier(issue("watchdog/eu"));
        let passes = |server: PeerTls| {
            let chain = certificates("", &server.0.certificate).unwrap();
            verifier
                .verify_server_cert(
                    &chain[0],
                    &[],
                    &ANY_NODE.try_into().unwrap(),
                    &[],
                    UnixTime::now(),
                )
                .is_ok()
        };

        assert!(passes(issue("watchdog/us")));
        assert!(!passes(issue("viewer/ann")));
        assert!(!passes(issue("node/1")));
        assert!(!passes(issuer(&theirs)("watchdog/us")));
    }
}
