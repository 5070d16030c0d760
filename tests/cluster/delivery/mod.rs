//! A decision, its delivery to each record, and what people learn of both, with real nameservers that are late.
//!
//! The tests use only what users have: commands, HTTP routes, notices and DNS.

mod publication;
mod rollouts;
mod stage;
