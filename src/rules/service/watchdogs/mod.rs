//! What a service knows of its watchdogs: their `signs`, the `briefing` that they get, pauses (`keeping`), and what holds a fence (`clearance`).

pub(crate) mod briefing;
pub(crate) mod clearance;
pub(crate) mod keeping;
pub(crate) mod signs;
