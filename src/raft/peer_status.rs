//! What this node knows of its peers: which are alive, which are slow, and which must be refused.
//!
//! Nodes ask each other for their status every second. Raft counts on what a node has promised: its votes, and the entries that it
//! acknowledged. A store that was created again under the old id, or restored from an older copy, lacks some of that.
//!
//! * Each store has a random key and counts its durable writes. A hash of the key and the count are its [`StoreMark`].
//! * A node sends the key with its calls. So nobody can call in its name with a copy of its certificate alone.
//! * Peers remember the newest mark of each node. The leader adds it to the node's reports, so it survives restarts of the peers.
//! * An answer to a status or vote request names the mark of the answering store, and the mark that its node knows of the caller's.
//! * A node whose store has another key or fewer writes than its known mark is refused: its votes do not count, and it gets no entries.
//!
//! The answer to a status request also has hashes of the state. A node whose state differs from that of the majority is refused
//! (invariant 8).
//!
//! Only durable writes count, so the loss of unsynced writes in a power cut is harmless. Marks are trusted only in answers, because
//! those come from the node's own address.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};
use tonic::{Status, metadata::MetadataMap};
use tracing::{error, warn};

use super::links::Links;
use super::pace::{AnswerTimes, Pace, STALLED};
use super::peers::{Peers, STORE_KEY};
use super::state_machine::{HASHES, StateMachine};
use super::store::StoreKey;
use super::store::syncs::DurableWrites;
use super::types::Member;
use super::version::Trial;
use super::{ANSWER_TIMEOUT, Raft, wire};
use quorate_base::runtime::WallClock;
use quorate_proto::raft as pb;
use quorate_rules::{ClusterVersion, NodeId, Sabotage, StoreMark, Version, clean, millis};
use quorate_stored::upgrade::FORMAT;

/// The release of this program.
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The pause before a node that does not answer yet is asked again.
const GREETING_PAUSE: Duration = Duration::from_millis(200);

/// Why a node is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RefusalReason {
    /// Its store has another id than before.
    StoreCreatedAgain,
    /// Its store has fewer writes than before.
    StoreOutdated,
    /// After the same entry, its state is not that of the majority.
    StateDiffers,
    /// It is no longer a member.
    Removed,
}

impl fmt::Display for RefusalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StoreCreatedAgain => "its store was created again under its old id",
            Self::StoreOutdated => "its store is an older copy, which lacks votes or log entries",
            Self::StateDiffers => "its state differs from that of the other nodes",
            Self::Removed => {
                "it was removed from the cluster, or the cluster was restored without it"
            }
        })
    }
}

/// Says why a node is refused, and what to do.
pub(super) fn explain(id: NodeId, reason: RefusalReason) -> String {
    if reason == RefusalReason::Removed {
        return format!("node {id} is refused, because {reason}: stop it, and delete its data");
    }
    format!(
        "node {id} is refused, because {reason}: replace it with `quoratectl cluster replace LOST SITE=SSH`"
    )
}

/// What this node knows of its peers, and of its own store.
pub(super) struct PeerStatuses {
    node: NodeId,
    /// That of the node file.
    round_trip: Duration,
    /// Those that were asked last.
    voters: Mutex<BTreeSet<NodeId>>,
    own_writes: DurableWrites,
    state_machine: StateMachine,
    heard: Mutex<BTreeMap<NodeId, HeardStatus>>,
    refused: Mutex<BTreeMap<NodeId, RefusalReason>>,
    trial: Trial,
    links: Links,
    wall: WallClock,
}

/// The version of a node's program.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Program {
    /// Its release. Empty if the node was never heard from.
    pub release: String,
    /// The newest cluster version that it can apply.
    pub known_version: Version,
    /// For how long its process has seen all members know that version.
    pub tried_for: Duration,
}

