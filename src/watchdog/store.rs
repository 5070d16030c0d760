//! The files of one watchdog: what it remembers, the rules for a boot, and a lock.

use std::fs::{self, File};
use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Home;
use super::rules::Rules;
use quorate_client::failure::{Exit, Failure};
use quorate_client::files::{self, cannot};
use quorate_rules::{WatchdogId, WatchdogMemory, WatchdogRole};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub id: WatchdogId,
    pub memory: WatchdogMemory,
    /// The members of the cluster. Those of the command line may all have been replaced.
    pub nodes: Vec<String>,
}

pub struct Store {
    directory: PathBuf,
    memory: PathBuf,
    rules: PathBuf,
    _lock: File,
    /// Like the rules, it belongs to the network namespace, whatever the directory is.
    _claim: Option<UnixDatagram>,
}

impl Store {
    /// Fails while another process has it open.
    pub fn open(Home { service, state_dir }: &Home) -> Result<Self, Failure> {
        fs::create_dir_all(state_dir).map_err(|error| cannot("create", state_dir, error))?;
        let file = |extension: &str| state_dir.join(format!("{service}.{extension}"));
        let path = file("lock");
        // A disk that has become read-only must not keep the watchdog from starting.
        let lock = File::open(&path)
            .or_else(|_| File::create(&path))
            .map_err(|error| cannot("create", &path, error))?;
        // Any user can take this name, so it stops only a watchdog whose directory has no fence yet.
        let claim = quorate_client::linux::abstract_address(&format!("quorate-watchdog/{service}"))
            .and_then(|name| UnixDatagram::bind_addr(&name));
        let is_claimed = claim
            .as_ref()
            .is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
        if lock.try_lock().is_err() || is_claimed && !file("nft").exists() {
            let why = format!("a watchdog of {service} runs on this machine");
            return Err(
                Failure::new(Exit::Refused, why).hint("`systemctl stop quorate-watchdog` stops it")
            );
        }
        Ok(Self {
            directory: state_dir.clone(),
            memory: file("json"),
            rules: file("nft"),
            _lock: lock,
            _claim: claim.ok(),
        })
    }

    /// Whether a watchdog has put its fence in force on this machine.
    pub fn is_armed(&self) -> bool {
        self.rules.exists()
    }

    /// A watchdog is safe without its memory, so a damaged one counts as none.
    pub fn read(&self) -> Option<Stored> {
        serde_json::from_str(&files::read_text(&self.memory).ok()?).ok()
    }

    pub fn write(&self, stored: &Stored, rules: &Rules) -> Result<(), Failure> {
        let is_paused = stored.memory.briefing.role == WatchdogRole::Paused;
        files::replace(&self.rules, &rules.at_rest(is_paused))?;
        files::replace(
            &self.memory,
            &serde_json::to_string(stored).expect("it is plain data"),
        )?;
        self.sync()
    }

    pub fn remove(&self) -> Result<(), Failure> {
        for path in [&self.memory, &self.rules] {
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(cannot("remove", path, error));
                }
                _ => {}
            }
        }
        self.sync()
    }

    fn sync(&self) -> Result<(), Failure> {
        let synced = File::open(&self.directory).and_then(|directory| directory.sync_all());
        synced.map_err(|error| cannot("write", &self.directory, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_watchdog_is_refused_also_with_another_directory() {
        let directory = tempfile::tempdir().unwrap();
        let open = |name| {
            Store::open(&Home {
                service: format!("app-{}", std::process::id()).parse().unwrap(),
                state_dir: directory.path().join(name),
            })
        };
        let first = open("first");
        assert!(first.is_ok());
        for name in ["first", "second"] {
            assert_eq!(
                open(name).err().map(|failure| failure.exit),
                Some(Exit::Refused)
            );
        }
    }
}
