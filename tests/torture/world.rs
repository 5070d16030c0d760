//! The cluster under torture with everything around it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{Duration, Instant};

use quorate::demo::region::Region;
use serde_json::Value;

use crate::common::dns_server::KEY_NAME;
use crate::common::netns::Net;
use crate::torture::fleet::Fleet;
use crate::torture::history::{History, Process, Type};
use crate::torture::services::{self, Provider, Service};
use crate::torture::witness::Witness;

/// Where each site finds OVH's API: the client speaks plain HTTP to loopback only.
const OVH_PORT: u16 = 8089;
const WIDE_OVH_PORT: u16 = 8090;

/// One outage, and when the record left the region.
#[derive(Debug, Clone)]
pub struct Outage {
    pub service: &'static str,
    pub kind: &'static str,
    pub began: Instant,
    pub switched: Option<Instant>,
}

pub struct World {
    // The nodes go first, the network last.
    pub fleet: Arc<Fleet>,
    pub witness: Arc<Witness>,
    pub regions: BTreeMap<&'static str, Vec<Region>>,
    pub controls: [Region; 3],
    pub history: Arc<History>,
    pub over: AtomicBool,
    pub voters: Mutex<Vec<u64>>,
    /// Locked for reading while a region is cut off from some sites, for writing while members change.
    pub membership: RwLock<()>,
    pub outages: Mutex<Vec<Outage>>,
}

impl World {
    /// Starts three nodes, the providers and the services, each adopted in its first region. `None` if this machine cannot do
    /// it and tests may be skipped.
    pub async fn start(
        slack: Duration,
        timing: &str,
        environment: Vec<(String, String)>,
    ) -> Option<Arc<Self>> {
        let net = Net::build(5)?;
        let gateway = net.gateway();
        let history = Arc::new(History::begin());
        let witness = Witness::start(gateway, Arc::clone(&history)).await?;
        let region = async |name| Region::start(name, gateway).await.expect("a region");
        let mut regions = BTreeMap::new();
        for service in services::ALL {
            let mut servers = vec![];
            for (name, _) in service.regions {
                servers.push(region(*name).await);
            }
            regions.insert(service.name, servers);
        }
        let controls = [
            region("one").await,
            region("two").await,
            region("three").await,
        ];
        for site in 1..=5 {
            net.lead_loopback(site, OVH_PORT, witness.ovh.fake.http);
            net.lead_loopback(site, WIDE_OVH_PORT, witness.wide_ovh.fake.http);
        }
        let common = timing.to_owned() + &configuration(&witness, &controls);
        let (runtime, starting) = (tokio::runtime::Handle::current(), Arc::clone(&history));
        // Nodes die with the thread that starts them: this one waits for the run's end in `block_in_place`.
        let fleet = tokio::task::block_in_place(|| {
            Fleet::start(net, starting, runtime, common, environment)
        })?;
        witness.set_fleet(Arc::clone(&fleet));
        let world = Arc::new(Self {
            fleet,
            witness,
            regions,
            controls,
            history,
            over: AtomicBool::new(false),
            voters: Mutex::new(vec![1, 2, 3]),
            membership: RwLock::new(()),
            outages: Mutex::default(),
        });
        tokio::task::block_in_place(|| world.apply(slack));
        Some(world)
    }

