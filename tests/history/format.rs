//! Damaged bytes: intact records are read, damage is reported, and nothing panics.

use proptest::prelude::*;
use quorate::recording::{Damage, Decoder, Item, Record, Trimmer, encode};

use crate::common::recording::{self, WALL, World};

fn world() -> World {
    let mut world = World::new(&[recording::service("app", 1, "1s", "")], 1_000);
    world.run(4_000);
    world.snapshot();
    world.run(8_000);
    world
}

/// Decodes all bytes, pushed in pieces of this size.
fn decode(bytes: &[u8], piece: usize) -> Vec<Item> {
    let (mut decoder, mut items) = (Decoder::new(), vec![]);
    for part in bytes.chunks(piece.max(1)) {
        decoder.push(part);
        items.extend(std::iter::from_fn(|| decoder.next_item()));
    }
    decoder.end();
    items.extend(std::iter::from_fn(|| decoder.next_item()));
    items
}

fn records(items: Vec<Item>) -> (Vec<Record>, Vec<Damage>) {
    let (mut records, mut damages) = (vec![], vec![]);
    for item in items {
        match item {
            Item::Record(record) => records.push(*record),
            Item::Damage(damage) => damages.push(damage),
            Item::Newer(format) => panic!("{format}"),
        }
    }
    (records, damages)
}

/// An intact recording: its bytes, its records, and where each begins and ends.
fn intact() -> (Vec<u8>, Vec<Record>, Vec<(usize, usize)>) {
    let bytes = world().bytes;
    let (all, damages) = records(decode(&bytes, 4096));
    assert_eq!(damages, []);
    let mut at = 0;
    let spans = all.iter().map(|record| {
        let from = at;
        at += encode(record).len();
        (from, at)
    });
    let spans: Vec<_> = spans.collect();
    assert_eq!(at, bytes.len());
    (bytes, all, spans)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    #[ignore = "tier: changed"]
    fn a_changed_byte_costs_its_record_and_no_other(at in any::<prop::sample::Index>(), change in 1_u8.., piece in 1_usize..5000) {
        let (mut bytes, all, spans) = intact();
        let at = at.index(bytes.len());
        bytes[at] ^= change;
        let hit = spans.iter().position(|(from, to)| (*from..*to).contains(&at)).unwrap();
        let (read, damages) = records(decode(&bytes, piece));
        let mut others = all.clone();
        others.remove(hit);
        prop_assert!(read == others, "{} records of {} were read", read.len(), others.len());
        prop_assert_eq!(damages.len(), 1);
        let (from, to) = (damages[0].offset, damages[0].offset + damages[0].length);
        prop_assert!((from..to).contains(&(at as u64)), "{}: it does not include {at}", damages[0]);
        prop_assert_eq!((from, to), (spans[hit].0 as u64, spans[hit].1 as u64));
    }

    #[test]
    #[ignore = "tier: changed"]
    fn everything_before_a_cut_is_read(at in any::<prop::sample::Index>(), piece in 1_usize..5000) {
        let (bytes, all, spans) = intact();
        let at = at.index(bytes.len());
        let (read, damages) = records(decode(&bytes[..at], piece));
        let whole = spans.iter().filter(|(_, to)| *to <= at).count();
        prop_assert!(read == all[..whole]);
        prop_assert_eq!(damages.len(), usize::from(spans[..whole].last().map_or(0, |(_, to)| *to) != at));
    }

    #[test]
    #[ignore = "tier: changed"]
    fn inserted_bytes_are_skipped(
        at in any::<prop::sample::Index>(),
        junk in prop::collection::vec(prop_oneof![any::<u8>(), Just(0xff_u8), Just(0x51_u8)], 1..200),
    ) {
        let (bytes, all, spans) = intact();
        let between = spans[at.index(spans.len())].0;
        let bytes = [&bytes[..between], &junk, &bytes[between..]].concat();
        let (read, damages) = records(decode(&bytes, 777));
        prop_assert!(read == all);
        prop_assert_eq!(damages.len(), 1);
        prop_assert_eq!((damages[0].offset, damages[0].length), (between as u64, junk.len() as u64));
    }

    #[test]
    #[ignore = "tier: changed"]
    fn random_bytes_are_no_records(bytes in prop::collection::vec(prop_oneof![any::<u8>(), Just(0xff_u8), Just(0x51_u8), Just(0_u8)], 0..600)) {
        let (read, _) = records(decode(&bytes, 64));
        prop_assert_eq!(read, []);
    }

    /// A valid checksum over an invalid body.
    #[test]
    fn a_body_that_is_not_a_record_is_reported(body in prop::collection::vec(any::<u8>(), 0..200)) {
        let mut bytes = vec![0xff, 0x51];
        let length = u32::try_from(body.len()).unwrap().to_le_bytes();
        bytes.extend(length);
        let mut crc = crc32fast::Hasher::new();
        crc.update(&length);
        crc.update(&body);
        bytes.extend(crc.finalize().to_le_bytes());
        bytes.extend(&body);
        let (read, damages) = records(decode(&bytes, 100));
        prop_assert_eq!(read.len() + damages.len(), 1);
    }
}

