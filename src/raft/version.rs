//! What the members' programs allow: the version with which a cluster begins, and the trial of a newer one.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use super::peer_status::Program;
use super::{ANSWER_TIMEOUT, MemberStatus, NotLeader, Raft};
use quorate_rules::{
    Action, ClusterVersion, Command, MemberProgram, State, Version, VersionProgress,
};

/// Since when this process has seen all members know its version.
#[derive(Default)]
pub(super) struct Trial(Mutex<Option<Instant>>);

impl Trial {
    fn began(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn follow(&self, members: &[Program]) {
        let knows = |program: &Program| program.known_version >= Version::known();
        let is_running = !members.is_empty() && members.iter().all(knows);
        let mut began = self.began();
        *began = is_running.then(|| began.unwrap_or_else(Instant::now));
    }

    pub(super) fn lasted(&self) -> Duration {
        self.began().map_or(Duration::ZERO, |began| began.elapsed())
    }
}

impl Raft {
    /// How far the cluster is from this release's version, by the last answers of the members that `is_heard`.
    pub fn version_progress(&self, is_heard: impl Fn(&MemberStatus) -> bool) -> VersionProgress {
        let members = self.status().members;
        let programs = members.iter().map(|member| {
            let program = if is_heard(member) && !member.program.release.is_empty() {
                MemberProgram::Running {
                    knows: member.program.known_version,
                    tried_for: member.program.tried_for,
                }
            } else {
                MemberProgram::Silent
            };
            (member.id, program)
        });
        self.with_state(|state| state.version_progress(programs))
    }

    /// The same by fresh answers. Only these allow taking the version: a node may have gone back a moment ago.
    pub async fn ask_version_progress(&self) -> VersionProgress {
        let answered = self.ask_peers(ANSWER_TIMEOUT).await;
        self.version_progress(|member| {
            member.id == self.id() || answered.get(&member.id) == Some(&true)
        })
    }

    /// Gives a new cluster the newest version with its first command. `wall` is the time in ms since 1970.
    ///
    /// If a member is silent or older, the cluster begins with version 0 and goes on as an upgraded one.
    pub async fn begin_with_newest_version(&self, term: u64, wall: u64) -> Result<(), NotLeader> {
        if self.is_new() {
            // Only after a confirmation is everything applied that earlier terms committed.
            self.confirm().await?;
        }
        if self.is_new()
            && let VersionProgress::OnTrial { .. } = self.ask_version_progress().await
        {
            let command = Command {
                at: self.with_state(State::log_time),
                wall,
                action: Action::RaiseVersion(ClusterVersion::proposed()),
            };
            if let Err(why) = self.propose(term, command).await {
                warn!("the version of the new cluster is not committed yet: {why}");
            }
        }
        Ok(())
    }

    /// Whether this node has applied no command yet, and so does not know the cluster's version.
    pub fn is_new(&self) -> bool {
        !self.0.state_machine.is_current() && !self.with_state(State::is_provisional)
    }
}
