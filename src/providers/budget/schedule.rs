//! How often a node checks the records of a zone while all is well, and what that costs in a day.

use std::collections::BTreeMap;
use std::time::Duration;

use super::CheckPrice;
use crate::{Configured, Finding, Providers, subject};
use quorate_rules::{ProviderName, Record, human_duration};

const DAY: Duration = Duration::from_hours(24);
/// A zone gets at least so many full checks in the time in which each record gets one.
const ZONE_TURNS: u32 = 24;

/// The regular checks of one zone at one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    /// Each record gets a full check in this time.
    pub check_every: Duration,
    pub price: CheckPrice,
    pub records: usize,
}

/// Calls in a day.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct DailyCost {
    pub calls: f64,
    /// Those of them that the provider logs as failed writes.
    pub refused_writes: f64,
}

impl Schedule {
    /// The default of `check_every`.
    pub const CHECK_EVERY: Duration = Duration::from_hours(6);
    /// A zone that has had no check for so long is read.
    pub const READ_EVERY: Duration = Duration::from_mins(1);

    /// The time between two full checks, at which the records take turns.
    pub fn turn(self) -> Duration {
        let of_zone = if self.price.refused_writes == 0 {
            Self::READ_EVERY
        } else {
            Self::READ_EVERY.max(self.check_every / ZONE_TURNS)
        };
        of_zone.min(self.check_every / super::checks::count(self.records))
    }

    /// What one node spends, if no limit slows it.
    pub fn daily_cost(self) -> DailyCost {
        let turns = DAY.div_duration_f64(self.turn());
        let reads = turns * self.turn().div_duration_f64(Self::READ_EVERY).ceil();
        DailyCost {
            calls: reads * f64::from(self.price.read) + turns * f64::from(self.price.rights),
            refused_writes: turns * f64::from(self.price.refused_writes),
        }
    }
}

/// What the checks of so many nodes cost at a provider, for `provider check`. `records` are those of all providers.
pub(crate) fn cost_finding(
    providers: &Providers,
    name: &ProviderName,
    records: &[&Record],
    nodes: usize,
) -> Option<Finding> {
    let provider = providers.get(name)?;
    let slowest_turn = schedules(&provider, records).map(Schedule::turn).max()?;
    let cost = daily_cost(&provider, records);
    let nodes = super::checks::count(nodes);
    let wanted = cost.calls * f64::from(nodes);
    let periods = format!(
        "each zone every {}, and each record within {}",
        human_duration(slowest_turn),
        human_duration(provider.check_every())
    );

    let allowed = allowed_part(providers, &provider, records, nodes);
    if allowed < 1.0 {
        let detail = format!(
            "about {:.0} calls a day from all nodes, which is all that the limit allows; \
             it would take {wanted:.0} to read each minute and to check {periods}",
            wanted * allowed
        );
        return Some(Finding {
            hint: "a lost permission shows later; set a higher `call_limit` if the provider allows one".to_owned(),
            ..Finding::pass(subject::CHECKS, detail)
        });
    }
    let detail = format!(
        "about {wanted:.0} calls a day from all nodes, of which {:.0} are writes that must fail; they check {periods}",
        cost.refused_writes * f64::from(nodes)
    );
    Some(Finding::pass(subject::CHECKS, detail))
}

/// The calls that the limit has for the checks of the provider's account, divided by those that they need.
fn allowed_part(all: &Providers, provider: &Configured, records: &[&Record], nodes: u32) -> f64 {
    let Some(limit) = provider.budget().and_then(super::Budget::limit) else {
        return f64::INFINITY;
    };
    let others = all.names().filter_map(|name| all.get(name));
    let of_account = others.filter(|other| other.budget() == provider.budget());
    let needed: f64 = of_account.map(|it| daily_cost(&it, records).calls).sum();
    DAY.div_duration_f64(limit.check_spacing(nodes)) / needed
}

fn daily_cost(provider: &Configured, records: &[&Record]) -> DailyCost {
    let mut sum = DailyCost::default();
    for cost in schedules(provider, records).map(Schedule::daily_cost) {
        sum.calls += cost.calls;
        sum.refused_writes += cost.refused_writes;
    }
    sum
}

/// One for each zone of the provider.
fn schedules(provider: &Configured, records: &[&Record]) -> impl Iterator<Item = Schedule> {
    let mut zones = BTreeMap::new();
    for record in records.iter().filter(|it| it.provider == *provider.name()) {
        let zone = zones.entry(&record.zone).or_insert_with(|| Schedule {
            check_every: provider.check_every(),
            price: provider.check_price(record),
            records: 0,
        });
        zone.records += 1;
    }
    zones.into_values()
}
