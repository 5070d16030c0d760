//! The telling: what the cluster reports to people and programs. It reads the rules, and decides nothing.
//!
//! ```text
//! rules ─▶ STATUS ─▶ FINDINGS ─▶ NOTICES
//!    └───▶ INCIDENTS
//! ```
//! [`ClusterState`] is the rules' state together with the notices and incidents. It is as pure as the rules.
//!
//! | folder | contents |
//! |---|---|
//! | `status` | how a service is, whether it is protected, and why it switches or does not |
//! | `findings` | what is wrong, why, and what to do |
//! | `notices` | the alerts for people, and which were sent |
//! | `incident` | outages, and for how long they affected users |
//! | `wording` | the words for what the rules wait for, and for what holds them: [`Describe`] |
//! | `tests` | what it reports in the scenarios of the rules |
//!
//! # What a change needs
//!
//! Findings, explanations and all words can change with any release.
//!
//! Notices and incidents follow the log and are in snapshots, but the hash that nodes compare leaves them out from cluster version 2 on.
//! So during an upgrade, two nodes may count an incident differently. The earlier release must still be able to read the snapshot.
//!
//! Below version 2, what they store must stay as it is: ask [`Version::hashes_telling`](quorate_rules::Version::hashes_telling).
//! Such a cluster can go back to Quorate 0.3.0, which hashes everything, and would refuse a node that has counted differently.
//! `tests/pinned_log` fails if that changes.
#![deny(clippy::disallowed_methods, clippy::disallowed_types)]

mod findings;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod incident;
mod notices;
mod state;
mod status;
#[cfg(test)]
mod tests;
mod wording;

pub use self::findings::advice::Advice;
pub use self::findings::condition::{Condition, Severity};
pub use self::findings::finding::Finding;
pub use self::findings::kind::{FindingKind, NoticeTopic, Urgency};
pub use self::findings::topic::TopicMeaning;
pub use self::incident::book::Incident;
pub use self::incident::downtime::{AVAILABILITY_KEPT, Uptime};
pub use self::incident::impact::{Impact, Move, NameserverChange, Relapse};
pub use self::incident::periods::Availability;
pub use self::incident::waves::{DeadTarget, Wave};
pub use self::notices::book::{Audience, CHANNELS_LIMIT, Notice, Notices, Route, Summary};
pub use self::state::ClusterState;
pub use self::status::deploy::deploy_explains_harm;
pub use self::status::drain::{DrainHold, DrainProgress};
pub use self::status::explain::Explanation;
pub use self::status::forecast::RuleForecast;
pub use self::status::outlook::{ComingMove, Homecoming};
pub use self::status::pointer::Pointer;
pub use self::status::prospect::Prospect;
pub use self::status::readiness::{Defect, Hindrance, Readiness};
pub use self::status::service::{FailoverStatus, ServiceStatus, failover_status};
pub use self::status::situation::{Situation, word_loss};
pub use self::status::stakes::Stakes;
pub use self::status::step_defects::StepDefect;
pub use self::status::survivors::{Gap, Risk};
pub use self::status::switch::describe_switch;
pub use self::status::version::describe_version;
pub use self::wording::Describe;
pub use self::wording::records::describe_records;
pub use self::wording::spoken::sentence;
