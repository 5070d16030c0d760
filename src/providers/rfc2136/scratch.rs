//! Late writes and removals, for a test of the server.

use async_trait::async_trait;
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType as WireType;

use super::{Rfc2136, conditional_update, delete, not_in_dns};
use crate::{ConditionalWrite, HeldWrite, Provider, Reading, Result, Scratch};
use quorate_base::dns::wire;
use quorate_rules::Record;

#[async_trait]
impl Scratch for Rfc2136 {
    /// A write reads nothing: the server alone compares.
    async fn hold_write<'a>(&'a self, change: &'a ConditionalWrite) -> Result<HeldWrite<'a>> {
        change.check()?;
        Ok(self.write(change))
    }

    async fn remove(&self, record: &Record, expected: &Reading) -> Result<()> {
        if expected.is_empty() {
            return Ok(());
        }
        let message = removal(record, expected).map_err(not_in_dns)?;
        self.send_update(message, record).await.map(drop)
    }
}

fn removal(record: &Record, expected: &Reading) -> Result<Message, String> {
    let mut message = conditional_update(record, Some(expected))?;
    message.add_authorities([
        delete(
            &wire::wire_name(&record.name)?,
            wire::wire_type(record.rtype)?,
        ),
        delete(&wire::wire_name(&record.fence_name())?, WireType::TXT),
    ]);
    Ok(message)
}
