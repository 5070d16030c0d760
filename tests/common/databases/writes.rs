//! Clients that write numbered rows to a server all the time, and what it has acknowledged to them.

use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

use super::family::Family;
use super::server::{Origin, Server};
use super::{HERE, Side};

/// Where each client of a server runs, and how it begins its transactions.
const CLIENTS: [(Origin, &str); 2] = [
    (Origin::SameMachine, "BEGIN"),
    (Origin::Network, "START TRANSACTION READ WRITE"),
];
const NUMBERS_OF_A_CLIENT: usize = 1_000_000;
const LOG: &str = "writes";
const FAILURES: &str = "failures";

static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(0);

#[derive(Debug, Clone, Copy)]
pub struct Write {
    pub side: Side,
    pub number: u64,
    pub began: Duration,
    pub acknowledged: Duration,
}

/// The clock of the clients.
pub fn now() -> Duration {
    clock_gettime(ClockId::CLOCK_MONOTONIC).unwrap().into()
}

pub fn start_clients(server: &Server) -> [Family; 2] {
    CLIENTS.map(|(origin, begin)| {
        let first = NEXT_NUMBER.fetch_add(NUMBERS_OF_A_CLIENT, Ordering::Relaxed);
        let mut php = server.client_at(origin, "php");
        php.args([
            "-d",
            "error_reporting=E_ERROR",
            &format!("{HERE}/writer.php"),
        ])
        .args([&server.data_source(), &first.to_string(), begin])
        .args([server.file(LOG), server.file(FAILURES)])
        .stderr(Stdio::null());
        Family(php.spawn().unwrap())
    })
}

/// The error of each write that has failed.
pub fn failures(server: &Server) -> Vec<String> {
    server.read(FAILURES).lines().map(str::to_owned).collect()
}

pub fn acknowledged(side: Side, server: &Server) -> Vec<Write> {
    let parse = |line: &str| {
        let fields: Vec<u64> = line
            .split_whitespace()
            .map(|field| field.parse().expect(line))
            .collect();
        Write {
            side,
            number: fields[0],
            began: Duration::from_nanos(fields[1]),
            acknowledged: Duration::from_nanos(fields[2]),
        }
    };
    let log = server.read(LOG);
    log.split_inclusive('\n')
        .filter(|line| line.ends_with('\n'))
        .map(parse)
        .collect()
}
