//! What the demo shows, in four steps: a cluster forms, a region dies, a leader dies during a switch, and all is checked.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use hickory_proto::op::ResponseCode;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::dns_server::{DnsServer, HoldAt, Update};
use super::judge::{Expected, Hashes, fence, values, violations};
use super::nodes::{CLUSTER, KEY_NAME, Node, Nodes, PROVIDER, is_transient};
use super::output::{Kind, Output, Summary, SwitchLine};
use super::region::{Health, Region};
use super::verdicts::{VerdictWatch, print_changes};
use quorate_base::dns::nameservers::{Answer, NameserverClient};
use quorate_proto::v1::{self, Consistency, RuleOutcome, SwitchStatus, Verdict};
use quorate_rules::{NodeId, Record, millis};
use quorate_service_file as service_file;

/// The service that fails over.
const SERVICE: &str = "app";
/// The zone of the demo's DNS server. `test` is reserved for tests (RFC 6761).
const ZONE: &str = "example.test";
/// The record that fails over.
pub const RECORD: &str = "app.example.test";
/// The region that fails, and the one that takes over.
const FIRST: (&str, Ipv4Addr) = ("eu-west-3", Ipv4Addr::new(127, 0, 3, 1));
const SECOND: (&str, Ipv4Addr) = ("us-east-1", Ipv4Addr::new(127, 0, 1, 1));
/// The interval between two probes of a site.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a probe waits for its answer.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// After this many failures a site reports a region down.
const FALL: u32 = 3;
/// Each step takes seconds, so a step that takes this long is stuck.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Everything that runs.
pub struct Story {
    pub nodes: Nodes,
    pub dns: DnsServer,
    output: Output,
    first: Region,
    second: Region,
    verdicts: VerdictWatch,
    updates: watch::Receiver<Vec<Update>>,
    printed_updates: usize,
    violations: Vec<String>,
}

/// How long the failover took.
pub struct Times {
    to_verdict: Duration,
    to_dns: Duration,
    floor: Duration,
}

/// A step of the demo is stuck.
#[derive(Debug, thiserror::Error)]
#[error("waited {} s in vain for this: {what}", MAX_WAIT.as_secs())]
pub struct WaitedInVain {
    pub what: String,
}

/// Something that must happen in time.
struct Wait {
    what: String,
    since: Instant,
}

impl Wait {
    fn new(what: &str) -> Self {
        Self {
            what: what.to_owned(),
            since: Instant::now(),
        }
    }

    fn check(&self) -> Result<()> {
        if self.since.elapsed() > MAX_WAIT {
            bail!(WaitedInVain {
                what: self.what.clone()
            });
        }
        Ok(())
    }
}

impl Story {
    /// Starts the regions and the DNS server, and prepares the nodes.
    pub async fn prepare(output: Output, keep: bool) -> Result<Self> {
        let secret: [u8; 32] = rand::random();
        let dns = DnsServer::start(ZONE, KEY_NAME, &secret)
            .await
            .context("cannot start the DNS server")?;
        let first = Region::start(FIRST.0, FIRST.1)
            .await
            .context("cannot start the first region")?;
        let second = Region::start(SECOND.0, SECOND.1)
            .await
            .context("cannot start the second region")?;
        let nodes = Nodes::prepare(dns.address(), &secret, keep)?;
        let verdicts = VerdictWatch::start(nodes.all().iter().map(Node::verdicts), SERVICE);
        let updates = dns.updates();
        let (printed_updates, violations) = (0, vec![]);
        Ok(Self {
            nodes,
            dns,
            output,
            first,
            second,
            verdicts,
            updates,
            printed_updates,
            violations,
        })
    }

