//! A chat, a topic of ntfy, `PagerDuty` and a dead man's switch, each with the limit of the real one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use data_encoding::BASE64;
use serde_json::json;

use super::cluster::{SOON, until, write_secret};
use super::fake_http::{Call, FakeHttp, Reply};

pub const CHAT: &str = "/chat/a-secret-of-the-url/slack";
pub const PHONE: &str = "/phone";
pub const PAGER: &str = "/v2/enqueue";
pub const DEAD_MAN: &str = "/dead-man";
/// Every path refuses a message with this word, as a filter before a service may.
pub const FORBIDDEN_WORD: &str = "xyzzy";

/// Characters in a message to Discord's endpoint for Slack: github.com/thp/urlwatch, issue 353.
const DISCORD_LIMIT: usize = 2_000;
/// Bytes in a message to ntfy without attachments: `server/server.go` of github.com/binwiederhier/ntfy.
const NTFY_LIMIT: usize = 4_096;
/// Characters in a summary for `PagerDuty`: github.com/prometheus/alertmanager, issue 1700.
const SUMMARY_LIMIT: usize = 1_024;

#[derive(Default)]
struct Received {
    /// The paths that answer only with this status.
    down: BTreeMap<&'static str, u16>,
    /// Path and text of each message that was taken.
    texts: Vec<(String, String)>,
    /// The keys of the open alerts of `PagerDuty`.
    alerts: BTreeSet<String>,
}

impl Received {
    fn answer(&mut self, call: &Call) -> Reply {
        let status = self.take(call).err().unwrap_or(200);
        // An answer is others' text too, and may repeat the secret in the URL.
        Reply::json(
            status,
            &json!({ "path": call.path, "note": "\u{202e}backwards" }),
        )
    }

    fn take(&mut self, call: &Call) -> Result<(), u16> {
        if let Some(status) = self.down.get(call.path.as_str()) {
            return Err(*status);
        }
        let body = String::from_utf8_lossy(&call.body);
        if body.contains(FORBIDDEN_WORD) {
            return Err(403);
        }

        let text = match call.path.as_str() {
            CHAT => limited(&call.json()["text"], DISCORD_LIMIT)?,
            PHONE if body.len() > NTFY_LIMIT => return Err(400),
            PHONE => format!("{}\n{body}", title_of_ntfy(call).ok_or(400_u16)?),
            DEAD_MAN => body.into_owned(),
            PAGER => {
                let event = call.json();
                let summary = limited(&event["payload"]["summary"], SUMMARY_LIMIT)?;
                let lines = event["payload"]["custom_details"]["alert"].as_str();
                let alert = format!("{summary}\n{}", lines.unwrap_or_default());
                let alert = alert.trim_end();
                let key = event["dedup_key"].to_string();
                if event["event_action"] == "trigger" {
                    self.alerts.insert(key);
                    format!("trigger {alert}")
                } else if self.alerts.remove(&key) {
                    format!("resolve {alert}")
                } else {
                    // It drops a `resolve` without an open alert: its documents on the Events API v2.
                    return Ok(());
                }
            }
            _ => return Err(404),
        };
        self.texts.push((call.path.clone(), text));
        Ok(())
    }
}

/// The header `Title`, which is one encoded word of RFC 2047.
pub fn title_of_ntfy(call: &Call) -> Option<String> {
    let word = call.header("title").strip_prefix("=?UTF-8?B?")?;
    let title = BASE64.decode(word.strip_suffix("?=")?.as_bytes());
    String::from_utf8(title.ok()?).ok()
}

fn limited(text: &serde_json::Value, limit: usize) -> Result<String, u16> {
    let text = text.as_str().filter(|text| text.chars().count() <= limit);
    text.map(str::to_owned).ok_or(400)
}

pub struct FakeChannels {
    server: FakeHttp,
    received: Arc<Mutex<Received>>,
    secrets: tempfile::TempDir,
}

impl FakeChannels {
    pub async fn start() -> Self {
        let received = Arc::new(Mutex::new(Received::default()));
        let shared = received.clone();
        Self {
            server: FakeHttp::start(move |call| shared.lock().unwrap().answer(call)).await,
            received,
            secrets: tempfile::tempdir().unwrap(),
        }
    }

    /// `[notify.NAME]` for a channel of this type that calls this path.
    pub fn settings(&self, name: &str, kind: &str, path: &str) -> String {
        let base_url = format!("http://{}", self.server.address);
        let file = self.secrets.path().join(path.replace('/', "_"));
        let head = format!("[notify.{name}]\ntype = '{kind}'\n");
        if path == PAGER {
            write_secret(&file, "0123456789abcdef0123456789abcdef");
            let file = file.display();
            return format!("{head}base_url = '{base_url}'\nrouting_key_file = '{file}'\n");
        }
        write_secret(&file, &format!("{base_url}{path}"));
        format!("{head}url_file = '{}'\n", file.display())
    }

    pub fn address(&self) -> std::net::SocketAddr {
        self.server.address
    }

    pub fn take_down(&self, path: &'static str) {
        self.received.lock().unwrap().down.insert(path, 503);
    }

    pub fn remove(&self, path: &'static str) {
        self.received.lock().unwrap().down.insert(path, 404);
    }

    pub fn bring_up(&self, path: &str) {
        self.received.lock().unwrap().down.remove(path);
    }

    /// What a path has taken, the oldest first. An alert has its title in the first line.
    pub fn texts(&self, path: &str) -> Vec<String> {
        let received = self.received.lock().unwrap();
        let of_path = received.texts.iter().filter(|(to, _)| to == path);
        of_path.map(|(_, text)| text.clone()).collect()
    }

    pub fn find(&self, path: &str, part: &str) -> Option<String> {
        let mut texts = self.texts(path).into_iter();
        texts.find(|text| text.contains(part))
    }

    #[track_caller]
    pub fn wait_for(&self, path: &str, part: &str) -> String {
        until(&format!("{path} gets `{part}`"), SOON * 3, || {
            self.find(path, part)
        })
    }
}

impl Drop for FakeChannels {
    fn drop(&mut self) {
        if let (true, Ok(received)) = (std::thread::panicking(), self.received.lock()) {
            for (path, text) in &received.texts {
                println!("--- {path} took:\n{text}");
            }
        }
    }
}
