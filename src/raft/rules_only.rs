//! A machine with nothing beside the rules, for the tests of this crate.

use std::io::{self, Write};

use quorate_rules::{
    Actor, AuditAction, Command, Incarnation, Machine, MachineType, Position, Response, Stamp,
    State,
};
use quorate_stored::{bounded::read_cbor, cbor};

pub(crate) const RULES_ONLY: MachineType = MachineType {
    empty: || Box::new(RulesOnly::default()),
    read: |bytes| {
        Ok(Box::new(RulesOnly(
            read_cbor(bytes).map_err(io::Error::other)?,
        )))
    },
    convert: |state, _| Ok(Box::new(RulesOnly(state))),
};

#[derive(Debug, Clone, Default)]
struct RulesOnly(State);

impl Machine for RulesOnly {
    fn rules(&self) -> &State {
        &self.0
    }

    fn rules_mut(&mut self) -> &mut State {
        &mut self.0
    }

    fn apply(&mut self, position: Position, command: &Command) -> Response {
        self.0.apply(position, command)
    }

    fn restore(&mut self, incarnation: Incarnation, stamp: Stamp, by: &Actor, action: AuditAction) {
        self.0.restore(incarnation, stamp, by, action);
    }

    fn duplicate(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }

    fn write_stored(&self, out: &mut dyn Write) -> io::Result<()> {
        cbor::write(&self.0.stored(), out)
    }

    fn write_hashed(&self, out: &mut dyn Write) -> io::Result<()> {
        cbor::write(&self.0.hashed(), out)
    }
}
