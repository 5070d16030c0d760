//! How long a cluster of three accepts no change when its leader ends, and how long a read takes. The same client measures
//! Quorate and etcd, over open connections with mutual TLS.

use std::fs;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use futures::future::join_all;
use nix::sys::signal::Signal;
use prost::Message;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::proto::v1::{Consistency, FreezeRequest, GetVerdictRequest, GetVerdictResponse};
use quorate::tls::ANY_NODE;
use tonic::transport::Channel;

use crate::common::cluster::Person;
use crate::endpoints::{self, Endpoints};
use crate::etcd::{self, ETCD, Etcd, KeyRequest};
use crate::nodes::{self, QUORATE, Service};
use crate::table::Table;
use crate::{block_on, each_round, load};

/// In its first second, the followers of a cluster are not connected to each other yet.
const WARM_UP: Duration = Duration::from_secs(2);
const OPINION_PAUSE: Duration = Duration::from_millis(10);
/// Quorate's followers wait for 450 ms. etcd needs five heartbeats in that time, and adds a random wait of up to as much again.
const ETCD_TIMINGS: [(&str, &[&str]); 2] = [
    (ETCD, &[]),
    (
        "etcd with an election timeout of 450 ms",
        &["--election-timeout=450", "--heartbeat-interval=90"],
    ),
];

struct Loss {
    row: &'static str,
    signal: Signal,
    /// Half a round trip between two members.
    latency: Duration,
}

const LOSSES: [Loss; 3] = [
    Loss {
        row: "kill -9 of the leader to the next accepted change, s",
        signal: Signal::SIGKILL,
        latency: Duration::ZERO,
    },
    Loss {
        row: "the same with round trips of 80 to 120 ms, s",
        signal: Signal::SIGKILL,
        latency: Duration::from_millis(50),
    },
    Loss {
        row: "SIGTERM of the leader: longest gap between accepted changes, s",
        signal: Signal::SIGTERM,
        latency: Duration::ZERO,
    },
];