impl Program {
    /// What to do about node `id`, if it was heard from and its release is older than the last one.
    fn upgrade_advice(&self, id: NodeId) -> Option<String> {
        let is_too_old = !self.release.is_empty() && self.known_version < Version::LAST_RELEASE;
        is_too_old.then(|| {
            format!(
                "node {id} runs Quorate {}, and {RELEASE} works only with nodes since {}: install {RELEASE} on all nodes, as upgrades.md in the manual says",
                clean(&self.release),
                ClusterVersion::last_release().release
            )
        })
    }
}

/// What a peer answered last.
struct HeardStatus {
    /// When it answered, or when it was first asked.
    at: Instant,
    /// The last entry that it had applied.
    applied: Option<u64>,
    /// The newest mark of its store.
    store: Option<StoreMark>,
    program: Program,
    /// The last hashes of its state, by index.
    hashes: BTreeMap<u64, String>,
    /// Why it refuses this node, if it does.
    refuses_us: Option<RefusalReason>,
    /// Whether it answered the last request.
    answers: bool,
    answer_times: AnswerTimes,
    /// How long its disk takes for a sync.
    sync: Duration,
    /// Its own `round_trip`.
    round_trip_ms: u64,
}

impl HeardStatus {
    fn nothing() -> Self {
        Self {
            at: Instant::now(),
            applied: None,
            store: None,
            program: Program::default(),
            hashes: BTreeMap::new(),
            refuses_us: None,
            answers: false,
            answer_times: AnswerTimes::default(),
            sync: Duration::ZERO,
            round_trip_ms: 0,
        }
    }
}

impl PeerStatuses {
    pub(super) fn new(
        node: NodeId,
        round_trip: Duration,
        own_writes: DurableWrites,
        state_machine: StateMachine,
        wall: WallClock,
    ) -> Self {
        Self {
            node,
            round_trip,
            voters: Mutex::default(),
            own_writes,
            state_machine,
            heard: Mutex::default(),
            refused: Mutex::default(),
            trial: Trial::default(),
            links: Links::new(node),
            wall,
        }
    }

    pub(super) fn links(&self) -> &Links {
        &self.links
    }

    pub(super) fn wall(&self) -> &WallClock {
        &self.wall
    }

    /// The hashes that a peer need not send again. After a silence it may have restarted, and sends all.
    fn known_hashes(&self, id: NodeId) -> BTreeMap<u64, String> {
        let heard = self.heard();
        let last = heard.get(&id).filter(|last| last.answers);
        last.map(|last| last.hashes.clone()).unwrap_or_default()
    }

    fn heard(&self) -> MutexGuard<'_, BTreeMap<NodeId, HeardStatus>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How long ago a peer answered last, and the last entry that it had applied.
    pub(super) fn last(&self, id: NodeId) -> (Duration, Option<u64>) {
        self.heard()
            .get(&id)
            .map_or((Duration::ZERO, None), |last| {
                (last.at.elapsed(), last.applied)
            })
    }

    /// How slow a node was when it last answered.
    pub(super) fn pace(&self, id: NodeId) -> Pace {
        let (measured, sync) = match self.heard().get(&id) {
            _ if id == self.node => (Duration::ZERO, self.own_writes.sync_time()),
            Some(last) if Sabotage::FixedRoundTrip.active() => (Duration::ZERO, last.sync),
            Some(last) => (last.answer_times.round_trip(), last.sync),
            None => Default::default(),
        };
        Pace {
            round_trip: measured.max(self.round_trip),
            sync,
        }
    }

    pub(super) fn pace_of_quorum(&self) -> Pace {
        let voters = self.voters().clone();
        let peers = voters.iter().copied().filter(|id| self.answers(*id));
        let answering: Vec<_> = peers.chain([self.node]).map(|id| self.pace(id)).collect();
        Pace::of_quorum(voters.len(), &answering)
    }

