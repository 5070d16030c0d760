//! Clients: some read and switch the register, others record what the cluster says about itself.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::Value;

use crate::torture::ctl::Answer;
use crate::torture::edn::{Edn, key, map, vector};
use crate::torture::history::{History, Type};
use crate::torture::services::{self, REG, Service, WIDE};
use crate::torture::world::World;

/// A client of the history. After an unknown outcome it goes on as another process.
pub struct Client {
    history: Arc<History>,
    process: u64,
}

impl Client {
    pub fn new(history: &Arc<History>) -> Self {
        Self {
            history: Arc::clone(history),
            process: history.new_client(),
        }
    }

    /// Performs an operation and records its beginning and its outcome. `value` makes the value of an `:ok` from the answer.
    pub fn perform(
        &mut self,
        f: &'static str,
        request: Edn,
        call: impl FnOnce() -> Answer,
        value: impl FnOnce(&Value) -> Option<Edn>,
    ) -> Answer {
        self.history
            .client(self.process, Type::Invoke, f, request.clone());
        let answer = call();
        let value = if answer.exit == 0 {
            value(&answer.json)
        } else {
            None
        };
        let kind = match (&value, answer.outcome()) {
            (None, Type::Ok) => Type::Info,
            (_, kind) => kind,
        };
        self.history
            .client(self.process, kind, f, value.unwrap_or(request));
        if kind == Type::Info {
            self.process = self.history.new_client();
        }
        answer
    }

    /// A linearizable read of the register, at this node.
    pub fn read(&mut self, world: &World, node: u64) -> Option<(u64, String)> {
        let request = map([("service", REG.name.into()), ("node", node.into())]);
        let mut seen = None;
        self.perform(
            "read",
            request,
            || {
                world
                    .fleet
                    .at(node, &["--timeout", "3s", "verdict", "get", REG.name])
            },
            |json| {
                let (epoch, region) = (
                    json["verdict"]["epoch"].as_u64()?,
                    json["verdict"]["active_region"].as_str()?,
                );
                seen = Some((epoch, region.to_owned()));
                Some(map([
                    ("service", REG.name.into()),
                    ("node", node.into()),
                    ("epoch", epoch.into()),
                    ("region", region.into()),
                ]))
            },
        );
        seen
    }

    /// A compare-and-set of the register, at this node; the new epoch.
    pub fn switch(&mut self, world: &World, node: u64, expected: u64, to: &str) -> Option<u64> {
        let of = |epoch: Option<u64>| {
            map([
                ("service", REG.name.into()),
                ("node", node.into()),
                ("expected", expected.into()),
                ("to", to.into()),
                ("epoch", epoch.into()),
            ])
        };
        let wanted = expected.to_string();
        let mut args = vec![
            "--timeout",
            "4s",
            "switch",
            "start",
            REG.name,
            "--to",
            to,
            "--expected-epoch",
            &wanted,
        ];
        args.extend(["--override", "candidate-up"]);
        let mut got = None;
        self.perform(
            "switch",
            of(None),
            || world.fleet.at(node, &args),
            |json| {
                got = json["epoch"].as_u64();
                got.map(|epoch| of(Some(epoch)))
            },
        );
        got
    }
}

/// Reads and switches the register until the run is over. `newest` is the newest epoch that any client saw.
pub fn register(world: &World, newest: &AtomicU64, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut client = Client::new(&world.history);
    let mut active = REG.regions[0].0.to_owned();
    while !world.is_over() {
        let nodes = world.fleet.ids();
        let Some(node) = nodes.choose(&mut random).copied() else {
            continue;
        };
        if random.random_bool(0.6) {
            if let Some((epoch, region)) = client.read(world, node) {
                active = region;
                newest.fetch_max(epoch, Ordering::Relaxed);
            }
        } else {
            let to = if active == REG.regions[0].0 {
                REG.regions[1].0
            } else {
                REG.regions[0].0
            };
            // Sometimes an old epoch, which must be refused.
            let stale = u64::from(random.random_bool(0.1));
            let expected = newest.load(Ordering::Relaxed).saturating_sub(stale);
            if let Some(epoch) = client.switch(world, node, expected, to) {
                to.clone_into(&mut active);
                newest.fetch_max(epoch, Ordering::Relaxed);
            }
        }
        world.rest(Duration::from_millis(random.random_range(200..700)));
    }
}

