//! `quoratectl history audit`: who changed what.

use clap::Args;

use super::moment;
use crate::verdict::age;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, table};
use quorate_proto::rfc3339;
use quorate_proto::v1::{self, AuditEntry, ListAuditLogResponse};

/// Which entries.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl history audit\n  quoratectl history audit app --since 24h --limit 10\n\n\
    Refused changes are listed too. `started`: the node that was asked failed before the outcome was known, so compare with \
    `quoratectl member list`. The last 1,000 entries are kept."
)]
pub struct Arguments {
    /// The service [default: all, and the cluster itself]
    service: Option<String>,
    /// How many at most
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: u32,
    /// From this time on, such as `2026-11-23T00:00` or `24h`
    #[arg(long, value_name = "TIME", value_parser = moment)]
    since: Option<u64>,
}

pub(super) async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Arguments {
        service,
        limit,
        since,
    } = arguments;
    let request = v1::ListAuditLogRequest {
        service: service.unwrap_or_default(),
        limit,
        before_index: 0,
        since_wall_ms: since.unwrap_or_default(),
        consistency: session.consistency(),
    };
    let answer = session
        .call(Kind::Read, request, Admin::list_audit_log)
        .await?;
    screen.answer(&answer, describe)
}

fn describe(answer: &ListAuditLogResponse) -> String {
    let row = |entry: &AuditEntry| {
        let outcome = entry.outcome();
        [
            entry.at.as_ref().and_then(rfc3339).unwrap_or_default(),
            format!("{} ({})", entry.by, entry.role),
            entry.action.clone(),
            entry.service.clone().unwrap_or_default(),
            entry.detail.clone().unwrap_or_default(),
            entry.reason.clone().unwrap_or_default(),
            entry
                .why
                .as_ref()
                .map_or_else(|| outcome.to_string(), |why| format!("{outcome}: {why}")),
            entry.index.to_string(),
        ]
    };
    let header = [
        "AT", "BY", "ACTION", "SERVICE", "DETAIL", "REASON", "OUTCOME", "INDEX",
    ];
    let entries = table(header, answer.entries.iter().map(row));
    let entries = if entries.is_empty() {
        "no changes are recorded\n".to_owned()
    } else {
        entries
    };
    format!("{entries}{}", age(answer.read))
}
