//! Answers that no good server sends and that curl or browsers accept, and the real cause where a body cannot be read.

use std::io::Read;
use std::sync::Arc;

use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};
use quorate::probe::probe_once;
use rustls::pki_types::PrivateKeyDer;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use super::{client, expect_results, parse};
use crate::common::servers::{Behaviour, http, serve};

const UP: &[u8] = br#"{"status":"UP"}"#;
const IS_UP: &str = "json = { '/status' = 'UP' }";

/// Each case is a whole answer, the lines that check it, and the result.
async fn expect(cases: Vec<(Vec<u8>, &str, &str)>) {
    let (mut servers, mut probes) = (vec![], vec![]);
    for (i, (answer, lines, wanted)) in cases.into_iter().enumerate() {
        let server = http(Behaviour::Reply(answer)).await;
        probes.push((
            format!("http = 'http://{}/case-{i}'\n{lines}", server.address),
            wanted,
        ));
        servers.push(server);
    }
    expect_results(&client(RootCertStore::empty()), &probes).await;
}

fn encoded(encoding: &str, body: &[u8]) -> Vec<u8> {
    [
        format!("HTTP/1.1 200 OK\r\nContent-Encoding: {encoding}\r\n\r\n").as_bytes(),
        body,
    ]
    .concat()
}

fn plain(body: impl AsRef<[u8]>) -> Vec<u8> {
    encoded("identity", body.as_ref())
}

fn all(mut encoder: impl Read) -> Vec<u8> {
    let mut bytes = vec![];
    encoder.read_to_end(&mut bytes).unwrap();
    bytes
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    all(GzEncoder::new(bytes, Compression::best()))
}

#[tokio::test]
async fn irregular_heads_pass() {
    let cookies = "Set-Cookie: a=b\r\n".repeat(300);
    let heads = [
        "HTTP/1.1 200 OK\r\nServer : old\r\n",
        "HTTP/1.1 200 OK\r\nX-Long: one\r\n two\r\n",
        "HTTP/1.1 200 OK\r\nX Cache: none\r\nno colon\r\n: no name\r\n",
        "HTTP/1.1 200 OK\r\nX-Firewall: a\x01b\r\nX-City: Z\u{fc}rich\r\n",
        "HTTP/1.1 200\nServer: old\n",
        "http/1.0   200 OK\r\n",
        "HTTP/1.1 100 Continue\r\n\r\n\r\nHTTP/2  200\tOK\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: +15;\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nContent-Length: 15\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 15\r\nContent-Length: 15\r\n",
        &format!("HTTP/1.1 200 OK\r\n{cookies}"),
    ];
    let mut answers = heads
        .map(|head| [head.as_bytes(), b"\r\n", UP].concat())
        .to_vec();
    answers.push(
        [
            b"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nf\r\n",
            UP,
            b"\r\n0\r\n\r\n",
        ]
        .concat(),
    );
    answers.push(
        [
            b"HTTP/1.1 200 OK\nTransfer-Encoding: Chunked\n\n0F ;a=b\n",
            UP,
            b"\n0\n",
        ]
        .concat(),
    );
    expect(
        answers
            .into_iter()
            .map(|answer| (answer, IS_UP, "pass"))
            .collect(),
    )
    .await;
}

