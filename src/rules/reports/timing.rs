//! When a node saw endpoints fail. A report may come minutes later, so it says how long ago that was. No verdict reads it.

use serde::{Deserialize, Serialize};

use crate::model::names::EndpointId;

/// The part of a report that dates failures. All ages are in ms before the report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// Differs between two starts of the node.
    #[serde(rename = "p")]
    pub process: u64,
    /// For how long the node has not been blind; `None` if it is.
    #[serde(rename = "s")]
    pub seeing_for: Option<u64>,
    /// Those that have begun or ended since the last accepted report. A full report also has those that go on.
    #[serde(rename = "f", default, skip_serializing_if = "Vec::is_empty")]
    pub streaks: Vec<ReportedStreak>,
}

/// A time in which an endpoint was down for one node: from the first of `fall` failures to the first of `rise` passes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedStreak {
    #[serde(rename = "e")]
    pub endpoint: EndpointId,
    /// Counts the endpoint's streaks in this process.
    #[serde(rename = "k")]
    pub number: u32,
    #[serde(rename = "b")]
    pub began_ago: u64,
    /// How it ended, and how long ago.
    #[serde(rename = "x", default, skip_serializing_if = "Option::is_none")]
    pub end: Option<(StreakEnd, u64)>,
    /// Why the probe failed, if the streak ended before a run could say so.
    #[serde(rename = "r", default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreakEnd {
    #[serde(rename = "p")]
    Passed,
    /// The node became blind, or stopped. The endpoint may still be down.
    #[serde(rename = "l")]
    SightLost,
}

impl ReportedStreak {
    /// About how many bytes it takes in a report.
    pub fn length(&self) -> usize {
        32 + self.reason.len()
    }
}
