//! The whole cluster in one sentence and a few counts. Its size does not grow with the number of services.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use super::condition::{Condition, Level};
use super::row::{Health, Role, Row, abridge};
use quorate_core::RegionName;

/// How many conditions the sentence names.
const NAMED_CONDITIONS: usize = 3;
/// How many regions have their totals in the summary.
const REGIONS: usize = 12;

#[derive(Serialize)]
pub(super) struct Summary<'r> {
    level: Level,
    sentence: String,
    /// The worst first.
    conditions: Vec<Count>,
    regions: BTreeMap<&'r RegionName, Totals>,
}

#[derive(Serialize)]
struct Count {
    condition: Condition,
    level: Level,
    services: usize,
}

/// Numbers of services in one region.
#[derive(Default, Serialize)]
struct Totals {
    services: usize,
    active: usize,
    down: usize,
    #[serde(skip)]
    is_drained: bool,
}

/// What is true of the cluster itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Nodes {
    Well,
    Unwell,
    NoQuorum,
    Retired,
}

impl<'r> Summary<'r> {
    /// `rows` are in the order of their conditions.
    pub fn new(rows: &'r [Row], nodes: Nodes) -> Self {
        let groups: Vec<_> = rows.chunk_by(|a, b| a.condition == b.condition).collect();
        let conditions = groups.iter().map(|group| Count {
            condition: group[0].condition,
            level: group[0].condition.level(),
            services: group.len(),
        });
        let regions = totals(rows);

        let services = describe_services(&groups, rows.len());
        let cause = describe_regions(&regions).unwrap_or_default();
        let (level, sentence) = match nodes {
            Nodes::Well => (Level::Calm, format!("{cause}{services}.")),
            Nodes::Unwell => (
                Level::Warning,
                format!("{cause}{services}; a node needs attention."),
            ),
            Nodes::NoQuorum => (
                Level::Urgent,
                format!("This node has no quorum: {services}."),
            ),
            Nodes::Retired => (
                Level::Urgent,
                "The cluster goes on without this node.".to_owned(),
            ),
        };
        Self {
            level: rows
                .first()
                .map_or(level, |worst| level.min(worst.condition.level())),
            sentence,
            conditions: conditions.collect(),
            regions: regions.into_iter().take(REGIONS).collect(),
        }
    }
}

/// Those that are down for the most services come first.
fn totals(rows: &[Row]) -> Vec<(&RegionName, Totals)> {
    let mut regions: BTreeMap<_, Totals> = BTreeMap::new();
    for cell in rows.iter().flat_map(|row| &row.regions) {
        let totals = regions.entry(&cell.name).or_default();
        totals.services += 1;
        totals.is_drained |= cell.is_drained;
        totals.active += usize::from(cell.role == Role::Active);
        totals.down += usize::from(cell.health == Health::Down);
    }
    let mut regions: Vec<_> = regions.into_iter().collect();
    regions.sort_by_key(|(_, totals)| Reverse((totals.down, totals.services)));
    regions
}

/// The beginning of the sentence, such as `eu-west-3 is down: `.
fn describe_regions(regions: &[(&RegionName, Totals)]) -> Option<String> {
    let name_all = |has_state: fn(&Totals) -> bool, state: &str| {
        let found = regions.iter().filter(|(_, totals)| has_state(totals));
        let verb = match found.clone().count() {
            0 => return None,
            1 => "is",
            _ => "are",
        };
        Some(format!(
            "{} {verb} {state}: ",
            abridge(found.map(|(name, _)| name))
        ))
    };
    let partly_down = || {
        let (name, Totals { down, services, .. }) = regions
            .iter()
            .find(|(_, it)| it.down > 0 && !it.is_drained)?;
        Some(format!(
            "{name} is down for {down} of {services} services: "
        ))
    };
    name_all(|it| it.down == it.services && !it.is_drained, "down")
        .or_else(partly_down)
        .or_else(|| name_all(|it| it.is_drained, "drained"))
}

/// `shop is switching, 39 services have failed over`. Services that are fine are named only if all are.
fn describe_services(groups: &[&[Row]], total: usize) -> String {
    let mut clauses = vec![];
    for group in groups.iter().take(NAMED_CONDITIONS) {
        let Row {
            condition, name, ..
        } = &group[0];
        let subject = match group.len() {
            count if *condition == Condition::Fine && count < total => continue,
            1 => name.to_string(),
            count => format!("{count} services"),
        };
        clauses.push(format!("{subject} {}", condition.predicate(group.len())));
    }
    if clauses.is_empty() {
        return "Quorate has no service yet".to_owned();
    }
    clauses.join(", ")
}
