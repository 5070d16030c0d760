//! What 300 outages of a whole region leave behind with 1,000 services: memory, disk, and the time that a restart takes.
//!
//! The two regions die in turns, so each outage switches every service. One probe decides, which only shortens the waits.
//! The outages follow each other so closely that the nodes join them into few incidents.

use std::thread::sleep;

use crate::fleet::{self, Fleet};
use crate::nodes::{QUORATE, Service};
use crate::outages::INTERVAL;
use crate::process::LONG_WINDOW;
use crate::setting;
use crate::table::{Table, figure};

pub fn measure(table: &mut Table, _rounds: u32) {
    let services = fleet::services(setting("BENCH_SERVICES").unwrap_or(1_000), INTERVAL);
    let hasty = |service| Service {
        fall: "1",
        policy: "steady = '0s'\nrise = 1",
        ..service
    };
    let outages = setting("BENCH_OUTAGES").unwrap_or(300);
    let mut fleet = Fleet::start(table, "wear", services.into_iter().map(hasty).collect());
    fleet.add_memory("before the outages");
    fleet.announce("the outages");
    for number in 1..=outages {
        let snapshots = fleet.snapshots();
        let took = fleet.brief_outage(number % 2 == 1);
        let company = if fleet.snapshots() > snapshots {
            "Quorate, with a snapshot"
        } else {
            QUORATE
        };
        fleet.add(
            "outage to the last record with fall = 1, s",
            company,
            took.as_secs_f64(),
        );
        sleep(fleet.interval);
        // After a tenth, each service has almost all the switches that are kept.
        if [outages / 10, outages / 2, outages].contains(&number) {
            fleet.add_memory_at_rest(&format!("after outage {number}"));
            fleet.add_disk(number);
        }
    }
    fleet.add_calm("after the outages", LONG_WINDOW);
    fleet.add_peaks(outages);
    fleet.add_events();
    let list = fleet
        .cluster
        .ctl(&["history", "incidents", "--limit", "1000"])
        .ok();
    let incidents = list["incidents"].as_array().expect("incidents").len();
    fleet.add("incidents listed", QUORATE, figure(incidents));
    fleet.add_restarts();
}
