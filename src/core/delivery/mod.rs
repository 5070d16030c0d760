//! Delivery: what is known of each record, on its way to the decision in effect.
//!
//! The leader runs one loop for each record, during a switch and between switches, and logs what changes. This folder keeps those
//! reports and draws the conclusions: when a switch is written and observed, where traffic is, and what is late. Only a report
//! moves a record on. Time never does (invariant 17).
//!
//! | file | contents |
//! |---|---|
//! | `record` | one record, and the reports about it |
//! | `records` | all records of a service, and where its traffic is |
//! | `answers`, `values` | what records should answer, and whose values they have |
//! | `high_ttl` | a TTL that comes back higher than it was written |
//! | `adoption` | the placement that records answer before Quorate writes them |
//! | `reports` | how a report changes the service and its open switch |

mod adoption;
mod answers;
pub(crate) mod high_ttl;
pub(crate) mod record;
pub(crate) mod records;
mod reports;
pub(crate) mod values;
