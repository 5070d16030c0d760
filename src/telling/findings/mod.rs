//! Findings: what is wrong or notable, why, and what to do. Commands, gRPC, page, metrics and notices only word them.
//!
//! | file | contents |
//! |---|---|
//! | `finding`, `condition` | what a finding has, and what it means for users |
//! | `kind`, `kinds` | what makes a kind of finding; every kind |
//! | `survey`, `end` | looks for all kinds; ends their notices |
//! | `topic` | which finding a topic of the log stands for |

pub(crate) mod advice;
pub(crate) mod condition;
pub(crate) mod end;
pub(crate) mod finding;
pub(crate) mod kind;
pub(crate) mod kinds;
pub(crate) mod survey;
pub(crate) mod topic;
