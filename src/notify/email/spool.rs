//! A copy on disk of each mail that waits for a recipient, so that a restart loses none.
//!
//! A file has the recipient in its first line, and then the mail. Its name is the time, so the names sort as the mails do.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use lettre::Address;
use tracing::warn;

use quorate_base::runtime::unix_time;

/// Returns the file. Without one, the mail only waits in memory.
pub(super) fn write(directory: &Path, recipient: &Address, mail: &[u8]) -> Option<PathBuf> {
    let file = directory.join(format!("{:020}", unix_time().as_nanos()));
    let content = [format!("{recipient}\n").as_bytes(), mail].concat();
    fs::create_dir_all(directory)
        .and_then(|()| fs::write(&file, content))
        .inspect_err(|error| {
            warn!(
                "a restart would lose a waiting mail: {}: {error}",
                file.display()
            )
        })
        .ok()?;
    Some(file)
}

/// The oldest first.
pub(super) fn read(directory: &Path) -> Vec<(PathBuf, Address, Arc<[u8]>)> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
    files.sort();
    let read = |file: PathBuf| match parse(&file) {
        Ok((recipient, mail)) => Some((file, recipient, mail)),
        Err(error) => {
            warn!("a waiting mail is lost: {}: {error}", file.display());
            remove(Some(&file));
            None
        }
    };
    files.into_iter().filter_map(read).collect()
}

fn parse(file: &Path) -> io::Result<(Address, Arc<[u8]>)> {
    let content = fs::read_to_string(file)?;
    let (recipient, mail) = content.split_once('\n').unwrap_or_default();
    Ok((
        recipient.parse().map_err(io::Error::other)?,
        mail.as_bytes().into(),
    ))
}

pub(super) fn remove(file: Option<&Path>) {
    if let Some(Err(error)) = file.map(fs::remove_file) {
        warn!("a mail may be sent again after a restart: {error}");
    }
}
