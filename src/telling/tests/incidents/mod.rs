//! Outages from the first failed probe to the way back, second by second.

mod dated;
mod figures;
mod messages;
pub mod world;
