//! Channels on which people get notices: chat, pagers, phones, e-mail and your own programs.
//!
//! `node/notices.rs` decides what to send, and `node/sending.rs` who sends it and when. Each message has a key, so that a
//! receiver can recognise a duplicate.
//!
//! | file | contents |
//! |---|---|
//! | `message`, `audience`, `services` | a message, and which channel gets it |
//! | `target`, `text` | the types of channels, and the text that each can take |
//! | `queue`, `post` | what is sent next, and one attempt |
//! | `email`, `pagerduty`, `slack`, `ntfy` | what only these types need |

mod audience;
mod email;
mod message;
mod ntfy;
mod pagerduty;
mod post;
mod queue;
mod services;
mod slack;
mod target;
mod text;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::{collections::BTreeSet, time::Duration};

pub use self::email::{
    Encryption, Login, MailAddress, MailError, MailServer, MailSettings, Mailer,
};
pub use self::message::Message;
pub use self::queue::Progress;
pub use self::services::{PatternError, ServicePattern, is_chosen};
pub use self::target::{SecretUrl, Target};
use quorate_base::{http, process, signature};

/// How long a channel may take for a message.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many messages a channel for people gets as one.
const JOINED_LIMIT: usize = 20;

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

/// A channel as the node's configuration has it.
#[derive(Debug, Clone)]
pub struct ChannelConfig {
    /// Where it leads.
    pub target: Target,
    /// The only topics that it gets. `None`: all.
    pub topics: Option<BTreeSet<String>>,
    /// The only services whose notices it gets. Empty: all.
    pub services: Vec<ServicePattern>,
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
        if let (Target::Email(old), Target::Email(new)) = (&self.config().target, &new.target) {
            new.keep_backlog_beside(old);
        }
        *self.config.lock().unwrap_or_else(PoisonError::into_inner) = new;
    }

    /// Keeps what it has not delivered to everybody in this directory, and sends what an earlier process has left there.
    pub fn keep_backlog_in(&self, directory: PathBuf) {
        if let Target::Email(mailer) = &self.config().target {
            mailer.keep_backlog_in(directory);
        }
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
            Target::Email(_) => "email",
            Target::Webhook { .. } => "webhook",
            Target::Exec { .. } => "exec",
            Target::Heartbeat(_) => "heartbeat",
        }
    }

    /// Whether it is called every minute instead of getting notices.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self.config().target, Target::Heartbeat(_))
    }

    /// The most messages in a batch. A chat gets several messages as one post. The others have one title and one priority for each.
    pub fn batch_size(&self) -> usize {
        match self.config().target {
            Target::Slack(_) | Target::Exec { .. } => JOINED_LIMIT,
            _ => 1,
        }
    }
}
