//! Three real nodes on loopback: each is a process with its own certificate, configuration, store and log.

use std::fs::{self, OpenOptions};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use data_encoding::BASE64;
use futures::future::join_all;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use crate::node;
use quorate_base::runtime::telemetry;
use quorate_base::tls::{ANY_NODE, Identity, PeerTls, Role, pki};
use quorate_config as config;
use quorate_proto::v1::admin_service_client::AdminServiceClient;
use quorate_proto::v1::verdict_service_client::VerdictServiceClient;
use quorate_proto::v1::{ListMembersRequest, ListMembersResponse};
use quorate_raft as raft;
use quorate_rules::{ClusterId, NodeId};

/// The cluster's id, which its fences carry.
pub const CLUSTER: &str = "demo";
/// The DNS provider in every node's configuration.
pub const PROVIDER: &str = "main";
/// The key that updates are signed with.
pub const KEY_NAME: &str = "quorate-demo";
/// The sites, in the order of node ids.
const SITES: [&str; 3] = ["paris", "frankfurt", "dublin"];
/// The certificates are valid for this many days.
const DAYS: u32 = 1;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes and their files. Dropping it kills the nodes and removes the files.
pub struct Nodes {
    // Fields are dropped in this order: first the processes, then their files.
    nodes: Vec<Node>,
    directory: TempDir,
}

pub struct Node {
    pub id: NodeId,
    pub site: &'static str,
    pub grpc: SocketAddr,
    /// Where it serves its status page.
    pub http: SocketAddr,
    home: PathBuf,
    channel: Channel,
    process: Option<Child>,
}

impl Nodes {
    /// Writes certificates, configurations and stores. Starts nothing. `keep`: the files stay when this is dropped.
    pub fn prepare(dns_server: SocketAddr, secret: &[u8], keep: bool) -> Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("quorate-demo-")
            .disable_cleanup(keep)
            .tempdir()
            .context("no temporary directory")?;
        let path = directory.path();
        let cluster: ClusterId = CLUSTER.parse()?;
        let pki = path.join("pki");
        let ca = pki::init(&pki, &cluster, DAYS)?;
        let admin = Identity::Person {
            cluster: cluster.clone(),
            role: Role::Admin,
            name: "demo".to_owned(),
        };
        let admin = pki::issue(&pki, &admin, &[], DAYS)?;
        let tls = PeerTls::load(&ca.certificate, &admin.certificate, &admin.key)?.client(ANY_NODE);
        let mut secret_file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path.join("tsig.secret"))?;
        secret_file.write_all(BASE64.encode(secret).as_bytes())?;

        // All ports are bound before any is released, so that no two are equal.
        let ports: Vec<_> = (0..2 * SITES.len())
            .map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))
            .collect::<std::io::Result<_>>()?;
        let addresses: Vec<_> = ports
            .iter()
            .map(TcpListener::local_addr)
            .collect::<std::io::Result<_>>()?;
        let mut nodes = vec![];
        for ((id, site), addresses) in (1..).zip(SITES).zip(addresses.chunks(2)) {
            let (grpc, http) = (addresses[0], addresses[1]);
            pki::issue(
                &pki,
                &Identity::Node {
                    cluster: cluster.clone(),
                    id,
                },
                &["127.0.0.1".to_owned()],
                DAYS,
            )?;
            let home = path.join(format!("node-{id}"));
            raft::create_store(&home.join("data"), &cluster, id)?;
            fs::write(
                home.join("node.toml"),
                node_toml(path, dns_server, id, site, grpc, http),
            )?;
            let endpoint = Endpoint::from_shared(format!("https://{grpc}"))?.timeout(CALL_TIMEOUT);
            let channel = endpoint
                .connect_timeout(CALL_TIMEOUT)
                .tls_config(tls.clone())?
                .connect_lazy();
            nodes.push(Node {
                id,
                site,
                grpc,
                http,
                home,
                channel,
                process: None,
            });
        }
        Ok(Self { nodes, directory })
    }

    /// All nodes, in the order of their ids.
    pub fn all(&self) -> &[Node] {
        &self.nodes
    }

    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.process.is_some())
    }

    /// Starts a node; returns its process id.
    pub fn start(&mut self, id: NodeId) -> Result<u32> {
        let node = self.node(id)?;
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(node.home.join("log"))?;
        // This program, even if its file was replaced by a newer build.
        let program = std::env::current_exe().ok().filter(|path| path.exists());
        let process = Command::new(program.unwrap_or_else(|| PathBuf::from("/proc/self/exe")))
            .args(["demo", "--run-node"])
            .arg(node.home.join("node.toml"))
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start a node")?;
        let pid = process.id().context("a node ended at once")?;
        node.process = Some(process);
        Ok(pid)
    }

    /// Kills a node with `kill -9`; returns its process id and the instant after.
    pub async fn kill(&mut self, id: NodeId) -> Result<(u32, Instant)> {
        let mut process = self
            .node(id)?
            .process
            .take()
            .context("the node does not run")?;
        let pid = process.id().context("the node has ended by itself")?;
        process.kill().await?;
        Ok((pid, Instant::now()))
    }

    /// Kills all nodes and waits until they are gone.
    pub async fn stop(&mut self) {
        for process in self
            .nodes
            .iter_mut()
            .filter_map(|node| node.process.as_mut())
        {
            let _ = process.kill().await;
        }
    }

    fn node(&mut self, id: NodeId) -> Result<&mut Node> {
        self.nodes
            .iter_mut()
            .find(|node| node.id == id)
            .with_context(|| format!("there is no node {id}"))
    }

    /// Fails if a node ended by itself.
    pub fn check(&mut self) -> Result<()> {
        for node in &mut self.nodes {
            if let Some(process) = &mut node.process
                && let Some(status) = process.try_wait()?
            {
                bail!("node {} ended by itself ({status})", node.id);
            }
        }
        Ok(())
    }

    /// What each running node that answers says of the cluster.
    pub async fn members(&self) -> Vec<ListMembersResponse> {
        let calls = self
            .running()
            .map(async |node| node.admin().list_members(ListMembersRequest {}).await);
        join_all(calls)
            .await
            .into_iter()
            .filter_map(Result::ok)
            .map(tonic::Response::into_inner)
            .collect()
    }

    /// The leader and its term, if all running nodes agree.
    pub async fn leader(&self) -> Option<(NodeId, u64)> {
        let answers = self.members().await;
        let (leader, term) = answers.first().map(|answer| (answer.leader, answer.term))?;
        let all_agree = answers.len() == self.running().count()
            && answers
                .iter()
                .all(|answer| (answer.leader, answer.term) == (leader, term));
        leader.filter(|_| all_agree).map(|leader| (leader, term))
    }

    /// The end of each node's log.
    pub fn log_tails(&self) -> String {
        let mut tails = String::new();
        for node in &self.nodes {
            let log = fs::read_to_string(node.home.join("log")).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(30)..];
            tails += &format!(
                "--- the end of node {}'s log ---\n{}\n",
                node.id,
                tail.join("\n")
            );
        }
        tails
    }

    /// How to ask the cluster, for an operator's shell.
    pub fn commands(&self, dns_server: SocketAddr, record: &str) -> String {
        let addresses: Vec<_> = self
            .nodes
            .iter()
            .map(|node| node.grpc.to_string())
            .collect();
        let pki = self.directory.path().join("pki").display().to_string();
        // `cargo demo` builds `quorated` alone.
        let quoratectl = std::env::current_exe()
            .ok()
            .map(|path| path.with_file_name("quoratectl"));
        let quoratectl = quoratectl.filter(|path| path.exists()).map_or_else(
            || "cargo run --features testing --bin quoratectl --".to_owned(),
            |path| path.display().to_string(),
        );
        let dig = format!("dig @{} -p {}", dns_server.ip(), dns_server.port());
        format!(
            "export QUORATE_NODES={} QUORATE_CA={pki}/ca.crt QUORATE_CERT={pki}/admin-demo.crt \
             QUORATE_KEY={pki}/admin-demo.key\n\
             {quoratectl} explain app\n{quoratectl} switch list app\n{quoratectl} member list\n\
             {dig} {record} A\n{dig} _quorate.{record} TXT\ncurl http://{}/metrics",
            addresses.join(","),
            self.nodes[0].http,
        )
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }
}

