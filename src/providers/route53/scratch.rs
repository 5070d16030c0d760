//! Late writes and removals, for a test of the account.

use async_trait::async_trait;

use super::Route53;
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
        let sets: Vec<_> = found.sets.into_iter().chain(found.fence).collect();
        self.delete_sets(record, &sets, "quorate: the end of a test")
            .await
    }
}
