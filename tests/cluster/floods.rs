//! Nobody can exhaust a node: thousands of clients without a certificate, idle clients with one, and viewers who ask for the most
//! expensive answers all the time.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate::proto::v1;
use quorate::proto::v1::admin_service_client::AdminServiceClient;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::runtime::raise_descriptor_limit;
use quorate::tls::{ANY_NODE, PeerTls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Streaming, transport::Endpoint};

use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Person, Place, SOON, WEST, ZONE, make_person, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_http::{FakeHttp, Reply};

/// More than a node may use.
const MEMORY: u64 = 150 << 20;
/// Viewers at each node. More of them would measure the processor time of this test.
const VIEWERS: usize = 4;
/// How long a stranger waits before it connects again. So 10,000 of them make 2,000 connections a second.
const RETURN: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_flood_delays_no_failover() {
    // Other tests run at the same time and slow the cluster down, so only the long run compares times.
    let _ = flood(900).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn ten_thousand_connections_delay_no_failover() {
    let Some(Measured {
        usual,
        strangers,
        viewers,
        elections,
    }) = flood(10_000).await
    else {
        return;
    };
    assert_eq!(elections, 0);
    assert!(
        strangers.max(viewers) <= usual * 3,
        "{strangers:?} and {viewers:?} instead of {usual:?}"
    );
}

/// How long a failover takes.
struct Measured {
    usual: Duration,
    /// While clients without a certificate keep as many connections open as the nodes let them.
    strangers: Duration,
    /// While viewers ask for the most expensive answers.
    viewers: Duration,
    elections: u64,
}

async fn flood(connections: usize) -> Option<Measured> {
    let server = DnsServer::bind(ZONE, &["app"])?;
    raise_descriptor_limit();
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    let usual = fail_over(&cluster, &regions, &watch);
    let term = current_term(&cluster);
    let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.grpc).collect();
    let viewer = make_person(&cluster.pki(), "eve", "viewer");

    let closed = Arc::new(AtomicU64::new(0));
    let flood =
        run_aside((0..connections).map(|i| stranger(nodes[i % nodes.len()], i, closed.clone())));
    until("most strangers have been there", SOON * 3, || {
        (closed.load(Ordering::Relaxed) > connections as u64 * 3 / 4).then_some(())
    });
    let (began, before, used) = (
        Instant::now(),
        closed.load(Ordering::Relaxed),
        processor_time(&cluster),
    );
    let strangers = fail_over(&cluster, &regions, &watch);
    for node in &nodes {
        call_from_elsewhere(*node, &viewer).await;
    }
    let milliseconds = began.elapsed().as_millis();
    let rate = u128::from(closed.load(Ordering::Relaxed) - before) * 1_000 / milliseconds;
    let load = processor_time(&cluster).saturating_sub(used).as_millis() * 100 / milliseconds;
    drop(flood);

    let answered = Arc::new(AtomicU64::new(0));
    let calls =
        |i: usize| expensive_calls(nodes[i % nodes.len()], viewer.clone(), answered.clone());
    let flood = run_aside((0..VIEWERS * nodes.len()).map(calls));
    until("the viewers have answers", SOON * 3, || {
        (answered.load(Ordering::Relaxed) > 30).then_some(())
    });
    let viewers = fail_over(&cluster, &regions, &watch);
    drop(flood);

    let memory: Vec<u64> = cluster
        .nodes
        .iter()
        .map(|node| peak_memory(node.pid().expect("it runs")))
        .collect();
    println!(
        "MEASURED failover {} ms; with {connections} strangers {} ms ({rate} connections/s, the nodes use {load} % of a processor); \
         with viewers {} ms ({} answers); at most {:?} MB",
        usual.as_millis(),
        strangers.as_millis(),
        viewers.as_millis(),
        answered.load(Ordering::Relaxed),
        memory.iter().map(|bytes| bytes >> 20).collect::<Vec<_>>(),
    );
    assert!(memory.iter().all(|bytes| *bytes < MEMORY), "{memory:?}");
    Some(Measured {
        usual,
        strangers,
        viewers,
        elections: current_term(&cluster) - term,
    })
}

