//! A single node on a simulated disk, for tests that play its peers.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;

use super::simulated::Disk;
use super::{Options, Raft};
use quorate_base::tls::{Identity, PeerTls, pki};
use quorate_rules::{ClusterId, NodeId};

/// Starts a node that is in no cluster yet, and has no listener.
pub(super) async fn start(id: NodeId) -> (Raft, Disk) {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster: ClusterId = "test".parse().expect("a name");
    let ca = pki::init(dir.path(), &cluster, 1).expect("a CA");
    let own = pki::issue(
        dir.path(),
        &Identity::Node {
            cluster: cluster.clone(),
            id,
        },
        &[],
        1,
    )
    .expect("a certificate");
    let tls = PeerTls::load(&ca.certificate, &own.certificate, &own.key).expect("valid files");
    let disk = Disk::create(dir.path(), cluster, id, Duration::from_millis(1));
    let options = Options {
        machine_type: crate::rules_only::RULES_ONLY,
        node: id,
        data: dir.path().to_owned(),
        round_trip: Duration::from_millis(100),
        tls: watch::channel(tls).1,
        snapshot_every: 10_000,
        wall: quorate_base::runtime::WallClock::default(),
        routes: BTreeMap::new(),
        history: None,
    };
    (Raft::start(options).await.expect("the node starts"), disk)
}
