//! Elections, replication, a leader that is cut off, snapshots, and changes of the membership.

use std::time::Duration;

use quorate::raft::{ANSWER_TIMEOUT, MemberError, ProposeError, Raft, StartError};
use quorate::rules::{Report, Response};

use crate::common::eventually;
use crate::raft::cluster::{Cluster, LIMIT, ROUND_TRIP, tick};

const ALL: [u64; 3] = [1, 2, 3];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elects_replicates_and_survives_restarts() {
    let mut cluster = Cluster::new(1_000).await;
    let (leader, term) = cluster.leader(&ALL).await;
    let mut last = 0;
    for at in 1..=20 {
        let (position, response) = cluster.nodes[&leader]
            .raft
            .propose(term, tick(at))
            .await
            .unwrap();
        assert_eq!((position.term, response), (term, Response::Done));
        assert!(position.index > last);
        last = position.index;
    }
    cluster.wait_until_equal(last).await;
    let sites = cluster.nodes[&1].raft.with_state(|s| s.voters().clone());
    assert_eq!(
        sites
            .into_values()
            .map(|s| s.to_string())
            .collect::<Vec<_>>(),
        ["site-1", "site-2", "site-3"]
    );

    let stopped = tokio::spawn({
        let raft = cluster.nodes[&1].raft.clone();
        async move { raft.stopped().await }
    });
    // Restart one node after the other, the leader too.
    for id in ALL {
        cluster.stop(id).await;
        let others: Vec<u64> = ALL.into_iter().filter(|o| *o != id).collect();
        let (leader, term) = cluster.leader(&others).await;
        last = cluster.nodes[&leader]
            .raft
            .propose(term, tick(100 + id))
            .await
            .unwrap()
            .0
            .index;
        cluster.start(id).await;
        cluster.wait_until_equal(last).await;
    }
    assert!(stopped.await.unwrap().contains("stopped"));
    // Restart all at once.
    for id in ALL {
        cluster.stop(id).await;
    }
    for id in ALL {
        cluster.start(id).await;
    }
    cluster.leader(&ALL).await;
    cluster.wait_until_equal(last).await;
    assert_eq!(cluster.nodes[&2].raft.with_state(|s| s.log_time().0), 103);
}

/// openraft searches a long log for the end of each peer's, and asserts that no answer goes beyond what it asked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_continues_a_long_log() {
    let mut cluster = Cluster::new(10_000).await;
    let (first, term) = cluster.leader(&ALL).await;
    let raft = cluster.nodes[&first].raft.clone();
    let write = async |batches| {
        for _ in 0..batches {
            futures::future::try_join_all((0..50).map(|_| raft.propose(term, tick(1))))
                .await
                .unwrap();
        }
    };
    let (complete, behind) = (first % 3 + 1, (first + 1) % 3 + 1);
    write(10).await;
    cluster.stop(behind).await;
    write(4).await;
    drop(raft);
    cluster.stop(first).await;
    cluster.start(behind).await;

    let (_, term) = cluster.leader(&[complete]).await;
    cluster.start(first).await;
    let (position, _) = cluster.nodes[&complete]
        .raft
        .propose(term, tick(2))
        .await
        .unwrap();
    assert!(position.index > 700);
    cluster.wait_until_equal(position.index).await;
}

/// Each linearizable read needs this proof. The shortest timer takes longer than a whole read between near sites.
#[tokio::test]
async fn a_proof_of_leadership_waits_for_no_timer() {
    let cluster = Cluster::new(1_000).await;
    let (leader, _) = cluster.leader(&ALL).await;
    // A paused clock stands still while a blocking task runs. This one runs until the test ends, or until the limit.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    let limit = tokio::task::spawn_blocking(move || ended.recv_timeout(LIMIT));
    tokio::time::pause();
    tokio::select! {
        biased;
        _ = limit => panic!("no proof while the clock stands still"),
        proof = cluster.nodes[&leader].raft.confirm() => assert!(proof.is_ok(), "{proof:?}"),
    }
}

