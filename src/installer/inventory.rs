//! What the user's machine keeps of a cluster: the CA, the certificates, and how to reach each node's machine.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use toml::Value;

use super::host::Host;
use quorate_base::problem;
use quorate_base::secret::Secret;
use quorate_base::settings::Document;
use quorate_base::tls::pki::{Authority, CA_DAYS, Pair};
use quorate_base::tls::{Identity, Role, pem, pki};
use quorate_base::url;
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::files::{self, cannot, read_text};
use quorate_proto::v1;
use quorate_rules::{ClusterId, NodeId, Site};

const FILE: &str = "hosts.json";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Inventory {
    #[serde(skip)]
    pub directory: PathBuf,
    /// The CA's certificate, where the context may name another than `ca.crt`.
    #[serde(skip)]
    ca: Option<PathBuf>,
    pub cluster: ClusterId,
    /// The name in the admin's certificate.
    pub person: String,
    /// `None` until it is measured.
    pub round_trip_ms: Option<u64>,
    pub nodes: Vec<Node>,
    /// A node that is being set up in the place of the one with this id.
    pub replacement: Option<(NodeId, Node)>,
    /// The sum of the cluster file that `cluster create` wrote last. It replaces no other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_file_sum: Option<String>,
    /// The cluster file that was applied last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_file: Option<PathBuf>,
    /// Its lists of servers, which no node knows.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub servers: BTreeMap<String, Vec<String>>,
    /// The highest id of the nodes that a restore has left behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_lost_id: Option<NodeId>,
    /// Whether a restore has its first node, and not yet the others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restoring: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Node {
    pub id: NodeId,
    pub site: Site,
    /// The destination for ssh.
    pub ssh: String,
    /// `HOST:PORT`, where the others reach it.
    pub address: String,
    /// Saved before the cluster hears of the node. From then on a new store under this id could vote twice in one election.
    pub may_have_voted: bool,
}

impl Node {
    /// Its address without the port, which its certificate names for clients of its HTTP port.
    pub fn host(&self) -> String {
        url::target(&self.address, None).map_or_else(|_| self.address.clone(), |it| it.host)
    }

    pub fn member(&self) -> v1::Member {
        v1::Member {
            id: self.id,
            site: self.site.to_string(),
            address: self.address.clone(),
        }
    }
}

/// The addresses of the nodes that the CA's directory knows.
pub fn node_addresses(directory: &Path) -> Vec<String> {
    let inventory = Inventory::load(directory).ok().flatten();
    inventory
        .map(|inventory| inventory.context().nodes)
        .unwrap_or_default()
}

impl Inventory {
    pub fn load(directory: &Path) -> Result<Option<Self>, Failure> {
        let file = directory.join(FILE);
        if !file.exists() {
            return Ok(None);
        }
        let read: Self = serde_json::from_str(&read_text(&file)?)
            .map_err(|error| cannot("read", &file, error))?;
        let directory = directory.to_owned();
        Ok(Some(Self { directory, ..read }))
    }

    /// That of the cluster which the context names. It lies beside the CA.
    pub fn of(context: &Context) -> Result<Option<Self>, Failure> {
        let directory = context.ca.as_deref().and_then(Path::parent);
        directory.map_or(Ok(None), Self::load)
    }

    pub fn new(directory: PathBuf, cluster: ClusterId, person: String) -> Self {
        Self {
            directory,
            cluster,
            person,
            round_trip_ms: None,
            nodes: vec![],
            replacement: None,
            cluster_file_sum: None,
            cluster_file: None,
            servers: BTreeMap::new(),
            last_lost_id: None,
            is_restoring: false,
            ca: None,
        }
    }

