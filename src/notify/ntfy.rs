//! The headers of a message to ntfy (docs.ntfy.sh, "Publishing").

use data_encoding::BASE64;
use reqwest::RequestBuilder;

use super::Message;
use quorate_rules::{ClusterId, Priority};

pub(super) fn with_headers(
    request: RequestBuilder,
    cluster: &ClusterId,
    message: &Message,
) -> RequestBuilder {
    let alert = message.alert(cluster);
    // Only the two highest ones ring for long, and show above other apps.
    let priority = match alert.priority {
        Priority::Act => "urgent",
        Priority::Watch => "high",
        Priority::Later | Priority::Good => "default",
        Priority::Info => "low",
    };
    // A header is ASCII, and ntfy decodes RFC 2047.
    let title = format!("=?UTF-8?B?{}?=", BASE64.encode(alert.title.as_bytes()));
    let request = request.header("Title", title).header("Priority", priority);
    match &message.link {
        Some(link) => request.header("Click", link),
        None => request,
    }
}
