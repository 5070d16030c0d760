//! A node's own configuration: TOML to a validated [`Config`].
//!
//! All errors are reported at once, each with its line, and unknown keys are refused. Credentials are loaded here too, so a
//! node either starts with everything that it needs or not at all. Services and members are not configured here: they are in
//! the cluster's log.

mod dynamodb;
mod email;
mod http_access;
mod notify;
mod page_url;
mod provider;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use dynamodb::DynamodbSection;
pub use http_access::{HttpAccess, HttpTls};
pub use page_url::PageUrl;

use quorate_actions::Definitions;
use quorate_base::problem::Segment;
use quorate_base::problem::{self, Problem, Warning};
use quorate_base::runtime::telemetry::{LogFormat, LogSection};
use quorate_base::secret::Environment;
use quorate_base::settings::diagnostic::{Diagnostic, Problems};
use quorate_base::settings::{Document, MAX_BYTES, Table, Value, absolute};
use quorate_base::{permissions, text_file, url};
use quorate_notify::Channel;
use quorate_probe::access::{self, ProbeAccess};
use quorate_probe::networks::{self, Networks};
use quorate_providers::config::ProviderConfig;
use quorate_rules::{ClusterId, NodeId, Probe, ProviderName, Site, Target};
use quorate_service_file::validate::ProbeDraft;
use quorate_stored::recording::Retention;

/// The configuration of one node.
#[derive(Debug)]
pub struct Config {
    pub node: NodeSection,
    pub tls: TlsSection,
    pub timing: Timing,
    /// `[[control]]`: independent endpoints. A node that cannot reach them declares itself blind.
    pub controls: Vec<Probe>,
    /// `[probes]`: where probes may connect to, the controls included.
    pub probes: Networks,
    /// The tables within `[probes]`.
    pub probe_access: ProbeAccess,
    /// `[provider.NAME]`
    pub providers: BTreeMap<ProviderName, ProviderConfig>,
    pub log: LogSection,
    pub dynamodb: DynamodbSection,
    /// `[history]`; `None` when it is off.
    pub history: Option<Retention>,
    /// The keys of `[node]` that protect the HTTP port.
    pub http_access: HttpAccess,
    /// `[notify.NAME]`: how people get notices.
    pub channels: Vec<Channel>,
    /// `[action.NAME]`: what steps, gates and guards can name.
    pub actions: Definitions,
}

/// Who and where this node is.
#[derive(Debug)]
pub struct NodeSection {
    /// The cluster's identity, the same on all its nodes; written into every fence.
    pub cluster: ClusterId,
    /// This node's number; never used again.
    pub id: NodeId,
    /// Where it runs; votes are counted by site.
    pub site: Site,
    /// The directory of its store, absolute.
    pub data: PathBuf,
    /// Where peers and clients are served (gRPC, mTLS).
    pub listen: SocketAddr,
    /// How peers and clients reach it.
    pub advertise: Target,
    /// Where metrics and health are served (HTTP); `None` when off.
    pub http: Option<SocketAddr>,
    /// Whether that port speaks HTTPS.
    pub has_https: bool,
    /// Where people open the status page; `None` if they cannot.
    pub page_url: Option<PageUrl>,
    /// Where the health checks of DNS providers ask about services without records (HTTP); `None` when off.
    pub public_http: Option<SocketAddr>,
    /// Whether `/metrics` has the durations of the probes.
    pub has_probe_metrics: bool,
}

/// The files of mutual TLS (PEM), absolute paths.
#[derive(Debug, Clone)]
pub struct TlsSection {
    /// The CA that issues all certificates.
    pub ca: PathBuf,
    /// This node's certificate.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// `[timing]`, which must be the same on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The longest usual round trip between two sites. Heartbeats and elections follow from it.
    pub round_trip: Duration,
    /// The interval between reports of this node while nothing changes.
    pub report: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            round_trip: Duration::from_millis(100),
            report: Duration::from_secs(2),
        }
    }
}

