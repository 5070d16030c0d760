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
