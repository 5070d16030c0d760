//! Links that work only in part: connections open only one way, or large packets are lost.
//!
//! Heartbeats pass over such links, so Raft alone would keep a leader that cannot work. Each node judges its own links, and
//! its status tells the others. A node that lacks a majority while others have one stops speaking Raft, and they elect a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use quorate_proto::raft::LinkState;
use quorate_rules::{LinkFault, NodeId};

/// A peer that is alive calls more often than this, even while it waits for a dead one.
const CALL_GAP: Duration = Duration::from_millis(3_500);
/// For how long a silent peer must call. A question that was sent before its restart has failed by then.
const ONE_WAY_AFTER: Duration = super::ANSWER_TIMEOUT;
/// For how long a peer's word about its links counts.
const REPORT_AGE: Duration = Duration::from_secs(10);
/// So many large messages in a row must be lost.
const LOSSES: u32 = 2;
/// The time between two large messages on a link that works.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The same after a failure of any call.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A link that works only in part, as the node `from` has found it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokenLink {
    pub from: NodeId,
    pub to: NodeId,
    pub fault: LinkFault,
}

/// What became of a small message, and of the large one after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivered {
    Both,
    OnlySmall,
    Neither,
}

pub(super) struct Links {
    node: NodeId,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    by_peer: BTreeMap<NodeId, Link>,
    is_yielding: bool,
}

#[derive(Default)]
struct Link {
    called_at: Option<Instant>,
    answered_at: Option<Instant>,
    is_silent: bool,
    /// Its first call since it is silent.
    calling_since: Option<Instant>,
    is_one_way: bool,
    large_losses: u32,
    checked_at: Option<Instant>,
    /// Whether a call has had no answer since that check.
    is_suspect: bool,
    /// What the peer said of its own links, and when.
    reported: Option<(BTreeMap<NodeId, LinkState>, Instant)>,
}

impl Link {
    fn state(&self) -> Option<LinkState> {
        if self.large_losses >= LOSSES {
            Some(LinkState::LosesLargePackets)
        } else if self.is_one_way {
            Some(LinkState::OneWay)
        } else {
            self.is_silent.then_some(LinkState::Silent)
        }
    }

    fn report(&self) -> Option<&BTreeMap<NodeId, LinkState>> {
        let (states, at) = self.reported.as_ref()?;
        (at.elapsed() < REPORT_AGE).then_some(states)
    }
}

impl Links {
    pub(super) fn new(node: NodeId) -> Self {
        Self {
            node,
            known: Mutex::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, peer: NodeId, change: impl FnOnce(&mut Link)) {
        change(self.known().by_peer.entry(peer).or_default());
    }

    /// The peer has asked for this node's status.
    pub(super) fn note_call(&self, peer: NodeId) {
        let now = Instant::now();
        self.change(peer, |link| {
            link.called_at = Some(now);
            if link.is_silent {
                link.calling_since.get_or_insert(now);
            }
        });
    }

    /// This node has asked for the peer's status.
    pub(super) fn note_answer(&self, peer: NodeId, has_answered: bool) {
        let now = Instant::now();
        self.change(peer, |link| {
            link.is_silent = !has_answered;
            link.answered_at = has_answered.then_some(now).or(link.answered_at);
            let is_calling = link.called_at.is_some_and(|at| now - at < CALL_GAP);
            link.calling_since.take_if(|_| has_answered || !is_calling);
            // One call may have been on its way when the link broke as a whole.
            let has_called_again = link.called_at > link.calling_since;
            let has_lasted = link
                .calling_since
                .is_some_and(|since| now - since >= ONE_WAY_AFTER);
            link.is_one_way = has_called_again && has_lasted;
        });
    }

    pub(super) fn note_report(&self, peer: NodeId, states: impl Iterator<Item = (NodeId, i32)>) {
        let state = |(other, state)| Some((other, LinkState::try_from(state).ok()?));
        let states = states.filter_map(state).collect();
        self.change(peer, |link| link.reported = Some((states, Instant::now())));
    }

    /// A call has had no answer. Perhaps it was too large.
    pub(super) fn suspect(&self, peer: NodeId) {
        self.change(peer, |link| link.is_suspect = true);
    }

    /// Whether a large message should test this link now.
    pub(super) fn is_check_due(&self, peer: NodeId) -> bool {
        self.known().by_peer.get(&peer).is_some_and(|link| {
            let pause = match link.large_losses {
                0 if !link.is_suspect => CHECK_INTERVAL,
                1..LOSSES => Duration::ZERO,
                _ => RECHECK_INTERVAL,
            };
            link.answered_at.is_some() && link.checked_at.is_none_or(|at| at.elapsed() >= pause)
        })
    }

    pub(super) fn note_check(&self, peer: NodeId, began: Instant, delivered: Delivered) {
        self.change(peer, |link| {
            // After a loss the check needs a new connection, and its handshake may be too large as well.
            let is_alive = link.answered_at > Some(began);
            link.large_losses = match delivered {
                Delivered::OnlySmall => link.large_losses.saturating_add(1),
                Delivered::Neither if is_alive && link.large_losses > 0 => LOSSES,
                Delivered::Both | Delivered::Neither => 0,
            };
            (link.checked_at, link.is_suspect) = (Some(Instant::now()), false);
        });
        // The fault may be this node's, or the peer's. Then the other links have it too.
        if delivered == Delivered::OnlySmall {
            let mut known = self.known();
            known
                .by_peer
                .values_mut()
                .for_each(|link| link.is_suspect = true);
        }
    }

    /// This node's links that do not work.
    pub(super) fn own_states(&self) -> BTreeMap<NodeId, LinkState> {
        self.known().own_states()
    }

    /// All that this node knows of.
    pub(super) fn broken(&self) -> Vec<BrokenLink> {
        let states = self.known().all_states(self.node);
        let of_node = |(from, states): (NodeId, BTreeMap<NodeId, LinkState>)| {
            let broken = move |(to, state)| {
                Some(BrokenLink {
                    from,
                    to,
                    fault: fault_of(state)?,
                })
            };
            states.into_iter().filter_map(broken)
        };
        states.into_iter().flat_map(of_node).collect()
    }

    /// Whether this node leaves the leadership to others.
    pub(super) fn is_yielding(&self) -> bool {
        self.known().is_yielding
    }

    /// Forgets former members, and decides whether this node yields.
    pub(super) fn review(&self, is_member: impl Fn(NodeId) -> bool, voters: &BTreeSet<NodeId>) {
        let mut known = self.known();
        known.by_peer.retain(|peer, _| is_member(*peer));
        let must_yield = must_yield(self.node, voters, &known.all_states(self.node));
        match (
            std::mem::replace(&mut known.is_yielding, must_yield),
            must_yield,
        ) {
            (false, true) => warn!(
                "the links of this node work only in part, so it leaves the leadership to the others: see `quoratectl member list`"
            ),
            (true, false) => info!("this node may lead again"),
            _ => {}
        }
    }
}

/// The links that do not work, by the node that says so and by its peer. A node that is missing has said nothing lately.
type States = BTreeMap<NodeId, BTreeMap<NodeId, LinkState>>;

impl Known {
    fn own_states(&self) -> BTreeMap<NodeId, LinkState> {
        let links = self.by_peer.iter();
        links
            .filter_map(|(peer, link)| Some((*peer, link.state()?)))
            .collect()
    }