    fn voters(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.voters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn answers(&self, peer: NodeId) -> bool {
        self.heard().get(&peer).is_some_and(|last| last.answers)
    }

    /// For how long a node has waited for its disk, if that is so long that it cannot store.
    pub(super) fn stall(&self, id: NodeId) -> Option<Duration> {
        Some(self.pace(id).sync).filter(|sync| *sync > STALLED)
    }

    pub(super) fn least_round_trip(&self) -> Duration {
        self.round_trip
    }

    /// A node's program.
    pub(super) fn program(&self, id: NodeId) -> Program {
        if id == self.node {
            return Program {
                release: RELEASE.to_owned(),
                known_version: Version::known(),
                tried_for: self.trial.lasted(),
            };
        }
        self.heard()
            .get(&id)
            .map(|last| last.program.clone())
            .unwrap_or_default()
    }

    /// What to do about a node whose release is too old to take part, if it is one.
    pub(super) fn needs_upgrade(&self, id: NodeId) -> Option<String> {
        self.heard().get(&id)?.program.upgrade_advice(id)
    }

    /// Why a node is refused, if it is.
    pub(super) fn refusal(&self, id: NodeId) -> Option<RefusalReason> {
        self.refused
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&id)
            .copied()
    }

    fn refuse(&self, id: NodeId, reason: RefusalReason) {
        let mut refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        if refused.insert(id, reason) != Some(reason) {
            error!("{}", explain(id, reason));
        }
    }

    pub(super) fn own_key(&self) -> StoreKey {
        self.own_writes.key
    }

    /// Checks that a call in the name of a node comes from its store. A stolen certificate is not enough.
    pub(super) fn check_store_auth(
        &self,
        caller: NodeId,
        headers: &MetadataMap,
    ) -> Result<(), Status> {
        let key = headers
            .get_bin(STORE_KEY)
            .and_then(|key| key.to_bytes().ok()?.as_ref().try_into().ok());
        match self.known_mark(caller) {
            Some(known) if key.is_none_or(|key| StoreKey(key).id() != known.id) => {
                Err(Status::permission_denied(format!(
                    "the caller has the certificate of node {caller}, but not its store"
                )))
            }
            _ => Ok(()),
        }
    }

    /// The newest mark that this node knows of a node's store.
    pub(super) fn known_mark(&self, id: NodeId) -> Option<StoreMark> {
        if id == self.node {
            return Some(self.own_writes.mark());
        }
        let logged = self.state_machine.logged_store(id);
        let heard = self.heard().get(&id).and_then(|last| last.store);
        match (logged, heard) {
            (Some(logged), Some(heard))
                if logged.id == heard.id && heard.writes > logged.writes =>
            {
                Some(heard)
            }
            _ => logged.or(heard),
        }
    }

    /// What a peer that asks for this node's status needs to know.
    pub(super) fn answer(
        &self,
        caller: NodeId,
        request: pb::GetStatusRequest,
    ) -> pb::GetStatusResponse {
        self.links.note_call(caller);
        let applied = *self.state_machine.position().borrow();
        let mut hashes = self.state_machine.compared_hashes();
        hashes.retain(|index, _| *index > request.hashes_after);
        let links = self.links.own_states().into_iter();
        pb::GetStatusResponse {
            stores: Some(self.marks_for(caller)),
            applied: (applied.term > 0).then_some(applied.index),
            release: RELEASE.to_owned(),
            caller_removed: self.state_machine.is_removed(caller),
            state_hashes: hashes
                .into_iter()
                .map(|(index, hash)| pb::StateHash { index, hash })
                .collect(),
            known_version: Version::known().0,
            tried_for_ms: millis(self.trial.lasted()),
            round_trip_ms: millis(self.round_trip),
            sync_ms: millis(self.own_writes.sync_time()),
            format: FORMAT,
            wall_ms: millis(self.wall.own()),
            links: links.map(|(peer, state)| (peer, state.into())).collect(),
        }
    }

    fn forget_refusals_of_others_than(&self, members: &BTreeMap<NodeId, bool>) {
        for (id, last) in &mut *self.heard() {
            if !members.contains_key(id) {
                last.refuses_us = None;
            }
        }
    }

