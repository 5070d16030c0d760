//! Ends the alerts that lost nodes have left at a pager. The log does not know those, so this ends each one that is possible.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::Node;
use super::channels::ChannelId;
use quorate_notify::{Channel, Message};
use quorate_rules::{Action, NodeId, NoticeChange, Topic};
use quorate_telling::{ClusterState, FindingKind};

/// `PagerDuty` takes 120 events a minute, and new alerts must get through.
const PACE: Duration = Duration::from_millis(750);
const AFTER_FAILURE: Duration = Duration::from_secs(30);

/// How far this node has come at one pager.
#[derive(Default)]
pub(super) struct Sweep {
    keys: VecDeque<String>,
    has_keys_of_restore: bool,
    /// The nodes that had a notice at the last look.
    ailing: BTreeSet<NodeId>,
    not_before: Option<Instant>,
}

impl Sweep {
    fn collect(&mut self, state: &ClusterState, pager: &Channel) {
        let no_leader = || FindingKind::NO_LEADER.word().to_owned();
        // A node that was cut off and then replaced cannot take back that it has no leader.
        if self
            .ailing
            .iter()
            .any(|id| !state.voters().contains_key(id))
        {
            self.keys.push_front(no_leader());
        }
        let is_ailing = |id: &NodeId| state.notices().is_open(&Topic::Node(*id));
        self.ailing = state.voters().keys().copied().filter(is_ailing).collect();

        if !self.has_keys_of_restore
            && let Some(keys) = state.leftover_keys(&pager.name, pager.has_own_summaries())
        {
            self.keys.push_back(no_leader());
            self.keys.extend(keys);
            self.has_keys_of_restore = true;
        }
    }
}

impl Node {
    /// Ends at most one alert. Only the task that sends the channel's notices calls it, so it never ends one that has just begun.
    pub(super) async fn sweep(&self, id: &ChannelId, sweep: &mut Sweep) {
        let Some(pager) = self.own_channel(id).filter(|it| it.is_pager()) else {
            return;
        };
        self.raft
            .with_machine(|state: &ClusterState| sweep.collect(state, pager));
        let Some(key) = sweep.keys.front() else {
            if std::mem::take(&mut sweep.has_keys_of_restore) {
                let channel = id.name.clone();
                // After a failure, it begins again.
                let _ = self
                    .commit(Action::Notices(vec![NoticeChange::Swept { channel }]))
                    .await;
            }
            return;
        };
        if sweep.not_before > Some(Instant::now()) || self.raft.confirm().await.is_err() {
            return;
        }
        // The alert's own end may have been logged during the confirmation. It says more, so it goes first.
        if self.first_pending(id).is_some() {
            return;
        }

        let end = Message::end_of_alert(self.raft.cluster(), key);
        let is_done = self
            .raft
            .with_machine(|state: &ClusterState| state.notices().is_key_open(key))
            || self.send(pager, end).await.is_ok();
        if is_done {
            sweep.keys.pop_front();
        }
        sweep.not_before = Some(Instant::now() + if is_done { PACE } else { AFTER_FAILURE });
    }
}