#[test]
fn a_later_version_is_newer_and_not_damaged() {
    let header = quorate::recording::SegmentHeader {
        version: 3,
        cluster: "c".parse().unwrap(),
        node: 1,
        wall: 0,
    };
    let term = Record::Term {
        position: quorate::rules::Position::default(),
    };
    let items = decode(
        &[encode(&Record::Header(header)), encode(&term)].concat(),
        100,
    );
    let [Item::Newer(format)] = &items[..] else {
        panic!("{items:?}")
    };
    assert!(
        format.to_string().contains("newer") && format.to_string().contains("version 3"),
        "{format}"
    );
}

/// A stretch begins with the right state, at whichever record.
#[test]
fn a_stretch_leads_to_the_same_state_as_the_whole_recording() {
    let (_, all, _) = intact();
    let last = |records: &[Record]| {
        let mut state = None;
        for record in records {
            match (record, &mut state) {
                (Record::State { state: is, .. }, None) => state = Some(is.clone()),
                (Record::State { state: is, .. }, Some(follows)) => {
                    assert_eq!(is, follows, "a later segment's state")
                }
                (Record::Entry { position, command }, Some(state)) => {
                    drop(state.apply(*position, command))
                }
                (Record::Term { position }, Some(state)) => state.enter_term(*position),
                (Record::Voters { position, voters }, Some(state)) => {
                    state.set_voters(*position, voters.clone())
                }
                _ => {}
            }
        }
        state.unwrap()
    };
    let whole = last(&all);
    for from in (0..9_000).step_by(250) {
        let mut trimmer = Trimmer::new(Some(WALL + from), None);
        let part: Vec<_> = all
            .iter()
            .flat_map(|record| trimmer.push(record.clone()))
            .collect();
        if all.iter().filter_map(Record::wall).max() < Some(WALL + from) {
            assert_eq!(part, [], "nothing was recorded after {from}");
            continue;
        }
        assert!(
            matches!(part[..2], [Record::Header(_), Record::State { .. }]),
            "from {from}"
        );
        assert_eq!(last(&part), whole, "from {from}");
        let early = part[2..]
            .iter()
            .filter_map(Record::wall)
            .any(|wall| wall < WALL + from);
        assert!(!early, "from {from}");
    }
    let mut trimmer = Trimmer::new(None, Some(WALL + 3_000));
    let part: Vec<_> = all
        .iter()
        .flat_map(|record| trimmer.push(record.clone()))
        .collect();
    assert!(
        trimmer.is_over()
            && part
                .iter()
                .filter_map(Record::wall)
                .all(|wall| wall <= WALL + 3_000)
    );
}