    /// As [`Self::of`]. It is empty for a cluster that was set up by hand, or from another machine.
    pub fn for_cluster(context: &Context, name: &ClusterId) -> Result<Self, Failure> {
        let ca = context.ca.as_deref().ok_or_else(|| {
            usage("no cluster is known here")
                .hint("`quoratectl cluster create SITE=SSH` sets one up")
        })?;
        let directory = std::path::absolute(ca)?
            .with_file_name("")
            .components()
            .collect::<PathBuf>();
        let saved = Self::load(&directory)?;
        let mut inventory = Self::new(directory, name.clone(), "admin".to_owned());
        if let Some(saved) = saved {
            inventory.require_name(saved.cluster.as_str())?;
            inventory = saved;
        }
        inventory.ca = Some(ca.to_owned());
        Ok(inventory)
    }

    pub fn require_name(&self, actual: &str) -> Result<(), Failure> {
        if self.cluster.as_str() == actual {
            return Ok(());
        }
        let why = format!(
            "your context is that of cluster {actual}, not {}",
            self.cluster
        );
        Err(Failure::new(Exit::Refused, why)
            .hint("correct the name, or give the other context with --config FILE"))
    }

    /// Keeps this machine's other commands away from the cluster, until the result is dropped.
    pub fn lock(&self) -> Result<Option<File>, Failure> {
        let directory = File::open(&self.directory).ok();
        if let Some(Err(TryLockError::WouldBlock)) = directory.as_ref().map(File::try_lock) {
            return Err(Failure::new(
                Exit::Refused,
                format!("another command is working on cluster {}", self.cluster),
            )
            .hint("wait until it ends"));
        }
        Ok(directory)
    }

    pub fn has_ca(&self) -> bool {
        self.directory.join("ca.key").exists()
    }

    /// `None` on a machine without the CA's key.
    pub fn authority(&self) -> Result<Option<Authority>, Failure> {
        let load = || Authority::load(&self.directory);
        Ok(self.has_ca().then(load).transpose()?)
    }

    /// The certificates of the CAs that the context trusts, PEM.
    pub fn trusted(&self) -> String {
        pem::read(&self.ca_file()).unwrap_or_default()
    }

    pub fn ca_file(&self) -> PathBuf {
        self.ca
            .clone()
            .unwrap_or_else(|| self.directory.join("ca.crt"))
    }

    /// Whether this machine keeps an inventory at all.
    pub fn is_kept(&self) -> bool {
        self.has_ca() || self.directory.join(FILE).exists()
    }

    /// Whether this context file is one of this cluster.
    pub fn is_named_in(&self, file: &Path) -> bool {
        let ca = Context::load(file)
            .ok()
            .and_then(|context| std::path::absolute(context.ca?).ok());
        ca.as_deref().and_then(Path::parent) == Some(&self.directory)
    }

    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Ids above all that are known, for which no certificate was issued.
    pub fn unused_ids(&self, cluster: &v1::ListMembersResponse) -> impl Iterator<Item = NodeId> {
        let known = self
            .nodes
            .iter()
            .chain(self.replacement.as_ref().map(|(_, node)| node));
        let last = known
            .map(|node| node.id)
            .chain(cluster.members.iter().map(|member| member.id))
            .chain(self.last_lost_id)
            .max()
            .unwrap_or(0);
        (last + 1..NodeId::MAX).filter(|id| !self.directory.join(format!("node-{id}.crt")).exists())
    }

    pub fn save(&self) -> Result<(), Failure> {
        let text = serde_json::to_string_pretty(self).map_err(|error| usage(error.to_string()))?;
        files::replace(&self.directory.join(FILE), &format!("{text}\n"))
    }

    pub fn is_formed(&self) -> bool {
        self.nodes.iter().any(|node| node.may_have_voted)
    }