    /// This node shows itself as refused if all that answered refuse it. One honest answer prevents that.
    fn check_own_refusal(&self, answered: &BTreeMap<NodeId, bool>) {
        let heard = self.heard();
        let answered = answered.iter().filter(|(_, has_answered)| **has_answered);
        let reasons: Option<Vec<_>> = answered.map(|(id, _)| heard.get(id)?.refuses_us).collect();
        if let Some([reason, ..]) = reasons.as_deref() {
            self.refuse(self.node, *reason);
        }
    }

    /// Refuses the voters whose state is not that of the majority.
    fn compare_states(&self, voters: &BTreeSet<NodeId>) {
        let mut hashes: BTreeMap<NodeId, BTreeMap<u64, String>> = self
            .heard()
            .iter()
            .map(|(id, status)| (*id, status.hashes.clone()))
            .collect();
        hashes.insert(self.node, self.state_machine.compared_hashes());
        hashes.retain(|id, _| voters.contains(id));
        for id in differing_nodes(&hashes, voters.len()) {
            self.refuse(id, RefusalReason::StateDiffers);
        }
    }

    /// The marks in an answer to a peer.
    pub(super) fn marks_for(&self, caller: NodeId) -> pb::StoreMarks {
        let [own, caller] = [Some(self.own_writes.mark()), self.known_mark(caller)];
        pb::StoreMarks {
            own: own.map(wire::store_mark_to_proto),
            caller: caller.map(wire::store_mark_to_proto),
        }
    }

    /// Checks the marks in a peer's answer, and returns which of the two stores lacks something. `known` is the mark that this node
    /// knew before it asked: a later one may not be in the answer yet.
    pub(super) fn check_answer(
        &self,
        id: NodeId,
        known: Option<StoreMark>,
        marks: Option<&pb::StoreMarks>,
    ) -> Result<(), (NodeId, RefusalReason)> {
        let (own, caller) = marks.map_or((None, None), |marks| {
            (marks.own.as_ref(), marks.caller.as_ref())
        });
        let [peer_mark, own_known] =
            [own, caller].map(|mark| mark.map(wire::store_mark_from_proto));
        if let Some(reason) = peer_mark.and_then(|mark| compare(known, mark)) {
            self.refuse(id, reason);
            return Err((id, reason));
        }
        compare(own_known, self.own_writes.mark()).map_or(Ok(()), |reason| Err((self.node, reason)))
    }
}

/// Why a store with this mark must be refused: it has another id or fewer writes than the known one.
fn compare(known: Option<StoreMark>, mark: StoreMark) -> Option<RefusalReason> {
    let known = known?;
    if known.id != mark.id {
        Some(RefusalReason::StoreCreatedAgain)
    } else if known.writes > mark.writes {
        Some(RefusalReason::StoreOutdated)
    } else {
        None
    }
}

/// The nodes whose hash at some index is not that of the majority of the voters.
fn differing_nodes(
    hashes: &BTreeMap<NodeId, BTreeMap<u64, String>>,
    voters: usize,
) -> BTreeSet<NodeId> {
    let mut differing = BTreeSet::new();
    for (index, hash) in hashes.values().flatten() {
        let known = hashes
            .iter()
            .filter_map(|(id, of_node)| Some((*id, of_node.get(index)? == hash)));
        let (same, others): (Vec<_>, Vec<_>) = known.partition(|(_, is_same)| *is_same);
        if same.len() * 2 > voters {
            differing.extend(others.into_iter().map(|(id, _)| id));
        }
    }
    differing
}