/// Records what the cluster says about itself.
pub struct Observer<'w> {
    world: &'w World,
    client: Client,
    /// Switches whose evidence was read.
    read_evidence: BTreeSet<(&'static str, u64)>,
}

impl<'w> Observer<'w> {
    pub fn new(world: &'w World) -> Self {
        Self {
            world,
            client: Client::new(&world.history),
            read_evidence: BTreeSet::new(),
        }
    }

    /// Observes until the run is over.
    pub fn run(mut self) {
        while !self.world.is_over() {
            for service in services::ALL {
                self.switches(service);
            }
            self.status("verdict", &WIDE);
            self.hashes();
            self.world.rest(Duration::from_millis(1500));
        }
    }

    /// Reads the newest switches of a service, and the evidence of new ones that no person chose. Returns whether both could be read.
    pub fn switches(&mut self, service: &'static Service) -> bool {
        let world = self.world;
        let mut to_explain = vec![];
        let answer = self.client.perform(
            "switches",
            map([("service", service.name.into())]),
            || {
                world.fleet.any(&[
                    "--timeout",
                    "3s",
                    "switch",
                    "list",
                    service.name,
                    "--limit",
                    "60",
                ])
            },
            |json| {
                let switches = json["switches"].as_array()?;
                to_explain = switches
                    .iter()
                    .filter(|of| of["cause"] != "manual" && of["cause"] != "adopt")
                    .filter_map(|of| of["epoch"].as_u64())
                    .collect();
                let switches: Option<Vec<Edn>> = switches.iter().map(switch).collect();
                Some(map([
                    ("service", service.name.into()),
                    ("switches", Edn::Vector(switches?)),
                ]))
            },
        );
        let mut all = answer.exit == 0;
        for epoch in to_explain {
            if !self.read_evidence.contains(&(service.name, epoch))
                && !self.evidence(service, epoch)
            {
                all = false;
            }
        }
        all
    }

    fn evidence(&mut self, service: &'static Service, epoch: u64) -> bool {
        let (world, number) = (self.world, epoch.to_string());
        let request = map([("service", service.name.into()), ("epoch", epoch.into())]);
        let get = || {
            world
                .fleet
                .any(&["--timeout", "3s", "switch", "show", service.name, &number])
        };
        let read = self
            .client
            .perform("evidence", request, get, |json| {
                evidence(service.name, json)
            })
            .exit
            == 0;
        if read {
            self.read_evidence.insert((service.name, epoch));
        }
        read
    }

    /// Reads all nodes' state hashes at once, so that some have the same index.
    pub fn hashes(&mut self) {
        let world = self.world;
        let nodes = world.fleet.ids();
        let answers: Vec<(u64, Answer)> = std::thread::scope(|scope| {
            let ask = |node| {
                (
                    node,
                    scope.spawn(move || {
                        world.fleet.at(node, &["--timeout", "2s", "member", "list"])
                    }),
                )
            };
            let asked: Vec<_> = nodes.into_iter().map(ask).collect();
            asked
                .into_iter()
                .map(|(node, thread)| (node, thread.join().expect("no panic")))
                .collect()
        });
        for (node, answer) in answers {
            self.client.perform(
                "hash",
                map([("node", node.into())]),
                || answer,
                |json| {
                    let hash = json["state_hash"].as_str()?;
                    let applied = json["applied_index"].as_u64()?;
                    Some(map([
                        ("node", node.into()),
                        ("applied", applied.into()),
                        ("hash", hash.into()),
                    ]))
                },
            );
        }
    }

