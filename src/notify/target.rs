//! Where a channel leads, how much it takes at once, and which of its settings are secret.

use std::path::PathBuf;

use super::text::{pack, shorten, without_any_markup, without_markup};
use super::{Mailer, Message};
use quorate_base::http::{BaseUrl, BaseUrlError};
use quorate_base::secret::Secret;
use quorate_rules::{ClusterId, printable};

/// The longest post to a chat, in bytes. It is Discord's limit, the lowest among the chats.
const CHAT_LIMIT: usize = 2_000;
/// The longest post to ntfy, in bytes. From 4,096 on, ntfy wants an attachment.
const NTFY_LIMIT: usize = 4_095;
/// How much of one message a chat or a phone gets, in bytes. More posts would run into their limits of calls.
const LINE_LIMIT: usize = 4_000;
/// A shorter part of a URL is a word such as `hooks`, and no secret.
const SHORTEST_SECRET: usize = 8;

/// The destination of a channel.
#[derive(Debug, Clone)]
pub enum Target {
    /// A webhook of Slack, or of a chat that understands the same: Mattermost, Rocket.Chat, Discord (with `/slack` at the end).
    Slack(SecretUrl),
    /// `PagerDuty`, Events API v2.
    PagerDuty {
        /// The integration key of a service.
        routing_key: Secret,
        base_url: BaseUrl,
    },
    /// A topic of ntfy, which reaches phones.
    Ntfy {
        url: SecretUrl,
        /// The access token, if the topic needs one.
        token: Option<Secret>,
    },
    /// A mail server, and the people to whom it delivers.
    Email(Mailer),
    /// Your own endpoint. Calls are signed as those of the `webhook` provider.
    Webhook {
        url: BaseUrl,
        /// Signs the calls.
        secret: Secret,
    },
    /// A program that gets the text on standard input, such as `apprise`.
    Exec {
        program: PathBuf,
        arguments: Vec<String>,
        /// Whether it passes the text to a service that reads markup.
        is_for_chat: bool,
    },
    /// A dead man's switch: it is called every minute, and raises the alarm when the calls stop.
    Heartbeat(SecretUrl),
}

impl Target {
    /// The texts that carry these messages, each within the limit.
    pub(super) fn posts(&self, cluster: &ClusterId, messages: &[Message]) -> Vec<String> {
        let text = |message: &Message| shorten(&message.alert(cluster).text(), LINE_LIMIT);
        let with_link = |text: String, message: &Message| match &message.link {
            Some(link) => format!("{text}\n{link}"),
            None => text,
        };
        let messages = messages.iter();
        match self {
            Self::Slack(_) => pack(messages.map(|it| without_markup(&text(it))), CHAT_LIMIT),
            Self::Ntfy { .. } => {
                let body = |message: &Message| match &message.alert(cluster).lines[..] {
                    [] => text(message),
                    lines => shorten(&lines.join("\n"), NTFY_LIMIT),
                };
                messages.map(body).collect()
            }
            // One call of the program has time for only a few posts.
            Self::Exec {
                is_for_chat: true, ..
            } => pack(
                messages.map(|it| with_link(without_any_markup(&text(it)), it)),
                CHAT_LIMIT,
            ),
            _ => pack(
                messages.map(|it| with_link(it.alert(cluster).text(), it) + &details(it)),
                usize::MAX,
            ),
        }
    }

    /// An answer without the credentials, which a server may repeat in its error.
    pub(super) fn redact(&self, answer: &str) -> String {
        let secrets = match self {
            Self::Slack(url) | Self::Heartbeat(url) => vec![&url.0],
            Self::Ntfy { url, token } => [&url.0].into_iter().chain(token).collect(),
            Self::PagerDuty { routing_key, .. } => vec![routing_key],
            Self::Email(_) | Self::Webhook { .. } | Self::Exec { .. } => vec![],
        };
        let parts = secrets
            .into_iter()
            .flat_map(|secret| secret.expose().split(['/', '?', '&', '=']));
        parts
            .filter(|part| part.len() >= SHORTEST_SECRET)
            .fold(answer.to_owned(), |answer, part| answer.replace(part, "…"))
    }
}

/// The full text, for a reader who has room for it.
pub(super) fn details(message: &Message) -> String {
    let text = message.brief.as_ref().map(|_| printable(&message.text));
    text.map(|text| format!("\nDetails: {text}"))
        .unwrap_or_default()
}

/// A URL that is a credential itself.
#[derive(Debug, Clone)]
pub struct SecretUrl(pub(super) Secret);

impl SecretUrl {
    /// Checks the URL.
    ///
    /// # Errors
    /// What is wrong with it, without the text.
    pub fn new(secret: Secret) -> Result<Self, String> {
        let text = secret.expose();
        match text.parse::<BaseUrl>() {
            Ok(_) => Ok(Self(secret)),
            // The parser's own words quote the text.
            Err(BaseUrlError::Malformed(_)) if text.starts_with("http") => {
                Err("this is not a URL: look for blanks, quotes or a user in it".to_owned())
            }
            Err(BaseUrlError::Malformed(_)) => Err("it does not begin with https://".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }
}
