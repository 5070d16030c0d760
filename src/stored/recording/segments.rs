//! The directory of a recording: numbered segments, of which the oldest are removed first.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::format::{Item, Items, last_position};
use super::record::{Record, SegmentHeader};

const PREFIX: &str = "segment-";

/// A file of the recording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// Its number; later ones are greater.
    pub number: u64,
    pub path: PathBuf,
    pub bytes: u64,
    /// The time of the last write to it.
    pub modified: SystemTime,
}

pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{PREFIX}{number:08}"))
}

/// The segments in order; none if the directory is missing.
pub fn list(dir: &Path) -> io::Result<Vec<Segment>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
        Err(error) => return Err(error),
    };
    let mut segments = vec![];
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name();
        let number = name
            .to_str()
            .and_then(|name| name.strip_prefix(PREFIX))
            .and_then(|number| number.parse().ok());
        if let (Some(number), Ok(metadata)) = (number, entry.metadata()) {
            let modified = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
            segments.push(Segment {
                number,
                path: entry.path(),
                bytes: metadata.len(),
                modified,
            });
        }
    }
    segments.sort_by_key(|segment| segment.number);
    Ok(segments)
}

/// Reads a segment, item by item.
pub fn read(path: &Path) -> io::Result<Items<File>> {
    Ok(Items::new(File::open(path)?))
}

/// The header of a segment; `None` if it cannot be read.
pub fn read_header(path: &Path) -> Option<SegmentHeader> {
    match read(path).ok()?.next()?.ok()? {
        Item::Record(record) => match *record {
            Record::Header(header) => Some(header),
            _ => None,
        },
        Item::Damage(_) | Item::Newer(_) => None,
    }
}

/// The index of the last entry in a segment; `None` if another cluster or node recorded it.
pub(super) fn last_index(path: &Path, own: &SegmentHeader) -> Option<u64> {
    let header = read_header(path)?;
    if (&header.cluster, header.node) != (&own.cluster, own.node) {
        return None;
    }
    last_position(&fs::read(path).ok()?).map(|position| position.index)
}

/// The segments that may hold something recorded between two wall times (ms since 1970).
pub fn overlapping(dir: &Path, from: u64, to: u64) -> io::Result<Vec<Segment>> {
    let segments = list(dir)?;
    let begins: Vec<Option<u64>> = segments
        .iter()
        .map(|of| read_header(&of.path).map(|header| header.wall))
        .collect();
    let overlaps = |i: usize| {
        let begins_late = begins[i].is_some_and(|wall| wall > to);
        // A segment ends where the next one begins.
        let ends_early = begins
            .get(i + 1)
            .copied()
            .flatten()
            .is_some_and(|next| next <= from);
        !begins_late && !ends_early
    };
    Ok(segments
        .into_iter()
        .enumerate()
        .filter(|(i, _)| overlaps(*i))
        .map(|(_, segment)| segment)
        .collect())
}

/// Removes the oldest segments until the others are no older than `keep` and no longer than `bytes` in all.
pub(super) fn prune(dir: &Path, keep: Duration, bytes: u64) -> io::Result<()> {
    let segments = list(dir)?;
    let mut total: u64 = segments.iter().map(|segment| segment.bytes).sum();
    // The last one is being written.
    for segment in segments.iter().take(segments.len().saturating_sub(1)) {
        let is_old = segment.modified.elapsed().is_ok_and(|age| age > keep);
        if !is_old && total <= bytes {
            break;
        }
        fs::remove_file(&segment.path)?;
        total -= segment.bytes;
    }
    Ok(())
}
