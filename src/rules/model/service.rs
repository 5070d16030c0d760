//! A validated service: what fails over as one.
//!
//! The reader of service files is the only way to a [`Service`]. The state checks only the times in it again,
//! because a time that is too long would stop every node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::bounds::Bounds;
use crate::model::guard::{Guard, GuardSource};
use crate::model::names::{AccessName, ActionName, RegionName, ServiceName};
use crate::model::record::{DomainName, Record, RecordType, RecordValue, RrSet};
use crate::model::step::{Gate, Promotion, Step, Work};
use crate::model::tolerance::Tolerance;
use crate::model::watched_dns::WatchedDns;
use crate::model::window::Window;

/// The longest time that a service file may name.
pub const LONGEST_TIME: Duration = Duration::from_hours(366 * 24);

/// How long a lease lasts, unless the policy says otherwise.
pub const LEASE: Duration = Duration::from_secs(30);
use crate::model::setup_check::SetupCheck;

/// How long the nameservers may take to answer a switch, unless the policy says otherwise.
pub const PUBLICATION_LIMIT: Duration = Duration::from_mins(1);

/// Records, regions in order of preference, and a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Unique in the cluster.
    pub name: ServiceName,
    /// What a switch changes; no two for the same provider, name and type. Empty only with `mode = "answer"`.
    pub records: Vec<Record>,
    /// At least two, in order of preference, each with values for every record.
    pub regions: Vec<Region>,
    /// When to switch.
    pub policy: Policy,
    /// What a rollout checks besides the probes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guards: Vec<Guard>,
    /// Decide as always, but write nothing: `mode = "observe"`. Another system moves the records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub observe_only: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gates: Vec<Gate>,
    /// In the order in which they run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
    /// Only without records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<Box<WatchedDns>>,
}

impl Service {
    /// Without records nothing is written: the provider's health checks ask the nodes which region is active.
    pub fn has_records(&self) -> bool {
        !self.records.is_empty()
    }

    /// Whether the records hold all regions that are up: `active = "all"`.
    pub fn is_active_active(&self) -> bool {
        self.policy.min_active.is_some()
    }

    pub fn has_steps(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Whether only one region can write, so that a switch has steps that cannot be undone.
    pub fn promotes(&self) -> bool {
        self.steps.iter().any(|step| step.phase.moves_writer())
    }

    /// Whether a step relies on writes stopping with the lease.
    pub fn needs_watchdog(&self) -> bool {
        self.steps
            .iter()
            .any(|step| matches!(step.work, Work::LeaseWait { .. }))
    }

    /// The actions that its gates, steps, guards and policy name.
    pub fn actions(&self) -> BTreeSet<&ActionName> {
        let of_gates = self.gates.iter().map(|gate| &gate.action);
        let of_steps = self.steps.iter().filter_map(Step::action);
        let of_guards = self.guards.iter().filter_map(|guard| match &guard.source {
            GuardSource::Action(action) => Some(action),
            GuardSource::Json { .. } | GuardSource::Program => None,
        });
        of_gates
            .chain(of_steps)
            .chain(of_guards)
            .chain(self.database_probe())
            .collect()
    }

    /// The region of that name.
    pub fn region(&self, name: &RegionName) -> Option<&Region> {
        self.regions.iter().find(|region| region.name == *name)
    }

    /// The tables of the regions that have one.
    pub fn tables(&self) -> impl Iterator<Item = &Table> {
        self.regions
            .iter()
            .filter_map(|region| region.dynamodb.as_ref())
    }

    /// The names of all regions but this one.
    pub fn regions_beside(&self, name: &RegionName) -> Vec<RegionName> {
        self.regions
            .iter()
            .map(|region| region.name.clone())
            .filter(|other| other != name)
            .collect()
    }

    /// The addresses that a probe of this region must not reach through a name, because only other regions have them.
    pub fn foreign_addresses(&self, region: &RegionName, probe: &Probe) -> Vec<IpAddr> {
        let is_name = |target: &&Target| target.host.parse::<IpAddr>().is_err();
        let (Some(own), Some(_)) = (self.region(region), probe.check.target().filter(is_name))
        else {
            return vec![];
        };
        let all = self.regions.iter().flat_map(Region::addresses);
        all.filter(|address| !own.has_address(*address)).collect()
    }

    /// The values and TTL of `record` while `region` is active.
    pub fn rrset(&self, record: &Record, region: &Region) -> Option<RrSet> {
        let values = region.values.get(&record.rtype)?.clone();
        Some(RrSet {
            ttl: record.ttl,
            values,
        })
    }

    /// The records whose fences both services would write. A name at a provider has one fence, whatever the types of its records,
    /// and that fence carries the epochs of one service.
    pub fn conflicts<'s>(&'s self, other: &'s Self) -> impl Iterator<Item = RecordConflict<'s>> {
        self.records
            .iter()
            .enumerate()
            .filter_map(|(index, record)| {
                let has_same_fence = |other: &&Record| other.shares_fence(record);
                Some(RecordConflict {
                    index,
                    record,
                    other: other.records.iter().find(has_same_fence)?,
                })
            })
    }
}

/// A record of one service that shares its fence with a record of another.
#[derive(Debug, Clone, Copy)]
pub struct RecordConflict<'s> {
    /// The place of the record in its service.
    pub index: usize,
    pub record: &'s Record,
    /// The record of the other service.
    pub other: &'s Record,
}

