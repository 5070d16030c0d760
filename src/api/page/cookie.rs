//! The cookie with the token of a browser that has signed in.

use axum::http::{HeaderMap, header};

use quorate_rules::SIGN_IN_LIFETIME;

/// The name of the cluster follows. Browsers keep cookies by host, and tunnels to several clusters share one.
const PREFIX: &str = "quorate-";
/// Each token costs a look at the state.
const TOKENS_LIMIT: usize = 8;

/// The tokens that a request has, for any cluster.
pub(super) fn tokens(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    cookies(headers).map(|(_, token)| token).take(TOKENS_LIMIT)
}

/// The token that a request has for this cluster.
pub(super) fn token<'h>(headers: &'h HeaderMap, cluster: &str) -> Option<&'h str> {
    let (_, token) = cookies(headers).find(|(name, _)| *name == cluster)?;
    Some(token)
}

fn cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    let lines = headers.get_all(header::COOKIE).iter();
    let pairs = lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(';'));
    pairs.filter_map(|pair| pair.trim().strip_prefix(PREFIX)?.split_once('='))
}

/// The value of `Set-Cookie`. An empty token deletes the cookie.
///
/// With `Strict`, a browser would not send it for the link of an alert. Browsers count loopback as secure.
pub(super) fn set(cluster: &str, token: &str) -> String {
    let seconds = if token.is_empty() {
        0
    } else {
        SIGN_IN_LIFETIME.as_secs()
    };
    format!("{PREFIX}{cluster}={token}; Max-Age={seconds}; Path=/; Secure; HttpOnly; SameSite=Lax")
}
