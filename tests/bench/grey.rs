//! A region fails 30 % of its requests. Chance decides these times, and they are long, so many services run side by side.
//!
//! Each row compares equal rules. HAProxy counts only failures in a row, so a lower `fall` is how its checks are tuned for this.
//! Its `observe` judges users' requests instead, which the other programs never see.

use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::answers::{Watched, all_answer};
use crate::common::cluster::EAST;
use crate::endpoints::{Endpoints, Failure, HEALTHY};
use crate::haproxy::{HAPROXY, Haproxy, THREE_IN_A_ROW};
use crate::nodes::{self, QUORATE, Service};
use crate::outages::INTERVAL;
use crate::peers::Peer;
use crate::table::Table;

const SERVICES_A_ROUND: u32 = 20;
const LIMIT: Duration = Duration::from_secs(180);
/// A standby is clean after one window.
const WINDOW: Duration = Duration::from_secs(20 * INTERVAL as u64);
/// Shorter than gdnsd's answer stays changed.
const PAUSE: Duration = Duration::from_millis(250);

/// One rule, in the words of each program that has it.
struct Rule {
    name: &'static str,
    fall: &'static str,
    gdnsd: &'static str,
    haproxy: Option<&'static str>,
}

const RULES: [Rule; 4] = [
    Rule {
        name: "three in a row",
        fall: "3",
        gdnsd: "up_thresh => 3, ok_thresh => 1, down_thresh => 3",
        haproxy: Some(THREE_IN_A_ROW),
    },
    Rule {
        name: "two in a row",
        fall: "2",
        gdnsd: "up_thresh => 3, ok_thresh => 1, down_thresh => 2",
        haproxy: Some("fall 2 rise 3"),
    },
    Rule {
        name: "3 of 5",
        fall: "'3 of 5'",
        gdnsd: "up_thresh => 5, ok_thresh => 3, down_thresh => 3",
        haproxy: None,
    },
    Rule {
        name: "5 of 20",
        fall: "'5 of 20'",
        // Its nearest: five failures count unless ten passes in a row come between them.
        gdnsd: "up_thresh => 20, ok_thresh => 10, down_thresh => 5",
        haproxy: None,
    },
];

pub fn measure(table: &mut Table, rounds: u32) {
    let hosts: Vec<_> = (0..rounds * SERVICES_A_ROUND)
        .map(|i| Ipv4Addr::from(0x7f01_0001 + i))
        .collect();
    let mut services = vec![];
    for rule in &RULES {
        for host in &hosts {
            let name = format!("s{}", services.len());
            services.push(Service {
                fall: rule.fall,
                ..Service::new(&name, *host)
            });
        }
    }
    let (endpoints, bind) = (Endpoints::spawn(), nodes::bind(&services));
    let cluster = nodes::start(nodes::place(&bind, Duration::ZERO));
    nodes::apply(&cluster, &services, &endpoints);

    let east = EAST.parse().expect("an address");
    let mut gdnsds = vec![];
    let mut watched: Vec<(&str, Watched<'_>)> = vec![];
    for (rule, services) in RULES.iter().zip(services.chunks(hosts.len())) {
        let gdnsd = Peer::tuned_gdnsd(&hosts, endpoints.port, INTERVAL, rule.gdnsd);
        let haproxy = rule
            .haproxy
            .and_then(|it| Haproxy::start(services, endpoints.port, it));
        let haproxy = haproxy.map(|it| Rc::new(RefCell::new(it)));
        let mut watch = |program, has_changed| watched.push((rule.name, (program, has_changed)));
        for (i, service) in services.iter().enumerate() {
            let name = service.name.clone();
            watch(
                QUORATE,
                all_answer(bind.address(), vec![name.clone()], east),
            );
            if let Some(gdnsd) = &gdnsd {
                watch(
                    gdnsd.name,
                    all_answer(gdnsd.address, vec![format!("s{i}")], HEALTHY),
                );
            }
            if let Some(haproxy) = haproxy.clone() {
                watch(
                    HAPROXY,
                    Box::new(move || haproxy.borrow_mut().down().contains(&name)),
                );
            }
        }
        gdnsds.push(gdnsd);
    }
    sleep(WINDOW);
    for (_, (program, has_changed)) in &mut watched {
        assert!(!has_changed(), "the answer of {program} changed too soon");
    }

    let began = Instant::now();
    endpoints.fail(Failure::Grey);
    while !watched.is_empty() {
        watched.retain_mut(|(rule, (program, has_changed))| {
            let has_ended = has_changed() || began.elapsed() >= LIMIT;
            if has_ended {
                let row = format!(
                    "30 % of requests fail, {rule}: to the changed answer (180: none by then), s"
                );
                table.add(&row, program, began.elapsed().min(LIMIT).as_secs_f64());
            }
            !has_ended
        });
        sleep(PAUSE);
    }
}
