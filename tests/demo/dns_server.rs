//! The demo's DNS server against BIND's own clients.

use std::{io::Write, process::Stdio, time::Duration};

use hickory_proto::op::ResponseCode;
use quorate::demo::dns_server::{DnsServer, HoldAt, Zone};
use tokio::process::Command;

const SECRET: &[u8] = b"an example secret, not for use 1";
const KEY: &str = "hmac-sha256:demo-key:YW4gZXhhbXBsZSBzZWNyZXQsIG5vdCBmb3IgdXNlIDE=";
const WRONG_KEY: &str = "hmac-sha256:demo-key:YW5vdGhlciBzZWNyZXQsIG5vdCBmb3IgdXNlIGhlcmU=";

/// Whether Debian's `bind9-dnsutils` is here; without it the test is skipped, or fails where skipping is forbidden.
fn has_bind_clients() -> bool {
    let is_here = |tool: &str| {
        std::process::Command::new(tool)
            .arg("-V")
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .is_ok()
    };
    if is_here("nsupdate") && is_here("dig") {
        return true;
    }
    crate::common::skip("nsupdate and dig (bind9-dnsutils) are missing");
    false
}

async fn server() -> DnsServer {
    DnsServer::start("example.test", "demo-key", SECRET)
        .await
        .unwrap()
}

fn zone(server: &DnsServer) -> Zone {
    server
        .updates()
        .borrow()
        .last()
        .map(|update| update.zone.clone())
        .unwrap_or_default()
}

/// Runs a script of `nsupdate`, over TCP as Quorate does; gives its success and its messages.
async fn nsupdate(server: &DnsServer, key: Option<&str>, script: &str) -> (bool, String) {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(
        file,
        "server 127.0.0.1 {}\nzone example.test.\n{script}\nsend",
        server.address().port()
    )
    .unwrap();
    let mut command = Command::new("nsupdate");
    command
        .args(["-v", "-t", "5"])
        .args(key.into_iter().flat_map(|key| ["-y", key]));
    let run = command.arg(file.path()).kill_on_drop(true).output();
    let output = tokio::time::timeout(Duration::from_secs(20), run)
        .await
        .expect("nsupdate hangs")
        .unwrap();
    (
        output.status.success(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

async fn dig(server: &DnsServer, arguments: &[&str]) -> String {
    let port = server.address().port().to_string();
    let run = Command::new("dig")
        .args(["@127.0.0.1", "-p", &port])
        .args(arguments)
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(Duration::from_secs(20), run)
        .await
        .expect("dig hangs")
        .unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

const CREATE: &str = "prereq nxrrset app.example.test. A\nprereq nxrrset _quorate.app.example.test. TXT\n\
    update add app.example.test. 5 A 192.0.2.10\n\
    update add _quorate.app.example.test. 5 TXT \"v=1 cluster=demo epoch=1\"";
const SWITCH: &str = "prereq yxrrset app.example.test. A 192.0.2.10\n\
    prereq yxrrset _quorate.app.example.test. TXT \"v=1 cluster=demo epoch=1\"\n\
    update delete app.example.test. A\nupdate add app.example.test. 5 A 192.0.2.20\n\
    update delete _quorate.app.example.test. TXT\n\
    update add _quorate.app.example.test. 5 TXT \"v=1 cluster=demo epoch=2\"";

#[tokio::test]
async fn a_switch_is_one_conditional_update_and_a_stale_one_changes_nothing() {
    if !has_bind_clients() {
        return;
    }
    let server = server().await;
    for script in [CREATE, SWITCH] {
        let (accepted, message) = nsupdate(&server, Some(KEY), script).await;
        assert!(accepted, "{message}");
    }
    for (script, code) in [(SWITCH, "NXRRSET"), (CREATE, "YXRRSET")] {
        let (accepted, message) = nsupdate(&server, Some(KEY), script).await;
        assert!(!accepted && message.contains(code), "{message}");
    }
    for transport in ["+notcp", "+tcp"] {
        assert_eq!(
            dig(&server, &["+short", transport, "app.example.test", "A"]).await,
            "192.0.2.20\n"
        );
    }
    let fence = dig(&server, &["+short", "_quorate.app.example.test", "TXT"]).await;
    assert_eq!(fence, "\"v=1 cluster=demo epoch=2\"\n");
    let outcomes: Vec<_> = server
        .updates()
        .borrow()
        .iter()
        .map(|update| update.outcome)
        .collect();
    let expected = [
        ResponseCode::NoError,
        ResponseCode::NoError,
        ResponseCode::NXRRSet,
        ResponseCode::YXRRSet,
    ];
    assert_eq!(outcomes, expected);
}

#[tokio::test]
async fn only_the_right_key_may_update() {
    if !has_bind_clients() {
        return;
    }
    let server = server().await;
    for (key, code) in [(None, "REFUSED"), (Some(WRONG_KEY), "BADSIG")] {
        let (accepted, message) = nsupdate(&server, key, CREATE).await;
        assert!(!accepted && message.contains(code), "{message}");
    }
    assert_eq!(zone(&server), Zone::default(), "nothing was written");
    let answer = dig(&server, &["-y", KEY, "example.test", "SOA"]).await;
    assert!(
        answer.contains("NOERROR") && answer.contains("TSIG") && !answer.contains("verify failure"),
        "{answer}"
    );
}

#[tokio::test]
async fn a_held_update_waits_before_or_after_it_is_applied() {
    if !has_bind_clients() {
        return;
    }
    let server = server().await;
    for (at, script, is_applied) in [
        (HoldAt::BeforeApply, CREATE, false),
        (HoldAt::BeforeAnswer, SWITCH, true),
    ] {
        let mut hold = server.hold_next(at);
        let before = zone(&server);
        let release = async {
            hold.arrived().await;
            assert_eq!(zone(&server) != before, is_applied, "{at:?}");
            assert!(
                !dig(&server, &["example.test", "SOA"]).await.is_empty(),
                "others are served meanwhile"
            );
            drop(hold);
        };
        let ((accepted, message), ()) = tokio::join!(nsupdate(&server, Some(KEY), script), release);
        assert!(accepted, "{message}");
        assert_ne!(zone(&server), before);
    }
}