impl Node {
    pub fn admin(&self) -> AdminServiceClient<Channel> {
        AdminServiceClient::new(self.channel.clone())
    }

    pub fn verdicts(&self) -> VerdictServiceClient<Channel> {
        VerdictServiceClient::new(self.channel.clone())
    }
}

/// Whether a call may succeed later: the nodes are starting, or electing a leader.
pub fn is_transient(status: &tonic::Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Aborted
    )
}

/// Runs one of the demo's nodes in this process. It ends with the demo, even if that is killed: the kernel then closes the pipe
/// to this process's standard input.
pub async fn run_node(config: &Path) -> Result<ExitCode> {
    std::thread::spawn(|| {
        let _ = std::io::stdin().read(&mut [0]);
        std::process::exit(1);
    });
    let (file, (config, _)) = (config.to_owned(), config::load(config)?);
    telemetry::init(&config.log)?;
    node::run(config, file, Box::pin(std::future::pending())).await?;
    Ok(ExitCode::SUCCESS)
}

/// A node's configuration. The directory's path needs no escapes in TOML's literal strings.
fn node_toml(
    directory: &Path,
    dns_server: SocketAddr,
    id: NodeId,
    site: &str,
    grpc: SocketAddr,
    http: SocketAddr,
) -> String {
    let directory = directory.display();
    format!(
        "# Written by `quorated demo`.
[node]
cluster = '{CLUSTER}'
id = {id}
site = '{site}'
data = '{directory}/node-{id}/data'
listen = '{grpc}'
advertise = '{grpc}'
http = '{http}'

# The regions of the demonstration are on this machine.
[probes]
allow = ['127.0.0.0/8']

[tls]
ca = '{directory}/pki/ca.crt'
certificate = '{directory}/pki/node-{id}.crt'
key = '{directory}/pki/node-{id}.key'

[provider.{PROVIDER}]
type = 'rfc2136'
server = '{dns_server}'
key = {{ name = '{KEY_NAME}', algorithm = 'hmac-sha256', secret_file = '{directory}/tsig.secret' }}
nameservers = ['{dns_server}']
"
    )
}