    /// Starts the nodes, forms the cluster and applies the service.
    pub async fn form_cluster(&mut self) -> Result<()> {
        self.print(
            Kind::Step,
            "1. Three nodes, two regions and a DNS server that accepts signed updates",
            &json!({}),
        )?;
        for region in [&self.first, &self.second] {
            let text = format!(
                "{} serves http://{}/health",
                region.name(),
                region.address()
            );
            self.print(
                Kind::Region,
                &text,
                &json!({ "region": region.name(), "state": "up" }),
            )?;
        }
        for id in 1..=self.nodes.all().len() as NodeId {
            self.start_node(id, "started")?;
        }
        let members = self.nodes.all().iter().map(|node| v1::Member {
            id: node.id,
            site: node.site.to_owned(),
            address: node.grpc.to_string(),
        });
        let request = v1::InitClusterRequest {
            members: members.collect(),
        };
        self.call("the nodes form a cluster", Some(1), async |node| {
            node.admin().init_cluster(request.clone()).await
        })
        .await?;
        self.elected(None).await?;

        let toml = self.service_toml();
        let request = v1::PreviewServiceRequest {
            toml: toml.clone(),
            ..Default::default()
        };
        let ask = async |node: &Node| node.admin().preview_service(request.clone()).await;
        let preview = self.call("the service is previewed", None, ask).await?;
        let request = v1::ApplyServiceRequest::confirming(toml, &preview);
        self.call("the service is applied", None, async |node| {
            node.admin().apply_service(request.clone()).await
        })
        .await?;
        let (_, warnings) = service_file::parse(&self.service_toml())?;
        let warnings: Vec<_> = warnings.iter().map(|warning| &warning.message).collect();
        self.print(
            Kind::Service,
            &format!("{SERVICE} applied"),
            &json!({ "service": SERVICE, "warnings": warnings }),
        )?;
        self.until(
            "every site reports both regions up, and the record is adopted",
            |verdicts| {
                verdicts.is_serving(FIRST.0, 1)
                    && verdicts.sites_up(FIRST.0) == 3
                    && verdicts.sites_up(SECOND.0) == 3
            },
        )
        .await?;
        self.check_dns(FIRST).await?;
        self.steady().await
    }

    /// Kills the first region and watches the failover.
    pub async fn fail_over(&mut self, health: Health) -> Result<Times> {
        self.print(
            Kind::Step,
            &format!("2. {} dies: a quorum of sites must agree", FIRST.0),
            &json!({}),
        )?;
        let known = self.updates.borrow().len();
        let outage = self.first.set(health);
        let (how, timeout) = match health {
            Health::BlackHole => (
                "accepts connections, and answers nothing from now on",
                PROBE_TIMEOUT,
            ),
            _ => ("resets every connection from now on", Duration::ZERO),
        };
        let fields = json!({ "region": FIRST.0, "state": "dead" });
        self.output
            .event(outage, Kind::Region, &format!("{} {how}", FIRST.0), &fields)?;
        let verdict = self
            .until("the region is down", |verdicts| {
                verdicts.verdict(FIRST.0) == Verdict::Down
            })
            .await?;
        let update = self.updated(known, SECOND).await?;
        self.until("the failover is complete", |verdicts| {
            verdicts.is_serving(SECOND.0, 2)
        })
        .await?;
        self.check_dns(SECOND).await?;
        // The sites probe one after the other, so the second probe is another site's: two of three are a quorum.
        let probed = *self
            .first
            .probes()
            .get(1)
            .context("no quorum of sites probed the dead region")?;
        Ok(Times {
            to_verdict: verdict.saturating_duration_since(outage),
            to_dns: update.at.saturating_duration_since(outage),
            floor: probed.saturating_duration_since(outage) + timeout + (FALL - 1) * INTERVAL,
        })
    }

