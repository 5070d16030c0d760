//! Mail servers on loopback: Mailpit, and a fake for the answers that Mailpit cannot give.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio_rustls::TlsAcceptor;

use super::recipes::{block, certify};
use crate::common::cluster::{SOON, until, write_secret};
use crate::common::conda;
use crate::common::daemon::{Daemon, http_status};
use crate::common::ports::free_port;
use crate::common::servers::{Server, serve};

pub const PASSWORD: &str = "correct-horse-7";

/// The channel of the guide, with the right password and the authority in `dir`.
pub fn settings(dir: &Path, port: u16) -> String {
    let password = dir.join("smtp-password");
    write_secret(&password, PASSWORD);
    let channel = block("[notify.mail]", dir)
        .replace("smtp-password", password.to_str().unwrap())
        .replace("smtp.example.com", &format!("127.0.0.1:{port}"));
    assert!(channel.contains("server = \"127.0.0.1:"));
    format!("{channel}ca = '{}/ca.crt'\n", dir.display())
}

/// It wants TLS and a password, and takes only mail for `example.com`.
pub struct Mailpit {
    _daemon: Daemon,
    pub dir: TempDir,
    pub settings: String,
    api: u16,
}

impl Mailpit {
    /// `required` is `starttls` or `tls`.
    pub fn start(required: &str) -> Option<Self> {
        let bin = conda::program("mailpit", "1.30.1")?;
        let dir = tempfile::tempdir().unwrap();
        certify(dir.path(), &["127.0.0.1"]);
        fs::write(
            dir.path().join("users"),
            format!("quorate@example.com:{PASSWORD}\n"),
        )
        .unwrap();

        let [smtp, api] = [free_port(), free_port()];
        let arguments = format!(
            "--quiet --disable-version-check --smtp-disable-rdns --smtp 127.0.0.1:{smtp} --listen 127.0.0.1:{api} \
             --database {0}/mail.db --smtp-auth-file {0}/users --smtp-tls-cert {0}/server.crt --smtp-tls-key {0}/server.key \
             --smtp-require-{required} --smtp-strict-rfc-headers --smtp-allowed-recipients @example.com$",
            dir.path().display()
        );
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL"])
            .arg(bin.join("mailpit"))
            .args(arguments.split(' '));
        let mut daemon = Daemon::spawn(&mut command, &dir.path().join("log"));

        let scheme = if required == "tls" { "smtps" } else { "smtp" };
        let mut noop = Command::new("curl");
        noop.args([
            "--noproxy",
            "*",
            "--max-time",
            "10",
            "--ssl-reqd",
            "--request",
            "NOOP",
            "--cacert",
        ])
        .arg(dir.path().join("ca.crt"))
        .arg(format!("{scheme}://127.0.0.1:{smtp}"));
        daemon.await_answer(|| {
            http_status(([127, 0, 0, 1], api).into(), "GET /readyz") == Some(200)
                && noop.output().unwrap().status.success()
        });
        Some(Self {
            _daemon: daemon,
            settings: settings(dir.path(), smtp),
            dir,
            api,
        })
    }

    fn get(&self, path: &str) -> Value {
        let url = format!("http://127.0.0.1:{}/api/v1/{path}", self.api);
        until("Mailpit answers", SOON, || {
            let answer = Command::new("curl").args(["--noproxy", "*", &url]).output();
            serde_json::from_slice(&answer.unwrap().stdout).ok()
        })
    }

    pub fn count(&self) -> u64 {
        self.get("messages")["total"].as_u64().unwrap()
    }

    /// Waits for a mail with this in its subject. Returns it as Mailpit has decoded it, with its `Headers`.
    pub fn wait_for(&self, part: &str) -> Value {
        let id = until(part, SOON, || {
            let list = self.get("messages");
            let mut mails = list["messages"].as_array()?.iter();
            let mail = mails.find(|mail| mail["Subject"].as_str().unwrap().contains(part))?;
            Some(mail["ID"].as_str()?.to_owned())
        });
        let mut mail = self.get(&format!("message/{id}"));
        mail["Headers"] = self.get(&format!("message/{id}/headers"));
        mail
    }
}

/// The lines that a fake has got.
pub type Heard = Arc<Mutex<Vec<String>>>;

/// Offers no STARTTLS. Answers the command `refusal.0` with the code `refusal.1` and the line itself.
/// If `refusal.0` is a whole line, it refuses that only the first time.
pub async fn fake(tls: Option<TlsAcceptor>, refusal: (&'static str, u16), heard: Heard) -> Server {
    serve(move |stream| {
        let tls = tls.clone();
        let heard = heard.clone();
        async move {
            // The client may hang up at any time.
            let _ = match tls {
                Some(tls) => converse(tls.accept(stream).await.unwrap(), refusal, heard).await,
                None => converse(stream, refusal, heard).await,
            };
        }
    })
    .await
}

async fn converse(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    (refused, code): (&str, u16),
    heard: Heard,
) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    lines.get_mut().write_all(b"220 fake\r\n").await?;
    while let Some(line) = lines.next_line().await? {
        let is_refused_once = line == refused && !heard.lock().unwrap().contains(&line);
        heard.lock().unwrap().push(line.clone());
        let answer = match line.split(' ').next().unwrap() {
            command if command == refused || is_refused_once => &format!("{code} no: {line}\r\n"),
            "EHLO" => "250-fake\r\n250 AUTH PLAIN LOGIN\r\n",
            "AUTH" => "235 ok\r\n",
            "DATA" => "354 go on\r\n",
            "MAIL" | "RCPT" | "." | "QUIT" => "250 ok\r\n",
            _ => continue,
        };
        lines.get_mut().write_all(answer.as_bytes()).await?;
    }
    Ok(())
}
