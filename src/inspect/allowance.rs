//! Keeps inspections within a provider's budget of calls.
//!
//! Every node calls the provider with the same account, and only the leader knows what is left. So it allows each node a share, and
//! books what each one has made.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::InspectionRequest;
use quorate_providers::budget::{Budget, Limit, Usage};
use quorate_providers::inspect::Inspectors;
use quorate_rules::{ProviderName, Record};

/// Why a record was not inspected.
pub(super) const NO_CALLS_LEFT: &str =
    "not asked: the account's other calls are kept for a failover";

/// The requests for the leader and for the other members, each with its allowance.
pub fn share_calls(
    providers: &Inspectors,
    request: InspectionRequest,
    members: usize,
) -> (InspectionRequest, InspectionRequest) {
    let members = u32::try_from(members).unwrap_or(u32::MAX).max(1);
    let mut own = request.clone();
    let mut others = request;
    if own.is_read_by_one {
        others.new_records.clear();
    }
    for (name, budget) in budgets(providers) {
        let Some(Usage {
            limit, room, spare, ..
        }) = budget.usage()
        else {
            continue;
        };
        let allowance = if limit.is_short() {
            Limit {
                calls: limit.calls,
                per: limit.per * members,
            }
        } else {
            // Half, so that the next inspection finds some too.
            Limit {
                calls: room / 2 / members,
                per: limit.per,
            }
        };
        others.allowances.insert(name.clone(), allowance);
        own.allowances.insert(
            name.clone(),
            Limit {
                calls: allowance.calls.max(room.min(1)),
                ..allowance
            },
        );

        // Many files are applied in a row. Then one reading must do, or the last ones would get none.
        let is_previewed = own
            .new_records
            .iter()
            .any(|record| record.provider == *name);
        if is_previewed && !limit.is_short() && room < spare / 2 {
            others.new_records.clear();
            own.skips_rights = true;
        }
    }
    (own, others)
}

/// Whether all records are on servers that the user runs and has given no limit. Hosted providers may have limits that nobody knows.
pub fn is_unmetered(providers: &Inspectors, records: &[Record]) -> bool {
    records.iter().all(|record| {
        providers.get(&record.provider).is_some_and(|provider| {
            matches!(provider.kind(), "rfc2136" | "powerdns")
                && provider.budget().and_then(Budget::usage).is_none()
        })
    })
}

/// Books the calls that another node has made.
pub fn book_calls(providers: &Inspectors, calls: &BTreeMap<ProviderName, u32>) {
    for (name, budget) in budgets(providers) {
        budget.add_calls(calls.get(name).copied().unwrap_or_default());
    }
}

fn budgets(providers: &Inspectors) -> impl Iterator<Item = (&ProviderName, Budget)> {
    providers
        .names()
        .filter_map(|name| Some((name, providers.budget(name)?)))
}

/// Counts the calls of one inspection.
pub(super) struct Tally {
    began: Instant,
    /// Each budget under the name of its first provider, and its calls before the inspection.
    before: Vec<(ProviderName, Budget, u64)>,
}

impl Tally {
    pub(super) fn begin(providers: &Inspectors) -> Self {
        let mut before: Vec<(ProviderName, Budget, u64)> = vec![];
        for (name, budget) in budgets(providers) {
            if before.iter().all(|(_, known, _)| *known != budget) {
                let calls = budget.total_calls();
                before.push((name.clone(), budget, calls));
            }
        }
        Self {
            began: Instant::now(),
            before,
        }
    }

    pub(super) fn calls(&self) -> BTreeMap<ProviderName, u32> {
        let since =
            |(name, budget, _): &(ProviderName, Budget, u64)| (name.clone(), self.calls_of(budget));
        self.before.iter().map(since).collect()
    }

    fn calls_of(&self, budget: &Budget) -> u32 {
        let before = self.before.iter().find(|(_, known, _)| known == budget);
        let calls = before.map_or(0, |(_, _, before)| {
            budget.total_calls().saturating_sub(*before)
        });
        u32::try_from(calls).unwrap_or(u32::MAX)
    }

    /// Waits until the allowance has room for another record. `false` if that is later than `within` from the beginning.
    pub(super) async fn wait_for_room(
        &self,
        budget: Option<&Budget>,
        allowance: Option<&Limit>,
        within: Duration,
    ) -> bool {
        let (Some(budget), Some(allowance)) = (budget, allowance) else {
            return true;
        };
        let Some(spans_used) = self.calls_of(budget).checked_div(allowance.calls) else {
            return false;
        };
        let wait = allowance.per * spans_used;
        if wait > within {
            return false;
        }
        sleep_until(self.began + wait).await;
        true
    }
}
