//! The state of one service. Nothing here sees another service, a report or the clock.
//!
//! | file | contents |
//! |---|---|
//! | `state`, `parts`, `map` | the service, its parts, and all services together |
//! | `health`, `drains`, `takeover`, `falls` | its verdicts, what drains make of them, and which targets have died with traffic |
//! | `switches`, `without_records`, `history`, `way_back` | how a switch takes effect and ends, and where traffic can go back to |
//! | `delivery`, `records`, `answers`, `adoption` | how its records follow, and whose values they have |
//! | `steps`, `advance`, `step_checks`, `readings` | its steps and gates |
//! | `grants`, `watchdogs` | its leases, and the watchdogs that hold them |
//! | `practice`, `deploys` | its weekly practice; the jobs that deploy it |

pub(crate) mod adoption;
pub(crate) mod advance;
pub(crate) mod answers;
pub(crate) mod delivery;
pub(crate) mod deploys;
pub(crate) mod drains;
pub(crate) mod falls;
mod forwarding;
pub(crate) mod grants;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod map;
pub(crate) mod parts;
pub(crate) mod practice;
pub(crate) mod readings;
pub(crate) mod records;
pub(crate) mod state;
pub(crate) mod step_checks;
pub(crate) mod steps;
pub(crate) mod switches;
pub(crate) mod takeover;
mod unanswered;
pub(crate) mod watchdogs;
pub(crate) mod way_back;
pub(crate) mod without_records;
