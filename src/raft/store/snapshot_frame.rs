//! Writes the frame of a snapshot in one pass over the state. The length and the checksum before the state are written last.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::mem::take;

use prost::Message;

use super::format::{self, FRAME_HEADER, Kind};
use quorate_proto::raft as pb;
use quorate_stored::cbor::Encoder;
use quorate_stored::checksummed::write_encoded;

/// The number of `SnapshotFile::state`.
const STATE_FIELD: u32 = 4;
/// The bytes for that number and for a length between 2 and 256 MiB.
const FIELD_HEADER: usize = 1 + 4;

/// Writes `message` with `state` in its empty field. Returns where the frame ends: the caller cuts off what follows.
pub(crate) fn write(
    out: &mut (impl Read + Write + Seek),
    version: u32,
    mut message: pb::SnapshotFile,
    state: Encoder<'_>,
) -> io::Result<u64> {
    let later_fields = pb::SnapshotFile {
        removed: take(&mut message.removed),
        stores: take(&mut message.stores),
        ..Default::default()
    };
    let tail = later_fields.encode_to_vec();
    let mut head = message.encode_to_vec();

    let gap = (FRAME_HEADER + head.len() + FIELD_HEADER) as u64;
    out.seek(SeekFrom::Start(gap))?;
    let mut rest = write_encoded(state, out)?;
    format::begin_field(&mut head, STATE_FIELD, rest.length);
    out.write_all(&tail)?;
    rest.add(&tail);

    let end = (FRAME_HEADER + head.len()) as u64 + rest.length;
    let mut start = format::frame_start(Kind::Snapshot, version, &head, rest);
    // The length of a small state takes fewer bytes, so the state moves up.
    if start.len() as u64 != gap {
        out.seek(SeekFrom::Start(gap))?;
        out.read_to_end(&mut start)?;
    }
    out.rewind()?;
    out.write_all(&start)?;
    Ok(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{store::files, wire};

    #[test]
    fn a_streamed_frame_has_the_bytes_of_one_that_was_built_in_memory() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("snapshot");
        let message = pb::SnapshotFile {
            last: Some(pb::LogId {
                term: 3,
                index: 900,
            }),
            removed: vec![4, 5],
            stores: vec![pb::NodeStore::default()],
            ..Default::default()
        };
        // The last two lie on both sides of the shortest length that takes four bytes.
        for length in [0, 200, (1 << 21) - 6, (1 << 21) - 5] {
            let state = "x".repeat(length);
            let version = Kind::Snapshot.version();
            let encode: Encoder<'_> = &|out| quorate_stored::cbor::write(&state, out);
            files::replace_with(&path, |file| write(file, version, message.clone(), encode))
                .unwrap();
            let whole = pb::SnapshotFile {
                state: wire::to_cbor(&state).into(),
                ..message.clone()
            };
            let plain = format::write_frame(Kind::Snapshot, &whole.encode_to_vec());
            assert!(std::fs::read(&path).unwrap() == plain, "{length}");
        }
    }
}
