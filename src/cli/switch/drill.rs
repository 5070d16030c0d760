//! `quoratectl switch drill`: rehearses a switch without writing, and says what would stop a real one.

use clap::Args;
use tonic::Streaming;

use quorate_client::connect::{Admin, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms, printable, table};
use quorate_client::reports::{Step, final_report};
use quorate_proto::v1::{self, DrillReport, Finding, RuleOutcome};

/// What to rehearse.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl switch drill app\n  quoratectl switch drill app --to us-east-1\n\n\
    Every node probes the region and asks the providers with its own credentials. Exit code 0: nothing would stop a real \
    switch now. 3: something would. Unknown results are listed but do not fail the drill."
)]
pub struct Arguments {
    /// The service
    service: String,
    /// The region to rehearse [default: where a failover would go now]
    #[arg(long, value_name = "REGION")]
    to: Option<String>,
    /// Also list the checks that pass
    #[arg(long)]
    all: bool,
}

pub async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Arguments { service, to, all } = arguments;
    let request = v1::DrillRequest {
        service,
        to: to.unwrap_or_default(),
    };
    let messages: Streaming<v1::DrillResponse> = session.stream(request, Admin::drill).await?;
    let report = final_report(messages, screen, |response| match response.message? {
        v1::drill_response::Message::Progress(text) => Some(Step::Progress(text)),
        v1::drill_response::Message::Report(report) => Some(Step::Report(report)),
    })
    .await?;
    screen.answer(&report, |report| describe(report, all))?;
    Ok(if report.stops == 0 {
        Exit::Done
    } else {
        Exit::Refused
    })
}

fn describe(report: &DrillReport, lists_all: bool) -> String {
    let from = report
        .from
        .as_deref()
        .map(|from| format!(" from {}", printable(from)))
        .unwrap_or_default();
    let rehearsed = format!(
        "rehearsed: {}{from} to {}, as epoch {}, in {}; nothing was written\n",
        printable(&report.service),
        printable(&report.to),
        report.epoch,
        ms(report.took_ms)
    );
    let wait = report.failover_time.as_ref();
    let mut listed = report.findings.clone();
    listed.retain(|it| lists_all || it.outcome() != RuleOutcome::Pass || it.hint.is_some());
    let passed = match report.findings.len() - listed.len() {
        0 => String::new(),
        count => format!("{count} checks pass; `--all` lists them\n"),
    };
    let gap = if listed.is_empty() { "" } else { "\n" };
    format!(
        "{}\n{rehearsed}{}{passed}{gap}{}{}",
        printable(&report.conclusion),
        wait.map_or(String::new(), |it| printable(&it.detail) + "\n"),
        findings(&listed),
        hints(&listed)
    )
}

/// Every finding as a table.
pub fn findings(findings: &[Finding]) -> String {
    let row = |finding: &Finding| {
        let node = finding
            .node
            .map(|node| format!("{node} {}", finding.site.as_deref().unwrap_or_default()));
        let outcome = match finding.outcome() {
            RuleOutcome::Fail if !finding.stops => "fail (stops nothing)".to_owned(),
            outcome => outcome.to_string(),
        };
        let record = finding.record.clone().unwrap_or_default();
        [
            finding.subject.clone(),
            outcome,
            node.unwrap_or_default(),
            record,
            finding.detail.clone(),
        ]
    };
    table(
        ["CHECK", "OUTCOME", "NODE", "RECORD", "DETAIL"],
        findings.iter().map(row),
    )
}

/// The hints of all findings, each once.
pub fn hints(findings: &[Finding]) -> String {
    let mut lines: Vec<String> = vec![];
    for finding in findings {
        let Some(hint) = &finding.hint else { continue };
        let line = format!("  {}: {}\n", printable(&finding.subject), printable(hint));
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    if lines.is_empty() {
        String::new()
    } else {
        format!("\nwhat to do\n{}", lines.concat())
    }
}
