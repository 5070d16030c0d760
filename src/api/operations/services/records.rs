//! The lines of a preview about the records that the file takes over.

use std::collections::BTreeSet;

use futures::future::join_all;

use super::change::{ServiceChange, Subject, answer, by_reason, change};
use super::plan::Plan;
use crate::cluster::{Cluster, Inspector};
use crate::operations::inspection::inspections;
use quorate_inspect::{NewRecord, NodeAnswer};
use quorate_leader::adopt::describe_answers;
use quorate_rules::{Placement, Record, RrSet, Service};

impl Plan {
    /// What the new records answer now, and whether Quorate can take them over.
    pub(super) async fn new_records(
        &self,
        cluster: &dyn Cluster,
        answers: &[NodeAnswer],
    ) -> Vec<ServiceChange> {
        let mut changes = vec![];
        let mut found = vec![];
        for (i, record) in self.records.iter().enumerate() {
            let readings = || {
                inspections(answers)
                    .filter_map(|(answer, found)| Some((answer, found.new_records.get(i)?)))
            };
            let problem = |reading: &'_ Result<NewRecord, String>| match reading {
                Ok(reading) => reading.refusal.clone(),
                Err(why) => Some(why.clone()),
            };
            let problems: Vec<_> = readings()
                .filter_map(|(answer, reading)| Some((&answer.site, problem(reading)?)))
                .collect();
            let can_write = problems.len() < readings().count();
            let failures = by_reason(problems.iter().map(|(site, why)| (*site, why)));
            match readings().find_map(|(_, reading)| reading.as_ref().ok()) {
                None if failures.is_empty() => {
                    let detail = format!("no node has tried to read {record}");
                    changes.push(unread(record, detail, "see `quoratectl member list`"));
                }
                None => {
                    let hint = "check provider, zone and name; if all are right, wait until the provider answers and has calls left";
                    let detail = format!("no node can read {record}: {failures}");
                    changes.push(unread(record, detail, hint));
                }
                Some(NewRecord {
                    conflict: Some(why),
                    ..
                }) => {
                    changes.push(change(Subject::Record, Some(record), why.clone(), "", true));
                }
                Some(NewRecord {
                    answer,
                    fence,
                    epoch,
                    conflict: None,
                    has_unchecked_rights,
                    ..
                }) => {
                    found.push((record, answer.as_ref()));
                    if *has_unchecked_rights {
                        let detail = format!(
                            "no node has checked that it may write {record}: the account's other calls are kept for a failover"
                        );
                        let hint = "run `quoratectl provider check --service NAME` in some minutes";
                        changes.push(change(Subject::Record, Some(record), detail, hint, false));
                    }
                    if let (Some(place), Some(epoch)) =
                        (fence, epoch.filter(|epoch| *epoch > self.service.epoch()))
                    {
                        let detail = format!(
                            "{place} says that a cluster of this name wrote {record} under epoch {epoch}, and it was not this one"
                        );
                        let hint = "does another cluster of this name run? two would move the record against each other";
                        changes.push(change(Subject::Fence, Some(record), detail, hint, true));
                    }
                    if !failures.is_empty() {
                        let who = if can_write {
                            "some nodes cannot"
                        } else {
                            "no node can"
                        };
                        let detail = format!("{who} write {record}: {failures}");
                        let hint = policy_hint(record);
                        changes.push(change(
                            Subject::Record,
                            Some(record),
                            detail,
                            &hint,
                            !can_write,
                        ));
                    }
                }
            }
        }
        if found.len() < self.records.len() {
            return changes;
        }
        let decided = self.service.placement().cloned();
        let Some(mut placement) = decided.or_else(|| self.adopted_placement(&found, answers))
        else {
            changes.push(self.not_one_region(&found));
            return changes;
        };
        if self.service.config().observe_only {
            if !found.is_empty() {
                let detail = format!("{} ({placement})", describe_answers(&found));
                changes.push(change(Subject::Record, None, detail, "", false));
            }
            return changes;
        }
        let config = self.service.config();
        if self.service.placement().is_none() && (self.old_service.is_none() || !found.is_empty()) {
            // A record that is created has no traffic that could move.
            let has_traffic = found.iter().any(|(_, old)| old.is_some());
            if !has_traffic {
                self.leave_out_unfit_servers(&mut placement, answers);
            }
            changes.extend(self.joins_after_adoption(&placement, has_traffic));
        }
        let desired = placement.answers(config);
        let mut created = vec![];
        for (record, old) in found {
            let Some((_, new)) = desired.iter().find(|(desired, _)| desired == record) else {
                continue;
            };
            let is_foreign = old
                .is_some_and(|old| old.values != new.values && !self.service.is_ours(record, old));
            changes.push(if is_foreign {
                self.not_one_region(&[(record, old)])
            } else {
                answer(record, old, &cluster.published(record, new))
            });
            if old.is_none() && !self.service.config().policy.skips_nameservers {
                created.push(replaced_wildcard(cluster, record, new));
            }
        }
        changes.extend(join_all(created).await.into_iter().flatten());
        changes
    }

    /// Records that answer something else than one region. Quorate does not overwrite them unasked.
    fn not_one_region(&self, found: &[(&Record, Option<&RrSet>)]) -> ServiceChange {
        let answers = describe_answers(found);
        let Service {
            name, observe_only, ..
        } = self.service.config();
        let hint = if !observe_only {
            &format!(
                "let DNS answer one region first; or apply the file, then see `quoratectl explain {name}`"
            )
        } else if found.iter().all(|(_, answer)| answer.is_none()) {
            "create the record, or correct `zone` and `name`"
        } else {
            "correct the `values` of the regions"
        };
        let detail = format!("no failover while {answers}: these are not the values of one region");
        change(
            Subject::Record,
            found.first().map(|(record, _)| *record),
            detail,
            hint,
            true,
        )
    }

    /// What the leader will adopt. Behind a fence of this cluster, that may be any part of a region.
    fn adopted_placement(
        &self,
        found: &[(&Record, Option<&RrSet>)],
        answers: &[NodeAnswer],
    ) -> Option<Placement> {
        let mut readings =
            inspections(answers).flat_map(|(_, node)| node.new_records.iter().flatten());
        let is_own = readings.any(|reading| reading.answer.is_some() && reading.epoch.is_some());
        let part = || self.service.answered_part(found).filter(|_| is_own);
        self.service.answered_placement(found).or_else(part)
    }

    /// What the leader will leave out of new records, if the probes go on as the nodes have just found them.
    fn leave_out_unfit_servers(&self, placement: &mut Placement, answers: &[NodeAnswer]) {
        let Some(region) = self.service.config().region(&placement.primary) else {
            return;
        };
        let fails = |place: usize| {
            let results = inspections(answers).filter_map(|(_, found)| found.probes.get(place));
            let failures = results.filter(|result| result.failure.is_some());
            failures.count() * 2 > answers.len()
        };
        let probes = self.probes.iter().enumerate();
        let failing = probes.filter(|(place, (name, _))| *name == region.name && fails(*place));
        let off = failing.filter_map(|(_, (_, probe))| region.address_of(probe));
        let mut unfit: BTreeSet<_> = off.collect();

        let with_drained = region.spared(&(&unfit | self.service.drained_servers()));
        if region
            .addresses()
            .collect::<BTreeSet<_>>()
            .difference(&with_drained)
            .count()
            >= region.least_servers()
        {
            unfit.extend(with_drained);
        }
        placement.set_dropped(&region.name, region.spared(&unfit));
    }
}

