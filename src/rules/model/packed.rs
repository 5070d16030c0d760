//! Bytes that are kept as their difference from similar ones.
//!
//! The stored form is the array `[base, new_base, length, block]`:
//!
//! | item | contents |
//! |---|---|
//! | `base` | the number of the dictionary. They count from 0, in the order in which the document first uses them |
//! | `new_base` | the dictionary's bytes at its first use, else `null` |
//! | `length` | the length of the unpacked bytes |
//! | `block` | the bytes in the LZ4 block format, with that external dictionary |
//!
//! Equal bytes can be packed in many ways, so the packed form is never compared or hashed.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use lz4_flex::block::{compress_with_dict, decompress_with_dict};
use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// No LZ4 block unpacks to more than this many times its length.
const GREATEST_RATIO: usize = 255;

pub(crate) type Base = Arc<[u8]>;

pub(crate) struct Packed {
    base: Base,
    block: Box<[u8]>,
    length: usize,
}

impl Packed {
    /// `None` if a damaged block was read.
    pub fn unpack(&self) -> Option<Vec<u8>> {
        let bytes = decompress_with_dict(&self.block, self.length, &self.base).ok()?;
        (bytes.len() == self.length).then_some(bytes)
    }

    pub fn store(&self, written: &mut WrittenBases) -> StoredPacked<'_> {
        let next = written.0.len();
        let number = *written.0.entry(self.base.as_ptr().addr()).or_insert(next);
        let new_base = (number == next).then(|| Bytes(Cow::Borrowed(&self.base)));
        StoredPacked(
            number,
            new_base,
            self.length,
            Bytes(Cow::Borrowed(&self.block)),
        )
    }
}

/// Packs a series of similar byte strings against one of them.
#[derive(Clone, Default)]
pub(crate) struct Series {
    base: Base,
    /// The length of all blocks that use the base.
    spent: usize,
}

impl Series {
    /// A base is replaced once its blocks have this many times its length. So one that fits badly goes soon, and bases stay a
    /// small part of the whole.
    const BLOCKS_PER_BASE: usize = 6;

    pub fn pack(&mut self, bytes: &[u8]) -> Packed {
        if self.spent >= self.base.len() * Self::BLOCKS_PER_BASE {
            (self.base, self.spent) = (bytes.into(), 0);
        }
        let block: Box<[u8]> = compress_with_dict(bytes, &self.base).as_slice().into();
        self.spent += block.len();
        Packed {
            base: Arc::clone(&self.base),
            block,
            length: bytes.len(),
        }
    }
}

/// The numbers of the bases that a document has so far, by their addresses.
#[derive(Default)]
pub(crate) struct WrittenBases(BTreeMap<usize, usize>);

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredPacked<'a>(usize, Option<Bytes<'a>>, usize, Bytes<'a>);

impl StoredPacked<'_> {
    /// `bases` are those that the document had before. `None` if it is damaged.
    pub fn read(self, bases: &mut Vec<Base>) -> Option<Packed> {
        let Self(number, new_base, length, Bytes(block)) = self;
        bases.extend(new_base.map(|Bytes(base)| base.into()));
        let base = Arc::clone(bases.get(number)?);
        (length / GREATEST_RATIO <= block.len()).then(|| Packed {
            base,
            block: block.into(),
            length,
        })
    }
}

/// A byte string. Serde would make a list of numbers of a slice.
struct Bytes<'a>(Cow<'a, [u8]>);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Bytes<'_> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Copied;

        impl Visitor<'_> for Copied {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
                Ok(bytes.to_vec())
            }
        }

        Ok(Self(deserializer.deserialize_byte_buf(Copied)?.into()))
    }
}
