//! A message as a mail in plain text.

use lettre::message::SinglePart;
use lettre::message::header::{HeaderName, HeaderValue};
use time::OffsetDateTime;
use time::macros::format_description;

use super::MailSettings;
use crate::Message;
use crate::text::shorten;
use quorate_rules::ClusterId;

/// How much of the text is in the subject, in bytes.
const SUBJECT_LIMIT: usize = 160;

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

    let mut mail = lettre::Message::builder()
        .from(from.clone())
        .subject(subject(cluster, message))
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
        .singlepart(SinglePart::plain(body(cluster, message)))?
        .formatted())
}

fn subject(cluster: &ClusterId, message: &Message) -> String {
    // A mail program would decode `=?utf-8?q?=0A?=` in the text of others (RFC 2047).
    let line = message.to_string().replace("=?", "= ?");
    format!("[{cluster}] {}", shorten(&line, SUBJECT_LIMIT))
}

fn body(cluster: &ClusterId, message: &Message) -> String {
    let mut body = format!("{message}\n\nCluster: {cluster}\n");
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
