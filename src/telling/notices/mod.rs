//! Notices: the alerts that the cluster sends to people.
//!
//! | file | contents |
//! |---|---|
//! | `news`, `forwarding` | which notices should be open, and which wait a moment |
//! | `book`, `open`, `apply`, `restored` | which are open and which were sent, after each entry and after a restore |
//! | `pager_keys` | by which key a pager knows each |
//! | `brief`, `outage_brief`, `switch_brief` | the title and the three lines that people get |
//! | `grouping`, `group`, `summary` | which notices people get as one, when, and in which words |

pub(crate) mod apply;
pub(crate) mod book;
pub(crate) mod brief;
pub(crate) mod forwarding;
pub(crate) mod group;
pub(crate) mod grouping;
pub(crate) mod news;
pub(crate) mod open;
pub(crate) mod outage_brief;
pub(crate) mod pager_keys;
pub(crate) mod restored;
pub(crate) mod summary;
pub(crate) mod switch_brief;
