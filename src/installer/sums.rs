//! SHA-256 sums, as `sha256sum` prints them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use sha2::{Digest as _, Sha256};

use quorate_client::failure::Failure;
use quorate_client::files::cannot;

/// The sum of each file, by its name.
pub(super) type Sums = BTreeMap<String, String>;

pub(super) fn parse(list: &str) -> Sums {
    let lines = list.lines().filter_map(|line| line.split_once("  "));
    lines
        .map(|(sum, name)| (name.to_owned(), sum.to_owned()))
        .collect()
}

pub(super) fn of(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

pub(super) fn of_file(path: &Path) -> Result<String, Failure> {
    let read = || -> io::Result<_> {
        let (mut file, mut sum, mut buffer) = (File::open(path)?, Sha256::new(), vec![0; 1 << 16]);
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(hex::encode(sum.finalize())),
                length => sum.update(&buffer[..length]),
            }
        }
    };
    read().map_err(|error| cannot("read", path, error))
}