/// One deployment of the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Region {
    /// Unique in the service.
    pub name: RegionName,
    /// The values that the service's records take, by type.
    pub values: BTreeMap<RecordType, BTreeSet<RecordValue>>,
    /// The checks of the region, at least one.
    pub probes: Vec<Probe>,
    /// How many of them must pass, besides that of the database; `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub need: Option<usize>,
    /// Dead addresses leave the records one by one, as long as so many stay. `None`: the region fails as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_up: Option<usize>,
    /// The table whose replica must be active here before traffic comes.
    pub dynamodb: Option<Table>,
}

impl Region {
    pub fn has_address(&self, address: IpAddr) -> bool {
        let values = self.values.get(&Family::of(address).record_type());
        values.is_some_and(|values| values.contains(&address.into()))
    }

    /// The one of its addresses that a probe tests. `None` if the probe is about the region as a whole.
    pub fn address_of(&self, probe: &Probe) -> Option<IpAddr> {
        let address = probe
            .address
            .or_else(|| probe.check.target()?.host.parse().ok())?;
        self.has_address(address).then_some(address)
    }

    /// The addresses that can fail alone: those with a probe, if there are several.
    pub fn tested_addresses(&self) -> BTreeSet<IpAddr> {
        if self.probes.len() < 2 {
            return BTreeSet::new();
        }
        let tested: BTreeSet<_> = self
            .probes
            .iter()
            .filter_map(|probe| self.address_of(probe))
            .collect();
        if tested.len() < 2 {
            BTreeSet::new()
        } else {
            tested
        }
    }

    /// How many of its tested addresses share a record, at most. The IPv4 and the IPv6 address of one server share none.
    pub fn most_tested_in_a_record(&self) -> usize {
        let tested = self.tested_addresses();
        let ipv4 = tested.iter().filter(|address| address.is_ipv4()).count();
        ipv4.max(tested.len() - ipv4)
    }

    /// How many of its listed probes may fail while it is up.
    pub fn spare_probes(&self) -> usize {
        self.need
            .map_or(0, |need| self.listed_probes().saturating_sub(need.max(1)))
    }
}

/// A DynamoDB table in one AWS region.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Table {
    pub table: String,
    /// The AWS region's name.
    pub region: String,
}

/// `sessions in eu-west-3`
impl Table {
    /// Its name among the zones of a self-check.
    pub fn place(&self) -> String {
        format!("table {self}")
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.table, self.region)
    }
}

/// A repeated check of one endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// From the start of one probe to the start of the next.
    pub interval: Duration,
    /// How long an answer may take, in all; less than the interval.
    pub timeout: Duration,
    /// Shared, because the service, its endpoint, the catalogue and the schedule each have the probe.
    pub check: Arc<Check>,
    /// An answer that takes longer passes, but is a lapse.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_latency: Option<Duration>,
    /// The only addresses of a name that are tried; `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub family: Option<Family>,
    /// The address of the region that it tests, if that is not the one to which it connects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
}

