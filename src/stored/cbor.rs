//! Writes CBOR (RFC 8949), with field names, so that newer versions may add fields.
//!
//! The compiler generates the encoder of a whole state again for each type of writer. So all callers share one type.

use std::io::{self, BufWriter, Write};

use serde::Serialize;

/// How many bytes of a large value are written at once.
const LARGE_BUFFER: usize = 64 * 1024;
/// Most values in memory are commands and reports.
const SMALL_BUFFER: usize = 512;

/// Writes the CBOR of a value whose type the caller does not know.
pub type Encoder<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

/// Writes a value, without having all its bytes in memory.
pub fn write(value: &impl Serialize, out: &mut dyn Write) -> io::Result<()> {
    write_buffered(value, BufWriter::with_capacity(LARGE_BUFFER, out))
}

/// Adds a value to the end of `bytes`.
pub fn append(value: &impl Serialize, bytes: &mut Vec<u8>) {
    write_buffered(value, BufWriter::with_capacity(SMALL_BUFFER, bytes))
        .expect("writing to memory never fails, and stored types serialise");
}

pub fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    append(value, &mut bytes);
    bytes
}

fn write_buffered(value: &impl Serialize, mut out: BufWriter<&mut dyn Write>) -> io::Result<()> {
    ciborium::into_writer(value, &mut out).map_err(|error| match error {
        ciborium::ser::Error::Io(error) => error,
        ciborium::ser::Error::Value(why) => io::Error::other(why),
    })?;
    out.into_inner().map_err(io::IntoInnerError::into_error)?;
    Ok(())
}
