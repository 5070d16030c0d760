//! Evidence as a switch holds it: whole while it grows, and packed once the switch has ended.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decision::evidence::{Evidence, LagBound};
use crate::decision::placement::Placement;
use crate::decision::sentence::Sentence;
use crate::model::packed::Packed;
use crate::model::seal::Hash;

/// Compares, prints and is serialised as its [`Evidence`]. Those unpack it, like [`Self::get`]; the other readers are free.
#[derive(Clone)]
pub struct KeptEvidence(Form);

#[derive(Clone)]
enum Form {
    Whole(Arc<Evidence>),
    Packed(Arc<PackedEvidence>),
}

pub(crate) struct PackedEvidence {
    pub outline: Arc<Outline>,
    pub bytes: Packed,
    /// Where the CBOR of the evidence begins in them.
    pub offset: usize,
}

/// What rules and status read of ended switches. It is a part of the stored form.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outline {
    file: Hash,
    has_answers: bool,
    last_resort: Option<Box<Sentence>>,
    lost_writes: Option<Box<LagBound>>,
    before: Option<Box<Placement>>,
}

impl Outline {
    pub fn of(evidence: &Evidence) -> Self {
        Self {
            file: evidence.file.clone(),
            has_answers: !evidence.answers.is_empty(),
            last_resort: evidence.last_resort().cloned().map(Box::new),
            lost_writes: evidence.lost_writes.clone().map(Box::new),
            before: evidence.before.clone(),
        }
    }
}

impl KeptEvidence {
    /// All of it. For an ended switch, each call unpacks it.
    pub fn get(&self) -> Arc<Evidence> {
        match &self.0 {
            Form::Whole(evidence) => Arc::clone(evidence),
            // Stored states have checksums, so only a forged one can fail here. Its evidence is then empty, and does not verify.
            Form::Packed(packed) => packed
                .bytes
                .unpack()
                .and_then(|bytes| ciborium::from_reader(&mut bytes.get(packed.offset..)?).ok())
                .unwrap_or_default(),
        }
    }

    pub fn to_mut(&mut self) -> &mut Evidence {
        match self.0 {
            Form::Whole(ref mut evidence) => Arc::make_mut(evidence),
            Form::Packed(_) => {
                self.unpack();
                self.to_mut()
            }
        }
    }

    pub(crate) fn unpack(&mut self) {
        self.0 = Form::Whole(self.get());
    }

    pub(crate) fn packed(&self) -> Option<&PackedEvidence> {
        match &self.0 {
            Form::Whole(_) => None,
            Form::Packed(packed) => Some(packed),
        }
    }

    pub fn file(&self) -> &Hash {
        match &self.0 {
            Form::Whole(evidence) => &evidence.file,
            Form::Packed(packed) => &packed.outline.file,
        }
    }

    pub fn has_answers(&self) -> bool {
        match &self.0 {
            Form::Whole(evidence) => !evidence.answers.is_empty(),
            Form::Packed(packed) => packed.outline.has_answers,
        }
    }

    pub fn last_resort(&self) -> Option<&Sentence> {
        match &self.0 {
            Form::Whole(evidence) => evidence.last_resort(),
            Form::Packed(packed) => packed.outline.last_resort.as_deref(),
        }
    }

    pub fn lost_writes(&self) -> Option<&LagBound> {
        match &self.0 {
            Form::Whole(evidence) => evidence.lost_writes.as_ref(),
            Form::Packed(packed) => packed.outline.lost_writes.as_deref(),
        }
    }

    pub fn before(&self) -> Option<&Placement> {
        match &self.0 {
            Form::Whole(evidence) => evidence.before.as_deref(),
            Form::Packed(packed) => packed.outline.before.as_deref(),
        }
    }
}

impl From<Evidence> for KeptEvidence {
    fn from(mut evidence: Evidence) -> Self {
        evidence.shrink_to_fit();
        Self(Form::Whole(Arc::new(evidence)))
    }
}

impl From<PackedEvidence> for KeptEvidence {
    fn from(packed: PackedEvidence) -> Self {
        Self(Form::Packed(Arc::new(packed)))
    }
}

impl PartialEq for KeptEvidence {
    fn eq(&self, other: &Self) -> bool {
        match (self.packed(), other.packed()) {
            (Some(a), Some(b)) if a.bytes.unpack() == b.bytes.unpack() => true,
            _ => self.get() == other.get(),
        }
    }
}

impl Eq for KeptEvidence {}

impl fmt::Debug for KeptEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

impl Serialize for KeptEvidence {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.get().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KeptEvidence {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Evidence::deserialize(deserializer).map(Self::from)
    }
}
