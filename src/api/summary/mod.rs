//! The whole cluster in one sentence and a few counts. Its size does not grow with the number of services.

pub(crate) mod row;
pub(crate) mod wording;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use self::row::{Health, Role, Row, abridge};
use crate::findings::{is_own_disk_at_fault, is_provider_at_fault};
use crate::node_findings::NodeFindings;
use quorate_rules::RegionName;
use quorate_telling::{ClusterState, Condition, Finding, FindingKind, Severity, Situation};

/// How many conditions the sentence names.
const NAMED_CONDITIONS: usize = 3;
/// How many regions have their totals in the summary.
const REGIONS: usize = 12;

#[derive(Serialize)]
pub(crate) struct Summary<'r> {
    pub level: Severity,
    pub sentence: String,
    /// These three are the [`Situation`].
    pub users: String,
    pub outlook: Option<String>,
    pub next_step: String,
    /// The worst first.
    conditions: Vec<Count>,
    regions: BTreeMap<&'r RegionName, Totals>,
}

#[derive(Serialize)]
struct Count {
    condition: Condition,
    level: Severity,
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
    #[serde(skip)]
    fenced: usize,
    #[serde(skip)]
    harms_users: bool,
}

impl<'r> Summary<'r> {
    /// `rows` are in the order of their conditions.
    pub fn new(state: &ClusterState, rows: &'r [Row], node_findings: &NodeFindings) -> Self {
        let NodeFindings {
            members,
            of_cluster,
            ..
        } = node_findings;
        let groups: Vec<_> = rows.chunk_by(|a, b| a.condition == b.condition).collect();
        let conditions = groups.iter().map(|group| Count {
            condition: group[0].condition,
            level: group[0].condition.severity(),
            services: group.len(),
        });
        let regions = totals(rows);

        let mut services = describe_services(&groups);
        let worst = groups.first();
        if worst.is_some_and(|worst| worst.iter().all(|row| row.is_deploying)) {
            services += "; a deploy is running";
        }
        let cause = groups
            .first()
            .and_then(|worst| describe_regions(&regions, worst))
            .unwrap_or_default();
        // The page lists these findings below the sentence, which only points there.
        let fault = of_cluster
            .iter()
            .find(|finding| !finding.is_planned && finding.condition <= Condition::Warning);
        let sentence = match fault.map(|finding| finding.kind) {
            None => format!("{cause}{services}."),
            Some(kind) if kind == FindingKind::RETIRED => {
                "The cluster goes on without this node.".to_owned()
            }
            Some(kind) if kind == FindingKind::NO_LEADER && is_own_disk_at_fault(members) => {
                "This node's disk hangs, and the other nodes can go on without it: ask one of them."
                    .to_owned()
            }
            Some(kind) if kind == FindingKind::NODE && is_provider_at_fault(members) => {
                format!("{cause}{services}; a provider needs attention.")
            }
            Some(kind) if kind == FindingKind::NO_LEADER => {
                format!("This node has no quorum: {services}.")
            }
            Some(kind) if [FindingKind::NODE, FindingKind::CERTIFICATE].contains(&kind) => {
                format!("{cause}{services}; a node needs attention.")
            }
            Some(_) => format!("{cause}{services}; the cluster needs attention."),
        };

        let of_services = rows
            .first()
            .map_or(Severity::Calm, |worst| worst.condition.severity());
        let Situation {
            users,
            outlook,
            next_step,
            ..
        } = situation(state, rows, node_findings);
        Self {
            users,
            outlook,
            next_step,
            level: of_cluster
                .iter()
                .map(Finding::severity)
                .fold(of_services, Severity::min),
            sentence,
            conditions: conditions.collect(),
            regions: regions.into_iter().take(REGIONS).collect(),
        }
    }
}

/// What users get, and whether a person must act.
fn situation(state: &ClusterState, rows: &[Row], node_findings: &NodeFindings) -> Situation {
    let NodeFindings {
        members,
        of_cluster,
        ..
    } = node_findings;
    if node_findings.has_quorum() {
        let prospects: Vec<_> = rows.iter().map(|row| row.prospect.clone()).collect();
        let situation = Situation::new(&prospects, of_cluster, state.moment().wall);
        if state.is_restore_unconfirmed() && situation.outlook.is_none() {
            return situation.after_restore();
        }
        return situation;
    }
    let is_retired = of_cluster.iter().any(|it| it.kind == FindingKind::RETIRED);
    let demand = if is_retired || is_own_disk_at_fault(members) {
        "ask another node"
    } else {
        "ask another node. If none has a quorum, nothing fails over until most nodes are back"
    };
    let failing = rows
        .iter()
        .filter(|row| row.condition == Condition::Failing);
    let failing: Vec<_> = failing.map(|row| &row.name).collect();
    Situation::without_quorum(&failing, demand)
}

