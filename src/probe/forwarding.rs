//! The marks that keep a probe at the region it asks, where web servers forward their visitors.

use http::{HeaderMap, HeaderName, StatusCode};

use crate::answer::quote;

/// A request with this header is served where it arrives.
pub(crate) const STAYS: HeaderName = HeaderName::from_static("quorate-here");
/// An answer with this header comes from another server.
const FORWARDED: HeaderName = HeaderName::from_static("quorate-forwarded");
const STATE: HeaderName = HeaderName::from_static("quorate-forwarding");

/// What the head of an answer says about forwarding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardingMarks {
    pub status: StatusCode,
    pub is_forwarded: bool,
    /// The word of the web server that has answered a check of forwarding.
    pub state: Option<String>,
}

impl ForwardingMarks {
    pub(crate) fn read(status: StatusCode, headers: &HeaderMap) -> Self {
        let state = headers.get(STATE).and_then(|value| value.to_str().ok());
        Self {
            status,
            is_forwarded: headers.contains_key(FORWARDED),
            state: state.map(quote),
        }
    }
}