    fn apply(&self, slack: Duration) {
        for service in services::ALL {
            let file = self.fleet.dir().join(format!("{}.toml", service.name));
            std::fs::write(&file, service.file(&self.regions[service.name]))
                .expect("the service file");
            let file = file.to_str().expect("UTF-8").to_owned();
            crate::torture::until("the service is applied", crate::torture::LONG, || {
                let answer = self.fleet.any(&["service", "apply", "--yes", &file]);
                // A node may not know yet that there is a cluster.
                let early = answer.stderr.contains("NOT_INITIALISED");
                assert!([0, 5, 6].contains(&answer.exit) || early, "{answer:?}");
                (answer.exit == 0).then_some(())
            });
        }
        let adopted = |service: &Service| {
            self.witness.poll_ovh();
            let app = self.verdict(service.name)?;
            let all_up = app["regions"]
                .as_array()?
                .iter()
                .all(|region| region["verdict"] == "up");
            (app["phase"] == "serving" && all_up).then(|| app["epoch"].as_u64())?
        };
        for service in services::ALL {
            let epoch = crate::torture::until(
                "the service is adopted and its regions are up",
                crate::torture::LONG,
                || adopted(service),
            );
            assert_eq!(epoch, 1, "{}", service.name);
        }
        let setup = services::setup(slack, (1, services::REG.regions[0].0));
        self.history
            .add(0, Process::Nemesis, Type::Info, "setup", setup);
    }

    /// Whether the run is over.
    pub fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Sleeps, unless the run is over.
    pub fn rest(&self, span: Duration) {
        let until = Instant::now() + span;
        while Instant::now() < until && !self.is_over() {
            std::thread::sleep(Duration::from_millis(50).min(span));
        }
    }

    /// The verdict on a service, linearizable; `None` if no node can answer.
    pub fn verdict(&self, service: &str) -> Option<Value> {
        let answer = self
            .fleet
            .any(&["--timeout", "3s", "verdict", "get", service]);
        (answer.exit == 0).then(|| answer.json["verdict"].clone())
    }

    /// The present voters.
    pub fn voters(&self) -> Vec<u64> {
        self.voters.lock().expect("no panic under the lock").clone()
    }

    /// Sets the voters from now on.
    pub fn set_voters(&self, voters: Vec<u64>) {
        self.history.electorate(&voters);
        *self.voters.lock().expect("no panic under the lock") = voters;
    }

    /// The leader, if it can confirm that it is.
    pub fn leader(&self) -> Option<u64> {
        let nodes = self.fleet.ids();
        // A removed node answers, too, but with an old leader.
        let named = nodes.iter().filter_map(|node| {
            self.fleet
                .at(*node, &["--timeout", "2s", "member", "list"])
                .json["leader"]
                .as_u64()
        });
        let named: BTreeSet<u64> = named.filter(|leader| nodes.contains(leader)).collect();
        named.into_iter().find(|leader| {
            self.fleet
                .at(*leader, &["--timeout", "2s", "verdict", "list"])
                .exit
                == 0
        })
    }
}

fn configuration(witness: &Witness, controls: &[Region; 3]) -> String {
    let bind = witness.bind.address();
    let late = witness.late.address;
    let mut text = String::new();
    for (provider, server, nameservers) in [
        (Provider::Dns, witness.proxy, format!("'{bind}'")),
        (
            Provider::WideDns,
            witness.wide_proxy,
            format!("'{bind}', '{late}'"),
        ),
    ] {
        let _ = write!(
            text,
            "[provider.{}]\ntype = 'rfc2136'\nserver = '{server}'\nnameservers = [{nameservers}]\n\
             key = {{ name = '{KEY_NAME}', algorithm = 'hmac-sha256', secret_env = 'TORTURE_TSIG' }}\n",
            provider.name()
        );
    }
    for (ovh, port) in [(&witness.ovh, OVH_PORT), (&witness.wide_ovh, WIDE_OVH_PORT)] {
        let _ = write!(
            text,
            "[provider.{}]\ntype = 'ovh'\nbase_url = 'http://127.0.0.1:{port}/1.0'\nnameservers = ['{}']\n\
             application_key_env = 'TORTURE_AK'\napplication_secret_env = 'TORTURE_AS'\nconsumer_key_env = 'TORTURE_CK'\n",
            ovh.provider.name(),
            ovh.fake.dns
        );
    }
    for control in controls {
        let _ = write!(
            text,
            "[[control]]\nhttp = 'http://{}/health'\ninterval = '500ms'\ntimeout = '400ms'\n",
            control.address()
        );
    }
    text
}
