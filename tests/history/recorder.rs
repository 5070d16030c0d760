//! The recorder on a real disk: restarts, rotation, limits, and a disk that refuses writes.

use std::{fs, path::Path, time::Duration};

use quorate::recording::{Item, Record, Recorder, Retention, segments};
use quorate::rules::{Action, Command, LogTime, Position, State};

fn start(dir: &Path, settings: Retention) -> Recorder {
    Recorder::start(dir, settings, "test".parse().unwrap(), 1).unwrap()
}

/// Applies an entry as a node does.
fn apply(recorder: &Recorder, state: &mut State, index: u64, source: &str) {
    let position = Position { term: 1, index };
    let command = Command {
        at: LogTime(index * 10),
        wall: 1_000_000 + index,
        action: Action::Stalled {
            service: "app".parse().unwrap(),
            text: Some(source.into()),
        },
    };
    let wanted = recorder.prepare(position, state);
    state.apply(position, &command);
    if wanted {
        recorder.record(Record::Entry { position, command });
    }
}

/// The indices of all entries, and of the states that segments begin with.
fn recorded(dir: &Path) -> (Vec<u64>, Vec<u64>) {
    let (mut entries, mut states) = (vec![], vec![]);
    for segment in segments::list(dir).unwrap() {
        for item in segments::read(&segment.path).unwrap() {
            match item.unwrap() {
                Item::Record(record) => match *record {
                    Record::Entry { position, .. } => entries.push(position.index),
                    Record::State { state, .. } => states.push(state.position().index),
                    _ => {}
                },
                Item::Damage(damage) => panic!("{damage}"),
                Item::Newer(format) => panic!("{format}"),
            }
        }
    }
    (entries, states)
}

#[test]
fn a_restart_leaves_no_gap_and_records_nothing_twice() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    let recorder = start(dir.path(), Retention::default());
    (1..=20).for_each(|index| apply(&recorder, &mut state, index, "x"));
    drop(recorder);
    // After a restart the node applies the end of the log again.
    let mut state = State::default();
    (1..=14).for_each(|index| {
        let command = Command {
            at: LogTime(index * 10),
            wall: 0,
            action: Action::Tick,
        };
        state.apply(Position { term: 1, index }, &command);
    });
    let recorder = start(dir.path(), Retention::default());
    (15..=30).for_each(|index| apply(&recorder, &mut state, index, "x"));
    recorder.flush();
    assert_eq!(recorded(dir.path()), ((1..=30).collect(), vec![0, 20]));
    // A snapshot replaces entries: the recording goes on with a state.
    recorder.snapshot_installed(Position { term: 1, index: 50 });
    state.enter_term(Position { term: 1, index: 50 });
    (51..=53).for_each(|index| apply(&recorder, &mut state, index, "x"));
    drop(recorder);
    assert_eq!(
        recorded(dir.path()),
        ((1..=30).chain(51..=53).collect(), vec![0, 20, 50])
    );
}

#[test]
fn recording_goes_on_after_a_cut_off_end_and_after_another_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    let recorder = start(dir.path(), Retention::default());
    (1..=9).for_each(|index| apply(&recorder, &mut state, index, "x"));
    drop(recorder);
    let last = &segments::list(dir.path()).unwrap()[0];
    let file = fs::OpenOptions::new().write(true).open(&last.path).unwrap();
    file.set_len(last.bytes - 3).unwrap();
    // Entry 9 is lost. It is recorded again when it is applied again.
    let mut state = State::default();
    state.enter_term(Position { term: 1, index: 8 });
    let recorder = start(dir.path(), Retention::default());
    (9..=10).for_each(|index| apply(&recorder, &mut state, index, "x"));
    drop(recorder);
    let mut indices = vec![];
    for segment in segments::list(dir.path()).unwrap() {
        for item in segments::read(&segment.path).unwrap() {
            if let Item::Record(record) = item.unwrap()
                && let Record::Entry { position, .. } = *record
            {
                indices.push(position.index);
            }
        }
    }
    assert_eq!(indices, (1..=10).collect::<Vec<_>>());
    // Another cluster begins at its own first entry.
    let mut state = State::default();
    let other = Recorder::start(
        dir.path(),
        Retention::default(),
        "other".parse().unwrap(),
        1,
    )
    .unwrap();
    apply(&other, &mut state, 1, "x");
    drop(other);
    assert_eq!(
        segments::read_header(&segments::list(dir.path()).unwrap()[2].path)
            .unwrap()
            .cluster
            .as_str(),
        "other"
    );
}

