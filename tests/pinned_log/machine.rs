//! The living code, with bytes in and bytes out. It makes the calls that `src/raft` makes in `applied.rs` and `backup.rs`.

use quorate_rules::{Position, Stamp};
use quorate_telling::ClusterState;
use sha2::{Digest, Sha256};

use crate::cbor::Bytes;
use crate::fixture::{Entry, Input};

#[derive(Default)]
pub struct Machine(pub ClusterState);

impl Machine {
    pub fn from_snapshot(snapshot: &Bytes) -> Result<Self, String> {
        Self::checked(snapshot.decode_exactly()?)
    }

    pub fn from_packed(packed: &Bytes) -> Result<Self, String> {
        Self::checked(packed.decode()?)
    }

    fn checked(state: ClusterState) -> Result<Self, String> {
        state
            .check()
            .map_err(|why| format!("counts as damaged: {why}"))?;
        Ok(Self(state))
    }

    /// Returns the response, if the entry is a command.
    pub fn apply(&mut self, entry: &Entry) -> Result<Option<Bytes>, String> {
        let Entry { term, index, .. } = *entry;
        let position = Position { term, index };
        let state = &mut self.0;
        match &entry.input {
            Input::Command(command) => {
                let response = state.apply(position, &command.decode_exactly()?);
                return Ok(Some(Bytes::encode(&response)));
            }
            Input::Blank => state.enter_term(position),
            Input::Voters(voters) => {
                state.set_voters(position, Bytes::encode(voters).decode_exactly()?)
            }
            Input::Restore {
                wall,
                actor,
                audited,
            } => {
                let stamp = Stamp {
                    at: state.log_time(),
                    wall: *wall,
                    term,
                    index,
                };
                let incarnation = state.next_incarnation(*wall);
                state.restore(
                    incarnation,
                    stamp,
                    &actor.decode_exactly()?,
                    audited.decode_exactly()?,
                );
            }
        }
        Ok(None)
    }

    pub fn snapshot(&self) -> Bytes {
        Bytes::encode(&self.0)
    }

    pub fn packed(&self) -> Bytes {
        Bytes::encode(&self.0.stored())
    }

    /// What nodes compare.
    pub fn hash(&self) -> Bytes {
        Bytes(Sha256::digest(Bytes::encode(&self.0.hashed()).0).to_vec())
    }
}
