//! The nodes, their channels and their version. A node adds what it knows of its peers.

use quorate_rules::{NodeId, Topic};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{End, FindingKind, Kind, NoticeRules, NoticeTopic, Urgency};
use crate::findings::topic::TopicMeaning;
use crate::state::ClusterState;
use crate::status::pointer::Pointer;
pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::NODE,
    FindingKind::CERTIFICATE,
    FindingKind::CHANNEL,
    FindingKind::FEW_SITES,
    FindingKind::VERSION,
];

pub(super) const CERTIFICATE_TOPIC: NoticeTopic = NoticeTopic::new("certificate", Urgency::Warning);

impl FindingKind {
    pub const NODE: Self = Self(&Kind {
        in_cluster: Some(|state| blind_nodes(state).collect()),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("node", Urgency::Error),
            30,
            End::OfCluster {
                is_over: is_heard_or_gone,
                words: |state, topic| format!("node {} is healthy again", node_of(state, topic)),
            },
        )),
        stake: Some("users depend on fewer nodes"),
        ..Kind::new(
            "node",
            Condition::Warning,
            "A node is silent, blind, stalled, behind or refused, cannot write, or has a broken link, a wrong clock or a full disk",
        )
    });
}

fn blind_nodes(state: &ClusterState) -> impl Iterator<Item = Finding> {
    state
        .electorate()
        .self_checks()
        .into_iter()
        .filter_map(|(id, check)| {
            let cause = format!(
                "{}; repair its network, or name other controls",
                check.blind?
            );
            let finding = Finding::about(
                Topic::Node(id),
                format!("node {id} ({}) is blind", check.site),
            );
            Some(finding.because(cause).with_command(Advice::MemberList))
        })
}

fn node_of(state: &ClusterState, topic: &Topic) -> String {
    match topic {
        Topic::Node(node) | Topic::Certificate(node) => state.name_node(*node),
        other => other.subject(),
    }
}

fn is_heard_or_gone(state: &ClusterState, topic: &Topic) -> bool {
    let (Topic::Node(node) | Topic::Certificate(node)) = topic else {
        return true;
    };
    state.has_reported(*node) || !state.voters().contains_key(node)
}

impl FindingKind {
    pub const CERTIFICATE: Self = Self(&Kind {
        notice: Some(NoticeRules::new(
            CERTIFICATE_TOPIC,
            0,
            End::OfCluster {
                is_over: is_heard_or_gone,
                words: |state, topic| {
                    format!("node {} has a new certificate", node_of(state, topic))
                },
            },
        )),
        stake: Some("users may soon depend on fewer nodes"),
        ..Kind::new(
            "certificate",
            Condition::Warning,
            "A node's certificate expires within 30 days",
        )
    });

    /// The leader keeps it in the news until it knows better.
    pub const CHANNEL: Self = Self(&Kind {
        notice: Some(NoticeRules::new(
            NoticeTopic::new("channel", Urgency::Warning),
            30,
            End::OfCluster {
                is_over: |_, _| true,
                words: |_, topic| {
                    format!("the channel `{}` does not fail any more", topic.subject())
                },
            },
        )),
        ..Kind::new(
            "channel",
            Condition::Warning,
            "No node can send to a channel",
        )
    });
}

impl Finding {
    pub fn of_failing_channel(name: &str) -> Self {
        let pointer = Pointer::to(&Advice::NotifyTest);
        let text = format!("no node can send to the channel `{name}`{pointer}");
        Self::about(Topic::Channel(name.to_owned()), text)
            .pointing([pointer])
            .with_command(Advice::NotifyTest)
    }
}

impl FindingKind {
    pub const FEW_SITES: Self = Self(&Kind {
        in_cluster: Some(|state| Vec::from_iter(few_sites(state))),
        ..Kind::new(
            "few-sites",
            Condition::AtRisk,
            "There are fewer than three sites",
        )
    });
}

pub(super) fn few_sites(state: &ClusterState) -> Option<Finding> {
    let (text, cause) = match state.electorate().sites().len() {
        1 => (
            "one site is no quorum",
            "a fault of its own network looks like an outage",
        ),
        2 => (
            "two sites are too few",
            "nothing switches when one of them is lost",
        ),
        _ => return None,
    };
    let finding = Finding::new(FindingKind::FEW_SITES, None, "", text);
    Some(finding.because(format!("{cause}, so a cluster needs three")))
}

impl FindingKind {
    pub const VERSION: Self = Self(&Kind {
        notice: Some(NoticeRules::new(
            NoticeTopic::new("version", Urgency::Warning),
            0,
            End::OfCluster {
                is_over: |_, _| true,
                words: |state, _| state.version_outcome(),
            },
        )),
        ..Kind::new(
            "version",
            Condition::Fine,
            "The cluster takes the rules of a new release soon",
        )
    });
}

impl ClusterState {
    /// What only the leader can find. Every node has that from its notices.
    pub fn findings_of_leader(&self) -> impl Iterator<Item = Finding> {
        self.notices.open().filter_map(|topic| match topic {
            Topic::Channel(name) => Some(Finding::of_failing_channel(name)),
            &Topic::VERSION => {
                let finding = Finding::about(Topic::VERSION, "the cluster will take a new version");
                Some(
                    finding
                        .with_command(Advice::ClusterVersion)
                        .planned_if(true),
                )
            }
            _ => None,
        })
    }

    /// Such as `3 (rome)`: people know their machines by their sites.
    pub(crate) fn name_node(&self, node: NodeId) -> String {
        match self.voters().get(&node) {
            Some(site) => format!("{node} ({site})"),
            None => node.to_string(),
        }
    }

    /// Words for a node whose disk is nearly full.
    pub fn full_disk(&self, node: NodeId) -> Option<String> {
        let observations = self.electorate().live_observations(node)?;
        observations.self_check.as_ref()?.is_disk_scarce.then(|| {
            format!(
                "the disk of node {} is nearly full, and the node stops when it is full: free some space",
                self.name_node(node)
            )
        })
    }

    /// Words for the first link between voters that works only in part.
    pub(crate) fn broken_link(&self) -> Option<String> {
        self.voters().keys().find_map(|node| {
            let check = self
                .electorate()
                .live_observations(*node)?
                .self_check
                .as_ref()?;
            let mut links = check.broken_links.iter();
            let (peer, fault) = links.find(|(peer, _)| self.voters().contains_key(peer))?;
            let [from, to] = [*node, *peer].map(|id| format!("node {}", self.name_node(id)));
            Some(fault.describe(&from, &to))
        })
    }

    pub(crate) fn all_nodes_see(&self) -> bool {
        let sees = |node: &NodeId| {
            self.electorate()
                .live_observations(*node)
                .is_some_and(|it| it.blind.is_none())
        };
        self.voters().keys().all(sees)
    }

    /// Whether a node has reported since the election.
    pub(super) fn has_reported(&self, node: NodeId) -> bool {
        let observations = self.observations().get(&node);
        observations.is_some_and(|observations| observations.term == self.position().term)
    }
}
