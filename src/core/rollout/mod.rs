//! Traffic that moves by a plan: rollouts in steps, and the weekly practice.

pub(crate) mod plan;
pub(crate) mod practice;
pub(crate) mod steps;