    /// Switches back as an operator, and kills the leader while the DNS server holds its update back.
    pub async fn kill_leader_during_switch(&mut self, hold_at: HoldAt) -> Result<()> {
        let title = format!(
            "3. {} is back: an operator switches to it, and the leader dies during the switch",
            FIRST.0
        );
        self.print(Kind::Step, &title, &json!({}))?;
        self.first.set(Health::Up);
        let fields = json!({ "region": FIRST.0, "state": "up" });
        self.print(Kind::Region, &format!("{} answers again", FIRST.0), &fields)?;
        self.until("every site reports the region up again", |verdicts| {
            verdicts.sites_up(FIRST.0) == 3
        })
        .await?;

        let known = self.updates.borrow().len();
        let mut hold = self.dns.hold_next(hold_at);
        let (leader, term) = self.elected(None).await?;
        let request = v1::StartSwitchRequest {
            service: SERVICE.to_owned(),
            to: FIRST.0.to_owned(),
            overrides: vec![],
            expected_epoch: Some(2),
            reason: "the preferred region is back".to_owned(),
            outage: false,
        };
        let node = self
            .nodes
            .running()
            .find(|node| node.id == leader)
            .context("the leader does not run")?;
        node.admin()
            .start_switch(request)
            .await
            .context("the switch was refused")?;
        let wait = Wait::new("the switch's update reaches the DNS server");
        loop {
            tokio::select! {
                () = hold.arrived() => break,
                result = self.next_event() => result?,
            }
            wait.check()?;
        }
        // The leader confirms that the intent is committed and open, just before it dies.
        let intent = self
            .switches(Some(leader))
            .await?
            .pop()
            .context("no switch is listed")?;
        let (pid, at) = self.nodes.kill(leader).await?;
        if intent.epoch != 3 || intent.status() != SwitchStatus::Authorised {
            bail!(
                "the leader was killed too late: epoch {} is {}",
                intent.epoch,
                SwitchLine::from(&intent).status
            );
        }
        self.print_updates()?;
        let applied = if hold_at == HoldAt::BeforeApply {
            "not applied yet"
        } else {
            "applied, not answered"
        };
        let text = format!(
            "kill -9 of node {leader} (pid {pid}), the leader: epoch 3 is authorised, its update {applied}"
        );
        self.output.event(
            at,
            Kind::Node,
            &text,
            &json!({ "node": leader, "pid": pid, "state": "killed" }),
        )?;

        let (successor, new_term) = self.elected(Some(leader)).await?;
        if new_term <= term {
            self.violations.push(format!(
                "node {successor} leads in term {new_term}, not after term {term} (2)"
            ));
        }
        self.updated(known, FIRST).await?;
        let before_release = self.updates.borrow().len();
        drop(hold);
        if hold_at == HoldAt::BeforeApply {
            self.late_update_refused(before_release).await?;
        }
        self.until("the successor completes the switch", |verdicts| {
            verdicts.is_serving(FIRST.0, 3)
        })
        .await?;
        self.check_dns(FIRST).await?;

        let completed = self
            .switches(None)
            .await?
            .pop()
            .context("no switch is listed")?;
        let place = |switch: &v1::Switch| (switch.epoch, switch.term, switch.index);
        let is_same = place(&completed) == place(&intent);
        if !is_same {
            let text = format!(
                "the successor completed {:?}, not the intent {:?} (10)",
                place(&completed),
                place(&intent)
            );
            self.violations.push(text);
        }
        let text = format!(
            "the successor completed the same intent: epoch {} of term {}",
            completed.epoch, completed.term
        );
        self.print(
            Kind::Check,
            &text,
            &json!({ "epoch": completed.epoch, "term": completed.term, "same": is_same }),
        )
    }

