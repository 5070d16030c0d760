//! Signs the calls of a webhook, so that its server can tell them from those of strangers.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::secret::Secret;

/// The minimum length of the secret in bytes.
const SECRET_MIN: usize = 16;

/// Refuses a secret that could be guessed.
pub fn check_secret(secret: &Secret) -> Result<(), String> {
    let length = secret.expose().len();
    if length < SECRET_MIN {
        return Err(format!(
            "the secret has {length} bytes: use at least {SECRET_MIN}, better `openssl rand -hex 32`"
        ));
    }
    Ok(())
}

/// `t=<time>,v1=<hex of HMAC-SHA256 over "<time>.<body>">`
pub fn signature(secret: &str, time: i64, body: &str) -> String {
    let mut mac =
        Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("HMAC takes a key of any length");
    mac.update(format!("{time}.{body}").as_bytes());
    format!("t={time},v1={}", hex::encode(mac.finalize().into_bytes()))
}
