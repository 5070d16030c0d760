//! What else answers at the name of a record: the other family of addresses, and wildcards.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use super::InspectContext;
use quorate_providers::Finding;
use quorate_providers::inspect::Inspector;
use quorate_rules::{Record, RecordType, RrSet, Service};

/// The subject of the finding on a record that a switch leaves behind.
const UNMOVED: &str = "unmoved";
/// How long that record may take to read. It only causes a warning, so nobody should wait long for it.
const UNMOVED_TIMEOUT: Duration = Duration::from_secs(4);
/// The most calls that one read takes, at OVH.
const READ_CALLS: u32 = 4;
/// How long the nameservers may take. A preview asks them after the nodes, and `quoratectl` waits 10 s for both.
const WILDCARD_TIMEOUT: Duration = Duration::from_millis(1500);

impl InspectContext {
    /// A warning for each A or AAAA record at the service's names that the service does not move.
    pub async fn unmoved_records(&self, service: &Service) -> Vec<String> {
        let warnings = service.records.iter().map(|record| async move {
            let inspector = self.inspector(Some(&service.name), record)?;
            if inspector
                .budget()
                .is_some_and(|it| !it.can_spare(READ_CALLS))
            {
                return None;
            }
            let check = check_other_family(&inspector, record, &service.records);
            let finding = self.bursts.spread(check).await?;
            Some(format!("{}; hint: {}", finding.detail, finding.hint))
        });
        join_all(warnings).await.into_iter().flatten().collect()
    }

    /// What a wildcard answers for the record's name, in words, if these are other values than `wanted`.
    pub async fn wildcard_answer(&self, record: &Record, wanted: &RrSet) -> Option<String> {
        let answer = self.nameservers.wildcard_answer(record, wanted);
        timeout(WILDCARD_TIMEOUT, answer).await.ok().flatten()
    }
}

/// Finds an AAAA record beside an A record, or the reverse, that is not among the `moved` ones. It stops no switch, but its
/// clients stay with the dead region.
pub(super) async fn check_other_family(
    inspector: &Inspector,
    record: &Record,
    moved: &[Record],
) -> Option<Finding> {
    let (rtype, family) = match record.rtype {
        RecordType::A => (RecordType::Aaaa, "IPv6"),
        RecordType::Aaaa => (RecordType::A, "IPv4"),
        RecordType::Cname | RecordType::Pool => return None,
    };
    let other = Record {
        rtype,
        ..record.clone()
    };
    if moved.iter().any(|moved| moved.is_same(&other)) {
        return None;
    }

    // The reading of the record itself reports a provider that does not answer.
    let reading = timeout(UNMOVED_TIMEOUT, inspector.read(&other)).await;
    let values = reading.ok()?.ok()?.rrset?;
    Some(Finding::unknown(
        UNMOVED,
        format!(
            "{other} answers {values}, and no switch moves it: clients with {family} would stay there"
        ),
        format!("add a [[record]] of type {rtype} to the service, or delete that record"),
    ))
}
