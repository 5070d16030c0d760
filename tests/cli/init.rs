//! `service init`, with a real BIND and two regions on loopback.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use quorate::service_file;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::time::timeout;

use crate::cli::{Said, quoratectl, said};
use crate::common::dns_server::{DnsServer, update_zone};
use crate::common::servers::{Behaviour, answer, response};

/// Serves the application at this address, for its own name only. Returns the port.
async fn region(address: &str) -> u16 {
    let listener = TcpListener::bind(address).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let reply = Behaviour::ByPath(Arc::new(|head: &str| {
        let is_right = head.starts_with("GET /up ")
            && head.to_lowercase().contains("host: app.example.test\r\n");
        response(
            if is_right { "200 OK" } else { "404 Not Found" },
            "text/plain",
            "",
        )
    }));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream, reply.clone()));
        }
    });
    port
}

#[tokio::test(flavor = "multi_thread")]
async fn the_file_has_what_dns_answers_and_probes_that_were_tried() {
    let Some(dns) = DnsServer::bind("example.test", &["app"]) else {
        return;
    };
    update_zone(
        dns.address(),
        "example.test",
        "update add app.example.test 300 A 127.0.37.1\nupdate add app.example.test 300 AAAA 2001:db8::1",
    );
    let port = region("127.0.37.1:0").await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("app.toml");
    let (server, probe) = (
        dns.address().to_string(),
        format!("http://app.example.test:{port}/up"),
    );
    let init = async |name: &str, more: &[&str]| -> Said {
        let words = [
            &[
                "service",
                "init",
                name,
                "--nameserver",
                &server,
                "--probe",
                &probe,
            ],
            more,
        ]
        .concat();
        said(
            &quoratectl(&words)
                .current_dir(directory.path())
                .output()
                .await
                .unwrap(),
        )
    };

    for (name, more, code, cause) in [
        ("app.example.test", &[][..], 2, "--standby is missing"),
        (
            "app.example.test",
            &["--standby", "127.0.37.2"],
            2,
            "needs an IPv4 and an IPv6 address",
        ),
        (
            "app.example.test",
            &["--standby", "127.0.37.1,2001:db8::2"],
            2,
            "--primary",
        ),
        (
            "app.example.test",
            &["--standby", "http://127.0.37.2/"],
            2,
            "neither an address nor a host name",
        ),
        (
            "new.example.test",
            &["--standby", "127.0.37.2"],
            2,
            "--primary is missing",
        ),
        (
            "app.other.test",
            &["--standby", "127.0.37.2"],
            4,
            "the zone of app.other.test was not found",
        ),
    ] {
        init(name, more).await.ends(code).complains(cause);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    let standby = ["--standby", "127.0.37.2, 2001:db8::2"];
    let wrote = init("app.example.test", &standby).await.ends(0);
    wrote.complains(&format!("primary: http://127.0.37.1:{port}/up passes"));
    wrote.complains(&format!(
        "warning: standby: http://127.0.37.2:{port}/up fails"
    ));
    let text = fs::read_to_string(&file).unwrap();
    let (service, warnings) = service_file::parse(&text).unwrap();
    let answers = service.records.iter().flat_map(|record| {
        service
            .regions
            .iter()
            .map(|region| format!("{} {}", record.name, service.rrset(record, region).unwrap()))
    });
    let wanted = ["127.0.37.1", "127.0.37.2", "2001:db8::1", "2001:db8::2"]
        .map(|value| format!("app.example.test {value} (TTL 60 s)"));
    assert_eq!(
        (answers.collect::<Vec<_>>(), warnings),
        (wanted.to_vec(), vec![])
    );

    init("app.example.test", &standby)
        .await
        .ends(2)
        .complains("already exists");
    assert_eq!(fs::read_to_string(&file).unwrap(), text);

    let take_names = || {
        let (service, _) = service_file::parse(&fs::read_to_string(&file).unwrap()).unwrap();
        fs::remove_file(&file).unwrap();
        service
            .regions
            .iter()
            .map(|region| region.name.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(take_names(), ["primary", "standby"]);
    wrote.complains("cannot be renamed");
    for (names, code, words) in [
        (["--primary-name=eu", "--standby-name=eu"], 2, "two regions"),
        (["--standby-name=eu", "--standby-name=us"], 2, "more names"),
        (["--primary-name=eu", "--standby-name=us"], 0, "eu: http"),
    ] {
        init("app.example.test", &[standby, names].concat())
            .await
            .ends(code)
            .complains(words);
    }
    assert_eq!(take_names(), ["eu", "us"]);

    let line = format!(
        "{} service init app.example.test --nameserver {server} --probe {probe} --standby 127.0.37.2,2001:db8::2",
        crate::common::programs::quoratectl()
    );
    let dialogue = [
        ("at 127.0.37.1", "rome\n"),
        ("at 127.0.37.2", "oslo\n"),
        ("wrote", ""),
    ];
    timeout(
        Duration::from_secs(60),
        converse(&line, directory.path(), &dialogue),
    )
    .await
    .unwrap();
    assert_eq!(take_names(), ["rome", "oslo"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_laravel_package_gets_the_time_to_name_a_hanging_dependency() {
    let Some(dns) = DnsServer::bind("example.test", &["app"]) else {
        return;
    };
    let laravel = r#"{"status":"UP","region":"eu","dependencies":{"dynamodb":"UP"}}"#;
    for (body, seconds) in [(laravel, 4), (r#"{"status":"UP"}"#, 1)] {
        let listener = TcpListener::bind("127.0.37.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let reply = Behaviour::ByPath(Arc::new(|_: &str| {
            response("200 OK", "application/json", body)
        }));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(stream, reply.clone()));
            }
        });
        let line = format!(
            "service init app.example.test --nameserver {} --primary 127.0.37.1 --standby 127.0.37.2 --probe http://app.example.test:{port}/health",
            dns.address()
        );
        let directory = tempfile::tempdir().unwrap();
        let mut init = quoratectl(&line.split(' ').collect::<Vec<_>>());
        said(&init.current_dir(directory.path()).output().await.unwrap()).ends(0);
        let text = fs::read_to_string(directory.path().join("app.toml")).unwrap();
        let (service, _) = service_file::parse(&text).unwrap();
        for region in &service.regions {
            assert_eq!(region.probes[0].timeout.as_secs(), seconds, "{text}");
        }
    }
}

/// Runs the line at a terminal. Waits for each text, and types its answer.
async fn converse(line: &str, directory: &Path, dialogue: &[(&str, &str)]) {
    let mut child = Command::new("script")
        .args(["-qec", line, "/dev/null"])
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut screen = child.stdout.take().unwrap();
    let mut keyboard = child.stdin.take().unwrap();
    let mut seen = String::new();
    for (text, answer) in dialogue {
        while !seen.ends_with(text) {
            let byte = screen.read_u8().await.expect(&seen);
            seen.push(byte.into());
        }
        keyboard.write_all(answer.as_bytes()).await.unwrap();
    }
    assert!(child.wait().await.unwrap().success());
}
