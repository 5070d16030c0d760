//! What consensus replicates: the rules' state, and whatever follows it. Consensus does not know what that is.

use std::any::Any;
use std::fmt::Debug;
use std::io::{self, Write};

use crate::log::audit::{Actor, AuditAction};
use crate::log::command::{Command, Position, Response};
use crate::model::names::Incarnation;
use crate::model::stamp::Stamp;
use crate::state::State;

pub trait Machine: Any + Debug + Send + Sync {
    fn rules(&self) -> &State;

    /// For the entries that are no commands.
    fn rules_mut(&mut self) -> &mut State;

    /// As [`State::apply`].
    fn apply(&mut self, position: Position, command: &Command) -> Response;

    /// As [`State::restore`].
    fn restore(&mut self, incarnation: Incarnation, stamp: Stamp, by: &Actor, action: AuditAction);

    fn duplicate(&self) -> Box<dyn Machine>;

    /// Writes the CBOR of a snapshot.
    fn write_stored(&self, out: &mut dyn Write) -> io::Result<()>;

    /// Writes the bytes whose hash the nodes compare.
    fn write_hashed(&self, out: &mut dyn Write) -> io::Result<()>;
}

impl Clone for Box<dyn Machine> {
    fn clone(&self) -> Self {
        self.duplicate()
    }
}

type ReadMachine = io::Result<Box<dyn Machine>>;

/// The ways to get a machine of one type.
#[derive(Debug, Clone, Copy)]
pub struct MachineType {
    pub empty: fn() -> Box<dyn Machine>,
    /// Reads the CBOR of a snapshot.
    pub read: fn(&[u8]) -> ReadMachine,
    /// Takes the converted state of an earlier format, with the CBOR of its notices if it had any.
    pub convert: fn(State, Option<&[u8]>) -> ReadMachine,
}
