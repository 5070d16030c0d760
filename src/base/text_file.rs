//! Reads text files as editors save them. Every file that a person writes comes through here: settings, secrets and PEM.
//!
//! No error contains a part of the text, because it may be a secret.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Reads the text in a file of at most `limit` bytes.
pub fn read(path: &Path, limit: u64) -> io::Result<String> {
    decode(&read_bytes(&File::open(path)?, limit)?)
}

/// Reads at most `limit` bytes. A longer file is refused before it is read.
pub fn read_bytes(file: &File, limit: u64) -> io::Result<Vec<u8>> {
    check_length(file, limit)?;
    read_stream(file, limit)
}

/// Refuses a file of more than `limit` bytes without reading it. Pipes and devices have no length, and pass.
pub fn check_length(file: &File, limit: u64) -> io::Result<()> {
    if file.metadata()?.len() > limit {
        return Err(too_long(limit));
    }
    Ok(())
}

/// Reads at most `limit` bytes from what has no length.
pub fn read_stream(stream: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![];
    stream.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(too_long(limit));
    }
    Ok(bytes)
}

fn too_long(limit: u64) -> io::Error {
    let size = match limit {
        0x10_0000.. => format!("{} MiB", limit >> 20),
        _ => format!("{} KiB", limit >> 10),
    };
    io::Error::new(
        io::ErrorKind::FileTooLarge,
        format!("it is longer than {size}"),
    )
}

/// The text in UTF-8, or in the UTF-16 that its byte order mark names, without the mark.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if text.contains('\0') {
        return Err(wrong_encoding(
            "it has zero bytes, so it is binary data, UTF-32, or UTF-16 without a byte order mark",
        ));
    }

    // Files that were joined have a mark at the beginning of each part.
    let mut text = text
        .trim_start_matches('\u{feff}')
        .replace("\n\u{feff}", "\n");
    if !text.contains('\n') {
        text = text.replace('\r', "\n");
    }

    if is_malformed {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next();
        let line = valid.unwrap_or_default().split('\n').count();
        let encoding = encoding.name();
        return Err(wrong_encoding(&format!("line {line} is not {encoding}")));
    }
    Ok(text)
}

fn wrong_encoding(what: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("{what}: save the file as UTF-8"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_the_same() {
        let text = "a = 'bücher'\nb = 2\n";
        let wide = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(unit).collect()
        };
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.into(),
            marked.clone().into(),
            marked.replace("\nb", "\n\u{feff}b").into(),
            text.replace('\n', "\r").into(),
            wide(&marked, u16::to_le_bytes),
            wide(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).unwrap(), text, "{bytes:?}");
        }
    }

    #[test]
    fn other_bytes_are_refused_with_the_cause() {
        for (bytes, cause) in [
            (&b"a = 1\n# b\xfccher\n"[..], "line 2 is not UTF-8"),
            (b"\x1f\x8b\x08\x00", "binary data"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"a\0=\x001\0", "UTF-16 without a byte order mark"),
            (b"\xff\xfea\0b", "line 1 is not UTF-16LE"),
        ] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_long_file_is_refused_before_it_is_read() {
        use std::io::Seek;

        let mut file = tempfile::tempfile().unwrap();
        file.set_len((4 << 20) + 1).unwrap();
        let error = read_bytes(&file, 4 << 20).unwrap_err();
        assert_eq!(error.to_string(), "it is longer than 4 MiB");
        assert_eq!(file.stream_position().unwrap(), 0);
        assert!(read_stream(io::repeat(0), 1024).is_err());
    }
}
