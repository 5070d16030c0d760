//! The cluster version: which rules all nodes apply.
//!
//! During an upgrade, nodes of two releases apply the same log, and their states must stay equal (invariant 8). So a release
//! applies every earlier version exactly as it was released, and its own only after the log has raised the version.
//!
//! A cluster runs in [`Version::NEWEST`], or in [`Version::LAST_RELEASE`] during an upgrade. Older versions only read stored logs:
//! a leader raises them before any other work. So code outside the rules never asks for them.
//!
//! # How to change a rule
//!
//! * The first change after a release adds a version, and makes it [`Version::NEWEST`]. Later changes of that release share it.
//! * What only the leader chooses needs no version, as long as `apply` accepts the proposal in every version.
//! * Servers are chosen in `apply`, so that a choice is never outdated. Another choice of servers therefore needs a version.
//! * Another result of `apply` is one named branch, such as `Version::places_targets`. If `history verify` judges that result, it asks
//!   [`RulesVersion::cluster_version`] of the switch.
//! * Nobody proposes a new command or field before the cluster has its version. A new field is not encoded while it is empty.
//! * A change that is too deep for this needs a new format (module `upgrade`).
//!
//! Findings, notices and incidents are no rules, and need no version: see the crate `telling`.
//!
//! `tests/pinned_log` fails if an entry of a released version gets another result.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::sabotage::Sabotage;

/// The number of a cluster version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Version(pub u32);

impl Version {
    /// The rules of Quorate 0.2.0.
    pub const V0: Self = Self(0);
    /// The rules of Quorate 0.3.0.
    pub const V1: Self = Self(1);
    /// The rules of Quorate 0.4.0, with a hash that leaves the telling out.
    pub const V2: Self = Self(2);
    /// The rules of Quorate 0.5.0, whose defaults limit what a switch loses.
    pub const V3: Self = Self(3);
    /// The rules of this release.
    pub const NEWEST: Self = Self::V3;
    /// The rules of the last release. No leader works with older ones, and no peer may know less.
    pub const LAST_RELEASE: Self = Self::V2;
    /// The rules of a later release, as tests play it.
    pub const OF_TESTS: Self = Self(Self::NEWEST.0 + 1);

    /// The newest version that this program can apply.
    pub fn known() -> Self {
        if Sabotage::LastRelease.active() {
            Self::LAST_RELEASE
        } else if Sabotage::NextRelease.active() {
            Self::OF_TESTS
        } else {
            Self::NEWEST
        }
    }
}

/// All that differs between versions.
impl Version {
    /// Whether regions and servers are placed by the rules of `placement`, and not by those of `placement::v0`.
    pub fn places_targets(self) -> bool {
        self >= Self::V1
    }

    /// Whether the cluster lists watchdogs, checks before a fence, and asks for test commits.
    pub fn watches_writers(self) -> bool {
        self >= Self::V1
    }

    /// Whether the log dates the heartbeats of earlier leaders.
    pub(crate) fn dates_heartbeats(self) -> bool {
        self >= Self::V1
    }

    /// Whether nodes date their failures, and earlier TTLs are remembered.
    pub fn dates_outages(self) -> bool {
        self >= Self::V1 && !Sabotage::UndatedOutages.active()
    }

    /// Whether notices have keys, outlast a restore, and can be about any kind of finding.
    pub fn has_keyed_notices(self) -> bool {
        self >= Self::V1
    }

    /// Whether the rule `drift` refuses a switch that would run none of its steps.
    pub(crate) fn refuses_skipped_steps(self) -> bool {
        self >= Self::V1
    }

    /// Whether a new proof of a probe counts only the verdicts of its service again, and not all.
    pub(crate) fn validates_alone(self) -> bool {
        self >= Self::V1
    }

    /// Whether ended switches are packed in snapshots, and digested in hashes.
    pub(crate) fn packs_history(self) -> bool {
        self >= Self::V1
    }

