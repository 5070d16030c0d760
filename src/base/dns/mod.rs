//! The DNS protocol: messages, signatures, and asking every authoritative nameserver.

pub mod backoff;
pub mod nameservers;
mod stagger;
pub mod text;
pub mod tsig;
pub mod wildcard;
pub mod wire;
