//! A cluster of a released program with a history, a real DNS server, and two regions that can die.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use quorate::proto::v1::{UnfreezeRequest, admin_service_client::AdminServiceClient};
use quorate::tls::ANY_NODE;
use serde_json::{Value, json};
use tonic::transport::Channel;

use super::{stored_services, unfinished};
use crate::cluster::stage::{Health, POLICY, Region, Regions};
use crate::common::cluster::{
    Answer, BRISK, Cluster, EAST, FENCE, Node, Place, SOON, WEST, ZONE, rfc2136, until,
};
use crate::common::dns_server::DnsServer;
use crate::common::old_store::begin_with_version_0;

pub const FIRST: &str = "3003dda";
pub const SECOND: &str = "7eae42b";
pub const THIRD: &str = "1fcfdca";
pub const FOURTH: &str = "a522db1";
pub const FIFTH: &str = "0dd6d86f";
/// What a node logs at the entry that converts its state.
pub const CONVERTED: &str = "the cluster's state is converted";

/// The settings of the first release. An upgrade must replace those of a node's file.
const FIRST_TIMING: &str =
    "[timing]\nheartbeat = '200ms'\nelection = ['1000ms', '2000ms']\nreport = '300ms'";
const FIRST_POLICY: &str =
    "fall = 2\nrise = 2\ncooldown = '1s'\nbudget = 100\nreconcile = '5s'\nopinion_ttl = '4s'\n";
/// The first release probes private addresses without this, and does not know it.
const PRIVATE_PROBES: &str = "[probes]\nallow = ['0.0.0.0/0', 'fd71::/16']\n";
/// A region that came back must be up for the default `steady` if the policy names none.
const FAILOVER: Duration = Duration::from_secs(60);

pub struct Stage {
    pub cluster: Cluster,
    pub server: DnsServer,
    pub release: &'static str,
    /// The directory with the release's programs.
    programs: PathBuf,
    regions: Regions,
}

impl Stage {
    /// Three nodes of `release` that serve `app` from the region `west`.
    pub async fn start(release: &'static str) -> Option<Self> {
        Self::start_with(release, "").await
    }

    /// The same with more tables in each node's file.
    pub async fn start_with(release: &'static str, settings: &str) -> Option<Self> {
        let mut stage = Self::prepare(release, settings).await?;
        stage.form();
        stage.serve_app();
        Some(stage)
    }

    /// Three nodes of the last release whose cluster has never taken a version.
    pub async fn start_with_version_0() -> Option<Self> {
        let mut stage = Self::prepare(FIFTH, "").await?;
        begin_with_version_0(&stage.cluster).await;
        stage.cluster.nodes.iter_mut().for_each(Node::start);
        for node in &stage.cluster.nodes[1..] {
            stage.old_until_ok(&["member", "add", &node.as_member()]);
            stage.old_until_ok(&["member", "promote", &node.id.to_string()]);
        }
        stage.serve_app();
        Some(stage)
    }

    /// None of the nodes runs.
    async fn prepare(release: &'static str, settings: &str) -> Option<Self> {
        let programs = crate::common::programs::released(release);
        let hosts = [
            &["app"][..],
            &unfinished::SERVICES,
            &stored_services::SERVICES,
        ]
        .concat();
        let server = DnsServer::bind(ZONE, &hosts)?;
        let timing = if release == FIRST {
            FIRST_TIMING
        } else {
            BRISK
        };
        let place = Place {
            timing,
            ..Place::local(rfc2136(server.address(), server.address()) + settings)
        };
        let cluster = Cluster::prepare(vec![place; 3]);
        let mut stage = Self {
            cluster,
            server,
            release,
            programs,
            regions: Regions::start().await,
        };
        for id in 1..=3 {
            stage.make_old(id);
        }
        Some(stage)
    }

    fn serve_app(&self) {
        let (policy, confirmation): (_, &[&str]) = if self.release == FIRST {
            (FIRST_POLICY, &[])
        } else {
            (POLICY, &["--yes"])
        };
        let file = self.cluster.file("app.toml", &self.regions.service(policy));
        self.old_until_ok(
            &[
                &["service", "apply", file.to_str().expect("UTF-8")],
                confirmation,
            ]
            .concat(),
        );
        self.wait_until_all_is_up();
    }

    fn form(&mut self) {
        self.cluster.nodes.iter_mut().for_each(Node::start);
        let members: Vec<String> = self.cluster.nodes.iter().map(Node::as_member).collect();
        let mut args = vec![
            if self.release == FIRST {
                "cluster"
            } else {
                "member"
            },
            "init",
        ];
        for member in &members {
            if self.release == FIRST {
                args.push("--member");
            }
            args.push(member);
        }
        self.old_until_ok(&args);
    }