    /// Whether a new file, observe mode and a waiting switch follow the placement too, and a server must have passed to be in it.
    pub fn places_every_write(self) -> bool {
        self >= Self::V2
    }

    /// Whether a switch that replaces one with a failed step prefers another region.
    pub(crate) fn avoids_failed_steps(self) -> bool {
        self >= Self::V2
    }

    /// Whether a switch that waits for a person keeps its region through a gate's first bad checks.
    pub(crate) fn outwaits_gates(self) -> bool {
        self >= Self::V2
    }

    /// Whether a restart of servers in turn counts as no overload.
    pub(crate) fn knows_restarts(self) -> bool {
        self >= Self::V2
    }

    /// Whether an outage goes on when a node loses sight of it, although another of its probes has just passed.
    pub(crate) fn keeps_unseen_outages(self) -> bool {
        self >= Self::V2
    }

    /// Whether a node's failures count only until it was last heard.
    pub(crate) fn ends_failures_with_sight(self) -> bool {
        self >= Self::V2
    }

    /// Whether the reports that have expired since the last entry cease to count before an action, and not only after it.
    pub(crate) fn expires_before_acting(self) -> bool {
        self >= Self::V2
    }

    /// Whether the log says where a record sends users that others have changed.
    pub fn logs_found_targets(self) -> bool {
        self >= Self::V2
    }

    /// Whether the loss of a switch reaches to its decision, if the region that is down has a live table.
    pub(crate) fn counts_writes_of_live_servers(self) -> bool {
        self >= Self::V2
    }

    /// Whether a promotion waits while the primary may be in a third region.
    pub(crate) fn looks_for_primary(self) -> bool {
        self >= Self::V2
    }

    /// Whether the log says when Quorate has kept a database from writing, and what a planned switch would wait for.
    pub fn knows_own_fences(self) -> bool {
        self >= Self::V2
    }

    /// Whether gates and tables have a limit of lag although their file names none.
    pub fn limits_lag_by_default(self) -> bool {
        self >= Self::V3
    }

    /// Whether a file without `fall` also leaves a region that fails many of its checks.
    pub fn has_default_tolerance(self) -> bool {
        self >= Self::V3
    }

    /// Whether the loss of a switch includes the seconds between a table's outage and the verdict on its region.
    pub(crate) fn counts_writes_after_table_outage(self) -> bool {
        self >= Self::V3
    }

    /// Whether a record that is reset to a dead region is corrected each time, and not once in an outage.
    pub(crate) fn corrects_each_reset(self) -> bool {
        self >= Self::V3
    }

    /// Whether the state remembers writes whose outcome nobody knows.
    pub fn remembers_unanswered_writes(self) -> bool {
        self >= Self::V3
    }

    /// Whether a switch goes on without a record that has somebody else's values, if the service has other records.
    pub fn skips_foreign_records(self) -> bool {
        self >= Self::V3
    }

    /// Whether the log says which regions of somebody's edit no nameserver answers yet.
    pub fn logs_unpublished_edits(self) -> bool {
        self >= Self::V3
    }

    /// Whether the log can allow the deletion of fences.
    pub fn deletes_fences(self) -> bool {
        self >= Self::V3
    }

    /// Whether a report can carry a warning that the application has sent.
    pub fn reports_application_warnings(self) -> bool {
        self >= Self::V3
    }

    /// Whether a report can carry the checks of set-ups, and a file can waive them.
    pub fn checks_setups(self) -> bool {
        self >= Self::V3
    }

    /// Whether a report can name broken links and a scarce disk.
    pub fn reports_node_faults(self) -> bool {
        self >= Self::V3
    }

    /// Whether a channel that gets only some services has summaries of its own.
    pub fn summarises_by_channel(self) -> bool {
        self >= Self::V3
    }

    /// Whether a summary also names the switches that were replaced before it was due.
    pub fn names_replaced_switches(self) -> bool {
        self >= Self::V3
    }

