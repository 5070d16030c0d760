//! What a channel needs to send mail.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

use lettre::message::Mailbox;

use quorate_base::secret::Secret;

const STARTTLS_PORT: u16 = 587;
const IMPLICIT_TLS_PORT: u16 = 465;

/// What is wrong with a setting.
#[derive(Debug, thiserror::Error)]
pub enum MailError {
    #[error("write a host and perhaps its port, such as smtp.example.com:587")]
    Server,
    #[error("write \"starttls\" or \"implicit\": mail is never sent without TLS")]
    Encryption,
    #[error("write one address, such as \"ops@example.com\" or \"Ops <ops@example.com>\"")]
    Address,
    #[error("the address itself must be ASCII: write its domain as xn--…")]
    NotAscii,
    #[error("no authority can verify the server: {0}")]
    Authorities(String),
}

#[derive(Debug, Clone)]
pub struct MailSettings {
    pub server: MailServer,
    /// `None` for a relay that knows the node by its address.
    pub login: Option<Login>,
    pub from: MailAddress,
    pub to: Vec<MailAddress>,
}

#[derive(Debug, Clone)]
pub struct Login {
    pub user: String,
    pub password: Secret,
}

/// When TLS begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    /// After the greeting. A server that does not offer it gets nothing.
    Starttls,
    /// With the first byte.
    Implicit,
}

impl FromStr for Encryption {
    type Err = MailError;

    fn from_str(text: &str) -> Result<Self, MailError> {
        match &*text.to_ascii_lowercase() {
            "starttls" => Ok(Self::Starttls),
            "implicit" => Ok(Self::Implicit),
            _ => Err(MailError::Encryption),
        }
    }
}

#[derive(Debug, Clone)]
pub struct MailServer {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) encryption: Encryption,
}

impl MailServer {
    /// Reads `HOST[:PORT]`. The port and the encryption are each other's default (RFC 8314).
    pub fn new(text: &str, encryption: Option<Encryption>) -> Result<Self, MailError> {
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| MailError::Server)?),
            None if encryption == Some(Encryption::Implicit) => (text, IMPLICIT_TLS_PORT),
            None => (text, STARTTLS_PORT),
        };

        let in_brackets = host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        let is_valid = match in_brackets {
            Some(address) => address.parse::<Ipv6Addr>().is_ok(),
            None => host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)),
        };
        if !is_valid || host.is_empty() || port == 0 {
            return Err(MailError::Server);
        }

        Ok(Self {
            host: in_brackets.unwrap_or(host).to_owned(),
            port,
            encryption: encryption.unwrap_or(match port {
                IMPLICIT_TLS_PORT => Encryption::Implicit,
                _ => Encryption::Starttls,
            }),
        })
    }
}

impl fmt::Display for MailServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} port {}", self.host, self.port)
    }
}

/// An address, perhaps with a name.
#[derive(Debug, Clone)]
pub struct MailAddress(pub(super) Mailbox);

impl FromStr for MailAddress {
    type Err = MailError;

    fn from_str(text: &str) -> Result<Self, MailError> {
        if text.contains(char::is_control) {
            return Err(MailError::Address);
        }
        let mailbox: Mailbox = text.parse().map_err(|_| MailError::Address)?;
        // Any other needs SMTPUTF8 of every server on the way.
        if !mailbox.email.to_string().is_ascii() {
            return Err(MailError::NotAscii);
        }
        Ok(Self(mailbox))
    }
}
