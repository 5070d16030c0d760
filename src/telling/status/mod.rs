//! How a service is, and why. The findings come from it.
//!
//! | file | contents |
//! |---|---|
//! | `service` | the status itself, from verdicts, decision and delivery |
//! | `users`, `answered` | what DNS answers, and what of that fails |
//! | `prospect`, `situation` | until when users suffer, and whether that needs a person; the same in three sentences |
//! | `readiness`, `survivors`, `unanimity`, `step_defects` | whether traffic would move if the active region died now, also together with a node |
//! | `explain`, `forecast`, `outlook` | why a switch comes or does not, and where traffic will go |
//! | `switch`, `stakes`, `pointer` | a switch in words, what it may lose, and the command that a reason points to |
//! | `drain`, `deploy` | how far a service has left a drained region; which failures a deploy explains |
//! | `failure`, `warnings`, `dns_answers`, `watchdogs`, `setup` | what probes, nameservers, watchdogs and the checks of the set-up say |
//! | `version` | the way to a newer cluster version |

pub(crate) mod answered;
pub(crate) mod deploy;
pub(crate) mod dns_answers;
pub(crate) mod drain;
pub(crate) mod explain;
pub(crate) mod failure;
pub(crate) mod forecast;
pub(crate) mod outlook;
pub(crate) mod pointer;
pub(crate) mod prospect;
pub(crate) mod readiness;
pub(crate) mod service;
pub(crate) mod setup;
pub(crate) mod situation;
pub(crate) mod stakes;
pub(crate) mod step_defects;
pub(crate) mod survivors;
pub(crate) mod switch;
pub(crate) mod unanimity;
pub(crate) mod users;
pub(crate) mod version;
pub(crate) mod warnings;
pub(crate) mod watchdogs;
