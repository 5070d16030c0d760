//! Bearer tokens for the programs that use the HTTP port.

use axum::Json;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use quorate_base::secret::Secret;

/// The SHA-256 of each valid token. Without any, every request passes.
#[derive(Debug, Clone, Default)]
pub struct Tokens(Vec<[u8; 32]>);

impl Tokens {
    pub fn new(tokens: &[Secret]) -> Self {
        Self(
            tokens
                .iter()
                .map(|token| Sha256::digest(token.expose()).into())
                .collect(),
        )
    }

    /// The answer to a request without a valid token.
    pub(super) fn refusal(&self, headers: &HeaderMap) -> Option<Response> {
        if self.0.is_empty() {
            return None;
        }
        let why = match sent_token(headers) {
            Some(sent) if self.0.iter().any(|valid| sent.ct_eq(valid).into()) => return None,
            Some(_) => "this token is not among those of http_token in the node file",
            None => "this node asks for a token: send `Authorization: Bearer TOKEN`",
        };
        // The body is that of a lease which this node cannot tell, so that a client asks the next node.
        let body = Json(json!({ "why": why, "is_known": false }));
        Some(
            (
                StatusCode::UNAUTHORIZED,
                [(header::WWW_AUTHENTICATE, "Bearer realm=\"Quorate\"")],
                body,
            )
                .into_response(),
        )
    }
}

/// The SHA-256 of the token in the request.
fn sent_token(headers: &HeaderMap) -> Option<[u8; 32]> {
    let (scheme, token) = headers
        .get(header::AUTHORIZATION)?
        .to_str()
        .ok()?
        .split_once(' ')?;
    scheme
        .eq_ignore_ascii_case("bearer")
        .then(|| Sha256::digest(token.trim()).into())
}
