//! The parts of a service's state. No field is visible outside this folder, so a part's methods are all that can happen to it.

pub(crate) mod decisions;
pub(crate) mod ended;
pub(crate) mod falls;
pub(crate) mod file;
pub(crate) mod history;
pub(crate) mod holds;
pub(crate) mod leases;
pub(crate) mod plans;
pub(crate) mod readings;
pub(crate) mod steady;
pub(crate) mod stored;
pub(crate) mod verdicts;
