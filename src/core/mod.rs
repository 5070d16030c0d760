//! The failover protocol: pure and deterministic, without I/O, clocks, randomness, async or hash order.
//!
//! ```text
//! reports ─▶ opinions (rise and fall) ─▶ verdicts (a quorum of sites) ─▶ due ─▶ rules ─▶ switch
//! ```
//! Start with `state`. `state::State::apply` is the only way in: it takes a committed command with the leader's stamps and
//! changes the state. `state::State::due` says what a leader should propose, and `apply` checks that proposal again.
//!
//! The files build on each other without a circle:
//!
//! | | |
//! |---|---|
//! | `names`, `text` | what everything else is keyed by; texts for people |
//! | `record`, `window`, `guard`, `service`, `draft` | what an operator configures, and its validation |
//! | `report`, `opinion`, `verdict` | what the nodes observe, and what follows |
//! | `rules`, `steady`, `replication`, `rollout`, `switch`, `seal` | a switch, the rules for it, and its evidence |
//! | `sentence`, `effect` | why the state is as it is, and what a new service file changes |
//! | `audit`, `command`, `version` | what the log carries, and the version of the rules that apply it |
//! | `state` | the replicated state, and all decisions |
//!
//! What is absent on purpose: clocks (log time comes with the command), `HashMap` (hash order differs between nodes), and any
//! crate but serde, `smol_str` and thiserror. To seal evidence takes sha2, hex and `serde_json`, which are as pure.
//! Clippy denies the first two.
#![deny(clippy::disallowed_methods, clippy::disallowed_types)]

mod audit;
mod command;
pub mod draft;
mod effect;
mod guard;
mod names;
mod notice;
mod opinion;
mod record;
mod refusal;
mod replication;
mod report;
mod revocation;
mod rollout;
mod rules;
mod sabotage;
mod seal;
mod sentence;
mod service;
mod state;
mod steady;
mod switch;
#[cfg(test)]
pub(crate) mod tests;
mod text;
mod verdict;
mod version;
mod window;

pub use self::audit::*;
pub use self::command::*;
pub use self::effect::*;
pub use self::guard::*;
pub use self::names::*;
pub use self::notice::*;
pub use self::opinion::*;
pub use self::record::*;
pub use self::replication::*;
pub use self::report::*;
pub use self::revocation::*;
pub use self::rollout::*;
pub use self::rules::*;
pub use self::sabotage::*;
pub use self::seal::*;
pub use self::sentence::*;
pub use self::service::*;
pub use self::state::explain::Explanation;
pub use self::state::*;
pub use self::steady::*;
pub use self::switch::*;
pub use self::text::*;
pub use self::verdict::*;
pub use self::version::*;
pub use self::window::*;
