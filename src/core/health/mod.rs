//! What the nodes observe, and what follows from it.
//!
//! ```text
//! endpoints ─▶ reports ─▶ opinions (rise and fall) ─▶ proof of probes ─▶ counting by site ─▶ verdicts
//! ```
//! Beside the verdict, a region may be *degraded* (`lapses`, `degradation`), and its probes may pass with a `warning`.
//! Where probes test single `addresses`, each of them has a verdict too.
//! For a service without records, the nodes also compare its `dns_answers` with the active region.

mod addresses;
pub(crate) mod counting;
pub(crate) mod database;
pub(crate) mod degradation;
pub(crate) mod dns_answers;
pub(crate) mod endpoints;
mod failure;
pub(crate) mod gate;
pub(crate) mod heartbeat_trail;
pub(crate) mod lapses;
pub(crate) mod opinion;
mod proof;
pub(crate) mod replication;
pub(crate) mod report;
pub(crate) mod timing;
pub(crate) mod verdict;
pub(crate) mod warning;
