//! Keeps files with secrets from `git add`.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::Path;

use crate::text_file;

const IGNORE_FILE: &str = ".gitignore";
const IGNORE_FILE_LIMIT: u64 = 16 << 20;

/// Adds the missing patterns to the directory's own `.gitignore`, which outranks those above it. Returns whether any was missing.
///
/// The directory need not be in a repository: `git init` often comes later.
pub fn ignore_patterns(directory: &Path, patterns: &[&str]) -> io::Result<bool> {
    let path = directory.join(IGNORE_FILE);
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{IGNORE_FILE}: {error}"));
    let present = match std::fs::File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => vec![],
        file => text_file::read_bytes(&file.map_err(named)?, IGNORE_FILE_LIMIT).map_err(named)?,
    };
    // Git takes any encoding in this file.
    let present = String::from_utf8_lossy(&present);

    let mut added = String::new();
    for pattern in patterns {
        if present.lines().all(|line| line != *pattern) {
            added += &format!("{pattern}\n");
        }
    }
    if added.is_empty() {
        return Ok(false);
    }
    if !present.is_empty() && !present.ends_with('\n') {
        added.insert(0, '\n');
    }
    let file = OpenOptions::new().append(true).create(true).open(&path);
    file.and_then(|mut file| file.write_all(added.as_bytes()))
        .map_err(named)?;
    Ok(true)
}

/// As [`ignore_patterns`], for exactly one file.
pub fn ignore_file(file: &Path) -> io::Result<bool> {
    let mut pattern = "/".to_owned();
    for c in file
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .chars()
    {
        match c {
            '*' | '?' | '[' | '\\' | ' ' => pattern.extend(['\\', c]),
            // A pattern is one line.
            '\n' | '\r' => pattern.push('?'),
            _ => pattern.push(c),
        }
    }
    ignore_patterns(&file.with_file_name(""), &[&pattern])
}

/// Whether a directory above this absolute path is the top of a repository.
pub fn is_in_repository(file: &Path) -> bool {
    file.ancestors().any(|above| above.join(".git").exists())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_is_named_once_and_the_other_lines_stay() {
        let directory = tempfile::tempdir().unwrap();
        let list = directory.path().join(IGNORE_FILE);
        fs::write(&list, b"# b\xfccher\ntarget").unwrap();
        let secret = directory.path().join("key [1].txt");
        assert!(ignore_file(&secret).unwrap());
        assert!(!ignore_file(&secret).unwrap());
        assert_eq!(
            fs::read(&list).unwrap(),
            b"# b\xfccher\ntarget\n/key\\ \\[1].txt\n"
        );
    }
}