    /// Gives a node the release's program, its kind of file, and a new store that it made.
    fn make_old(&mut self, id: u64) {
        let program = self.old_node();
        let node = self.cluster.node(id);
        node.program = program;
        if self.release == FIRST {
            let file = node.home().join("node.toml");
            fs::write(
                &file,
                fs::read_to_string(&file)
                    .unwrap()
                    .replace(PRIVATE_PROBES, ""),
            )
            .unwrap();
        }
        fs::remove_dir_all(node.data()).unwrap();
        let (is_made, said) = node.quorated("init");
        assert!(is_made, "{said}");
    }

    /// The release's `quorated`.
    pub fn old_node(&self) -> &'static str {
        self.programs
            .join("quorated")
            .to_str()
            .expect("UTF-8")
            .to_owned()
            .leak()
    }

    /// The release's `quoratectl`.
    pub fn old_ctl(&self) -> PathBuf {
        self.programs.join("quoratectl")
    }

    /// Runs the release's `quoratectl` until it succeeds.
    #[track_caller]
    pub fn old_until_ok(&self, args: &[&str]) -> Value {
        until_ok(args, || self.cluster.ctl_of(&self.old_ctl(), args))
    }

    /// Runs the `quoratectl` that the nodes must understand. That of the last release works throughout, an older one only with its nodes.
    fn ctl(&self, args: &[&str]) -> Answer {
        let is_old = |node: &Node| Path::new(node.program).starts_with(&self.programs);
        if self.release == FIFTH || self.cluster.nodes.iter().all(is_old) {
            self.cluster.ctl_of(&self.old_ctl(), args)
        } else {
            self.cluster.ctl(args)
        }
    }

    /// Runs that `quoratectl` until it succeeds.
    #[track_caller]
    pub fn until_ok(&self, args: &[&str]) -> Value {
        until_ok(args, || self.ctl(args))
    }

    /// Installs this release on a stopped node, as the guide says.
    pub fn install(&mut self, id: u64) {
        let node = self.cluster.node(id);
        node.program = crate::common::programs::quorated();
        let file = node.home().join("node.toml");
        let mut text = fs::read_to_string(&file).unwrap();
        if !text.contains(PRIVATE_PROBES) {
            text += PRIVATE_PROBES;
        }
        fs::write(&file, text.replace(FIRST_TIMING, BRISK)).unwrap();
    }

    /// Gives the cluster a snapshot with a failover in it, and after the snapshot a manual switch and a freeze.
    pub async fn live_long(&self) {
        self.fail_over();
        self.fill_log(10_100).await;
        let rule = if self.release == FIRST {
            "cooldown"
        } else {
            "steady"
        };
        self.old_until_ok(&[
            "switch",
            "start",
            "app",
            "--to",
            "west",
            "--override",
            rule,
            "--reason",
            "it is well",
        ]);
        self.wait_until_all_is_up();
        self.old_until_ok(&["freeze", "app", "--reason", "the upgrade"]);
        for node in &self.cluster.nodes {
            until("the node has a snapshot", SOON, || {
                node.data().join("snapshot").exists().then_some(())
            });
        }
    }

    /// Adds entries that change nothing but the audit trail, until the log has this many.
    async fn fill_log(&self, length: u64) {
        loop {
            let members = self.old_until_ok(&["member", "list"]);
            let Some(missing) =
                length.checked_sub(members["applied_index"].as_u64().expect("an index"))
            else {
                return;
            };
            let Some(leader) = self
                .cluster
                .nodes
                .iter()
                .find(|node| members["leader"] == node.id)
            else {
                continue;
            };
            let endpoint =
                Channel::from_shared(format!("https://{}", leader.grpc)).expect("an address");
            let channel = endpoint
                .tls_config(self.cluster.admin_tls().client(ANY_NODE))
                .expect("TLS")
                .connect_lazy();
            let unfreeze = |_| {
                let mut client = AdminServiceClient::new(channel.clone());
                async move { client.unfreeze(UnfreezeRequest::default()).await }
            };
            // A call that fails is made up for in the next round.
            stream::iter(0..=missing)
                .map(unfreeze)
                .buffer_unordered(32)
                .count()
                .await;
        }
    }

    /// The verdict of `app`.
    fn app(&self) -> Option<Value> {
        let answer = self.ctl(&["verdict", "get", "app"]);
        (answer.exit == 0).then(|| answer.json["verdict"].clone())
    }

    /// Waits until no switch is open, and returns the verdict.
    #[track_caller]
    pub fn wait_until_all_is_up(&self) -> Value {
        until("app is served, and its regions are up", SOON, || {
            let app = self.app()?;
            let are_up = app["regions"]
                .as_array()?
                .iter()
                .all(|region| region["verdict"] == "up");
            (are_up && app["phase"] == "serving").then_some(app)
        })
    }

    /// The active region dies, and returns after the failover.
    #[track_caller]
    pub fn fail_over(&self) -> Duration {
        self.begin_outage().end(self)
    }

    /// The active region dies.
    #[track_caller]
    pub fn begin_outage(&self) -> Outage {
        let app = self.wait_until_all_is_up();
        let is_west = app["active_region"] == "west";
        let began = self.region(is_west).set(Health::Closed);
        Outage {
            began,
            is_west,
            epoch: app["epoch"].as_u64().expect("an epoch"),
        }
    }

    fn region(&self, is_west: bool) -> &Region {
        if is_west {
            &self.regions.west
        } else {
            &self.regions.east
        }
    }

    /// The zone's serial and the fence, which every write changes.
    pub fn zone(&self) -> [Vec<String>; 2] {
        [self.server.dig(ZONE, "SOA"), self.server.dig(FENCE, "TXT")]
    }

    /// What the release's own `quoratectl` shows of the history.
    pub fn history_before(&self) -> Value {
        self.history(self.release == FIRST)
    }

    /// Asks today's `quoratectl`, and compares.
    #[track_caller]
    pub fn assert_history(&self, before: &Value) {
        let now = self.history(false);
        for (part, before) in before.as_object().expect("an object") {
            assert_eq!(&now[part], before, "{part}");
        }
    }

    fn history(&self, has_first_words: bool) -> Value {
        let ask = |args: &[&str]| self.until_ok(args);
        let (audit, show) = if has_first_words {
            (["audit", "list"], ["evidence", "get"])
        } else {
            (["history", "audit"], ["switch", "show"])
        };
        let verdict = ask(&["verdict", "get", "app"]);
        let switches = ask(&["switch", "list", "app"]);
        let epochs = 1..=verdict["verdict"]["epoch"].as_u64().expect("an epoch");
        let hashes = epochs.map(|epoch| ask(&[show[0], show[1], "app", &epoch.to_string()]));
        // The first leader after the upgrade adds this entry.
        let mut entries = ask(&audit)["entries"].take();
        let list = entries.as_array_mut().expect("a list");
        list.retain(|entry| entry["action"] != "take-version");
        // It takes the place of the oldest of the 50 that the command lists.
        list.truncate(49);
        json!({
            "verdict": pick(&verdict["verdict"], &["epoch", "active_region", "frozen"]),
            "switches": pick_each(&switches["switches"], &["epoch", "cause", "from", "to", "status"]),
            "hashes": pick_each(&hashes.collect(), &["hash", "previous_hash"]),
            "audit": pick_each(&entries, &["index", "at", "by", "service", "outcome", "reason", "overrides"]),
        })
    }

    /// Waits until every running node has logged the conversion.
    #[track_caller]
    pub fn wait_until_converted(&self) {
        until("the state is converted", SOON, || {
            self.cluster
                .nodes
                .iter()
                .filter(|node| node.runs())
                .all(|node| node.log().contains(CONVERTED))
                .then_some(())
        });
    }
}

