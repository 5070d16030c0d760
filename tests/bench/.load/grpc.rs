//! Unary gRPC calls over mutual TLS. The harness encodes the requests, and answers are not decoded.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use h2::client::SendRequest;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

#[derive(Clone)]
pub struct Call {
    uri: http::Uri,
    body: Bytes,
}

impl Call {
    /// The file has a line with the method's URL, and then the request.
    pub fn read(file: &Path) -> Self {
        let bytes = fs::read(file).expect("a call");
        let end = bytes
            .iter()
            .position(|byte| *byte == b'\n')
            .expect("a line");
        let message = &bytes[end + 1..];
        let length = u32::try_from(message.len()).expect("a small request");
        Self {
            uri: bytes[..end].try_into().expect("a URL"),
            body: [&[0][..], &length.to_be_bytes(), message].concat().into(),
        }
    }

    pub fn host(&self) -> &str {
        self.uri.host().expect("a host")
    }
}

#[derive(Clone)]
pub struct Connection(SendRequest<Bytes>);

impl Connection {
    /// `dir` has the files `ca`, `certificate` and `key`.
    pub async fn open(address: &str, name: &str, dir: &Path) -> Self {
        let certificate =
            |file| CertificateDer::from_pem_file(dir.join(file)).expect("a certificate");
        let key = PrivateKeyDer::from_pem_file(dir.join("key")).expect("a key");
        let mut roots = RootCertStore::empty();
        roots.add(certificate("ca")).expect("a CA");
        let mut config = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![certificate("certificate")], key)
            .expect("the certificate's key");
        config.alpn_protocols = vec![b"h2".to_vec()];

        let stream = TcpStream::connect(address).await.expect("to connect");
        stream.set_nodelay(true).expect("an open socket");
        let name = name.to_owned().try_into().expect("a name");
        let stream = TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await
            .expect("TLS");
        let (sender, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
        tokio::spawn(connection);
        Self(sender)
    }

    /// `None` unless the server answers with OK.
    pub async fn ask(self, call: Call) -> Option<()> {
        let request = http::Request::post(call.uri)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())
            .expect("a request");
        let mut sender = self.0.ready().await.ok()?;
        let (response, mut stream) = sender.send_request(request, false).ok()?;
        stream.send_data(call.body, true).ok()?;
        let mut body = response.await.ok()?.into_body();
        while let Some(data) = body.data().await {
            body.flow_control()
                .release_capacity(data.ok()?.len())
                .ok()?;
        }
        (body.trailers().await.ok()??.get("grpc-status")? == "0").then_some(())
    }
}
