//! Caddy before the nodes, as the guide sets it up. It listens on loopback only, and has a certificate of the test.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::cluster::{Node, ZONE};
use crate::common::daemon::{Daemon, http_status};

const GUIDE: &str = include_str!("../../../deploy/guide/phone.md");
const OPTIONS: &str =
    "{\nadmin off\nauto_https off\nocsp_stapling off\ndefault_bind 127.0.0.1\n}\n";

/// Serves the page of each node at `https://SITE.example.test:PORT`.
pub fn start(nodes: &[Node], port: u16, directory: &Path) -> Daemon {
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout page.key -out page.crt".split(' '));
    openssl.args([
        "-subj",
        "/CN=page",
        "-addext",
        &format!("subjectAltName=DNS:*.{ZONE}"),
    ]);
    let made = openssl.current_dir(directory).output().unwrap();
    assert!(made.status.success(), "{made:?}");

    let (_, block) = GUIDE.split_once("```caddyfile\n").expect("a Caddyfile");
    let (block, _) = block.split_once("```").unwrap();
    let site = |node: &Node| {
        let own = format!("{}.{ZONE}:{port} {{\ntls page.crt page.key", node.site);
        let block = replace(block, "paris.example.com {", &own);
        replace(&block, "127.0.0.1:7701", &node.http.to_string())
    };
    let sites: String = nodes.iter().map(site).collect();
    fs::write(directory.join("Caddyfile"), format!("{OPTIONS}{sites}")).unwrap();

    let mut command = Command::new("caddy");
    command.arg("run").current_dir(directory);
    command.envs(["HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"].map(|name| (name, directory)));
    let mut caddy = Daemon::spawn(&mut command, &directory.join("caddy.log"));
    // That is its answer to a request without TLS.
    caddy.await_answer(|| http_status(([127, 0, 0, 1], port).into(), "GET /") == Some(400));
    caddy
}

/// Caddy must never start with an address of the guide.
fn replace(block: &str, from: &str, to: &str) -> String {
    assert!(block.contains(from), "the guide lacks `{from}`");
    block.replace(from, to)
}
