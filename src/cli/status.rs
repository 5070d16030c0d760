//! `quoratectl status`: the whole cluster on one screen, however many services it has.

use std::collections::BTreeMap;

use super::findings;
use super::verdict::exit_code_of;
use quorate_client::connect::{Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, count_services, ms, printable};
use quorate_proto::v1::{self, GetStatusResponse, ServiceSummary, StatusFinding};
use quorate_rules::{abbreviate, join};
use quorate_telling::Severity;

/// The screen that the answer must fit.
const ROWS: usize = 30;
const COLUMNS: usize = 100;
/// The longest line of a finding, in characters.
const FINDING_LIMIT: usize = 3 * COLUMNS - 10;
/// How many rows the findings of the cluster may fill, and those of one group of services.
const FINDING_ROWS: usize = 6;
/// The count of the services that were left out, and the next command, each after an empty row.
const LAST_ROWS: usize = 4;
/// How many services of a group are named.
const NAMED_SERVICES: usize = 4;

pub async fn run(
    has_exit_code: bool,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let request = v1::GetStatusRequest {
        consistency: session.consistency(),
    };
    let mut status = session
        .call(Kind::Read, request, Verdicts::get_status)
        .await?;

    // The first node may be the only one that is cut off.
    if !status.has_quorum && session.nodes().len() > 1 {
        let knowledge =
            |status: &GetStatusResponse| (status.has_quorum, !status.services.is_empty());
        for (_, other) in session.ask_all(request, Verdicts::get_status).await {
            if knowledge(&other) > knowledge(&status) {
                status = other;
            }
        }
    }
    screen.answer(&status, describe)?;
    match (has_exit_code, status.has_quorum) {
        (false, _) => Ok(Exit::Done),
        (true, false) => Ok(Exit::Undecided),
        (true, true) => worst_exit_code(session).await,
    }
}

/// The worst of the codes that `verdict get --exit-code` has for each service.
async fn worst_exit_code(session: &Session) -> Result<Exit, Failure> {
    let request = v1::ListVerdictsRequest {
        consistency: session.consistency(),
    };
    let answer = session
        .call(Kind::Read, request, Verdicts::list_verdicts)
        .await?;
    let verdicts = answer.verdicts.iter();
    let codes = verdicts.map(|verdict| exit_code_of(verdict, answer.read));
    let worst = codes.max_by_key(|code| (*code == Exit::Down, *code == Exit::Undecided));
    Ok(worst.unwrap_or(Exit::Done))
}

fn describe(status: &GetStatusResponse) -> String {
    let alarm = if status.severity == Severity::Urgent.word() {
        "URGENT: "
    } else {
        ""
    };
    let mut lines = vec![format!("{alarm}{}", status.sentence)];
    // The sentence says all of a calm cluster.
    if status.severity != Severity::Calm.word() && !status.users.is_empty() {
        let answer = [
            Some(&status.users),
            status.outlook.as_ref(),
            Some(&status.next_step),
        ];
        lines.push(join(answer.into_iter().flatten(), " "));
    }
    lines.extend([String::new(), describe_nodes(status)]);
    let of_cluster = findings::unexplained(&status.findings, &[]);
    lines.extend(abridge(
        of_cluster.into_iter().map(findings::describe),
        "status -o json",
    ));

    let mut left_out = status.services.len();
    for group in groups(status) {
        let block = describe_group(&group, status.has_quorum);
        if rows(&lines) + rows(&block) + LAST_ROWS > ROWS {
            lines.push(String::new());
            lines.push(format!(
                "and {}, none of them worse: see `quoratectl verdict list`",
                count_services(left_out)
            ));
            break;
        }
        left_out -= group.len();
        lines.extend(block);
    }

    if let Some(next) = next_step(status) {
        lines.extend([String::new(), next]);
    }
    join(lines.iter().map(|line| printable(line)), "\n") + "\n"
}

fn rows(lines: &[String]) -> usize {
    lines
        .iter()
        .map(|line| line.chars().count().div_ceil(COLUMNS).max(1))
        .sum()
}

/// The first findings, and the command that shows the others.
fn abridge(texts: impl Iterator<Item = String>, command: &str) -> Vec<String> {
    let mut lines: Vec<_> = texts
        .map(|text| format!("  {}", abbreviate(&text, FINDING_LIMIT)))
        .collect();
    if let Some(fitting) = (0..lines.len()).find(|last| rows(&lines[..=*last]) > FINDING_ROWS) {
        let others = lines.drain(fitting..).len();
        lines.push(format!("  and {others} more: see `quoratectl {command}`"));
    }
    lines
}

