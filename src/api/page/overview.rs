//! All services at one moment, problems first. Viewers share it, and each gets only the rows of one screen.

use std::time::Duration;

use serde::Serialize;

use super::cluster::ClusterPart;
use super::query::Query;
use super::{json, timeline};
use crate::node_findings::NodeFindings;
use crate::summary::row::Row;
use crate::summary::{Summary, read_rows};
use crate::view::NodeView;
use quorate_leader::VerdictChange;
use quorate_rules::ServiceName;

/// How many rows a viewer gets at most, and how many bytes of them.
const ROWS: usize = 50;
const ROWS_BYTES: usize = 36_000;
/// How many events stand below the grid.
const EVENTS: usize = 8;
/// An overview is used for one second for each so many services, so its share of a processor does not grow with them.
const SERVICES_A_SECOND: u64 = 300;
const LONGEST_USE_SECONDS: u64 = 5;

pub(super) struct Overview {
    pub node_findings: NodeFindings,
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
    pub fn new(view: &NodeView, changes: &[VerdictChange]) -> Self {
        let node_findings = NodeFindings::new(view);
        let mut part = ClusterPart::new(&view.state, &node_findings);
        part.drop_long_lists();
        let events = timeline::events(&view.state, changes, None, EVENTS);
        let rows = read_rows(&view.state, &node_findings);
        Self {
            cluster: json(&part),
            summary: json(&Summary::new(&rows, &node_findings)),
            timeline: json(&events),
            node_findings,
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
            None => query.is_found_in(&row.keywords),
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