/// Runs clients until the guard is dropped. They have other machines in real life, so here the nodes get processor time before them.
fn run_aside(
    clients: impl Iterator<Item = impl Future<Output = ()> + Send + 'static>,
) -> DropGuard {
    let (stop, clients) = (CancellationToken::new(), clients.collect::<Vec<_>>());
    let stopped = stop.clone();
    std::thread::spawn(move || {
        let thread = nix::unistd::gettid().to_string();
        let reniced = Command::new("renice")
            .args(["-n", "5", "-p", &thread])
            .output()
            .expect("renice to run");
        assert!(reniced.status.success(), "{reniced:?}");
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime");
        runtime.block_on(stopped.run_until_cancelled(join_all(clients)));
    });
    stop.drop_guard()
}

/// A viewer opens more connections than a node allows, and leaves them idle.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn idle_viewers_exhaust_no_node() {
    raise_descriptor_limit();
    let cluster = Cluster::start(vec![Place::local(String::new()); 1]);
    let viewer = make_person(&cluster.pki(), "eve", "viewer");
    let endpoint = endpoint(cluster.nodes[0].grpc, &viewer);
    let mut idle = vec![];
    for _ in 0..600 {
        idle.push(endpoint.connect().await.expect("a viewer may connect"));
    }
    let node = cluster.nodes[0].pid().expect("it runs");
    let open = || {
        std::fs::read_dir(format!("/proc/{node}/fd"))
            .expect("its files")
            .count()
    };
    until("the node closes the oldest connections", SOON, || {
        (open() < 400).then_some(())
    });
    cluster.ctl(&["member", "list"]).ok();
    assert!(peak_memory(node) < MEMORY);
}

fn endpoint(node: SocketAddr, person: &Person) -> Endpoint {
    let tls = PeerTls::load(&person.ca, &person.certificate, &person.key)
        .expect("the files")
        .client(ANY_NODE);
    Endpoint::from_shared(format!("https://{node}"))
        .unwrap()
        .tls_config(tls)
        .unwrap()
        .timeout(SOON)
}

/// A person at an address that the node has never seen gets in, whatever strangers do.
async fn call_from_elsewhere(node: SocketAddr, person: &Person) {
    let endpoint = endpoint(node, person).local_address(Some([127, 0, 2, 1].into()));
    let channel = endpoint.connect().await.expect("strangers keep nobody out");
    AdminServiceClient::new(channel)
        .list_members(v1::ListMembersRequest {})
        .await
        .expect("an answer");
}

/// The processor time that all nodes have used.
fn processor_time(cluster: &Cluster) -> Duration {
    let ticks = |pid: u32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process");
        let (_, rest) = stat.rsplit_once(") ").expect("its name");
        rest.split(' ')
            .skip(11)
            .take(2)
            .map(|ticks| ticks.parse::<u64>().expect("a number"))
            .sum::<u64>()
    };
    // A tick is 10 ms.
    Duration::from_millis(
        cluster
            .nodes
            .iter()
            .map(|node| ticks(node.pid().expect("it runs")) * 10)
            .sum(),
    )
}

fn current_term(cluster: &Cluster) -> u64 {
    let answer = until("a node answers", SOON, || cluster.seen().pop());
    answer["term"].as_u64().expect("a term")
}

/// 1,280 endpoints report long lists of failing dependencies, and another list each time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn long_lists_of_failing_dependencies_delay_no_failover() {
    let hosts = ["app", "s0", "s1", "s2", "s3", "s4"];
    let Some(server) = DnsServer::bind(ZONE, &hosts) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    let usual = fail_over(&cluster, &regions, &watch);
    let term = cluster.seen()[0]["term"].clone();

    let calls = AtomicU64::new(0);
    let hostile = FakeHttp::start(move |_| {
        let call = calls.fetch_add(1, Ordering::Relaxed);
        let names = (0..8).map(|i| (format!("{i}-{call}-{}", "x".repeat(150)), "DOWN".into()));
        let names: serde_json::Map<_, _> = names.collect();
        Reply::json(
            200,
            &serde_json::json!({ "status": "UP", "dependencies": names }),
        )
    })
    .await;
    for service in &hosts[1..] {
        let text = hostile_service(service, hostile.address);
        let file = cluster.file(&format!("{service}.toml"), &text);
        until("the service is applied", SOON, || {
            let answer =
                cluster.ctl(&["service", "apply", "--yes", file.to_str().expect("a path")]);
            assert!([0, 5, 6].contains(&answer.exit), "{answer:?}");
            (answer.exit == 0).then_some(())
        });
    }
    until("the nodes report all of its endpoints", SOON * 9, || {
        let verdicts = cluster.ctl(&["verdict", "list"]).ok();
        let verdicts = verdicts["verdicts"].as_array()?.clone();
        let mut regions = verdicts
            .iter()
            .flat_map(|service| service["regions"].as_array().expect("regions"));
        regions
            .all(|region| region["verdict"] == "up")
            .then_some(())
    });
    let flooded = fail_over(&cluster, &regions, &watch);
    println!(
        "MEASURED failover {} ms, with 1,280 such endpoints {} ms",
        usual.as_millis(),
        flooded.as_millis()
    );
    assert_eq!(cluster.seen()[0]["term"], term, "there was an election");
    assert!(flooded <= usual * 3, "{flooded:?} instead of {usual:?}");
}

