//! `quoratectl dynamodb lag`: the replication lag that the cluster measures.

use crate::verdict::age;
use quorate_client::connect::{Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms, table};
use quorate_proto::v1::{self, ListReplicationResponse, Replication, RuleResult};

pub(super) async fn run(
    service: String,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let request = v1::ListReplicationRequest {
        service,
        consistency: session.consistency(),
    };
    let answer = session
        .call(Kind::Read, request, Verdicts::list_replication)
        .await?;
    screen.answer(&answer, describe)
}

fn describe(answer: &ListReplicationResponse) -> String {
    if answer.replications.is_empty() {
        return format!("no inactive region has a table\n{}", age(answer.read));
    }
    let outcome = |rule: Option<&RuleResult>| {
        rule.map(|rule| rule.outcome().to_string())
            .unwrap_or_default()
    };
    let row = |replication: &Replication| {
        [
            replication.service.clone(),
            replication.region.clone(),
            replication.source_region.clone().unwrap_or_default(),
            outcome(replication.replica.as_ref()),
            replication
                .replica
                .as_ref()
                .map(|rule| rule.detail.clone())
                .unwrap_or_default(),
            outcome(replication.lag.as_ref()),
            replication
                .lag_ms
                .map_or_else(|| "not known".to_owned(), ms),
            replication.lag_detail.clone().unwrap_or_default(),
            replication.max_lag_ms.map(ms).unwrap_or_default(),
            replication
                .sample_age_ms
                .map(|age| format!("{} ago", ms(age)))
                .unwrap_or_default(),
        ]
    };
    let header = [
        "SERVICE", "REGION", "SOURCE", "REPLICA", "DETAIL", "LAG", "AT MOST", "BECAUSE", "ALLOWED",
        "MEASURED",
    ];
    format!(
        "{}{}",
        table(header, answer.replications.iter().map(row)),
        age(answer.read)
    )
}
