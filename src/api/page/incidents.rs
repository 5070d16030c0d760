//! The past outages, for the morning after.

use serde::Serialize;

use quorate_rules::{RegionName, ServiceName, abbreviate, millis, name_some};
use quorate_telling::ClusterState;

/// How many are shown without a click.
pub(super) const NEWEST: usize = 10;
/// The longest cause, in characters. The post-mortem has all of it.
const CAUSE_LIMIT: usize = 100;
const NAMED: usize = 3;

#[derive(Serialize)]
pub(super) struct Incidents {
    total: usize,
    /// The newest first.
    shown: Vec<Line>,
}

#[derive(Serialize)]
struct Line {
    id: u64,
    region: RegionName,
    /// Empty if the whole region died.
    servers: String,
    services: String,
    /// In ms since 1970.
    began: u64,
    is_over: bool,
    down_ms: u64,
    waves: u32,
    affected_ms: u64,
    affects_users: bool,
    cause: String,
}

/// `only` leaves out what concerns other services.
pub(super) fn list(state: &ClusterState, only: Option<&ServiceName>, limit: usize) -> Incidents {
    let now = state.moment();
    let all = state.incidents().iter().rev();
    let wanted = all.filter(|(_, it)| only.is_none_or(|name| it.services.contains_key(name)));
    let line = |(id, incident): (&u64, &quorate_telling::Incident)| {
        let incident = incident.narrowed_to(only)?;
        let impacts = || incident.services.values();
        Some(Line {
            id: *id,
            region: incident.region.clone(),
            servers: name_some(incident.dead_servers(), NAMED),
            services: name_some(incident.services.keys(), NAMED),
            began: incident.began().wall,
            is_over: incident.ended().is_some(),
            down_ms: millis(incident.down_time(now)),
            waves: incident.waves(),
            affected_ms: millis(incident.affected(now)),
            affects_users: impacts().any(|impact| impact.affects_users(now)),
            cause: abbreviate(&impacts().next()?.reason, CAUSE_LIMIT),
        })
    };
    Incidents {
        total: wanted.clone().count(),
        shown: wanted.take(limit).filter_map(line).collect(),
    }
}
