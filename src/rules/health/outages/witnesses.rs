//! When each node was probing, and when it saw an endpoint fail. Unlike an opinion, this outlasts an election.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::health::outages::spans::Spans;
use crate::model::names::{EndpointId, NodeId, Site};
use crate::reports::timing::StreakEnd;

pub type Witnesses = BTreeMap<NodeId, Witness>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    pub site: Site,
    pub process: u64,
    /// Its first report as a voter. The state has ignored what it reported before.
    pub joined: u64,
    /// Its last report.
    pub heard: u64,
    pub is_seeing: bool,
    /// When it ran, and was not blind.
    pub sight: Spans,
}

/// What a probe tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Tested {
    Server(IpAddr),
    Region,
    Database,
}

/// A [reported streak](crate::ReportedStreak) in the time of outages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Streak {
    pub node: NodeId,
    pub process: u64,
    pub endpoint: EndpointId,
    pub number: u32,
    pub tested: Tested,
    /// False if it says nothing of the region, as with a probe that has never passed.
    pub counts: bool,
    pub began: u64,
    /// When the state learnt of it.
    pub reported: u64,
    pub end: Option<(StreakEnd, u64)>,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub reason: Arc<str>,
}

impl Streak {
    pub fn is_same(&self, other: &Self) -> bool {
        let key = |streak: &Self| (streak.node, streak.process, streak.endpoint, streak.number);
        key(self) == key(other)
    }
}
