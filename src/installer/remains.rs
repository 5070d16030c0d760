//! What is left of a lost cluster's state: the stores and backups on its machines, and the backups beside its CA.

use std::fs;
use std::path::{Component, Path};

use tokio::io::empty;

use super::host::{DATA, Host};
use super::inventory::Inventory;
use quorate_base::runtime::unix_time;
use quorate_client::backup;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_raft::{Backup, StoppedNode};
use quorate_rules::{instant, millis};
use quorate_telling::ClusterState;

/// Where `quorate-backup.timer` saves.
const BACKUPS: &str = "/var/lib/quorate-backup";
/// So many of a place's backups are tried, the newest first.
const ATTEMPTS: usize = 5;

/// A state, and where it was found.
pub(super) struct Remains {
    pub backup: Backup,
    pub source: String,
}

impl Remains {
    pub fn of_file(file: &Path, inventory: &Inventory) -> Result<Self, Failure> {
        Self::saved(
            backup::load(file)?.1,
            &file.display().to_string(),
            inventory,
        )
    }

    fn saved(backup: Backup, place: &str, inventory: &Inventory) -> Result<Self, Failure> {
        if backup.cluster != inventory.cluster {
            let why = format!(
                "{place} is a backup of cluster {}, not of {}",
                backup.cluster, inventory.cluster
            );
            return Err(Failure::new(Exit::Refused, why));
        }
        let source = format!("{place}, saved at {}", instant(backup.written_at));
        Ok(Self { backup, source })
    }

    /// How far its log has come.
    pub fn rank(&self) -> (u64, u64) {
        let position = self.backup.position();
        (position.term, position.index)
    }
}

/// The most advanced of the stores and the latest backup. Older backups may be of an earlier cluster of the same name.
pub(super) async fn newest(
    hosts: &[&Host],
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<Option<Remains>, Failure> {
    let mut saved = Vec::from_iter(beside_ca(inventory));
    let mut stores = vec![];
    for host in hosts {
        screen.progress(&format!("{}: looking for a store and backups", host.site))?;
        saved.extend(backup_on(host, inventory, screen).await?);
        match store_on(host).await {
            Ok(store) => stores.extend(store.filter(|it| it.backup.cluster == inventory.cluster)),
            // It is read again once its node has stopped.
            Err(_) if host.step(&["is_alive"]).await.is_ok() => {}
            Err(why) => screen.warn(format!(
                "{}: its store cannot be used: {}",
                host.site, why.message
            )),
        }
    }
    let latest = saved.into_iter().max_by_key(|it| it.backup.written_at);
    Ok(latest.into_iter().chain(stores).max_by_key(Remains::rank))
}

fn beside_ca(inventory: &Inventory) -> Option<Remains> {
    let files = inventory.directory.read_dir().ok()?.flatten();
    let files = files.map(|entry| entry.path());
    files
        .filter(|file| file.extension().is_some_and(|it| it == "backup"))
        .filter_map(|file| Remains::of_file(&file, inventory).ok())
        .max_by_key(|it| it.backup.written_at)
}

async fn backup_on(
    host: &Host,
    inventory: &Inventory,
    screen: &mut Screen<'_>,
) -> Result<Option<Remains>, Failure> {
    let mut names = host.names_in(BACKUPS).await?;
    names.retain(|name| name.ends_with(".backup"));
    names.sort();
    for name in names.iter().rev().take(ATTEMPTS) {
        let path = format!("{BACKUPS}/{name}");
        let bytes = host.run(&["show_path", &path], empty()).await?;
        let place = format!("{path} at {}", host.site);
        match backup::decode(&bytes, &place).and_then(|it| Remains::saved(it, &place, inventory)) {
            Ok(found) => return Ok(Some(found)),
            Err(why) => screen.warn(why.message),
        }
    }
    Ok(None)
}

/// Reads a copy on this machine, so the store itself stays as it is.
async fn store_on(host: &Host) -> Result<Option<Remains>, Failure> {
    let data = host.found.node.as_ref().and_then(|node| node.data.to_str());
    let (data, copy) = (data.unwrap_or(DATA), tempfile::tempdir()?);
    let mut names = host.names_in(data).await?;
    if !names.iter().any(|name| name == "identity") {
        return Ok(None);
    }
    let is_plain = |name: &str| {
        Path::new(name)
            .components()
            .all(|it| matches!(it, Component::Normal(_)))
    };
    names.retain(|name| is_plain(name) && !name.starts_with("history/"));
    for name in names {
        let file = copy.path().join(&name);
        fs::create_dir_all(file.with_file_name(""))?;
        fs::write(
            file,
            host.run(&["show_path", &format!("{data}/{name}")], empty())
                .await?,
        )?;
    }
    let mut store = StoppedNode::open(copy.path(), ClusterState::TYPE).map_err(|error| {
        let why = error
            .to_string()
            .replace(&*copy.path().to_string_lossy(), data);
        Failure::new(Exit::Invalid, why)
    })?;
    let source = format!("the store of node {} at {}", store.id, host.site);
    let state = store.own_state(millis(unix_time())).await?;
    Ok(state.map(|backup| Remains {
        source: format!("{source} (as of {})", instant(backup.state().wall())),
        backup,
    }))
}