/// Why a configuration could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read {}: {error}{}", path.display(), if error.kind() == io::ErrorKind::NotFound { "; `quorated setup` creates it" } else { "" })]
    Unreadable { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Wrong(#[from] Problems),
}

impl ConfigError {
    /// Whether a control is written correctly, and this node could not probe it.
    pub fn refuses_a_control(&self) -> bool {
        let Self::Wrong(problems) = self else {
            return false;
        };
        problems.iter().any(|problem| matches!(problem.path.0.as_slice(), [Segment::Key(key), Segment::Index(_)] if key == "control"))
    }
}

/// Loads a configuration file with its credentials. Also returns warnings.
pub fn load(path: &Path) -> Result<(Config, Vec<Diagnostic>), ConfigError> {
    let text = read_text(path)?;
    parse(&text, &|name| std::env::var(name).ok())
        .map_err(|problems| problems.in_file(path.display().to_string()).into())
}

/// Loads `[node]` and `[tls]` alone, for commands that need no credentials.
pub fn load_node(path: &Path) -> Result<(NodeSection, TlsSection), ConfigError> {
    parse_node(&read_text(path)?)
        .map_err(|problems| problems.in_file(path.display().to_string()).into())
}

/// As [`load_node`], from a text.
pub fn parse_node(text: &str) -> Result<(NodeSection, TlsSection), Problems> {
    let document = Document::parse(text, Some("provider"))?;
    let read_node = |table: &Table<'_, '_>| {
        http_access::skip(table);
        node(table)
    };
    let node = document.read(|file| {
        file.ignore_rest();
        let node = file
            .need("node")
            .and_then(|value| value.table(read_node))
            .flatten();
        node.zip(
            file.need("tls")
                .and_then(|value| value.table(tls))
                .flatten(),
        )
    });
    document.finish(node)
}

/// The text of a configuration file.
pub fn read_text(path: &Path) -> Result<String, ConfigError> {
    text_file::read(path, MAX_BYTES as u64).map_err(|error| ConfigError::Unreadable {
        path: path.to_owned(),
        error: permissions::explain_read(path, error),
    })
}

/// Reads a configuration with its credentials. Also returns warnings.
///
/// # Node file: The `top` table
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `node` | [table](#node) | required | identity and ports |
/// | `tls` | [table](#tls) | required | its certificate |
/// | `timing` | [table](#timing) | | elections and reports |
/// | `control` | [tables](#control) | none, with a warning | checks of the node's own network |
/// | `probes` | [table](#probes) | | what probes may reach, and their credentials |
/// | `provider` | [named tables](#providername) | none | DNS providers |
/// | `notify` | [named tables](#notifyname) | none | channels for alerts |
/// | `action` | [named tables](#actionname) | none | programs and requests for steps, gates and guards |
/// | `dynamodb` | [table](#dynamodb) | | access to DynamoDB |
/// | `history` | [table](#history) | | the recording for `history replay` |
/// | `log` | [table](#log) | | the node's log |
pub fn parse(
    text: &str,
    environment: Environment<'_>,
) -> Result<(Config, Vec<Diagnostic>), Problems> {
    let document = Document::parse(text, Some("provider"))?;
    let (build, controls) = document.read(|file| {
        let read_node =
            |table: &Table<'_, '_>| (node(table), http_access::read(table, environment));
        let (node, http_access) = file
            .need("node")
            .and_then(|value| value.table(read_node))
            .unwrap_or_default();
        let tls = file
            .need("tls")
            .and_then(|value| value.table(tls))
            .flatten();
        let timing = file.table("timing", timing).unwrap_or_default();
        let providers = file
            .table("provider", |table| provider::all(table, environment))
            .unwrap_or_default();
        let channels = file
            .table("notify", |table| notify::all(table, environment))
            .unwrap_or_default();
        let actions = file
            .table("action", |table| Definitions::read(table, environment))
            .unwrap_or_default();
        let log = file.table("log", log).unwrap_or_default();
        let read_probes =
            |table: &Table<'_, '_>| (networks::read(table), access::read(table, environment));
        let (probes, probe_access) = file
            .table("probes", read_probes)
            .unwrap_or_else(|| (Some(Networks::default()), ProbeAccess::default()));
        let dynamodb = file.table("dynamodb", |table| dynamodb::read(table, environment));
        let dynamodb = dynamodb.unwrap_or_else(|| Some(DynamodbSection::default()));
        let history = file
            .table("history", history)
            .unwrap_or_else(|| Some(Retention::default()));
        let build = move |controls| {
            let (node, tls, probes, dynamodb) = (node?, tls?, probes?, dynamodb?);
            Some(Config {
                node,
                tls,
                timing,
                controls,
                probes,
                probe_access,
                providers,
                log,
                dynamodb,
                history,
                http_access,
                channels,
                actions,
            })
        };
        (build, file.tables("control", quorate_service_file::probe))
    });
    let mut warnings = Vec::new();
    let controls = self::controls(&document, &controls, &mut warnings);
    let config = controls.and_then(build);
    if let Some(config) = &config {
        document.validated(check_controls(config));
        let found = config.http_access.warnings(config.node.http);
        warnings.extend(found.map(|warning| document.place(warning)));
    }
    document.finish(config.map(|config| (config, warnings)))
}

/// Validates the controls. The whole file must have been read, so that unreadable keys are known.
///
/// # Node file: `control`
///
/// A control is a probe that tests the node's own network. It takes the keys of [`region.probe`](service-file.md#regionprobe).
/// While most controls fail, the site is [blind](switching.md#whose-failures-count).
///
/// Configure at least two well-known endpoints that share no network with your regions. Use a host name in one, to [test the resolver](probes.md#a-nodes-own-trouble).
fn controls(
    document: &Document<'_>,
    drafts: &[ProbeDraft],
    warnings: &mut Vec<Diagnostic>,
) -> Option<Vec<Probe>> {
    let list = problem::Path::default().key("control");
    if drafts.is_empty() {
        let message =
            "without [[control]] a node tells its own isolation from an outage by its peers alone"
                .to_owned();
        warnings.push(document.place(Warning {
            path: list.clone(),
            message,
        }));
    }
    let mut probes = Vec::new();
    for (i, draft) in drafts.iter().enumerate() {
        let validated = document.validated(draft.validate(&list.index(i)));
        probes.push(validated.map(|(probe, found)| {
            warnings.extend(found.into_iter().map(|warning| document.place(warning)));
            probe
        }));
    }
    probes.into_iter().collect()
}

/// A control that probes may not reach, or whose secret is missing, would make this node blind.
fn check_controls(config: &Config) -> Result<(), Vec<Problem>> {
    let mut problems = Vec::new();
    for (i, control) in config.controls.iter().enumerate() {
        let address = control
            .check
            .target()
            .and_then(|target| target.host.parse().ok());
        let refusal = address.and_then(|address| config.probes.check(address).err());
        if let Some(message) = refusal.or_else(|| config.probe_access.find(&control.check).err()) {
            let path = problem::Path::default().key("control").index(i);
            problems.push(Problem {
                path,
                message,
                hint: None,
                because: Vec::new(),
            });
        }
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems)
    }
}

/// # Node file: `node`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `cluster` | name | required | the same on all nodes. Every [marker](guarantees.md#the-marker) contains it |
/// | `id` | 1 or more | required | unique in the cluster. Never reuse an id |
/// | `site` | name | required | where the node runs. Each site has one vote |
/// | `data` | path | required | the data directory |
/// | `listen` | `ADDRESS:PORT` | required | gRPC, for nodes and `quoratectl` |
/// | `advertise` | `HOST:PORT` | `listen`; required if that is `0.0.0.0` or `[::]` | how others reach this node |
/// | `http` | `ADDRESS:PORT` or `"off"` | `"127.0.0.1:7701"` | the [HTTP port](http.md) |
/// | `http_certificate`, `http_key` | path | none | PEM files. With both, the HTTP port speaks only HTTPS |
/// | `http_token_file`, `http_token_env` | secret | none | bearer tokens, one per line. Each has 16 or more ASCII characters, and no space |
/// | `http_password_file`, `http_password_env` | secret | none | the password of the status page, of 12 or more characters |
/// | `page_url` | URL | the address of `http` | where alerts and sign-in links [lead](phone.md). `{site}` and `{host}` stand for each node's own |
/// | `probe_metrics` | `true` or `false` | `true` | whether `/metrics` has [the durations of the probes](monitoring.md#prometheus) |
/// | `public_http` | `ADDRESS:PORT` or `"off"` | `"off"` | the [public port](http.md#the-public-port) |
fn node(table: &Table<'_, '_>) -> Option<NodeSection> {
    let cluster = table.need("cluster").and_then(|value| value.parse());
    let id = table.need("id").and_then(|value| node_id(&value));
    let site = table.need("site").and_then(|value| value.parse());
    let data = table.need("data").and_then(|value| absolute(&value));
    let listen = table.need("listen").and_then(|value| socket(&value));
    let written = table.get("advertise");
    let advertise = written
        .as_ref()
        .map(|value| value.read(|text| url::target(text, None)));
    let advertise = match (advertise, listen) {
        (Some(written), _) => written,
        (None, Some(listen)) if listen.ip().is_unspecified() => {
            table.need_one_of(
                &["advertise"],
                format!(
                    "`advertise` is missing: nobody can connect to {}",
                    listen.ip()
                ),
                Some("add advertise = \"host:port\", as peers and clients reach this node"),
            );
            None
        }
        (None, listen) => listen.map(|listen| Target {
            host: listen.ip().to_string(),
            port: listen.port(),
        }),
    };
    let optional_port = |key, default| match table.get(key) {
        None => Some(default),
        Some(value) if value.raw().as_str() == Some("off") => Some(None),
        Some(value) => socket(&value).map(Some),
    };
    let http = optional_port("http", Some(SocketAddr::from(([127, 0, 0, 1], 7701))));
    let public_http = optional_port("public_http", None);
    let ports = [
        ("listen", listen),
        ("http", http.flatten()),
        ("public_http", public_http.flatten()),
    ];
    refuse_shared_ports(table, &ports);
    let has_probe_metrics = table.boolean("probe_metrics").unwrap_or(true);
    let has_https = http_access::has_certificate(table);
    let page_url = match table.get("page_url") {
        Some(value) => value.read(str::parse),
        None => http
            .flatten()
            .zip(advertise.as_ref())
            .and_then(|(port, own)| PageUrl::of_port(port, has_https, &own.host)),
    };
    Some(NodeSection {
        cluster: cluster?,
        id: id?,
        site: site?,
        data: data?,
        listen: listen?,
        advertise: advertise?,
        http: http?,
        has_https,
        page_url,
        public_http: public_http?,
        has_probe_metrics,
    })
}

fn refuse_shared_ports(table: &Table<'_, '_>, ports: &[(&str, Option<SocketAddr>)]) {
    for (i, (key, address)) in ports.iter().enumerate() {
        for (other_key, other) in &ports[i + 1..] {
            if let (Some(a), Some(b)) = (address, other)
                && a.port() == b.port()
                && (a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified())
            {
                let message = format!("{key} ({a}) and {other_key} ({b}) cannot share a port");
                table.refuse(message, None);
            }
        }
    }
}

fn node_id(value: &Value<'_, '_>) -> Option<NodeId> {
    let id = value.integer()?;
    let id = u64::try_from(id).ok().filter(|id| *id > 0);
    if id.is_none() {
        value.refuse("a node's id is 1 or more", None);
    }
    id
}

fn socket(value: &Value<'_, '_>) -> Option<SocketAddr> {
    let address = value
        .text()?
        .trim()
        .parse::<SocketAddr>()
        .ok()
        .filter(|address| address.port() > 0);
    if address.is_none() {
        value.refuse(
            "this is not an address and a port",
            Some("write \"0.0.0.0:7700\" or \"[::]:7700\""),
        );
    }
    address
}

/// # Node file: `tls`
///
/// `quoratectl pki` makes these PEM files. See [Certificates](care.md#certificates) for renewal.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `ca` | path | required | the cluster's CA |
/// | `certificate`, `key` | path | required | this node's certificate and its key |
fn tls(table: &Table<'_, '_>) -> Option<TlsSection> {
    let file = |key| table.need(key).and_then(|value| absolute(&value));
    let (ca, certificate, key) = (file("ca"), file("certificate"), file("key"));
    Some(TlsSection {
        ca: ca?,
        certificate: certificate?,
        key: key?,
    })
}

/// # Node file: `timing`
///
/// Give all nodes the same values.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `round_trip` | 10 ms to 5 s | `"100ms"` | the time between two heartbeats, and the least round trip that is assumed. It sets the [election timeout](speed.md#the-leader-is-lost) |
/// | `report` | 100 ms to 10 s | `"2s"` | the longest time between two reports to the leader. A node reports changes at once, and more often in an outage or for a short `opinion_ttl` |
fn timing(table: &Table<'_, '_>) -> Timing {
    const LONGEST_ROUND_TRIP: Duration = Duration::from_secs(5);
    let default = Timing::default();
    let within = |key, low, high| {
        table
            .get(key)
            .and_then(|value| value.duration_within(low, high))
    };
    let round_trip = within("round_trip", Duration::from_millis(10), LONGEST_ROUND_TRIP);
    Timing {
        round_trip: round_trip.unwrap_or(default.round_trip),
        report: within(
            "report",
            Duration::from_millis(100),
            Duration::from_secs(10),
        )
        .unwrap_or(default.report),
    }
}

/// # Node file: `log`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `level` | `"error"`, `"warn"`, `"info"`, `"debug"` or `"trace"` | `"info"` | the minimum severity |
/// | `format` | `"text"` or `"json"` | `"text"` | the format of each line |
///
/// The variable `RUST_LOG` replaces `level`, also for single modules: `RUST_LOG=warn,quorate::raft=debug`. Each line of the log names its module.
///
/// A slow reader of stderr delays no failover. Up to 20,000 lines wait for it. The node drops further lines, and logs how many it dropped.
fn log(table: &Table<'_, '_>) -> LogSection {
    let level = |value: &Value<'_, '_>| {
        value.read(|text| match text.to_ascii_lowercase().as_str() {
            "error" => Ok(tracing::Level::ERROR),
            "warn" => Ok(tracing::Level::WARN),
            "info" => Ok(tracing::Level::INFO),
            "debug" => Ok(tracing::Level::DEBUG),
            "trace" => Ok(tracing::Level::TRACE),
            _ => Err("the levels are error, warn, info, debug and trace".to_owned()),
        })
    };
    let format = |value: &Value<'_, '_>| {
        value.read(|text| match text.to_ascii_lowercase().as_str() {
            "text" => Ok(LogFormat::Text),
            "json" => Ok(LogFormat::Json),
            _ => Err("the formats are text and json".to_owned()),
        })
    };
    LogSection {
        level: table
            .get("level")
            .as_ref()
            .and_then(level)
            .unwrap_or(tracing::Level::INFO),
        format: table
            .get("format")
            .as_ref()
            .and_then(format)
            .unwrap_or(LogFormat::Text),
    }
}

/// `None` when the history is off.
///
/// # Node file: `history`
///
/// The node records the cluster's changes in `history/` under its data directory, for [replay](history.md#what-would-another-policy-have-done).
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `enabled` | boolean | `true` | whether it records |
/// | `keep` | 1 h to 400 days | `"7d"` | how long it keeps the recording |
/// | `size_mib` | 8 to 65,536 | 256 | the maximum size on disk |
fn history(table: &Table<'_, '_>) -> Option<Retention> {
    let default = Retention::default();
    let enabled = table.boolean("enabled").unwrap_or(true);
    let keep = table.get("keep");
    let (shortest, longest) = (Duration::from_hours(1), Duration::from_hours(400 * 24));
    let keep = keep.map_or(Some(default.keep), |value| {
        value.duration_within(shortest, longest)
    });
    let bytes = table.get("size_mib").map_or(Some(default.bytes), |value| {
        let mib = u64::try_from(value.integer()?)
            .ok()
            .filter(|mib| (8..=65_536).contains(mib));
        if mib.is_none() {
            value.refuse(
                "the history takes from 8 to 65536 MiB",
                Some("write enabled = false to have none"),
            );
        }
        mib.map(|mib| mib << 20)
    });
    Some(Retention {
        keep: keep?,
        bytes: bytes?,
    })
    .filter(|_| enabled)
}
