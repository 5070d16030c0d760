//! A node's disk fills up: it warns before, and ends in order. The others fail over, and it is well again when there is space.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::half_broken::{await_risk, await_status};
use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, SOON, WEST, ZONE, until};
use crate::common::dns_server::DnsServer;

/// A small disk at this path, until it is dropped.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(at: &Path) -> Self {
        fs::create_dir(at).unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=80m", "tmpfs"])
            .arg(at)
            .status();
        assert!(mounted.expect("mount to run").success());
        Self(at.to_owned())
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_node_with_a_full_disk_warns_and_ends_and_the_others_fail_over() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    if !nix::unistd::geteuid().is_root() {
        return crate::common::skip("only root can mount a small disk");
    }
    let regions = Regions::start().await;
    let mut cluster = Cluster::on(&server);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    let leader = cluster.leader();
    let node = cluster.node(leader);
    node.kill();
    let (data, before) = (node.data(), node.home().join("before"));
    fs::rename(&data, &before).unwrap();
    let _disk = SmallDisk::mount(&data);
    assert!(
        Command::new("cp")
            .arg("-a")
            .arg(before.join("."))
            .arg(&data)
            .status()
            .unwrap()
            .success()
    );
    node.start();
    await_risk(&cluster, None);
    fs::write(data.join("ballast"), vec![0; 56 << 20]).unwrap();
    await_risk(&cluster, Some("is nearly full"));
    await_status(&cluster, &format!("the disk of node {leader}"));
    assert!(
        cluster
            .node(leader)
            .log()
            .contains("the disk is nearly full")
    );
    cluster.ctl(&["member", "lead", &leader.to_string()]).ok();

    let ballast = data.join("ballast");
    let _ = Command::new("dd")
        .args(["if=/dev/zero", "bs=64k"])
        .arg(format!("of={}", ballast.display()))
        .output();
    let node = cluster.node(leader);
    let ended = until("the node ends", SOON, || node.ended());
    assert!(
        !ended.success()
            && node
                .log()
                .contains("make space, then start this node again"),
        "{}",
        node.log()
    );
    regions.west.set(Health::Closed);
    watch.until(EAST, SOON);

    let node = cluster.node(leader);
    node.start();
    until("the node refuses to start", SOON, || node.ended());
    let log = node.log();
    let (_, last_start) = log.rsplit_once("quorate is starting").unwrap();
    assert!(
        last_start.contains("a node needs 16") && !last_start.contains("node started"),
        "{last_start}"
    );

    fs::remove_file(&ballast).unwrap();
    cluster.node(leader).start();
    until("the node has caught up", SOON, || {
        let listed = cluster.at(leader, &["member", "list"]).json;
        listed["members"]
            .as_array()?
            .iter()
            .all(|member| member["health"] == "ok")
            .then_some(())
    });
    cluster.check_hashes();
}
