//! Announces, holds off and takes the cluster version of this release. `rules/state/version.rs` decides when.

use std::sync::Arc;

use tracing::info;

use super::Node;
use super::member_health::SILENT;
use quorate_api::cluster::{ClusterError, VersionChange};
use quorate_leader::LeadershipLost;
use quorate_proto::v1;
use quorate_rules::{
    Action, Actor, ClusterVersion, Holder, Response, Topic, Version, VersionProgress, millis,
};
use quorate_telling::{ClusterState, describe_version};

const NEW_DEFAULTS: &str =
    "Some defaults change then: `quoratectl cluster version` names them for each service";

impl Node {
    fn version_progress(&self) -> VersionProgress {
        self.raft.version_progress(|member| member.silent <= SILENT)
    }

    /// `None` until a leader has converted a state of an earlier format.
    pub(super) fn version_status(&self) -> Option<v1::ClusterVersion> {
        let progress = self.version_progress();
        self.raft.with_state(|state| {
            let current = state.version();
            (!state.is_provisional()).then(|| v1::ClusterVersion {
                current: current.number.0,
                newest: Version::known().0,
                taken: progress == VersionProgress::Taken,
                oldest_release: current.oldest_release().to_owned(),
                waits_for: match &progress {
                    VersionProgress::Mixed(ids) | VersionProgress::Unheard(ids) => ids.clone(),
                    _ => vec![],
                },
                held_by: state.version_held_by().map(str::to_owned),
                due_in_ms: match progress {
                    VersionProgress::OnTrial { remaining } => Some(millis(remaining)),
                    _ => None,
                },
                summary: describe_version(&progress, current),
            })
        })
    }

    /// The text of the notice, while the cluster is on its way to take the version by itself.
    pub(super) fn version_news(&self) -> Option<String> {
        let progress = self.version_progress();
        self.raft.with_machine(|state: &ClusterState| {
            let is_news = match progress {
                VersionProgress::OnTrial { .. } => true,
                // A notice ends only when its condition is known to be over (invariant 17).
                VersionProgress::Unheard(_) => {
                    let is_open = state.notices().open().any(|topic| *topic == Topic::VERSION);
                    is_open && state.version_held_by().is_none()
                }
                VersionProgress::Taken
                | VersionProgress::Mixed(_)
                | VersionProgress::Held { .. } => false,
            };
            let text = describe_version(&progress, state.version());
            is_news.then(|| format!("{text}. {NEW_DEFAULTS}"))
        })
    }

    /// While this node leads: takes the version at the end of its trial.
    pub(super) async fn take_version_when_due(self: Arc<Self>) {
        let mut answers = self.reachable_peers.clone();
        while answers.changed().await.is_ok() {
            if self.leads() && self.version_progress().is_due() {
                // After a failure, the next answers bring the next attempt.
                let _ = self
                    .commit_version_change(Actor::cluster(), VersionChange::TakeIfDue)
                    .await;
            }
        }
    }

    pub(super) async fn commit_version_change(
        &self,
        by: Actor,
        change: VersionChange,
    ) -> Result<Response, ClusterError> {
        let _alone = self.version_change.lock().await;
        // This leader commits only in its own term, so no other one can accept a hold in between either.
        let leader = self.local_leader().await.ok_or_else(|| self.no_leader())?;
        let progress = self.raft.ask_version_progress().await;
        let refuse = |reason| ClusterError::Forbidden {
            reason,
            description: self
                .raft
                .with_state(|state| describe_version(&progress, state.version())),
        };

        let action = match (change, &progress) {
            (VersionChange::Hold { .. }, VersionProgress::Taken) => {
                return Err(refuse("VERSION_TAKEN"));
            }
            (VersionChange::Hold { reason }, _) => Action::Revoke {
                holder: Holder::next_version(),
                by: by.name.clone(),
                reason,
            },
            (_, VersionProgress::Taken) => return Ok(Response::Unchanged),
            (_, VersionProgress::Mixed(_) | VersionProgress::Unheard(_)) => {
                return Err(refuse("VERSION_UNKNOWN"));
            }
            (VersionChange::TakeIfDue, _) if !progress.is_due() => return Ok(Response::Unchanged),
            (VersionChange::Take | VersionChange::TakeIfDue, _) => {
                info!(
                    by = by.name,
                    "the cluster takes version {}",
                    Version::known()
                );
                Action::RaiseVersion(ClusterVersion::proposed())
            }
        };
        let action = Box::new(action);
        let committed = leader.propose(Action::Audited { by, action }).await;
        committed.map_err(|LeadershipLost| ClusterError::OutcomeUnknown)
    }
}
