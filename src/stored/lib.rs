//! What lasts beyond a release: the formats and names of earlier ones ([`upgrade`]), and the [`recording`] of the log.

pub mod bounded;
pub mod cbor;
pub mod checksummed;
pub mod recording;
pub mod upgrade;
