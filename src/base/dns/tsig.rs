//! TSIG (RFC 8945): signs messages with the shared key and verifies the answers. It never prints the key.

use std::fmt;
use std::str::FromStr;

use data_encoding::BASE64;
use hickory_proto::op::Message;
use hickory_proto::rr::rdata::tsig::{TsigAlgorithm, TsigError};
use hickory_proto::rr::{Name, TSigner};

use crate::runtime::unix_time;
use crate::secret::Secret;
use quorate_rules::{DomainName, clip};

/// How many seconds the two clocks may differ, as recommended by RFC 8945 §10.
pub const FUDGE: u16 = 300;
/// The minimum length of a key in bytes. RFC 8945 §8 recommends more: the length of the digest, which `tsig-keygen`
/// uses.
const KEY_MIN: usize = 16;

/// The signature algorithms. Weaker ones are not supported (RFC 8945 §6 keeps SHA-1 only for old peers).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// `hmac-sha256`, which every server knows.
    HmacSha256,
    HmacSha384,
    HmacSha512,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a TSIG algorithm: use hmac-sha256, hmac-sha384 or hmac-sha512")]
pub struct AlgorithmError(String);

impl FromStr for Algorithm {
    type Err = AlgorithmError;

    fn from_str(text: &str) -> Result<Self, AlgorithmError> {
        match text
            .strip_suffix('.')
            .unwrap_or(text)
            .to_ascii_lowercase()
            .as_str()
        {
            "hmac-sha256" => Ok(Self::HmacSha256),
            "hmac-sha384" => Ok(Self::HmacSha384),
            "hmac-sha512" => Ok(Self::HmacSha512),
            _ => Err(AlgorithmError(clip(text, 40))),
        }
    }
}

impl From<Algorithm> for TsigAlgorithm {
    fn from(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::HmacSha256 => Self::HmacSha256,
            Algorithm::HmacSha384 => Self::HmacSha384,
            Algorithm::HmacSha512 => Self::HmacSha512,
        }
    }
}

/// Why a key cannot be used. Shows nothing of the secret but its length.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error(
        "the secret of TSIG key `{0}` is not base64: use the text that `tsig-keygen` or `keymgr -t` printed"
    )]
    Base64(DomainName),
    #[error(
        "the secret of TSIG key `{name}` has {length} bytes: use at least {KEY_MIN}, better 32 (`tsig-keygen`)"
    )]
    Short {
        name: DomainName,
        /// The secret's length.
        length: usize,
    },
    #[error("TSIG key `{0}`: {1}")]
    Unsupported(DomainName, String),
}

/// A shared key, ready to sign.
#[derive(Clone)]
pub struct Key {
    name: DomainName,
    signer: TSigner,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key")
            .field("name", &self.name)
            .field("algorithm", self.signer.algorithm())
            .finish_non_exhaustive()
    }
}

/// An answer after its signature was checked.
#[derive(Debug)]
pub struct Reply {
    pub message: Message,
    /// Whether it was signed with our key. BADKEY, BADSIG and errors from old servers are unsigned (RFC 8945 §5.3.2).
    pub authentic: bool,
    /// The server's error about our signature.
    pub error: Option<TsigError>,
    /// How many seconds the server's clock is ahead of ours, if its signature or its BADTIME tells.
    pub seconds_ahead: Option<i64>,
}

impl Key {
    pub fn new(name: &DomainName, algorithm: Algorithm, secret: &Secret) -> Result<Self, KeyError> {
        let bytes = BASE64
            .decode(secret.expose().as_bytes())
            .map_err(|_| KeyError::Base64(name.clone()))?;
        if bytes.len() < KEY_MIN {
            return Err(KeyError::Short {
                name: name.clone(),
                length: bytes.len(),
            });
        }
        let unsupported = |error: String| KeyError::Unsupported(name.clone(), error);
        let wire =
            Name::from_ascii(name.as_str()).map_err(|error| unsupported(error.to_string()))?;
        let signer = TSigner::new(bytes, algorithm.into(), wire, FUDGE)
            .map_err(|error| unsupported(error.to_string()))?;
        Ok(Self {
            name: name.clone(),
            signer,
        })
    }

    pub fn name(&self) -> &DomainName {
        &self.name
    }

    /// Signs the message. Returns its bytes, and the MAC that the answer's signature covers.
    pub fn sign(&self, message: &mut Message) -> Result<(Vec<u8>, Vec<u8>), String> {
        let signed = self
            .signer
            .sign_message(message, now())
            .and_then(|(record, _)| {
                let mac = record.data.mac.clone();
                message.set_signature(record);
                Ok((message.to_vec()?, mac))
            });
        signed.map_err(|error| format!("the message could not be signed: {error}"))
    }

