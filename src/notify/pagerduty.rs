//! A message as an event of `PagerDuty`.

use serde_json::json;

use super::Message;
use quorate_base::secret::Secret;
use quorate_rules::{ClusterId, Priority};
use quorate_telling::{NoticeTopic, Urgency};

pub(super) fn event(
    routing_key: &Secret,
    cluster: &ClusterId,
    message: &Message,
) -> serde_json::Value {
    let alert = message.alert(cluster);
    let severity = match NoticeTopic::named(message.topic).map(|topic| topic.urgency) {
        _ if alert.priority == Priority::Act => "critical",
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
            "summary": alert.title,
            "source": format!("quorate {cluster}"),
            "severity": severity,
            "component": message.service,
            "class": message.topic,
            "custom_details": {
                "alert": alert.lines.join("\n"),
                "finding": message.finding,
                "text": message.text,
            },
        },
    });
    if let Some(link) = &message.link {
        event["links"] = json!([{ "href": link, "text": "Open the status page" }]);
    }
    event
}
