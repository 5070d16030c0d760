//! A decision: where traffic should be, and why.
//!
//! A decision is complete when it is committed, and only the newest one counts. Bringing the records there is the job of `delivery`.
//! Nothing is undone: an abort or a withdrawal is a new decision.
//!
//! | file | contents |
//! |---|---|
//! | `placement`, `target`, `cause` | where traffic goes; why, with the table of what each cause may do |
//! | `rules`, `sentence` | the rules that it must pass, and their answers |
//! | `switch`, `evidence`, `kept` | a decision as people see it, and what it rests on |
//! | `procedure`, `pending`, `preflight`, `intervention` | its steps, and what a person can do about them |
//! | `rollout` | a plan of several decisions |

pub(crate) mod cause;
pub(crate) mod evidence;
pub(crate) mod intervention;
pub(crate) mod kept;
pub(crate) mod pending;
pub(crate) mod placement;
pub(crate) mod preflight;
pub(crate) mod procedure;
pub(crate) mod rollout;
pub(crate) mod rules;
pub(crate) mod sentence;
pub(crate) mod switch;
pub(crate) mod target;