/// A service with 16 probes in each of 16 regions.
fn hostile_service(name: &str, address: SocketAddr) -> String {
    let probe = |i| {
        format!(
            "[[region.probe]]\nhttp = 'http://{address}/{i}'\ninterval = '10s'\njson = {{ '/status' = 'UP' }}\n"
        )
    };
    let probes: String = (0..16).map(probe).collect();
    let region = |i| {
        format!(
            "[[region]]\nname = 'r{i}'\nvalues = {{ A = ['192.0.2.{}'] }}\n{probes}",
            i + 100
        )
    };
    let regions: String = (0..16).map(region).collect();
    format!(
        "name = '{name}'\n[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 30\n{regions}"
    )
}

/// Kills the active region, measures how long DNS answers it, and switches back.
fn fail_over(cluster: &Cluster, regions: &Regions, watch: &Watch) -> Duration {
    watch.until(WEST, SOON);
    let died = regions.west.set(Health::Closed);
    let took = watch.until(EAST, SOON * 6).duration_since(died);
    regions.west.set(Health::Up);
    until("the operator can switch back", SOON * 6, || {
        let back = [
            "switch",
            "start",
            "app",
            "--to",
            "west",
            "--reason",
            "it is well again",
            "--wait=20s",
        ];
        (cluster.ctl(&back).exit == 0).then_some(())
    });
    took
}

/// Holds a connection without a certificate: it says nothing, or sends half a TLS hello. When the node closes it, it opens the next.
async fn stranger(node: SocketAddr, number: usize, closed: Arc<AtomicU64>) {
    // Peers come from another address than attackers.
    let from = Ipv4Addr::new(127, 0, 1, u8::try_from(number % 8 + 1).expect("at most 8"));
    // They do not all come at once.
    tokio::time::sleep(RETURN * u32::try_from(number % 1_000).expect("a small number") / 1_000)
        .await;
    loop {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket
            .bind((from, 0).into())
            .expect("an address of loopback");
        if let Ok(mut stream) = socket.connect(node).await {
            if number.is_multiple_of(2) {
                let hello = [
                    &[0x16, 3, 1, 0x40, 0, 1, 0, 0x3f, 0xfc, 3, 3][..],
                    &[7; 8_000],
                ]
                .concat();
                let _ = stream.write_all(&hello).await;
            }
            let _ = stream.read_u8().await;
        }
        closed.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(RETURN).await;
    }
}

/// A viewer asks for everything again and again.
async fn expensive_calls(node: SocketAddr, person: Person, answered: Arc<AtomicU64>) {
    let channel = endpoint(node, &person).connect_lazy();
    let mut verdicts =
        VerdictServiceClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let mut admin = AdminServiceClient::new(channel).max_decoding_message_size(usize::MAX);
    let drain =
        async |evidence: Result<tonic::Response<Streaming<v1::ExportEvidenceResponse>>, _>| {
            if let Ok(evidence) = evidence {
                let mut parts = evidence.into_inner();
                while let Ok(Some(_)) = parts.message().await {}
            }
        };
    loop {
        drain(
            verdicts
                .export_evidence(v1::ExportEvidenceRequest::default())
                .await,
        )
        .await;
        let _ = admin.list_members(v1::ListMembersRequest {}).await;
        let _ = verdicts
            .list_verdicts(v1::ListVerdictsRequest::default())
            .await;
        let explain = v1::ExplainRequest {
            service: "app".into(),
            ..Default::default()
        };
        let _ = verdicts.explain(explain).await;
        answered.fetch_add(1, Ordering::Relaxed);
    }
}

/// The most memory that a process has used, in bytes.
fn peak_memory(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("the process");
    let line = status
        .lines()
        .find(|line| line.starts_with("VmHWM:"))
        .expect("its peak");
    line.split_whitespace()
        .nth(1)
        .and_then(|kib| kib.parse::<u64>().ok())
        .expect("a number")
        << 10
}
