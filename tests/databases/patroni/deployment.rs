//! Two regions and a node, and the judge of what the clients saw.

use std::fmt::Write as _;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use super::machine::Machine;
use super::region::Region;
use crate::common::cluster::{
    Cluster, EAST, Place, RECORD, WEST, ZONE, make_person, rfc2136, write_secret,
};
use crate::common::databases::{Side, Write, await_that};
use crate::common::dns_server::{DnsServer, available};
use crate::common::netns::{Cut, Net};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/actions/patroni");
const REGION_SITES: [[u8; 3]; 2] = [[1, 2, 3], [4, 5, 6]];
const NODE_SITE: u8 = 7;

/// Its parts end in this order.
pub struct Deployment {
    pub cluster: Cluster,
    regions: [Region; 2],
    dns: DnsServer,
    net: Net,
    _shared: TempDir,
    /// The sides that should have written so far, in their order.
    turns: Vec<Side>,
}

impl Deployment {
    /// Returns when `west` acknowledges writes, and the service is protected.
    pub fn start() -> Option<Self> {
        let search_path = super::search_path()?;
        if !available("php", "php-cli") {
            return None;
        }
        let net = Net::build(NODE_SITE)?;
        let dns = DnsServer::bind_on(net.gateway(), ZONE, &["app"])?;
        let shared = tempfile::tempdir().unwrap();
        let ca = format!("{}/api.crt", shared.path().display());

        let [mut west, mut east] = Side::BOTH.map(|side| {
            let machine = |site| Machine::new(&net, site, side, shared.path(), &search_path);
            Region::new(side, REGION_SITES[side as usize].map(machine))
        });
        let members = format!("{},{}", west.hosts(), east.hosts());
        west.application
            .run(&[vec!["certify"], members.split(',').collect()].concat());
        west.create_cluster("");
        east.create_cluster(&west.hosts());
        west.primary().sql("CREATE ROLE app LOGIN PASSWORD 'app'; CREATE TABLE numbers (number bigint PRIMARY KEY); GRANT ALL ON numbers TO app");

        let mut tables = rfc2136(dns.address(), dns.address());
        for verb in ["lag", "fence", "catch-up", "promote", "alive"] {
            let _ = writeln!(
                tables,
                "[action.database-{verb}]\nprogram = '{PROGRAM}'\narguments = ['{verb}', '--ca', '{ca}', 'west={}', 'east={}']\n\
                 secrets = {{ PGPASSWORD_file = '{dir}/password', PATRONI_CREDENTIALS_file = '{dir}/credentials' }}",
                west.hosts(),
                east.hosts(),
                dir = shared.path().display()
            );
        }
        write_secret(&shared.path().join("password"), "secret-of-a-test");
        write_secret(
            &shared.path().join("credentials"),
            "quorate:secret-of-a-test",
        );
        let cluster = Cluster::single(Place {
            ip: net.site(NODE_SITE),
            netns: Some(net.space(NODE_SITE)),
            ..Place::local(tables)
        });
        cluster.apply(
            &include_str!("service.toml")
                .replace("WEST", &format!("{}:2379", west.application.ip))
                .replace("EAST", &format!("{}:2379", east.application.ip)),
        );

        let mut deployment = Self {
            cluster,
            regions: [west, east],
            dns,
            net,
            _shared: shared,
            turns: vec![Side::West],
        };
        deployment.start_watchdogs(&members, &ca);
        deployment
            .regions
            .iter_mut()
            .for_each(Region::start_clients);
        deployment.active().await_write();
        deployment.await_protection();
        Some(deployment)
    }

    fn start_watchdogs(&mut self, members: &str, ca: &str) {
        let node = self.cluster.nodes[0].grpc.to_string();
        let exempt = format!("{members},{}", self.net.site(NODE_SITE));
        let person = make_person(&self.cluster.pki(), "database", "watchdog");

        for side in Side::BOTH {
            for member in &mut self.regions[side as usize].members {
                let host = member.machine.ip.to_string();
                let name = format!("member{}", member.machine.site);
                let vouch = format!("{host}:7703");
                let state = member.machine.file("watchdog");

                let mut words = vec![crate::common::programs::quoratectl()];
                words.extend(person.connection(&node));
                words.extend(["watchdog", "run", "app", side.name(), "--name", &name]);
                words.extend(["--port", "5432", "--exempt", &exempt, "--vouch", &vouch]);
                words.extend(["--state-dir", &state]);
                words.extend(["--", PROGRAM, "agent", "--ca", ca, &host]);
                member.watchdog_command = words.into_iter().map(str::to_owned).collect();
                member.start_watchdog();
            }
        }
    }

