//! Torture: a cluster under faults, judged by checkers that do not trust it.
//!
//! Each `quorated` is a real process with a network namespace and a disk of its own. Nodes are killed, paused, partitioned and
//! replaced, lose power, run out of disk, and have their clocks stepped. Providers and regions fail, too, while clients read,
//! switch and ask for leases. The history has Jepsen's form. The Clojure checkers of `jepsen/` judge all of it, and stateright the register.
//!
//! `tests/torture/long --seconds N --seed N` runs it; `TORTURE_SECONDS` and `TORTURE_SEED` do the same for `cargo test`. A seed
//! repeats the faults and their order, but not the exact milliseconds.

mod clients;
mod ctl;
mod disk;
mod edn;
mod fleet;
mod history;
mod incidents;
mod leases;
mod linear;
mod members;
mod nameserver;
mod nemesis;
mod outages;
mod ovh;
mod partition;
mod peers;
mod reports;
mod run;
mod sabotage;
mod services;
mod summary;
mod witness;
mod world;

use std::time::{Duration, Instant};

/// How long any step may take on a busy machine.
pub const LONG: Duration = Duration::from_secs(90);

/// Waits until `look` finds something; panics after `within`.
#[track_caller]
pub fn until<T>(what: &str, within: Duration, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + within;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(
            Instant::now() < deadline,
            "timed out after {within:?}; expected: {what}"
        );
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Lets one cluster run at a time: the load of another would be a fault that no history has.
pub fn exclusive() -> std::fs::File {
    crate::common::locks::lock("torture")
}
