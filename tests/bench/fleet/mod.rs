//! Three nodes, BIND and HAProxy with many services, whose region `west` dies again and again.

pub mod chores;
mod costs;
pub mod stores;

use std::net::Ipv4Addr;
use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant};

use quorate::proto::v1::{Consistency, ReadInfo};

use crate::answers::{MAX_WAIT, QUESTION_PAUSE, all_answer, time_updates};
use crate::common::cluster::{Cluster, EAST, Node, WEST, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_channels::{CHAT, FakeChannels};
use crate::endpoints::{Endpoints, Failure};
use crate::haproxy::{HAPROXY, Haproxy, THREE_IN_A_ROW};
use crate::nodes::{self, QUORATE, RISE, Service};
use crate::table::{Table, figure, note};
use crate::{block_on, leaders};
use chores::Chore;
use stores::Watcher;

pub struct Fleet<'a> {
    pub cluster: Cluster,
    pub channels: FakeChannels,
    pub interval: Duration,
    table: &'a mut Table,
    /// The beginning of each row.
    title: String,
    services: Vec<Service>,
    haproxy: Option<Haproxy>,
    stores: Vec<Watcher>,
    first_term: u64,
    endpoints: Endpoints,
    pub bind: DnsServer,
}

/// Times since the region died.
pub struct Outage {
    /// From the first changed record to the last.
    pub records: Range<Duration>,
    haproxy: Option<Duration>,
}

/// Services that are probed every `interval` seconds. Traffic may return to a region at once, so that outages can follow each other.
pub fn services(count: u32, interval: u32) -> Vec<Service> {
    let service = |i| Service {
        interval,
        east: Ipv4Addr::from(0x7f02_0001 + i),
        policy: "steady = '0s'",
        ..Service::new(&format!("s{i}"), Ipv4Addr::from(0x7f01_0001 + i))
    };
    (0..count).map(service).collect()
}

impl<'a> Fleet<'a> {
    pub fn start(table: &'a mut Table, part: &str, services: Vec<Service>) -> Self {
        Self::start_with(table, part, services, Endpoints::spawn())
    }

    pub fn start_with(
        table: &'a mut Table,
        part: &str,
        services: Vec<Service>,
        endpoints: Endpoints,
    ) -> Self {
        let bind = nodes::bind(&services);
        let channels = block_on(FakeChannels::start());
        let mut place = nodes::place(&bind, Duration::ZERO);
        place.provider += &channels.settings("chat", "slack", CHAT);
        let cluster = nodes::start(place);
        let members = cluster.ctl(&["member", "list"]).ok();
        let mut fleet = Self {
            title: format!("{part}, {} services", services.len()),
            interval: Duration::from_secs(services[0].interval.into()),
            first_term: members["term"].as_u64().expect("a term"),
            stores: cluster
                .nodes
                .iter()
                .map(Node::data)
                .map(Watcher::start)
                .collect(),
            endpoints,
            haproxy: None,
            cluster,
            channels,
            table,
            services,
            bind,
        };
        note(&format!("files are in {}", fleet.cluster.dir().display()));
        fleet.announce("service apply");
        let took = nodes::apply_directory(&fleet.cluster, &fleet.services, &fleet.endpoints);
        let applied = Instant::now();
        nodes::wait_until_protected(&fleet.cluster, fleet.services.len());
        for (what, took) in [
            ("service apply of the directory, s", took),
            ("from then until all are protected, s", applied.elapsed()),
        ] {
            fleet.add(what, QUORATE, took.as_secs_f64());
        }
        fleet
    }

    /// Starts HAProxy, and waits until it has checked each server and the nodes have reported their first results.
    pub fn beside_haproxy(mut self) -> Self {
        self.haproxy = Haproxy::start(&self.services, self.endpoints.port, THREE_IN_A_ROW);
        sleep(self.interval);
        self
    }

    pub fn add(&mut self, what: &str, program: &str, figure: f64) {
        self.table
            .add(&format!("{}: {what}", self.title), program, figure);
    }

    pub fn service_count(&self) -> usize {
        self.services.len()
    }

    pub fn leader(&self) -> &Node {
        let leads =
            |node: &&Node| self.cluster.at(node.id, &["member", "list"]).json["leader"] == node.id;
        until("a node leads", MAX_WAIT, || {
            self.cluster.nodes.iter().find(leads)
        })
    }

    /// The log's newest entry.
    fn newest(&self) -> ReadInfo {
        let channel = nodes::channel(self.cluster.nodes[0].grpc, &self.cluster.admin_tls());
        until("a node answers", MAX_WAIT, || {
            block_on(leaders::verdict(
                channel.clone(),
                "s0",
                Consistency::Linearizable,
            ))?
            .read
        })
    }

    /// Says what begins, and which processes a profiler could attach to.
    pub fn announce(&self, what: &str) {
        note(&format!("BEGINS {what}; pids: {:?}", self.programs()));
    }

