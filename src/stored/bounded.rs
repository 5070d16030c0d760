//! Reads CBOR from a peer or a file, with memory in proportion to its length.

use std::io;

use ciborium::de::Error;
use ciborium_ll::{Decoder, Header};
use serde::de::DeserializeOwned;

pub fn read_cbor<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error<io::Error>> {
    check_lengths(bytes)?;
    ciborium::from_reader(bytes)
}

/// For a caller that decodes by itself. serde reserves up to 1 MiB for the items that a list announces, and again for each list within it.
pub fn check_lengths(bytes: &[u8]) -> Result<(), Error<io::Error>> {
    if announced_items(bytes) > bytes.len() {
        return Err(Error::Io(io::ErrorKind::UnexpectedEof.into()));
    }
    Ok(())
}

/// The sum of the lengths of all lists and maps, up to the first mistake. Each item takes at least one byte.
fn announced_items(mut rest: &[u8]) -> usize {
    let mut items = 0_usize;
    while let Ok(header) = Decoder::from(&mut rest).pull() {
        match header {
            Header::Array(Some(length)) | Header::Map(Some(length)) => {
                items = items.saturating_add(length);
            }
            Header::Bytes(Some(length)) | Header::Text(Some(length)) => {
                rest = rest.get(length..).unwrap_or_default();
            }
            _ => {}
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use ciborium::Value;

    #[test]
    fn nested_lengths_add_up() {
        assert_eq!(announced_items(&[0x83, 0xa2, 0x84]), 9);
        let endless = [0x9b, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
        assert_eq!(announced_items(&endless.repeat(2)), usize::MAX);
    }

    #[test]
    fn dense_lists_and_strings_that_look_like_lists_are_read() {
        for value in [
            Value::Array(vec![Value::Array(vec![Value::Null; 23]); 23]),
            Value::Bytes(vec![0x9b; 20]),
            Value::Text("ě".repeat(20)),
        ] {
            let mut bytes = vec![];
            ciborium::into_writer(&value, &mut bytes).unwrap();
            assert_eq!(read_cbor::<Value>(&bytes).unwrap(), value);
        }
    }
}
