//! Brings the notices of the log to each channel, and calls the dead man's switches.
//!
//! The leader decides when. It sends itself if it can, and otherwise asks the other nodes that have the channel, one after the
//! other. Such a node takes the notices from its own state, so a peer cannot make it send other words.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use metrics::{Counter, counter};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;
use tracing::{info, warn};

use super::Node;
use super::channels::ChannelId;
use super::following::USUAL_STEP;
use super::leftovers::Sweep;
use quorate_notify::{Channel, Message, Progress, SendError};
use quorate_proto::raft as pb;
use quorate_raft::OUTCOME_TIMEOUT;
use quorate_rules::{Action, NodeId};
use quorate_telling::{Audience, ClusterState};

/// The pause between two checks if nothing changes in the log.
const INTERVAL: Duration = Duration::from_secs(2);
/// The pause before the leader asks its peers for their channels again.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);
/// The longest pause before a channel that failed is tried again.
const LONGEST_RETRY_DELAY: Duration = Duration::from_secs(30);
/// How often a dead man's switch is called.
const HEARTBEAT: Duration = Duration::from_mins(1);
/// It is not called once every other channel has failed for so long, because nobody would hear of an outage.
const DEAF_AFTER: Duration = Duration::from_mins(1);
/// How often a channel without messages is asked whether it still exists.
const CHECK_INTERVAL: Duration = Duration::from_hours(1);
/// How long a peer may take to send. A refusal costs several calls of the channel.
const PEER_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the node that stood in is asked first. Otherwise each message would wait for the leader's own call to time out.
const STAND_IN_TIME: Duration = Duration::from_mins(1);
/// How many notices a channel gets in one run, before the log notes it. A new leader may repeat a run, so a run is usually one
/// message. But a webhook gets the notices of groups in long runs: an entry for each would compete with the failover.
const RUN_LIMIT: usize = 200;
/// How long a run may last.
const RUN_TIME: Duration = Duration::from_secs(2);
/// While a commit takes longer than this, all runs are long. Otherwise a page would wait for a commit per earlier notice.
const SLOW_COMMIT: Duration = Duration::from_millis(500);

/// What the leader remembers between two attempts on a channel.
#[derive(Debug, Default)]
struct Route {
    /// The node that sent when the first one could not, and since when.
    stand_in: Option<(NodeId, Instant)>,
    failing_since: Option<Instant>,
    next_check: Option<Instant>,
    /// How many checks in a row have failed.
    failed_checks: u32,
    /// Whether a heartbeat is not called at present.
    is_withheld: bool,
}

impl Route {
    /// One failure may be an accident.
    fn passes_checks(&self) -> bool {
        self.failed_checks < 2
    }

    /// Grows with the time for which the channel has failed.
    fn retry_delay(&mut self) -> Duration {
        let since = self.failing_since.get_or_insert_with(Instant::now);
        (since.elapsed() / 2).clamp(INTERVAL, LONGEST_RETRY_DELAY)
    }
}

impl Node {
    /// Keeps one task running for each channel of any node, until dropped.
    pub(super) async fn serve_channels(self: Arc<Self>) {
        // Prometheus sees no increase in a series that begins at 1.
        for channel in self.own_channels() {
            for result in ["delivered", "failed", "refused"] {
                notifications(channel, result).increment(0);
            }
        }

        let mut served = BTreeSet::new();
        let mut tasks = JoinSet::new();
        let mut leader = self.local_leader.clone();
        let mut next_listing = Instant::now();
        loop {
            while let Some(ended) = tasks.try_join_next() {
                served.remove(&ended.expect("serving a channel does not panic"));
            }
            for channel in self.all_channels() {
                if served.insert(channel.clone()) {
                    tasks.spawn(self.clone().serve_channel(channel));
                }
            }

            sleep_until(next_listing).await;
            if leader.wait_for(Option::is_some).await.is_ok() {
                self.ask_for_channels().await;
            }
            next_listing = Instant::now() + LISTING_INTERVAL;
        }
    }

