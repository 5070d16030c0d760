//! `[dynamodb]`: how this node reaches `DynamoDB`, and how often it measures replication as the leader.

use std::time::Duration;

use quorate_aws::Settings;
use quorate_aws::settings::aws;
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value};
use quorate_rules::FASTEST_HEARTBEAT;

/// The default of [`DynamodbSection::heartbeat`].
pub const HEARTBEAT: Duration = Duration::from_secs(1);

/// `DynamoDB` as this node reaches it.
#[derive(Debug)]
pub struct DynamodbSection {
    pub aws: Settings,
    /// The interval between heartbeats in a table while this node leads.
    pub heartbeat: Duration,
}

impl Default for DynamodbSection {
    fn default() -> Self {
        Self {
            aws: Settings::default(),
            heartbeat: HEARTBEAT,
        }
    }
}

/// # Node file: `dynamodb`
///
/// For gates and probes of [DynamoDB tables](dynamodb.md). Without access keys or a `profile`, AWS's standard credential chain applies.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `access_key_id_file`, `access_key_id_env` | secret | none | the id of an access key |
/// | `secret_access_key_file`, `secret_access_key_env` | secret | required with the id | its secret |
/// | `session_token_file`, `session_token_env` | secret | none | the token of a temporary access key |
/// | `profile` | text | none | a profile of AWS's configuration, in place of access keys |
/// | `endpoint_url` | URL without a path | AWS's own | the endpoint for all regions. It overrides `AWS_ENDPOINT_URL` and the profile |
/// | `endpoints` | table of AWS regions and URLs | none | the endpoint for each region. It overrides `endpoint_url` |
/// | `heartbeat` | 100 ms to 1 min | `"1s"` | how often the leader writes into each table to [measure its lag](dynamodb.md#how-the-lag-is-measured) |
pub(super) fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<DynamodbSection> {
    let read_heartbeat =
        |value: Value<'_, '_>| value.duration_within(FASTEST_HEARTBEAT, Duration::from_mins(1));
    let heartbeat = table
        .get("heartbeat")
        .map_or(Some(HEARTBEAT), read_heartbeat);
    Some(DynamodbSection {
        aws: aws(table, environment)?,
        heartbeat: heartbeat?,
    })
}
