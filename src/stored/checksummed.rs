//! Writes a large value as CBOR, without having its bytes in memory.

use std::io::{self, BufWriter, Write};

use serde::Serialize;

/// How many bytes are written at once.
const BUFFER: usize = 64 * 1024;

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
    let mut written = Written::default();
    let mut buffered = BufWriter::with_capacity(
        BUFFER,
        Counting {
            out,
            written: &mut written,
        },
    );
    ciborium::into_writer(value, &mut buffered).map_err(|error| match error {
        ciborium::ser::Error::Io(error) => error,
        ciborium::ser::Error::Value(why) => io::Error::other(why),
    })?;
    buffered.into_inner()?;
    Ok(written)
}
