//! The list of a service's ended switches, and how they are packed.
//!
//! A switch's *bytes* are two CBOR items: the array `[the switch with empty evidence, the outline of its evidence]`, then the
//! evidence. They follow from the switch alone, so they can be hashed. Who reads a stored state decodes only the first item.

use std::fmt;
use std::mem::{Discriminant, discriminant};
use std::ops::Index;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decision::cause::Cause;
use crate::decision::evidence::Evidence;
use crate::decision::kept::{Outline, PackedEvidence};
use crate::decision::switch::Switch;
use crate::model::names::ServiceName;
use crate::model::packed::{Base, Packed, Series, StoredPacked, WrittenBases};
use crate::model::seal::{Hash, digest, sha256};

/// The oldest is first.
#[derive(Clone, Default)]
pub struct EndedSwitches(Vec<Arc<Ended>>);

/// A switch, and what any copy of the state has computed from it.
struct Ended {
    switch: Switch,
    /// The SHA-256 of its bytes.
    digest: OnceLock<[u8; 32]>,
    /// Its hash in the chain.
    seal: OnceLock<Box<str>>,
}

impl Ended {
    fn new(switch: Switch) -> Arc<Self> {
        Arc::new(Self {
            switch,
            digest: OnceLock::new(),
            seal: OnceLock::new(),
        })
    }

    fn digest(&self) -> &[u8; 32] {
        self.digest.get_or_init(|| {
            let unpacked = self
                .switch
                .evidence
                .packed()
                .and_then(|it| it.bytes.unpack());
            sha256(&unpacked.unwrap_or_else(|| encode(&self.switch).1))
        })
    }
}

/// The first item of a switch's bytes.
type Front = (Switch, Outline);

/// The front of a switch, its bytes, and where the evidence begins in them.
fn encode(switch: &Switch) -> (Front, Vec<u8>, usize) {
    let evidence = switch.evidence.get();
    let bare = Switch {
        evidence: Evidence::default().into(),
        ..switch.clone()
    };
    let front = (bare, Outline::of(&evidence));
    let mut bytes = Vec::with_capacity(8 * 1024);
    ciborium::into_writer(&front, &mut bytes).expect("a switch is plain data");
    let offset = bytes.len();
    ciborium::into_writer(&evidence, &mut bytes).expect("evidence is plain data");
    (front, bytes, offset)
}

/// Packs the switches of all services. Those that have the same cause and end together differ in little but their names.
#[derive(Clone, Default)]
pub(crate) struct Packer(Vec<(Discriminant<Cause>, Series)>);

impl Packer {
    fn pack(&mut self, cause: &Cause, bytes: &[u8]) -> Packed {
        let kind = discriminant(cause);
        let place = self.0.iter().position(|(known, _)| *known == kind);
        let place = place.unwrap_or_else(|| {
            self.0.push((kind, Series::default()));
            self.0.len() - 1
        });
        self.0[place].1.pack(bytes)
    }
}

impl EndedSwitches {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Switch> + ExactSizeIterator + Clone {
        self.0.iter().map(|ended| &ended.switch)
    }

    /// The newest.
    pub fn back(&self) -> Option<&Switch> {
        self.iter().next_back()
    }

    pub(super) fn push(&mut self, mut switch: Switch) {
        // Packed bytes also hold the other fields, which the caller may have changed.
        switch.evidence.unpack();
        self.0.push(Ended::new(switch));
    }

    pub(super) fn drop_oldest(&mut self) {
        self.0.remove(0);
    }

    /// The hash of the chain that leads from `anchor` through the oldest `count` switches. Each is sealed only once.
    pub(super) fn seal(
        &self,
        count: usize,
        service: &ServiceName,
        anchor: Option<&Hash>,
    ) -> Option<Hash> {
        let mut previous = anchor.cloned();
        for Ended { switch, seal, .. } in self.0.iter().take(count).map(Arc::as_ref) {
            let hash = seal.get_or_init(|| switch.seal(service, previous.as_ref()).hash.into());
            previous = Some(hash.to_string());
        }
        previous
    }

    /// How many of the oldest `count` switches are not sealed yet.
    pub(super) fn unsealed(&self, count: usize) -> usize {
        let oldest = self.0.iter().take(count);
        oldest.filter(|ended| ended.seal.get().is_none()).count()
    }

    /// The newest are packed last.
    pub fn are_packed(&self) -> bool {
        self.back().is_none_or(|it| it.evidence.packed().is_some())
    }

    pub(super) fn pack(&mut self, packer: &mut Packer) {
        let first = self
            .0
            .partition_point(|it| it.switch.evidence.packed().is_some());
        for ended in self.0.split_off(first) {
            let (front, bytes, offset) = encode(&ended.switch);
            self.push_packed(front, packer.pack(&ended.switch.cause, &bytes), offset);
        }
    }

    fn push_packed(&mut self, (mut switch, outline): Front, bytes: Packed, offset: usize) {
        let outline = match self.back().and_then(|last| last.evidence.packed()) {
            Some(last) if *last.outline == outline => Arc::clone(&last.outline),
            _ => Arc::new(outline),
        };
        switch.evidence = PackedEvidence {
            outline,
            bytes,
            offset,
        }
        .into();
        self.0.push(Ended::new(switch));
    }

    /// The SHA-256 over the SHA-256 of each switch's bytes.
    pub(super) fn digest(&self) -> Hash {
        let all: Vec<_> = self.0.iter().map(|ended| *ended.digest()).collect();
        digest(all.as_flattened())
    }

    /// The stored form of those that are packed.
    pub(super) fn store(&self, written: &mut WrittenBases) -> Vec<StoredPacked<'_>> {
        let packed = self.iter().filter_map(|switch| switch.evidence.packed());
        packed.map(|it| it.bytes.store(written)).collect()
    }

    /// `None` if one is damaged.
    pub(super) fn read(stored: Vec<StoredPacked<'_>>, bases: &mut Vec<Base>) -> Option<Self> {
        let mut switches = Self(Vec::with_capacity(stored.len()));
        for stored in stored {
            let packed = stored.read(bases)?;
            let bytes = packed.unpack()?;
            let mut rest = bytes.as_slice();
            let front = ciborium::from_reader(&mut rest).ok()?;
            switches.push_packed(front, packed, bytes.len() - rest.len());
        }
        Some(switches)
    }
}

impl FromIterator<Switch> for EndedSwitches {
    fn from_iter<All: IntoIterator<Item = Switch>>(all: All) -> Self {
        let mut switches = Self::default();
        all.into_iter().for_each(|switch| switches.push(switch));
        switches
    }
}

impl Index<usize> for EndedSwitches {
    type Output = Switch;

    fn index(&self, place: usize) -> &Switch {
        &self.0[place].switch
    }
}

impl PartialEq for EndedSwitches {
    fn eq(&self, other: &Self) -> bool {
        let mut pairs = self.0.iter().zip(&other.0);
        self.len() == other.len() && pairs.all(|(a, b)| Arc::ptr_eq(a, b) || a.switch == b.switch)
    }
}

impl Eq for EndedSwitches {}

impl fmt::Debug for EndedSwitches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for EndedSwitches {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for EndedSwitches {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(Self::from_iter)
    }
}
