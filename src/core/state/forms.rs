//! The state as it is stored and as it is hashed.
//!
//! `State`'s own `Serialize` is the plain form, which unpacks every ended switch. Cluster version 0 knows no other.

use serde::Serialize;

use crate::model::version::Version;
use crate::state::State;
use crate::state::parts::stored::Form;

impl State {
    /// For snapshots, backups and recordings; `Deserialize` reads it. Equal states may give different bytes.
    pub fn stored(&self) -> impl Serialize + Clone + use<> {
        self.in_form(Form::Packed)
    }

    /// For hashes; nothing reads it. Equal states give equal bytes.
    pub fn hashed(&self) -> impl Serialize + Clone + use<> {
        self.in_form(Form::Digest)
    }

    fn in_form(&self, form: Form) -> Self {
        let mut copy = self.clone();
        if self.version.number >= Version::V1 {
            copy.services.form = form;
        }
        copy
    }
}
