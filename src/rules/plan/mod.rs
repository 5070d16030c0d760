//! What a leader should propose, and whether the log accepts it.
//!
//! ```text
//! verdicts ─▶ due ─▶ intent ─▶ (committed) ─▶ destination, rules, gates ─▶ the decision takes effect
//! ```
//! Each type uses only those before it in this table.
//!
//! | file | contents |
//! |---|---|
//! | `moves`, `primary`, `v0` | `Moves`: the switches that health and drains ask for |
//! | `steps` | `Sequencer`: what comes next in a switch with steps |
//! | `rollout`, `practice` | `Rollouts`: traffic that moves by a person's plan |
//! | `due`, `intent`, `outside`, `withdrawal`, `succession` | `Planner`: which decision is due, and the check of a proposed one |
//! | `handover` | `Handover`: which node should lead if the leader cannot write |

pub(crate) mod due;
pub(crate) mod handover;
pub(crate) mod intent;
pub(crate) mod moves;
pub(crate) mod outside;
pub(crate) mod practice;
pub(crate) mod primary;
pub(crate) mod rollout;
pub(crate) mod steps;
pub(crate) mod succession;
pub(crate) mod v0;
pub(crate) mod withdrawal;
