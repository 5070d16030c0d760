//! A store whose cluster has version 0, which no leader of this release would leave behind.

use std::collections::BTreeMap;

use quorate::raft::{Member, Options, Raft};
use quorate::rules::{Action, Command, LogTime};
use quorate::telling::ClusterState;
use tokio::sync::watch;

use super::cluster::{Cluster, SOON};
use super::eventually;

/// Makes the stopped node 1 the only member of such a cluster. Returns the index of its last entry.
pub async fn begin_with_version_0(cluster: &Cluster) -> u64 {
    let node = &cluster.nodes[0];
    let options = Options {
        node: node.id,
        data: node.data(),
        round_trip: std::time::Duration::from_millis(100),
        tls: watch::channel(cluster.node_tls(node.id)).1,
        snapshot_every: 1_000,
        wall: quorate::runtime::WallClock::default(),
        routes: BTreeMap::new(),
        machine_type: ClusterState::TYPE,
        history: None,
    };
    let raft = Raft::start(options).await.unwrap();
    let member = Member {
        site: node.site.parse().unwrap(),
        address: node.grpc.to_string(),
    };
    raft.init_cluster([(node.id, member)].into()).await.unwrap();
    eventually("it leads", SOON, || raft.leadership().borrow().is_leader).await;

    let term = raft.confirm().await.unwrap().term;
    let tick = Command {
        at: LogTime(1),
        wall: 0,
        action: Action::Tick,
    };
    let (position, _) = raft.propose(term, tick).await.unwrap();
    raft.shutdown().await;
    position.index
}
