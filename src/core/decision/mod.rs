//! Decisions: where traffic should be, and why.
//!
//! ```text
//! verdicts ─▶ due ─▶ intent ─▶ (committed) ─▶ authorise: destination, rules, gates ─▶ the decision takes effect
//! ```
//! A decision is complete when it is committed, and only the newest one counts. Bringing the records there is the job of
//! [`delivery`](crate::delivery). Nothing is undone: an abort or a withdrawal is a new decision, which `way_back` places.
//!
//! | file | contents |
//! |---|---|
//! | `placement`, `cause` | where traffic goes; why, with the table of what each cause may do |
//! | `due`, `outside`, `way_back` | what a leader should propose |
//! | `rules`, `checks`, `capacity`, `gates`, `action_gates`, `steady` | whether it is allowed |
//! | `authorise` | how the log checks a proposal again, and what takes effect |
//! | `lease`, `grants` | which region may run jobs, and which may write |
//! | `switch`, `evidence`, `kept`, `votes`, `sentence` | a decision as people see it, and what it rests on |
//! | `without_records` | decisions that the nodes only answer, so that nothing is delivered |
//! | `history`, `seal` | the switches that have ended, and the chain of hashes over them |

mod action_gates;
mod authorise;
mod capacity;
pub(crate) mod cause;
mod checks;
mod due;
pub(crate) mod evidence;
mod gates;
pub(crate) mod grants;
mod history;
pub(crate) mod kept;
pub(crate) mod lease;
pub(crate) mod outside;
pub(crate) mod placement;
pub(crate) mod rules;
pub(crate) mod seal;
pub(crate) mod sentence;
pub(crate) mod steady;
pub(crate) mod switch;
pub(crate) mod votes;
pub(crate) mod way_back;
mod without_records;