    /// Starts the killed node again, compares the states of all nodes, and judges everything.
    pub async fn check(&mut self, times: &Times) -> Result<Summary> {
        self.print(
            Kind::Step,
            "4. The killed node comes back, and the demo checks everything",
            &json!({}),
        )?;
        let running: Vec<_> = self.nodes.running().map(|node| node.id).collect();
        for id in (1..=self.nodes.all().len() as NodeId).filter(|id| !running.contains(id)) {
            self.start_node(id, "started again")?;
        }
        let count = self.nodes.all().len();
        let wait = Wait::new("all nodes report their state at the same index");
        let mut hashes = Hashes::new();
        let index = loop {
            for answer in self.nodes.members().await {
                hashes
                    .entry(answer.applied_index)
                    .or_default()
                    .insert(answer.answered_by, answer.state_hash);
            }
            if let Some((index, _)) = hashes.iter().find(|(_, by_node)| by_node.len() == count) {
                break *index;
            }
            wait.check()?;
            self.next_event().await?;
        };
        let text = format!("all {count} nodes reported their state at index {index}");
        self.print(Kind::Check, &text, &json!({ "index": index }))?;

        let switches: Vec<_> = self
            .switches(None)
            .await?
            .iter()
            .map(SwitchLine::from)
            .collect();
        let updates = self.updates.borrow().clone();
        let mut found = std::mem::take(&mut self.violations);
        found.extend(violations(&expected(), &updates, &switches, &hashes));
        let text = format!(
            "{} updates at the DNS server judged: {} violations",
            updates.len(),
            found.len()
        );
        self.print(
            Kind::Check,
            &text,
            &json!({ "updates": updates.len(), "violations": found.len() }),
        )?;
        Ok(Summary {
            outage_to_verdict_ms: millis(times.to_verdict),
            outage_to_dns_ms: millis(times.to_dns),
            floor_ms: millis(times.floor),
            // The clock of a busy machine is good for three digits.
            ratio: (times.to_dns.as_secs_f64() / times.floor.as_secs_f64() * 1000.0).round()
                / 1000.0,
            switches,
            violations: found,
        })
    }

    fn print(&self, kind: Kind, text: &str, fields: &Value) -> Result<()> {
        Ok(self.output.event(Instant::now(), kind, text, fields)?)
    }

    fn start_node(&mut self, id: NodeId, started: &str) -> Result<()> {
        let pid = self.nodes.start(id)?;
        let node = self
            .nodes
            .running()
            .find(|node| node.id == id)
            .context("the node runs")?;
        let text = format!(
            "node {id} {started}: {:<9} http://{}/ (pid {pid})",
            node.site, node.http
        );
        self.print(
            Kind::Node,
            &text,
            &json!({ "node": id, "site": node.site, "pid": pid, "state": "started" }),
        )
    }

    fn service_toml(&self) -> String {
        let region = |region: &Region| {
            format!(
                "[[region]]\nname = '{}'\nvalues = {{ A = ['{}'] }}\nprobe = {{ http = 'http://{}/health', \
                 interval = '{}ms', timeout = '{}ms', json = {{ '/status' = 'UP' }} }}\n",
                region.name(),
                region.address().ip(),
                region.address(),
                INTERVAL.as_millis(),
                PROBE_TIMEOUT.as_millis(),
            )
        };
        // A region must be up for a second only, so that the demo is short.
        format!(
            "name = '{SERVICE}'\n\
             [[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = 'app'\ntype = 'A'\nttl = 5\n\
             {}{}\
             [policy]\nfall = {FALL}\nrise = 2\nquorum = 'majority'\nsteady = '1s'\nfailback = 'manual'\n",
            region(&self.first),
            region(&self.second),
        )
    }

    /// Waits for the next event and prints it, or waits for a moment.
    async fn next_event(&mut self) -> Result<()> {
        tokio::select! {
            before = self.verdicts.change() => {
                print_changes(&self.output, self.verdicts.at, &before, &self.verdicts.now)?;
            }
            changed = self.updates.changed() => {
                changed.context("the DNS server stopped")?;
                self.print_updates()?;
            }
            () = tokio::time::sleep(Duration::from_millis(100)) => self.nodes.check()?,
        }
        Ok(())
    }

