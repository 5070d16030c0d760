//! `quoratectl backup` and `restore`: the cluster's whole state as a file, and the way back from it.

use std::env;
use std::fmt::Write as _;
use std::iter::empty;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::{net::TcpStream, time::timeout};

use quorate_base::runtime::WallClock;
use quorate_client::backup::{load, save};
use quorate_client::connect::Session;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::files;
use quorate_client::lease_holders::warning_of_restore;
use quorate_client::linux::become_owner;
use quorate_client::output::{Screen, printable, table};
use quorate_client::revocations::{KeptRevocations, describe_access};
use quorate_config::{self as config, NodeSection};
use quorate_raft::{Backup, Member, Restoration, StoppedNode};
use quorate_rules::{Actor, NodeId, RegionName, ServiceName, ServiceState, clip, instant, millis};
use quorate_telling::ClusterState;

/// How long a node that still runs may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest reason, in characters.
const REASON_LIMIT: usize = 500;

/// Where to save it, or what to check.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl backup prod.backup\n  quoratectl backup --check prod.backup"
)]
pub struct BackupArguments {
    /// The file to create
    file: PathBuf,
    /// Create nothing: say whether this file is a whole backup, and what it contains. Needs no cluster
    #[arg(long)]
    pub check: bool,
}

/// What to restore, and whether to do it.
#[derive(Debug, Args)]
#[command(
    after_help = "Run it on the node's machine, while the node is stopped. With a cluster file, use `quoratectl cluster restore`.\n\n\
    Examples:\n  quoratectl restore --yes --reason 'nodes 2 and 3 are lost'\n  \
    quoratectl restore prod.backup --yes --reason 'all nodes are lost'"
)]
pub struct RestoreArguments {
    /// A backup, for a new node. Without it, a surviving node continues with its own state
    file: Option<PathBuf>,
    /// Do it. Without this, the command changes nothing
    #[arg(long, requires = "reason")]
    yes: bool,
    /// Why; the audit log shows it
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Restore a backup although ca.revoked is not on this machine. Certificates that were revoked since the backup work again
    #[arg(long, requires = "file", env = "QUORATE_WITHOUT_REVOCATIONS")]
    without_revocations: bool,
    /// The node's configuration
    #[arg(
        long,
        value_name = "FILE",
        env = "QUORATE_NODE_CONFIG",
        default_value = "/etc/quorate/node.toml"
    )]
    node_config: PathBuf,
}

/// What a backup contains.
#[derive(Serialize)]
struct Contents {
    cluster: String,
    /// The node that had this state.
    node: NodeId,
    /// In ms since 1970.
    written_at_ms: u64,
    /// The last entry.
    index: u64,
    term: u64,
    services: Vec<SavedService>,
}

#[derive(Serialize)]
struct SavedService {
    service: ServiceName,
    active_region: Option<RegionName>,
    epoch: u64,
}

#[derive(Serialize)]
struct SavedBackup {
    file: String,
    bytes: usize,
    #[serde(flatten)]
    contents: Contents,
}

#[derive(Serialize)]
struct Restored {
    /// False if the command only showed what would happen.
    restored: bool,
    #[serde(flatten)]
    contents: Contents,
}

impl Contents {
    fn of(backup: &Backup) -> Self {
        let service = |(name, service): (&ServiceName, &ServiceState)| SavedService {
            service: name.clone(),
            active_region: service.primary().cloned(),
            epoch: service.epoch().0,
        };
        Self {
            cluster: backup.cluster.to_string(),
            node: backup.node,
            written_at_ms: backup.written_at,
            index: backup.position().index,
            term: backup.position().term,
            services: backup.state().services().iter().map(service).collect(),
        }
    }
}

pub async fn backup(
    arguments: BackupArguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let (bytes, backup) = save(&arguments.file, session).await?;
    show(&arguments.file, bytes, &backup, screen)
}

/// Checks a backup that exists.
pub fn check_file(arguments: &BackupArguments, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let (bytes, backup) = load(&arguments.file)?;
    show(&arguments.file, bytes, &backup, screen)
}

fn show(
    file: &Path,
    bytes: usize,
    backup: &Backup,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let saved = SavedBackup {
        file: file.display().to_string(),
        bytes,
        contents: Contents::of(backup),
    };
    screen.answer(
        &saved,
        |SavedBackup {
             file,
             bytes,
             contents,
         }| {
            let (services, at) = (contents.services.len(), instant(contents.written_at_ms));
            format!(
                "{file}: cluster {} with {services} services at {at}, {bytes} bytes\n",
                contents.cluster
            )
        },
    )
}

