//! The channel `email`, with the settings of its guide.

use std::fs;

use quorate::config;
use quorate::notify::{Channel, Encryption, MailServer, Message, SendError};
use quorate::rules::Priority;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

use super::alerts::{LINK, alert};
use super::mail_servers::{Heard, Mailpit, PASSWORD, fake, settings};
use super::recipes::certify;
use super::{NODE, channels, message};
use crate::common::cluster::{Cluster, Place, SOON, until, write_secret};

const OPS: &str = "RCPT TO:<ops@example.com>";
const ADA: &str = "RCPT TO:<ada@example.com>";
const FIRST: &str = "Message-ID: <quorate.first@example.com>";
const SECOND: &str = "Message-ID: <quorate.second@example.com>";

async fn send(settings: &str, message: Message) -> Result<(), SendError> {
    let channel = channels(settings, "").remove(0);
    assert!(!format!("{channel:?}").contains(PASSWORD));
    channel.send(&"prod".parse().unwrap(), &[message]).await
}

async fn why_unavailable(settings: &str) -> String {
    match send(settings, message(false)).await {
        Err(SendError::Unavailable(why)) => why,
        other => panic!("{other:?}"),
    }
}

#[test]
#[ignore = "tier: changed"]
fn a_node_sends_a_thread_once_it_has_reloaded_the_right_password() {
    let Some(server) = Mailpit::start("starttls") else {
        return;
    };
    let password = server.dir.path().join("smtp-password");
    write_secret(&password, "wrong-horse-7");
    let cluster = Cluster::single(Place::local(&server.settings));
    let tested = cluster.ctl(&["notify", "test"]);
    let said = tested.json.to_string();
    assert!(
        tested.exit == 3 && said.contains("logging in: it answered 535"),
        "{said}"
    );

    cluster.ctl(&["freeze", "--reason", "a move"]).ok();
    write_secret(&password, PASSWORD);
    cluster.nodes[0].reload();
    let beginning = server.wait_for("are stopped by e2e");
    assert!(beginning["Text"].as_str().unwrap().contains("a move"));
    cluster.ctl(&["unfreeze"]).ok();
    let end = server.wait_for("allowed again");
    assert_ne!(end["MessageID"], beginning["MessageID"]);
    let parent = format!("<{}>", beginning["MessageID"].as_str().unwrap());
    assert_eq!(end["Headers"]["In-Reply-To"][0], parent);
    assert_eq!(end["Headers"]["References"][0], parent);

    cluster.ctl(&["notify", "test"]).ok();
    server.wait_for("A test message from node 1");
    let printed = said + &cluster.nodes[0].log();
    assert!(!printed.contains("horse"), "{printed}");
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_mail_has_the_whole_notice_and_text_stays_text() {
    let Some(server) = Mailpit::start("tls") else {
        return;
    };
    let settings = format!("{}tls = 'implicit'\n", server.settings);
    send(&settings, alert(Priority::Act)).await.unwrap();
    let mail = server.wait_for("west");
    assert_eq!(
        mail["Subject"],
        "[prod] ⚠ Region west is down: app is moving to east"
    );
    assert_eq!(mail["Headers"]["Importance"][0], "high");
    assert_eq!(mail["MessageID"], "quorate.prod-0-7@example.com");
    assert_eq!(mail["Username"], "quorate@example.com");
    assert_eq!(mail["To"][0]["Address"], "ops@example.com");
    assert_eq!(
        mail["To"][1],
        json!({ "Name": "Ada", "Address": "ada@example.com" })
    );
    assert_eq!(
        mail["Text"].as_str().unwrap().trim_end(),
        format!(
            "Users of app get errors.\r\nNothing to do now.\r\n{LINK}\r\n\r\nDetails: app: region west is down\r\n\r\n\
             Cluster: prod\r\nService: app\r\nTopic:   region-down\r\nNoticed: 1970-01-01 00:00:00 UTC"
        )
    );

    let text = format!(
        "odd\r\nBcc: eve@example.com\r\n.\r\n =?utf-8?q?=0A?= <b>{}",
        "é".repeat(3_000)
    );
    let odd = Message {
        text: text.clone(),
        key: "a>\r\nBcc: eve".into(),
        ..message(false)
    };
    send(&settings, odd).await.unwrap();
    let mail = server.wait_for("odd");
    let subject = mail["Subject"].as_str().unwrap();
    assert!(
        subject.chars().count() <= 80 && subject.contains("?q?=0A?= <b>é"),
        "{subject}"
    );
    assert!(
        mail["Headers"]["Bcc"].is_null() && mail["HTML"] == "",
        "{mail}"
    );
    assert!(
        mail["Text"]
            .as_str()
            .unwrap()
            .contains(&text.replace(['\r', '\n'], "\u{fffd}"))
    );
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn a_refused_recipient_fails_the_test_and_the_others_get_notices() {
    let Some(server) = Mailpit::start("starttls") else {
        return;
    };
    let settings = server
        .settings
        .replace("ops@example.com", "ops@example.org");
    send(&settings, message(false)).await.unwrap();
    server.wait_for("west");

    let tested = channels(&settings, "")[0]
        .test(&"prod".parse().unwrap(), 1)
        .await;
    let why = tested.unwrap_err().to_string();
    assert!(
        why.contains("sending to ops@example.org: it answered 5"),
        "{why}"
    );
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn an_unverified_server_gets_nothing() {
    let Some(server) = Mailpit::start("starttls") else {
        return;
    };
    for (from, to, expected) in [
        ("\nca =", "\n# ca =", "UnknownIssuer"),
        ("127.0.0.1", "localhost", "not valid for name"),
    ] {
        let why = why_unavailable(&server.settings.replace(from, to)).await;
        assert!(why.contains(expected), "{why}");
    }
    assert_eq!(server.count(), 0);
}

#[tokio::test]
async fn a_server_without_tls_gets_no_password() {
    let dir = tempfile::tempdir().unwrap();
    certify(dir.path(), &["127.0.0.1"]);
    let heard = Heard::default();
    let server = fake(None, ("STARTTLS", 502), heard.clone()).await;
    let why = why_unavailable(&settings(dir.path(), server.address.port())).await;
    assert!(why.contains("STARTTLS is not supported"), "{why}");
    assert_eq!(*heard.lock().unwrap(), ["EHLO example.com"]);
}

#[tokio::test]
async fn only_a_permanent_answer_to_the_mail_refuses_a_notice() {
    let dir = tempfile::tempdir().unwrap();
    let tls = certify(dir.path(), &["127.0.0.1"]);
    for (refusal, is_refused, end) in [
        (
            ("AUTH", 535),
            false,
            "logging in: it answered 535: no: AUTH PLAIN …",
        ),
        (("MAIL", 550), false, "FROM:<quorate@example.com>"),
        (("RCPT", 550), false, "TO:<ada@example.com>"),
        (
            (".", 451),
            false,
            "sending the mail: it answered 451: no: .",
        ),
        ((".", 554), true, "sending the mail: it answered 554: no: ."),
    ] {
        let server = fake(Some(tls.clone()), refusal, Heard::default()).await;
        let settings = settings(dir.path(), server.address.port()) + "tls = 'implicit'";
        let error = send(&settings, message(false)).await.unwrap_err();
        assert_eq!(
            matches!(error, SendError::Refused(_)),
            is_refused,
            "{error}"
        );
        assert!(error.to_string().ends_with(end), "{error}");
    }
}

#[tokio::test]
async fn a_mail_has_the_priority_of_its_alert_and_the_link() {
    let dir = tempfile::tempdir().unwrap();
    let tls = certify(dir.path(), &["127.0.0.1"]);
    for (priority, headers) in [
        (Priority::Act, ["Importance: high", "X-Priority: 1"]),
        (Priority::Good, ["Importance: normal", "X-Priority: 3"]),
        (Priority::Info, ["Importance: low", "X-Priority: 5"]),
    ] {
        let heard = Heard::default();
        let server = fake(Some(tls.clone()), ("VRFY", 502), heard.clone()).await;
        let settings = settings(dir.path(), server.address.port()) + "tls = 'implicit'";
        send(&settings, alert(priority)).await.unwrap();
        let heard = heard.lock().unwrap();
        for wanted in [headers[0], headers[1], LINK] {
            assert!(heard.iter().any(|line| line == wanted), "{heard:#?}");
        }
    }
}

async fn send_first_and_second(channel: &Channel) {
    for key in ["first", "second"] {
        let message = Message {
            key: key.to_owned(),
            ..message(false)
        };
        channel
            .send(&"prod".parse().unwrap(), &[message])
            .await
            .unwrap();
    }
}

/// Waits until the server has heard of so many recipients and mails, and compares them.
#[track_caller]
fn assert_story(heard: &Heard, wanted: &[&str]) {
    let story = until("the server has all mails", SOON * 3, || {
        let mut lines = heard.lock().unwrap().clone();
        lines.retain(|line| line.starts_with("RCPT") || line.starts_with("Message-ID"));
        (lines.len() >= wanted.len()).then_some(lines)
    });
    assert_eq!(story, wanted);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_recipient_that_is_put_off_gets_its_mails_later_and_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let tls = certify(dir.path(), &["127.0.0.1"]);
    let heard = Heard::default();
    let server = fake(Some(tls), (ADA, 451), heard.clone()).await;
    let settings = settings(dir.path(), server.address.port()) + "tls = 'implicit'";
    send_first_and_second(&channels(&settings, "").remove(0)).await;
    assert_story(
        &heard,
        &[OPS, ADA, FIRST, OPS, SECOND, ADA, FIRST, ADA, SECOND],
    );
}

#[test]
fn mails_that_are_put_off_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let tls = certify(dir.path(), &["127.0.0.1"]);
    let spool = dir.path().join("mail");
    let waiting = || fs::read_dir(&spool).unwrap().count();
    // A runtime stands for a process: its tasks end with it.
    let start = |runtime: &Runtime, refusal, heard: &Heard| {
        let _entered = runtime.enter();
        let server = runtime.block_on(fake(Some(tls.clone()), refusal, heard.clone()));
        let settings = settings(dir.path(), server.address.port()) + "tls = 'implicit'";
        let channel = channels(&settings, "").remove(0);
        channel.keep_backlog_in(spool.clone());
        (server, channel)
    };

    let earlier = Builder::new_current_thread().enable_all().build().unwrap();
    let (_server, channel) = start(&earlier, (ADA, 451), &Heard::default());
    earlier.block_on(send_first_and_second(&channel));
    drop(earlier);
    assert_eq!(waiting(), 2);

    // A crash can leave half a file, and a recipient may have left the settings.
    fs::write(spool.join("0"), "ada@exa").unwrap();
    fs::write(spool.join("1"), "eve@example.com\nSubject: old\r\n").unwrap();
    let (later, heard) = (Runtime::new().unwrap(), Heard::default());
    let _running = start(&later, ("VRFY", 502), &heard);
    assert_story(&heard, &[ADA, FIRST, ADA, SECOND]);
    until("no mail is left for the next start", SOON, || {
        (waiting() == 0).then_some(())
    });
}

#[test]
fn the_port_and_the_encryption_are_each_others_default() {
    for (text, tls, expected) in [
        ("mail", None, "port: 587, encryption: Starttls"),
        ("mail:465", None, "port: 465, encryption: Implicit"),
        ("[::1]:25", None, "port: 25, encryption: Starttls"),
        (
            "[::1]",
            Some(Encryption::Implicit),
            "port: 465, encryption: Implicit",
        ),
    ] {
        let server = format!("{:?}", MailServer::new(text, tls));
        assert!(server.contains(expected), "{server}");
    }
}

#[test]
fn mistakes_are_named_without_the_password() {
    let dir = tempfile::tempdir().unwrap();
    certify(dir.path(), &["127.0.0.1"]);
    let right = settings(dir.path(), 1);
    for (from, to, expected) in [
        ("127.0.0.1", "smtp://ada:hunter2@127.0.0.1", "write a host"),
        ("password_file", "password = 'hunter2' #", "does not belong"),
        ("password_file", "#", "`password` is missing"),
        ("user =", "#", "`user` is missing"),
        ("user =", "tls = 'none'\nuser =", "never sent without TLS"),
        ("to =", "to = [] #", "1 to 20 recipients"),
        ("ops@", "bob@example.com, ops@", "write one address"),
        ("Ada <", "Ada\\r\\nBcc: <", "write one address"),
        ("ops@example", "ops@exämple", "ASCII"),
        ("ca.crt", "server.key", "no certificate"),
    ] {
        let text = format!("{NODE}{}", right.replace(from, to));
        let said = config::parse(&text, &|_| None)
            .map(drop)
            .expect_err(to)
            .to_string();
        assert!(
            said.contains(expected) && !said.contains("hunter2"),
            "{said}"
        );
    }
}
