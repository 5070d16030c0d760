//! HTTPS endpoints: verification, names, remaining validity.

use std::{sync::Arc, time::Duration};

use quorate::probe::Client;
use quorate::rules::{Check, GrpcCheck, Outcome, Tls};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair,
};
use rustls::{RootCertStore, ServerConfig, pki_types::PrivateKeyDer};
use time::OffsetDateTime;
use tokio_rustls::TlsAcceptor;

use super::{ask_with, client, get, target};
use crate::common::servers::{Behaviour, Server, answer, response, serve};

const LONG: Duration = Duration::from_secs(10);
const DAY: Duration = Duration::from_hours(24);

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        roots
    }

    /// A certificate for app.example.com that expires then, and its key.
    fn issue(&self, expires: OffsetDateTime) -> (Certificate, KeyPair) {
        let mut params = CertificateParams::new(vec!["app.example.com".to_owned()]).unwrap();
        params.not_before = OffsetDateTime::now_utc() - 400 * DAY;
        params.not_after = expires;
        let key = KeyPair::generate().unwrap();
        (params.signed_by(&key, &self.0).unwrap(), key)
    }

    /// An HTTPS server with such a certificate.
    async fn server(&self, expires: OffsetDateTime) -> Server {
        let (certificate, key) = self.issue(expires);
        let config =
            ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_no_client_auth()
                .with_single_cert(
                    vec![certificate.der().clone()],
                    PrivateKeyDer::Pkcs8(key.serialize_der().into()),
                )
                .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        serve(move |stream| {
            let acceptor = acceptor.clone();
            async move {
                let Ok(stream) = acceptor.accept(stream).await else {
                    return;
                };
                let named = stream
                    .get_ref()
                    .1
                    .server_name()
                    .unwrap_or("nobody")
                    .to_owned();
                answer(
                    stream,
                    Behaviour::Reply(response("200 OK", "text/plain", &format!("for {named}"))),
                )
                .await;
            }
        })
        .await
    }
}

fn tls(server_name: &str) -> Tls {
    Tls {
        server_name: server_name.into(),
        insecure: false,
        min_validity: Duration::ZERO,
        ca: None,
        client_certificate: None,
    }
}

/// The reason, or `pass` with the warnings.
async fn outcome(client: &Client, server: &Server, tls: Tls) -> String {
    let mut check = get(server.address);
    check.body = Some(format!("for {}", tls.server_name));
    check.tls = Some(tls);
    let seen = ask_with(client, Check::Http(check), LONG).await;
    if seen.outcome == Outcome::Pass {
        seen.warnings
            .values()
            .fold("pass".into(), |all, text| format!("{all}: {text}"))
    } else {
        seen.reason
    }
}

#[tokio::test]
async fn certificates_must_be_trusted_match_the_name_and_not_have_expired() {
    let ours = Authority::new("ours");
    let client = client(ours.roots());
    let now = OffsetDateTime::now_utc();
    let good = ours.server(now + 30 * DAY).await;
    assert_eq!(
        outcome(&client, &good, tls("app.example.com")).await,
        "pass"
    );

    let seen = outcome(&client, &good, tls("other.example.com")).await;
    assert!(
        seen.starts_with("TLS: invalid peer certificate: certificate not valid for name"),
        "{seen}"
    );
    let mut wanted = tls("app.example.com");
    wanted.min_validity = 29 * DAY;
    assert_eq!(outcome(&client, &good, wanted.clone()).await, "pass");
    wanted.min_validity = 45 * DAY;
    assert_eq!(
        outcome(&client, &good, wanted.clone()).await,
        "pass: the certificate expires in 29 days, at least 45 days wanted"
    );
    wanted.insecure = true;
    assert_eq!(
        outcome(&client, &good, wanted).await,
        "pass: the certificate expires in 29 days, at least 45 days wanted"
    );

    let expired = ours.server(now - 3 * DAY).await;
    let seen = outcome(&client, &expired, tls("app.example.com")).await;
    assert!(
        seen.starts_with("TLS: invalid peer certificate: certificate expired"),
        "{seen}"
    );
    let insecure = |name| Tls {
        insecure: true,
        ..tls(name)
    };
    assert_eq!(
        outcome(&client, &expired, insecure("app.example.com")).await,
        "the certificate expired 3 days ago"
    );

    let theirs = Authority::new("theirs").server(now + 30 * DAY).await;
    let seen = outcome(&client, &theirs, tls("app.example.com")).await;
    assert!(
        seen.starts_with("TLS: invalid peer certificate: UnknownIssuer") && seen.ends_with("`ca`"),
        "{seen}"
    );
    assert_eq!(
        outcome(&client, &theirs, insecure("another.example.com")).await,
        "pass"
    );
}

#[tokio::test]
async fn a_server_without_tls_fails() {
    let client = client(RootCertStore::empty());
    let plain =
        crate::common::servers::http(Behaviour::Reply(b"HTTP/1.1 400 Bad\r\n\r\n".to_vec())).await;
    let mut check = get(plain.address);
    check.tls = Some(tls("app.example.com"));
    let seen = ask_with(&client, Check::Http(check), Duration::from_millis(500)).await;
    assert_eq!(seen.outcome, Outcome::Fail);
    let words = [
        "TLS: ",
        "no whole answer within 500ms (in the TLS handshake)",
    ];
    assert!(
        words.iter().any(|words| seen.reason.starts_with(words)),
        "{}",
        seen.reason
    );
}

#[tokio::test]
async fn grpc_health_over_tls() {
    let ours = Authority::new("ours");
    let (certificate, key) = ours.issue(OffsetDateTime::now_utc() + 30 * DAY);
    let identity = tonic::transport::Identity::from_pem(certificate.pem(), key.serialize_pem());
    let config = tonic::transport::ServerTlsConfig::new().identity(identity);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (_reporter, service) = tonic_health::server::health_reporter();
    let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
    let mut server = tonic::transport::Server::builder()
        .tls_config(config)
        .unwrap();
    let server = tokio::spawn(server.add_service(service).serve_with_incoming(incoming));
    let client = client(ours.roots());
    let ask = async |tls: Tls| {
        let check = GrpcCheck {
            target: target(address),
            tls: Some(tls),
            service: String::new(),
            access: quorate::rules::Access::default(),
        };
        let seen = ask_with(&client, Check::Grpc(check), LONG).await;
        if seen.outcome == Outcome::Pass {
            "pass".to_owned()
        } else {
            seen.reason
        }
    };
    assert_eq!(ask(tls("app.example.com")).await, "pass");
    let seen = ask(tls("other.example.com")).await;
    assert!(
        seen.starts_with("TLS: invalid peer certificate: certificate not valid for name"),
        "{seen}"
    );
    server.abort();
}
