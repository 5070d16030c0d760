//! The size of the log in a steady state: a short entry per report, for any number of endpoints.

use std::time::{Duration, Instant};

use openraft::entry::RaftEntry;
use prost::Message;

use crate::store::format::{self, NO_HASH};
use crate::types::{Entry, LoggedCommand, log_id};
use crate::wire;
use quorate_probe::ReportTracker;
use quorate_rules::{
    Action, Check, Command, Endpoint, EndpointId, LogTime, Observation, Probe, Target, TcpCheck,
};

const ENDPOINTS: u32 = 1_000;
/// The longest record, in bytes, for a report of one site.
const LIMIT: usize = 200;

#[test]
fn a_report_about_1000_unchanged_endpoints_takes_few_bytes() {
    let mut tracker = ReportTracker::new(3);
    let check = Check::Tcp(TcpCheck {
        target: Target {
            host: "192.0.2.1".into(),
            port: 80,
        },
        send: None,
        expect: None,
    });
    let probe = Probe {
        interval: Duration::from_secs(2),
        timeout: Duration::from_secs(1),
        check: check.into(),
        max_latency: None,
        family: None,
        address: None,
    };
    let mut now = Instant::now();
    for id in 0..ENDPOINTS {
        let (service, region) = ("app".parse().unwrap(), "eu".parse().unwrap());
        tracker.track(&Endpoint {
            other_regions: vec![],
            foreign_addresses: vec![],
            id: EndpointId(id),
            service,
            region,
            probe: probe.clone(),
            confirm_interval: probe.interval,
            report_threshold: 3,
            fall: 3,
            rise: 2,
            tolerance: None,
            deploy: None,
        });
    }
    let mut last = 0;
    for _ in 0..5 {
        now += Duration::from_secs(2);
        for id in 0..ENDPOINTS {
            tracker.observe(EndpointId(id), Observation::pass(), now, now);
        }
        let report = tracker.next_report(now, false);
        tracker.on_accepted(report.seq);
        let index = 3_000_000_000 + report.seq;
        let year = 365 * 24 * 3_600_000;
        let command = Command {
            at: LogTime(3 * year),
            wall: 60 * year,
            action: Action::Reports(vec![report]),
        };
        let entry = Entry::new_normal(log_id(40_000, index), LoggedCommand::from(command));
        last = format::write_record(
            index,
            &NO_HASH,
            &wire::entry_to_proto(&entry).encode_to_vec(),
        )
        .len();
    }
    println!("{last} bytes");
    assert!(last <= LIMIT, "the record has {last} bytes");
}
