//! What a busy year leaves behind: each day the active regions of two of five services die, traffic moves and returns, and an
//! operator changes a file. The seconds in which nothing happens are left out.
//!
//! The year is written into the store of a single node. etcd gets each log entry as a change of one key, and is compacted every day.
//! Then both programs are started again and again.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use quorate::config::Timing;
use quorate::node::SNAPSHOT_EVERY;
use quorate::proto::v1::Consistency;
use quorate::raft::{Member, Options, Raft};
use quorate::recording::{Recorder, Retention};
use quorate::rules::{Action, Command, ServiceState};
use quorate::telling::ClusterState;
use tokio::sync::watch;
use tokio::task::unconstrained;

use crate::common::cluster::{CLUSTER, Cluster};
use crate::common::recording::{self, Fault, World};
use crate::etcd::{self, ETCD, Etcd};
use crate::fleet::stores::bytes_in;
use crate::nodes::{self, QUORATE};
use crate::table::{Table, note};
use crate::{block_on, each_round, leaders};

const SERVICES: [&str; 5] = ["s0", "s1", "s2", "s3", "s4"];
const DAYS: u64 = 365;
const DAY: u64 = 24 * 3_600_000;
const POLICY: &str = "steady = '1s'\nfailback = 'automatic'\n";
/// So many entries share a sync.
const UNDER_WAY: usize = 128;
const ROW: &str = "start after a year of history to the first linearizable read, s";

pub fn measure(table: &mut Table, rounds: u32) {
    let server = nodes::bind(&[]);
    let mut cluster = Cluster::prepare(vec![nodes::place(&server, Duration::ZERO)]);
    let mut etcd = Etcd::start(1, Duration::ZERO, &[]);
    block_on(write_year(&cluster, etcd.as_ref()));
    if let Some(etcd) = &mut etcd {
        crate::process::terminate(etcd.members[0].process.take().expect("it runs"));
    }
    for _ in each_round("year", rounds) {
        let (began, channel) = (
            Instant::now(),
            nodes::channel(cluster.node(1).grpc, &cluster.admin_tls()),
        );
        cluster.node(1).start();
        let read = async || {
            leaders::verdict(channel.clone(), SERVICES[0], Consistency::Linearizable)
                .await
                .is_some()
        };
        table.add(ROW, QUORATE, block_on(seconds_until(began, read)));
        cluster.node(1).terminate();

        let Some(etcd) = &mut etcd else { continue };
        let (began, channel) = (Instant::now(), etcd.channel(0));
        etcd.start_member(0);
        table.add(
            ROW,
            ETCD,
            block_on(seconds_until(began, async || {
                etcd::read(channel.clone()).await
            })),
        );
        crate::process::terminate(etcd.members[0].process.take().expect("it runs"));
    }
}

