//! Which of openraft's requests reach a peer.

use std::ops::RangeInclusive;

use openraft::entry::RaftEntry as _;

use super::*;
use crate::test_node;
use crate::types::{Entry, log_id};

/// A request of the leader of term 5, with these entries of term 4.
fn request(
    indexes: RangeInclusive<u64>,
    leader_commit: Option<LogId>,
) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: Vote::new_committed(5, 1),
        prev_log_id: Some(log_id(4, indexes.start() - 1)),
        leader_commit,
        entries: indexes
            .map(|index| Entry::new_blank(log_id(4, index)))
            .collect(),
    }
}

/// A client for node 2, which never answers. So a request that is sent fails.
struct SilentPeer {
    client: PeerClient,
    _listener: std::net::TcpListener,
}

impl SilentPeer {
    async fn new() -> Self {
        let (raft, _) = test_node::start(1).await;
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let member = Member {
            site: "b".parse().unwrap(),
            address: listener.local_addr().unwrap().to_string(),
        };
        Self {
            client: Network::new(raft.peers().clone())
                .new_client(2, &member)
                .await,
            _listener: listener,
        }
    }

    /// The answers that openraft gets from the client itself, or `None` if the request went to the peer.
    async fn local_answers(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Option<Vec<Option<LogId>>> {
        let answers = self
            .client
            .stream_append(stream::iter([request]), RPCOption::new(DISK_PATIENCE))
            .await
            .ok()?;
        Some(
            answers
                .map(|answer| answer.unwrap().unwrap())
                .collect()
                .await,
        )
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_of_a_later_term_is_never_sent() {
    let mut peer = SilentPeer::new().await;
    // Its index may be lower than that of the entries, which the later leader has replaced.
    for later in [log_id(6, 11), log_id(7, 40)] {
        let entries = request(12..=13, Some(later));
        let commit_alone = AppendEntriesRequest {
            entries: vec![],
            ..entries.clone()
        };
        assert_eq!(peer.local_answers(entries).await, Some(vec![]));
        assert_eq!(peer.local_answers(commit_alone).await, Some(vec![]));
    }
    for own in [None, Some(log_id(4, 8)), Some(log_id(5, 70))] {
        assert_eq!(
            peer.local_answers(request(12..=13, own)).await,
            None,
            "{own:?} must be sent"
        );
    }
}

#[tokio::test]
async fn an_open_stream_ends_before_a_commit_of_a_later_term() {
    let commits = [
        None,
        Some(log_id(4, 8)),
        Some(log_id(5, 20)),
        Some(log_id(6, 21)),
        Some(log_id(5, 20)),
    ];
    let requests = stream::iter(commits).map(|commit| request(12..=13, commit));
    let sent: Vec<_> = while_current(requests)
        .map(|request| request.leader_commit)
        .collect()
        .await;
    assert_eq!(sent, commits[..3]);
}

/// A leader of an earlier release may send one.
#[test]
fn a_commit_of_a_later_term_is_refused() {
    let receive = |commit| {
        wire::append_request_from_proto(wire::append_request_to_proto(&request(
            12..=13,
            Some(commit),
        )))
    };
    assert!(receive(log_id(5, 20)).is_ok());
    assert!(matches!(
        receive(log_id(6, 20)),
        Err(WireError::Invalid {
            field: "committed",
            ..
        })
    ));
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_does_not_ask_for_what_a_vote_has_shown() {
    let mut peer = SilentPeer::new().await;
    let voters = BTreeMap::from([(2, log_id(4, 800))]);
    *peer.client.candidacy() = Some(Candidacy {
        term: 5,
        log_end: log_id(4, 900),
        voters,
    });
    assert_eq!(
        peer.local_answers(request(401..=528, None)).await,
        Some(vec![Some(log_id(4, 400))])
    );
    assert_eq!(
        peer.local_answers(request(401..=528, None)).await,
        None,
        "the search does not advance"
    );
    assert_eq!(
        peer.local_answers(request(673..=800, None)).await,
        Some(vec![Some(log_id(4, 672))])
    );
    assert_eq!(
        peer.local_answers(request(674..=801, None)).await,
        None,
        "it lacks the last entry"
    );
    let heartbeat = AppendEntriesRequest {
        entries: vec![],
        ..request(700..=700, None)
    };
    assert_eq!(peer.local_answers(heartbeat).await, None);
}

#[test]
fn a_vote_shows_only_a_log_that_the_candidates_log_begins_with() {
    let voters = BTreeMap::from([(2, log_id(4, 90)), (3, log_id(3, 95))]);
    let candidacy = Candidacy {
        term: 5,
        log_end: log_id(4, 90),
        voters,
    };
    let probe = request(41..=50, None);
    assert!(candidacy.voter_has(2, &probe));
    assert!(
        !candidacy.voter_has(3, &probe),
        "its last entries are another leader's"
    );
    assert!(!candidacy.voter_has(4, &probe), "it did not vote");
    assert!(!candidacy.voter_has(
        2,
        &AppendEntriesRequest {
            vote: Vote::new_committed(6, 1),
            ..probe
        }
    ));
}
