//! AWS Global Accelerator: switches which endpoint groups of a listener get traffic. Grade C: no call has a condition,
//! so a stale write is detected, not refused.
//!
//! The record has the type POOL. Its zone is the accelerator's id, and its name is the listener's. Its values are the
//! regions of the endpoint groups whose traffic dial is 100; all others are at 0.
//!
//! The fence is the tag `quorate:LISTENER` of the accelerator. Listeners cannot have tags (AWS Global Accelerator
//! Developer Guide, "Using tag-based policies": "only accelerators can include tags"; Service Authorization Reference,
//! `TagResource`).
//!
//! ```text
//! read      tag, endpoint groups, tag again         not as expected, or a region without a group: nothing is changed
//! fence     TagResource                             the fence has the new epoch before any dial changes
//! open      tag; UpdateEndpointGroup 100            for each new region
//! close     tag, groups, tag; UpdateEndpointGroup 0 for each old region, once the new ones read back at 100
//! read      tag, groups, tag                        not as written: indeterminate, and the leader reads again
//! follow    DescribeAccelerator                     until DEPLOYED at AWS' edge locations, for a limited time
//! ```
//!
//! * The fence goes first. Another writer that has read the old fence then sees, before each of its steps, that it is
//!   superseded.
//! * A leader that is lost between two steps leaves the new fence with the old dials. Its successor sees that, and
//!   completes the switch under the same epoch. Old and new regions that are both open under our own fence are such an
//!   interrupted switch, or a late step of one.
//! * Dials between 0 and 100 are the steps of a rollout. AWS applies them to the traffic near each region first, and sends the rest to
//!   the others. So 75 and 25 divide the traffic roughly like that. A dial that is not whole is read as `REGION@DIAL`, which is no
//!   region's value.
//! * AWS does not say in which order its edge locations learn of two updates. In its API, the new group gets traffic
//!   before the old one stops.
//!
//! It never sends an update twice, and changes nothing of an endpoint group but its dial.

mod client;
mod errors;
mod kind;
mod permissions;
pub(crate) mod pool;

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;

use super::{
    ConditionalWrite, FenceReading, Finding, Grade, Grant, Provider, ProviderError, Reading,
    Receipt, Result,
};
use crate::budget::{Budget, CheckPrice, Prices};
use client::Client;
use errors::GLOBAL_ACCELERATOR;
pub(crate) use kind::KIND;
pub use permissions::{policy, policy_of_account};
use pool::{DialChanges, EndpointGroup, ListenerArns, ListenerIds};
use quorate_aws::Settings;
use quorate_rules::{Record, RecordValue, RegionName, RrSet, excerpt};

/// How often the groups are read again because the fence changed meanwhile.
const READ_ROUNDS: usize = 3;
/// For how long AWS may still carry out a call after its connection was lost: an assumption, as AWS documents nothing.
const LONGEST_REQUEST: Duration = Duration::from_mins(1);

/// How to reach an account.
#[derive(Debug, Clone)]
pub struct AcceleratorConfig {
    pub aws: Settings,
    /// The account's number, which ARNs contain. Without it accelerators are looked up, which needs one more
    /// permission.
    pub account_id: Option<String>,
    /// How long each call may take.
    pub timeout: Duration,
    /// How long to wait until a change is DEPLOYED.
    pub deployed_within: Duration,
}

impl AcceleratorConfig {
    /// The default of `deployed_within`.
    pub const DEPLOYED_WITHIN: Duration = Duration::from_secs(30);
}

/// The accelerators of one AWS account.
#[derive(Debug)]
pub struct Accelerator {
    client: Client,
    deployed_within: Duration,
}

/// A listener as it was read.
#[derive(Debug)]
struct ListenerState {
    reading: Reading,
    groups: Vec<EndpointGroup>,
}

impl Accelerator {
    /// Does not connect.
    #[must_use]
    pub fn new(config: &AcceleratorConfig) -> Self {
        Self {
            client: Client::new(config),
            deployed_within: config.deployed_within,
        }
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.client.budget = budget;
        self
    }

    /// The dials and the fence of one moment: the fence is read before and after the groups.
    async fn read_listener(&self, record: &Record, arns: &ListenerArns) -> Result<ListenerState> {
        let mut before = self.client.fence(arns).await?;
        for _ in 0..READ_ROUNDS {
            let groups = self.client.groups(arns).await?;
            let after = self.client.fence(arns).await?;
            if before == after {
                return Ok(ListenerState {
                    reading: pool::reading(record, &groups, after)?,
                    groups,
                });
            }
            before = after;
        }
        Err(ProviderError::transient(format!(
            "{record} changed during every reading"
        )))
    }

