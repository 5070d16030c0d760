//! A cluster in one process. Each node has a store, a listener, and a link to each other node that can be cut.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use quorate::api::connections::{Limits, verified};
use quorate::raft::{Member, Options, PeerHandler, Raft, ReportAnswer, create_store};
use quorate::rules::{Action, Command, LogTime, NodeId, Position, Report};
use quorate::runtime::Listener;
use quorate::telling::ClusterState;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tonic::{Status, transport::Server};

use crate::common::{eventually, link::Link, pki::Pki, ports::free_port};

pub const LIMIT: Duration = Duration::from_secs(20);

/// Longer than needed here: a busy machine must not bring about an election that a test does not expect.
pub const ROUND_TRIP: Duration = Duration::from_millis(500);

pub fn tick(at: u64) -> Command {
    Command {
        at: LogTime(at),
        wall: 0,
        action: Action::Tick,
    }
}

/// Handles the calls of peers as a leader does, and keeps the reports.
pub struct Handler {
    raft: Raft,
    pub reports: Mutex<Vec<Report>>,
}

impl PeerHandler for Handler {
    fn report(&self, from: NodeId, report: Report) -> BoxFuture<'_, Result<ReportAnswer, Status>> {
        Box::pin(async move {
            assert_eq!(from, report.node);
            let answer = ReportAnswer {
                needs_full: report.base.is_some(),
                last_seq: report.seq,
            };
            self.reports.lock().unwrap().push(report);
            Ok(answer)
        })
    }

    fn read_index(&self, _: NodeId) -> BoxFuture<'_, Result<Position, Status>> {
        Box::pin(async move {
            let confirmed = self
                .raft
                .confirm()
                .await
                .map_err(|e| Status::failed_precondition(e.to_string()))?;
            Ok(Position {
                term: confirmed.term,
                index: confirmed.index,
            })
        })
    }
}

pub struct Node {
    pub raft: Raft,
    pub handler: Arc<Handler>,
    pub address: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    server: JoinHandle<()>,
}

pub struct Cluster {
    pub pki: Pki,
    dir: tempfile::TempDir,
    pub nodes: BTreeMap<NodeId, Node>,
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// By sender and receiver.
    links: BTreeMap<(NodeId, NodeId), Link>,
    latency: Duration,
    snapshot_every: u64,
}

impl Cluster {
    /// A cluster of three nodes.
    pub async fn new(snapshot_every: u64) -> Self {
        Self::with_latency(snapshot_every, Duration::ZERO).await
    }

    /// Three nodes whose messages are under way for about this time.
    pub async fn with_latency(snapshot_every: u64, latency: Duration) -> Self {
        let mut cluster = Self {
            pki: Pki::new("test"),
            dir: tempfile::tempdir().unwrap(),
            nodes: BTreeMap::new(),
            addresses: BTreeMap::new(),
            links: BTreeMap::new(),
            latency,
            snapshot_every,
        };
        for id in 1..=3 {
            cluster.prepare(id).await;
        }
        for id in 1..=3 {
            cluster.start(id).await;
        }
        let members = (1..=3).map(|id| (id, cluster.member(id))).collect();
        cluster.nodes[&1].raft.init_cluster(members).await.unwrap();
        cluster
    }

    pub fn member(&self, id: NodeId) -> Member {
        Member {
            site: format!("site-{id}").parse().unwrap(),
            address: self.addresses[&id].to_string(),
        }
    }

    /// Creates a store, an address, and links to and from all other nodes.
    pub async fn prepare(&mut self, id: NodeId) {
        create_store(&self.dir.path().join(id.to_string()), &self.pki.cluster, id).unwrap();
        // A stopped node must find its port free again.
        let address = (Ipv4Addr::LOCALHOST, free_port()).into();
        for (other, to) in &self.addresses {
            self.links
                .insert((*other, id), Link::slow(address, self.latency).await);
            self.links
                .insert((id, *other), Link::slow(*to, self.latency).await);
        }
        self.addresses.insert(id, address);
    }

    pub fn options(&self, id: NodeId) -> Options {
        let routes = self.links.iter().filter(|((from, _), _)| *from == id);
        Options {
            machine_type: ClusterState::TYPE,
            node: id,
            data: self.dir.path().join(id.to_string()),
            round_trip: ROUND_TRIP,
            tls: watch::channel(self.pki.node(id)).1,
            snapshot_every: self.snapshot_every,
            wall: quorate::runtime::WallClock::default(),
            history: None,
            routes: routes
                .map(|((_, to), link)| (*to, link.address.to_string()))
                .collect(),
        }
    }

    pub async fn start(&mut self, id: NodeId) {
        let options = self.options(id);
        let tls = options.tls.clone();
        let raft = Raft::start(options).await.unwrap();
        let handler = Arc::new(Handler {
            raft: raft.clone(),
            reports: Mutex::default(),
        });
        let service = raft.peer_service(handler.clone());
        let address = self.addresses[&id];
        let listener = Listener::bind(address).await.unwrap();
        let (stop, stopped) = oneshot::channel();
        let server = tokio::spawn(async move {
            let shutdown = async {
                let _ = stopped.await;
            };
            let connections = verified(listener, tls, Limits::for_descriptors(1_024));
            Server::builder()
                .add_service(service)
                .serve_with_incoming_shutdown(connections, shutdown)
                .await
                .unwrap();
        });
        self.nodes.insert(
            id,
            Node {
                raft,
                handler,
                address,
                stop: Some(stop),
                server,
            },
        );
    }

    /// Stops a node and closes its store.
    pub async fn stop(&mut self, id: NodeId) {
        let mut node = self.nodes.remove(&id).unwrap();
        node.raft.shutdown().await;
        drop(node.stop.take());
        node.server.abort();
        let _ = node.server.await;
    }

    /// Cuts or restores all links to and from a node.
    pub fn isolate(&self, id: NodeId, cut: bool) {
        for ((from, to), link) in &self.links {
            if *from == id || *to == id {
                link.set(!cut);
            }
        }
    }

    /// Waits until one of these nodes can prove that it is the leader. Returns its id and term.
    pub async fn leader(&self, among: &[NodeId]) -> (NodeId, u64) {
        let end = tokio::time::Instant::now() + LIMIT;
        loop {
            for id in among {
                let raft = &self.nodes[id].raft;
                let is_leader = raft.leadership().borrow().is_leader;
                if is_leader && let Ok(confirmed) = raft.confirm().await {
                    return (*id, confirmed.term);
                }
            }
            assert!(
                tokio::time::Instant::now() < end,
                "no leader among {among:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until all nodes have applied `index` and have the same state.
    pub async fn wait_until_equal(&self, index: u64) {
        for node in self.nodes.values() {
            node.raft.wait_applied(index, LIMIT).await.unwrap();
        }
        let equal = || {
            let hashes: Vec<_> = self.nodes.values().map(|n| n.raft.state_hash()).collect();
            hashes.windows(2).all(|pair| pair[0] == pair[1])
        };
        eventually("equal states", LIMIT, equal).await;
    }
}
