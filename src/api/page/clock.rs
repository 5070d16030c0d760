//! The one part that changes every second.

use std::collections::BTreeMap;

use serde::Serialize;

use quorate_base::runtime::WallClock;
use quorate_proto::v1::ReadInfo;
use quorate_rules::{Site, millis};
use quorate_telling::ClusterState;

/// Sent every second, so that the browser knows the age of everything else.
#[derive(Serialize)]
pub(super) struct Now {
    log_ms: u64,
    wall_ms: u64,
    /// When each site last reported, in log time.
    reported: BTreeMap<Site, u64>,
    /// Time since this node last heard from a leader.
    leader_age_ms: Option<u64>,
}

pub(super) fn now(state: &ClusterState, read: ReadInfo) -> Now {
    let reported = state.voters().iter().filter_map(|(node, site)| {
        let observations = state
            .observations()
            .get(node)
            .filter(|it| it.term == state.position().term)?;
        Some((site.clone(), observations.received_at.0))
    });
    Now {
        log_ms: read.log_time_ms,
        wall_ms: millis(WallClock::default().now()),
        reported: reported.collect(),
        leader_age_ms: read.age_ms,
    }
}
