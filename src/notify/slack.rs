//! Messages as a post to Slack, or to a chat that takes the same.
//!
//! Slack shows the blocks, and puts the text on a lock screen. The other chats ignore blocks, and show the text. All show the
//! attachment, which has the link and the colour of the priority (Mattermost, "Use message attachments").

use serde_json::{Value, json};

use super::Message;
use super::text::without_markup;
use quorate_rules::{ClusterId, Priority};

/// `text` has all of the messages, or one part if they need several posts.
pub(super) fn post(
    cluster: &ClusterId,
    messages: &[Message],
    text: String,
    is_whole: bool,
) -> Value {
    let alerts: Vec<_> = messages.iter().map(|it| it.alert(cluster)).collect();
    let mut post = json!({ "text": text });
    if is_whole {
        let plain = |text: &str| json!({ "type": "plain_text", "text": without_markup(text), "emoji": false });
        let mut blocks = vec![];
        for alert in &alerts {
            // An escape can make a title longer than a header may be.
            let is_plain = without_markup(&alert.title) == alert.title;
            let kind = if is_plain { "header" } else { "section" };
            blocks.push(json!({ "type": kind, "text": plain(&alert.title) }));
            if !alert.lines.is_empty() {
                blocks.push(json!({ "type": "section", "text": plain(&alert.lines.join("\n")) }));
            }
        }
        post["blocks"] = blocks.into();
    }

    let most_urgent = alerts
        .iter()
        .zip(messages)
        .min_by_key(|(alert, _)| alert.priority);
    if let Some((
        alert,
        Message {
            link: Some(link), ..
        },
    )) = most_urgent
    {
        post["attachments"] = json!([{
            "color": colour(alert.priority),
            "title": "Open the status page",
            "title_link": link,
            "fallback": without_markup(&alert.title),
        }]);
    }
    post
}

/// Those of the page.
fn colour(priority: Priority) -> &'static str {
    match priority {
        Priority::Act => "#cf222e",
        Priority::Watch | Priority::Later => "#bf7600",
        Priority::Info => "#0969da",
        Priority::Good => "#1a7f37",
    }
}
