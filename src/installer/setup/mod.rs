//! `quorated setup`: from a certificate and a few answers to a node that can start.

pub(super) mod node_file;
mod provider;

use std::fs;
use std::io::Write as _;
use std::net::UdpSocket;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use nix::unistd::{Group, geteuid};

use self::node_file::{NodeFile, SharedOptions, explain};
use quorate_base::git;
use quorate_base::text_file;
use quorate_base::tls::Identity;
use quorate_client::linux::become_owner;
use quorate_client::terminal::{answer, is_person, note, say};
use quorate_config::{self as config, Config, NodeSection};
use quorate_raft as raft;
use quorate_rules::{NodeId, Site};

/// The largest certificate or secret, in bytes.
const FILE_LIMIT: u64 = 1 << 20;

/// The answers. What is missing is asked for.
#[derive(Debug, Args)]
pub struct Setup {
    /// Where ca.crt and the node's certificate and key are, as `quoratectl pki issue` made them
    #[arg(long, value_name = "DIR", default_value = ".")]
    certificates: PathBuf,
    /// The node's id, if certificates of several nodes are there
    #[arg(long, value_name = "ID")]
    node_id: Option<NodeId>,
    /// Where this node runs, for example paris. Votes are counted by site, so each node needs its own
    #[arg(long)]
    site: Option<Site>,
    /// How the other nodes reach this one: a name or an address, with a port if it is not 7700
    #[arg(long, value_name = "HOST[:PORT]")]
    address: Option<String>,
    #[command(flatten)]
    shared: SharedOptions,
    /// The node's store
    #[arg(long, value_name = "DIR", default_value = "/var/lib/quorate")]
    data: PathBuf,
}

/// Writes the node's configuration to `file`, its certificates and secrets beside it, and creates its store. `check` says
/// whether a node would start with them.
///
/// # Errors
/// An answer is missing or wrong, or the node is set up already. Then nothing is left behind.
pub fn run(setup: Setup, file: &Path, check: impl Fn(&Config) -> Result<()>) -> Result<()> {
    let file = absolute(file)?;
    let directory = file.parent().context("the configuration is a file")?;
    ensure!(
        !file.exists(),
        "{} exists, and was not changed: edit it, and check it with `quorated check-config --config {}`",
        file.display(),
        quorate_base::shell::quote(&file.to_string_lossy())
    );
    let certificate = find_certificate(&setup.certificates, setup.node_id)?;
    let identity = Identity::from_pem(&read(&certificate)?)
        .with_context(|| certificate.display().to_string())?;
    let Identity::Node { cluster, id } = identity else {
        bail!(
            "{} is the certificate of a person, not of a node",
            certificate.display()
        )
    };
    if is_person() {
        note(format!("This will be node {id} of cluster {cluster}."));
    }
    let site = answer(
        setup.site,
        "--site",
        "Where this node runs, for example paris",
        None,
    )
    .map_err(anyhow::Error::msg)?;
    let address: String = answer(
        setup.address,
        "--address",
        "How the other nodes reach it",
        own_address(),
    )
    .map_err(anyhow::Error::msg)?;
    let node_file = NodeFile {
        cluster: &cluster,
        id,
        site: &site,
        address: &address,
        data: &absolute(&setup.data)?,
        round_trip: None,
        shared: &setup.shared.complete()?,
    };

    let mut files = vec![
        (
            directory.join("ca.crt"),
            read(&certificate.with_file_name("ca.crt"))?,
        ),
        (
            directory.join(format!("node-{id}.crt")),
            read(&certificate)?,
        ),
        (
            directory.join(format!("node-{id}.key")),
            read(&certificate.with_extension("key"))?,
        ),
    ];
    let secrets = node_file.shared.secrets();
    files.extend(secrets.map(|(name, secret)| (directory.join(name), secret.expose().to_owned())));
    files.push((file.clone(), node_file.text(directory)));

    fs::create_dir_all(directory)
        .with_context(|| format!("cannot create {}", directory.display()))?;
    // Tools that keep /etc in Git want its secrets too.
    if git::is_in_repository(directory) && !directory.starts_with("/etc") {
        let secrets = node_file.shared.secrets().map(|(name, _)| name);
        for name in secrets.chain([format!("node-{id}.key")]) {
            git::ignore_file(&directory.join(name))
                .with_context(|| format!("cannot write in {}", directory.display()))?;
        }
    }
    let mut new_files = NewFiles(vec![]);
    for (place, text) in files {
        new_files
            .write(&place, &text)
            .with_context(|| format!("cannot write {}", place.display()))?;
    }
    let (config, _) =
        config::load(&file).map_err(|error| anyhow!("nothing was written: {}", explain(&error)))?;
    check(&config).context("nothing was written")?;
    new_files.0.clear();
    say(format!(
        "wrote {}, and the certificates and secrets that it names",
        file.display()
    ));
    say("Delete the copies of the node's key and of the secrets, if there are any.");
    create_store(&config.node)
}