    /// Whether a swing through four targets counts when the first of them dies again.
    pub(crate) fn knows_long_swings(self) -> bool {
        self >= Self::V3
    }

    /// Whether a server that has never passed stays out of the records while traffic is spread.
    pub(crate) fn spreads_over_no_stranger(self) -> bool {
        self >= Self::V3
    }

    /// Whether web servers may forward their visitors. The probes of earlier nodes would be forwarded too.
    pub fn allows_forwarding(self) -> bool {
        self >= Self::V3
    }

    /// Whether alerts have a title and a priority, and an outage is three of them.
    pub fn has_briefs(self) -> bool {
        self >= Self::V3
    }

    /// Whether a pager knows alerts by a few keys that they take in turn.
    pub fn shares_pager_keys(self) -> bool {
        self >= Self::V3
    }

    /// Whether an outage that follows the loss of single servers is an incident of its own.
    pub fn separates_lost_servers(self) -> bool {
        self >= Self::V3
    }

    /// Whether browsers can sign in to the status page.
    pub fn has_sign_ins(self) -> bool {
        self >= Self::V3
    }

    /// Whether each job of a pipeline has a freeze and a drain of its own.
    pub fn knows_deploys(self) -> bool {
        self >= Self::V3
    }

    /// Whether the hash that nodes compare covers notices and incidents too, as it does in Quorate 0.2.0 and 0.3.0.
    pub fn hashes_telling(self) -> bool {
        self < Self::V2
    }

    /// Tests need one rule that differs in the next release.
    pub(crate) fn counts_flapping(self) -> bool {
        !cfg!(feature = "testing") || self < Self::OF_TESTS
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The version that the cluster agreed on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterVersion {
    pub number: Version,
    /// A release of Quorate that knows it. Empty for version 0, which no entry has raised.
    pub release: String,
}

/// The cluster has a version that this program does not know.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster applies rules that this program does not know: install Quorate {0}, and start this node again"
)]
pub struct UnknownVersion(String);

impl ClusterVersion {
    /// The version of Quorate 0.4.0.
    pub fn last_release() -> Self {
        Self {
            number: Version::LAST_RELEASE,
            release: "0.4.0".to_owned(),
        }
    }

    /// The newest version that a leader with this program proposes.
    pub fn proposed() -> Self {
        match Version::known() {
            Version::LAST_RELEASE => Self::last_release(),
            number => Self {
                number,
                release: env!("CARGO_PKG_VERSION").to_owned(),
            },
        }
    }

    /// The release from which on programs can be members.
    pub fn oldest_release(&self) -> &str {
        if self.number == Version::V0 {
            "0.2.0"
        } else {
            &self.release
        }
    }

    /// Whether this program can apply it.
    ///
    /// # Errors
    /// Which release can.
    pub fn check(&self) -> Result<(), UnknownVersion> {
        if self.number <= Version::known() {
            Ok(())
        } else {
            Err(UnknownVersion(self.release.clone()))
        }
    }
}

/// The rules that decided a switch, as evidence numbers them. Cluster version 0 has the number of its format, 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RulesVersion(u64);

impl RulesVersion {
    const OF_V0: Self = Self(2);

    /// `None` if this program does not know these rules.
    pub fn cluster_version(self) -> Option<Version> {
        let number = self.0.checked_sub(Self::OF_V0.0)?;
        let version = Version(number.try_into().ok()?);
        (version <= Version::known()).then_some(version)
    }

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it so")]
    pub(crate) fn is_of_v0(&self) -> bool {
        *self == Self::OF_V0
    }
}

impl Default for RulesVersion {
    fn default() -> Self {
        Self::OF_V0
    }
}

impl From<Version> for RulesVersion {
    fn from(version: Version) -> Self {
        Self(Self::OF_V0.0 + u64::from(version.0))
    }
}
