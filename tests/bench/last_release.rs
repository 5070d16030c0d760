//! A failover beside that of the last release. Two clusters with the same services see the same outage.
//!
//! Both are unoptimised, because tests build a release so.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::Duration;

use crate::answers::{Watched, all_answer, time_changes};
use crate::common::cluster::{Cluster, EAST};
use crate::common::dns_server::DnsServer;
use crate::each_round;
use crate::endpoints::{Endpoints, Failure};
use crate::nodes::{self, Service};
use crate::outages::{WARM_UP, phase};
use crate::table::Table;

pub fn measure(table: &mut Table, rounds: u32) {
    for round in each_round("last_release", rounds) {
        for (row, kills_leader) in [
            ("twelve services: outage to the last answer", false),
            ("the same, and the leader dies too", true),
        ] {
            let [today, last] = time_outage(phase(round, rounds), kills_leader);
            for (release, time) in [&today, &last] {
                table.add(&format!("{row}, s"), release, time.as_secs_f64());
            }
            let ratio = today.1.div_duration_f64(last.1);
            table.add(&format!("{row}, as a multiple"), &today.0, ratio);
        }
    }
}

fn time_outage(phase: Duration, kills_leader: bool) -> [(String, Duration); 2] {
    let service = |host| Service::new(&format!("s{host}"), Ipv4Addr::new(127, 0, 1, host));
    let services: Vec<_> = (1..=12).map(service).collect();
    let endpoints = Endpoints::spawn();
    let mut contestants = nodes::releases().map(|(release, program)| {
        let server = nodes::bind(&services);
        let mut cluster = Cluster::prepare(vec![nodes::place(&server, Duration::ZERO); 3]);
        nodes::install(&mut cluster, program);
        cluster.form();
        cluster.leader();
        nodes::apply(&cluster, &services, &endpoints);
        (release, server, cluster)
    });
    sleep(WARM_UP + phase);

    let names: Vec<_> = services.iter().map(|each| each.name.clone()).collect();
    let east = EAST.parse().expect("an address");
    let watch = |(release, server, _): &(&'static str, DnsServer, _)| -> Watched<'static> {
        (*release, all_answer(server.address(), names.clone(), east))
    };
    let watched = contestants.iter().map(watch).collect();
    let leaders = contestants.each_ref().map(|(.., cluster)| cluster.leader());
    let times = time_changes(watched, || {
        endpoints.fail(Failure::Answers503);
        for ((.., cluster), leader) in contestants.iter_mut().zip(leaders) {
            if kills_leader {
                cluster.node(leader).kill();
            }
        }
    });
    [0, 1].map(|place| (times[place].0.to_owned(), times[place].1))
}
