//! Channels on which people get notices: chat, pagers, phones and your own programs.
//!
//! `node/notices.rs` decides what to send, and `node/sending.rs` who sends it and when. Each message has a key, so that a
//! receiver can recognise a duplicate.

mod audience;
mod queue;
mod text;

use std::sync::{Arc, Mutex, PoisonError};
use std::{collections::BTreeSet, fmt, path::PathBuf, time::Duration};

use reqwest::RequestBuilder;
use serde::Serialize;
use serde_json::json;

pub use self::queue::Progress;
use self::text::{pack, shorten, without_markup};
use quorate_base::http::{self, BaseUrl, BaseUrlError};
use quorate_base::process;
use quorate_base::secret::Secret;
use quorate_base::signature;
use quorate_core::{ClusterId, NodeId, Topic, excerpt, printable};

/// How long a channel may take for a message.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many messages a channel for people gets as one.
const JOINED_LIMIT: usize = 20;
/// The longest post to a chat, in bytes. It is Discord's limit, the lowest among the chats.
const CHAT_LIMIT: usize = 2_000;
/// The longest post to ntfy, in bytes. From 4,096 on, ntfy wants an attachment.
const NTFY_LIMIT: usize = 4_095;
/// The longest summary of an alert of `PagerDuty`, in bytes.
const SUMMARY_LIMIT: usize = 1_024;
/// How much of one message a chat or a phone gets, in bytes. More posts would run into their limits of calls.
const LINE_LIMIT: usize = 4_000;
/// A shorter part of a URL is a word such as `hooks`, and no secret.
const SHORTEST_SECRET: usize = 8;

/// Why a channel did not take a message, without any credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// It did not answer, or takes nothing at present.
    #[error("{0}")]
    Unavailable(String),
    /// It said no. The message may be the reason.
    #[error("{0}")]
    Refused(String),
}

/// One message to people.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize)]
pub struct Message {
    /// Differs between any two messages, and is the same when one is repeated.
    pub key: String,
    /// Links the message that announces an event to the message that ends it.
    pub subject: String,
    /// Whether it is over.
    pub is_over: bool,
    /// What it is about: one of [`Topic::WORDS`], or `test`.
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
    },
    /// A dead man's switch: it is called every minute, and raises the alarm when the calls stop.
    Heartbeat(SecretUrl),
}

impl Target {
    /// The texts that carry these messages, each within the limit.
    fn posts(&self, cluster: &ClusterId, messages: &[Message]) -> Vec<String> {
        let lines = messages.iter().map(ToString::to_string);
        match self {
            Self::Slack(_) => {
                let prefix = format!("[{cluster}] ");
                let lines = lines.map(|line| without_markup(&shorten(&line, LINE_LIMIT)));
                let posts = pack(lines, CHAT_LIMIT - prefix.len());
                posts.iter().map(|post| format!("{prefix}{post}")).collect()
            }
            Self::Ntfy { .. } => pack(lines.map(|line| shorten(&line, LINE_LIMIT)), NTFY_LIMIT),
            _ => pack(lines, usize::MAX),
        }
    }

    /// An answer without the credentials, which a server may repeat in its error.
    fn redact(&self, answer: &str) -> String {
        let secrets = match self {
            Self::Slack(url) | Self::Heartbeat(url) => vec![&url.0],
            Self::Ntfy { url, token } => [&url.0].into_iter().chain(token).collect(),
            Self::PagerDuty { routing_key, .. } => vec![routing_key],
            Self::Webhook { .. } | Self::Exec { .. } => vec![],
        };
        let parts = secrets
            .into_iter()
            .flat_map(|secret| secret.expose().split(['/', '?', '&', '=']));
        parts
            .filter(|part| part.len() >= SHORTEST_SECRET)
            .fold(answer.to_owned(), |answer, part| answer.replace(part, "…"))
    }
}

/// A URL that is a credential itself.
#[derive(Debug, Clone)]
pub struct SecretUrl(Secret);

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

