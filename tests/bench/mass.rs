//! 1,000 services leave a dead nginx ten times, beside HAProxy: how long they take, what people get, and what the nodes need.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::answers::MAX_WAIT;
use crate::common::cluster::until;
use crate::common::fake_channels::CHAT;
use crate::endpoints::Endpoints;
use crate::fleet::chores::Chore::{self, Backup, Export, Preview, Scrape, Status};
use crate::fleet::{self, Fleet};
use crate::nodes::QUORATE;
use crate::outages::{INTERVAL, phase};
use crate::page::first_screen;
use crate::process::LONG_WINDOW;
use crate::setting;
use crate::table::{Table, figure};

/// How long posts still count after the resolution.
const LATE_POSTS: Duration = Duration::from_secs(5);
/// A region with more outages in [`COUNTED_CHECKS`] is degraded, and a drain moves no traffic to it.
const HARMLESS_OUTAGES: usize = 4;
const COUNTED_CHECKS: u32 = 100;

/// What else the leader does during each outage.
const OUTAGES: [(&str, &[Chore]); 10] = [
    ("", &[]),
    ("", &[]),
    ("", &[]),
    (", with a scrape", &[Scrape]),
    (", with backup and export", &[Backup, Export]),
    (", with status", &[Status]),
    (", with a drain's preview", &[Preview]),
    (
        ", with all five calls",
        &[Scrape, Backup, Export, Status, Preview],
    ),
    ("", &[]),
    ("", &[]),
];

pub fn measure(table: &mut Table, _rounds: u32) {
    let services = fleet::services(setting("BENCH_SERVICES").unwrap_or(1_000), INTERVAL);
    let outages = setting("BENCH_OUTAGES").unwrap_or(10);
    let mut fleet = Fleet::start_with(table, "mass", services, Endpoints::nginx()).beside_haproxy();
    fleet.add_calm("before the outages", LONG_WINDOW);

    let earlier_posts = fleet.channels.texts(CHAT).len();
    let mut recoveries: Vec<Instant> = vec![];
    for (number, (company, chores)) in (1..=outages).zip(OUTAGES.iter().cycle()) {
        if let Some(recovery) = recoveries.iter().nth_back(HARMLESS_OUTAGES - 1) {
            // An outage and its recovery take six more checks before the drain.
            sleep((fleet.interval * (COUNTED_CHECKS - 6)).saturating_sub(recovery.elapsed()));
        }
        let mut name = format!("outage {number}{company}");
        fleet.announce(&name);
        let snapshots = fleet.snapshots();
        let outage = fleet.outage(phase(number - 1, outages), chores);
        if fleet.snapshots() > snapshots {
            name += ", with a snapshot";
        }
        fleet.add_outage(&name, &outage);
        if number == 1 {
            recover_with_audience(&mut fleet, earlier_posts);
        } else {
            fleet.recover();
        }
        recoveries.push(Instant::now());
        fleet.drain("east");
        if number == 3 || number == outages {
            fleet.add_peaks(number);
        }
    }
    fleet.add_calm("after the outages", LONG_WINDOW);
    let posts = fleet.channels.texts(CHAT).len() - earlier_posts;
    fleet.add("posts to a chat in all outages", QUORATE, figure(posts));
    fleet.add_disk(outages);
    fleet.add_events();
}

/// Ends an outage, and adds what people got of it.
fn recover_with_audience(fleet: &mut Fleet, earlier_posts: usize) {
    until("the chat hears of the outage", MAX_WAIT, || {
        (fleet.channels.texts(CHAT).len() > earlier_posts).then_some(())
    });
    let bytes = first_screen(fleet.leader());
    fleet.add(
        "the page's first screen in an outage, kB",
        QUORATE,
        figure(bytes) / 1e3,
    );

    fleet.recover();
    until("the chat hears that the outage is over", MAX_WAIT, || {
        fleet.channels.find(CHAT, "Region west is up again")
    });
    sleep(LATE_POSTS);
    let posts = fleet.channels.texts(CHAT).len() - earlier_posts;
    fleet.add(
        "posts to a chat, from the first outage to its resolution",
        QUORATE,
        figure(posts),
    );
}