impl Peers {
    /// Waits for an answer from a node that is not a member yet. It may have been started a moment ago.
    pub(super) async fn greet(
        &self,
        id: NodeId,
        member: &Member,
        version: &ClusterVersion,
    ) -> Result<(), Status> {
        let until = Instant::now() + ANSWER_TIMEOUT * 2;
        loop {
            let mut client = self.client(id, member)?;
            match self
                .answer(
                    id,
                    ANSWER_TIMEOUT,
                    client.get_status(pb::GetStatusRequest::default()),
                )
                .await
            {
                Ok(answer) if answer.applied.unwrap_or_default() > 0 => {
                    let why = "it is in another cluster already: `quorated init` creates the store of a new node";
                    return Err(Status::failed_precondition(why));
                }
                Ok(answer) if Version(answer.known_version) < version.number => {
                    let why = format!(
                        "it runs Quorate {}, which does not know cluster version {}: install {} there",
                        clean(&answer.release),
                        version.number,
                        version.oldest_release()
                    );
                    return Err(Status::failed_precondition(why));
                }
                Ok(_) => return Ok(()),
                Err(status) if Instant::now() >= until => return Err(status),
                Err(_) => sleep(GREETING_PAUSE).await,
            }
        }
    }
}

impl Raft {
    /// Asks a peer for its status. Returns whether it answered.
    pub(super) async fn ask_status(&self, id: NodeId, member: &Member, deadline: Duration) -> bool {
        let (statuses, began) = (self.peers().statuses(), Instant::now());
        let known = statuses.known_mark(id);
        let mut hashes = statuses.known_hashes(id);
        let request = pb::GetStatusRequest {
            hashes_after: hashes.keys().next_back().copied().unwrap_or_default(),
            ..Default::default()
        };
        let call = async {
            let mut client = self.peers().client(id, member)?;
            let call = client.get_status(request);
            self.peers().answer(id, deadline, call).await
        };
        let answer = call.await;
        statuses.links.note_answer(id, answer.is_ok());
        let Ok(answer) = answer else {
            let mut heard = statuses.heard();
            heard.entry(id).or_insert_with(HeardStatus::nothing).answers = false;
            return false;
        };
        let refusal = statuses
            .check_answer(id, known, answer.stores.as_ref())
            .err();
        let newest = answer
            .stores
            .as_ref()
            .and_then(|marks| marks.own.as_ref())
            .filter(|_| refusal.is_none());
        let store = newest.map(wire::store_mark_from_proto).or(known);
        statuses.links.note_report(id, answer.links.into_iter());
        if answer.wall_ms > 0 {
            let its_time = Duration::from_millis(answer.wall_ms);
            statuses.wall.note_peer(id, its_time);
        }
        let new_hashes = answer.state_hashes.into_iter();
        hashes.extend(new_hashes.map(|state| (state.index, state.hash)));
        while hashes.len() > HASHES {
            hashes.pop_first();
        }
        let program = Program {
            release: answer.release,
            known_version: Version(answer.known_version),
            tried_for: Duration::from_millis(answer.tried_for_ms),
        };
        let lacks = refusal
            .filter(|(refused, _)| *refused != id)
            .map(|(_, reason)| reason);
        let refuses_us = if answer.caller_removed {
            Some(RefusalReason::Removed)
        } else {
            lacks
        };
        let mut heard = statuses.heard();
        let before = heard.remove(&id).unwrap_or_else(HeardStatus::nothing);
        let (own_ms, peer_ms) = (millis(self.0.round_trip), answer.round_trip_ms);
        if ![0, own_ms, before.round_trip_ms].contains(&peer_ms) {
            warn!(
                "`round_trip` of [timing] is {own_ms} ms here and {peer_ms} ms on node {id}: set the same on all nodes"
            );
        }
        if program.release != before.program.release
            && let Some(advice) = program.upgrade_advice(id)
        {
            error!("{advice}");
        }
        let mut answer_times = before.answer_times;
        answer_times.add(began.elapsed());
        let now = HeardStatus {
            at: Instant::now(),
            applied: answer.applied,
            store,
            program,
            hashes,
            refuses_us,
            answers: true,
            answer_times,
            sync: Duration::from_millis(answer.sync_ms),
            round_trip_ms: peer_ms,
        };
        heard.insert(id, now);
        true
    }