    /// Changes the dials of a record whose fence already has the new epoch.
    async fn set_dials(
        &self,
        change: &ConditionalWrite,
        arns: &ListenerArns,
        dials: &DialChanges<'_>,
    ) -> Result<()> {
        let guarded = change.condition().is_some();
        let record = &change.record;
        for (group, dial) in &dials.up {
            if guarded {
                let fence = FenceReading::from_texts(self.client.fence(arns).await?);
                require_own_fence(change, &fence)?;
            }
            self.client.set_dial(&group.arn, *dial).await?;
        }
        for (group, dial) in &dials.down {
            if guarded {
                let now = self.read_listener(record, arns).await?.reading;
                require_own_fence(change, &now.fence)?;
                // If somebody closed the new regions meanwhile, this would be the last one with traffic (invariant 5).
                let regions = |rrset: &RrSet| -> BTreeSet<RecordValue> {
                    rrset
                        .parts()
                        .into_iter()
                        .flat_map(|part| part.values)
                        .collect()
                };
                let new_are_open = now
                    .rrset
                    .is_some_and(|rrset| regions(&change.rrset).is_subset(&regions(&rrset)));
                if !new_are_open {
                    return Err(ProviderError::Indeterminate(format!(
                        "the new regions of {record} do not read back as open: the old ones stay open as well"
                    )));
                }
            }
            self.client.set_dial(&group.arn, *dial).await?;
        }
        let now = self.read_listener(record, arns).await?.reading;
        require_own_fence(change, &now.fence)?;
        if now.rrset.as_ref() == Some(&change.rrset) {
            return Ok(());
        }
        Err(ProviderError::Indeterminate(format!(
            "{record} does not read back as written: {now}"
        )))
    }
}

/// Fails if the fence is no longer the one that this write set.
fn require_own_fence(change: &ConditionalWrite, fence: &FenceReading) -> Result<()> {
    if change.condition().is_none()
        || matches!(fence, FenceReading::Present(fence) if *fence == change.fence)
    {
        return Ok(());
    }
    let now = match fence {
        FenceReading::Absent => "is gone".to_owned(),
        FenceReading::Present(fence) => format!("says `{fence}`"),
        FenceReading::Unreadable(texts) => format!("says `{}`", excerpt(&texts.join(" | "))),
    };
    Err(ProviderError::Stale(format!(
        "somebody else wrote {} meanwhile: its marker {now}",
        change.record
    )))
}

#[async_trait]
impl Provider for Accelerator {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.client.budget)
    }

    fn prices(&self, _: &Record) -> Prices {
        Prices::unshared(3, 20)
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        let pages = self.client.group_pages();
        CheckPrice {
            read: 2 + pages,
            rights: 3 + 2 * pages,
            refused_writes: 1,
        }
    }

    fn grade(&self) -> Grade {
        Grade::C
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn normalize(&self, wanted: &RrSet) -> RrSet {
        pool::normalize(wanted)
    }

    fn writes_atomically(&self, _: &Record) -> bool {
        false
    }

    fn supports_weights(&self, _: &Record) -> bool {
        true
    }

    fn fence_place(&self, record: &Record) -> String {
        ListenerIds::parse(record).map_or_else(
            |_| record.fence_place(),
            |ids| format!("the tag `{}` of accelerator {}", ids.tag(), ids.accelerator),
        )
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let arns = self.client.find_listener(record).await?;
        Ok(self.read_listener(record, &arns).await?.reading)
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.permission_findings(record).await
    }

    async fn check_region_values(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        self.value_findings(record, regions).await
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        policy(&|accelerator| self.client.known_arn(accelerator), records)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        change.check_values(pool::is_region)?;
        let record = &change.record;
        let arns = self.client.find_listener(record).await?;
        let before = self.read_listener(record, &arns).await?;
        change.require_condition(&before.reading)?;
        let dials = pool::dial_changes(record, &before.groups, &change.rrset)?;
        self.client.set_fence(&arns, &change.fence).await?;
        let written = self.set_dials(change, &arns, &dials).await;
        written.map_err(|error| {
            error.after(&format!(
                "the marker of {record} already has epoch {}, its dials may not",
                change.fence.epoch
            ))
        })?;
        let is_deployed = || self.client.is_deployed(&arns);
        let status = GLOBAL_ACCELERATOR
            .follow_change(
                &self.client.budget,
                ["IN_PROGRESS", "DEPLOYED"],
                self.deployed_within,
                is_deployed,
            )
            .await;
        Ok(Receipt(format!(
            "Global Accelerator changed the dials of {}: {dials}; {status}",
            arns.listener
        )))
    }
}
