//! Keys of node files and service files that earlier releases had, and what they mean today.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::secret::Environment;

/// The type of an outdated key's value. A value of another type was a mistake in its release, and still is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    Duration,
    Integer,
}

/// The keys of `[policy]` that limited how often a service switches.
///
/// They do not set `steady`. It counts from another instant, so no value of it means the same as one of theirs.
pub const POLICY_KEYS: [(&str, ValueType); 4] = [
    ("cooldown", ValueType::Duration),
    ("budget", ValueType::Integer),
    ("budget_window", ValueType::Duration),
    ("dwell", ValueType::Duration),
];

/// The warning for one of [`POLICY_KEYS`].
pub fn policy_warning(key: &str) -> String {
    format!(
        "`{key}` is outdated and has no effect: remove it. `steady` says how long a region must be up before it takes over"
    )
}

/// The key of `[timing]` for the time between two heartbeats.
pub const HEARTBEAT: &str = "heartbeat";
/// The key of `[timing]` for the shortest and the longest wait before an election.
pub const ELECTION: &str = "election";

/// The `round_trip` with which heartbeats and elections come no sooner than the outdated keys ask for.
///
/// People raised them for distant sites. With a shorter `round_trip`, such a cluster might elect no leader.
pub fn round_trip(heartbeat: Option<Duration>, shortest_election: Option<Duration>) -> Duration {
    // A leader sends a heartbeat in each round trip, and voters wait for it for 4.5 of them.
    let for_election = shortest_election.unwrap_or_default().saturating_mul(2) / 9;
    let longer = heartbeat.unwrap_or_default().max(for_election);
    Duration::from_millis(quorate_rules::millis(longer))
}

/// The warning for [`HEARTBEAT`] or [`ELECTION`], on a node that uses this `round_trip`.
pub fn timing_warning(key: &str, round_trip: Duration) -> String {
    let round_trip = humantime::format_duration(round_trip);
    format!(
        "`{key}` is outdated: remove it, and write `round_trip = \"{round_trip}\"`, which this node uses"
    )
}

/// The key that names a secret as a credential of systemd (systemd.exec(5), "Credentials").
pub fn credential_key(secret: &str) -> String {
    format!("{secret}_credential")
}

/// The warning for a [`credential_key`].
pub fn credential_warning(secret: &str) -> String {
    let key = credential_key(secret);
    format!(
        "`{key} = \"NAME\"` is outdated: write `{secret}_file = \"/run/credentials/quorated.service/NAME\"`"
    )
}

/// Why a credential has no file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The name is not shown, because it may be the secret itself.
    #[error("this is not the name of a credential: use letters, digits, '-', '_' and '.'")]
    Name,
    #[error(
        "$CREDENTIALS_DIRECTORY is not set: add `LoadCredential=NAME:/etc/quorate/NAME` with `systemctl edit quorated`. \
         In a shell, set CREDENTIALS_DIRECTORY=/etc/quorate"
    )]
    NoDirectory,
}

/// The file in which systemd hands a credential to the node.
pub fn credential_file(
    name: &str,
    environment: Environment<'_>,
) -> Result<PathBuf, CredentialError> {
    // Any other name could lead out of the directory.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.is_empty() || name.starts_with('.') || !name.chars().all(is_plain) {
        return Err(CredentialError::Name);
    }
    let directory = environment("CREDENTIALS_DIRECTORY").ok_or(CredentialError::NoDirectory)?;
    Ok(Path::new(&directory).join(name))
}
