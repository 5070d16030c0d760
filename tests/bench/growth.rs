//! Whether costs grow faster than the services: 50, 500 and 5,000 of them, each with two drains and an outage.

use std::time::Duration;

use crate::fleet::{self, Fleet};
use crate::setting;
use crate::table::Table;

/// Seconds between two probes. The largest size then has as many probes a second as the part `mass`.
const INTERVAL: u32 = 10;

pub fn measure(table: &mut Table, _rounds: u32) {
    let most = setting("BENCH_SERVICES").unwrap_or(5_000);
    for count in [most / 100, most / 10, most]
        .into_iter()
        .filter(|count| *count > 0)
    {
        let mut fleet =
            Fleet::start(table, "growth", fleet::services(count, INTERVAL)).beside_haproxy();
        fleet.add_calm("before the outage", fleet.interval * 3);
        fleet.drain("west");
        fleet.drain("east");
        fleet.announce("the outage");
        let outage = fleet.outage(Duration::ZERO, &[]);
        fleet.add_outage("outage 1", &outage);
        fleet.add_peaks(1);
        fleet.add_disk(1);
        fleet.add_events();
    }
}
