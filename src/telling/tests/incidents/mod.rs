//! Outages from the first failed probe to the way back, second by second.

mod dated;
mod deploys;
mod figures;
mod messages;
pub mod world;