    fn all_states(&self, node: NodeId) -> States {
        let links = self.by_peer.iter();
        let of_peers = links.filter_map(|(peer, link)| Some((*peer, link.report()?.clone())));
        of_peers.chain([(node, self.own_states())]).collect()
    }
}

fn fault_of(state: LinkState) -> Option<LinkFault> {
    match state {
        LinkState::OneWay => Some(LinkFault::OneWay),
        LinkState::LosesLargePackets => Some(LinkFault::LosesLargePackets),
        LinkState::Silent | LinkState::Unspecified => None,
    }
}

/// Whether broken links cost `node` its majority, while the other voters have one without it. Raft itself handles silent links.
fn must_yield(node: NodeId, voters: &BTreeSet<NodeId>, states: &States) -> bool {
    let state = |from: NodeId, to: NodeId| states.get(&from)?.get(&to).copied();
    let is_majority = |count: usize| count * 2 > voters.len();
    let others = || voters.iter().copied().filter(move |voter| *voter != node);

    let is_broken = |peer: NodeId| {
        let mut directions = [state(node, peer), state(peer, node)].into_iter().flatten();
        directions.any(|state| fault_of(state).is_some())
    };
    let works = |one: NodeId, other: NodeId| state(one, other).or(state(other, one)).is_none();
    let own_group = 1 + others().filter(|peer| works(node, *peer)).count();
    let could_lead = |candidate: NodeId| {
        let followers = others().filter(|peer| works(candidate, *peer));
        states.contains_key(&candidate) && is_majority(followers.count())
    };
    others().any(is_broken) && !is_majority(own_group) && others().any(could_lead)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::LinkState::{LosesLargePackets, OneWay, Silent};
    use super::*;

    fn yields(voters: NodeId, links: &[(NodeId, NodeId, LinkState)]) -> bool {
        let mut states: States = (1..=voters).map(|node| (node, BTreeMap::new())).collect();
        for (from, to, state) in links {
            states.get_mut(from).unwrap().insert(*to, *state);
        }
        must_yield(1, &(1..=voters).collect(), &states)
    }

    #[test]
    fn a_node_yields_only_if_the_others_have_a_majority_and_it_has_none() {
        assert!(yields(3, &[(2, 1, OneWay), (3, 1, OneWay)]));
        assert!(yields(3, &[(1, 2, LosesLargePackets), (1, 3, Silent)]));
        assert!(!yields(3, &[(2, 1, OneWay)]), "node 3 follows it");
        assert!(
            !yields(3, &[(2, 1, OneWay), (1, 3, Silent), (2, 3, Silent)]),
            "node 3 is dead"
        );
        assert!(!yields(3, &[(1, 2, Silent), (1, 3, Silent)]), "a partition");
        assert!(!yields(5, &[(2, 1, OneWay), (3, 1, OneWay)]));
        assert!(yields(5, &[(2, 1, OneWay), (3, 1, OneWay), (4, 1, OneWay)]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_dies_has_no_one_way_link() {
        let links = Links::new(1);
        links.note_call(2);
        for _ in 0..20 {
            links.note_call(3);
            links.note_answer(2, false);
            links.note_answer(3, false);
            assert_eq!(links.own_states()[&2], Silent);
            advance(Duration::from_millis(500)).await;
        }
        assert_eq!(links.own_states()[&3], OneWay);
    }
}