impl Probe {
    /// A probe without a limit on latency, at any address of its target.
    pub fn new(interval: Duration, timeout: Duration, check: Check) -> Self {
        Self {
            interval,
            timeout,
            check: check.into(),
            max_latency: None,
            family: None,
            address: None,
        }
    }
}

/// A version of IP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Family {
    V4,
    V6,
}

impl Family {
    pub fn of(address: IpAddr) -> Self {
        if address.is_ipv4() {
            Self::V4
        } else {
            Self::V6
        }
    }

    /// The type of the records with such addresses.
    pub fn record_type(self) -> RecordType {
        match self {
            Self::V4 => RecordType::A,
            Self::V6 => RecordType::Aaaa,
        }
    }
}

/// The address of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// A host name or an address (IPv6 without brackets).
    pub host: String,
    pub port: u16,
}

/// `host:port`
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

/// The kinds of probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Check {
    Http(HttpCheck),
    Tcp(TcpCheck),
    Dns(DnsCheck),
    /// The standard gRPC health check (`grpc.health.v1.Health/Check`).
    Grpc(GrpcCheck),
    /// A consistent read of one item.
    Dynamodb(DynamodbCheck),
    /// From cluster version 1 on.
    Database(DatabaseCheck),
}

impl Check {
    /// Where the probe connects to, if the service file says so.
    pub fn target(&self) -> Option<&Target> {
        match self {
            Self::Http(check) => Some(&check.target),
            Self::Tcp(check) => Some(&check.target),
            Self::Dns(check) => Some(&check.target),
            Self::Grpc(check) => Some(&check.target),
            Self::Dynamodb(_) | Self::Database(_) => None,
        }
    }

    pub fn tls(&self) -> Option<&Tls> {
        match self {
            Self::Http(HttpCheck { tls, .. }) | Self::Grpc(GrpcCheck { tls, .. }) => tls.as_ref(),
            Self::Tcp(_) | Self::Dns(_) | Self::Dynamodb(_) | Self::Database(_) => None,
        }
    }

    pub fn access(&self) -> Option<&Access> {
        match self {
            Self::Http(HttpCheck { access, .. }) | Self::Grpc(GrpcCheck { access, .. }) => {
                Some(access)
            }
            Self::Tcp(_) | Self::Dns(_) | Self::Dynamodb(_) | Self::Database(_) => None,
        }
    }
}

/// Its name in messages: `https://203.0.113.10/health`. The query is left out, because it may be long.
impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(check) => {
                let scheme = if check.tls.is_some() { "https" } else { "http" };
                let path = check.path.split('?').next().unwrap_or_default();
                write!(f, "{scheme}://{}{path}", check.address())
            }
            Self::Tcp(check) => write!(f, "tcp {}", check.target),
            Self::Dns(check) => write!(f, "dns {}", check.target),
            Self::Grpc(check) => write!(f, "grpc {}", check.target),
            Self::Dynamodb(check) => write!(f, "dynamodb {}", check.table),
            Self::Database(check) => write!(f, "database, action {}", check.action),
        }
    }
}

/// What a request needs to reach a protected endpoint. The nodes' files have what the names stand for.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Request headers (lower-case name) that are no secret.
    pub headers: BTreeMap<String, String>,
    /// Those that are.
    pub secrets: Vec<AccessName>,
    pub proxy: Option<AccessName>,
}

impl Access {
    pub fn is_open(&self) -> bool {
        *self == Self::default()
    }
}

/// TLS options of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tls {
    /// The name to send and to verify: by default the Host header, else the target's host.
    pub server_name: String,
    /// Accept a certificate that does not verify (the expiry is still checked).
    pub insecure: bool,
    /// A certificate that expires sooner causes a warning.
    pub min_validity: Duration,
    /// The only authorities that are trusted; `None`: the public ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<AccessName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<AccessName>,
}

