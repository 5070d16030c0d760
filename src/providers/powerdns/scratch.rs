//! Late writes and removals, for a test of the server.

use async_trait::async_trait;
use serde_json::json;

use super::{PowerDns, deletion};
use crate::scratch::require_unchanged;
use crate::{ConditionalWrite, HeldWrite, Provider, Reading, Result, Scratch};
use quorate_rules::Record;

#[async_trait]
impl Scratch for PowerDns {
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>> {
        self.check_write(change).await?;
        Ok(Box::pin(self.send_write(change)))
    }

    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()> {
        if expected.is_empty() {
            return Ok(());
        }
        require_unchanged(record, expected, &self.read(record).await?)?;
        let body = json!({ "rrsets": [
            deletion(&record.name, &record.rtype.to_string()),
            deletion(&record.fence_name(), "TXT"),
        ] });
        self.patch(&record.zone, &body).await.map(drop)
    }
}
