//! What a calm node of ten services writes to its disk, and exchanges with its peers, scaled to a day.
//!
//! Each node has a network namespace, whose firewall counts the packets, and a loop device with ext4, whose counters include the journal.
//! The last release is measured in the same way. Both are unoptimised, which changes no byte.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::block_on;
use crate::common::cluster::{Cluster, EAST, Node, Place, WEST, ZONE, rfc2136};
use crate::common::dns_server::DnsServer;
use crate::common::netns::Net;
use crate::nodes;
use crate::table::Table;
use quorate::demo::region::Region;
use quorate::rules::WINDOWS;

const WINDOW: Duration = Duration::from_mins(1);
/// Five probes, two seconds apart.
const DEFAULT_WINDOW: Duration = Duration::from_secs(10);
const DAY: Duration = Duration::from_hours(24);
/// What is counted, and its unit.
const ROWS: [(&str, &str); 3] = [
    ("idle: written at the device", "GB a day"),
    ("idle: flushes of the device", "thousands a day"),
    ("idle: to and from the peers", "GB a day"),
];
const ROLES: [&str; 3] = ["leader", "follower", "follower"];

pub fn measure(table: &mut Table, _rounds: u32) {
    let [today, last] = nodes::releases().map(|(release, program)| (release, count_day(program)));
    for (node, role) in ROLES.into_iter().enumerate() {
        for (row, (what, unit)) in ROWS.into_iter().enumerate() {
            for (release, day) in [&today, &last] {
                let program = format!("{release}, {role}");
                table.add(&format!("{what}, {unit}"), &program, day[node][row]);
            }
            let ratio = today.1[node][row] / last.1[node][row];
            table.add(
                &format!("{what}, as a share of the last release's"),
                role,
                ratio,
            );
        }
    }
}

/// The figures of [`ROWS`] for each node, the leader first.
fn count_day(program: &'static str) -> Vec<[f64; 3]> {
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
    let mut cluster = Cluster::prepare((1..=3).map(place).collect());
    nodes::install(&mut cluster, program);
    let disks: Vec<_> = cluster.nodes.iter().map(Disk::for_data_of).collect();
    cluster.form();
    cluster.leader();
    for name in &names {
        let file = cluster.file(&format!("{name}.toml"), &service_file(name, &regions));
        cluster
            .ctl(&["service", "apply", "--yes", file.to_str().expect("UTF-8")])
            .ok();
    }
    nodes::wait_until_protected(&cluster, names.len());
    // A new probe is news until it has filled its windows of "3 of 5", and a day has few such reports.
    sleep(DEFAULT_WINDOW * (WINDOWS + 1));
    let leader = cluster.leader();
    for node in &cluster.nodes {
        count_packets(node, &net.gateway().to_string());
    }

    let figures = || {
        let of_node = |(node, disk): (&Node, &Disk)| {
            let (bytes, flushes) = disk.bytes_and_flushes();
            [bytes / 1e9, flushes / 1e3, exchanged(node) / 1e9]
        };
        let nodes = cluster.nodes.iter().zip(&disks);
        nodes.map(of_node).collect::<Vec<_>>()
    };
    let (before, began) = (figures(), Instant::now());
    sleep(WINDOW);
    let scale = DAY.div_duration_f64(began.elapsed());
    let per_day = |(before, after): ([f64; 3], [f64; 3])| {
        [0, 1, 2].map(|row| (after[row] - before[row]) * scale)
    };
    let mut days: Vec<_> = before.into_iter().zip(figures()).map(per_day).collect();
    let place = cluster.nodes.iter().position(|node| node.id == leader);
    days.swap(0, place.expect("the leader"));
    days
}

/// A device of its own under a node's data, until it is dropped.
struct Disk(PathBuf);

impl Disk {
    fn for_data_of(node: &Node) -> Self {
        let (data, image) = (node.data(), node.home().join("disk"));
        let file = fs::File::create(&image).expect("an image");
        file.set_len(4 << 30).expect("a sparse image");
        // A lazy file system would go on to write its tables during the measurement.
        let options = "lazy_itable_init=0,lazy_journal_init=0";
        run(Command::new("mkfs.ext4")
            .args(["-q", "-E", options, "-d"])
            .args([&data, &image]));
        run(Command::new("mount").arg("-oloop").args([&image, &data]));
        fs::remove_dir(data.join("lost+found")).expect("a new file system");
        Self(data)
    }

    /// The fields are those of the kernel's Documentation/block/stat.rst.
    fn bytes_and_flushes(&self) -> (f64, f64) {
        let device = run(Command::new("findmnt").arg("-noMAJ:MIN").arg(&self.0));
        let counters = Path::new("/sys/dev/block").join(device.trim()).join("stat");
        let counters = fs::read_to_string(counters).expect("the device's counters");
        let fields: Vec<f64> = counters.split_whitespace().flat_map(str::parse).collect();
        (fields[6] * 512.0, fields[15])
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().expect("the program to start");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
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
    run(Command::new("ip").args(["netns", "exec", space, "nft", script]))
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
    let counter = nft(node, "list counter ip tally peers");
    let mut words = counter
        .split_whitespace()
        .skip_while(|word| *word != "bytes");
    let bytes = words.nth(1).and_then(|number| number.parse().ok());
    bytes.expect("a count of bytes")
}