    /// Signs like a server, which includes the MAC of the request (RFC 8945 §5.3).
    #[cfg(feature = "testing")]
    pub fn sign_answer(&self, message: &mut Message, request_mac: &[u8]) -> Vec<u8> {
        message.signature = None;
        let bytes = message.to_vec().expect("a message");
        let mac = request_mac.to_vec();
        let context = hickory_proto::rr::TSigResponseContext::new(
            message.metadata.id,
            now(),
            self.signer.clone(),
            mac,
            None,
        );
        message.set_signature(context.sign(&bytes).expect("a signature"));
        message.to_vec().expect("a message")
    }

    /// Decodes the answer to a message that was signed with `request_mac`. A wrong signature is an error. A missing one
    /// is not: the caller decides what an unsigned answer is worth.
    pub fn verify(&self, bytes: &[u8], request_mac: &[u8]) -> Result<Reply, String> {
        // Decode first, because hickory's verification cannot handle malformed messages.
        let message = Message::from_vec(bytes)
            .map_err(|error| format!("the answer is no DNS message: {error}"))?;
        let Some(tsig) = message.signature.as_ref().map(|record| record.data.clone()) else {
            return Ok(Reply {
                message,
                authentic: false,
                error: None,
                seconds_ahead: None,
            });
        };
        let server_time = (tsig.error == Some(TsigError::BadTime))
            .then(|| server_time(&tsig.other))
            .flatten();
        let seconds_ahead = server_time.map(|time| time - i64::try_from(now()).unwrap_or(i64::MAX));
        if tsig.mac.is_empty() {
            return Ok(Reply {
                message,
                authentic: false,
                error: tsig.error,
                seconds_ahead,
            });
        }
        // hickory subtracts one from the other, which would overflow.
        if tsig.time < u64::from(tsig.fudge) {
            return Err(
                "the answer's TSIG signature is of the year 1970: set the server's clock"
                    .to_owned(),
            );
        }
        let (_, _, window) = self
            .signer
            .verify_message_byte(bytes, Some(request_mac), true)
            .map_err(|error| format!("the answer's TSIG signature does not verify: {error}"))?;
        if tsig.error.is_none() && !window.contains(&now()) {
            return Err("the answer's TSIG signature is older than its own time window".to_owned());
        }
        let from_signature = || {
            i64::try_from(tsig.time)
                .ok()?
                .checked_sub(i64::try_from(now()).ok()?)
        };
        Ok(Reply {
            message,
            authentic: true,
            error: tsig.error,
            seconds_ahead: seconds_ahead.or_else(from_signature),
        })
    }
}

/// The wall clock in whole seconds, which TSIG signs. Nothing else in a write depends on it.
fn now() -> u64 {
    unix_time().as_secs()
}

/// Decodes the six bytes with the server's time that come with BADTIME (RFC 8945 §5.2.3).
fn server_time(other: &[u8]) -> Option<i64> {
    let bytes: [u8; 6] = other.try_into().ok()?;
    Some(
        bytes
            .iter()
            .fold(0, |time, byte| (time << 8) | i64::from(*byte)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_secret_is_named_by_its_key_and_never_shown() {
        let name: DomainName = "quorate-key".parse().unwrap();
        let build =
            |secret: &str| Key::new(&name, Algorithm::HmacSha256, &Secret::new(secret)).map(|_| ());
        assert_eq!(build("n0t base64!"), Err(KeyError::Base64(name.clone())));
        assert_eq!(
            build("c2hvcnQ="),
            Err(KeyError::Short {
                name: name.clone(),
                length: 5
            })
        );
        let good = Key::new(
            &name,
            Algorithm::HmacSha512,
            &Secret::new("MDEyMzQ1Njc4OWFiY2RlZg==\n"),
        )
        .unwrap();
        assert!(!format!("{good:?}").contains("0123"), "{good:?}");
    }

    #[test]
    fn only_strong_algorithms_are_known() {
        assert_eq!("HMAC-SHA256.".parse(), Ok(Algorithm::HmacSha256));
        assert!("hmac-md5".parse::<Algorithm>().is_err());
        assert!("hmac-sha1".parse::<Algorithm>().is_err());
    }

    #[test]
    fn badtime_carries_the_servers_clock() {
        assert_eq!(server_time(&[0, 0, 0x65, 0, 0, 1]), Some(0x6500_0001));
        assert_eq!(server_time(&[1, 2]), None);
    }
}
