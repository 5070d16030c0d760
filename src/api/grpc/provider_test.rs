//! `TestProvider`: has the leader prove a provider on a scratch name, and passes its progress on.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::once;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::drill::finding;
use super::errors::invalid_field;
use super::parse;
use super::providers::grant;
use crate::cluster::Cluster;
use quorate_inspect::drill::DrillFinding;
use quorate_leader::{ProviderTest, ProviderTestReport};
use quorate_proto::v1::test_provider_response::Message;
use quorate_proto::{Messages, SCRATCH_LABEL, v1};
use quorate_rules::{Actor, DomainName, Record, RecordType, RuleOutcome, human_duration, millis};

/// The least TTL that all providers publish.
const SCRATCH_TTL: u32 = 60;
/// How long the nameservers may take for each change, unless said otherwise. OVH has needed more than three minutes.
const DEFAULT_WAIT: Duration = Duration::from_mins(5);
const LONGEST_WAIT: Duration = Duration::from_hours(1);

/// Starts a test. If the caller hangs up, it still cleans up.
pub(super) fn test(
    cluster: Arc<dyn Cluster>,
    by: Actor,
    request: v1::TestProviderRequest,
) -> Result<Messages<v1::TestProviderResponse>, Status> {
    let test = parse(&request)?;
    cluster.redirect_to_leader()?;

    // A test sends few lines, and a slow caller must not hold it up.
    let (progress, lines) = mpsc::unbounded_channel();
    let running = tokio::spawn(async move {
        let report = cluster.test_provider(by, &test, &progress).await?;
        Ok::<_, Status>(publish(&test, report, cluster.membership().answered_by))
    });
    let report = once(async move {
        let ended = running.await;
        let report =
            ended.map_err(|error| Status::internal(format!("the test failed: {error}")))?;
        report.map(Message::Report)
    });
    let lines = UnboundedReceiverStream::new(lines).map(|line| Ok(Message::Progress(line)));
    let response = |message| v1::TestProviderResponse {
        message: Some(message),
    };
    Ok(lines
        .chain(report)
        .map(move |message| message.map(response))
        .boxed())
}

fn parse(request: &v1::TestProviderRequest) -> Result<ProviderTest, Status> {
    let zone: DomainName = parse::name("zone", &request.zone)?;
    let label = match request.label.as_str() {
        "" => SCRATCH_LABEL,
        label => label,
    };
    if !label.starts_with(SCRATCH_LABEL) || label.contains('.') {
        let why =
            format!("use one label that begins with `{SCRATCH_LABEL}`, such as {SCRATCH_LABEL}-2");
        return Err(invalid_field("label", why));
    }
    if zone.is_wildcard() {
        return Err(invalid_field("zone", "a zone has no `*` in its name"));
    }
    let name = zone
        .child(label)
        .and_then(|name| name.checked_fence_name().and(Ok(name)));
    let name = name.map_err(|error| invalid_field("label", error.to_string()))?;

    let max_publication = match request.max_wait_ms {
        0 => DEFAULT_WAIT,
        ms => Duration::from_millis(ms),
    };
    if max_publication > LONGEST_WAIT {
        let why = format!("{} at most", human_duration(LONGEST_WAIT));
        return Err(invalid_field("max_wait_ms", why));
    }
    Ok(ProviderTest {
        record: Record {
            provider: parse::name("provider", &request.provider)?,
            zone,
            name,
            rtype: RecordType::A,
            ttl: SCRATCH_TTL,
        },
        max_publication,
        plan_only: request.plan_only,
    })
}

fn publish(test: &ProviderTest, report: ProviderTestReport, node: u64) -> v1::ProviderTestReport {
    let passed = report.has_passed();
    let shareable_report = report.shareable_text();
    let findings = report.findings.into_iter().map(|found| {
        finding(DrillFinding {
            stops: found.outcome == RuleOutcome::Fail,
            finding: found,
            seen_from: None,
            record: String::new(),
        })
    });
    let findings: Vec<_> = findings.collect();
    v1::ProviderTestReport {
        provider: test.record.provider.to_string(),
        kind: report.kind.to_owned(),
        node,
        name: test.record.name.to_string(),
        fence_name: report
            .fence_name
            .map(|name| name.to_string())
            .unwrap_or_default(),
        passed,
        expected_grade: report.expected_grade.to_string(),
        observed_grade: report.observed_grade.map(|grade| grade.to_string()),
        publication_ms: report.publication.map(millis),
        findings,
        left: report.left,
        policy: report.policy.iter().map(grant).collect(),
        shareable_report,
    }
}
