//! Late writes and removals, for a test of the account.

use async_trait::async_trait;

use super::Cloudflare;
use super::entry::Batch;
use crate::scratch::require_unchanged;
use crate::{ConditionalWrite, HeldWrite, Reading, Result, Scratch};
use quorate_rules::Record;

#[async_trait]
impl Scratch for Cloudflare {
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>> {
        let before = self.check_write(change).await?;
        Ok(Box::pin(self.send_write(change, before)))
    }

    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()> {
        if expected.is_empty() {
            return Ok(());
        }
        let found = self.find(record).await?;
        require_unchanged(record, expected, &found.reading)?;
        let batch = Batch::deleting(found.entries.iter().chain(&found.fence_entries));
        self.send_batch(record, &found.zone, &batch).await.map(drop)
    }
}
