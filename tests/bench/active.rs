//! One of three active regions dies, and returns. An ordinary failover and gdnsd's multifo see the same outage.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::thread::sleep;
use std::time::Duration;

use crate::answers::{Watched, all_answer, look_up, time_changes};
use crate::common::cluster::{EAST, SOON, WEST, until};
use crate::each_round;
use crate::endpoints::{ALSO_HEALTHY, Endpoints, Failure, HEALTHY};
use crate::nodes::{self, NORTH, Service};
use crate::outages::{INTERVAL, WARM_UP, phase};
use crate::peers::Peer;
use crate::table::Table;

const LEAVES: &str = "one of three regions answers 503: outage to the answer without it, s";
const RETURNS: &str = "it recovers: to the answer with it (Quorate has steady = 3 s), s";
const ALL_ACTIVE: &str = "Quorate with active = all";
const POLICY: &str = "active = 'all'\nsteady = '3s'";
/// As in [`POLICY`].
const STEADY: Duration = Duration::from_secs(3);
const FAILING: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// A name with the addresses of three regions.
#[derive(Clone, Copy)]
struct RoundRobin {
    program: &'static str,
    server: SocketAddr,
    host: &'static str,
    failing: Ipv4Addr,
    healthy: [Ipv4Addr; 2],
}

impl RoundRobin {
    /// Whether the answer has the region that fails. It must always have the other two.
    fn has_failing(self) -> bool {
        let mut answer = look_up(self.server, self.host);
        let has_failing = answer.remove(&self.failing);
        assert_eq!(answer, BTreeSet::from(self.healthy), "{}", self.program);
        has_failing
    }

    fn watch_departure(self) -> Watched<'static> {
        (self.program, Box::new(move || !self.has_failing()))
    }

    fn watch_return(self) -> Watched<'static> {
        (self.program, Box::new(move || self.has_failing()))
    }
}

pub fn measure(table: &mut Table, rounds: u32) {
    for round in each_round("active", rounds) {
        measure_round(table, phase(round, rounds));
    }
}

fn measure_round(table: &mut Table, phase: Duration) {
    let services = [("all", POLICY), ("one", "")].map(|(name, policy)| Service {
        regions: 3,
        policy,
        ..Service::new(name, FAILING)
    });
    let endpoints = Endpoints::spawn();
    let bind = nodes::bind(&services);
    let cluster = nodes::start(nodes::place(&bind, Duration::ZERO));
    nodes::apply(&cluster, &services, &endpoints);
    until("all three regions are active", SOON, || {
        (look_up(bind.address(), "all").len() == 3).then_some(())
    });
    let gdnsd = Peer::multifo_gdnsd(&[FAILING], endpoints.port, INTERVAL);
    sleep(WARM_UP + phase);

    let [west, east, north] = [WEST, EAST, NORTH].map(|value| value.parse().expect("an address"));
    let mut names = vec![RoundRobin {
        program: ALL_ACTIVE,
        server: bind.address(),
        host: "all",
        failing: west,
        healthy: [east, north],
    }];
    names.extend(gdnsd.iter().map(|gdnsd| RoundRobin {
        program: gdnsd.name,
        server: gdnsd.address,
        host: "s0",
        failing: FAILING,
        healthy: [HEALTHY, ALSO_HEALTHY],
    }));

    let failover = all_answer(bind.address(), vec!["one".to_owned()], east);
    let mut watched = vec![("Quorate, an ordinary failover", failover)];
    watched.extend(names.iter().map(|name| name.watch_departure()));
    for (program, time) in time_changes(watched, || endpoints.fail(Failure::Answers503)) {
        table.add(LEAVES, program, time.as_secs_f64());
    }

    let watched = names.iter().map(|name| name.watch_return()).collect();
    for (program, time) in time_changes(watched, || endpoints.recover()) {
        assert!(
            program != ALL_ACTIVE || time >= STEADY,
            "the region returned after only {time:?}"
        );
        table.add(RETURNS, program, time.as_secs_f64());
    }
}
