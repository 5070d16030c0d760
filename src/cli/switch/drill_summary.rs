//! The drills of several services on one screen.

use std::collections::BTreeMap;

use serde::Serialize;

use super::drill::{describe_outcome, hints, needs_attention};
use super::several::{ServiceFailure, describe_failures};
use quorate_client::output::{count_services, some_of, table};
use quorate_proto::v1::{DrillReport, Finding};

#[derive(Default, Serialize)]
pub(super) struct Drills {
    pub reports: Vec<DrillReport>,
    /// The services that could not be rehearsed.
    pub failures: Vec<ServiceFailure>,
}

impl Drills {
    pub fn all_pass(&self) -> bool {
        self.failures.is_empty() && self.reports.iter().all(|report| report.stops == 0)
    }

    pub fn describe(&self) -> String {
        let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for report in &self.reports {
            let names = groups.entry((report.stops == 0, &report.to)).or_default();
            names.push(report.service.clone());
        }
        let passed = self.reports.iter().filter(|report| report.stops == 0);
        let mut text = format!(
            "the drill passes for {} of {}; nothing was written\n",
            passed.count(),
            count_services(self.reports.len() + self.failures.len())
        );
        for ((passes, to), names) in groups {
            let verb = if passes { "passes" } else { "FAILS" };
            text += &format!("  to {to}, it {verb}: {}\n", some_of(&names));
        }
        text + &describe_failures(&self.failures) + &self.describe_findings()
    }

    /// One row for each check and outcome, with the words of the first service that has it. What stops a switch comes first.
    fn describe_findings(&self) -> String {
        let mut groups: BTreeMap<_, (&Finding, Vec<String>)> = BTreeMap::new();
        for report in &self.reports {
            for finding in report.findings.iter().filter(|each| needs_attention(each)) {
                let kind = (!finding.stops, &finding.subject, finding.outcome());
                let (_, names) = groups.entry(kind).or_insert((finding, vec![]));
                if names.last() != Some(&report.service) {
                    names.push(report.service.clone());
                }
            }
        }
        if groups.is_empty() {
            return String::new();
        }
        let rows = groups.values().map(|(example, names)| {
            [
                example.subject.clone(),
                describe_outcome(example),
                some_of(names),
                example.detail.clone(),
            ]
        });
        let examples: Vec<_> = groups.values().map(|(first, _)| (*first).clone()).collect();
        format!(
            "\n{}{}",
            table(
                ["CHECK", "OUTCOME", "SERVICES", "DETAIL OF THE FIRST"],
                rows
            ),
            hints(&examples)
        )
    }
}