/// A method's path, and the request.
type Call = (&'static str, Vec<u8>);

/// A running cluster, as the client sees it.
struct Client {
    program: &'static str,
    leader_pid: u32,
    /// The leader is the first.
    members: Vec<SocketAddr>,
    person: Person,
    change: Call,
    read: Call,
}

pub fn measure(table: &mut Table, rounds: u32) {
    for round in each_round("leaders", rounds) {
        // The leaders of all rounds end at other moments between two heartbeats or reports.
        let pause = WARM_UP + Duration::from_millis(1_100) * round / rounds;
        for loss in &LOSSES {
            measure_quorate(table, loss, pause);
            // Chance decides when etcd elects, so it gets more rounds.
            let repeats = if loss.signal == Signal::SIGKILL { 2 } else { 1 };
            for (program, timing) in ETCD_TIMINGS.repeat(repeats) {
                measure_etcd(table, loss, pause, program, timing);
            }
        }
    }
}

fn measure_quorate(table: &mut Table, loss: &Loss, pause: Duration) {
    let services = [Service::new("app", endpoints::HEALTHY)];
    let (endpoints, server) = (Endpoints::spawn(), nodes::bind(&services));
    let mut cluster = nodes::start(nodes::place(&server, loss.latency));
    nodes::apply(&cluster, &services, &endpoints);
    let leader = cluster.leader();
    let mut members: Vec<_> = cluster.nodes.iter().map(|node| node.grpc).collect();
    members.sort_by_key(|address| *address != cluster.node(leader).grpc);
    // A change that any leader accepts.
    let freeze = FreezeRequest {
        only_own: false,
        reason: "benchmark".to_owned(),
        ..FreezeRequest::default()
    };
    let read = GetVerdictRequest {
        service: "app".to_owned(),
        consistency: Consistency::Linearizable.into(),
    };
    let client = Client {
        program: QUORATE,
        leader_pid: cluster.node(leader).pid().expect("it runs"),
        members,
        person: cluster.admin.clone(),
        change: ("/quorate.v1.AdminService/Freeze", freeze.encode_to_vec()),
        read: (
            "/quorate.v1.VerdictService/GetVerdict",
            read.encode_to_vec(),
        ),
    };
    client.warm_up(table, loss, pause);
    // With another certificate, because the open calls of one caller are limited.
    let followers = cluster.nodes.iter().filter(|node| node.id != leader);
    let watchers = followers
        .map(|node| wait_for_opinions(nodes::channel(node.grpc, &cluster.node_tls(node.id))));
    let opinions = (!loss.latency.is_zero()).then(|| tokio::spawn(join_all(watchers)));
    client.lose_leader(table, loss);
    if let Some(opinions) = opinions {
        let slowest = block_on(opinions)
            .expect("all opinions")
            .into_iter()
            .max()
            .expect("two followers");
        table.add(
            "from the new term's first entry to all opinions, at those round trips, s",
            QUORATE,
            slowest.as_secs_f64(),
        );
    }
}

fn measure_etcd(
    table: &mut Table,
    loss: &Loss,
    pause: Duration,
    program: &'static str,
    timing: &[&str],
) {
    let Some(cluster) = Etcd::start(3, loss.latency, timing) else {
        return;
    };
    let leader = cluster.leader();
    let mut members: Vec<_> = cluster.members.iter().map(|it| it.clients).collect();
    members.swap(0, leader);
    let request = |value: &str| KeyRequest {
        key: "app".to_owned(),
        value: value.into(),
    };
    let client = Client {
        program,
        leader_pid: cluster.members[leader]
            .process
            .as_ref()
            .expect("it runs")
            .pid(),
        members,
        person: cluster.client.clone(),
        change: (etcd::PUT, request("up").encode_to_vec()),
        read: (etcd::RANGE, request("").encode_to_vec()),
    };
    client.warm_up(table, loss, pause);
    client.lose_leader(table, loss);
}

impl Client {
    /// Reads are measured once a round.
    fn warm_up(&self, table: &mut Table, loss: &Loss, pause: Duration) {
        if loss.signal == Signal::SIGTERM {
            table.add(
                "linearizable read at the leader, ms",
                self.program,
                self.run(&["read"]) * 1_000.0,
            );
        }
        sleep(pause);
    }

    fn lose_leader(&self, table: &mut Table, loss: &Loss) {
        let gap = self.run(&[loss.signal.as_str(), &self.leader_pid.to_string()]);
        table.add(loss.row, self.program, gap);
    }

    /// The seconds that the optimised client measures.
    fn run(&self, task: &[&str]) -> f64 {
        let dir = tempfile::tempdir().expect("a directory");
        let Person {
            ca,
            certificate,
            key,
        } = &self.person;
        for (name, file) in [("ca", ca), ("certificate", certificate), ("key", key)] {
            fs::copy(file, dir.path().join(name)).expect("a copy");
        }
        for (name, (method, request)) in [("read", &self.read), ("change", &self.change)] {
            let url = format!("https://{ANY_NODE}{method}\n");
            fs::write(dir.path().join(name), [url.as_bytes(), request].concat()).expect("a file");
        }
        let members: Vec<_> = self.members.iter().map(ToString::to_string).collect();
        let output = load::command()
            .arg("leaders")
            .arg(dir.path())
            .arg(members.join(","))
            .args(task)
            .output()
            .expect("the client to run");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout)
            .trim()
            .parse()
            .expect("seconds")
    }
}

pub async fn verdict(
    channel: Channel,
    service: &str,
    consistency: Consistency,
) -> Option<GetVerdictResponse> {
    let request = GetVerdictRequest {
        service: service.to_owned(),
        consistency: consistency.into(),
    };
    Some(
        VerdictServiceClient::new(channel)
            .get_verdict(request)
            .await
            .ok()?
            .into_inner(),
    )
}

/// How long after the first entry of the next term this node knows what both remaining nodes see.
async fn wait_for_opinions(node: Channel) -> Duration {
    let (mut first_term, mut elected) = (None, None);
    loop {
        let answer = verdict(node.clone(), "app", Consistency::Stale)
            .await
            .expect("a verdict");
        let term = answer.read.expect("what was read").term;
        if term > *first_term.get_or_insert(term) {
            let elected = elected.get_or_insert_with(Instant::now);
            if answer
                .verdict
                .expect("a verdict")
                .regions
                .iter()
                .all(|region| region.sites_up == 2)
            {
                return elected.elapsed();
            }
        }
        tokio::time::sleep(OPINION_PAUSE).await;
    }
}
