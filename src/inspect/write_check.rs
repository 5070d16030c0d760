//! Whether this node could write a record in a failover. These are the findings of a drill that depend on the node and the provider.

use tokio::time::timeout;

use super::{InspectContext, RECORD_TIMEOUT};
use quorate_core::{Record, RegionName, RrSet, RuleOutcome, ServiceName, clean};
use quorate_providers::subject;

/// Why it could not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteFailure {
    /// Begins with the record.
    pub text: String,
    /// Whether the other records of the zone would fail too.
    pub is_of_zone: bool,
}

impl InspectContext {
    /// `standbys` are the values that a failover would write.
    pub async fn check_write(
        &self,
        service: &ServiceName,
        record: &Record,
        standbys: &[(RegionName, RrSet)],
    ) -> Result<(), WriteFailure> {
        let failure = |why: &str, is_of_zone| WriteFailure {
            text: clean(&format!("{record}: {why}")),
            is_of_zone,
        };
        let Some(inspector) = self.inspector(Some(service), record) else {
            return Err(failure(
                &self.missing_provider(&record.provider).detail,
                true,
            ));
        };

        let check = async {
            // A read shows whether route, credentials and clock are right. If not, more calls would add nothing.
            if let Err(error) = inspector.read(record).await {
                let is_of_zone = error.retryable()
                    || inspector.check_permissions(record).await.iter().any(|it| {
                        it.outcome == RuleOutcome::Fail
                            && is_about_zone(&it.subject, inspector.grants_whole_zones())
                    });
                return Err(failure(&error.to_string(), is_of_zone));
            }

            // A right that only a write can show is unknown, and counts as granted: the provider will never say more.
            let (rights, values) = tokio::join!(
                inspector.check_permissions(record),
                inspector.check_region_values(record, standbys)
            );
            match rights
                .iter()
                .chain(&values)
                .find(|it| it.outcome == RuleOutcome::Fail)
            {
                Some(finding) => Err(failure(
                    &finding.detail,
                    is_about_zone(&finding.subject, inspector.grants_whole_zones()),
                )),
                None => Ok(()),
            }
        };
        timeout(RECORD_TIMEOUT, check).await.unwrap_or_else(|_| {
            Err(failure(
                &format!("no answer within {} s", RECORD_TIMEOUT.as_secs()),
                true,
            ))
        })
    }
}

fn is_about_zone(subject: &str, grants_whole_zones: bool) -> bool {
    match subject {
        subject::CREDENTIALS | subject::CLOCK | subject::ZONE => true,
        subject::PERMISSIONS => grants_whole_zones,
        _ => false,
    }
}
