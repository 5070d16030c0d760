//! E-mail, through a server that speaks SMTP with TLS.

mod compose;
mod settings;
mod smtp;

use std::sync::Arc;
use std::{fmt, thread};

use tokio::sync::{Semaphore, oneshot};

pub use self::settings::{Encryption, Login, MailAddress, MailError, MailServer, MailSettings};
use self::smtp::Client;
use super::{Message, SendError, TIMEOUT};
use quorate_rules::{ClusterId, human_duration};

/// How many connections a channel has at once. A server that answers drop by drop keeps one beyond [`TIMEOUT`].
const CONNECTIONS_LIMIT: usize = 4;

/// Sends each message as one mail, on a new connection.
#[derive(Clone)]
pub struct Mailer {
    client: Arc<Client>,
    connections: Arc<Semaphore>,
}

impl Mailer {
    /// `authorities` is PEM with the only ones to trust. Without it, those of the system count. Does not connect.
    pub fn new(settings: MailSettings, authorities: Option<&str>) -> Result<Self, MailError> {
        Ok(Self {
            client: Arc::new(Client::new(settings, authorities)?),
            connections: Arc::new(Semaphore::new(CONNECTIONS_LIMIT)),
        })
    }

    /// Succeeds if the server takes the mail for one recipient. Returns why it refused each of the others.
    pub(super) async fn send(
        &self,
        cluster: &ClusterId,
        message: &Message,
    ) -> Result<Vec<String>, SendError> {
        let settings = &self.client.settings;
        let mail = compose::mail(settings, cluster, message)
            .map_err(|error| SendError::Refused(format!("this makes no mail: {error}")))?;
        let unavailable = |why: &str| SendError::Unavailable(format!("{}: {why}", settings.server));

        // The client blocks. A thread of tokio's pool would delay the node's shutdown.
        let permit = self.connections.clone().try_acquire_owned();
        let permit = permit.map_err(|_| unavailable("earlier mails still wait for its answer"))?;
        let client = self.client.clone();
        let (reply, outcome) = oneshot::channel();
        let started = thread::Builder::new()
            .name("smtp".to_owned())
            .spawn(move || {
                client.deliver(&mail, reply);
                drop(permit);
            });
        started.map_err(|error| unavailable(&format!("no thread can call it: {error}")))?;

        match tokio::time::timeout(TIMEOUT, outcome).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err(unavailable("the code that sends mail panicked")),
            Err(_) => Err(unavailable(&format!(
                "it did not take the mail within {}",
                human_duration(TIMEOUT)
            ))),
        }
    }
}

impl fmt::Debug for Mailer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.client.settings.fmt(f)
    }
}