    /// Prints the updates that were not printed yet.
    fn print_updates(&mut self) -> Result<()> {
        let updates = self.updates.borrow_and_update().clone();
        for (i, update) in updates.iter().enumerate().skip(self.printed_updates) {
            let epoch = fence(update, RECORD).ok().map(|fence| fence.epoch.0);
            let after =
                epoch.map_or_else(|| "no marker".to_owned(), |epoch| format!("epoch {epoch}"));
            let code = format!("{:?}", update.outcome).to_uppercase();
            let values = values(update, RECORD);
            let text = if update.outcome == ResponseCode::NoError {
                format!(
                    "the DNS server accepted an update: {RECORD} is now {}, {after}",
                    values.join(" ")
                )
            } else {
                format!("the DNS server refused an update ({code}): {after} stays")
            };
            // The number of the zone's version: each accepted update makes a new one.
            let serial = 1 + updates[..=i]
                .iter()
                .filter(|update| update.outcome == ResponseCode::NoError)
                .count();
            let fields =
                json!({ "outcome": code, "values": values, "serial": serial, "epoch": epoch });
            self.output.event(update.at, Kind::Update, &text, &fields)?;
        }
        self.printed_updates = updates.len();
        Ok(())
    }

    /// Waits until the verdicts are as wanted; returns when they arrived.
    async fn until(
        &mut self,
        what: &str,
        is_done: impl Fn(&VerdictWatch) -> bool,
    ) -> Result<Instant> {
        self.wait_for(what, |story| {
            is_done(&story.verdicts).then_some(story.verdicts.at)
        })
        .await
    }

    /// Waits until `find` returns a value.
    async fn wait_for<T>(&mut self, what: &str, find: impl Fn(&Self) -> Option<T>) -> Result<T> {
        let wait = Wait::new(what);
        loop {
            if let Some(found) = find(self) {
                return Ok(found);
            }
            wait.check()?;
            self.next_event().await?;
        }
    }

