//! The words for values that the rules compute, but do not store.
//!
//! The rules word only what is in the state, in an answer to a command or in evidence, and what programs without this crate print.

pub(crate) mod records;
mod rollout;
pub(crate) mod spoken;
pub(crate) mod steps;
mod watchdogs;

/// A value of the rules that people read.
pub trait Describe {
    /// A clause without a capital and without a full stop.
    fn describe(&self) -> String;
}
