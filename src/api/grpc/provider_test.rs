//! `TestProvider`: its request, and its progress and report as messages.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::once;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::answers::finding;
use super::parse;
use super::providers::grant;
use crate::convert;
use crate::operations::provider_test::{RunningTest, TestProvider};
use quorate_inspect::drill::DrillFinding;
use quorate_leader::ProviderTestReport;
use quorate_proto::v1::test_provider_response::Message;
use quorate_proto::{Messages, v1};
use quorate_rules::{NodeId, Record, RuleOutcome, millis};

pub(super) fn parse(request: &v1::TestProviderRequest) -> Result<TestProvider, Status> {
    Ok(TestProvider {
        zone: parse::name("zone", &request.zone)?,
        provider: parse::name("provider", &request.provider)?,
        label: convert::text(&request.label),
        max_wait: (request.max_wait_ms > 0).then(|| Duration::from_millis(request.max_wait_ms)),
        plan_only: request.plan_only,
    })
}

/// The lines of progress, and then the report.
pub(super) fn messages(test: RunningTest, node: NodeId) -> Messages<v1::TestProviderResponse> {
    let RunningTest {
        record,
        progress,
        report,
    } = test;
    let report =
        once(
            async move { Ok::<_, Status>(Message::Report(publish(&record, report.await?, node))) },
        );
    let lines = UnboundedReceiverStream::new(progress).map(|line| Ok(Message::Progress(line)));
    let response = |message| v1::TestProviderResponse {
        message: Some(message),
    };
    lines
        .chain(report)
        .map(move |message| message.map(response))
        .boxed()
}

fn publish(record: &Record, report: ProviderTestReport, node: NodeId) -> v1::ProviderTestReport {
    let passed = report.has_passed();
    let shareable_report = report.shareable_text();
    let findings = report.findings.into_iter().map(|found| {
        finding(DrillFinding {
            stops: found.outcome == RuleOutcome::Fail,
            finding: found,
            seen_from: None,
            record: String::new(),
            is_skipped: false,
        })
    });
    let findings: Vec<_> = findings.collect();
    v1::ProviderTestReport {
        provider: record.provider.to_string(),
        kind: report.kind.to_owned(),
        node,
        name: record.name.to_string(),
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
