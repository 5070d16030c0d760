//! Explains the statuses of tables and replicas, and what to do about them.
//!
//! The statuses are those of Amazon DynamoDB's API reference: `TableStatus` of `TableDescription`, and `ReplicaStatus`
//! of `ReplicaDescription`.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatusExplanation {
    /// Items can be read and written there.
    pub usable: bool,
    pub means: &'static str,
    /// What to do; empty when nothing is to be done.
    pub advice: &'static str,
}

/// Explains a status. One that this release does not know counts as not usable.
pub fn explain_status(status: &str) -> StatusExplanation {
    let (usable, means, advice) = match status {
        "ACTIVE" => (true, "it can be read and written", ""),
        "UPDATING" => (
            true,
            "its settings are being changed; it can be read and written meanwhile",
            "",
        ),
        "CREATING" => (
            false,
            "it is being created and filled, which takes minutes to hours, depending on the size of the table",
            "wait: `quoratectl dynamodb replicate TABLE --region REGION --to REGION` shows the progress",
        ),
        "CREATION_FAILED" => (
            false,
            "it could not be created",
            "read AWS's reason, delete this replica (update-table, ReplicaUpdates Delete), fix what it says, and replicate again",
        ),
        "DELETING" => (
            false,
            "somebody is removing it",
            "find out who, and remove the region from the service; replicate again once the replica is gone",
        ),
        "REGION_DISABLED" => (
            false,
            "its AWS region is disabled for this account",
            "enable the region within 20 hours, or AWS removes the replica from the table, and it continues alone",
        ),
        "INACCESSIBLE_ENCRYPTION_CREDENTIALS" => (
            false,
            "DynamoDB cannot use the KMS key that encrypts it",
            "enable the key, or restore its policy, within 20 hours, or AWS removes the replica from the table",
        ),
        "ARCHIVING" => (
            false,
            "DynamoDB is archiving it, because its KMS key could not be used for seven days",
            "restore the key first, then restore the table from AWS's backup",
        ),
        "ARCHIVED" => (
            false,
            "DynamoDB has archived it, because its KMS key could not be used for seven days",
            "restore the table from AWS's backup, then replicate again",
        ),
        "REPLICATION_NOT_AUTHORIZED" => (
            false,
            "the table's replication lacks a permission",
            "restore the permissions of the service-linked role AWSServiceRoleForDynamoDBReplication",
        ),
        _ => (
            false,
            "a status that this release does not know",
            "look at the table in AWS's console; it counts as not usable until it says ACTIVE",
        ),
    };
    StatusExplanation {
        usable,
        means,
        advice,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_takes_reads_and_writes_is_usable() {
        let known = [
            "CREATING",
            "CREATION_FAILED",
            "UPDATING",
            "DELETING",
            "ACTIVE",
            "REGION_DISABLED",
            "INACCESSIBLE_ENCRYPTION_CREDENTIALS",
            "ARCHIVING",
            "ARCHIVED",
            "REPLICATION_NOT_AUTHORIZED",
        ];
        let unknown = explain_status("SOMETHING_NEW");
        assert!(!unknown.usable && !explain_status("").usable && !explain_status("active").usable);
        for status in known {
            let explained = explain_status(status);
            assert_eq!(
                explained.usable,
                matches!(status, "ACTIVE" | "UPDATING"),
                "{status}"
            );
            assert_eq!(
                explained.advice.is_empty(),
                explained.usable,
                "{status}: what is not usable says what to do"
            );
            assert_ne!(explained, unknown, "{status} is known");
        }
    }

    /// What the SDK of this release knows is known here too.
    #[test]
    fn every_status_of_the_sdk_is_explained() {
        let unknown = explain_status("SOMETHING_NEW");
        let replicas = aws_sdk_dynamodb::types::ReplicaStatus::values();
        let tables = aws_sdk_dynamodb::types::TableStatus::values();
        for status in replicas.iter().chain(tables) {
            assert_ne!(explain_status(status), unknown, "{status}");
        }
    }
}
