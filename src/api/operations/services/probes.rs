//! The lines of a preview about what the nodes run for the service: probes, actions and heartbeats.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::change::{ServiceChange, Subject, by_reason, change};
use super::plan::Plan;
use crate::operations::inspection::inspections;
use quorate_inspect::NodeAnswer;
use quorate_rules::{Region, Service};

/// How long the lookup of a probe's host may take.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

impl Plan {
    /// What every site sees with the new probes. Those that pass everywhere share one line.
    pub(super) fn new_probes(&self, answers: &[NodeAnswer]) -> Vec<ServiceChange> {
        let mut changes = vec![];
        let mut passing = 0;
        let voters = answers.iter().filter(|answer| answer.voter).count();
        for (i, (region, probe)) in self.probes.iter().enumerate() {
            let results = || {
                inspections(answers)
                    .filter_map(|(answer, found)| Some((answer, found.probes.get(i)?)))
            };
            let warnings = results().flat_map(|(answer, result)| {
                result.warnings.iter().map(|text| (&answer.site, text))
            });
            let warnings = by_reason(warnings);
            if !warnings.is_empty() {
                let detail = format!("a new probe of {region} has a warning: {warnings}");
                changes.push(change(
                    Subject::Probe,
                    None,
                    detail,
                    "a warning moves no traffic",
                    false,
                ));
            }

            // A limit on latency that is too strict would make the region degraded at once.
            let failures = || {
                results().filter_map(|(answer, result)| {
                    Some((
                        answer,
                        result.failure.as_ref().or(result.slowness.as_ref())?,
                    ))
                })
            };
            let passes = results().filter(|(answer, _)| answer.voter).count()
                - failures().filter(|(answer, _)| answer.voter).count();
            let is_unknown = failures().next().is_some()
                && results()
                    .all(|(_, it)| it.is_unknown || it.failure.is_none() && it.slowness.is_none());
            let is_only_slow = results().all(|(_, result)| result.failure.is_none());
            let failures = by_reason(failures().map(|(answer, why)| (&answer.site, why)));
            let passes_at_most = passes * 2 > voters;
            if failures.is_empty() && passes_at_most {
                passing += 1;
                continue;
            }
            let Some(new) = self.service.config().region(region) else {
                continue;
            };
            let number = new
                .probes
                .iter()
                .take_while(|other| *other != probe)
                .count()
                + 1;
            let which = if probe.is_of_database() {
                "`database_probe`".to_owned()
            } else {
                format!("new probe {number}")
            };
            let detail = if failures.is_empty() {
                format!("too few nodes have tried {which} of {region}")
            } else if is_unknown {
                format!("{which} of {region} has no result: {failures}")
            } else {
                format!("{which} of {region} fails: {failures}")
            };
            let is_left_out = new
                .address_of(probe)
                .is_some_and(|address| self.service.dropped_in(region).contains(&address));
            let consequence = if is_only_slow && !failures.is_empty() {
                "slow answers make a region degraded"
            } else if is_left_out {
                "its server gets no traffic until it passes"
            } else if !probe.is_of_database()
                && self
                    .old_region(region)
                    .is_some_and(|old| old.values != new.values)
            {
                "its `values` change too, so this probe can cause a failover"
            } else {
                "a probe that has never passed causes no failover"
            };
            let remedy = if is_unknown {
                "these nodes".to_owned()
            } else {
                region.to_string()
            };
            let hint = format!("correct the probe or repair {remedy}: {consequence}");
            changes.push(ServiceChange {
                is_known_outage: self.known_outages.contains(&i),
                ..change(Subject::Probe, None, detail, &hint, !passes_at_most)
            });
        }
        if passing > 0 {
            let nodes = inspections(answers).count();
            let detail = format!("new probes that pass from all {nodes} nodes: {passing}");
            changes.push(change(Subject::Probe, None, detail, "", false));
        }
        changes
    }

    /// The new addresses that no probe reaches, region by region.
    pub(super) async fn untested_values(&self) -> Vec<ServiceChange> {
        let untested = self
            .new_regions
            .iter()
            .map(|region| untested_values(region, self.old_region(&region.name)));
        join_all(untested).await.into_iter().flatten().collect()
    }

    /// Each action that a node lacks. It needs a confirmation only when the file begins to name it.
    pub(super) fn missing_actions(&self, answers: &[NodeAnswer]) -> Vec<ServiceChange> {
        let named_before = self
            .old_service
            .as_ref()
            .map(Service::actions)
            .unwrap_or_default();
        let missing = self.service.config().actions().into_iter().filter_map(|action| {
            let lacking = answers.iter().filter(|answer| answer.found.as_ref().is_ok_and(|found| found.missing_actions.contains(action)));
            let nodes: Vec<_> = lacking.map(|answer| format!("node {} ({})", answer.node, answer.site)).collect();
            let verb = match nodes.len() {
                0 => return None,
                1 => "has",
                _ => "have",
            };
            let detail = format!("{} {verb} no action `{action}`", nodes.join(", "));
            let hint = format!("correct the name, or add [action.{action}] to the node files and run `systemctl reload quorated`");
            Some(change(Subject::Action, None, detail, &hint, !named_before.contains(action)))
        });
        missing.collect()
    }

    /// A limit that a healthy table would fail. A strongly consistent table needs no heartbeat.
    pub(super) fn heartbeat_change(&self, answers: &[NodeAnswer]) -> Option<ServiceChange> {
        let slow = self.slow_heartbeat?;
        let is_strong =
            |table| inspections(answers).any(|(_, found)| found.strong_tables.contains(table));
        let new = self.service.config();
        if new.tables().all(is_strong) {
            return None;
        }
        // A person has confirmed this limit already, or the file is not what changed.
        let is_as_before = self.old_service.as_ref().is_some_and(|old| {
            old.policy.max_replication_lag == new.policy.max_replication_lag
                && old.tables().eq(new.tables())
        });
        Some(change(
            Subject::Heartbeat,
            None,
            slow.to_string(),
            &slow.advice(),
            !is_as_before,
        ))
    }
}

/// The addresses of a region that no probe reaches. Nobody would notice a typing error in them.
///
/// If the probes still go to an address that the `old` region had instead, it probably is one, and needs a confirmation.
async fn untested_values(region: &Region, old: Option<&Region>) -> Option<ServiceChange> {
    let hosts: BTreeSet<&str> = region
        .probes
        .iter()
        .filter_map(|probe| probe.check.target())
        .map(|target| &*target.host)
        .collect();
    let mut reached: BTreeSet<_> = region
        .probes
        .iter()
        .filter_map(|probe| probe.address)
        .collect();
    for found in join_all(
        hosts
            .into_iter()
            .map(|host| timeout(LOOKUP_TIMEOUT, lookup_host((host, 0)))),
    )
    .await
    {
        // A name that cannot be resolved here may lead to any address. Its probe says so, if it fails.
        reached.extend(found.ok()?.ok()?.map(|address| address.ip()));
    }
    let untested: Vec<_> = addresses(region)
        .difference(&reached)
        .map(ToString::to_string)
        .collect();
    let (name, values) = (&region.name, untested.join(", "));
    let detail =
        format!("no probe of {name} reaches {values}, so nobody would notice a typing error there");
    let hint = format!("probe that address, with the `host` that {name} expects");
    let probes_old_address =
        old.is_some_and(|old| !(&addresses(old) - &addresses(region)).is_disjoint(&reached));
    (!untested.is_empty()).then(|| change(Subject::Value, None, detail, &hint, probes_old_address))
}

fn addresses(region: &Region) -> BTreeSet<IpAddr> {
    region.addresses().collect()
}
