//! Findings: what is wrong or notable, why, and what to do. Commands, gRPC, page, metrics and notices only word them.
//!
//! | file | contents |
//! |---|---|
//! | `finding`, `kind`, `condition` | what a finding has, the table of its kinds, and what it means for users |
//! | `service` | the list of one service, from `traffic`, `dns`, `regions` and `protection` |
//! | `cluster` | what the log knows of the whole cluster. A node adds what it knows of its peers |
//!
//! A new kind needs a row in `kind`, and the code that finds it. If the row names a topic, it also has notices.

mod cluster;
pub(crate) mod condition;
mod dns;
pub(crate) mod finding;
pub(crate) mod kind;
mod protection;
mod regions;
mod service;
mod traffic;
