//! Consensus does not wait for the state's lock.

use std::{sync::mpsc, time::Duration};

use openraft::raft::AppendEntriesRequest;

use super::*;
use crate::test_node;
use crate::types::{Vote, log_id};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_leader_is_answered_while_the_state_is_locked() {
    let (raft, _) = test_node::start(2).await;
    let (done, answered) = mpsc::channel();
    let _locked = raft.0.state_machine.write();
    let follower = raft.clone();
    tokio::spawn(async move {
        let vote = Vote::new_committed(1, 1);
        for index in 0..5_u64 {
            follower
                .peers()
                .statuses()
                .answer(1, quorate_proto::raft::GetStatusRequest::default());
            follower.check_leader(1, &vote, Duration::ZERO).unwrap();
            let request = AppendEntriesRequest {
                vote,
                prev_log_id: index.checked_sub(1).map(|before| log_id(1, before)),
                entries: vec![Entry {
                    log_id: log_id(1, index),
                    payload: EntryPayload::Blank,
                }],
                leader_commit: Some(log_id(1, index)),
            };
            assert!(
                follower
                    .openraft()
                    .append_entries(request)
                    .await
                    .unwrap()
                    .is_ok()
            );
        }
        done.send(()).unwrap();
    });
    assert_eq!(answered.recv_timeout(Duration::from_secs(30)), Ok(()));
}
