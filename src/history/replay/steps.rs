//! A recording as steps in log order: each entry once, and a word where entries are missing.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt;

use super::{Options, ReplayError, Source};
use quorate_rules::{Command, NodeId, Position, Site, State};
use quorate_stored::recording::{Damage, Decoder, Item, Record, Trimmer};

/// How much of a file is read at once.
const CHUNK: usize = 1 << 20;
/// The most bytes in a row that are skipped as damage: four whole segments.
const DAMAGE_LIMIT: u64 = 32 << 20;

/// One step of a replay.
pub(super) enum Step {
    /// The replay goes on from this state: the first one, or the first after a gap.
    State {
        wall: u64,
        state: Box<State>,
    },
    /// A new segment repeats the state that the entries lead to.
    Checkpoint(Box<State>),
    Entry {
        position: Position,
        command: Command,
        /// The state that it led to, if an earlier release decided it otherwise than today's rules would.
        outcome: Option<Box<State>>,
    },
    Term(Position),
    Voters {
        position: Position,
        voters: BTreeMap<NodeId, Site>,
    },
    /// Entries are missing from here to the next state.
    Gap {
        after: Position,
    },
    Damage(Damage),
}

/// Reads a recording from its beginning to the end of what `options` ask for.
pub(super) fn read(
    source: &Source,
    options: &Options,
    take: &mut dyn FnMut(Step),
) -> Result<(), ReplayError> {
    let mut input: Box<dyn Read + '_> = match source {
        Source::Bytes(bytes) => Box::new(bytes.as_slice()),
        Source::File(path) if path.metadata()?.file_type().is_fifo() => {
            let why = "it is a pipe, and a replay reads twice: save it to a file";
            return Err(io::Error::other(why).into());
        }
        Source::File(path) => Box::new(File::open(path)?),
    };
    let mut trimmer = Trimmer::new(options.since, options.until);
    let mut sequencer = Sequencer::default();
    let (mut decoder, mut chunk) = (Decoder::new(), vec![0; CHUNK]);
    let mut total = 0;
    loop {
        let length = input.read(&mut chunk)?;
        total += length as u64;
        decoder.push(&chunk[..length]);
        if length == 0 {
            decoder.end();
        }
        while let Some(item) = decoder.next_item() {
            match item {
                Item::Damage(damage) => take(Step::Damage(damage)),
                Item::Newer(format) => return Err(format.into()),
                Item::Record(record) => {
                    for record in trimmer.push(*record) {
                        sequencer.push(record, take);
                    }
                }
            }
        }
        if length == 0 || trimmer.is_over() {
            return Ok(());
        }
        if let Some(mut damage) = decoder.open_damage() {
            // In a file of another kind, chance bytes look like the start of a huge record. Its end is not worth the wait.
            if damage.offset == 0 {
                damage.length = total;
            }
            if damage.length > DAMAGE_LIMIT {
                return Err(ReplayError::NoRecords(damage));
            }
        }
    }
}

/// Drops entries that two segments both contain, and detects gaps.
#[derive(Default)]
struct Sequencer {
    last: Option<Position>,
    in_gap: bool,
}

impl Sequencer {
    fn push(&mut self, record: Record, take: &mut dyn FnMut(Step)) {
        let (position, step) = match record {
            Record::Header(_) => return,
            Record::State { wall, state } => return self.push_state(wall, state, take),
            Record::Entry { position, command } => (
                position,
                Step::Entry {
                    position,
                    command,
                    outcome: None,
                },
            ),
            Record::Decided {
                position,
                command,
                state,
            } => (
                position,
                Step::Entry {
                    position,
                    command,
                    outcome: Some(state),
                },
            ),
            Record::Term { position } => (position, Step::Term(position)),
            Record::Voters { position, voters } => (position, Step::Voters { position, voters }),
        };
        // Without a state there is nothing to apply an entry to.
        let Some(last) = self.last else { return };
        if self.in_gap || position.index <= last.index {
            return;
        }
        if position.index > last.index + 1 {
            self.in_gap = true;
            take(Step::Gap { after: last });
            return;
        }
        self.last = Some(position);
        take(step);
    }

    fn push_state(&mut self, wall: u64, state: Box<State>, take: &mut dyn FnMut(Step)) {
        let position = state.position();
        match self.last {
            Some(last) if position.index < last.index => return,
            Some(last) if position == last && !self.in_gap => take(Step::Checkpoint(state)),
            last => {
                if let Some(after) = last.filter(|_| !self.in_gap) {
                    take(Step::Gap { after });
                }
                self.in_gap = false;
                take(Step::State { wall, state });
            }
        }
        self.last = Some(position);
    }
}
