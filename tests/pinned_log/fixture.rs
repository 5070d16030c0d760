//! The file of a pinned log: an array of [`History`], as CBOR in gzip. It has no type of the product.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use serde::{Deserialize, Serialize};

use crate::cbor::Bytes;

/// The life of one cluster, from the empty state.
#[derive(Serialize, Deserialize)]
pub struct History {
    pub name: String,
    pub entries: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
pub struct Entry {
    pub term: u64,
    pub index: u64,
    pub input: Input,
    /// Only a command has one.
    pub response: Option<Bytes>,
    /// The hash that nodes compare after the entry. Entries that only fill a list to its limit have none, because their states are large.
    pub state_hash: Option<Bytes>,
    /// The state after the entry. The last entry always has it.
    pub snapshot: Option<Bytes>,
    /// The snapshot as a node stores it from version 1 on. Equal states may be packed in different ways, so it is only read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packed: Option<Bytes>,
}

/// The ways in which a node changes its state.
#[derive(Serialize, Deserialize)]
pub enum Input {
    Command(Bytes),
    /// The first entry of a leader.
    Blank,
    /// Each voter with its site.
    Voters(BTreeMap<u64, String>),
    /// A person restores the cluster from a backup of this state.
    Restore {
        wall: u64,
        actor: Bytes,
        audited: Bytes,
    },
}

pub fn read(release: &str) -> Vec<History> {
    let manifest = env!("CARGO_MANIFEST_DIR");
    let path = format!("{manifest}/../../tests/fixtures/released/{release}/log.cbor.gz");
    let mut bytes = vec![];
    GzDecoder::new(File::open(&path).expect(&path))
        .read_to_end(&mut bytes)
        .unwrap();
    ciborium::from_reader(&bytes[..]).unwrap()
}

pub fn write_new(path: &Path, log: &[History]) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let mut file = GzEncoder::new(File::create_new(path).unwrap(), Compression::best());
    file.write_all(&Bytes::encode(&log).0).unwrap();
    file.finish().unwrap();
}
