//! Status: what the cluster reports to people and programs. The findings come from it.
//!
//! | file | contents |
//! |---|---|
//! | `service` | the status itself, from verdicts, decision and delivery |
//! | `readiness`, `survivors`, `unanimity` | whether traffic would move if the active region died now, also together with a node |
//! | `drain` | how far a service has left a drained region |
//! | `stakes` | the gates and the possible loss of a switch with steps, as of now |
//! | `warnings` | what the sites have noticed about probes that pass |
//! | `explain`, `forecast` | why a switch comes, or does not come |
//! | `topic`, `news`, `ends`, `notice`, `open`, `restored` | when notices begin and end, and which were sent |
//! | `grouping`, `group`, `summary` | which notices people get as one, when, and in which words |

pub(crate) mod drain;
mod ends;
pub(crate) mod explain;
mod forecast;
pub(crate) mod group;
mod grouping;
mod news;
pub(crate) mod notice;
mod open;
pub(crate) mod outlook;
pub(crate) mod readiness;
mod restored;
pub(crate) mod service;
pub(crate) mod stakes;
mod summary;
pub(crate) mod survivors;
pub(crate) mod topic;
mod unanimity;
mod warnings;