/// A channel as the node's configuration has it.
#[derive(Debug, Clone)]
pub struct ChannelConfig {
    /// Where it leads.
    pub target: Target,
    /// The only topics that it gets. `None`: all.
    pub topics: Option<BTreeSet<String>>,
}

/// A way to reach people.
#[derive(Debug, Clone)]
pub struct Channel {
    /// Its name in the configuration.
    pub name: String,
    /// Clones share it, so that all of them get new secrets.
    config: Arc<Mutex<Arc<ChannelConfig>>>,
    http: reqwest::Client,
}

impl Channel {
    /// Checks the configuration. Does not connect.
    ///
    /// # Errors
    /// What is wrong.
    pub fn new(name: &str, config: ChannelConfig) -> Result<Self, String> {
        match &config.target {
            Target::Exec { program, .. } => process::check_program(program)?,
            Target::Webhook { secret, .. } => signature::check_secret(secret)?,
            _ => {}
        }
        let config = Arc::new(Mutex::new(Arc::new(config)));
        Ok(Self {
            name: name.to_owned(),
            config,
            http: http::client(TIMEOUT)?,
        })
    }

    /// Takes over the secrets and settings of another channel.
    pub fn replace(&self, new: &Self) {
        let new = new.config();
        *self.config.lock().unwrap_or_else(PoisonError::into_inner) = new;
    }

    fn config(&self) -> Arc<ChannelConfig> {
        self.config
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Its type in the configuration.
    pub fn kind(&self) -> &'static str {
        match self.config().target {
            Target::Slack(_) => "slack",
            Target::PagerDuty { .. } => "pagerduty",
            Target::Ntfy { .. } => "ntfy",
            Target::Webhook { .. } => "webhook",
            Target::Exec { .. } => "exec",
            Target::Heartbeat(_) => "heartbeat",
        }
    }

