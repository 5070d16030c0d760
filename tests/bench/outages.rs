//! From the outage of a region to the changed answer. All programs probe every 2 s, need three failures, and see the same outage.
//!
//! The answer of Quorate is that of a BIND. gdnsd is a nameserver itself. HAProxy has no DNS: it answers that no server is left.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::Duration;

use crate::answers::{Watched, all_answer, time_changes};
use crate::common::cluster::EAST;
use crate::each_round;
use crate::endpoints::{self, Endpoints, Failure};
use crate::nodes::{self, QUORATE, Service};
use crate::peers::{Load, Peer};
use crate::table::Table;

pub const INTERVAL: u32 = 2;
/// Long enough for every peer to have seen each endpoint up.
pub const WARM_UP: Duration = Duration::from_secs(4);

struct Outage {
    row: &'static str,
    failure: Failure,
    services: u8,
    kills_leader: bool,
}

const OUTAGE: Outage = Outage {
    row: "a region answers 503: outage to changed answer (probes every 2 s, fall = 3), s",
    failure: Failure::Answers503,
    services: 1,
    kills_leader: false,
};

const OUTAGES: [Outage; 4] = [
    OUTAGE,
    Outage {
        row: "the same, and Quorate's leader dies with the region, s",
        kills_leader: true,
        ..OUTAGE
    },
    Outage {
        row: "the region hangs instead (timeout = 1 s), s",
        failure: Failure::Hangs,
        ..OUTAGE
    },
    Outage {
        row: "100 services leave at once: outage to the last answer, s",
        services: 100,
        ..OUTAGE
    },
];

/// The two policies of Quorate: a name in the table, the first word of its services, and what the policy adds.
const POLICIES: [(&str, &str, &str); 2] = [
    (QUORATE, "usual", ""),
    ("Quorate with confirm = 1s", "quick", "confirm = '1s'"),
];

impl Outage {
    fn hosts(&self) -> Vec<Ipv4Addr> {
        (1..=self.services)
            .map(|host| Ipv4Addr::new(127, 0, 1, host))
            .collect()
    }

    fn services(&self, word: &str, policy: &'static str) -> Vec<Service> {
        let service = |host: Ipv4Addr| Service::new(&format!("{word}{}", host.to_bits()), host);
        self.hosts()
            .into_iter()
            .map(|host| Service {
                policy,
                ..service(host)
            })
            .collect()
    }
}

pub fn measure(table: &mut Table, rounds: u32) {
    for round in each_round("outages", rounds) {
        for outage in &OUTAGES {
            measure_outage(table, outage, phase(round, rounds));
        }
    }
}

/// How much later a round's outage begins. The outages of all rounds divide the time between two probes evenly.
pub fn phase(round: u32, rounds: u32) -> Duration {
    Duration::from_secs(INTERVAL.into()) * (2 * round + 1) / (2 * rounds)
}

fn measure_outage(table: &mut Table, outage: &Outage, phase: Duration) {
    let services: Vec<_> = POLICIES
        .iter()
        .flat_map(|(_, word, policy)| outage.services(word, policy))
        .collect();
    let (endpoints, server) = (Endpoints::spawn(), nodes::bind(&services));
    let mut cluster = nodes::start(nodes::place(&server, Duration::ZERO));
    nodes::apply(&cluster, &services, &endpoints);
    let leader = cluster.leader();
    let (hosts, load) = (
        outage.hosts(),
        Load {
            endpoints: outage.services.into(),
            interval: INTERVAL,
        },
    );
    let gdnsd = Peer::gdnsd(&hosts, endpoints.port, load.interval);
    let haproxies = [Peer::haproxy, Peer::quick_haproxy]
        .map(|start| start(&hosts, endpoints.port, load.interval));
    sleep(WARM_UP + phase);

    let mut watched: Vec<Watched<'_>> = vec![];
    for (program, word, policy) in POLICIES {
        let names = outage
            .services(word, policy)
            .into_iter()
            .map(|service| service.name)
            .collect();
        watched.push((
            program,
            all_answer(server.address(), names, EAST.parse().expect("an address")),
        ));
    }
    if let Some(gdnsd) = &gdnsd {
        let names = (0..load.endpoints).map(|i| format!("s{i}")).collect();
        watched.push((
            gdnsd.name,
            all_answer(gdnsd.address, names, endpoints::HEALTHY),
        ));
    }
    for haproxy in haproxies.iter().flatten() {
        watched.push((haproxy.name, Box::new(|| haproxy.has_no_server())));
    }
    let times = time_changes(watched, || {
        endpoints.fail(outage.failure);
        if outage.kills_leader {
            cluster.node(leader).kill();
        }
    });
    for (program, time) in times {
        table.add(outage.row, program, time.as_secs_f64());
    }
}