    /// While this node leads: has a channel get what is due. Ends when no node has the channel any more.
    async fn serve_channel(self: Arc<Self>, channel: ChannelId) -> ChannelId {
        let mut applied = self.raft.applied();
        let mut route = Route::default();
        let mut sweep = Sweep::default();
        while self.all_channels().contains(&channel) {
            applied.mark_unchanged();
            let pending = self.first_pending(&channel);
            let is_due = channel.is_heartbeat || pending.is_some();
            if self.leads() && !is_due {
                self.check_if_due(&channel, &mut route).await;
                self.note_attempt(&channel, route.passes_checks());
                route.failing_since = None;
                self.sweep(&channel, &mut sweep).await;
            }
            // A leader that was cut off would repeat what its successor sends.
            if !is_due || !self.leads() || self.raft.confirm().await.is_err() {
                tokio::select! {
                    _ = applied.changed() => self.rest(USUAL_STEP).await,
                    () = sleep(INTERVAL) => {}
                }
                continue;
            }

            if channel.is_heartbeat && self.have_all_channels_failed(DEAF_AFTER) {
                if !std::mem::replace(&mut route.is_withheld, true) {
                    warn!(
                        channel = channel.name,
                        "the heartbeat stops, because no channel takes alerts"
                    );
                }
                sleep(INTERVAL).await;
                continue;
            }
            route.is_withheld = false;

            let sent = self.send_from_any_node(&channel, &mut route).await;
            // A notice that the channel does not want proves nothing.
            self.note_attempt(&channel, sent.is_some() && route.passes_checks());
            let Some(up_to) = sent else {
                // A channel without a mark gets only open notices. With one, it also gets those that end while it fails.
                if let Some(first) = pending
                    && route.failing_since.is_none()
                {
                    self.mark_delivered(&channel, first.saturating_sub(1)).await;
                }
                sleep(route.retry_delay()).await;
                continue;
            };
            route.failing_since = None;
            if channel.is_heartbeat {
                sleep(HEARTBEAT).await;
            } else {
                self.mark_delivered(&channel, up_to).await;
            }
        }
        self.forget_attempts(&channel);
        channel
    }

    /// A node that has nothing to send checks the channel instead.
    async fn check_if_due(&self, channel: &ChannelId, route: &mut Route) {
        if route.next_check.is_some_and(|at| Instant::now() < at) {
            return;
        }
        let sent = self.send_from_any_node(channel, route).await;
        // A notice may have come meanwhile.
        if let Some(up_to @ 1..) = sent {
            self.mark_delivered(channel, up_to).await;
        }
        route.failed_checks = if sent.is_some() {
            0
        } else {
            route.failed_checks.saturating_add(1)
        };
        let pause = match route.failed_checks {
            0 => CHECK_INTERVAL,
            failures => INTERVAL.saturating_mul(failures).min(LONGEST_RETRY_DELAY),
        };
        route.next_check = Some(Instant::now() + pause);
    }

    pub(super) fn first_pending(&self, channel: &ChannelId) -> Option<u64> {
        if channel.is_heartbeat {
            return None;
        }
        self.raft.with_machine(|state: &ClusterState| {
            Some(state.notices().pending(&channel.name).next()?.index)
        })
    }

    /// Waits while the disks store nothing. Until the mark is in the log, the channel would get the same notices again.
    async fn mark_delivered(&self, channel: &ChannelId, up_to: u64) {
        let mark = || Action::NoticesDelivered {
            channel: channel.name.clone(),
            up_to,
        };
        while self.commit(mark()).await.is_err() && self.leads() {
            sleep(INTERVAL).await;
        }
    }

    /// Tries each node that has the channel. Returns the index of the last notice that the channel is done with.
    async fn send_from_any_node(&self, channel: &ChannelId, route: &mut Route) -> Option<u64> {
        let mut nodes = self.nodes_with(channel);
        if let Some((stand_in, since)) = route.stand_in
            && since.elapsed() < STAND_IN_TIME
        {
            nodes.sort_by_key(|node| *node != stand_in);
        }

        for (failures, node) in nodes.into_iter().enumerate() {
            let sent = if node == self.raft.id() {
                self.send_here(channel).await
            } else {
                self.send_from_peer(node, channel).await
            };
            if sent.is_some() {
                if failures > 0 {
                    route.stand_in = Some((node, Instant::now()));
                }
                return sent;
            }
        }
        None
    }

    async fn send_from_peer(&self, node: NodeId, channel: &ChannelId) -> Option<u64> {
        let member = self.raft.member(node)?;
        let first = self.first_pending(channel);
        let request = pb::SendNoticesRequest {
            channel: Some(channel.clone().into_proto()),
            applied: self.raft.applied().borrow().index,
        };
        let peers = self.raft.peers();
        let up_to = peers.send_notices(node, &member, request, PEER_TIMEOUT);
        let up_to = up_to.await.ok()?;

        // A number beyond the log would silence the channel, and one before the queue would repeat this call without a pause.
        let up_to = up_to.min(
            self.raft
                .with_machine(|state: &ClusterState| state.notices().last_index()),
        );
        first.is_none_or(|first| up_to >= first).then_some(up_to)
    }

    /// Sends for the leader, which has checked that something is due.
    pub(super) async fn send_for_leader(
        &self,
        request: pb::SendNoticesRequest,
    ) -> Result<u64, Status> {
        let channel = request
            .channel
            .map(ChannelId::from_proto)
            .ok_or_else(|| Status::invalid_argument("the request names no channel"))?;

        // An older state would repeat what was delivered.
        let mut applied = self.raft.applied();
        let caught_up = applied.wait_for(|position| position.index >= request.applied);
        if timeout(OUTCOME_TIMEOUT, caught_up).await.is_err() {
            return Err(Status::unavailable("this node is behind"));
        }
        self.send_here(&channel)
            .await
            .ok_or_else(|| Status::unavailable("this node cannot send to the channel"))
    }

