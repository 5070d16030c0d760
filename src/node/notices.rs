//! Decides on notices. The leader puts them into the log, and `sending.rs` delivers them.
//! A node without a leader sends its own alert.
//!
//! ```text
//! state, members ─▶ news ─▶ entry in the log ─▶ each channel ─▶ entry: the channel has it
//! ```
//! A new leader goes on where the log ends. So nothing is lost, and only what was under way can arrive twice, with the
//! same key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Node;
use quorate_api::grpc::Cluster;
use quorate_base::runtime::WallClock;
use quorate_core::{Action, NoticeChange, Site, State, Topic, millis};
use quorate_notify::{Channel, Message};
use quorate_proto::v1::MemberHealth;

/// The shortest pause between two checks for news, so that related notices are sent together.
const PAUSE: Duration = Duration::from_millis(300);
/// The pause between two checks if nothing changes in the log.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a node may be without a leader before its log says so. An election takes less.
const LONG_ELECTION: Duration = Duration::from_secs(4);
/// How long it may be without one before it alerts people.
const WITHOUT_LEADER: Duration = Duration::from_mins(1);
/// How long a node must have led before it knows the health of every member.
const MEMBERS_KNOWN_AFTER: Duration = Duration::from_secs(10);
/// About how many bytes of notices one entry has.
const ENTRY_LENGTH: usize = 128 * 1024;
/// About how many bytes a notice takes beside its text.
const NOTICE_OVERHEAD: usize = 150;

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
        !self.all_channels().is_empty() || self.raft.with_state(|state| !state.notices().is_empty())
    }

    /// While this node leads: commits the beginning and the end of each notice.
    async fn log_notices(self: Arc<Self>) {
        let mut applied = self.raft.applied();
        let mut since: BTreeMap<Topic, Instant> = BTreeMap::new();
        let mut followed_at = Instant::now();
        let mut term = 0;
        loop {
            applied.mark_unchanged();
            let last_term = std::mem::replace(&mut term, self.raft.status().term);
            if term != last_term {
                since.clear();
            }
            let mut pause = PAUSE;
            if self.leads() && self.has_readers() {
                // With many services the search takes long, and no entry is applied meanwhile.
                let began = Instant::now();
                let mut news = self.news();
                pause = (began.elapsed() * 10).clamp(PAUSE, INTERVAL / 2);

                let open = self
                    .raft
                    .with_state(|state| state.notices().open().cloned().collect());
                news.extend(self.failing_channels(&open));
                self.log_changes(news, open, &mut since, followed_at.elapsed())
                    .await;
            } else {
                // A leader that regains its quorum in the same term has missed no entry, so these delays go on. The other
                // topics may only show that reports did not reach it.
                since.retain(|topic, _| {
                    matches!(topic, Topic::Stuck(_) | Topic::Blocked(_) | Topic::Drift(_))
                });
                followed_at = Instant::now();
            }
            sleep(pause).await;
            tokio::select! {
                _ = applied.changed() => {}
                () = sleep(INTERVAL) => {}
            }
        }
    }

    /// Compares the news with the notices that are `open`. `since` has the time at which this leader first saw each topic.
    async fn log_changes(
        &self,
        news: BTreeMap<Topic, String>,
        open: BTreeSet<Topic>,
        since: &mut BTreeMap<Topic, Instant>,
        leading_for: Duration,
    ) {
        since.retain(|topic, _| news.contains_key(topic));
        let mut changes = vec![];
        for topic in open.iter().filter(|topic| !news.contains_key(topic)) {
            // A new leader has not yet had the time to find a member silent.
            let is_about_member = matches!(topic, Topic::Node(_) | Topic::Certificate(_));
            if is_about_member && leading_for < MEMBERS_KNOWN_AFTER {
                continue;
            }
            let text = self
                .raft
                .with_state(|state| state.is_over(topic).then(|| state.resolved_text(topic)));
            if let Some(text) = text {
                let topic = topic.clone();
                changes.push(NoticeChange::Ends { topic, text });
            }
        }

        let mut due = BTreeMap::new();
        let mut waiting = vec![];
        for (topic, text) in news {
            let began = *since.entry(topic.clone()).or_insert_with(Instant::now);
            if open.contains(&topic) {
                continue;
            }
            if self
                .raft
                .with_state(|state| state.is_notice_due(&topic, began.elapsed()))
            {
                due.insert(topic, text);
            } else {
                waiting.push(topic);
            }
        }
        changes.extend(
            self.raft
                .with_state(|state| state.begin_notices(due, &waiting)),
        );

        if self.commit_notices(changes).await {
            let summaries = self.raft.with_state(|state| state.due_summaries(&waiting));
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
                length += NOTICE_OVERHEAD + change.text().len();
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

    /// Everything that people should know now, with its text.
    fn news(&self) -> BTreeMap<Topic, String> {
        let mut news = self.raft.with_state(State::news);
        news.extend(self.version_news().map(|text| (Topic::VERSION, text)));
        for (id, check) in self.raft.with_state(State::self_checks) {
            if let Some(why) = check.blind {
                let text = format!(
                    "node {id} ({}) is blind: {why}; repair its network, or name other controls",
                    check.site
                );
                news.insert(Topic::Node(id), text);
            }
        }
        for member in self.membership().members {
            let problem = match member.health() {
                MemberHealth::Ok | MemberHealth::Unspecified => {
                    member.write_errors.first().map(|error| {
                        format!(
                            "node {} cannot write: {error}; see `quoratectl provider check`",
                            member.id
                        )
                    })
                }
                _ => Some(member.problem.clone()),
            };
            news.extend(problem.map(|problem| (Topic::Node(member.id), problem)));
            if member.certificate_expires.is_some() {
                let text = format!(
                    "the certificate of node {} expires soon: renew it with `quoratectl pki renew`, see `quoratectl member list`",
                    member.id
                );
                news.insert(Topic::Certificate(member.id), text);
            }
        }
        news
    }

    /// Logs that this node has no leader. Later it alerts people directly, because nothing can be committed then. Retries a
    /// channel that fails.
    async fn report_isolation(self: Arc<Self>, site: Site, channels: Arc<Vec<Channel>>) {
        let (mut since, mut has_warned) = (None, false);
        let mut reported: BTreeMap<String, String> = BTreeMap::new();
        loop {
            sleep(INTERVAL).await;
            if self.is_retired() {
                continue;
            }
            let (id, term) = (self.raft.id(), self.raft.status().term);
            let is_alone =
                self.raft.live_leader().is_none() && !self.raft.status().members.is_empty();
            since = if is_alone {
                since.or_else(|| Some(Instant::now()))
            } else {
                None
            };
            let alone_for = since.map_or(Duration::ZERO, |since| since.elapsed());
            match (has_warned, alone_for >= LONG_ELECTION) {
                (false, true) => warn!(
                    "this node has no leader, so nothing can switch: see `quoratectl member list`"
                ),
                (true, false) => info!("this node has a leader again"),
                _ => {}
            }
            has_warned = alone_for >= LONG_ELECTION;
            for channel in channels.iter().filter(|channel| !channel.is_heartbeat()) {
                let subject = match reported.get(&channel.name) {
                    None if alone_for > WITHOUT_LEADER => {
                        format!("{}-no-leader-{term}", self.raft.cluster())
                    }
                    Some(subject) if !is_alone => subject.clone(),
                    _ => continue,
                };
                let text = if is_alone {
                    format!(
                        "node {id} ({site}) has had no leader for a minute, so no region can be switched: see `quoratectl member list`"
                    )
                } else {
                    format!("node {id} ({site}) has a leader again")
                };
                let message = Message {
                    key: format!("{subject}-{id}-{is_alone}"),
                    subject: subject.clone(),
                    is_over: !is_alone,
                    // Without a leader no service is protected, so this uses the same topic.
                    topic: "not-protected",
                    service: None,
                    text,
                    at_ms: millis(WallClock::default().now()),
                    ..Message::default()
                };
                if self.send(channel, message).await.is_ok() {
                    if is_alone {
                        reported.insert(channel.name.clone(), subject);
                    } else {
                        reported.remove(&channel.name);
                    }
                }
            }
        }
    }
}