/// Creates the store of a node, and says how it joins its cluster. Fails if the store exists.
pub fn create_store(node: &NodeSection) -> Result<()> {
    let NodeSection {
        cluster,
        id,
        data,
        site,
        advertise,
        ..
    } = node;
    become_owner(data).context("cannot become the user of the node")?;
    raft::create_store(data, cluster, *id)?;
    say(format!(
        "created the store of node {id} of cluster {cluster} in {}\n\
         next: start the node, for example with `systemctl enable --now quorated`. Then tell the cluster:\n  \
         quoratectl member add {id}={site}@{advertise}          if the cluster runs already\n  \
         quoratectl member replace OLD {id}={site}@{advertise}  if this node takes the place of node OLD\n  \
         quoratectl member init {id}={site}@{advertise} …       once, when all nodes of a new cluster run",
        data.display()
    ));
    Ok(())
}

/// Files that are deleted on drop, unless the list is cleared first.
struct NewFiles(Vec<PathBuf>);

impl NewFiles {
    /// Writes a file that the node can read and others cannot.
    fn write(&mut self, path: &Path, text: &str) -> Result<()> {
        // A person or an earlier attempt may have put it there, perhaps not readable for the node.
        let is_there = path.exists();
        ensure!(
            !is_there || read(path)? == text,
            "it exists with another content: move it away first"
        );
        let mut file =
            tempfile::NamedTempFile::new_in(path.parent().context("a file is in a directory")?)?;
        file.write_all(text.as_bytes())?;
        if geteuid().is_root()
            && let Some(group) = Group::from_name("quorate")?
        {
            chown(file.path(), None, Some(group.gid.as_raw()))?;
            fs::set_permissions(file.path(), fs::Permissions::from_mode(0o640))?;
        }
        file.as_file().sync_all()?;
        if is_there {
            file.persist(path)?;
        } else {
            file.persist_noclobber(path)?;
            self.0.push(path.to_owned());
        }
        Ok(())
    }
}

impl Drop for NewFiles {
    fn drop(&mut self) {
        for file in &self.0 {
            let _ = fs::remove_file(file);
        }
    }
}

fn read(file: &Path) -> Result<String> {
    text_file::read(file, FILE_LIMIT).with_context(|| format!("cannot read {}", file.display()))
}

/// The certificate of this node in a directory.
fn find_certificate(directory: &Path, id: Option<NodeId>) -> Result<PathBuf> {
    if let Some(id) = id {
        return Ok(directory.join(format!("node-{id}.crt")));
    }
    let entries =
        fs::read_dir(directory).with_context(|| format!("cannot read {}", directory.display()))?;
    let is_node = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("node-") && name.ends_with(".crt")
    };
    let mut found: Vec<_> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(is_node)
        .collect();
    match (found.pop(), found.is_empty()) {
        (Some(certificate), true) => Ok(certificate),
        (Some(_), false) => {
            bail!(
                "{} has the certificates of several nodes: choose one with --node-id",
                directory.display()
            )
        }
        (None, _) => bail!(
            "{} has no certificate of a node. `quoratectl pki issue DIR --node-id ID` makes node-ID.crt and node-ID.key: copy them here \
             with ca.crt, or say with --certificates where they are",
            directory.display()
        ),
    }
}

/// The address from which this machine reaches the internet. Nothing is sent.
fn own_address() -> Option<String> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    socket.connect("1.1.1.1:53").ok()?;
    Some(socket.local_addr().ok()?.ip().to_string())
}
