//! Protected endpoints: nginx with a real chain of certificates, behind a real proxy.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use quorate::config;
use quorate::probe::Client;
use rustls::RootCertStore;
use tempfile::TempDir;

use super::{client, expect_results};
use crate::common::cluster::write_secret;
use crate::common::daemon::Daemon;
use crate::common::nginx::{nginx, tinyproxy, write_chain};
use crate::common::ports::free_port;

const LOCATIONS: &str = r#"
    default_type application/json;
    location = /ok { return 200 '{}'; }
    location = /token { if ($http_authorization != "Bearer hunter2") { return 401; } return 200 '{}'; }
    location = /moved { return 302 /token; }
    location = /see-other { return 303 /echo; }
    location = /temporary { return 307 /echo; }
    location = /cached { add_header Age 12; return 200 '{}'; }
    location = /passed { add_header Age 0; return 200 '{}'; }
    location = /packed { gzip_static always; gunzip off; root .; }
    location = /echo { return 200 '{"method":"$request_method","type":"$content_type","tenant":"$http_x_tenant",
        "agent":"$http_user_agent","protocol":"$server_protocol","host":"$host","via":"$http_via"}'; }
"#;

struct Site {
    dir: TempDir,
    /// Plain, TLS, TLS with client certificates, HTTP/2 without TLS, an expired certificate, and one that signed itself.
    ports: [u16; 6],
    _nginx: Daemon,
}

impl Site {
    fn start() -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        write_chain(
            dir.path(),
            &[("server", 6), ("expired", -2), ("prober", 90), ("old", 3)],
        );
        let own = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout own.key -out own.crt -subj /CN=own \
                   -addext subjectAltName=DNS:app.example.com";
        run(dir.path(), "openssl", own);
        std::fs::write(dir.path().join("packed"), "\u{feff}{\"status\":\"UP\"}").unwrap();
        run(dir.path(), "gzip", "packed");

        let ports = [(); 6].map(|()| free_port());
        let [plain, tls, mutual, h2c, expired, own] = ports;
        let secure = |name: &str| {
            format!(
                "ssl_protocols TLSv1.2 TLSv1.3; ssl_certificate {name}.crt; ssl_certificate_key {name}.key;"
            )
        };
        let verify = "ssl_verify_client on; ssl_verify_depth 2; ssl_client_certificate root.crt;";
        let servers = [
            format!(
                "{plain}; location = /body {{ proxy_set_header X-Tenant $request_body; proxy_pass http://127.0.0.1:{plain}/echo; }}"
            ),
            format!("{tls} ssl http2; {}", secure("server")),
            format!("{mutual} ssl; {} {verify}", secure("server")),
            format!("{h2c} http2;"),
            format!("{expired} ssl; {}", secure("expired")),
            format!("{own} ssl; {}", secure("own")),
        ];
        let http = servers.map(|it| format!("server {{ listen 127.0.0.1:{it} {LOCATIONS} }}\n"));
        let nginx = nginx(dir.path(), &http.concat(), own)?;
        Some(Self {
            dir,
            ports,
            _nginx: nginx,
        })
    }

    /// A client whose node file has these tables, in which `DIR` stands for the site's directory.
    fn client(&self, tables: &str) -> Arc<Client> {
        write_secret(&self.dir.path().join("token"), "Bearer hunter2\n");
        write_secret(&self.dir.path().join("password"), "hunter2\n");
        let file = format!(
            "[node]\ncluster = 'c'\nid = 1\nsite = 'a'\ndata = '/data'\nlisten = '127.0.0.1:7700'\n\
             [tls]\nca = '/ca'\ncertificate = '/crt'\nkey = '/key'\n\
             [probes.ca.ours]\nfile = 'DIR/root.crt'\n[probes.ca.own]\nfile = 'DIR/own.crt'\n{tables}"
        );
        let file = file.replace("DIR", self.dir.path().to_str().unwrap());
        let (config, _) =
            config::parse(&file, &|_| None).unwrap_or_else(|problems| panic!("{problems}"));
        assert!(!format!("{config:?}").contains("hunter2"));
        let client = client(RootCertStore::empty());
        client.set_access(config.probe_access);
        client
    }
}

