//! Decides on notices. The leader puts them into the log, and `sending.rs` delivers them.
//!
//! ```text
//! state, members ─▶ findings ─▶ entry in the log ─▶ each channel ─▶ entry: the channel has it
//! ```
//! A new leader goes on where the log ends. So nothing is lost, and only what was under way can arrive twice, with the
//! same key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Node;
use super::news_pace::NewsPace;
use quorate_api::cluster::{Membership, Proposer};
use quorate_api::findings;
use quorate_base::runtime::run_blocking;
use quorate_notify::Channel;
use quorate_rules::{Action, NoticeChange, Site, Topic};
use quorate_telling::{ClusterState, Finding};

/// The shortest pause between two checks for news, so that related notices are sent together.
const PAUSE: Duration = Duration::from_millis(300);
/// The pause between two checks if nothing changes in the log.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a node must have led before it knows the health of every member.
const MEMBERS_KNOWN_AFTER: Duration = Duration::from_secs(10);
/// About how many bytes of notices one entry has.
const ENTRY_LENGTH: usize = 128 * 1024;
/// About how many bytes a notice takes beside its text.
const NOTICE_OVERHEAD: usize = 150;

/// When this leader first saw each topic.
type Since = BTreeMap<Topic, Instant>;

/// The news, compared with the open notices.
struct Comparison {
    changes: Vec<NoticeChange>,
    /// The topics whose delay has not passed yet.
    waiting: Vec<Topic>,
    since: Since,
}

impl Node {
    /// Tells people what happens, on all channels, until dropped.
    pub(super) async fn run_notifications(
        self: Arc<Self>,
        site: Site,
        channels: Arc<Vec<Channel>>,
    ) {
        let mut tasks = JoinSet::new();
        tasks.spawn(self.clone().report_isolation(site, channels));
        tasks.spawn(self.clone().log_notices());
        tasks.spawn(self.clone().serve_channels());
        while let Some(ended) = tasks.join_next().await {
            ended.expect("notifications never end");
        }
    }

    /// Whether a quorum has confirmed this leader. Then its state has everything that earlier ones noted.
    pub(super) fn leads(&self) -> bool {
        let is_confirmed = self.local_leader.borrow().is_some();
        // The old majority of a cluster that was restored elsewhere has a leader too.
        is_confirmed && !self.is_retired()
    }

    /// Whether anybody may read notices. The only node with a channel may be silent at present.
    fn has_readers(&self) -> bool {
        !self.all_channels().is_empty()
            || self
                .raft
                .with_machine(|state: &ClusterState| state.notices().last_index() > 0)
    }

    /// While this node leads: commits the beginning and the end of each notice.
    async fn log_notices(self: Arc<Self>) {
        let mut applied = self.raft.applied();
        let mut since = Since::new();
        let mut pace = NewsPace::default();
        let mut followed_at = Instant::now();
        let mut term = 0;
        loop {
            applied.mark_unchanged();
            let last_term = std::mem::replace(&mut term, self.raft.status().term);
            if term != last_term {
                since.clear();
            }
            // While most disks hang, the state stands still. That time must not count towards the delay of a notice.
            if self.leads() && self.raft.has_storing_majority() && self.has_readers() {
                let state = self.raft.with_machine(ClusterState::clone);
                let own = self.own_findings(&state);
                if pace.begin_search(&state, &own, Instant::now()) {
                    let (node, leading_for) = (self.clone(), followed_at.elapsed());
                    let found =
                        run_blocking(move || node.compare(&state, own, since, leading_for)).await;
                    since = found.since;
                    // Another leader may have logged the same meanwhile.
                    if self.raft.status().term == term {
                        self.log_changes(found.changes, found.waiting).await;
                    }
                }
            } else {
                pace = NewsPace::default();
                // A leader that regains its quorum in the same term has missed no entry, so these delays go on. The other
                // topics may only show that reports did not reach it.
                since.retain(|topic, _| {
                    matches!(topic, Topic::Stuck(_) | Topic::Blocked(_) | Topic::Drift(_))
                });
                followed_at = Instant::now();
            }
            sleep(PAUSE).await;
            tokio::select! {
                _ = applied.changed() => {}
                () = sleep(INTERVAL) => {}
            }
        }
    }

