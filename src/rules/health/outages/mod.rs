//! When regions and servers were dead, also while the cluster had no leader.
//!
//! The gate of a table needs the age of an outage. Incidents read the same ledgers.
//!
//! | file | contents |
//! |---|---|
//! | `book`, `ledger` | what is kept of all services, and of one region |
//! | `reports`, `witnesses` | when each node probed, and when it saw failures |
//! | `count`, `deaths` | when a region or a server was dead |
//! | `clock`, `spans` | time that goes on without a leader, and sets of it |

pub(crate) mod book;
pub(crate) mod clock;
pub(crate) mod count;
pub(crate) mod deaths;
pub(crate) mod ledger;
pub(crate) mod reports;
pub(crate) mod spans;
pub(crate) mod witnesses;