pub async fn restore(
    arguments: RestoreArguments,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let RestoreArguments {
        file,
        yes,
        reason,
        without_revocations,
        node_config,
    } = arguments;
    let (node, tls) = config::load_node(&node_config).map_err(|error| usage(error.to_string()))?;
    // Root may read this file, and the node's user perhaps not.
    let saved = file.as_deref().map(load).transpose()?;
    let saved = saved.map(|(_, backup)| backup);
    let kept = KeptRevocations::beside(&tls.ca)?;
    become_owner(&node.data)
        .map_err(|error| usage(format!("cannot become the user of the node: {error}")))?;
    let mut store = StoppedNode::open(&node.data, ClusterState::TYPE).map_err(|error| {
        match std::error::Error::source(&error) {
            Some(cause) => refused(format!("{error}: {cause}")),
            None => refused(error.to_string()),
        }
    })?;
    let now = millis(WallClock::default().now());
    let own = store
        .own_state(now)
        .await
        .map_err(|error| files::cannot("read", &node.data, error))?;
    let source = saved.as_ref().map_or_else(
        || format!("the state of node {}", node.id),
        |backup| format!("the backup of {}", instant(backup.written_at)),
    );
    let mut backup = choose(saved, own, &node)?;
    check(&node, &store, &backup).await?;
    let contents = Contents::of(&backup);
    let mut text = describe(&node, &backup, &source, &contents);
    kept.apply_to(&mut backup)?;
    text += &format!("\n{}", describe_access(backup.state(), empty()));
    if !kept.file().exists() {
        let advice = format!(
            "copy ca.revoked from beside your own ca.crt to {}",
            kept.file().display()
        );
        // A surviving node has its own log, which is newer than any backup.
        if yes && file.is_some() && !without_revocations {
            return Err(refused(
                "certificates that were revoked since the backup would work again".to_owned(),
            )
            .hint(format!(
                "{advice}. If you have no such file, add --without-revocations"
            )));
        }
        text += &format!("To keep later revocations, first {advice}.\n");
    }
    if let Some(warning) = warning_of_restore(backup.state(), &node.advertise.to_string()) {
        screen.warn(warning);
    }
    if yes {
        let restoration = Restoration {
            member: Member {
                site: node.site.clone(),
                address: node.advertise.to_string(),
            },
            by: person(node.id),
            source,
            reason: clip(&reason.unwrap_or_default(), REASON_LIMIT),
            now,
        };
        store
            .restore(backup, restoration)
            .await
            .map_err(|error| files::cannot("write", &node.data, error))?;
        text += "\nDone. Next:\n  systemctl start quorated\n  quoratectl verdict list    # is this what you expect?\n  \
                 quoratectl member add …    # two new nodes, then `member promote`: this one alone protects nothing\n  \
                 quoratectl unfreeze        # confirms it: leases and automatic switches resume\n";
    } else {
        text += "\nNothing was changed. To do it, add --yes and --reason\n";
    }
    screen.answer(
        &Restored {
            restored: yes,
            contents,
        },
        |_| text,
    )
}

fn refused(why: String) -> Failure {
    Failure::new(Exit::Refused, why)
}

/// The state to continue with: a backup on a new node, its own on a surviving one.
fn choose(
    saved: Option<Backup>,
    own: Option<Backup>,
    node: &NodeSection,
) -> Result<Backup, Failure> {
    let (id, data) = (node.id, node.data.display());
    match (saved, own) {
        (Some(saved), None) => Ok(saved),
        (None, Some(own)) => Ok(own),
        (None, None) => {
            Err(refused(format!("node {id} is new and has no state"))
                .hint("name a backup to restore"))
        }
        (Some(_), Some(_)) => {
            let hint = format!(
                "leave out the backup to continue with the node's own state; otherwise move {data} away, and create a new store \
                 with `quorated init`"
            );
            Err(refused(format!(
                "node {id} has a state of its own, which this would replace"
            ))
            .hint(hint))
        }
    }
}

/// Refuses a state of another cluster, a node that must not take it, and a cluster that still runs.
async fn check(node: &NodeSection, store: &StoppedNode, backup: &Backup) -> Result<(), Failure> {
    if store.id != node.id || store.cluster != node.cluster {
        let data = node.data.display();
        return Err(refused(format!(
            "{data} belongs to node {} of cluster {}",
            store.id, store.cluster
        )));
    }
    if backup.cluster != node.cluster {
        let why = format!(
            "this is a backup of cluster {}, and this node is of cluster {}",
            backup.cluster, node.cluster
        );
        return Err(refused(why));
    }
    if backup.is_removed(node.id) {
        let why = format!(
            "node {} was removed from this cluster, and ids are never used again",
            node.id
        );
        return Err(refused(why).hint("set up the node under a new id"));
    }
    for (id, member) in other_members(node, backup) {
        if matches!(
            timeout(CONNECT_TIMEOUT, TcpStream::connect(&member.address)).await,
            Ok(Ok(_))
        ) {
            let hint = "if a majority of the nodes can run, start them: nothing else is needed. Otherwise stop this one for good";
            return Err(refused(format!("node {id} still runs at {}", member.address)).hint(hint));
        }
    }
    Ok(())
}

fn other_members<'b>(
    node: &NodeSection,
    backup: &'b Backup,
) -> impl Iterator<Item = (&'b NodeId, &'b Member)> {
    let id = node.id;
    backup.members().filter(move |(other, _)| **other != id)
}

/// What will happen.
fn describe(node: &NodeSection, backup: &Backup, source: &str, contents: &Contents) -> String {
    let mut text = format!(
        "Cluster {}, from {source}, up to entry {}\n\n",
        backup.cluster, contents.index
    );
    let row = |saved: &SavedService| {
        let region = saved
            .active_region
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        [saved.service.to_string(), region, saved.epoch.to_string()]
    };
    text += &table(
        ["SERVICE", "ACTIVE REGION", "EPOCH"],
        contents.services.iter().map(row),
    );
    let others: Vec<_> = other_members(node, backup)
        .map(|(id, member)| format!("{id} ({})", member.site))
        .collect();
    let _ = write!(
        text,
        "\nNode {} will be the whole cluster, with this state and its history:\n\
         - Later changes are lost. The DNS records stay: Quorate follows what they answer now.\n\
         - It writes nothing until you confirm that with `quoratectl unfreeze`.\n\
         - Until then it gives no lease: jobs stop, and so does a database for which no standby vouches.\n\
         - These nodes are removed for good: {}.\n",
        node.id,
        printable(&others.join(", "))
    );
    text
}

/// The person at the terminal, as far as the system knows.
fn person(node: NodeId) -> Actor {
    let name = ["SUDO_USER", "USER"]
        .into_iter()
        .find_map(|name| env::var(name).ok());
    Actor {
        name: clip(&name.unwrap_or_else(|| "root".to_owned()), 64),
        role: format!("shell of node {node}"),
    }
}