#[test]
fn old_segments_are_removed_and_the_others_can_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let settings = Retention {
        keep: Duration::from_secs(3600),
        bytes: 8 << 20,
    };
    let recorder = start(dir.path(), settings);
    let (mut state, text) = (State::default(), "x".repeat(1000));
    for index in 1..=20_000 {
        apply(&recorder, &mut state, index, &text);
        if index % 100 == 0 {
            recorder.flush();
        }
    }
    drop(recorder);
    let segments = segments::list(dir.path()).unwrap();
    let total: u64 = segments.iter().map(|segment| segment.bytes).sum();
    assert!((4 << 20..=8 << 20).contains(&total), "{total} bytes");
    assert!(segments.len() > 3 && segments[0].number > 1, "{segments:?}");
    let (entries, states) = recorded(dir.path());
    assert_eq!(
        entries,
        (states[0] + 1..=20_000).collect::<Vec<_>>(),
        "no gap between segments"
    );
    assert_eq!(states.len(), segments.len());
    let by_age = start(
        dir.path(),
        Retention {
            keep: Duration::ZERO,
            ..settings
        },
    );
    apply(&by_age, &mut state, 20_001, "x");
    drop(by_age);
    assert_eq!(
        recorded(dir.path()),
        (vec![20_001], vec![20_000]),
        "older ones are gone"
    );
}

/// A file in place of the directory stops even root.
#[test]
fn a_disk_that_refuses_writes_stops_only_the_recording() {
    let dir = tempfile::tempdir().unwrap();
    let history = dir.path().join("history");
    let recorder = start(&history, Retention::default());
    fs::remove_dir(&history).unwrap();
    fs::write(&history, "in the way").unwrap();
    let mut state = State::default();
    (1..=1000).for_each(|index| apply(&recorder, &mut state, index, "x"));
    recorder.flush();
    assert_eq!(state.position().index, 1000);
    fs::remove_file(&history).unwrap();
    assert!(
        Recorder::start(
            &dir.path().join("history"),
            Retention::default(),
            "test".parse().unwrap(),
            1
        )
        .is_ok()
    );
    drop(recorder);
}

#[test]
fn segments_that_overlap_a_stretch_are_found() {
    let dir = tempfile::tempdir().unwrap();
    for (number, wall) in [(1, 100), (2, 200), (3, 300)] {
        let begin = quorate::recording::SegmentHeader::new("test".parse().unwrap(), 1, wall);
        let bytes = quorate::recording::encode(&Record::Header(begin));
        fs::write(dir.path().join(format!("segment-{number:08}")), bytes).unwrap();
    }
    fs::write(dir.path().join("segment-x"), "not one").unwrap();
    for (from, to, wanted) in [
        (0, u64::MAX, vec![1, 2, 3]),
        (0, 50, vec![]),
        (0, 100, vec![1]),
        (150, 250, vec![1, 2]),
        (200, 250, vec![2]),
        (299, 300, vec![2, 3]),
        (900, 1000, vec![3]),
    ] {
        let found: Vec<_> = segments::overlapping(dir.path(), from, to)
            .unwrap()
            .iter()
            .map(|of| of.number)
            .collect();
        assert_eq!(found, wanted, "{from} to {to}");
    }
}
