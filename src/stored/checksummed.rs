//! Writes a large value as CBOR, without having its bytes in memory.

use std::io::{self, Write};

use serde::Serialize;

use crate::cbor;

/// What the header of a frame must say about its content.
#[derive(Default)]
pub struct Written {
    pub length: u64,
    pub crc: crc32fast::Hasher,
}

impl Written {
    /// Counts bytes that follow the ones before.
    pub fn add(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        self.crc.update(bytes);
    }

    /// Counts bytes that precede the ones before.
    pub fn add_in_front(&mut self, bytes: &[u8]) {
        let rest = std::mem::take(self);
        self.add(bytes);
        self.length += rest.length;
        self.crc.combine(&rest.crc);
    }
}

struct Counting<'a> {
    out: &'a mut dyn Write,
    written: &'a mut Written,
}

impl Write for Counting<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.out.write(bytes)?;
        self.written.add(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

pub fn write_cbor(value: &impl Serialize, out: &mut dyn Write) -> io::Result<Written> {
    write_encoded(&|out| cbor::write(value, out), out)
}

pub fn write_encoded(encode: cbor::Encoder<'_>, out: &mut dyn Write) -> io::Result<Written> {
    let mut written = Written::default();
    let mut counting = Counting {
        out,
        written: &mut written,
    };
    encode(&mut counting)?;
    Ok(written)
}
