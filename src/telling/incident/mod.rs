//! Incidents: each outage of a region or of its servers, with what it meant for the users of each service.
//!
//! The rules count when something was dead. This folder adds when users could get it.
//!
//! | file | contents |
//! |---|---|
//! | `book`, `stored` | the incidents that are kept, to which one an outage belongs, and their form in a snapshot |
//! | `impact`, `waves`, `dead_targets` | what an incident keeps of one service |
//! | `follow` | brings them up to date after each entry |
//! | `exposure`, `answers`, `late_nameservers`, `caches`, `dead_values`, `ttl` | when users could get a region or a server |
//! | `outages`, `count`, `periods` | the figures that follow |
//! | `downtime` | the same over thirteen months |
//! | `deploys` | which outages are planned work, and do not count |
//! | `v0` | the figures of cluster version 0 |

pub(crate) mod answers;
pub(crate) mod book;
pub(crate) mod caches;
pub(crate) mod count;
pub(crate) mod dead_targets;
pub(crate) mod dead_values;
pub(crate) mod deploys;
pub(crate) mod downtime;
pub(crate) mod exposure;
pub(crate) mod follow;
mod forwarding;
pub(crate) mod impact;
pub(crate) mod late_nameservers;
pub(crate) mod outages;
pub(crate) mod periods;
pub(crate) mod stored;
pub(crate) mod ttl;
pub(crate) mod v0;
pub(crate) mod waves;