/// An HTTP request. It passes when everything that is configured matches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpCheck {
    /// Where to connect.
    pub target: Target,
    /// `Some` for https.
    pub tls: Option<Tls>,
    /// The Host header (and `:authority`); the target's when `None`.
    pub host: Option<String>,
    /// Path and query, beginning with `/`.
    pub path: String,
    /// `GET`, `HEAD` or `POST`.
    pub method: String,
    /// The status codes that pass.
    pub statuses: BTreeSet<u16>,
    /// JSON pointers (RFC 6901) into the body, each with the value that it must have.
    pub json: BTreeMap<String, Scalar>,
    /// Response headers (lower-case name) and the value that each must have.
    pub headers: BTreeMap<String, String>,
    /// What the body must contain.
    pub body: Option<String>,
    /// How many redirects to follow within the same host; 0 by default.
    pub redirects: u8,
    /// JSON pointers into the body, each with the limits of the number there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limits: BTreeMap<String, Bounds>,
    /// What a `POST` sends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_body: Option<String>,
    /// Whether it speaks HTTP/2 instead of HTTP/1.1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_http2: bool,
    #[serde(default, skip_serializing_if = "Access::is_open")]
    pub access: Access,
}

impl HttpCheck {
    /// A plain `GET` that wants status 200.
    pub fn get(target: Target, path: &str) -> Self {
        Self {
            target,
            tls: None,
            host: None,
            path: path.to_owned(),
            method: "GET".to_owned(),
            statuses: [200].into(),
            json: BTreeMap::new(),
            headers: BTreeMap::new(),
            body: None,
            redirects: 0,
            limits: BTreeMap::new(),
            request_body: None,
            is_http2: false,
            access: Access::default(),
        }
    }

    pub fn default_port(&self) -> u16 {
        if self.tls.is_some() { 443 } else { 80 }
    }

    /// The target as it stands in a URL: without the default port.
    pub fn address(&self) -> String {
        let address = self.target.to_string();
        match address.rsplit_once(':') {
            Some((host, _)) if self.target.port == self.default_port() => host.to_owned(),
            _ => address,
        }
    }

    /// Whether values in the body are compared.
    pub fn needs_json(&self) -> bool {
        !self.json.is_empty() || !self.limits.is_empty()
    }
}

/// A JSON scalar.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Scalar {
    Bool(bool),
    Integer(i64),
    Text(String),
}

/// A TCP connection. It passes when it is made and, if configured, the answer contains the text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TcpCheck {
    /// Where to connect.
    pub target: Target,
    /// The text to send first.
    pub send: Option<String>,
    /// What the first 64 KiB of the answer must contain.
    pub expect: Option<String>,
}

/// A DNS query. It passes when the server answers NOERROR and, if configured, with exactly these values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DnsCheck {
    pub target: Target,
    pub name: DomainName,
    pub rtype: RecordType,
    /// The expected answer; if empty, any answer with a value passes.
    pub values: BTreeSet<RecordValue>,
}

/// A gRPC health check. It passes when the service is SERVING.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrpcCheck {
    /// Where to connect.
    pub target: Target,
    /// `Some` for TLS.
    pub tls: Option<Tls>,
    /// The service asked for; empty for the server as a whole.
    pub service: String,
    #[serde(default, skip_serializing_if = "Access::is_open")]
    pub access: Access,
}

/// A read of one item. It passes when the table answers, whether or not the item exists.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DynamodbCheck {
    pub table: Table,
    /// The whole key, by attribute.
    pub key: BTreeMap<String, Scalar>,
}

/// The `check` of an action, which passes while the region's database answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseCheck {
    pub action: ActionName,
    pub service: ServiceName,
    pub region: RegionName,
}

