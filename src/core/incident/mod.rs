//! Incidents: each outage of a region or of its servers, with what it meant for the users of each service. No decision depends on them.
//!
//! | file | contents |
//! |---|---|
//! | `book` | the incidents that are kept, and to which one an outage belongs |
//! | `impact`, `waves`, `dead_targets` | what an incident keeps of one service |
//! | `follow` | brings them up to date after each entry |
//! | `reports`, `witnesses` | when each node probed, and when it saw failures |
//! | `ledger`, `deaths`, `outages` | when a region or a server was dead |
//! | `exposure`, `answers`, `caches`, `ttl` | when users could get it |
//! | `count` | the figures that follow from both |
//! | `v0` | the figures of cluster version 0 |
//! | `clock`, `spans`, `periods` | time that goes on without a leader, sets of it, and their sums |

mod answers;
pub(crate) mod book;
mod caches;
pub(crate) mod clock;
mod count;
mod dead_targets;
mod deaths;
mod exposure;
mod follow;
pub(crate) mod impact;
mod ledger;
mod outages;
pub(crate) mod periods;
mod reports;
mod spans;
mod ttl;
mod v0;
pub(crate) mod waves;
mod witnesses;