/// A region that is dead.
#[must_use]
pub struct Outage {
    began: Instant,
    is_west: bool,
    epoch: u64,
}

impl Outage {
    /// Waits for exactly one failover, and revives the region. Returns how long DNS named it while it was dead.
    #[track_caller]
    pub fn end(self, stage: &Stage) -> Duration {
        let standby = if self.is_west { EAST } else { WEST };
        let record = format!("app.{ZONE}");
        until("DNS names the standby", FAILOVER, || {
            (stage.server.dig(&record, "A") == [standby]).then_some(())
        });
        let took = self.began.elapsed();
        stage.region(self.is_west).set(Health::Up);
        assert_eq!(
            stage.wait_until_all_is_up()["epoch"],
            self.epoch + 1,
            "one outage is one switch"
        );
        took
    }
}

#[track_caller]
fn until_ok(args: &[&str], run: impl Fn() -> Answer) -> Value {
    let deadline = Instant::now() + SOON;
    loop {
        let answer = run();
        if answer.exit == 0 {
            return answer.json;
        }
        assert!(
            Instant::now() < deadline,
            "{args:?} never succeeded: {answer:?}"
        );
        std::thread::sleep(Duration::from_millis(40));
    }
}

/// These fields of an object, which must have them.
fn pick(object: &Value, keys: &[&str]) -> Value {
    let field = |key: &&str| {
        (
            key.to_string(),
            object
                .get(key)
                .unwrap_or_else(|| panic!("no {key} in {object}"))
                .clone(),
        )
    };
    Value::Object(keys.iter().map(field).collect())
}

fn pick_each(list: &Value, keys: &[&str]) -> Value {
    let list = list.as_array().expect("a list");
    assert!(!list.is_empty(), "nothing would be compared");
    list.iter().map(|object| pick(object, keys)).collect()
}