async fn seconds_until(began: Instant, answers: impl AsyncFn() -> bool) -> f64 {
    while !answers().await {
        assert!(
            began.elapsed() < Duration::from_secs(60),
            "it does not answer"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    began.elapsed().as_secs_f64()
}

async fn write_year(cluster: &Cluster, etcd: Option<&Etcd>) {
    let (raft, term) = lead(cluster).await;
    let etcd = etcd.map(|etcd| etcd.channel(0));
    let mut world = World::new(
        &SERVICES.map(|name| recording::service(name, 2, "2s", POLICY)),
        2_000,
    );
    for day in 1..=DAYS {
        let commands = live_through(&mut world, day);
        let proposals = stream::iter(&commands).map(|command| raft.propose(term, command.clone()));
        // Without a budget, no proposal yields before it is sent. So they keep their order.
        unconstrained(
            proposals
                .buffered(UNDER_WAY)
                .for_each(async |outcome| drop(outcome.expect("an entry"))),
        )
        .await;
        if let Some(channel) = &etcd {
            let changes = stream::iter(&commands)
                .map(|command| etcd::put(channel.clone(), "app", encode(command)));
            let revisions: Vec<_> = changes
                .buffered(UNDER_WAY)
                .map(|put| put.expect("a change"))
                .collect()
                .await;
            etcd::compact(
                channel.clone(),
                revisions.into_iter().max().expect("a busy day"),
            )
            .await;
        }
        // What is bounded does not grow in the second half.
        if [30, DAYS / 2, DAYS].contains(&day) {
            describe(day, &raft, &cluster.nodes[0].data());
        }
    }
    let switches = |state: &quorate::rules::State| {
        state
            .services()
            .values()
            .map(ServiceState::epoch)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        raft.with_state(switches),
        switches(&world.state),
        "the node refused some switches"
    );
    raft.shutdown().await;
}

/// Opens the node's store in this process, and returns the term that it leads.
async fn lead(cluster: &Cluster) -> (Raft, u64) {
    let node = &cluster.nodes[0];
    let id = CLUSTER.parse().expect("an id");
    let history = Recorder::start(
        &node.data().join("history"),
        Retention::default(),
        id,
        node.id,
    );
    let options = Options {
        machine_type: ClusterState::TYPE,
        node: node.id,
        data: node.data(),
        round_trip: Timing::default().round_trip,
        tls: watch::channel(cluster.node_tls(node.id)).1,
        snapshot_every: SNAPSHOT_EVERY,
        wall: quorate::runtime::WallClock::default(),
        routes: BTreeMap::new(),
        history: Some(Arc::new(history.expect("a history"))),
    };
    let raft = Raft::start(options).await.expect("the node starts");
    let member = Member {
        site: node.site.parse().expect("a site"),
        address: node.grpc.to_string(),
    };
    raft.init_cluster(BTreeMap::from([(node.id, member)]))
        .await
        .expect("a cluster");
    let term = raft
        .leadership()
        .wait_for(|leadership| leadership.is_leader)
        .await
        .expect("it leads")
        .term;
    (raft, term)
}

/// The log entries of one day.
fn live_through(world: &mut World, day: u64) -> Vec<Command> {
    let mut name = SERVICES[0];
    for half in [day * 2, day * 2 + 1] {
        name = SERVICES[usize::try_from(half).expect("a small number") % SERVICES.len()];
        world.now = half * DAY / 2;
        // The node that applies the entries is the only voter, and must not be the last to see an outage.
        let fault = |nodes: &[u64], earlier| Fault {
            service: name.to_owned(),
            region: "west".to_owned(),
            from: world.now + 30_000 - earlier,
            to: world.now + 60_000 - earlier,
            nodes: nodes.to_vec(),
        };
        world.faults = vec![fault(&[1], 10_000), fault(&[2, 3], 0)];
        world.run(world.now + 130_000);
    }
    let source = recording::service(name, 2, "2s", &format!("{POLICY}# of day {day}\n"));
    let (service, _) = quorate::service_file::parse(&source).expect("a valid file");
    let (service, by) = (Box::new(service), "ada".to_owned());
    world.apply(Action::ApplyService {
        service,
        source,
        by,
        confirmed: String::new(),
    });
    world.bytes.clear();
    std::mem::take(&mut world.commands)
}

fn encode(command: &Command) -> Vec<u8> {
    let mut bytes = vec![];
    ciborium::into_writer(command, &mut bytes).expect("a command can be written");
    bytes
}

fn describe(day: u64, raft: &Raft, data: &Path) {
    let entries = raft.applied().borrow().index;
    let switches: u64 = raft.with_state(|state| {
        state
            .services()
            .values()
            .map(|service| service.epoch().0)
            .sum()
    });
    let history = bytes_in(&data.join("history"));
    let (log, history, state) = (
        (bytes_in(data) - history) / 1_000,
        history / 1_000,
        raft.backup(0).encode().len() / 1_000,
    );
    note(&format!(
        "day {day}: {entries} entries, {switches} switches; log and snapshot {log} kB, history {history} kB, state {state} kB"
    ));
}
