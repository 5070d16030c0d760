//! `quoratectl switch drill`: rehearses a switch without writing, and says what would stop a real one.

use clap::Args;
use tonic::Streaming;

use super::drill_summary::Drills;
use super::several::ServiceFailure;
use super::wait::Detail;
use crate::selection::Selection;
use quorate_client::connect::{Admin, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms, printable, table};
use quorate_client::reports::{Step, final_report};
use quorate_proto::v1::{self, DrillReport, Finding, RuleOutcome};

/// What the drill checks.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl switch drill app\n  quoratectl switch drill app shop --to us-east-1\n  \
    quoratectl switch drill --region eu-west-3\n\n\
    Every node probes the region and asks the providers with its own credentials. Exit code 0: nothing would stop a real \
    switch now. 3: something would. Unknown results are listed but do not fail the drill."
)]
#[command(mut_group("selection", |group| group.required(true)))]
pub struct Arguments {
    #[command(flatten)]
    selection: Selection,
    /// The region to switch to [default: where a failover would go now]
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
    let Arguments { selection, to, all } = arguments;
    let to = to.unwrap_or_default();
    let passes = if let Some(service) = selection.single() {
        let report = rehearse(service, &to, Detail::All, session, screen).await?;
        screen.answer(&report, |report| describe(report, all))?;
        report.stops == 0
    } else {
        let drills = rehearse_each(&selection, &to, session, screen).await?;
        screen.answer(&drills, |drills| {
            let reports = drills.reports.iter().filter(|_| all);
            let details: String = reports.map(|one| describe(one, true) + "\n").collect();
            details + &drills.describe()
        })?;
        drills.all_pass()
    };
    Ok(if passes { Exit::Done } else { Exit::Refused })
}

/// One after the other, because a node runs few drills at a time, and they use the providers' calls.
async fn rehearse_each(
    selection: &Selection,
    to: &str,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Drills, Failure> {
    let session = &session.keeping_connection();
    let services = selection.names(session).await?;
    let count = services.len();
    let mut drills = Drills::default();
    for (number, service) in (1..).zip(services) {
        screen.progress(&format!("checking {service}, {number} of {count}"))?;
        match rehearse(&service, to, Detail::Trouble, session, screen).await {
            Ok(report) => drills.reports.push(report),
            Err(error) if matches!(error.exit, Exit::Forbidden | Exit::Unreachable) => {
                return Err(error);
            }
            Err(error) => drills.failures.push(ServiceFailure { service, error }),
        }
    }
    Ok(drills)
}

async fn rehearse(
    service: &str,
    to: &str,
    detail: Detail,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<DrillReport, Failure> {
    let request = v1::DrillRequest {
        service: service.to_owned(),
        to: to.to_owned(),
    };
    let messages: Streaming<v1::DrillResponse> = session.stream(request, Admin::drill).await?;
    final_report(messages, screen, |response| match response.message? {
        v1::drill_response::Message::Progress(text) => {
            (detail == Detail::All).then_some(Step::Progress(text))
        }
        v1::drill_response::Message::Report(report) => Some(Step::Report(report)),
    })
    .await
}

pub(super) fn needs_attention(finding: &Finding) -> bool {
    finding.outcome() != RuleOutcome::Pass || finding.hint.is_some()
}

pub(super) fn describe_outcome(finding: &Finding) -> String {
    match finding.outcome() {
        RuleOutcome::Fail if !finding.stops => "fail (stops nothing)".to_owned(),
        outcome => outcome.to_string(),
    }
}

fn describe(report: &DrillReport, lists_all: bool) -> String {
    let from = report
        .from
        .as_deref()
        .map(|from| format!(" from {}", printable(from)))
        .unwrap_or_default();
    let rehearsed = format!(
        "drill: {}{from} to {}, as epoch {}, in {}; nothing was written\n",
        printable(&report.service),
        printable(&report.to),
        report.epoch,
        ms(report.took_ms)
    );
    let wait = report.failover_time.as_ref();
    let mut listed = report.findings.clone();
    listed.retain(|finding| lists_all || needs_attention(finding));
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
        let record = finding.record.clone().unwrap_or_default();
        [
            finding.subject.clone(),
            describe_outcome(finding),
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