fn describe_nodes(status: &GetStatusResponse) -> String {
    let nodes = status.nodes.iter().map(|node| {
        let unusual = [&node.role, &node.health]
            .into_iter()
            .filter(|word| !["voter", "ok"].contains(&word.as_str()));
        match join(unusual, ", ").as_str() {
            "" => format!("{} {}", node.id, node.site),
            words => format!("{} {} ({words})", node.id, node.site),
        }
    });
    let nodes = if status.nodes.is_empty() {
        "none".to_owned()
    } else {
        join(nodes, ", ")
    };
    let read = status.read.unwrap_or_default();
    let source = match read.age_ms {
        _ if status.has_quorum => String::new(),
        Some(age) => format!(
            ". Node {} answers, and last heard from a leader {} ago",
            read.answered_by,
            ms(age)
        ),
        None => format!(". Node {} answers", read.answered_by),
    };
    format!("Nodes of {}: {nodes}{source}", status.cluster)
}

/// A service with the findings that the screen shows.
struct Entry<'s> {
    summary: &'s ServiceSummary,
    findings: Vec<&'s StatusFinding>,
}

/// Services are alike if they have the same active regions, and the same kinds of findings about the same subjects.
fn groups(status: &GetStatusResponse) -> Vec<Vec<Entry<'_>>> {
    let mut groups: Vec<Vec<Entry<'_>>> = vec![];
    let mut places = BTreeMap::new();
    for summary in &status.services {
        let findings = findings::unexplained(&summary.findings, &status.findings);
        let kinds: Vec<_> = findings
            .iter()
            .map(|finding| (&finding.kind, &finding.subject))
            .collect();
        let place = places
            .entry((
                &summary.condition,
                &summary.active_regions,
                &summary.answered_regions,
                kinds,
            ))
            .or_insert_with(|| {
                groups.push(vec![]);
                groups.len() - 1
            });
        groups[*place].push(Entry { summary, findings });
    }
    groups
}

fn describe_group(group: &[Entry<'_>], has_quorum: bool) -> Vec<String> {
    let ServiceSummary {
        service,
        condition,
        active_regions,
        answered_regions,
        findings: all,
    } = group[0].summary;
    let mut names = join(
        group
            .iter()
            .take(NAMED_SERVICES)
            .map(|entry| &entry.summary.service),
        ", ",
    );
    if group.len() > NAMED_SERVICES {
        names += &format!(" and {} more", group.len() - NAMED_SERVICES);
    }
    let is_behind = !answered_regions.is_empty()
        && !active_regions
            .iter()
            .all(|it| answered_regions.contains(it));
    let place = match active_regions.join(" + ").as_str() {
        "" => String::new(),
        regions if has_quorum && is_behind => {
            format!(
                ", decided for {regions}, DNS answers {}",
                answered_regions.join(" + ")
            )
        }
        regions if has_quorum => format!(", active in {regions}"),
        regions => format!(", last known in {regions}"),
    };
    let harm = findings::harm(all)
        .map(|harm| format!(": {harm}"))
        .unwrap_or_default();

    let texts = group[0]
        .findings
        .iter()
        .enumerate()
        .map(|(place, finding)| {
            let text = findings::describe(finding);
            if group
                .iter()
                .all(|other| findings::describe(other.findings[place]) == text)
            {
                text
            } else {
                format!("for example {service}: {text}")
            }
        });
    let mut lines = vec![String::new(), format!("{names}: {condition}{place}{harm}")];
    lines.extend(abridge(texts, &format!("explain {service}")));
    lines
}

fn next_step(status: &GetStatusResponse) -> Option<String> {
    match (&status.command, status.services.first()) {
        (Some(command), _) => Some(format!("Next: {command}")),
        _ if !status.has_quorum => None,
        (None, Some(first)) => Some(format!(
            "To check a failover: quoratectl switch drill {}",
            first.service
        )),
        (None, None) => Some("Next: quoratectl help service init".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_different_services_with_long_findings_of_a_later_release_fit_one_screen() {
        let findings = |subject: usize| {
            let finding = StatusFinding {
                kind: "later".to_owned(),
                subject: subject.to_string(),
                text: "news\n".repeat(200),
                ..Default::default()
            };
            vec![finding; 9]
        };
        let services = (0..1_000).map(|number| ServiceSummary {
            service: format!("app-{number}"),
            findings: findings(number),
            ..Default::default()
        });
        let text = describe(&GetStatusResponse {
            command: Some("quoratectl member list".to_owned()),
            findings: findings(0),
            services: services.collect(),
            ..Default::default()
        });

        let lines: Vec<_> = text.lines().map(str::to_owned).collect();
        assert!(rows(&lines) <= ROWS, "{text}");
        for part in [
            "  news",
            "and 7 more: see `quoratectl explain app-0`",
            "and 999 services",
            "Next: ",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }
}
