//! All services at one moment, problems first. Viewers share it, and each gets only the rows of one screen.

use std::time::Duration;

use super::cluster::ClusterPart;
use super::grid::{self, Grid};
use super::query::Query;
use super::{commands, incidents, json, timeline};
use crate::node_findings::NodeFindings;
use crate::summary::row::Row;
use crate::summary::{Summary, read_rows};
use crate::view::NodeView;
use quorate_rules::ServiceName;

/// How many events stand below the grid.
const EVENTS: usize = 8;
/// An overview is used for one second for each so many services, so its share of a processor does not grow with them.
const SERVICES_A_SECOND: u64 = 300;
const LONGEST_USE_SECONDS: u64 = 5;

pub(super) struct Overview {
    pub node_findings: NodeFindings,
    /// These five are JSON.
    pub cluster: String,
    pub summary: String,
    pub timeline: String,
    pub incidents: String,
    pub remedies: String,
    rows: Vec<Row>,
    groups: Vec<Vec<usize>>,
}

impl Overview {
    pub fn new(view: &NodeView) -> Self {
        let node_findings = NodeFindings::new(view);
        let mut part = ClusterPart::new(&view.state, &node_findings);
        part.drop_long_lists();
        let events = timeline::events(&view.state, None, EVENTS);
        let rows = read_rows(&view.state, &node_findings);
        Self {
            cluster: json(&part),
            summary: json(&Summary::new(&view.state, &rows, &node_findings)),
            incidents: json(&incidents::list(&view.state, None, incidents::NEWEST)),
            remedies: json(&commands::remedies(&view.state, &rows)),
            groups: grid::groups(&rows),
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
        Grid::new(&self.rows, &self.groups, query)
    }
}
