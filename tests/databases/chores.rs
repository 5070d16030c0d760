//! Work on Quorate itself fails no query.

use std::io::Read as _;
use std::process::Stdio;
use std::time::Duration;
use std::{fs, io};

use super::scenario::Scenario;
use crate::common::cluster::Node;
use crate::common::databases::{
    Deployment, Family, Fence, Kind, Server, Settings, Side, await_that, now,
};

const LEASE: Duration = Duration::from_secs(10);
const SETTINGS: Settings = Settings {
    lease: "10s",
    ..Settings::USUAL
};

/// A dump that waits for its reader, and an index build that waits for the dump.
struct LongJobs {
    dump: Family,
    index: Family,
}

impl LongJobs {
    fn begin(server: &Server) -> Self {
        // The rows are more than the buffers of a connection hold.
        let (table, mut dump, option, index) = match server.kind {
            Kind::PostgreSql => (
                "CREATE TABLE ballast AS SELECT seq, repeat('x', 1000) AS text FROM generate_series(1, 20000) AS seq; ALTER TABLE ballast OWNER TO app; GRANT CREATE ON SCHEMA public TO app",
                server.tool("pg_dump"),
                "--no-owner",
                "CREATE INDEX CONCURRENTLY built ON ballast (seq)",
            ),
            Kind::MariaDb => (
                "SET GLOBAL net_write_timeout = 3600; CREATE TABLE ballast AS SELECT seq, repeat('x', 1000) AS text FROM seq_1_to_20000",
                server.tool("mariadb-dump"),
                "--single-transaction",
                "CREATE INDEX built ON ballast (seq)",
            ),
        };
        server.sql(table);
        let mut dump = Family(dump.arg(option).stdout(Stdio::piped()).spawn().unwrap());
        dump.0
            .stdout
            .as_mut()
            .unwrap()
            .read_exact(&mut [0; 16_000])
            .unwrap();
        Self {
            dump,
            index: server.begin_statement(index),
        }
    }

    #[track_caller]
    fn finish(mut self) {
        assert!(self.dump.is_running() && self.index.is_running());
        io::copy(self.dump.0.stdout.as_mut().unwrap(), &mut io::sink()).unwrap();
        assert!(self.dump.succeeds());
        assert!(self.index.succeeds());
    }
}

fn restart_each_node(deployment: &mut Deployment) {
    for id in 1..=3 {
        deployment.cluster.node(id).terminate();
        deployment.cluster.node(id).start();
        deployment.cluster.leader();
    }
}

fn restart_each_watchdog(deployment: &mut Deployment, primary: Side) {
    for side in Side::BOTH {
        deployment.restart_watchdog(side);
        deployment.await_write_after(primary, LEASE);
    }
}

/// Follows manual-setup.md: a renewal, and the three steps to a new CA.
fn replace_certificates(deployment: &Deployment) {
    let pki = deployment.cluster.pki();
    let replace_ca = ["pki", "renew", pki.to_str().unwrap(), "--replace-ca"];
    for command in [&replace_ca[..3], &replace_ca, &replace_ca, &replace_ca] {
        deployment.cluster.ctl(command).ok();
        for node in &deployment.cluster.nodes {
            let reloads = || node.log().matches("new certificates are in use").count();
            let before = reloads();
            for file in [
                "ca.crt",
                &format!("node-{}.crt", node.id),
                &format!("node-{}.key", node.id),
            ] {
                fs::copy(pki.join(file), node.home().join(file)).unwrap();
            }
            node.reload();
            await_that("a node uses the new files", || reloads() > before);
        }
        for side in Side::BOTH {
            deployment.copy_certificate(side);
        }
        deployment.await_watchdogs();
    }
}

fn without_nodes(deployment: &mut Deployment, meanwhile: impl FnOnce(&mut Deployment)) {
    deployment
        .cluster
        .nodes
        .iter_mut()
        .for_each(Node::terminate);
    meanwhile(deployment);
    deployment.cluster.nodes.iter_mut().for_each(Node::start);
    deployment.cluster.leader();
}

