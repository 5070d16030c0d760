//! The state of a cluster that an earlier release ran, and how it follows that release's log.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

use super::{UpgradeError, cbor, format_1a, format_1b, format_2};
use quorate_rules::{Action, Command, NodeId, Position, Response, Site, State};

/// A state in an earlier format. It serialises as its release did, so its hash is that of the release's nodes.
#[derive(Debug, Clone)]
pub struct EarlierState(Format);

#[derive(Debug, Clone)]
enum Format {
    A(Box<format_1a::State>),
    B(Box<format_1b::State>),
    /// A log without a snapshot names no format, and its first entries fit both.
    Either(Box<format_1a::State>, Box<format_1b::State>),
}

/// An entry of an earlier release in today's terms.
#[derive(Debug)]
pub struct Followed {
    pub command: Command,
    /// Whether today's rules decide it otherwise, so that the view had to be replaced.
    pub is_decided_otherwise: bool,
    /// Whether it may have changed more than observations and measurements.
    pub is_decisive: bool,
}

/// Whether an earlier release could have written these bytes as a command.
pub fn is_earlier_command(bytes: &[u8]) -> bool {
    cbor::decode_exactly::<format_1b::Command>(bytes).is_some()
        || cbor::decode_exactly::<format_1a::Command>(bytes).is_some()
}

impl EarlierState {
    /// The state before the first command of a log.
    pub fn begin(position: Position, voters: BTreeMap<NodeId, Site>) -> Self {
        let mut state = Self(Format::Either(Box::default(), Box::default()));
        state.set_voters(position, voters);
        state
    }

    /// Reads and checks the CBOR of a snapshot, a backup or a recording.
    pub fn decode(bytes: &[u8]) -> Result<Self, UpgradeError> {
        // Each of the two states has required fields that the other lacks.
        let format = match cbor::decode("state", bytes) {
            Ok(state) => Format::B(state),
            Err(error) => Format::A(cbor::decode("state", bytes).map_err(|_| error)?),
        };
        let checked = match &format {
            Format::A(state) => state.check(),
            Format::B(state) | Format::Either(_, state) => state.check(),
        };
        checked.map_err(UpgradeError::Inconsistent)?;
        Ok(Self(format))
    }

    /// Applies the first entry of a term.
    pub fn enter_term(&mut self, position: Position) {
        if let Format::A(state) | Format::Either(state, _) = &mut self.0 {
            state.enter_term(position);
        }
        if let Format::B(state) | Format::Either(_, state) = &mut self.0 {
            state.enter_term(position);
        }
    }

    /// Applies a change of the electorate.
    pub fn set_voters(&mut self, position: Position, voters: BTreeMap<NodeId, Site>) {
        if let Format::A(state) | Format::Either(state, _) = &mut self.0 {
            state.set_voters(position, voters.clone());
        }
        if let Format::B(state) | Format::Either(_, state) = &mut self.0 {
            state.set_voters(position, voters);
        }
    }

    /// The same state in today's types. Equal states give equal results on every node.
    pub fn convert(&self) -> Result<State, UpgradeError> {
        let mut converted;
        match &self.0 {
            Format::A(state) => {
                converted = format_2::state(&state.to_next())?;
                for (name, earlier) in &state.services {
                    format_2::inherit(
                        &mut converted,
                        &name.to_string(),
                        &earlier.history,
                        earlier.open.as_ref(),
                    );
                }
            }
            Format::B(state) | Format::Either(_, state) => {
                converted = format_2::state(state)?;
                for (name, earlier) in &state.services {
                    format_2::inherit(
                        &mut converted,
                        &name.to_string(),
                        &earlier.history,
                        earlier.open.as_ref(),
                    );
                }
            }
        }
        Ok(converted)
    }

    /// The CBOR of its notices, which [`Self::convert`] leaves out. Format 1a has none.
    pub fn notices(&self) -> Option<Vec<u8>> {
        match &self.0 {
            Format::A(_) => None,
            Format::B(state) | Format::Either(_, state) => Some(cbor::encode(&state.notices)),
        }
    }

    /// The same state for readers, while the log is still that of the earlier release.
    pub fn view(&self) -> Result<State, UpgradeError> {
        let mut view = self.convert()?;
        view.mark_provisional();
        Ok(view)
    }

    /// Applies a command by the rules of its release, and lets `view` follow.
    ///
    /// A conversion after each entry would be too slow. So the view applies the entry by today's rules, and is converted again
    /// only if they disagree on whether it is refused.
    pub fn follow(
        &mut self,
        view: &mut State,
        position: Position,
        command: &[u8],
    ) -> Result<Followed, UpgradeError> {
        let (earlier, was_accepted) = self.apply(position, command)?;
        let mut command = format_2::command(&earlier)?;
        if was_accepted {
            confirm(&mut command.action, view);
        }
        let is_accepted = !matches!(view.apply(position, &command), Response::Refused(_));
        let is_decisive = !matches!(
            command.action,
            Action::Tick | Action::Reports(_) | Action::ReplicationSamples(_)
        );
        let is_decided_otherwise = is_accepted != was_accepted;
        if is_decided_otherwise {
            *view = self.view()?;
            // A replay must not do what was refused then.
            if !was_accepted {
                command.action = Action::Tick;
            }
        }
        Ok(Followed {
            command,
            is_decided_otherwise,
            is_decisive,
        })
    }

    /// Returns the command in format 1b, and whether it was accepted.
    fn apply(
        &mut self,
        position: Position,
        bytes: &[u8],
    ) -> Result<(format_1b::Command, bool), UpgradeError> {
        self.learn_format(bytes);
        match &mut self.0 {
            Format::A(state) => {
                let command = cbor::decode("command", bytes)?;
                let was_accepted = state.apply(position, &command);
                Ok((command.to_next(), was_accepted))
            }
            Format::B(state) => {
                let command = cbor::decode("command", bytes)?;
                let was_accepted = state.apply(position, &command);
                Ok((command, was_accepted))
            }
            Format::Either(first, second) => {
                first.apply(position, &cbor::decode("command", bytes)?);
                let command = cbor::decode("command", bytes)?;
                let was_accepted = second.apply(position, &command);
                Ok((command, was_accepted))
            }
        }
    }

    /// Settles on a format at the first command that only one of them has. Every command of a person is of that kind.
    fn learn_format(&mut self, command: &[u8]) {
        let Format::Either(first, second) = &mut self.0 else {
            return;
        };
        if cbor::decode_exactly::<format_1a::Command>(command).is_none() {
            self.0 = Format::B(std::mem::take(second));
        } else if cbor::decode_exactly::<format_1b::Command>(command).is_none() {
            self.0 = Format::A(std::mem::take(first));
        }
    }
}

/// Confirms a service file that its release has accepted. Format 1a asked for no confirmation.
fn confirm(action: &mut Action, view: &State) {
    match action {
        Action::Audited { action, .. } => confirm(action, view),
        Action::ApplyService {
            service, confirmed, ..
        } => *confirmed = view.effect(service).digest(),
        _ => {}
    }
}

impl Serialize for EarlierState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Format::A(state) => state.serialize(serializer),
            Format::B(state) | Format::Either(_, state) => state.serialize(serializer),
        }
    }
}
