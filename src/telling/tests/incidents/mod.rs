//! Outages from the first failed probe to the way back, second by second.

mod alerts;
mod dated;
mod deploys;
mod downtime;
mod figures;
mod forwarding;
mod messages;
pub mod world;
