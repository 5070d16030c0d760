//! `quoratectl provider test`: proves a real account on a scratch name, after asking.

use std::time::Duration;

use clap::Args;

use super::provider::describe_policy;
use super::switch::drill::hints;
use quorate_client::connect::{Admin, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, printable, table};
use quorate_client::reports::{Step, final_report};
use quorate_client::terminal::confirm;
use quorate_proto::SCRATCH_LABEL;
use quorate_proto::v1::test_provider_response::Message;
use quorate_proto::v1::{self, Finding, ProviderTestReport};
use quorate_rules::{DomainName, millis};

/// Where to test.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl provider test main --zone example.com\n\n\
    The leader creates quorate-test.ZONE and its marker, switches it, sends an outdated write, waits for the nameservers, and removes \
    both again. It touches no name that exists. Exit code 0: the provider works as Quorate expects. 3: it does not, or something is left."
)]
pub struct Arguments {
    /// The provider
    name: String,
    /// The zone for the scratch name
    #[arg(long, value_name = "ZONE")]
    zone: DomainName,
    /// The scratch name within the zone; it must begin with quorate-test
    #[arg(long, value_name = "LABEL", default_value = SCRATCH_LABEL)]
    label: String,
    /// How long the nameservers may take for each change
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = humantime::parse_duration)]
    max_wait: Duration,
    /// Do not ask before writing
    #[arg(long, short)]
    yes: bool,
}

pub async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let name = format!("{}.{}", arguments.label, arguments.zone);
    let request = v1::TestProviderRequest {
        provider: arguments.name,
        zone: arguments.zone.to_string(),
        label: arguments.label,
        max_wait_ms: millis(arguments.max_wait).max(1),
        plan_only: false,
    };
    if !arguments.yes {
        let request = v1::TestProviderRequest {
            plan_only: true,
            ..request.clone()
        };
        let plan = ask_leader(request, session, screen).await?;
        if !plan.findings.is_empty() {
            return conclude(&plan, screen);
        }
        screen.answer(&plan, describe_plan)?;
        confirm(
            screen,
            "Go on?",
            "the test writes to the zone, which needs a confirmation",
        )?;
    }

    match ask_leader(request, session, screen).await {
        Ok(report) => conclude(&report, screen),
        // A node's own error has a reason, and comes before the first write.
        Err(failure) if failure.exit == Exit::Unexpected && failure.more.reason.is_none() => {
            Err(lost(&name, &failure))
        }
        Err(failure) => Err(failure),
    }
}

async fn ask_leader(
    request: v1::TestProviderRequest,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<ProviderTestReport, Failure> {
    let messages = session.stream(request, Admin::test_provider).await?;
    final_report(messages, screen, |response| match response.message? {
        Message::Progress(text) => Some(Step::Progress(text)),
        Message::Report(report) => Some(Step::Report(report)),
    })
    .await
}

fn lost(name: &str, failure: &Failure) -> Failure {
    let message = format!(
        "the leader went away during the test, so {name} and its marker may be left: {}",
        failure.message
    );
    Failure::new(Exit::OutcomeUnknown, message)
        .hint("the next leader removes them, and `quoratectl history audit` shows the outcome")
}

fn conclude(report: &ProviderTestReport, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    screen.answer(report, describe)?;
    Ok(if report.passed {
        Exit::Done
    } else {
        Exit::Refused
    })
}

fn describe_plan(plan: &ProviderTestReport) -> String {
    let (records, fence) = match plan.fence_name.as_str() {
        "" => ("one record", String::new()),
        name => ("two records", format!("  {} TXT\n", printable(name))),
    };
    format!(
        "node {} will create, change and remove {records} at {} ({}):\n  {} A\n{fence}",
        plan.node,
        printable(&plan.provider),
        printable(&plan.kind),
        printable(&plan.name)
    )
}

fn describe(report: &ProviderTestReport) -> String {
    let has_failed = |finding: &&Finding| finding.outcome() == v1::RuleOutcome::Fail;
    let result = match report.findings.iter().find(has_failed) {
        _ if report.passed => "passed".to_owned(),
        Some(finding) => format!("failed at `{}`", printable(&finding.subject)),
        None => "failed".to_owned(),
    };
    let grade = match &report.observed_grade {
        Some(observed) if *observed == report.expected_grade => {
            format!("observed grade {observed}, as expected")
        }
        Some(observed) => format!(
            "observed grade {observed}, expected {}",
            report.expected_grade
        ),
        None => "no grade was observed".to_owned(),
    };
    let summary = format!("{} ({}) {result}: {grade}", report.provider, report.kind);
    let row = |finding: &Finding| {
        [
            finding.subject.clone(),
            finding.outcome().to_string(),
            finding.detail.clone(),
        ]
    };
    let mut text = format!(
        "{}\n\n{}{}",
        printable(&summary),
        table(
            ["STEP", "OUTCOME", "DETAIL"],
            report.findings.iter().map(row)
        ),
        hints(&report.findings)
    );
    if !report.left.is_empty() {
        text += "\nleft at the provider\n";
        for place in &report.left {
            text += &format!("  {}\n", printable(place));
        }
    }
    if !report.policy.is_empty() {
        text += &format!("\n{}", describe_policy(&report.policy));
    }
    text +=
        "\nPlease send us these lines in an issue. They have no credentials, names or addresses.\n";
    for line in report.shareable_report.lines() {
        text += &format!("  {}\n", printable(line));
    }
    text
}