    /// Whether it is called every minute instead of getting notices.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self.config().target, Target::Heartbeat(_))
    }

    fn is_plain_pager(&self) -> bool {
        let config = self.config();
        matches!(config.target, Target::PagerDuty { .. }) && config.topics.is_none()
    }

    /// Whether it wants notices about this.
    pub fn wants(&self, topic: &Topic) -> bool {
        match topic {
            _ if self.is_heartbeat() => false,
            // The channel that fails may be the only one with all topics.
            Topic::Channel(failing) => *failing != self.name,
            // Nothing is wrong, so it wakes nobody who has not asked for it.
            &Topic::VERSION if self.is_plain_pager() => false,
            _ => self.lists(topic.word()),
        }
    }

    fn lists(&self, word: &str) -> bool {
        // A pager that was set up for the alarms of Quorate 0.2.0 must not miss the later ones.
        let is_implied = match word {
            "no-writes" => self.lists("stuck"),
            "overload" => self.lists("blocked"),
            _ => false,
        };
        is_implied
            || self
                .config()
                .topics
                .as_ref()
                .is_none_or(|topics| topics.contains(word))
    }

    /// The most messages in a batch. People get several messages as one; programs get each separately.
    pub fn batch_size(&self) -> usize {
        match self.config().target {
            Target::Slack(_) | Target::Ntfy { .. } | Target::Exec { .. } => JOINED_LIMIT,
            _ => 1,
        }
    }

    /// Sends a test message. At `PagerDuty` it opens an alert and resolves it.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub async fn test(&self, cluster: &ClusterId, node: NodeId) -> Result<(), SendError> {
        let end = Message {
            is_unannounced: true,
            ..Message::test(node)
        };
        self.send(cluster, &[end]).await
    }

    /// Sends one batch, once, in as few posts as the channel's limit allows.
    ///
    /// # Errors
    /// Why the channel did not take a post.
    pub async fn send(&self, cluster: &ClusterId, messages: &[Message]) -> Result<(), SendError> {
        let config = self.config();
        // A `resolve` alone reaches nobody.
        if let (Target::PagerDuty { .. }, [end]) = (&config.target, messages)
            && end.is_unannounced
        {
            let beginning = Message {
                is_over: false,
                ..end.clone()
            };
            self.post(&config.target, cluster, &[beginning], String::new())
                .await?;
        }
        for text in config.target.posts(cluster, messages) {
            self.post(&config.target, cluster, messages, text).await?;
        }
        Ok(())
    }

    async fn post(
        &self,
        target: &Target,
        cluster: &ClusterId,
        messages: &[Message],
        text: String,
    ) -> Result<(), SendError> {
        let Some(first) = messages.first() else {
            return Ok(());
        };
        let first = &Message {
            text: printable(&first.text),
            ..first.clone()
        };
        let request = match target {
            Target::Slack(url) => self
                .http
                .post(url.0.expose())
                .json(&json!({ "text": text })),
            Target::PagerDuty {
                routing_key,
                base_url,
            } => {
                let event = pagerduty_event(routing_key, cluster, first);
                self.http
                    .post(format!("{base_url}/v2/enqueue"))
                    .json(&event)
            }
            Target::Ntfy { url, token } => {
                let request = self
                    .http
                    .post(url.0.expose())
                    .header("Title", format!("Quorate {cluster}"));
                let priority = if messages.iter().all(|message| message.is_over) {
                    "default"
                } else {
                    "high"
                };
                authorise(request, token.as_ref())
                    .map_err(SendError::Unavailable)?
                    .header("Priority", priority)
                    .body(text)
            }
            Target::Webhook { url, secret } => {
                let body = json!({ "cluster": cluster, "notice": first }).to_string();
                let signature = signature::signature(secret.expose(), http::now(), &body);
                let request = self
                    .http
                    .post(url.to_string())
                    .header("Quorate-Signature", signature);
                request
                    .header("Idempotency-Key", &first.key)
                    .header("Content-Type", "application/json")
                    .body(body)
            }
            Target::Exec { program, arguments } => {
                let ended = process::run(
                    program,
                    arguments,
                    TIMEOUT,
                    &format!("[{cluster}] {text}\n"),
                )
                .await;
                let ended = ended.map_err(|error| SendError::Unavailable(error.to_string()))?;
                return if ended.code == Some(0) {
                    Ok(())
                } else {
                    Err(SendError::Refused(ended.describe(program)))
                };
            }
            Target::Heartbeat(url) => self.http.get(url.0.expose()),
        };
        let answer = http::send(self.kind(), request)
            .await
            .map_err(|error| SendError::Unavailable(error.to_string()))?;
        if (200..300).contains(&answer.status) {
            return Ok(());
        }

        let body = target.redact(&String::from_utf8_lossy(&answer.body));
        let why = format!("it answered {}: {}", answer.status, excerpt(&body));
        Err(match answer.status {
            408 | 429 | 502.. => SendError::Unavailable(why),
            _ => SendError::Refused(why),
        })
    }
}

fn authorise(request: RequestBuilder, token: Option<&Secret>) -> Result<RequestBuilder, String> {
    let Some(token) = token else {
        return Ok(request);
    };
    let value = http::sensitive(&format!("Bearer {}", token.expose()))
        .map_err(|error| error.to_string())?;
    Ok(request.header(reqwest::header::AUTHORIZATION, value))
}

fn pagerduty_event(
    routing_key: &Secret,
    cluster: &ClusterId,
    message: &Message,
) -> serde_json::Value {
    let severity = match message.topic {
        "stuck" | "blocked" | "no-writes" | "overload" => "critical",
        "switch" | "frozen" | "drain" | "certificate" | "channel" | "version" | "watchdog"
        | "test" => "warning",
        _ => "error",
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

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Chats show the marks as they are, and a search finds the words.
        let mark = if self.is_over { "✔" } else { "⚠" };
        write!(f, "{mark} {}", printable(&self.text))
    }
}
