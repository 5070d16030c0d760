//! Fetches the cluster's whole state into a file, and reads such files.

use std::io::Write as _;
use std::path::Path;

use crate::connect::{Histories, Session};
use crate::failure::{Exit, Failure};
use crate::files;
use quorate_proto::v1;
use quorate_raft::{Backup, BackupError};
use quorate_telling::ClusterState;

/// The longest backup that is read, in bytes.
const LIMIT: u64 = 512 << 20;

/// Creates the file. Returns its length and what it contains.
pub async fn save(file: &Path, session: &Session) -> Result<(usize, Backup), Failure> {
    let mut new = files::create(file)?;
    let request = v1::BackupRequest {
        consistency: session.consistency(),
    };
    let mut stream = session.stream(request, Histories::backup).await?;
    let mut bytes = vec![];
    while let Some(part) = stream
        .message()
        .await
        .map_err(|status| Failure::from_status(&status))?
    {
        bytes.extend_from_slice(&part.data);
    }
    // A connection that broke leaves only a part.
    let backup = Backup::decode(&bytes, ClusterState::TYPE).map_err(|error| {
        Failure::new(
            Exit::Unreachable,
            format!("the backup did not arrive whole: {error}"),
        )
    })?;
    new.write_all(&bytes)
        .map_err(|error| files::cannot("write", file, error))?;
    files::finish(new, file)?;
    Ok((bytes.len(), backup))
}

/// Reads a file, and checks all of it. Also returns its length.
pub fn load(file: &Path) -> Result<(usize, Backup), Failure> {
    let place = file.display().to_string();
    let bytes = files::read_if(file, LIMIT, Backup::begins)?;
    let bytes = bytes.ok_or_else(|| invalid(&place, &BackupError::OtherFile))?;
    Ok((bytes.len(), decode(&bytes, &place)?))
}

pub fn decode(bytes: &[u8], place: &str) -> Result<Backup, Failure> {
    Backup::decode(bytes, ClusterState::TYPE).map_err(|error| invalid(place, &error))
}

fn invalid(place: &str, error: &BackupError) -> Failure {
    Failure::new(Exit::Invalid, format!("{place}: {error}"))
}