    /// Reads the status of a service. The checkers take the operation `status` for the final one, and `verdict` for any other.
    pub fn status(&mut self, f: &'static str, service: &'static Service) {
        let world = self.world;
        self.client.perform(
            f,
            map([("service", service.name.into())]),
            || {
                world
                    .fleet
                    .any(&["--timeout", "5s", "verdict", "get", service.name])
            },
            |json| {
                let of = &json["verdict"];
                Some(map([
                    ("service", service.name.into()),
                    ("phase", key(of["phase"].as_str()?)),
                    ("region", of["active_region"].as_str().into()),
                    ("epoch", of["epoch"].as_u64().into()),
                    ("stalled", of["stalled"].as_str().into()),
                    ("drift", of["drift"].as_str().into()),
                ]))
            },
        );
    }

    /// Reads the final members.
    pub fn members(&mut self) {
        let world = self.world;
        let list = || {
            world.leader().map_or_else(
                || world.fleet.any(&["member", "list"]),
                |leader| world.fleet.at(leader, &["member", "list"]),
            )
        };
        self.client.perform("members", map([]), list, |json| {
            let members = json["members"].as_array()?;
            let voters = members
                .iter()
                .filter(|of| of["role"] == "voter")
                .filter_map(|of| of["id"].as_u64());
            Some(map([("voters", vector(voters))]))
        });
    }
}

fn switch(of: &Value) -> Option<Edn> {
    Some(map([
        ("epoch", of["epoch"].as_u64()?.into()),
        ("from", of["from"].as_str().into()),
        ("to", of["to"].as_str()?.into()),
        ("cause", key(of["cause"].as_str()?)),
        ("status", key(of["status"].as_str()?)),
        ("authorised-ms", of["authorised_log_ms"].as_u64()?.into()),
        ("observed-ms", of["observed_log_ms"].as_u64().into()),
        ("term", of["term"].as_u64()?.into()),
        ("log-index", of["index"].as_u64()?.into()),
    ]))
}

fn evidence(service: &str, json: &Value) -> Option<Edn> {
    let (of, evidence) = (&json["switch"], &json["evidence"]);
    let run = |of: &Value| {
        Some(map([
            ("probe", of["probe"].as_u64()?.into()),
            ("term", of["term"].as_u64()?.into()),
        ]))
    };
    let vote = |of: &Value| {
        let runs: Option<Vec<Edn>> = of["runs"].as_array()?.iter().map(run).collect();
        Some(map([
            ("node", of["node"].as_u64()?.into()),
            ("site", of["site"].as_str()?.into()),
            ("opinion", key(of["opinion"].as_str()?)),
            ("runs", Edn::Vector(runs?)),
        ]))
    };
    let region = |of: &Value| {
        let votes: Option<Vec<Edn>> = of["votes"].as_array()?.iter().map(vote).collect();
        Some(map([
            ("region", of["region"].as_str()?.into()),
            ("votes", Edn::Vector(votes?)),
        ]))
    };
    let regions: Option<Vec<Edn>> = evidence["regions"].as_array()?.iter().map(region).collect();
    let electorate = evidence["electorate"].as_object()?.iter();
    let electorate: Option<Vec<(Edn, Edn)>> = electorate
        .map(|(node, site)| Some((Edn::Int(node.parse().ok()?), site.as_str()?.into())))
        .collect();
    Some(map([
        ("service", service.into()),
        ("epoch", of["epoch"].as_u64()?.into()),
        ("cause", key(of["cause"].as_str()?)),
        ("term", of["term"].as_u64()?.into()),
        ("from", of["from"].as_str().into()),
        ("to", of["to"].as_str()?.into()),
        ("electorate", Edn::Map(electorate?)),
        ("regions", Edn::Vector(regions?)),
    ]))
}