/// The worst first.
pub(crate) fn read_rows(state: &ClusterState, node_findings: &NodeFindings) -> Vec<Row> {
    let services = state.services().values();
    let mut rows: Vec<_> = services
        .map(|service| Row::new(state, service, node_findings))
        .collect();
    rows.sort_by_key(|row| row.condition);
    rows
}

/// Dead ones with traffic come first, then those that are down for the most services.
fn totals(rows: &[Row]) -> Vec<(&RegionName, Totals)> {
    let mut regions: BTreeMap<_, Totals> = BTreeMap::new();
    for cell in rows.iter().flat_map(|row| &row.regions) {
        let totals = regions.entry(&cell.name).or_default();
        totals.services += 1;
        totals.is_drained |= cell.is_drained;
        totals.harms_users |= cell.harms_users;
        totals.active += usize::from(cell.role == Role::Active);
        totals.down += usize::from(cell.health == Health::Down);
        totals.fenced += usize::from(cell.health == Health::Down && cell.is_fenced);
    }
    let mut regions: Vec<_> = regions.into_iter().collect();
    regions.sort_by_key(|(_, totals)| Reverse((totals.harms_users, totals.down, totals.services)));
    regions
}

/// The beginning of the sentence, such as `eu-west-3 is down: `. A colon says that this explains the `worst` services, so it must hold for each of them.
fn describe_regions(regions: &[(&RegionName, Totals)], worst: &[Row]) -> Option<String> {
    let mark = |named: &[&RegionName]| {
        let has_one = |row: &Row| {
            let mut own = row
                .regions
                .iter()
                .filter(|cell| named.contains(&&cell.name));
            // A region without users explains no errors.
            if row.regions.iter().any(|cell| cell.harms_users) {
                return own.any(|cell| cell.harms_users);
            }
            own.any(|cell| cell.health == Health::Down || cell.is_drained)
        };
        if worst.iter().all(has_one) { ':' } else { ';' }
    };
    let name_all = |has_state: fn(&Totals) -> bool, state: &str| {
        let found = regions.iter().filter(|(_, totals)| has_state(totals));
        let names: Vec<_> = found.map(|(name, _)| *name).collect();
        let verb = match names.len() {
            0 => return None,
            1 => "is",
            _ => "are",
        };
        Some(format!(
            "{} {verb} {state}{} ",
            abridge(names.iter()),
            mark(&names)
        ))
    };
    let partly_down = || {
        let (name, Totals { down, services, .. }) = regions
            .iter()
            .find(|(_, it)| it.down > it.fenced && !it.is_drained)?;
        Some(format!(
            "{name} is down for {down} of {services} services{} ",
            mark(&[name])
        ))
    };
    name_all(
        |it| it.down == it.services && it.fenced == 0 && !it.is_drained,
        "down",
    )
    .or_else(partly_down)
    .or_else(|| name_all(|it| it.fenced > 0, "fenced"))
    .or_else(|| name_all(|it| it.is_drained, "drained"))
}

/// `shop is switching, 39 services have failed over`. Services that are fine are named only if none needs attention.
fn describe_services(groups: &[&[Row]]) -> String {
    let is_calm = groups
        .iter()
        .all(|group| group[0].condition.severity() == Severity::Calm);
    let mut clauses = vec![];
    for group in groups.iter().take(NAMED_CONDITIONS) {
        let Row {
            condition, name, ..
        } = &group[0];
        let subject = match group.len() {
            _ if *condition == Condition::Fine && !is_calm => continue,
            1 => name.to_string(),
            count => format!("{count} services"),
        };
        let mut clause = format!("{subject} {}", condition.predicate(group.len()));
        if *condition == Condition::DeadServer {
            let cells = group.iter().flat_map(|row| &row.regions);
            let regions = cells.filter(|cell| cell.harms_users).map(|cell| &cell.name);
            clause += &format!(" in {}", abridge(regions));
        }
        clauses.push(clause.trim_end_matches(" in ").to_owned());
    }
    if clauses.is_empty() {
        return "Quorate has no service yet".to_owned();
    }
    clauses.join(", ")
}