#[tokio::test]
async fn bodies_are_unpacked_and_decoded() {
    let utf16 = "\u{feff}{\"status\":\"UP\"}"
        .encode_utf16()
        .flat_map(u16::to_le_bytes);
    let answers = [
        plain([b"\xef\xbb\xbf", UP].concat()),
        plain(utf16.collect::<Vec<_>>()),
        plain(b"{\"city\":\"Z\xfcrich\",\"status\":\"UP\"}"),
        encoded("gzip", &gzip(UP)),
        encoded(
            "X-GZIP",
            &[gzip(&UP[..5]), gzip(&UP[5..]), b"\n".to_vec()].concat(),
        ),
        encoded("gzip", UP),
        plain(r#"{"cut":"\ud83d\ude00\\ud83d\ud83d","status":"UP"}"#),
        encoded("deflate", &all(ZlibEncoder::new(UP, Compression::best()))),
        encoded(
            "deflate",
            &all(DeflateEncoder::new(UP, Compression::best())),
        ),
    ];
    let lines = format!("{IS_UP}\nbody = '\"UP\"'");
    expect(
        answers
            .into_iter()
            .map(|answer| (answer, lines.as_str(), "pass"))
            .collect(),
    )
    .await;
}

#[tokio::test]
async fn a_body_that_cannot_be_read_names_the_cause_and_fails_only_if_it_is_needed() {
    let bomb = gzip(&vec![b' '; 4 << 20]);
    let cases = [
        (
            encoded("gzip", &bomb),
            "the body is longer than 64 KiB when unpacked",
        ),
        (
            encoded("gzip", &gzip(UP)[..20]),
            "the body's gzip data is damaged",
        ),
        (
            encoded("br", b"\x0b\x07\x80"),
            "the body is compressed with br",
        ),
        (plain(gzip(UP)), "the body is not JSON: it is gzip"),
        (
            plain("[".repeat(200) + &"]".repeat(200)),
            "the JSON is nested deeper than 127 levels",
        ),
        (
            plain("[".repeat(127) + &"]".repeat(127)),
            "JSON: there is no value at /status",
        ),
        (plain(""), "the body is not JSON: it is empty"),
        (plain("\n<html>"), "the body is not JSON: it is HTML"),
        (plain(&UP[..9]), "the body is not JSON: it ends early"),
        (
            plain("{'status': 1}"),
            "the body is not JSON: see line 1, column 2",
        ),
    ];
    let needed = cases
        .iter()
        .map(|(answer, cause)| (answer.clone(), IS_UP, *cause));
    expect(
        needed
            .chain(cases.iter().map(|(answer, _)| (answer.clone(), "", "pass")))
            .collect(),
    )
    .await;
}

#[tokio::test]
async fn a_number_has_limits_also_as_prometheus_writes_it() {
    let limits = "json = { '/value/1' = { min = 0, max = 0.05 } }";
    let cases = [
        ("0.05", "pass"),
        ("\"1e-3\"", "pass"),
        ("\"0.25\"", "JSON: /value/1 is 0.25, 0 to 0.05 allowed"),
        ("-1", "JSON: /value/1 is -1, 0 to 0.05 allowed"),
        ("\"+Inf\"", "JSON: /value/1 is inf"),
        ("\"NaN\"", "JSON: /value/1 is not a number"),
        ("null", "JSON: /value/1 is not a number"),
    ];
    expect(
        cases
            .map(|(value, wanted)| (plain(format!("{{\"value\":[1,{value}]}}")), limits, wanted))
            .to_vec(),
    )
    .await;
}

#[tokio::test]
async fn tls_may_end_without_close_notify_but_not_within_a_body() {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![own.cert.der().clone()],
                PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into()),
            );
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let server = serve(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let mut stream = acceptor.accept(stream).await.unwrap();
            let mut request = [0; 1024];
            let read = stream.read(&mut request).await.unwrap();
            let length = if request[..read].starts_with(b"GET /short") {
                "Content-Length: 99\r\n"
            } else {
                ""
            };
            let head = format!("HTTP/1.1 200 OK\r\n{length}\r\n");
            stream
                .write_all(&[head.as_bytes(), UP].concat())
                .await
                .unwrap();
            stream.flush().await.unwrap();
        }
    })
    .await;
    let probe = |path| {
        format!(
            "http = 'https://{}/{path}'\ninsecure = true\n{IS_UP}",
            server.address
        )
    };
    let cases = [
        (probe("whole"), "pass"),
        (probe("short"), "the connection broke"),
    ];
    expect_results(&client(RootCertStore::empty()), &cases).await;
}

#[tokio::test]
async fn a_server_may_answer_before_the_request_and_slowly() {
    let server = serve(|mut stream| async move {
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n")
            .await
            .unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        stream.write_all(b"x").await.unwrap();
        let _ = stream.read_to_end(&mut vec![]).await;
    })
    .await;
    let probe = |limit| {
        format!(
            "http = 'http://{}/'\nmax_latency = '{limit}'",
            server.address
        )
    };
    let cases = [(probe("9s"), "pass"), (probe("40ms"), "slow")];
    expect_results(&client(RootCertStore::empty()), &cases).await;
}

#[tokio::test]
async fn a_reason_names_the_probe_and_the_address() {
    let server = http(Behaviour::Reply(
        b"HTTP/1.1 502 Bad Gateway\r\n\r\n".to_vec(),
    ))
    .await;
    let port = server.address.port();
    let probe = parse(&format!(
        "http = 'http://localhost:{port}/health?deep'\nfamily = 'ipv4'"
    ));
    let seen = probe_once(&client(RootCertStore::empty()), &probe, &[])
        .await
        .unwrap();
    assert_eq!(
        seen.naming(&probe.check).reason,
        format!("status 502, expected 200 (http://localhost:{port}/health at 127.0.0.1)")
    );
}