    async fn send_here(&self, id: &ChannelId) -> Option<u64> {
        if self.is_retired() {
            return None;
        }
        let channel = self.own_channel(id)?;
        let sent = if id.is_heartbeat {
            let call = Message::test(self.raft.id());
            self.send(channel, call).await.map(|()| 0)
        } else if self.first_pending(id).is_none() {
            // Nothing was sent, so the log has nothing to note.
            channel.check().await.map(|()| 0)
        } else {
            self.send_notices(channel).await
        };

        let failing = &mut self.known_channels().failing_here;
        match &sent {
            Ok(_) => {
                if failing.remove(&id.name) {
                    info!(channel = id.name, "this node can send to the channel again");
                }
            }
            Err(why) => {
                if failing.insert(id.name.clone()) {
                    warn!(
                        channel = id.name,
                        "this node cannot send to the channel, so all nodes that have it try in turn: {why}"
                    );
                }
            }
        }
        sent.ok()
    }

    /// Sends the head of the queue. Returns the index of the last notice that was sent, that was refused, or that the channel does not want.
    async fn send_notices(&self, channel: &Channel) -> Result<u64, SendError> {
        let is_log_slow = self.raft.commit_time() > SLOW_COMMIT;
        let (indexes, queue, last, is_new) = {
            let state = &self.raft.with_machine(ClusterState::clone);
            let queue = self.queue(state, channel, is_log_slow);
            let (indexes, queue): (Vec<_>, Vec<_>) = queue.into_iter().unzip();
            let notices = state.notices();
            (
                indexes,
                queue,
                notices.last_index(),
                notices.is_new_channel(&channel.name),
            )
        };
        // A new channel gets all that is open at once. A mark in between would bring it the ends of the other notices.
        if is_new || queue.is_empty() {
            let mut done = 0;
            while done < queue.len() {
                done += self.send_batch(channel, &queue[done..]).await?;
            }
            return Ok(last);
        }

        let began = Instant::now();
        let mut done = self.send_batch(channel, &queue).await?;
        while (is_log_slow || channel.is_for_programs())
            && done < queue.len()
            && began.elapsed() < RUN_TIME
            && let Ok(count) = self.send_batch(channel, &queue[done..]).await
        {
            done += count;
        }
        Ok(indexes[done - 1])
    }

    /// The messages that a channel may get before the log notes its progress, each with the index of its notice.
    fn queue(
        &self,
        state: &ClusterState,
        channel: &Channel,
        is_log_slow: bool,
    ) -> Vec<(u64, Message)> {
        let page = self.page_url_of(self.raft.id());
        let mut queue = vec![];
        for notice in state.notices().pending(&channel.name) {
            let Some(message) = channel.message_in(self.raft.cluster(), state, notice) else {
                continue;
            };
            queue.push((notice.index, message.linked_to(page.as_deref())));
            let limit = if is_log_slow || notice.audience == Audience::Programs {
                RUN_LIMIT
            } else {
                channel.batch_size()
            };
            if queue.len() >= limit && !state.notices().is_new_channel(&channel.name) {
                break;
            }
        }
        queue
    }

    /// Sends one batch of a queue that is not empty. Returns with how many messages the channel is done.
    async fn send_batch(&self, channel: &Channel, queue: &[Message]) -> Result<usize, SendError> {
        match channel.send_next(self.raft.cluster(), queue).await {
            Ok(Progress::Took(count)) => {
                notifications(channel, "delivered").increment(1);
                Ok(count)
            }
            Ok(Progress::Refused(why)) => {
                notifications(channel, "refused").increment(1);
                warn!(
                    channel = channel.name,
                    notice = queue[0].text,
                    "the channel refused an alert, and got a short one in its place: {why}"
                );
                Ok(1)
            }
            Err(error) => {
                notifications(channel, "failed").increment(1);
                Err(error)
            }
        }
    }

    /// Sends a message that is not in the log, once.
    pub(super) async fn send(&self, channel: &Channel, message: Message) -> Result<(), SendError> {
        let message = message.linked_to(self.page_url_of(self.raft.id()).as_deref());
        let sent = channel.send(self.raft.cluster(), &[message]).await;
        let result = if sent.is_ok() { "delivered" } else { "failed" };
        notifications(channel, result).increment(1);
        sent
    }
}

fn notifications(channel: &Channel, result: &'static str) -> Counter {
    counter!("quorate_notifications_total", "channel" => channel.name.clone(), "result" => result)
}
