//! Providers that you write yourself, for what Quorate does not know: a program ([`exec`]) or an HTTP endpoint
//! ([`webhook`]).
//!
//! Both get the same question and give the same answer; [`protocol`] describes it.

pub mod exec;
mod kind;
pub mod protocol;
pub mod webhook;

pub(super) use kind::{EXEC, WEBHOOK};