/// An answer that was under way already says nothing about the present: another leader may have been elected since (invariant 2).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proof_of_leadership_counts_no_answer_to_an_earlier_request() {
    // A link delays each message by four fifths of this at least.
    let cluster = Cluster::with_latency(1_000, Duration::from_millis(100)).await;
    let (leader, term) = cluster.leader(&ALL).await;
    let raft = &cluster.nodes[&leader].raft;
    for round in 0..5 {
        // The first commit makes the leader send its index while the second entry waits for its answer.
        let propose = async |delay| {
            tokio::time::sleep(Duration::from_millis(delay)).await;
            raft.propose(term, tick(round)).await.unwrap()
        };
        let confirm = async {
            tokio::time::sleep(Duration::from_millis(150)).await;
            let began = tokio::time::Instant::now();
            raft.confirm().await.unwrap();
            began.elapsed()
        };
        let (_, _, took) = tokio::join!(propose(0), propose(50), confirm);
        assert!(
            took >= Duration::from_millis(160),
            "a quorum cannot have answered within {took:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_to_the_leader_changes_nothing() {
    let cluster = Cluster::new(1_000).await;
    let (leader, term) = cluster.leader(&ALL).await;
    let raft = &cluster.nodes[&leader].raft;
    raft.transfer_leader(leader).await.unwrap();
    raft.propose(term, tick(1)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_leader_that_is_cut_off_cannot_prove_its_leadership_or_write() {
    let cluster = Cluster::new(1_000).await;
    let (old, old_term) = cluster.leader(&ALL).await;
    let old_leader = &cluster.nodes[&old].raft;
    let confirmed = old_leader.confirm().await.unwrap();
    cluster.isolate(old, true);
    let cut = tokio::time::Instant::now();
    // It still believes that it leads.
    assert!(old_leader.confirm().await.is_err());
    let refused = old_leader.propose(old_term, tick(666)).await.unwrap_err();
    assert!(
        matches!(
            refused,
            ProposeError::Unknown(_) | ProposeError::NotLeader { .. }
        ),
        "{refused:?}"
    );

    let others: Vec<u64> = ALL.into_iter().filter(|o| *o != old).collect();
    let (new, new_term) = cluster.leader(&others).await;
    assert!(new_term > old_term);
    assert!(
        confirmed.lease_until <= cut + ROUND_TRIP * 6,
        "the lease ends before another node can be elected"
    );
    let (position, _) = cluster.nodes[&new]
        .raft
        .propose(new_term, tick(1))
        .await
        .unwrap();
    // The new leader cannot write in the old term either.
    let refused = cluster.nodes[&new]
        .raft
        .propose(old_term, tick(667))
        .await
        .unwrap_err();
    assert!(
        matches!(refused, ProposeError::NotLeader { .. }),
        "{refused:?}"
    );

    cluster.isolate(old, false);
    cluster.wait_until_equal(position.index).await;
    let refused = old_leader.propose(old_term, tick(668)).await.unwrap_err();
    assert!(
        matches!(refused, ProposeError::NotLeader { .. }),
        "{refused:?}"
    );
    assert_eq!(
        old_leader.with_state(|s| s.log_time().0),
        1,
        "no command of the old term was applied"
    );
}

/// Between distant sites, a lease often ends just before the next one arrives.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proposal_waits_a_while_for_the_next_lease() {
    let cluster = Cluster::new(1_000).await;
    let (leader, term) = cluster.leader(&ALL).await;
    cluster.isolate(leader, true);
    // Another leader shows that the lease is over.
    cluster
        .leader(
            &ALL.into_iter()
                .filter(|id| *id != leader)
                .collect::<Vec<_>>(),
        )
        .await;
    let began = tokio::time::Instant::now();
    let refused = cluster.nodes[&leader]
        .raft
        .propose(term, tick(1))
        .await
        .unwrap_err();
    assert!(
        matches!(refused, ProposeError::NotLeader { .. }),
        "{refused:?}"
    );
    assert!(began.elapsed() >= ROUND_TRIP * 2, "it was refused at once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_new_node_gets_a_snapshot_votes_and_replaces_another() {
    let mut cluster = Cluster::new(20).await;
    let (leader, term) = cluster.leader(&ALL).await;
    let mut last = 0;
    for at in 1..=150 {
        last = cluster.nodes[&leader]
            .raft
            .propose(term, tick(at))
            .await
            .unwrap()
            .0
            .index;
    }
    let raft = cluster.nodes[&leader].raft.clone();
    eventually("a snapshot", LIMIT, || {
        raft.status().snapshot.is_some_and(|at| at > 100)
    })
    .await;

    cluster.prepare(4).await;
    cluster.prepare(5).await;
    for id in ALL {
        // The running nodes get no routes to the new ones, and reach them by their addresses.
        assert!(cluster.nodes[&id].raft.member(4).is_none());
    }
    cluster.start(4).await;
    raft.add_learner(4, cluster.member(4)).await.unwrap();
    assert!(matches!(
        raft.add_learner(4, cluster.member(4)).await,
        Err(MemberError::Refused(_))
    ));
    cluster.nodes[&4]
        .raft
        .wait_applied(last, LIMIT)
        .await
        .unwrap();
    // openraft's metrics name the snapshot a moment after the state has it.
    eventually("the new node's snapshot", LIMIT, || {
        cluster.nodes[&4].raft.status().snapshot.is_some()
    })
    .await;
    assert_eq!(
        raft.with_state(|s| s.voters().len()),
        3,
        "a learner has no vote"
    );

    // A node that does not run is not added, so its id can still be used.
    let refused = raft.add_learner(5, cluster.member(5)).await.unwrap_err();
    assert!(
        refused.to_string().contains("node 5 does not answer at"),
        "{refused}"
    );

    raft.promote(4).await.unwrap();
    assert_eq!(raft.with_state(|s| s.voters().len()), 4);
    let gone = ALL.into_iter().find(|id| *id != leader).unwrap();
    raft.remove(gone).await.unwrap();
    cluster.stop(gone).await;
    assert!(matches!(
        raft.add_learner(gone, cluster.member(gone)).await,
        Err(MemberError::Refused(_))
    ));
    assert!(!raft.with_state(|s| s.voters().contains_key(&gone)));
    let second = ALL
        .into_iter()
        .find(|id| *id != leader && *id != gone)
        .unwrap();
    cluster.start(5).await;
    raft.replace(second, 5, cluster.member(5), LIMIT)
        .await
        .unwrap();
    cluster.stop(second).await;
    let voters: Vec<u64> = raft.with_state(|s| s.voters().keys().copied().collect());
    assert_eq!(voters.len(), 3);
    assert!(voters.contains(&4) && voters.contains(&5));

    raft.transfer_leader(4).await.unwrap();
    let (now, term) = cluster.leader(&[4]).await;
    let (position, _) = cluster.nodes[&now]
        .raft
        .propose(term, tick(1_000))
        .await
        .unwrap();
    cluster.wait_until_equal(position.index).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_report_and_read_through_the_leader() {
    let cluster = Cluster::new(1_000).await;
    let (leader, term) = cluster.leader(&ALL).await;
    let other = ALL.into_iter().find(|id| *id != leader).unwrap();
    let (raft, member) = (&cluster.nodes[&other].raft, cluster.member(leader));
    let report = |node| Report {
        node,
        seq: 9,
        ..Report::default()
    };
    let answer = raft
        .peers()
        .report(leader, &member, &report(other))
        .await
        .unwrap();
    assert_eq!((answer.needs_full, answer.last_seq), (false, 9));
    assert_eq!(
        *cluster.nodes[&leader].handler.reports.lock().unwrap(),
        [report(other)]
    );
    let forged = raft
        .peers()
        .report(leader, &member, &report(leader))
        .await
        .unwrap_err();
    assert_eq!(forged.code(), tonic::Code::PermissionDenied);

    let (position, _) = cluster.nodes[&leader]
        .raft
        .propose(term, tick(1))
        .await
        .unwrap();
    let read = raft
        .peers()
        .read_index(leader, &member, LIMIT)
        .await
        .unwrap();
    assert!(read.index >= position.index);
    raft.wait_applied(read.index, LIMIT).await.unwrap();

    let status = cluster.nodes[&leader].raft.status();
    assert!(status.members.iter().all(|m| m.voter) && status.members.len() == 3);
    let raft = &cluster.nodes[&leader].raft;
    let seen = || {
        raft.status()
            .members
            .into_iter()
            .find(|member| member.id == other)
            .unwrap()
    };
    assert!(raft.ask_peers(LIMIT).await[&other]);
    assert!(seen().applied.is_some());
    cluster.isolate(other, true);
    assert!(!raft.ask_peers(ANSWER_TIMEOUT).await[&other]);
    eventually("silence is counted", LIMIT, || {
        seen().silent > ANSWER_TIMEOUT
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_starts_only_with_its_own_store_and_certificate() {
    let mut cluster = Cluster::new(1_000).await;
    cluster.leader(&ALL).await;
    let options = cluster.options(3);
    assert!(
        matches!(
            Raft::start(options.clone()).await,
            Err(StartError::Store(_))
        ),
        "the store is in use"
    );
    cluster.stop(3).await;
    let mut other = options.clone();
    other.node = 2;
    assert!(matches!(
        Raft::start(other).await,
        Err(StartError::WrongNode { .. })
    ));
    let mut other = options.clone();
    other.tls = tokio::sync::watch::channel(cluster.pki.node(2)).1;
    assert!(matches!(
        Raft::start(other).await,
        Err(StartError::WrongCertificate { .. })
    ));
    let mut other = options.clone();
    other.data = options.data.join("absent");
    assert!(
        matches!(Raft::start(other).await, Err(StartError::Store(_))),
        "the store is missing"
    );
    cluster.start(3).await;
    cluster.wait_until_equal(1).await;
}