    /// Makes the CA and the admin's certificate, unless they are there.
    pub fn create_ca(&self) -> Result<(), Failure> {
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.directory);
        created.map_err(|error| cannot("create", &self.directory, error))?;
        // A CA that has issued anything is never made again.
        if !self.directory.join(FILE).exists() && self.lacks("ca") {
            pki::init(&self.directory, &self.cluster, CA_DAYS)?;
        }
        let admin = Identity::Person {
            cluster: self.cluster.clone(),
            role: Role::Admin,
            name: self.person.clone(),
        };
        Authority::load(&self.directory)?.current(&admin, &[])?;
        Ok(())
    }

    /// The CA's certificate, and the node's own with its key, by the names that they have on the node.
    pub fn certificates(&self, node: &Node) -> Result<Vec<(String, Secret)>, Failure> {
        let authority = Authority::load(&self.directory)?;
        let pair = authority.current(&self.identity(node), &[node.host()])?;
        Ok(node_files(&authority, node, pair))
    }

    /// As [`Self::certificates`], for a check: these end soon, and leave the id unused.
    pub fn trial_certificates(&self, node: &Node) -> Result<Vec<(String, Secret)>, Failure> {
        let authority = Authority::load(&self.directory)?;
        let pair = authority.sign(&self.identity(node), &[], Duration::from_mins(10))?;
        Ok(node_files(&authority, node, pair))
    }

    fn identity(&self, node: &Node) -> Identity {
        Identity::Node {
            cluster: self.cluster.clone(),
            id: node.id,
        }
    }

    /// Whether a certificate must still be made. Removes what an attempt that was killed has left of it.
    fn lacks(&self, stem: &str) -> bool {
        let file = |ending: &str| self.directory.join(format!("{stem}.{ending}"));
        let lacks = !file("crt").metadata().is_ok_and(|it| it.len() > 0);
        if lacks {
            let _ = (fs::remove_file(file("key")), fs::remove_file(file("crt")));
        }
        lacks
    }

    /// The id of the node on a machine, if it has one. Refuses a node of another cluster, also of one with the same name.
    pub fn node_on(&self, host: &Host) -> Result<Option<NodeId>, Failure> {
        let leftovers = "give another machine; or, if nobody needs that node, stop it and remove /etc/quorate and /var/lib/quorate there";
        let Some(node) = &host.found.node else {
            if host.found.has_store {
                return Err(host
                    .refuse("it has the store of a node, and no node.toml")
                    .hint(leftovers));
            }
            return Ok(None);
        };
        if !pem::share_a_certificate(&self.trusted(), &host.found.ca) {
            let why = format!(
                "it is node {} of a cluster {} whose CA is not in {}",
                node.id,
                node.cluster,
                self.directory.display()
            );
            return Err(host.refuse(&why).hint(leftovers));
        }
        Ok(Some(node.id))
    }

    /// How the first admin reaches the nodes.
    pub fn context(&self) -> Context {
        let admin = |ending: &str| {
            self.directory
                .join(format!("admin-{}.{ending}", self.person))
        };
        Context {
            nodes: self.nodes.iter().map(|node| node.address.clone()).collect(),
            ca: Some(self.directory.join("ca.crt")),
            cert: Some(admin("crt")),
            key: Some(admin("key")),
            ..Context::default()
        }
    }

    /// Creates the context file, which lies beside the directory. In one that exists, only `nodes` changes.
    pub fn write_context(&self, file: &Path) -> Result<(), Failure> {
        let nodes = Value::from(self.context().nodes).to_string();
        let Self {
            cluster, person, ..
        } = self;
        let text = if file.exists() {
            let text = read_text(file)?;
            let document = Document::parse(&text, Some("key"))
                .map_err(|_| cannot("read", file, "it is not TOML"))?;
            // A node file serves as a context too.
            if !document.has("nodes") {
                return Ok(());
            }
            document.with_values(&[(problem::Path::default().key("nodes"), nodes)])
        } else {
            format!(
                "nodes = {nodes}\nca = \"{cluster}/ca.crt\"\ncert = \"{cluster}/admin-{person}.crt\"\nkey = \"{cluster}/admin-{person}.key\"\n"
            )
        };
        files::replace(file, &text)
    }
}

fn node_files(authority: &Authority, node: &Node, pair: Pair) -> Vec<(String, Secret)> {
    vec![
        ("ca.crt".to_owned(), authority.trusted().into()),
        (format!("node-{}.crt", node.id), pair.certificate.into()),
        (format!("node-{}.key", node.id), pair.key),
    ]
}
