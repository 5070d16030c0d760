//! When an upgraded cluster takes the [version](crate::model::version) of its release.
//!
//! Until then the earlier release can take over again, so log and state must have nothing that it cannot read. That includes a
//! person's hold and the notice: they are `Holder::next_version` and [`Topic::VERSION`](crate::Topic::VERSION).

use std::time::Duration;

use crate::model::names::NodeId;
use crate::model::version::{ClusterVersion, Version};
use crate::sabotage::Sabotage;
use crate::state::State;

/// For how long a release must have run on all members before the cluster takes its version by itself.
fn trial_time() -> Duration {
    if Sabotage::NextRelease.active() {
        Duration::from_secs(5)
    } else {
        Duration::from_hours(24)
    }
}

/// What a node has heard of one member's program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberProgram {
    /// Somebody may be installing the earlier release there.
    Silent,
    Running {
        knows: Version,
        /// For how long that process has seen all members know its version.
        tried_for: Duration,
    },
}

/// How far the cluster is from the version of this release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VersionProgress {
    Taken,
    /// These members run an earlier release.
    Mixed(Vec<NodeId>),
    /// These members do not answer.
    Unheard(Vec<NodeId>),
    /// All members know the version. Only a person can take it.
    Held {
        by: String,
    },
    /// All members know the version. The leader takes it after this time.
    OnTrial {
        remaining: Duration,
    },
}

impl VersionProgress {
    pub fn is_due(&self) -> bool {
        matches!(self, Self::OnTrial { remaining } if remaining.is_zero())
    }
}

impl State {
    /// `members` has the learners too: they apply the same log.
    pub fn version_progress(
        &self,
        members: impl IntoIterator<Item = (NodeId, MemberProgram)>,
    ) -> VersionProgress {
        if self.version.number >= Version::known() {
            return VersionProgress::Taken;
        }

        let mut earlier = vec![];
        let mut silent = vec![];
        let mut remaining = Duration::ZERO;
        for (id, program) in members {
            match program {
                MemberProgram::Silent => silent.push(id),
                MemberProgram::Running { knows, .. } if knows < Version::known() => {
                    earlier.push(id)
                }
                // The shortest trial counts. So all nodes name the same time, and a release that crashes is never taken.
                MemberProgram::Running { tried_for, .. } => {
                    remaining = remaining.max(trial_time().saturating_sub(tried_for));
                }
            }
        }

        if !earlier.is_empty() {
            VersionProgress::Mixed(earlier)
        } else if !silent.is_empty() {
            VersionProgress::Unheard(silent)
        } else if let Some(by) = self.version_held_by() {
            VersionProgress::Held { by: by.to_owned() }
        } else {
            VersionProgress::OnTrial { remaining }
        }
    }

    /// Who keeps the cluster from taking a newer version by itself.
    pub fn version_held_by(&self) -> Option<&str> {
        let mut revocations = self.revocations.iter();
        let hold = revocations.find(|revocation| revocation.holder.is_next_version())?;
        Some(&hold.by)
    }

    /// Returns whether the version is newer. Nothing may refuse it here, because an earlier release would not refuse it.
    pub(super) fn raise_version(&mut self, version: &ClusterVersion) -> bool {
        let is_newer = version.number > self.version.number;
        if is_newer {
            self.version = version.clone();
            self.revocations
                .retain(|revocation| !revocation.holder.is_next_version());
        }
        is_newer
    }
}
