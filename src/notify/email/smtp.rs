//! One conversation with a mail server. It blocks.
//!
//! Only a permanent answer to the mail itself refuses a message. Every other failure would meet a plainer message too, and more
//! attempts with a wrong password would only lock the account.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use data_encoding::BASE64;
use lettre::Address;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{
    Certificate, CertificateStore, SmtpConnection, TlsParameters,
};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::ClientId;
use tokio::sync::oneshot;

use super::{Encryption, Login, MailError, MailSettings};
use crate::SendError;
use quorate_rules::excerpt;

/// The longest wait for a connection or an answer. After a silent address, it leaves time for the next one.
const STEP_TIMEOUT: Duration = Duration::from_secs(7);

/// A recipient for whom the server takes no mail.
pub(super) struct Rejection {
    pub recipient: Address,
    pub why: String,
    pub is_temporary: bool,
}

/// After a success, all other recipients have the mail.
type Outcome = Result<Vec<Rejection>, SendError>;

pub(super) struct Client {
    pub settings: MailSettings,
    tls: TlsParameters,
}

impl Client {
    pub fn new(settings: MailSettings, authorities: Option<&str>) -> Result<Self, MailError> {
        let unusable = |error: Error| MailError::Authorities(cause(&error));
        let mut tls = TlsParameters::builder(settings.server.host.clone());
        if let Some(pem) = authorities {
            tls = tls
                .certificate_store(CertificateStore::None)
                .add_root_certificate(Certificate::from_pem(pem.as_bytes()).map_err(unusable)?);
        }
        let tls = tls.build_rustls().map_err(unusable)?;
        Ok(Self { settings, tls })
    }

    pub fn deliver(&self, mail: &[u8], recipients: &[Address], reply: oneshot::Sender<Outcome>) {
        match self.connect() {
            Ok(mut connection) => {
                let outcome = self
                    .log_in(&mut connection)
                    .and_then(|()| self.submit(&mut connection, mail, recipients, &reply));
                // The caller does not wait for the answer to QUIT, which changes nothing.
                drop(reply.send(outcome));
                connection.abort();
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// Returns only a connection with TLS, to a verified server.
    fn connect(&self) -> Result<SmtpConnection, SendError> {
        let server = &self.settings.server;
        let own_name = ClientId::Domain(self.settings.from.0.email.domain().to_owned());
        let (tls, step) = match server.encryption {
            Encryption::Implicit => (Some(&self.tls), "connecting with tls = \"implicit\""),
            Encryption::Starttls => (None, "connecting with tls = \"starttls\""),
        };
        let failed = |error| self.unavailable(step, &error);

        let address = (server.host.as_str(), server.port);
        let mut connection =
            SmtpConnection::connect(address, Some(STEP_TIMEOUT), &own_name, tls, None)
                .map_err(failed)?;
        if !connection.is_encrypted() {
            connection.starttls(&self.tls, &own_name).map_err(failed)?;
        }
        Ok(connection)
    }

    fn log_in(&self, connection: &mut SmtpConnection) -> Result<(), SendError> {
        if let Some(Login { user, password }) = &self.settings.login {
            let credentials = Credentials::new(user.clone(), password.expose().to_owned());
            connection
                .auth(DEFAULT_MECHANISMS, &credentials)
                .map_err(|error| self.unavailable("logging in", &error))?;
        }
        Ok(())
    }

    fn submit(
        &self,
        connection: &mut SmtpConnection,
        mail: &[u8],
        recipients: &[Address],
        caller: &oneshot::Sender<Outcome>,
    ) -> Outcome {
        let sender = &self.settings.from.0.email;
        connection
            .command(Mail::new(Some(sender.clone()), vec![]))
            .map_err(|error| self.unavailable(&format!("sending from {sender}"), &error))?;

        // One closed mailbox must not keep an alarm from the others.
        let mut rejections = vec![];
        for recipient in recipients {
            if let Err(error) = connection.command(Rcpt::new(recipient.clone(), vec![])) {
                let why = self.describe(&format!("sending to {recipient}"), &error);
                if error.status().is_none() {
                    return Err(SendError::Unavailable(why));
                }
                rejections.push(Rejection {
                    recipient: recipient.clone(),
                    why,
                    is_temporary: error.is_transient(),
                });
            }
        }
        // A caller that has given up will send the mail again.
        if rejections.len() == recipients.len() || caller.is_closed() {
            return Ok(rejections);
        }

        let step = "sending the mail";
        connection
            .command(Data)
            .map_err(|error| self.unavailable(step, &error))?;
        match connection.message(mail) {
            Ok(_) => Ok(rejections),
            Err(error) if error.is_permanent() => {
                Err(SendError::Refused(self.describe(step, &error)))
            }
            Err(error) => Err(self.unavailable(step, &error)),
        }
    }

    fn unavailable(&self, step: &str, error: &Error) -> SendError {
        SendError::Unavailable(self.describe(step, error))
    }

    /// `smtp.example.com port 587, logging in: it answered 535: wrong password`
    fn describe(&self, step: &str, error: &Error) -> String {
        let mut why = cause(error);
        // A server may repeat the line that it refuses.
        if let Some(Login { user, password }) = &self.settings.login {
            let password = password.expose();
            for sent in [&format!("\0{user}\0{password}"), password] {
                why = why.replace(&BASE64.encode(sent.as_bytes()), "…");
            }
            why = why.replace(password, "…");
        }
        format!("{}, {step}: {}", self.settings.server, excerpt(&why))
    }
}

fn cause(error: &Error) -> String {
    let source = error.source().unwrap_or(error);
    match (error.status(), source.downcast_ref().map(io::Error::kind)) {
        (Some(code), _) => format!("it answered {code}: {source}"),
        (None, Some(io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)) => {
            "it does not answer".to_owned()
        }
        (None, _) => source.to_string(),
    }
}
