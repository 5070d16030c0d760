//! All services at one moment, problems first. Viewers share it, and each gets only the rows of one screen.

use std::time::Duration;

use serde::Serialize;

use super::query::Query;
use super::row::{OwnChecks, Row};
use super::snapshot::{self, json};
use super::summary::{Nodes, Summary};
use super::timeline;
use crate::grpc::{Cluster, Standing};
use quorate_core::ServiceName;

/// How many rows a viewer gets at most, and how many bytes of them.
const ROWS: usize = 50;
const ROWS_BYTES: usize = 36_000;
/// How many events stand below the grid.
const EVENTS: usize = 8;
/// How many services are read at a time. No log entry is applied meanwhile.
const BATCH: usize = 50;
/// An overview is used for one second for each so many services, so its share of a processor does not grow with them.
const SERVICES_A_SECOND: u64 = 300;
const LONGEST_USE_SECONDS: u64 = 5;

pub(super) struct Overview {
    pub has_quorum: bool,
    /// These three are JSON.
    pub cluster: String,
    pub summary: String,
    pub timeline: String,
    rows: Vec<Row>,
}

/// The rows of one screen.
#[derive(Serialize)]
pub(super) struct Grid<'r> {
    /// How many services the query finds.
    matches: usize,
    skipped: usize,
    rows: Vec<&'r Row>,
}

impl Overview {
    pub fn read(cluster: &dyn Cluster) -> Self {
        let standing = cluster.standing();
        let members = snapshot::members(cluster, &standing);
        let changes = cluster.verdict_changes();
        let has_quorum = members.leader.is_some();

        let mut part = snapshot::ClusterPart::default();
        let mut events = vec![];
        cluster.with_state(&mut |state, _| {
            part = snapshot::cluster_part(state, &members, &standing);
            events = timeline::events(state, &changes, None, EVENTS);
        });
        let names = part.take_long_lists();
        let own = (!has_quorum).then(|| cluster.own_checks());
        let rows = read_rows(cluster, &names, own.as_ref());

        let nodes = match standing {
            Standing::Retired(_) => Nodes::Retired,
            _ if !has_quorum => Nodes::NoQuorum,
            _ if part.has_unwell_node() => Nodes::Unwell,
            _ => Nodes::Well,
        };
        Self {
            has_quorum,
            cluster: json(&part),
            summary: json(&Summary::new(&rows, nodes)),
            timeline: json(&events),
            rows,
        }
    }

    /// For how long viewers get this one.
    pub fn lifetime(&self) -> Duration {
        let seconds = self.rows.len() as u64 / SERVICES_A_SECOND;
        Duration::from_secs(seconds.clamp(1, LONGEST_USE_SECONDS))
    }

    /// The service whose details a viewer gets. A single one needs no click, as in `quorated try`.
    pub fn opened(&self, query: &Query) -> Option<&ServiceName> {
        let mut names = self.rows.iter().map(|row| &row.name);
        match &query.service {
            Some(wanted) => names.find(|name| name.as_str() == wanted),
            None if self.rows.len() == 1 => names.next(),
            None => None,
        }
    }

    pub fn grid(&self, query: &Query) -> Grid<'_> {
        let is_match = |row: &&Row| match &query.service {
            Some(name) => row.name.as_str() == name,
            None => query.words.iter().all(|word| row.keywords.contains(word)),
        };
        let mut found: Vec<_> = self.rows.iter().filter(is_match).collect();
        // A name such as `api` may be a part of hundreds of others.
        if let [word] = query.words.as_slice() {
            found.sort_by_key(|row| row.name.as_str() != word);
        }

        // The list may have shrunk since the viewer turned the page.
        let skipped = if query.skip < found.len() {
            query.skip
        } else {
            0
        };
        let mut rows = vec![];
        let mut bytes = 0;
        for row in found.iter().skip(skipped).take(ROWS) {
            bytes += json(row).len();
            if bytes > ROWS_BYTES && !rows.is_empty() {
                break;
            }
            rows.push(*row);
        }
        Grid {
            matches: found.len(),
            skipped,
            rows,
        }
    }
}

fn read_rows(cluster: &dyn Cluster, names: &[ServiceName], own: Option<&OwnChecks>) -> Vec<Row> {
    let mut rows = Vec::with_capacity(names.len());
    for batch in names.chunks(BATCH) {
        cluster.with_state(&mut |state, _| {
            let services = batch.iter().filter_map(|name| state.services().get(name));
            rows.extend(services.map(|service| Row::new(state, service, own)));
        });
    }
    rows.sort_by_key(|row| row.condition);
    rows
}