fn in_a_pause_without_nodes(deployment: &mut Deployment, meanwhile: impl FnOnce(&mut Deployment)) {
    deployment
        .cluster
        .ctl(&["watchdog", "pause", "app", "--reason", "a test"])
        .ok();
    without_nodes(deployment, meanwhile);
    deployment.cluster.ctl(&["watchdog", "resume", "app"]).ok();
    deployment.await_protection();
}

/// A dropped packet fails no query, so the delays count too.
fn longest_gap(deployment: &Deployment, since: Duration) -> Duration {
    let mut writes = deployment.writes();
    writes.retain(|write| write.began > since);
    let gaps = writes
        .windows(2)
        .map(|pair| pair[1].acknowledged.saturating_sub(pair[0].acknowledged));
    let longest = gaps.max().unwrap();
    println!(
        "MEASURED {} writes in {:.0?}, at most {longest:.2?} apart",
        writes.len(),
        now().saturating_sub(since)
    );
    longest
}

fn play(kind: Kind, nodes: u8, fence: Fence, chores: fn(&mut Deployment, Side)) {
    let Some(mut scenario) = Scenario::start(kind, nodes, Settings { fence, ..SETTINGS }) else {
        return;
    };
    scenario.deployment.await_watchdogs();
    let jobs = LongJobs::begin(scenario.deployment.server(Side::West));
    let began = now();
    scenario.undisturbed(chores);
    assert!(longest_gap(&scenario.deployment, began) < LEASE / 2);
    jobs.finish();
    scenario.deployment.cluster.check_switches(&["adopt"]);

    // The fence is in force again.
    scenario.outage(|_, _| {});
}

fn with_the_port_fence(deployment: &mut Deployment, primary: Side) {
    let standby = primary.other();
    let earlier = deployment.failures(standby).len();
    restart_each_node(deployment);
    restart_each_watchdog(deployment, primary);
    replace_certificates(deployment);
    assert_eq!(deployment.alarms(), "");

    without_nodes(deployment, |deployment| {
        deployment.await_write_after(primary, Duration::from_secs(100));
        restart_each_watchdog(deployment, primary);
    });
    deployment.await_watchdogs();
    in_a_pause_without_nodes(deployment, |deployment| {
        deployment.stop_watchdog(primary);
        deployment.await_write_after(primary, LEASE * 2);
        deployment.start_watchdog(primary);
        deployment.await_write_after(primary, LEASE / 2);
    });

    // The standby has refused each write, and ended no session.
    for failure in &deployment.failures(standby)[earlier..] {
        assert!(
            failure.contains("read-only") || failure.contains("read-write"),
            "{failure}"
        );
    }
}

fn with_the_commit_fence(deployment: &mut Deployment, primary: Side) {
    restart_each_watchdog(deployment, primary);
    in_a_pause_without_nodes(deployment, |deployment| {
        deployment.await_write_after(primary, LEASE * 2)
    });
}

#[test]
#[ignore = "tier: release"]
fn postgresql_with_the_port_fence_fails_no_query() {
    play(Kind::PostgreSql, 3, Fence::Port, with_the_port_fence);
}

#[test]
#[ignore = "tier: release"]
fn postgresql_with_the_commit_fence_fails_no_query() {
    play(Kind::PostgreSql, 1, Fence::Commit, with_the_commit_fence);
}

#[test]
#[ignore = "tier: release"]
fn mariadb_with_the_port_fence_fails_no_query() {
    play(Kind::MariaDb, 3, Fence::Port, with_the_port_fence);
}

#[test]
#[ignore = "tier: release"]
fn mariadb_with_the_commit_fence_fails_no_query() {
    play(Kind::MariaDb, 1, Fence::Commit, with_the_commit_fence);
}
