//! The way to a newer cluster version, in words.

use quorate_rules::{ClusterVersion, NodeId, Version, VersionProgress, human_duration, join};

use crate::state::ClusterState;

impl ClusterState {
    /// Why the announcement of a version has ended.
    pub(crate) fn version_outcome(&self) -> String {
        let next = Version::known();
        match self.version_held_by() {
            _ if self.version().number >= next => {
                describe_version(&VersionProgress::Taken, self.version())
            }
            Some(by) => {
                describe_version(&VersionProgress::Held { by: by.to_owned() }, self.version())
            }
            None => {
                format!("cluster version {next} is put off, because a node runs an earlier release")
            }
        }
    }
}

/// Whether the cluster can go back, and what happens next.
pub fn describe_version(progress: &VersionProgress, current: &ClusterVersion) -> String {
    let release = current.oldest_release();
    let nodes = |ids: &[NodeId]| join(ids.iter().map(|id| format!("node {id}")), " and ");
    let next_step = match progress {
        VersionProgress::Taken => {
            return format!(
                "cluster version {} is taken: every node needs Quorate {release} or later",
                current.number
            );
        }
        VersionProgress::Mixed(ids) => format!("It waits for the upgrade of {}", nodes(ids)),
        VersionProgress::Unheard(ids) => format!("It waits for an answer from {}", nodes(ids)),
        VersionProgress::Held { by } => {
            format!("It is held off by {by}, until `quoratectl cluster version --take`")
        }
        VersionProgress::OnTrial { remaining } => format!(
            "The cluster takes it in {}. `quoratectl cluster version --take` does so now, and `--hold` holds it off",
            human_duration(*remaining)
        ),
    };
    format!(
        "cluster version {} is not taken yet, so the nodes can go back to Quorate {release}. {next_step}",
        Version::known()
    )
}
