//! Whether a switch is allowed. A rule only answers: `plan` decides by the answers.
//!
//! | file | contents |
//! |---|---|
//! | `tables`, `action_gates`, `loss` | `Gates`: what is known of a standby's data, and what a switch may lose |
//! | `switch`, `capacity`, `degradation`, `drift` | `Checks`: the answer of every rule |
//! | `request` | what a person's switch would have to override |

pub(crate) mod action_gates;
pub(crate) mod capacity;
pub(crate) mod degradation;
pub(crate) mod drift;
pub(crate) mod loss;
pub(crate) mod request;
pub(crate) mod switch;
pub(crate) mod tables;
