//! A decision, its delivery to each record, and what people and jobs learn of both: with three regions, two providers, and
//! nameservers that are late.
//!
//! The tests use only what users have: commands, HTTP routes, notices and DNS.

mod alarms;
mod evidence;
mod lease;
mod outside;
mod publication;
mod rollouts;
mod stage;
mod ways_back;
