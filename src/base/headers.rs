//! Which headers of a request carry credentials, and which frame it.

use crate::url;

/// Request headers that carry credentials, and that no answer has.
const CREDENTIALS: [&str; 12] = [
    "api-key",
    "apikey",
    "authorization",
    "cf-access-client-id",
    "cf-access-client-secret",
    "cookie",
    "oh-dear-health-check-secret",
    "private-token",
    "proxy-authorization",
    "x-access-token",
    "x-api-key",
    "x-auth-token",
];

/// Whether the sender itself decides this header (in lower case), because it frames the request.
pub fn is_reserved_header(name: &str) -> bool {
    const RESERVED: [&str; 9] = [
        "connection",
        "content-length",
        "expect",
        "host",
        "keep-alive",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    ];
    RESERVED.contains(&name) || name.starts_with("proxy-")
}

/// Whether this is a credential of a request, wherever it stands.
pub fn is_credential(name: &str, value: &str) -> bool {
    let (name, value) = (name.to_ascii_lowercase(), value.trim().to_ascii_lowercase());
    let has_scheme = value.starts_with("bearer ") || value.starts_with("basic ");
    CREDENTIALS.contains(&name.as_str()) || has_scheme && !name.ends_with("authenticate")
}

/// Whether a header's value may be a secret. No message may repeat such a line.
pub fn is_secret_header(name: &str, value: &str) -> bool {
    is_credential(name, value)
        || url::is_secret_name(name) && !name.eq_ignore_ascii_case("idempotency-key")
}
