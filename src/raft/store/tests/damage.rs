//! Damaged files: the store restores them from a copy, or refuses to open and names the file and the entry.

use std::os::unix::fs::FileExt;

use super::*;
use crate::rules_only::RULES_ONLY;
use crate::state_machine::StateMachine;

/// A closed store with eight entries and a vote.
async fn filled() -> TestStore {
    let dir = TestStore::new();
    let mut store = dir.open();
    append(&mut store, (0..8).map(|i| entry(1, i, 300)).collect()).await;
    store.save_vote(&Vote::new(7, 1)).await.unwrap();
    dir
}

fn flip(path: &Path, at: u64, bit: u8) {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ (1 << bit)], at).unwrap();
}

fn find(path: &Path, needle: &[u8]) -> Vec<u64> {
    let bytes = fs::read(path).unwrap();
    let found = bytes
        .windows(needle.len())
        .enumerate()
        .filter(|(_, w)| *w == needle);
    found.map(|(at, _)| at as u64).collect()
}

pub(super) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for item in fs::read_dir(from).unwrap() {
        let item = item.unwrap();
        let target = to.join(item.file_name());
        if item.file_type().unwrap().is_dir() {
            copy(&item.path(), &target);
        } else {
            fs::copy(item.path(), target).unwrap();
        }
    }
}

/// Opens the store, which must be complete or be refused with this file in the error. Returns whether it was refused.
fn is_refused(dir: &Path, file: &str, what: &str) -> bool {
    match open(dir) {
        Ok(store) => {
            assert_eq!(ids(&store), expected(0..=7), "{what}: entries are missing");
            assert_eq!(
                store.tail().vote,
                Some(Vote::new(7, 1)),
                "{what}: another vote"
            );
            for (index, read) in store
                .read(0, None, usize::MAX)
                .unwrap()
                .into_iter()
                .enumerate()
            {
                assert_eq!(read, entry(1, index as u64, 300), "{what}: another entry");
            }
            false
        }
        Err(OpenError::Corrupt {
            file: named, hint, ..
        }) => {
            assert!(named.ends_with(file), "{what}: {named:?}");
            assert!(hint.contains("cluster replace"));
            true
        }
        Err(other) => panic!("{what}: {other}"),
    }
}

#[tokio::test]
async fn a_flipped_bit_in_the_log_never_changes_or_loses_entries() {
    let dir = filled().await;
    let log = dir.path().join(LOG).join("db");
    let length = fs::read(&log)
        .unwrap()
        .iter()
        .rposition(|b| *b != 0)
        .unwrap() as u64
        + 1;
    let mut refused = 0;
    let mut flips = 0;
    // All bytes would take minutes. A prime step reaches all parts of sled's structures.
    for at in (0..length).step_by(37) {
        let scratch = tempfile::tempdir().unwrap();
        copy(dir.path(), scratch.path());
        flip(
            &scratch.path().join(LOG).join("db"),
            at,
            u8::try_from(at % 8).unwrap(),
        );
        flips += 1;
        refused += usize::from(is_refused(scratch.path(), LOG, &format!("db byte {at}")));
    }
    assert!(refused > 0, "none of {flips} flips was noticed");
}

