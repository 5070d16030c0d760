//! Notices: the alerts that the cluster sends to people.
//!
//! | file | contents |
//! |---|---|
//! | `news` | which notices should be open |
//! | `book`, `open`, `apply`, `restored` | which are open and which were sent, after each entry and after a restore |
//! | `grouping`, `group`, `summary` | which notices people get as one, when, and in which words |

pub(crate) mod apply;
pub(crate) mod book;
pub(crate) mod group;
pub(crate) mod grouping;
pub(crate) mod news;
pub(crate) mod open;
pub(crate) mod restored;
pub(crate) mod summary;
