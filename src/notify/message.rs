//! One message to people.

use serde::Serialize;

use quorate_base::http;
use quorate_rules::{Brief, ClusterId, NodeId, Priority, abbreviate, printable};

/// The longest title, in characters.
const TITLE_LIMIT: usize = 80;
/// The name of the cluster gives way to the title, down to so many characters.
const CLUSTER_LIMIT: usize = 7;

/// One message to people.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize)]
pub struct Message {
    /// Differs between any two messages, and is the same when one is repeated.
    pub key: String,
    /// Links the message that announces an event to the message that ends it.
    pub subject: String,
    /// Whether it is over.
    pub is_over: bool,
    /// What it is about: one of [`quorate_telling::NoticeTopic::words`], or `test`.
    pub topic: &'static str,
    /// The service that it is about.
    pub service: Option<String>,
    pub text: String,
    /// When it was noticed, in ms since 1970.
    pub at_ms: u64,
    /// The primary region before a switch.
    pub from: Option<String>,
    /// The primary region after it.
    pub to: Option<String>,
    /// All regions that get traffic after it.
    pub regions: Option<Vec<String>>,
    pub epoch: Option<u64>,
    /// The key of its finding, as `quoratectl status` has it.
    pub finding: Option<String>,
    /// A person has caused it, and no user suffers.
    pub is_planned: bool,
    /// It ends something of whose beginning the channel got no message.
    #[serde(skip)]
    pub is_unannounced: bool,
    /// What people get in place of the text. Notices of cluster version 2 have none.
    #[serde(skip)]
    pub brief: Option<Brief>,
    /// Where the status page has more.
    #[serde(skip)]
    pub link: Option<String>,
}

/// A message as people get it, without characters that steer a display.
pub(super) struct Alert {
    /// With the name of the cluster, and a mark for good or bad news.
    pub title: String,
    pub lines: Vec<String>,
    pub priority: Priority,
}

impl Message {
    /// A message that shows whether a channel works.
    pub fn test(node: NodeId) -> Self {
        let at_ms = u64::try_from(http::now()).unwrap_or_default() * 1000;
        let subject = format!("test-{node}-{at_ms}");
        let text = format!("a test message from node {node}: this channel works");
        let lines = ["This channel works.", "Nothing to do."].map(str::to_owned);
        let brief = Brief::new(
            format!("A test message from node {node}"),
            lines,
            Priority::Good,
        );
        // Nothing is wrong, so no pager must keep ringing.
        Self {
            key: subject.clone(),
            subject,
            is_over: true,
            topic: "test",
            service: None,
            text,
            at_ms,
            brief: Some(brief),
            ..Self::default()
        }
    }

    /// With a link into the status page at this address.
    #[must_use]
    pub fn linked_to(mut self, page: Option<&str>) -> Self {
        let service = self.service.as_ref().map(|name| format!("#service={name}"));
        self.link = page.map(|page| format!("{page}/{}", service.unwrap_or_default()));
        self
    }

    pub(super) fn alert(&self, cluster: &ClusterId) -> Alert {
        let Brief {
            title,
            lines,
            priority,
            ..
        } = self.brief.clone().unwrap_or_else(|| self.plain_brief());
        // Chats show the marks as they are, and a search finds the words.
        let mark = match priority {
            Priority::Good => '✔',
            Priority::Info => 'ℹ',
            Priority::Act | Priority::Watch | Priority::Later => '⚠',
        };
        let title = format!("{mark} {}", printable(&title));
        let room = TITLE_LIMIT.saturating_sub(title.chars().count() + "[] ".len());
        let cluster = abbreviate(cluster.as_str(), room.max(CLUSTER_LIMIT));
        Alert {
            title: abbreviate(&format!("[{cluster}] {title}"), TITLE_LIMIT),
            lines: lines.iter().map(|line| printable(line)).collect(),
            priority,
        }
    }

    /// The text is the title if it fits, and else the only line too.
    fn plain_brief(&self) -> Brief {
        let priority = match (self.is_over, self.is_planned) {
            (true, _) => Priority::Good,
            (false, true) => Priority::Info,
            (false, false) => Priority::Watch,
        };
        let title = abbreviate(&self.text, TITLE_LIMIT - CLUSTER_LIMIT - "[] ! ".len());
        let line = (title != self.text).then(|| self.text.clone());
        Brief::new(title, line, priority)
    }
}

impl Alert {
    /// Its title and its lines.
    pub fn text(&self) -> String {
        let all: Vec<_> = [&self.title]
            .into_iter()
            .chain(&self.lines)
            .cloned()
            .collect();
        all.join("\n")
    }
}
