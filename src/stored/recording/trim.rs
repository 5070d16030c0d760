//! Cuts a stretch of time out of a recording. What lies before it becomes the state that it begins with.

use super::record::{Record, SegmentHeader};
use quorate_rules::State;

/// Keeps what was recorded between two wall times (ms since 1970, both included), record after record.
#[derive(Debug)]
pub struct Trimmer {
    from: u64,
    to: u64,
    has_begun: bool,
    /// The wall time of the newest record.
    wall: u64,
    /// What was recorded before the stretch.
    header: Option<SegmentHeader>,
    state: Option<Box<State>>,
}

impl Trimmer {
    /// Keeps everything from `from` to `to`; `None` is no bound.
    #[must_use]
    pub fn new(from: Option<u64>, to: Option<u64>) -> Self {
        let (from, to) = (from.unwrap_or(0), to.unwrap_or(u64::MAX));
        Self {
            from,
            to,
            has_begun: false,
            wall: 0,
            header: None,
            state: None,
        }
    }

    /// Whether the end of the stretch was passed: nothing more need be read.
    pub fn is_over(&self) -> bool {
        self.wall > self.to
    }

    /// Takes the next record and returns what to keep: nothing, the record, or, where the stretch begins, a header and a state, too.
    pub fn push(&mut self, record: Record) -> Vec<Record> {
        self.wall = record.wall().unwrap_or(self.wall);
        if self.has_begun {
            return if self.is_over() { vec![] } else { vec![record] };
        }
        if self.wall >= self.from
            && let Some(beginning) = self.beginning(&record)
        {
            self.has_begun = true;
            return beginning;
        }
        self.absorb(record);
        vec![]
    }

    /// The first records of the stretch; `None` while there is no state to begin with.
    fn beginning(&self, record: &Record) -> Option<Vec<Record>> {
        let state = self.state.clone().map(|state| Record::State {
            wall: self.wall,
            state,
        });
        let header = self.header.clone().map(Record::Header);
        match (record, header, state) {
            (Record::Header(_), _, Some(state)) => Some(vec![record.clone(), state]),
            (_, Some(header), Some(state)) => Some(vec![header, state, record.clone()]),
            (Record::State { .. }, Some(header), None) => Some(vec![header, record.clone()]),
            _ => None,
        }
    }

    fn absorb(&mut self, record: Record) {
        match (record, &mut self.state) {
            (Record::Header(header), _) => self.header = Some(header),
            (Record::State { state, .. }, _) if self.header.is_some() => self.state = Some(state),
            (Record::Entry { position, command }, Some(state)) => {
                drop(state.apply(position, &command))
            }
            (Record::Decided { state, .. }, Some(before)) => *before = state,
            (Record::Term { position }, Some(state)) => state.enter_term(position),
            (Record::Voters { position, voters }, Some(state)) => {
                state.set_voters(position, voters)
            }
            _ => {}
        }
    }
}
