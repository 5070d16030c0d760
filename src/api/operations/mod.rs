//! What people and programs can do to a cluster, whichever transport they use.
//!
//! ```text
//! transport ─▶ Caller and plain values ─▶ method of Operations ─▶ plain values, or an OperationError
//!                                          │ 1. checks the role (caller)
//!                                          │ 2. checks what the state cannot judge, such as a failing probe
//!                                          │ 3. rehearses the action on a copy of the state (consequences)
//!                                          └ 4. proposes it with the caller's name, which writes the audit entry
//! ```
//! `rules` decides what is allowed when it applies the proposal. So the audit log also has what it refuses.
//!
//! Each file adds the methods of one job to [`Operations`]. None of them knows gRPC, HTTP or a protobuf message.

mod caller;
pub mod consequences;
mod context;
pub mod deeds;
pub mod deploy;
pub mod drain;
pub mod drain_region;
pub mod drain_server;
pub mod drill;
mod error;
pub mod failover_time;
mod forwarding;
pub mod freeze;
pub mod holds;
pub mod home;
pub mod input;
pub(crate) mod inspection;
mod intervene;
pub mod leaving;
pub mod members;
pub mod provider_test;
mod removal_previews;
mod revoke;
pub mod rollout;
pub mod services;
pub mod sign_in;
pub mod switch;
mod version;
mod watchdogs;
mod zone_listing;

pub use caller::{Caller, Permission};
pub use context::{Change, Operations};
pub use error::{OperationError, Problem};