    /// Reads all services, which takes long if there are many.
    fn compare(
        &self,
        state: &ClusterState,
        own: Vec<Finding>,
        mut since: Since,
        leading_for: Duration,
    ) -> Comparison {
        let news = state.news_with(own.clone());
        let open: BTreeSet<&Topic> = state.notices().open().collect();
        since.retain(|topic, _| news.contains_key(topic) || state.keeps_notice_delay(topic));
        let now_if_forwarding = self.time_as_leader().filter(|_| self.forwarders.exist());
        let mut changes = vec![];
        for topic in open
            .iter()
            .copied()
            .filter(|topic| !news.contains_key(topic))
        {
            if now_if_forwarding.is_some_and(|now| state.end_awaits_forwarding(topic, now)) {
                continue;
            }
            // A new leader has not yet had the time to find a member silent.
            let is_about_member = matches!(topic, Topic::Node(_) | Topic::Certificate(_));
            if is_about_member && leading_for < MEMBERS_KNOWN_AFTER {
                continue;
            }
            if let Some(text) = self.end_of(state, topic) {
                let topic = topic.clone();
                changes.push(NoticeChange::Ends {
                    topic,
                    text,
                    brief: None,
                });
            }
        }

        let mut due = BTreeMap::new();
        let mut waiting = vec![];
        for (topic, text) in news {
            if state.is_announced(&topic) {
                // Another cause has a delay of its own.
                since.remove(&topic);
                continue;
            }
            let began = *since.entry(topic.clone()).or_insert_with(Instant::now);
            let is_held = |now| state.beginning_awaits_forwarding(&topic, now);
            if state.is_notice_due(&topic, began.elapsed())
                && !now_if_forwarding.is_some_and(is_held)
            {
                due.insert(topic, text);
            } else {
                waiting.push(topic);
            }
        }
        changes.extend(state.begin_notices(due, &waiting));
        state.add_briefs(&mut changes, &own);
        if state.version().number.summarises_by_channel() {
            self.name_channels(&mut changes);
        }
        Comparison {
            changes,
            waiting,
            since,
        }
    }

    /// Adds to each grouped notice the channels that get it in a summary of their own.
    fn name_channels(&self, changes: &mut [NoticeChange]) {
        for change in changes {
            if let NoticeChange::Begins {
                topic,
                group: Some(_),
                channels,
                ..
            } = change
            {
                let own = self.own_channels().iter();
                let owners = own.filter(|each| each.has_own_summaries() && each.covers(topic));
                channels.extend(owners.map(|owner| owner.name.clone()));
            }
        }
    }

    /// Logs the changes, and then the summaries that are due.
    async fn log_changes(&self, changes: Vec<NoticeChange>, waiting: Vec<Topic>) {
        if !self.commit_notices(changes).await {
            return;
        }
        let state = self.raft.with_machine(ClusterState::clone);
        let term = state.position().term;
        let summaries = run_blocking(move || state.due_summaries(&waiting)).await;
        if self.raft.status().term == term {
            self.commit_notices(summaries).await;
        }
    }

    /// Logs changes in as few entries as possible. `false`: this node has lost its leadership.
    async fn commit_notices(&self, changes: Vec<NoticeChange>) -> bool {
        let mut changes = changes.into_iter();
        loop {
            let mut entry = vec![];
            let mut length = 0;
            while length < ENTRY_LENGTH
                && let Some(change) = changes.next()
            {
                length += NOTICE_OVERHEAD + change.length();
                entry.push(change);
            }
            if entry.is_empty() {
                return true;
            }
            if self.commit(Action::Notices(entry)).await.is_err() {
                return false;
            }
        }
    }

    /// What people should know, and the log does not show.
    fn own_findings(&self, state: &ClusterState) -> Vec<Finding> {
        let mut own = findings::of_members(&self.membership());
        own.extend(
            self.version_news()
                .map(|text| Finding::about(Topic::VERSION, text)),
        );
        own.extend(self.failing_channels(state.notices().open()));
        own
    }

    /// The end of a notice that is not in the news, if it is over.
    fn end_of(&self, state: &ClusterState, topic: &Topic) -> Option<String> {
        match topic {
            Topic::Node(id) | Topic::Certificate(id)
                if *topic != Topic::VERSION && self.raft.member(*id).is_none() =>
            {
                Some(format!("node {id} is no member of the cluster any more"))
            }
            _ => state.is_over(topic).then(|| state.resolved_text(topic)),
        }
    }
}