/// A record that is created moves traffic, too, if a wildcard answers for its name until then.
async fn replaced_wildcard(
    inspector: &dyn Inspector,
    record: &Record,
    new: &RrSet,
) -> Option<ServiceChange> {
    let old = inspector.wildcard_answer(record, new).await?;
    let detail = format!(
        "clients get other answers: a wildcard answers {old} for {}, and the new record answers {new}",
        record.name
    );
    let mut hint = format!(
        "the wildcard then answers neither for {}, whatever the type, nor for names below it",
        record.name
    );
    // A name exists as soon as one below it does (RFC 4592 §2.2.2).
    if let Some((_, parent)) = record.name.as_str().split_once('.')
        && parent.len() > record.zone.as_str().len()
    {
        hint +=
            &format!("; if only the wildcard answers for {parent}, give that name a record too");
    }
    Some(ServiceChange {
        old: Some(old),
        new: Some(new.to_string()),
        ..change(Subject::Wildcard, Some(record), detail, &hint, true)
    })
}

fn unread(record: &Record, detail: String, hint: &str) -> ServiceChange {
    ServiceChange {
        is_unread: true,
        ..change(Subject::Record, Some(record), detail, hint, true)
    }
}

/// The command names the record, because the nodes do not know it before the file is applied.
fn policy_hint(record: &Record) -> String {
    let Record {
        provider,
        zone,
        rtype,
        ..
    } = record;
    let name = record
        .name
        .relative_to(zone)
        .filter(|name| !name.is_empty());
    let key = quorate_base::shell::quote(&format!("{}:{rtype}", name.unwrap_or("@")));
    format!(
        "`quoratectl provider check --policy {provider} --zone {zone} --record {key}` prints the rights that are needed"
    )
}
