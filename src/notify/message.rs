//! One message to people.

use std::fmt;

use serde::Serialize;

use quorate_base::http;
use quorate_rules::{NodeId, printable};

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
}

impl Message {
    /// A message that shows whether a channel works.
    pub fn test(node: NodeId) -> Self {
        let at_ms = u64::try_from(http::now()).unwrap_or_default() * 1000;
        let subject = format!("test-{node}-{at_ms}");
        let text = format!("a test message from node {node}: this channel works");
        // Nothing is wrong, so no pager must keep ringing.
        Self {
            key: subject.clone(),
            subject,
            is_over: true,
            topic: "test",
            service: None,
            text,
            at_ms,
            ..Self::default()
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Chats show the marks as they are, and a search finds the words.
        let mark = if self.is_over { "✔" } else { "⚠" };
        write!(f, "{mark} {}", printable(&self.text))
    }
}
