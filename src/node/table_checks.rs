//! Checks whether this node can measure the services' tables. A leader that cannot hands over to a node that can.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Node;
use super::handover::WriteErrors;
use super::record_checks::{CHECK_INTERVAL, CHECK_PAUSE, RECHECK_INTERVAL};
use super::selection::Selection;
use quorate_inspect::{InspectionRequest, RecordFindings, TABLE_SUBJECT};
use quorate_providers::inspect::subject;
use quorate_rules::{Lag, NodeId, Replica, RuleOutcome, TABLES_LIMIT, Table, clean};
use quorate_telling::ClusterState;

/// Why a node cannot use a table.
#[derive(Debug, Clone)]
struct TableProblem {
    text: String,
    /// Credentials or permissions are wrong. Otherwise the table's region may be down for all nodes.
    is_nodes_own: bool,
}

/// The last check of a table.
struct TableCheck {
    problem: Option<TableProblem>,
    at: Instant,
    /// Whether the problem is certain, and no handover was tried for it yet.
    asks_for_handover: bool,
}

impl Node {
    /// Checks every table now and then, and more often while it fails here or the leader cannot measure it.
    pub(super) async fn check_tables(self: Arc<Self>) {
        let mut checks = BTreeMap::<Table, TableCheck>::new();
        let mut with_tables = Selection::new(|file| file.tables().next().is_some());
        loop {
            sleep(CHECK_PAUSE).await;
            let used = used_tables(
                &self.raft.with_machine(ClusterState::clone),
                &mut with_tables,
            );
            checks.retain(|table, _| used.contains_key(table));
            let is_due = |table: &&Table| {
                checks.get(*table).is_none_or(|last| {
                    let is_in_doubt = last.problem.is_some() || used[*table];
                    last.at.elapsed()
                        >= if is_in_doubt {
                            RECHECK_INTERVAL
                        } else {
                            CHECK_INTERVAL
                        }
                })
            };
            let due: Vec<Table> = used.keys().filter(is_due).cloned().collect();

            // Without a result, as on a node that is no member, the checks stay due.
            for (table, problem) in self
                .check_tables_at(self.raft.id(), due)
                .await
                .unwrap_or_default()
            {
                let had_failed = checks
                    .get(&table)
                    .is_some_and(|last| last.problem.is_some());
                match &problem {
                    Some(problem) if !had_failed => {
                        warn!("this node cannot write {}", problem.text)
                    }
                    None if had_failed => info!("this node can write table {table} again"),
                    _ => {}
                }
                // A single failure may be a lost packet, unless the leader noticed it too.
                let asks_for_handover = problem.is_some() && (had_failed || used[&table]);
                checks.insert(
                    table,
                    TableCheck {
                        problem,
                        at: Instant::now(),
                        asks_for_handover,
                    },
                );
            }
            self.update_write_checks(|all| all.tables = own_errors(&checks));
            if self.raft.leadership().borrow().is_leader {
                self.hand_over_for_tables(&mut checks).await;
            }
        }
    }

    async fn hand_over_for_tables(self: &Arc<Self>, checks: &mut BTreeMap<Table, TableCheck>) {
        for (table, check) in checks
            .iter_mut()
            .filter(|(_, check)| check.asks_for_handover)
        {
            let Some(problem) = &check.problem else {
                continue;
            };
            let mut own = self.write_checks().all();
            own.insert(table.place(), Some(problem.text.clone()));
            let target = self.raft.with_state(|state| {
                state
                    .handover()
                    .handover_target(self.raft.id(), &own, &table.place())
            });
            let Some(to) = target else { continue };

            // The other node's last check may be a minute old. The region may have failed for all nodes since then.
            check.asks_for_handover = false;
            match self
                .check_tables_at(to, vec![table.clone()])
                .await
                .as_deref()
            {
                Ok([(_, None)]) => return self.hand_over(to, &problem.text).await,
                Ok([(_, Some(theirs))]) => {
                    info!("no handover: node {to} cannot write {}", theirs.text)
                }
                _ => info!("no handover: node {to} did not check table {table}"),
            }
        }
    }

    /// Has a node check these tables, without writing.
    async fn check_tables_at(
        &self,
        node: NodeId,
        tables: Vec<Table>,
    ) -> Result<Vec<(Table, Option<TableProblem>)>, String> {
        if tables.is_empty() {
            return Ok(vec![]);
        }
        let request = InspectionRequest {
            tables,
            ..InspectionRequest::default()
        };
        let found = self.inspect_member(node, &request).await?.tables;
        let result = |table: Table| {
            let findings = found
                .iter()
                .find(|findings| findings.record == table.to_string())?;
            Some((table, problem(findings)))
        };
        Ok(request.tables.into_iter().filter_map(result).collect())
    }
}

/// The tables that a leader must measure, and for each whether the log says that it cannot.
fn used_tables(state: &ClusterState, with_tables: &mut Selection) -> BTreeMap<Table, bool> {
    let mut tables = BTreeMap::new();
    for service in with_tables
        .of(state)
        .filter(|service| !service.is_only_observed())
    {
        let mut samples = service
            .config()
            .regions
            .iter()
            .filter_map(|region| state.gates(service).current_sample(&region.name).ok());
        let is_unmeasured = samples.any(|logged| {
            matches!(logged.sample.replica, Replica::Unknown(_))
                || matches!(logged.sample.lag, Lag::Unknown(_))
                || logged.sample.lag.failing().is_some()
        });
        for table in service.config().tables() {
            *tables.entry(table.clone()).or_default() |= is_unmeasured;
        }
    }
    tables.into_iter().take(TABLES_LIMIT).collect()
}

fn problem(table: &RecordFindings) -> Option<TableProblem> {
    let finding = table
        .findings
        .iter()
        .find(|finding| match finding.outcome {
            // A wrong clock shows in the credentials as soon as AWS minds it.
            RuleOutcome::Fail => finding.subject != subject::CLOCK,
            RuleOutcome::Unknown => {
                finding.subject == TABLE_SUBJECT || finding.subject == subject::CREDENTIALS
            }
            RuleOutcome::Pass => false,
        })?;
    let text = clean(&format!("table {}: {}", table.record, finding.detail));
    Some(TableProblem {
        text,
        is_nodes_own: finding.subject != TABLE_SUBJECT,
    })
}

/// What this node says of itself. It leaves out a table that does not answer: a dead region is no fault of every node.
fn own_errors(checks: &BTreeMap<Table, TableCheck>) -> WriteErrors {
    let error = |(table, check): (&Table, &TableCheck)| match &check.problem {
        None => Some((table.place(), None)),
        Some(problem) => problem
            .is_nodes_own
            .then(|| (table.place(), Some(problem.text.clone()))),
    };
    checks.iter().filter_map(error).collect()
}
