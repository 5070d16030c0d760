//! A message as a mail in plain text.

use lettre::message::SinglePart;
use lettre::message::header::{HeaderName, HeaderValue};
use time::OffsetDateTime;
use time::macros::format_description;

use super::MailSettings;
use crate::Message;
use crate::message::Alert;
use crate::target::details;
use quorate_rules::{ClusterId, Priority};

pub(super) fn mail(
    settings: &MailSettings,
    cluster: &ClusterId,
    message: &Message,
) -> Result<Vec<u8>, lettre::error::Error> {
    let from = &settings.from.0;
    let id = |key: &str| format!("<quorate.{}@{}>", as_atom(key), from.email.domain());
    let header = |name, value: &str| {
        HeaderValue::new(HeaderName::new_from_ascii_str(name), value.to_owned())
    };

    let alert = message.alert(cluster);
    // The first header is that of RFC 2156, and many programs read only the second.
    let (importance, priority) = match alert.priority {
        Priority::Act | Priority::Watch => ("high", "1"),
        Priority::Later | Priority::Good => ("normal", "3"),
        Priority::Info => ("low", "5"),
    };
    let mut mail = lettre::Message::builder()
        .from(from.clone())
        // A mail program would decode `=?utf-8?q?=0A?=` in the text of others (RFC 2047).
        .subject(alert.title.replace("=?", "= "))
        .raw_header(header("Importance", importance))
        .raw_header(header("X-Priority", priority))
        .message_id(Some(id(&message.key)))
        // Nobody reads an automatic reply (RFC 3834).
        .raw_header(header("Auto-Submitted", "auto-generated"))
        .raw_header(header("Quorate-Topic", message.topic));
    for recipient in &settings.to {
        mail = mail.to(recipient.0.clone());
    }
    // The subject of an event is the key of its first message.
    if message.key != message.subject {
        mail = mail
            .in_reply_to(id(&message.subject))
            .references(id(&message.subject));
    }
    Ok(mail
        .singlepart(SinglePart::plain(body(cluster, message, &alert)))?
        .formatted())
}

/// The lines come first, because a phone shows the beginning below the subject.
fn body(cluster: &ClusterId, message: &Message, alert: &Alert) -> String {
    let mut lines = alert.lines.clone();
    if lines.is_empty() {
        lines.push(alert.title.clone());
    }
    lines.extend(message.link.clone());
    let mut body = format!(
        "{}\n{}\n\nCluster: {cluster}\n",
        lines.join("\n"),
        details(message)
    );
    if let Some(service) = &message.service {
        body += &format!("Service: {service}\n");
    }
    body += &format!("Topic:   {}\n", message.topic);
    // The mail may have waited for its server, so its date says less.
    if let Some(time) = utc(message.at_ms) {
        body += &format!("Noticed: {time} UTC\n");
    }
    body
}

fn utc(ms: u64) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp((ms / 1000).try_into().ok()?).ok()?;
    time.format(format_description!(
        "[year]-[month]-[day] [hour]:[minute]:[second]"
    ))
    .ok()
}

/// Different keys as different texts that a Message-ID may contain.
fn as_atom(key: &str) -> String {
    let escape = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    key.bytes().map(escape).collect()
}