    /// Calls the running nodes in turn, `first` before the others, until one answers.
    async fn call<T>(
        &mut self,
        what: &str,
        first: Option<NodeId>,
        call: impl AsyncFn(&Node) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T> {
        let wait = Wait::new(what);
        loop {
            let mut nodes: Vec<_> = self.nodes.running().collect();
            nodes.sort_by_key(|node| Some(node.id) != first);
            let mut last = String::new();
            for node in nodes {
                match call(node).await {
                    Ok(answer) => return Ok(answer.into_inner()),
                    // The nodes are starting or electing a leader.
                    Err(status) if is_transient(&status) => last = status.message().to_owned(),
                    Err(status) => return Err(status).context(what.to_owned()),
                }
            }
            wait.check().context(last)?;
            self.next_event().await?;
        }
    }

    /// Waits until all running nodes agree on a leader other than `dead`; returns it and its term.
    async fn elected(&mut self, dead: Option<NodeId>) -> Result<(NodeId, u64)> {
        let wait = Wait::new("the nodes agree on a leader");
        loop {
            if let Some((leader, term)) = self.nodes.leader().await
                && Some(leader) != dead
            {
                let fields = json!({ "node": leader, "term": term });
                self.print(
                    Kind::Leader,
                    &format!("node {leader} leads in term {term}"),
                    &fields,
                )?;
                return Ok((leader, term));
            }
            wait.check()?;
            self.next_event().await?;
        }
    }

    /// Waits until the second region has been up long enough to take over.
    async fn steady(&mut self) -> Result<()> {
        let wait = Wait::new("the second region is up long enough");
        let request = v1::ExplainRequest {
            service: SERVICE.to_owned(),
            to: String::new(),
            consistency: Consistency::Linearizable.into(),
            outage: false,
        };
        loop {
            let explain = async |node: &Node| node.verdicts().explain(request.clone()).await;
            let answer = self.call("the rules are explained", None, explain).await?;
            if answer
                .rules
                .iter()
                .any(|rule| rule.rule == "steady" && rule.outcome() == RuleOutcome::Pass)
            {
                return Ok(());
            }
            wait.check()?;
            self.next_event().await?;
        }
    }

    /// The service's switches, the oldest first.
    async fn switches(&mut self, first: Option<NodeId>) -> Result<Vec<v1::Switch>> {
        let request = v1::ListSwitchesRequest {
            service: SERVICE.to_owned(),
            limit: 0,
            consistency: Consistency::Linearizable.into(),
        };
        let list = async |node: &Node| node.verdicts().list_switches(request.clone()).await;
        let mut switches = self
            .call("the switches are listed", first, list)
            .await?
            .switches;
        switches.sort_by_key(|switch| switch.epoch);
        Ok(switches)
    }

    /// Waits for an accepted update after the first `known` ones that left the region's value.
    async fn updated(
        &mut self,
        known: usize,
        (region, address): (&str, Ipv4Addr),
    ) -> Result<Update> {
        let is_wanted = |update: &&Update| {
            update.outcome == ResponseCode::NoError
                && values(update, RECORD) == [address.to_string()]
        };
        let find = |story: &Self| {
            story
                .updates
                .borrow()
                .iter()
                .skip(known)
                .find(is_wanted)
                .cloned()
        };
        self.wait_for(
            &format!("the DNS server accepts an update to {region}"),
            find,
        )
        .await
    }

    /// Waits until the dead leader's update, which was held back, is refused.
    async fn late_update_refused(&mut self, known: usize) -> Result<()> {
        let find = |story: &Self| story.updates.borrow().get(known).cloned();
        let update = self
            .wait_for("the dead leader's update is refused", find)
            .await?;
        let is_refused = matches!(
            update.outcome,
            ResponseCode::NXRRSet | ResponseCode::YXRRSet
        );
        if !is_refused {
            self.violations.push(format!(
                "the dead leader's update ended with {}, not refused (6)",
                update.outcome
            ));
        }
        self.print_updates()?;
        let text = "the dead leader's update arrived late, and its condition no longer held";
        let epoch = fence(&update, RECORD).ok().map(|fence| fence.epoch.0);
        self.print(
            Kind::Check,
            text,
            &json!({ "refused": is_refused, "epoch": epoch }),
        )
    }

    /// Asks the DNS server as any resolver does, and checks the answer.
    async fn check_dns(&mut self, (region, address): (&str, Ipv4Addr)) -> Result<()> {
        let provider: quorate_rules::ProviderName = PROVIDER.parse()?;
        let servers = [(provider.clone(), vec![self.dns.address().into()])];
        let record = Record {
            provider,
            zone: ZONE.parse()?,
            name: RECORD.parse()?,
            rtype: "A".parse()?,
            ttl: 5,
        };
        let answers = NameserverClient::new(servers.into(), vec![])
            .ask_all(&record)
            .await;
        let answer: Vec<String> = match answers.into_iter().next().map(|answer| answer.answer) {
            Some(Answer::Values { values, .. }) => values.iter().map(ToString::to_string).collect(),
            other => bail!("the DNS server gave no values: {other:?}"),
        };
        let text = format!("{RECORD} answers {} ({region})", answer.join(" "));
        self.print(
            Kind::Dns,
            &text,
            &json!({ "name": RECORD, "answer": answer, "region": region }),
        )?;
        if answer != [address.to_string()] {
            self.violations.push(format!(
                "DNS answers {answer:?}, not {address} of {region} (5)"
            ));
        }
        Ok(())
    }
}

/// What the judge compares with.
fn expected() -> Expected {
    let value = |(region, address): (&str, Ipv4Addr)| (region.to_owned(), address.to_string());
    let switches = [
        ("adopt", FIRST.0),
        ("failover", SECOND.0),
        ("manual", FIRST.0),
    ];
    Expected {
        record: RECORD.to_owned(),
        cluster: CLUSTER.to_owned(),
        values: BTreeMap::from([value(FIRST), value(SECOND)]),
        switches: switches
            .map(|(cause, to)| (cause.to_owned(), to.to_owned()))
            .into(),
    }
}
