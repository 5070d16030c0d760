//! E-mail, through a server that speaks SMTP with TLS.

mod backlog;
mod compose;
mod settings;
mod smtp;
mod spool;

use std::sync::Arc;
use std::{fmt, thread};

use lettre::Address;
use tokio::sync::{Semaphore, oneshot};
use tracing::warn;

use self::backlog::Backlog;
pub use self::settings::{Encryption, Login, MailAddress, MailError, MailServer, MailSettings};
use self::smtp::{Client, Rejection};
use super::{Message, SendError, TIMEOUT};
use quorate_rules::{ClusterId, human_duration, join};

/// How many connections a channel has at once. A server that answers drop by drop keeps one beyond [`TIMEOUT`].
const CONNECTIONS_LIMIT: usize = 4;

/// Sends each message as one mail, on a new connection.
#[derive(Clone)]
pub struct Mailer {
    client: Arc<Client>,
    connections: Arc<Semaphore>,
    backlog: Arc<Backlog>,
}

impl Mailer {
    /// `authorities` is PEM with the only ones to trust. Without it, those of the system count. Does not connect.
    pub fn new(settings: MailSettings, authorities: Option<&str>) -> Result<Self, MailError> {
        Ok(Self {
            client: Arc::new(Client::new(settings, authorities)?),
            connections: Arc::new(Semaphore::new(CONNECTIONS_LIMIT)),
            backlog: Arc::default(),
        })
    }

    /// Succeeds if the server takes the mail for one recipient. Those that it puts off get it later.
    pub(super) async fn send(
        &self,
        cluster: &ClusterId,
        message: &Message,
    ) -> Result<(), SendError> {
        let mail = self.compose(cluster, message)?;
        // An end must not overtake its beginning.
        let (behind, ready): (Vec<_>, Vec<_>) = self
            .recipients()
            .partition(|recipient| self.backlog.has_mail_for(recipient));
        if ready.is_empty() {
            return Err(SendError::Unavailable(
                "earlier mails wait for all recipients".to_owned(),
            ));
        }
        let count = ready.len();
        let rejections = self.deliver(mail.clone(), ready).await?;
        if rejections.len() == count {
            return Err(SendError::Unavailable(reasons(&rejections)));
        }

        for Rejection {
            recipient,
            why,
            is_temporary,
        } in rejections
        {
            if is_temporary {
                warn!("a recipient gets an alert later: {why}");
                self.put_off(recipient, mail.clone());
            } else {
                warn!("a recipient misses an alert: {why}");
            }
        }
        for recipient in behind {
            self.put_off(recipient, mail.clone());
        }
        Ok(())
    }

    /// Succeeds only if the server takes the mail for all recipients.
    pub(super) async fn test(
        &self,
        cluster: &ClusterId,
        message: &Message,
    ) -> Result<(), SendError> {
        let mail = self.compose(cluster, message)?;
        let rejections = self.deliver(mail, self.recipients().collect()).await?;
        if rejections.is_empty() {
            Ok(())
        } else {
            Err(SendError::Refused(reasons(&rejections)))
        }
    }

    fn recipients(&self) -> impl Iterator<Item = Address> {
        self.client.settings.to.iter().map(|to| to.0.email.clone())
    }

    fn compose(&self, cluster: &ClusterId, message: &Message) -> Result<Arc<[u8]>, SendError> {
        match compose::mail(&self.client.settings, cluster, message) {
            Ok(mail) => Ok(mail.into()),
            Err(error) => Err(SendError::Refused(format!("this makes no mail: {error}"))),
        }
    }

    /// One attempt. Returns the recipients that have not got the mail.
    async fn deliver(
        &self,
        mail: Arc<[u8]>,
        recipients: Vec<Address>,
    ) -> Result<Vec<Rejection>, SendError> {
        let settings = &self.client.settings;
        let unavailable = |why: &str| SendError::Unavailable(format!("{}: {why}", settings.server));

        // The client blocks. A thread of tokio's pool would delay the node's shutdown.
        let permit = self.connections.clone().try_acquire_owned();
        let permit = permit.map_err(|_| unavailable("earlier mails still wait for its answer"))?;
        let client = self.client.clone();
        let (reply, outcome) = oneshot::channel();
        let started = thread::Builder::new()
            .name("smtp".to_owned())
            .spawn(move || {
                client.deliver(&mail, &recipients, reply);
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

fn reasons(rejections: &[Rejection]) -> String {
    join(rejections.iter().map(|rejection| &rejection.why), "; ")
}

impl fmt::Debug for Mailer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.client.settings.fmt(f)
    }
}
