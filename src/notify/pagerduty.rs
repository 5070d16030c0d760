//! A message as an event of `PagerDuty`.

use serde_json::json;

use super::Message;
use super::text::shorten;
use quorate_base::secret::Secret;
use quorate_rules::ClusterId;
use quorate_telling::{NoticeTopic, Urgency};

/// The longest summary of an alert of `PagerDuty`, in bytes.
const SUMMARY_LIMIT: usize = 1_024;

pub(super) fn event(
    routing_key: &Secret,
    cluster: &ClusterId,
    message: &Message,
) -> serde_json::Value {
    let severity = match NoticeTopic::named(message.topic).map(|topic| topic.urgency) {
        Some(Urgency::Critical) => "critical",
        Some(Urgency::Error) => "error",
        // A test has no topic of its own.
        Some(Urgency::Warning) | None => "warning",
    };
    let mut event = json!({
        "routing_key": routing_key.expose(),
        "event_action": if message.is_over { "resolve" } else { "trigger" },
        "dedup_key": message.subject,
        "payload": {
            "summary": shorten(&message.text, SUMMARY_LIMIT),
            "source": format!("quorate {cluster}"),
            "severity": severity,
            "component": message.service,
            "class": message.topic,
        },
    });
    if message.text.len() > SUMMARY_LIMIT {
        event["payload"]["custom_details"] = json!({ "text": message.text });
    }
    event
}
