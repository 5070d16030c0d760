//! Ports for the servers that tests start. No two tests get the same one, whether they are threads or processes.
//!
//! A process owns a block of ports while it listens on the block's first one. It gives out each of the others once.
//! `deploy/laravel/tests/Support/Process.php` follows the same rule.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Mutex;

/// All blocks are below the ports that the kernel gives to clients (32768 and up). So no client takes a port before its
/// server binds it, and none connects to itself.
const FIRST_PORT: u16 = 20_000;
const BLOCK_SIZE: u16 = 32;
const BLOCK_COUNT: u16 = 375;

struct Owned {
    guards: Vec<TcpListener>,
    free: Vec<u16>,
}

static OWNED: Mutex<Owned> = Mutex::new(Owned {
    guards: Vec::new(),
    free: Vec::new(),
});

/// A port that is free for TCP and UDP on every address. It belongs to the caller until this process ends.
pub fn free_port() -> u16 {
    let mut owned = OWNED.lock().expect("a block of ports was left");
    loop {
        if let Some(port) = owned.free.pop() {
            return port;
        }
        let (first, guard) = claim_block();
        let used = ports_in_use();
        owned.guards.push(guard);
        owned.free = (first + 1..first + BLOCK_SIZE)
            .filter(|port| !used.contains(port))
            .collect();
    }
}

fn claim_block() -> (u16, TcpListener) {
    // Each process begins elsewhere, so that a block rests after its owner has ended.
    let start = u16::try_from(std::process::id() % u32::from(BLOCK_COUNT)).expect("a block");
    (start..BLOCK_COUNT)
        .chain(0..start)
        .map(|block| FIRST_PORT + block * BLOCK_SIZE)
        .find_map(|first| Some((first, TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?)))
        .expect("a block of ports that no process owns")
}

/// Asks the kernel, because a trial bind is not safe. A child that another thread starts has a copy of each socket until it
/// executes its program. That copy would accept connections in the server's place, and keep the server from binding.
fn ports_in_use() -> BTreeSet<u16> {
    let tables = ["tcp", "tcp6", "udp", "udp6"]
        .map(|table| fs::read_to_string(format!("/proc/net/{table}")).unwrap_or_default())
        .concat();
    let local_port = |line: &str| {
        let (_address, port) = line.split_whitespace().nth(1)?.split_once(':')?;
        u16::from_str_radix(port, 16).ok()
    };
    tables.lines().filter_map(local_port).collect()
}
