//! The guide's recipe with the real Apprise. A proxy on loopback answers for every service.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate::notify::{Message, SendError};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::recipes::{block, certify};
use super::{channels, message};
use crate::common::fake_http::{Call, FakeHttp, Reply};
use crate::common::python;
use crate::common::servers::{Server, serve};

/// The guide's tags, each with its host and the place of the text in a call.
const SERVICES: [(&str, &str, &str); 4] = [
    ("telegram", "api.telegram.org", "/text"),
    (
        "teams",
        "example.api.powerplatform.com",
        "/attachments/0/content/body/0/text",
    ),
    ("google-chat", "chat.googleapis.com", "/text"),
    ("gotify", "gotify.example.com", "/message"),
];

/// Ends the TLS of every tunnel, and leads it to `fake`.
async fn proxy(tls: TlsAcceptor, fake: SocketAddr) -> Server {
    serve(move |stream| {
        let tls = tls.clone();
        async move {
            let mut head = BufReader::new(stream).lines();
            while !head.next_line().await.unwrap().unwrap().is_empty() {}
            let mut stream = head.into_inner();
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut client = tls.accept(stream).await.unwrap();
            let mut fake = TcpStream::connect(fake).await.unwrap();
            let _ = copy_bidirectional(&mut client, &mut fake).await;
        }
    })
    .await
}

/// Installs the guide's release. Returns the guide's channel, with a program that starts Apprise behind the proxy.
fn install(dir: &Path, proxy: SocketAddr) -> Option<String> {
    let commands = block("pip install", dir);
    let package = commands
        .split_whitespace()
        .find(|word| word.starts_with("apprise=="));
    let apprise = python::environment(&[package.unwrap()])?.join("apprise");
    // Python compiles the plugins at their first use. For users, pip has done that.
    std::process::Command::new(&apprise)
        .env_clear()
        .arg("--details")
        .output()
        .unwrap();

    let program = dir.join("apprise");
    let script = format!(
        "#!/bin/sh\nALL_PROXY=http://{proxy} REQUESTS_CA_BUNDLE='{}/ca.crt' exec '{}' \"$@\"\n",
        dir.display(),
        apprise.display()
    );
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(dir.join("apprise.conf"), block("tgram://", dir)).unwrap();

    let channel =
        block("[notify.telegram]", dir).replace("/opt/apprise/bin", dir.to_str().unwrap());
    assert!(channel.contains(&format!("program = \"{}\"", program.display())));
    Some(channel)
}

/// On a busy machine Python can need longer to start than a channel allows. A node sends the message again then, and so does this.
async fn patiently(send: impl AsyncFn() -> Result<(), SendError>) -> Result<(), SendError> {
    let began = Instant::now();
    loop {
        match send().await {
            Err(SendError::Unavailable(why))
                if why.contains("was killed after") && began.elapsed() < Duration::from_mins(3) => {
            }
            result => return result,
        }
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn the_recipe_reaches_each_service_and_text_stays_text() {
    let calls = Arc::new(Mutex::new(Vec::<Call>::new()));
    let shared = calls.clone();
    let fake = FakeHttp::start(move |call| {
        shared.lock().unwrap().push(call.clone());
        let is_taken = !String::from_utf8_lossy(&call.body).contains("test message");
        Reply::json(if is_taken { 200 } else { 401 }, &json!({ "ok": is_taken }))
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let tls = certify(dir.path(), &SERVICES.map(|(_, host, _)| host));
    let proxy = proxy(tls, fake.address).await;
    let Some(settings) = install(dir.path(), proxy.address) else {
        return;
    };

    let cluster = "prod".parse().unwrap();
    let odd = Message {
        text: "<users/all> @ada [help](https://x.example) &lt;b".into(),
        ..message(true)
    };
    for (tag, host, pointer) in SERVICES {
        let channel = channels(&settings.replace("telegram", tag), "").remove(0);
        let send = async || {
            calls.lock().unwrap().clear();
            channel.send(&cluster, &[message(false), odd.clone()]).await
        };
        patiently(send).await.expect(tag);

        let [call] = <[Call; 1]>::try_from(calls.lock().unwrap().split_off(0)).expect(tag);
        assert_eq!(call.header("host"), host);
        let body = call.json();
        let text = body.pointer(pointer).and_then(|text| text.as_str());
        // Apprise adds the escapes of each service.
        let text = text
            .unwrap_or_default()
            .replace(['\\', '\r'], "")
            .replace("&gt;", ">");
        assert_eq!(
            text.trim_end(),
            "[prod] ⚠ app: region west is down\n[prod] ✔ ＜users/all> ＠ada [help] (https[:]//x.example) ＆lt;b",
            "{body}"
        );
    }

    let refusal = patiently(async || channels(&settings, "")[0].test(&cluster, 1).await).await;
    let why = refusal.unwrap_err().to_string();
    assert!(
        why.contains("ended with 1") && !why.contains("TOKEN"),
        "{why}"
    );
}