/// When the cluster switches a service. Each field comes from a row of `POLICY_KEYS`, in the reader of service files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Consecutive failures that make a site's opinion down.
    pub fall: u32,
    /// The 20 of `fall = "5 of 20"`: traffic also moves when `fall` of so many probes fail or are slow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fall_among: Option<u32>,
    /// How long `fall` failures take when the sites probe faster to confirm one; `None`: the probes keep their
    /// intervals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirm: Option<Duration>,
    /// Consecutive successes that make a site's opinion up.
    pub rise: u32,
    /// How many sites must agree.
    pub quorum: Quorum,
    /// How long a region that came back must stay up before it may take over. It grows with each switch, see `steady`.
    pub steady: Duration,
    /// Whether traffic returns to a preferred region automatically.
    pub failback: Failback,
    /// For how long (in log time) an observation counts; `None`: three intervals and a timeout of the probe.
    pub opinion_ttl: Option<Duration>,
    /// How far the candidate's table may lag behind (gate `dynamodb-lag`).
    pub max_replication_lag: Option<Duration>,
    /// What to do when a gate has too little data.
    pub gate_unknown: GateUnknown,
    /// For how long after the verdict a gate holds a failover; `None`: until it passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_gate_hold: Option<Duration>,
    /// What to do about a record that was changed outside Quorate.
    pub drift: DriftPolicy,
    /// How long after a decision its nameservers may answer something else before that is an alarm; `None`: it follows from
    /// the provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_publication: Option<Duration>,
    /// Whether a switch is over once the providers hold it, because no nameserver that the nodes reach shows the records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_nameservers: bool,
    /// How often the leader compares provider and state.
    pub reconcile: Duration,
    /// Maintenance windows, in which no automatic switch happens.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<Window>,
    /// When to fail over and back for real, although everything is healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub practice: Option<Practice>,
    /// With `active = "all"`, how many regions stay in the records even if they are down. `None`: one region is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_active: Option<usize>,
    /// `None`: [`LEASE`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Duration>,
    #[serde(default, skip_serializing_if = "Promotion::is_default")]
    pub promotion: Promotion,
    /// Whether regions or servers that die in turn under the traffic all get it for a while: `overload = "spread"`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spreads_overload: bool,
    /// The checks of the set-up that are not made. From version 3 on.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub waived_checks: BTreeSet<SetupCheck>,
}

/// A weekly practice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Practice {
    /// When it may begin.
    pub window: Window,
    /// Who enabled it, as in that person's certificate.
    pub by: String,
}

impl Policy {
    pub fn lease_length(&self) -> Duration {
        self.lease.unwrap_or(LEASE)
    }

    /// For how long an observation of this probe counts.
    pub(crate) fn ttl_of_opinions(&self, probe: &Probe) -> Duration {
        let three_probes = probe.interval.saturating_mul(3);
        self.opinion_ttl
            .unwrap_or(three_probes.saturating_add(probe.timeout))
    }

    /// How many lapses move traffic; `None` if only outages do.
    pub fn tolerance(&self) -> Option<Tolerance> {
        Some(Tolerance {
            fall: self.fall,
            among: self.fall_among?,
        })
    }

    /// How long after a decision the nameservers may answer something else before that is an alarm. `usual` is what their provider
    /// needs. OVH's users have measured up to twice that.
    pub fn publication_limit(&self, usual: Option<Duration>) -> Duration {
        let of_provider = usual.unwrap_or_default().saturating_mul(3);
        self.max_publication
            .unwrap_or(PUBLICATION_LIMIT.max(of_provider))
    }

    /// The time between two probes while no site knows yet whether a failure lasts.
    pub fn confirm_interval(&self, probe: &Probe) -> Duration {
        // A database that restarts must not be dead within a second, and each of its probes may start a program.
        if probe.is_of_database() {
            return probe.interval;
        }
        let steps = self.fall.saturating_sub(1).max(1);
        self.confirm.map_or(probe.interval, |confirm| {
            probe.interval.min(confirm / steps)
        })
    }
}

/// How many sites of the electorate must agree on a verdict. Never less than a majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quorum {
    /// More than half of the sites.
    Majority,
    /// This many, or a majority if that is more.
    AtLeast(u32),
    All,
}

/// Who moves traffic back to a preferred region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failback {
    /// An operator.
    Manual,
    /// The cluster, once the region has been up for long.
    Automatic,
}

/// What an automatic switch does when a gate has too little data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum GateUnknown {
    /// It waits.
    Hold,
    /// It goes on as if the gate passed.
    Pass,
}

/// What the leader does about drift.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DriftPolicy {
    /// Reports it and changes nothing.
    Alarm,
    /// Writes the committed values again, under a new epoch.
    Correct,
}