    /// Whether the voters that cannot store leave a majority. If not, a leader may be heard, and commits nothing.
    pub fn has_storing_majority(&self) -> bool {
        let statuses = self.peers().statuses();
        let voters = statuses.voters().clone();
        // A dead voter alone shows in other ways, and sooner.
        if voters.iter().all(|id| self.can_store(*id)) {
            return true;
        }
        let answering = (voters.iter()).filter(|id| **id == self.id() || statuses.answers(**id));
        answering.filter(|id| self.can_store(**id)).count() * 2 > voters.len()
    }

    /// The least time that a commit may need with the present links and disks: a round trip and a sync.
    pub fn commit_time(&self) -> Duration {
        let pace = self.peers().statuses().pace_of_quorum();
        pace.round_trip + pace.sync
    }

    /// Whether a node's disk completes its syncs, as far as this node knows.
    pub fn can_store(&self, id: NodeId) -> bool {
        self.peers().statuses().stall(id).is_none()
    }

    /// The newest mark that this node knows of a node's store.
    pub fn known_store(&self, id: NodeId) -> Option<StoreMark> {
        self.peers().statuses().known_mark(id)
    }

    /// Whether a peer said in its last answer that this node was removed. A removed node seldom gets the entry that says so.
    pub fn is_called_removed(&self) -> bool {
        let heard = self.peers().statuses().heard();
        heard
            .values()
            .any(|last| last.refuses_us == Some(RefusalReason::Removed))
    }

    /// Asks all other members for their status. Returns which of them answered before the deadline.
    pub async fn ask_peers(&self, deadline: Duration) -> BTreeMap<NodeId, bool> {
        let membership = self.membership();
        *self.peers().statuses().voters() = membership.voter_ids().collect();
        let peers = membership.nodes().filter(|(id, _)| **id != self.id());
        let asked =
            peers.map(async |(id, member)| (*id, self.ask_status(*id, member, deadline).await));
        let answered = join_all(asked).await.into_iter().collect();
        // The word of a former member must not outlast it.
        self.peers()
            .statuses()
            .forget_refusals_of_others_than(&answered);
        self.peers().statuses().check_own_refusal(&answered);
        self.peers()
            .statuses()
            .compare_states(&membership.voter_ids().collect());

        let statuses = self.peers().statuses();
        let is_member = |id: NodeId| membership.get_node(&id).is_some();
        statuses.wall.retain_peers(is_member);
        (statuses.links).review(is_member, &membership.voter_ids().collect());
        let members = membership.nodes().map(|(id, _)| statuses.program(*id));
        statuses.trial.follow(&members.collect::<Vec<_>>());
        answered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_release_before_the_last_one_must_be_upgraded() {
        let advice = |release: &str, known_version| {
            let program = Program {
                release: release.to_owned(),
                known_version,
                ..Program::default()
            };
            program.upgrade_advice(3)
        };
        let refusal = advice("0.3.0", Version::V1).unwrap();
        assert!(refusal.contains("node 3 runs Quorate 0.3.0"), "{refusal}");
        assert_eq!(advice("0.4.0", Version::V2), None);
        assert_eq!(advice("", Version::V0), None, "it was never heard from");
    }

    #[test]
    fn a_majority_decides_which_state_is_right() {
        let hashes = |hashes: &[(u64, &str)]| {
            hashes
                .iter()
                .map(|(index, hash)| (*index, (*hash).to_owned()))
                .collect()
        };
        let all = [
            (1, hashes(&[(100, "a"), (200, "b")])),
            (2, hashes(&[(100, "a"), (200, "b")])),
            (3, hashes(&[(100, "a"), (200, "x")])),
        ];
        assert_eq!(differing_nodes(&all.clone().into(), 3), [3].into());
        assert_eq!(
            differing_nodes(&[all[0].clone(), all[2].clone()].into(), 5),
            [].into(),
            "no majority"
        );
    }
}
