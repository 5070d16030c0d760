//! Late writes and removals, for a test of the account.

use async_trait::async_trait;
use aws_sdk_route53::types::ChangeAction;

use super::batch::Changes;
use super::{Route53, entry};
use crate::scratch::require_unchanged;
use crate::{ConditionalWrite, HeldWrite, Reading, Result, Scratch};
use quorate_rules::Record;

#[async_trait]
impl Scratch for Route53 {
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>> {
        let changes = self.prepare(change).await?;
        Ok(Box::pin(async move {
            Ok(self.send_with_others(changes).await?.receipt("PENDING"))
        }))
    }

    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()> {
        if expected.is_empty() {
            return Ok(());
        }
        let found = self.find(record).await?;
        require_unchanged(record, expected, &found.reading)?;
        let sets = found.sets.iter().chain(&found.fence);
        let changes = Changes {
            zone: self.zone_id(&record.zone).await?,
            comment: "quorate: the end of a test".to_owned(),
            sets: sets
                .map(|set| entry::change(ChangeAction::Delete, set))
                .collect::<Result<_>>()?,
        };
        self.send_with_others(changes).await.map(drop)
    }
}
