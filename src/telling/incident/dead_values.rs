//! Dead values that a new service file has replaced. Nobody probes them any more, but users get them until their caches expire.

use quorate_rules::{ENDLESS, RecordValue, Region, RegionName, ServiceState, Spans};
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct DeadValues(Vec<DeadValue>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct DeadValue {
    region: RegionName,
    value: RecordValue,
    /// When users may get it although the file lacks it. Empty until then, and endless while a nameserver may answer it.
    outlasting: Spans,
}

impl DeadValues {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `expiry` is that of an answer given now, or `None` while nameservers may answer an earlier decision.
    /// `has_users` says whether a nameserver may answer a value of the file.
    pub fn follow(
        &mut self,
        service: &ServiceState,
        has_users: impl Fn(&Region, &RecordValue) -> bool,
        now: u64,
        expiry: Option<u64>,
    ) {
        self.0.retain_mut(|dead| {
            let Some(region) = service.config().region(&dead.region) else {
                return false;
            };
            if dead.outlasting.is_empty() {
                if values_of(region).any(|value| *value == dead.value) {
                    return false;
                }
                dead.outlasting.insert(now..ENDLESS);
            }
            if let Some(expiry) = expiry.filter(|_| dead.outlasting.open_since().is_some()) {
                dead.outlasting.end_at(expiry);
            }
            !dead.outlasting.is_empty()
        });

        // The next file will not say what this one had, so each dead value is noted while it is there.
        for region in &service.config().regions {
            let dead = values_of(region)
                .filter(|value| is_dead(service, region, value) && has_users(region, value));
            self.0.extend(dead.map(|value| DeadValue {
                region: region.name.clone(),
                value: value.clone(),
                outlasting: Spans::default(),
            }));
        }
    }

    pub fn times_in(&self, region: &RegionName) -> Spans {
        let mut times = Spans::default();
        for dead in self.0.iter().filter(|dead| dead.region == *region) {
            times.add(&dead.outlasting);
        }
        times
    }

    /// Whether a nameserver may still answer one.
    pub fn is_answered_in(&self, region: &RegionName) -> bool {
        self.times_in(region).open_since().is_some()
    }

    pub fn forget_before(&mut self, oldest: u64) {
        self.0
            .retain(|dead| dead.outlasting.last().is_none_or(|last| last.end > oldest));
    }
}

fn values_of(region: &Region) -> impl Iterator<Item = &RecordValue> {
    region.values.values().flatten()
}

/// What no probe tests alone is as healthy as its region.
fn is_dead(service: &ServiceState, region: &Region, value: &RecordValue) -> bool {
    let address = value.address();
    match address.and_then(|address| service.address_verdict(&region.name, address)) {
        Some(current) => current.down_since().is_some(),
        None => !service.is_live(&region.name),
    }
}
