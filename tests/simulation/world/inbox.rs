//! What a webhook and a pager get from the cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::simulation::script::App;

/// The routing key of the pager that gets only one service.
pub const OWNER_KEY: &str = "key-of-the-owner";

#[derive(Debug, Clone)]
pub struct Notice {
    pub at: u64,
    pub is_page: bool,
    pub subject: String,
    pub is_over: bool,
    /// A page lacks it.
    pub is_planned: bool,
    pub topic: String,
    /// The key of its finding. A page has none.
    pub finding: String,
    pub app: Option<App>,
    pub text: String,
    /// Only a page has it.
    pub alert: Option<Alert>,
}

/// What a person reads on the phone.
#[derive(Debug, Clone)]
pub struct Alert {
    pub title: String,
    pub lines: Vec<String>,
    /// The key of its finding. A summary has none.
    finding: String,
}

#[derive(Default)]
pub struct Inbox {
    pub all: Vec<Notice>,
    /// By channel and subject.
    open: BTreeMap<(bool, String), Notice>,
    keys: BTreeSet<String>,
}

impl Notice {
    /// Whether it is a page that stands for several notices, or for all of an outage.
    pub fn is_summary(&self) -> bool {
        self.alert.as_ref().is_some_and(|it| it.finding.is_empty())
    }

    /// Whether it is about the names of a service without records. A summary has the kind in words. A notice about a region or about
    /// protection may begin with the same words, as what users suffer.
    pub fn is_about_names(&self) -> bool {
        let finding = self.alert.as_ref().map_or(&self.finding, |it| &it.finding);
        !["region-down", "not-protected"].contains(&self.topic.as_str())
            && ["wrong-answer", "silent-nameserver"]
                .iter()
                .any(|kind| finding.contains(kind) || self.text.contains(&kind.replace('-', " ")))
    }
}

impl Inbox {
    pub fn receive(&mut self, now: u64, path: &str, body: &[u8]) {
        let body: Value = serde_json::from_slice(body).expect("both channels get JSON");
        let text = |pointer| {
            body.pointer(pointer)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        };
        let is_page = path.ends_with("/enqueue");
        // A new leader may repeat a message, and receivers drop it by its key.
        if !is_page && !self.keys.insert(text("/notice/key")) {
            return;
        }

        let either = |of_pager, of_webhook| text(if is_page { of_pager } else { of_webhook });
        let notice = Notice {
            at: now,
            is_page,
            subject: either("/dedup_key", "/notice/subject"),
            is_over: body["event_action"] == "resolve" || body["notice"]["is_over"] == true,
            is_planned: body["notice"]["is_planned"] == true,
            topic: either("/payload/class", "/notice/topic"),
            finding: text("/notice/finding"),
            app: either("/payload/component", "/notice/service").parse().ok(),
            text: either("/payload/custom_details/text", "/notice/text"),
            alert: is_page.then(|| Alert {
                title: text("/payload/summary"),
                lines: text("/payload/custom_details/alert")
                    .lines()
                    .map(str::to_owned)
                    .collect(),
                finding: text("/payload/custom_details/finding"),
            }),
        };
        let key = (is_page, notice.subject.clone());
        if notice.is_over {
            self.open.remove(&key);
        } else {
            let first = self.open.entry(key).or_insert_with(|| notice.clone());
            // An outage can spread to other services.
            first.app = first.app.filter(|app| notice.app == Some(*app));
        }
        self.all.push(notice);
    }

    pub fn open(&self) -> impl Iterator<Item = &Notice> {
        self.open.values()
    }

    /// A pager's key serves a later alert again.
    pub fn beginning_of(&self, end: &Notice) -> Option<&Notice> {
        let earlier = self.all.iter().take_while(|it| !std::ptr::eq(*it, end));
        let same = earlier.filter(|it| it.is_page == end.is_page && it.subject == end.subject);
        let (mut beginning, mut is_open) = (None, false);
        for notice in same {
            if !notice.is_over && !is_open {
                beginning = Some(notice);
            }
            is_open = !notice.is_over;
        }
        beginning
    }

    pub fn has_alarm(&self, app: App) -> bool {
        self.open().any(|notice| {
            notice.app == Some(app)
                && ["blocked", "stuck", "drift", "overload"].contains(&notice.topic.as_str())
        })
    }
}
