//! Who may see the status page.

use std::net::IpAddr;

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use data_encoding::BASE64;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::host::names_this_machine;
use quorate_base::secret::Secret;

/// As soon as other machines can reach the page, it needs TLS, and a password or a sign-in.
#[derive(Debug)]
pub enum Access {
    /// Everybody with an account on this machine may read it.
    Local,
    /// A browser has to send this password. Only its SHA-256 is kept.
    Password([u8; 32]),
    /// Other machines can reach the page, and it has no password.
    SignedIn,
    /// Other machines can reach the page, and would send its secrets unencrypted.
    Unencrypted,
}

impl Access {
    /// For a page that is served at `address`.
    pub fn new(address: IpAddr, password: Option<&Secret>, has_tls: bool) -> Self {
        let is_local = address.to_canonical().is_loopback();
        match password {
            _ if !is_local && !has_tls => Self::Unencrypted,
            Some(password) => Self::Password(Sha256::digest(password.expose()).into()),
            None if is_local => Self::Local,
            None => Self::SignedIn,
        }
    }

    /// Whether the token of a browser is safe on its way here.
    pub(super) fn takes_sign_ins(&self) -> bool {
        !matches!(self, Self::Unencrypted)
    }

    /// Refuses a request that may not see the page without a sign-in.
    pub(super) fn check(&self, headers: &HeaderMap) -> Result<(), Box<Response>> {
        let refusal = match self {
            Self::Local if names_this_machine(headers) => return Ok(()),
            Self::Password(expected) if sent_password(headers).is_some_and(|sent| sent.ct_eq(expected).into()) => {
                return Ok(());
            }
            // A foreign website could otherwise point its own name at this machine, and read the page in a visitor's browser.
            Self::Local => (
                StatusCode::FORBIDDEN,
                "Sign in with a link from `quoratectl page sign-in`, or open this page under an IP address or as localhost. \
                 For a password, add http_password_file = \"/path\" to [node] in the node file.\n",
            )
                .into_response(),
            Self::Password(_) => {
                let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"Quorate\", charset=\"UTF-8\"")];
                (StatusCode::UNAUTHORIZED, challenge, "The password is the http_password of the node file.\n")
                    .into_response()
            }
            Self::SignedIn => (
                StatusCode::FORBIDDEN,
                "Sign in with a link from `quoratectl page sign-in`. For a password, add http_password_file = \"/path\" to \
                 [node] in the node file, and reload the node.\n",
            )
                .into_response(),
            Self::Unencrypted => (
                StatusCode::FORBIDDEN,
                "Other machines can reach this page, so it needs TLS: add http_certificate and http_key to [node] in \
                 the node file, and reload the node.\n",
            )
                .into_response(),
        };
        Err(Box::new(refusal))
    }
}

/// The SHA-256 of the password in the request. Any user name is accepted.
fn sent_password(headers: &HeaderMap) -> Option<[u8; 32]> {
    let (scheme, credentials) = headers
        .get(header::AUTHORIZATION)?
        .to_str()
        .ok()?
        .split_once(' ')?;
    let credentials = BASE64
        .decode(credentials.trim().as_bytes())
        .ok()
        .filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let colon = credentials.iter().position(|byte| *byte == b':')?;
    Some(Sha256::digest(&credentials[colon + 1..]).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(access: &Access, name: header::HeaderName, value: &str) -> u16 {
        let headers = HeaderMap::from_iter([(name, value.parse().unwrap())]);
        access
            .check(&headers)
            .map_or_else(|refusal| refusal.status().as_u16(), |()| 200)
    }

    #[test]
    fn on_loopback_only_this_machine_may_be_named() {
        let access = Access::new("::1".parse().unwrap(), None, false);
        for (host, status) in [
            ("127.0.0.1:7701", 200),
            ("[::1]:7701", 200),
            ("LocalHost", 200),
            ("192.0.2.1", 200),
            ("attacker.example:7701", 403),
            ("localhost.attacker.example", 403),
            ("127.0.0.1.attacker.example", 403),
            ("", 403),
        ] {
            assert_eq!(answer(&access, header::HOST, host), status, "{host}");
        }
        assert!(
            access.check(&HeaderMap::new()).is_err(),
            "a request without a host"
        );
    }

    #[test]
    fn other_machines_need_the_password() {
        let address = "192.0.2.1".parse().unwrap();
        assert_eq!(
            answer(&Access::new(address, None, true), header::HOST, "192.0.2.1"),
            403
        );
        let access = Access::new(address, Some(&Secret::new("a:secret")), true);
        for (credentials, status) in [
            ("ada:a:secret", 200),
            (":a:secret", 200),
            ("ada:a:secre", 401),
            ("ada:", 401),
            ("ada", 401),
            ("", 401),
        ] {
            let header = format!("Basic {}", BASE64.encode(credentials.as_bytes()));
            assert_eq!(
                answer(&access, header::AUTHORIZATION, &header),
                status,
                "{credentials}"
            );
        }
        assert_eq!(
            answer(&access, header::AUTHORIZATION, "Bearer a:secret"),
            401
        );
        assert_eq!(answer(&access, header::HOST, "192.0.2.1"), 401);
    }
}
