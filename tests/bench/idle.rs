//! What a calm node of ten services writes to its disk, and exchanges with its peers, scaled to a day.
//!
//! Each node has a network namespace, whose firewall counts the packets. `/proc/PID/io` counts the bytes that reach the device, but not the
//! journal of the file system. To compare two releases, run the part with the `QUORATE_PROGRAMS` of each.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::block_on;
use crate::common::cluster::{Cluster, EAST, Node, Place, WEST, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::common::netns::Net;
use crate::table::Table;
use quorate::demo::region::Region;

const WINDOW: Duration = Duration::from_mins(1);
const DAY: Duration = Duration::from_hours(24);

pub fn measure(table: &mut Table, _rounds: u32) {
    let net = Net::build(3).expect("namespaces");
    let names: Vec<_> = (0..10).map(|i| format!("s{i}")).collect();
    let hosts: Vec<_> = names.iter().map(String::as_str).collect();
    let bind = DnsServer::bind_on(net.gateway(), ZONE, &hosts).expect("BIND");
    let regions = ["west", "east"]
        .map(|name| block_on(Region::start(name, net.gateway())).expect("a region"));
    let place = |site| Place {
        ip: net.site(site),
        netns: Some(net.space(site)),
        has_https: true,
        timing: "",
        ..Place::local(rfc2136(bind.address(), bind.address()))
    };
    let cluster = Cluster::start((1..=3).map(place).collect());
    for name in &names {
        let file = cluster.file(&format!("{name}.toml"), &service_file(name, &regions));
        cluster
            .ctl(&["service", "apply", "--yes", file.to_str().expect("UTF-8")])
            .ok();
    }
    crate::nodes::wait_until_protected(&cluster, names.len());
    let leader = cluster.leader();
    for node in &cluster.nodes {
        count_packets(node, &net.gateway().to_string());
    }

    let figures = || {
        cluster
            .nodes
            .iter()
            .map(|node| [written(node), exchanged(node)])
            .collect::<Vec<_>>()
    };
    let (before, began) = (figures(), Instant::now());
    sleep(WINDOW);
    let scale = DAY.div_duration_f64(began.elapsed()) / 1e9;
    for ((node, before), after) in cluster.nodes.iter().zip(before).zip(figures()) {
        let role = if node.id == leader {
            "Quorate, leader"
        } else {
            "Quorate, follower"
        };
        table.add(
            "idle: written by the process, GB a day",
            role,
            (after[0] - before[0]) * scale,
        );
        table.add(
            "idle: to and from the peers, GB a day",
            role,
            (after[1] - before[1]) * scale,
        );
    }
}

fn service_file(name: &str, regions: &[Region; 2]) -> String {
    let region = |(region, value): (&Region, &str)| {
        format!(
            "[[region]]\nname = '{}'\nvalues = {{ A = ['{value}'] }}\nprobe = {{ http = 'http://{}/health' }}\n",
            region.name(),
            region.address()
        )
    };
    let regions: Vec<_> = regions.iter().zip([WEST, EAST]).map(region).collect();
    format!(
        "name = '{name}'\n[[record]]\nprovider = 'main'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 60\n{}",
        regions.concat()
    )
}

fn nft(node: &Node, script: &str) -> String {
    let space = node.place.netns.as_deref().expect("a namespace");
    let output = Command::new("ip")
        .args(["netns", "exec", space, "nft", script])
        .output()
        .expect("nft");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// All but the regions and BIND are peers.
fn count_packets(node: &Node, gateway: &str) {
    nft(node, "add table ip tally; add counter ip tally peers");
    for (hook, end) in [("input", "saddr"), ("output", "daddr")] {
        nft(
            node,
            &format!("add chain ip tally {hook} {{ type filter hook {hook} priority 0; }}"),
        );
        nft(
            node,
            &format!("add rule ip tally {hook} ip {end} != {gateway} counter name peers"),
        );
    }
}

fn exchanged(node: &Node) -> f64 {
    number_after(&nft(node, "list counter ip tally peers"), "bytes")
}

fn written(node: &Node) -> f64 {
    let io = fs::read_to_string(format!("/proc/{}/io", node.pid().expect("it runs")));
    number_after(&io.expect("its counters"), "write_bytes:")
}

fn number_after(text: &str, word: &str) -> f64 {
    let mut from_word = text.split_whitespace().skip_while(|found| *found != word);
    from_word
        .nth(1)
        .and_then(|number| number.parse().ok())
        .expect(word)
}