    fn standby_side(&self) -> Side {
        self.turns.last().unwrap().other()
    }

    pub fn active(&self) -> &Region {
        &self.regions[self.standby_side().other() as usize]
    }

    pub fn active_mut(&mut self) -> &mut Region {
        &mut self.regions[self.standby_side().other() as usize]
    }

    pub fn standby(&self) -> &Region {
        &self.regions[self.standby_side() as usize]
    }

    pub fn standby_mut(&mut self) -> &mut Region {
        &mut self.regions[self.standby_side() as usize]
    }

    /// The rules are at the other sites, so that the region's own firewalls can be reloaded.
    pub fn cut_off_active(&self) {
        for outside in self.standby().sites().into_iter().chain([NODE_SITE]) {
            for inside in self.active().sites() {
                self.net.cut_between(outside, inside);
            }
        }
    }

    /// Comes after the failover.
    pub fn heal(&self) {
        for site in self.active().sites().into_iter().chain([NODE_SITE]) {
            self.net.heal(site, Cut::Sites);
        }
    }

    pub fn status(&self) -> Value {
        self.cluster.app().unwrap_or_default()
    }

    pub fn last_switch(&self) -> Value {
        self.cluster.ctl(&["switch", "show", "app"]).json
    }

    #[track_caller]
    pub fn await_protection(&self) {
        self.active().await_member("/sync");
        self.await_gate("pass", "");
        await_that("the service is protected", || {
            let status = self.status();
            status.is_object() && status["not_protected"].is_null()
        });
    }

    #[track_caller]
    pub fn await_gate(&self, outcome: &str, words: &str) {
        await_that(&format!("the gate says {outcome} {words}"), || {
            let explained = self
                .cluster
                .ctl(&["explain", "app", "--to", self.standby_side().name()])
                .json;
            let mut rules = explained["rules"].as_array().into_iter().flatten();
            rules.any(|rule| {
                rule["rule"] == "gate:action"
                    && rule["outcome"] == outcome
                    && rule.to_string().contains(words)
            })
        });
    }

    #[track_caller]
    pub fn start_switch(&self) {
        let before = self.cluster.switches().len();
        let to = self.standby_side().name();
        await_that("the switch is accepted", || {
            let answer = self
                .cluster
                .ctl(&["switch", "start", "app", "--to", to, "--reason", "a test"]);
            // An election may swallow the answer.
            answer.exit == 0 || self.cluster.switches().len() > before
        });
    }

    /// Waits until writes and DNS have moved, and the switch is over.
    #[track_caller]
    pub fn await_switch(&mut self) {
        let to = self.standby_side();
        self.standby().await_write();
        await_that("the switch is over", || {
            self.cluster
                .app()
                .is_some_and(|app| app["phase"] == "serving" && app["active_region"] == to.name())
        });
        assert_eq!(self.dns.dig(RECORD, "A"), [[WEST, EAST][to as usize]]);
        self.turns.push(to);
    }

    fn writes(&self) -> Vec<Write> {
        let mut all: Vec<_> = self.regions.iter().flat_map(Region::writes).collect();
        all.sort_by_key(|write| write.acknowledged);
        all
    }

    /// Whether no region has ever acknowledged a write after the first one of its successor.
    pub fn had_one_writer(&self) -> bool {
        self.active().await_write();
        let mut seen: Vec<_> = self.writes().iter().map(|write| write.side).collect();
        seen.dedup();
        seen == self.turns
    }

    /// The acknowledged writes that the present primary lacks.
    pub fn lost(&self) -> Vec<u64> {
        let writes = self.writes();
        let present = self.active().numbers();
        writes
            .iter()
            .map(|write| write.number)
            .filter(|number| !present.contains(number))
            .collect()
    }

    /// From the last write of the region before to the first of the active one.
    pub fn last_pause(&self) -> Duration {
        let writes = self.writes();
        let change = writes
            .windows(2)
            .rfind(|pair| pair[0].side != pair[1].side)
            .unwrap();
        change[1]
            .acknowledged
            .saturating_sub(change[0].acknowledged)
    }
}

impl Drop for Deployment {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}\n{}", self.status(), self.last_switch());
            eprintln!("{}", self.cluster.ctl(&["watchdog", "list", "app"]).json);
        }
    }
}