#[tokio::test]
async fn a_flipped_bit_in_an_entrys_record_names_the_entry() {
    // Changed through sled, so that sled's own checksums are right.
    for index in 0..8 {
        let dir = filled().await;
        let engine = Engine::open(&dir.path().join(LOG)).unwrap();
        let mut record = engine.get(index).unwrap().unwrap();
        let at = record.len() / 2;
        record[at] ^= 4;
        engine.insert(&[(index, record)]).unwrap();
        engine.sync().unwrap();
        drop(engine);
        match open(dir.path()).map(drop) {
            Err(OpenError::Corrupt {
                entry: Some(named), ..
            }) => assert_eq!(named, index),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_lost_or_foreign_entry_is_named() {
    for (index, replacement) in [
        (7, None),
        (3, None),
        (3, Some(entry(2, 3, 0))),
        (3, Some(entry(1, 3, 0))),
        (7, Some(entry(1, 7, 0))),
    ] {
        let dir = filled().await;
        let engine = Engine::open(&dir.path().join(LOG)).unwrap();
        engine.remove(index, Some(index + 1)).unwrap();
        if let Some(entry) = &replacement {
            // Its checksum and previous hash are right: an entry of another history.
            let record = engine.get(index - 1).unwrap().unwrap();
            let before = LogStore::decode(index - 1, &record).unwrap().1;
            let body = wire::entry_to_proto(entry).encode_to_vec();
            engine
                .insert(&[(index, format::write_record(index, &before, &body))])
                .unwrap();
        }
        engine.sync().unwrap();
        drop(engine);
        match open(dir.path()).map(drop) {
            // A changed entry is detected at the next one, which contains the hash of the original.
            Err(OpenError::Corrupt {
                entry: Some(named), ..
            }) => {
                let detected_at = if replacement.is_some() && index < 7 {
                    index + 1
                } else {
                    index
                };
                assert_eq!(named, detected_at);
            }
            other => panic!("{index}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn the_vote_survives_damage_of_one_copy_but_not_of_both() {
    let dir = filled().await;
    let used = 200;
    for at in (0..used).chain([4095, 4096]).chain(4097..4096 + used) {
        let scratch = tempfile::tempdir().unwrap();
        copy(dir.path(), scratch.path());
        flip(&scratch.path().join(META), at, 3);
        assert!(!is_refused(
            scratch.path(),
            META,
            &format!("vote byte {at}")
        ));
        assert!(!is_refused(scratch.path(), META, "restored"));
    }
    flip(&dir.path().join(META), 30, 0);
    flip(&dir.path().join(META), 4096 + 30, 0);
    assert!(is_refused(dir.path(), META, "both copies"));
}

#[tokio::test]
async fn a_log_that_is_still_being_closed_is_not_damaged() {
    let dir = filled().await;
    let held = Engine::open(&dir.path().join(LOG)).unwrap();
    let closing = std::thread::spawn(move || {
        std::thread::sleep(std::time::Duration::from_millis(300));
        drop(held);
    });
    assert_eq!(ids(&open(dir.path()).unwrap()), expected(0..=7));
    closing.join().unwrap();
}

#[tokio::test]
async fn a_missing_or_cut_file_is_refused() {
    for file in [META, IDENTITY, "log/db", "log/conf"] {
        let dir = filled().await;
        fs::remove_file(dir.path().join(file)).unwrap();
        let name = file.split('/').next().unwrap();
        assert!(is_refused(dir.path(), name, file));
    }
    for file in [META, IDENTITY, "log/db"] {
        let dir = filled().await;
        OpenOptions::new()
            .write(true)
            .open(dir.path().join(file))
            .unwrap()
            .set_len(20)
            .unwrap();
        let name = file.split('/').next().unwrap();
        assert!(is_refused(dir.path(), name, file));
    }
    let dir = filled().await;
    flip(&dir.path().join(IDENTITY), 30, 1);
    assert!(is_refused(dir.path(), IDENTITY, "identity"));
    assert!(
        !find(&dir.path().join(LOG).join("db"), b"xxxxxxxxxx").is_empty(),
        "the log is in `db`"
    );
}

#[tokio::test]
async fn a_damaged_or_lost_snapshot_is_refused() {
    use openraft::{RaftSnapshotBuilder, storage::RaftStateMachine};
    let dir = filled().await;
    let mut state_machine = StateMachine::open(dir.path(), None, RULES_ONLY).unwrap();
    let applied: Vec<io::Result<_>> = (0..6).map(|i| Ok((entry(1, i, 0), None))).collect();
    state_machine
        .apply(futures::stream::iter(applied))
        .await
        .unwrap();
    let hash = state_machine.hash();
    let mut builder = state_machine.get_snapshot_builder().await;
    let built = builder.build_snapshot().await.unwrap();
    let reopened = StateMachine::open(dir.path(), Some(log_id(1, 5)), RULES_ONLY).unwrap();
    assert_eq!(reopened.hash(), hash);
    let file = dir.path().join("snapshot");
    assert!(
        StateMachine::open(dir.path(), Some(log_id(1, 6)), RULES_ONLY).is_err(),
        "it ends before the log begins"
    );
    let length = fs::metadata(&file).unwrap().len();
    for at in 0..length {
        flip(&file, at, 2);
        let refused = StateMachine::open(dir.path(), None, RULES_ONLY).map(drop);
        assert!(
            matches!(refused, Err(OpenError::Corrupt { .. })),
            "byte {at}"
        );
        built.snapshot.doubt();
        assert!(
            state_machine.get_current_snapshot().await.is_err(),
            "byte {at} is sent again"
        );
        flip(&file, at, 2);
    }
    fs::remove_file(&file).unwrap();
    assert!(
        StateMachine::open(dir.path(), Some(log_id(1, 5)), RULES_ONLY).is_err(),
        "purged, and no snapshot"
    );
    StateMachine::open(dir.path(), None, RULES_ONLY).unwrap();
}