fn run(dir: &Path, program: &str, arguments: &str) {
    let output = Command::new(program)
        .args(arguments.split_whitespace())
        .current_dir(dir)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn http(port: u16, path: &str, more: &str) -> String {
    format!("http = 'http://127.0.0.1:{port}{path}'\n{more}")
}

fn https(port: u16, path: &str, more: &str) -> String {
    format!("http = 'https://127.0.0.1:{port}{path}'\nhost = 'app.example.com'\n{more}")
}

#[tokio::test]
async fn a_probe_sends_headers_and_a_body_and_speaks_http2() {
    let Some(site) = Site::start() else { return };
    let [plain, tls, _, h2c, _, own] = site.ports;
    let is_http2 = "http2 = true\njson = { '/protocol' = 'HTTP/2.0', '/host' = 'app.example.com' }";
    let cases = [
        (
            http(
                plain,
                "/echo",
                "request_headers = { X-Tenant = 'a', User-Agent = 'b' }\njson = { '/tenant' = 'a', '/agent' = 'b' }",
            ),
            "pass",
        ),
        (
            http(
                plain,
                "/body",
                "request_body = 'q=1'\njson = { '/method' = 'POST', '/tenant' = 'q=1' }",
            ),
            "pass",
        ),
        (
            http(
                plain,
                "/echo",
                "request_body = '{}'\njson = { '/type' = 'application/json' }",
            ),
            "pass",
        ),
        (
            http(
                plain,
                "/see-other",
                "method = 'POST'\nredirects = 1\njson = { '/method' = 'GET' }",
            ),
            "pass",
        ),
        (
            http(
                plain,
                "/temporary",
                "method = 'POST'\nredirects = 1\njson = { '/method' = 'POST' }",
            ),
            "pass",
        ),
        (
            http(
                h2c,
                "/echo",
                &format!("host = 'app.example.com'\n{is_http2}"),
            ),
            "pass",
        ),
        (
            https(tls, "/echo", &format!("ca = 'ours'\n{is_http2}")),
            "pass",
        ),
        (
            http(h2c, "/ok", ""),
            "not HTTP: the server speaks only HTTP/2",
        ),
        (http(plain, "/ok", "http2 = true"), "no answer in HTTP/2"),
        (
            https(own, "/ok", "ca = 'own'\nhttp2 = true"),
            "TLS: received fatal alert: NoApplicationProtocol: see `http2`",
        ),
        (
            http(plain, "/packed", "json = { '/status' = 'UP' }"),
            "pass",
        ),
        (
            http(plain, "/cached", ""),
            "pass: the answer comes from a cache",
        ),
        (http(plain, "/passed", ""), "pass"),
    ];
    expect_results(&site.client(""), &cases).await;
}

#[tokio::test]
async fn a_private_authority_and_a_client_certificate_are_named() {
    let Some(site) = Site::start() else { return };
    let [_, tls, mutual, _, expired, own] = site.ports;
    let certificate = |name: &str| {
        format!(
            "[probes.client_certificate.{name}]\ncertificate = 'DIR/{name}.crt'\nkey = 'DIR/{name}.key'\n\
             ca = 'ours'\nfor = ['https://app.example.com:{mutual}']\n"
        )
    };
    let showing = |port, name: &str| {
        https(
            port,
            "/ok",
            &format!("ca = 'ours'\nclient_certificate = '{name}'"),
        )
    };
    let cases = [
        (
            https(tls, "/ok", ""),
            "TLS: invalid peer certificate: UnknownIssuer",
        ),
        (https(tls, "/ok", "ca = 'ours'"), "pass"),
        (
            https(tls, "/ok", "ca = 'own'"),
            "TLS: invalid peer certificate: UnknownIssuer",
        ),
        (
            https(tls, "/ok", "ca = 'theirs'"),
            "unknown: node.toml has no [probes.ca.theirs]",
        ),
        (https(own, "/ok", "ca = 'own'"), "pass"),
        (
            https(own, "/ok", "ca = 'own'\nsni = 'other.example.com'"),
            "TLS: invalid peer certificate",
        ),
        (
            https(tls, "/ok", "ca = 'ours'\nmin_cert_validity = '7d'"),
            "pass: the certificate expires in 6 days, at least 7 days wanted",
        ),
        (
            https(expired, "/ok", "ca = 'ours'"),
            "TLS: invalid peer certificate: certificate expired",
        ),
        (https(mutual, "/ok", "ca = 'ours'"), "status 400"),
        (showing(mutual, "prober"), "pass"),
        (
            showing(mutual, "old"),
            "pass: a node's client certificate `old` expires in 3 days",
        ),
        (
            showing(mutual, "expired"),
            "unknown: this node's client certificate `expired` has expired",
        ),
        (
            showing(tls, "prober"),
            "unknown: [probes.client_certificate.prober] in node.toml is not for this probe",
        ),
    ];
    let client = site.client(&["prober", "old", "expired"].map(certificate).concat());
    expect_results(&client, &cases).await;
}

#[tokio::test]
async fn a_secret_goes_only_where_the_node_file_says() {
    let Some(site) = Site::start() else { return };
    let [plain, tls, _, h2c, _, own] = site.ports;
    let client = site.client(&format!(
        "[probes.secret.token]\nvalue_file = 'DIR/token'\nca = 'ours'\n\
         for = ['http://127.0.0.1:{plain}', 'https://app.example.com:{tls}/token', 'https://app.example.com:{own}']"
    ));
    let refused = "unknown: [probes.secret.token] in node.toml is not for this probe";
    let cases = [
        (http(plain, "/token", ""), "status 401"),
        (http(plain, "/token", "secrets = ['token']"), "pass"),
        (
            https(tls, "/token", "secrets = ['token']\nca = 'ours'"),
            "pass",
        ),
        (
            https(
                tls,
                "/token",
                "secrets = ['token']\nca = 'ours'\nhttp2 = true",
            ),
            "pass",
        ),
        (
            http(plain, "/moved", "secrets = ['token']\nredirects = 1"),
            "status 401, expected 200, after a redirect",
        ),
        (
            http(plain, "/token", "secrets = ['other']"),
            "unknown: node.toml has no [probes.secret.other]",
        ),
        (
            http(h2c, "/token", "secrets = ['token']\nhttp2 = true"),
            refused,
        ),
        (
            format!("http = 'http://127.0.0.2:{plain}/token'\nsecrets = ['token']"),
            refused,
        ),
        (
            https(tls, "/echo", "secrets = ['token']\nca = 'ours'"),
            refused,
        ),
        (
            https(own, "/token", "secrets = ['token']\nca = 'own'"),
            refused,
        ),
    ];
    expect_results(&client, &cases).await;
}

#[tokio::test]
async fn a_proxy_that_fails_is_the_nodes_trouble_and_an_endpoint_behind_it_is_not() {
    let Some(site) = Site::start() else { return };
    let (port, vacant) = (free_port(), free_port());
    let Some(_proxy) = tinyproxy(site.dir.path(), port) else {
        return;
    };
    let [plain, tls, ..] = site.ports;
    let client = site.client(&format!(
        "[probes.proxy.egress]\nurl = 'http://127.0.0.1:{port}'\nuser = 'probe'\npassword_file = 'DIR/password'\nresolves = ['localhost']\n\
         [probes.proxy.locked]\nurl = 'http://127.0.0.1:{port}'\n[probes.proxy.dead]\nurl = 'http://127.0.0.1:{vacant}'\n\
         [probes.secret.token]\nvalue_file = 'DIR/token'\nca = 'ours'\nfor = ['http://127.0.0.1:{plain}', 'https://app.example.com:{tls}']"
    ));
    let cases = [
        (
            http(plain, "/echo", "proxy = 'egress'\nbody = 'tinyproxy'"),
            "pass",
        ),
        (
            http(
                plain,
                "/echo",
                "proxy = 'egress'\nhost = 'app.example.com'\njson = { '/host' = 'app.example.com' }",
            ),
            "pass",
        ),
        (
            https(
                tls,
                "/token",
                "proxy = 'egress'\nca = 'ours'\nsecrets = ['token']",
            ),
            "pass",
        ),
        (
            format!("http = 'https://localhost:{tls}/ok'\nproxy = 'egress'\nca = 'ours'"),
            "pass",
        ),
        (
            http(plain, "/token", "proxy = 'egress'\nsecrets = ['token']"),
            "unknown: [probes.secret.token]",
        ),
        (
            https(vacant, "/ok", "proxy = 'egress'"),
            "the proxy cannot reach it: status 500",
        ),
        (http(vacant, "/ok", "proxy = 'egress'"), "status 500"),
        (
            https(tls, "/ok", "proxy = 'locked'"),
            "unknown: the proxy `locked`: it refuses this node with status 407",
        ),
        (
            http(plain, "/ok", "proxy = 'locked'"),
            "unknown: the proxy `locked`: it refuses this node with status 407",
        ),
        (
            http(plain, "/ok", "proxy = 'dead'"),
            "unknown: the proxy `dead`: cannot connect",
        ),
        (
            "http = 'http://10.0.0.1/'\nproxy = 'dead'".to_owned(),
            "unknown: probes may not reach 10.0.0.1",
        ),
    ];
    expect_results(&client, &cases).await;
}