    fn all_are_in(&self, region: &str) -> Box<dyn FnMut() -> bool> {
        let hosts = self.services.iter().map(|it| it.name.clone()).collect();
        all_answer(
            self.bind.address(),
            hosts,
            region.parse().expect("an address"),
        )
    }

    /// Lets `west` die after `phase`, and waits until all services have left it. The chores begin as the first services switch.
    pub fn outage(&mut self, phase: Duration, chores: &[Chore]) -> Outage {
        assert!(
            self.all_are_in(WEST)(),
            "a record changed before the outage"
        );
        let mut haproxy = self.haproxy.take();
        if let Some(haproxy) = &mut haproxy {
            until("HAProxy's servers are up", MAX_WAIT, || {
                haproxy.down().is_empty().then_some(())
            });
        }
        let leader = (!chores.is_empty()).then(|| self.leader());
        let before = self.newest();
        sleep(phase);

        let (cluster, count, critical) =
            (&self.cluster, self.services.len(), self.interval * 9 / 4);
        self.endpoints.fail(Failure::Answers503);
        let began = Instant::now();
        note("the region died");
        let (outage, durations) = std::thread::scope(|scope| {
            let peer = haproxy.as_mut().map(|haproxy| {
                scope.spawn(move || {
                    while haproxy.down().len() < count {
                        assert!(began.elapsed() < MAX_WAIT, "HAProxy missed the outage");
                        sleep(QUESTION_PAUSE);
                    }
                    began.elapsed()
                })
            });
            let start = |chore: Chore| {
                scope.spawn(move || {
                    sleep(critical);
                    chore.run(cluster, leader?)
                })
            };
            let running: Vec<_> = chores.iter().copied().map(start).collect();
            let outage = Outage {
                records: time_updates(self.bind.address(), began, self.all_are_in(EAST)),
                haproxy: peer.map(|thread| thread.join().expect("no panic")),
            };
            let durations = running
                .into_iter()
                .map(|thread| thread.join().expect("no panic"));
            (outage, durations.collect::<Vec<_>>())
        });
        self.haproxy = haproxy;

        for (chore, took) in chores.iter().zip(durations) {
            match took {
                Some(took) => self.add(
                    "a call during an outage, s",
                    chore.name(),
                    took.as_secs_f64(),
                ),
                None => self.add("FAILED calls during an outage", chore.name(), 1.0),
            }
        }
        let entries = self.newest().applied_index - before.applied_index;
        self.add("log entries in an outage", QUORATE, figure(entries));
        outage
    }

    /// Adds an outage's times. Its ratio to HAProxy gets the line `name`.
    pub fn add_outage(&mut self, name: &str, outage: &Outage) {
        const ROW: &str = "outage to the last record, s";
        let [first, last] = [outage.records.start, outage.records.end].map(|it| it.as_secs_f64());
        self.add("first changed record to the last, s", QUORATE, last - first);
        self.add(ROW, QUORATE, last);
        if let Some(peer) = outage.haproxy {
            self.add(ROW, HAPROXY, peer.as_secs_f64());
            self.add(
                "outage to the last record, as a multiple of HAProxy's",
                name,
                last / peer.as_secs_f64(),
            );
        }
    }

    /// Lets `west` answer again, and waits until the nodes agree that it is up.
    pub fn recover(&self) {
        self.endpoints.recover();
        // Asking for all verdicts is work for the nodes, so it begins only when they can be up.
        sleep(self.interval * RISE + Duration::from_millis(200));
        nodes::wait_until_up(&self.cluster, self.services.len());
    }

    /// Lets a region die until all services have left it, and returns how long that took.
    pub fn brief_outage(&self, is_in_west: bool) -> Duration {
        let (failure, refuge) = if is_in_west {
            (Failure::Answers503, EAST)
        } else {
            (Failure::Reversed, WEST)
        };
        let began = Instant::now();
        self.endpoints.fail(failure);
        let records = time_updates(self.bind.address(), began, self.all_are_in(refuge));
        self.endpoints.recover();
        records.end
    }

    /// Moves all services out of a region, by draining it for a moment.
    pub fn drain(&mut self, region: &str) {
        note("the drain begins");
        let drain = self
            .cluster
            .ctl(&["region", "drain", region, "--reason", "benchmark"]);
        // With this code the drain is in force, and goes on.
        if drain.exit == 14 {
            self.add("FAILED: region drain left services behind", QUORATE, 1.0);
        } else {
            let took = drain.took;
            drain.ok();
            self.add("region drain, s", QUORATE, took.as_secs_f64());
        }
        let mut have_left = self.all_are_in(if region == "west" { EAST } else { WEST });
        until("all records have changed", MAX_WAIT, || {
            have_left().then_some(())
        });
        self.cluster.ctl(&["region", "undrain", region]).ok();
    }
}
