//! `quoratectl provider`: the configured DNS providers, what their credentials may do, and the least that they need.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use serde::Serialize;

use super::provider_test;
use super::switch::drill::{findings, hints};
use quorate_client::connect::{self, Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Screen, ms, printable, table};
use quorate_client::reports::check_providers;
use quorate_proto::v1::{self, Grant, ProviderFindings, ProviderStatus, SilentNode};
use quorate_providers::inspect::subject;
use quorate_providers::kind::{PolicyOptions, least_privilege, names_with_policy};
use quorate_rules::{DomainName, Record, RecordType};

/// How many findings of one provider a person gets.
const SHOWN_FINDINGS: usize = 60;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  quoratectl provider check")]
pub enum Command {
    /// The providers: grade, longest request, TTL, services, and the nodes that have credentials
    #[command(after_help = "Examples:\n  quoratectl provider list")]
    List,
    /// Checks on every node, without writing, what its credentials may do
    #[command(
        after_help = "Examples:\n  quoratectl provider check main --service app\n  \
        quoratectl provider check main --zone example.com --record app:A\n\n\
        The finding `checks` says how many calls a day the regular checks of the nodes make.\n\
        Exit code 0: nothing that was checked would stop a switch. 3: something would. The last line counts unchecked records."
    )]
    Check(Check),
    /// Proves a real account on a scratch name, and prints the grade that it observes
    Test(provider_test::Arguments),
    /// Prints the least that a provider's credentials must be allowed, ready to paste
    #[command(after_help = "Examples:\n  \
        quoratectl provider policy ovh --zone example.com --record app:A --record app:AAAA\n  \
        quoratectl provider policy global-accelerator --zone ACCELERATOR --record LISTENER:POOL\n\n\
        `quoratectl provider check NAME --policy` prints it for a configured provider and its records.")]
    Policy(Policy),
}

/// What to check.
#[derive(Debug, Args)]
pub struct Check {
    /// The provider [default: all]
    name: Option<String>,
    /// Only the records of this service
    #[arg(long, value_name = "SERVICE", conflicts_with = "zone")]
    service: Option<String>,
    /// The zone of --record
    #[arg(long, value_name = "ZONE", requires = "record", requires = "name")]
    zone: Option<String>,
    /// A record that no service has yet; the name is relative to the zone
    #[arg(long, value_name = "NAME:TYPE", requires = "zone")]
    record: Option<String>,
    /// Also print the least that the credentials must be allowed
    #[arg(long)]
    policy: bool,
}

/// The provider and its records.
#[derive(Debug, Args)]
pub struct Policy {
    /// The provider's `type`
    #[arg(value_name = "TYPE", value_parser = clap::builder::PossibleValuesParser::new(names_with_policy()))]
    kind: String,
    /// The zone
    #[arg(long, value_name = "ZONE")]
    zone: DomainName,
    /// The name is relative to the zone; may be given more than once
    #[arg(long = "record", value_name = "NAME:TYPE", required = true)]
    records: Vec<String>,
    /// rfc2136: the name of the TSIG key
    #[arg(long, value_name = "NAME", default_value = "quorate-key")]
    tsig_key: DomainName,
    /// ovh: ovh-eu, ovh-ca, ovh-us or a base URL
    #[arg(long, value_name = "ENDPOINT", default_value = "ovh-eu")]
    endpoint: String,
    /// global-accelerator: the number of the AWS account
    #[arg(long, value_name = "NUMBER")]
    account: Option<String>,
    /// route53: the partition of AWS, such as aws-cn or aws-us-gov
    #[arg(long, value_name = "PARTITION", default_value = "aws")]
    partition: String,
}

#[derive(Serialize)]
struct LeastPrivilege {
    kind: String,
    policy: Vec<Grant>,
}

pub async fn run(
    command: Command,
    connection: connect::Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::List => list(&connection.session()?, screen).await,
        Command::Check(arguments) => check(arguments, &connection.session()?, screen).await,
        Command::Test(arguments) => {
            provider_test::run(arguments, &connection.session()?, screen).await
        }
        Command::Policy(arguments) => print_policy(arguments, screen),
    }
}

fn print_policy(arguments: Policy, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let Policy {
        kind,
        zone,
        records,
        tsig_key,
        endpoint,
        account,
        partition,
    } = arguments;
    let records: Vec<Record> = records
        .iter()
        .map(|text| record(&zone, text))
        .collect::<Result<_, _>>()?;
    let grants = least_privilege(
        &kind,
        &PolicyOptions {
            key: tsig_key,
            endpoint,
            account,
            partition,
        },
        &records,
    )
    .map_err(usage)?;
    let policy = grants
        .into_iter()
        .map(|grant| Grant {
            place: grant.place,
            text: grant.text,
        })
        .collect();
    screen.answer(&LeastPrivilege { kind, policy }, |answer| {
        describe_policy(&answer.policy)
    })
}

async fn list(session: &Session, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let answer = session
        .call(
            Kind::Read,
            v1::ListProvidersRequest {},
            Admin::list_providers,
        )
        .await?;
    screen.answer(&answer, |answer| {
        let providers = match answer.providers.as_slice() {
            [] => "no node that answered has a provider configured\n".to_owned(),
            some => providers(some),
        };
        format!("{providers}{}", silent(&answer.silent))
    })
}

fn providers(providers: &[ProviderStatus]) -> String {
    let numbers = |nodes: &[u64]| {
        nodes
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    };
    let row = |provider: &ProviderStatus| {
        let ttl = match provider.min_ttl {
            0 | 1 => "as configured".to_owned(),
            min => format!("at least {min} s"),
        };
        [
            provider.provider.clone(),
            provider
                .kind
                .clone()
                .unwrap_or_else(|| "not configured".into()),
            provider.grade.clone().unwrap_or_default(),
            ms(provider.longest_request_ms),
            ttl,
            provider.services.join(" "),
            numbers(&provider.nodes),
            numbers(&provider.missing_on),
        ]
    };
    let header = [
        "PROVIDER",
        "TYPE",
        "GRADE",
        "LONGEST REQUEST",
        "TTL",
        "SERVICES",
        "NODES",
        "MISSING ON",
    ];
    table(header, providers.iter().map(row))
}

async fn check(
    arguments: Check,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Check {
        name,
        service,
        zone,
        record: record_text,
        policy,
    } = arguments;
    let mut request = v1::CheckProvidersRequest {
        provider: name.unwrap_or_default(),
        service: service.unwrap_or_default(),
        ..Default::default()
    };
    if let (Some(zone), Some(text)) = (zone, record_text) {
        let zone: DomainName = zone.parse().map_err(|error| usage(format!("{error}")))?;
        let record = record(&zone, &text)?;
        (request.zone, request.name, request.r#type) = (
            record.zone.to_string(),
            record.name.to_string(),
            record.rtype.to_string(),
        );
    }
    let mut report = check_providers(request, session, screen).await?;
    if !policy {
        report
            .providers
            .iter_mut()
            .for_each(|provider| provider.policy.clear());
    }
    let stops = |provider: &&ProviderFindings| provider.findings.iter().any(|it| it.stops);
    let failing = report.providers.iter().filter(stops);
    let failing: Vec<_> = failing.map(|it| printable(&it.provider)).collect();
    let verdict = match failing.as_slice() {
        [] => "nothing that was checked would stop a switch".to_owned(),
        names => format!("a switch could fail at {}", names.join(", ")),
    };
    let verdict = match unchecked_records(&report.providers) {
        0 => verdict,
        count => format!("{verdict}; records that not every node has checked: {count}"),
    };
    screen.answer(&report, |report| {
        let providers: Vec<_> = report.providers.iter().map(describe_findings).collect();
        format!(
            "{}{}\n{verdict}\n",
            providers.join("\n"),
            silent(&report.silent)
        )
    })?;
    Ok(if failing.is_empty() {
        Exit::Done
    } else {
        Exit::Refused
    })
}

fn unchecked_records(providers: &[ProviderFindings]) -> usize {
    let is_unchecked = |finding: &&v1::Finding| {
        finding.subject == subject::RECORD && finding.outcome() == v1::RuleOutcome::Unknown
    };
    let all = providers.iter().flat_map(|provider| &provider.findings);
    let records = all.filter(is_unchecked).map(|finding| &finding.record);
    records.collect::<BTreeSet<_>>().len()
}

fn describe_findings(provider: &ProviderFindings) -> String {
    let grade = provider
        .grade
        .as_deref()
        .map(|grade| format!(", grade {grade}"))
        .unwrap_or_default();
    let kind = provider
        .kind
        .as_deref()
        .map(|kind| format!(" ({})", printable(&format!("{kind}{grade}"))))
        .unwrap_or_default();
    let policy = if provider.policy.is_empty() {
        String::new()
    } else {
        format!("\n{}", describe_policy(&provider.policy))
    };
    format!(
        "{}{kind}\n{}{}{policy}",
        printable(&provider.provider),
        briefly(&provider.findings),
        hints(&provider.findings)
    )
}

/// A short list is shown whole. A long one shows what needs attention, the worst first, and counts the rest.
fn briefly(all: &[v1::Finding]) -> String {
    if all.len() <= SHOWN_FINDINGS {
        return findings(all);
    }
    let (passed, mut others): (Vec<_>, Vec<_>) = all
        .iter()
        .cloned()
        .partition(|finding| finding.outcome() == v1::RuleOutcome::Pass);
    others.sort_by_key(|finding| (!finding.stops, finding.outcome() != v1::RuleOutcome::Fail));
    let summary = format!(
        "{} of {} checks pass; `-o json` lists all\n",
        passed.len(),
        all.len()
    );
    let mut others = without_repeated_doubts(others);
    others.truncate(SHOWN_FINDINGS);
    if others.is_empty() {
        summary
    } else {
        findings(&others) + &summary
    }
}

/// Keeps the first of the unknown findings that differ only in record and node, with the count of the others.
fn without_repeated_doubts(all: Vec<v1::Finding>) -> Vec<v1::Finding> {
    let mut kept: Vec<(v1::Finding, usize)> = vec![];
    let mut places = BTreeMap::new();
    for finding in all {
        let is_doubt = finding.outcome() == v1::RuleOutcome::Unknown && !finding.stops;
        let place = if is_doubt {
            let kind = (finding.subject.clone(), finding.detail.clone());
            *places.entry(kind).or_insert(kept.len())
        } else {
            kept.len()
        };
        match kept.get_mut(place) {
            Some((_, repeats)) => *repeats += 1,
            None => kept.push((finding, 0)),
        }
    }
    let counted = |(mut finding, repeats): (v1::Finding, usize)| {
        if repeats > 0 {
            finding.detail = format!("{} (and {repeats} more like it)", finding.detail);
        }
        finding
    };
    kept.into_iter().map(counted).collect()
}

/// A policy to paste; a `#` marks the lines that are for people.
pub(super) fn describe_policy(policy: &[Grant]) -> String {
    if policy.is_empty() {
        return "# Quorate does not know which rights this type of provider needs\n".to_owned();
    }
    let lines = |text: &str| {
        text.lines()
            .map(|line| format!("{}\n", printable(line)))
            .collect::<Vec<_>>()
            .concat()
    };
    policy
        .iter()
        .map(|grant| format!("# {}\n{}", printable(&grant.place), lines(&grant.text)))
        .collect::<Vec<_>>()
        .join("\n")
}

pub(super) fn silent(nodes: &[SilentNode]) -> String {
    let line = |node: &SilentNode| {
        format!(
            "node {} ({}) did not answer: {}\n",
            node.node,
            printable(&node.site),
            printable(&node.why)
        )
    };
    nodes.iter().map(line).collect::<Vec<_>>().concat()
}

/// `app:A`; `@:A` for the zone itself.
fn record(zone: &DomainName, text: &str) -> Result<Record, Failure> {
    let wrong = |why: String| usage(format!("--record {text}: {why}"));
    let (name, rtype) = text
        .rsplit_once(':')
        .ok_or_else(|| wrong("use NAME:TYPE, such as app:A".into()))?;
    let rtype: RecordType = rtype.parse().map_err(|error| wrong(format!("{error}")))?;
    let absolute = match name {
        "" | "@" => zone.to_string(),
        name if name.ends_with('.') => name.to_owned(),
        name => format!("{name}.{zone}"),
    };
    let name: DomainName = absolute
        .parse()
        .map_err(|error| wrong(format!("{error}")))?;
    if !name.is_in(zone) {
        return Err(wrong(format!("`{name}` is outside of the zone {zone}")));
    }
    let provider = "policy"
        .parse()
        .map_err(|error| wrong(format!("{error}")))?;
    Ok(Record {
        provider,
        zone: zone.clone(),
        name,
        rtype,
        ttl: 60,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchecked_records_are_counted_and_hide_no_other_finding() {
        let finding = |record: usize, node: u64, detail: &str| v1::Finding {
            subject: subject::RECORD.to_owned(),
            outcome: v1::RuleOutcome::Unknown.into(),
            detail: detail.to_owned(),
            node: Some(node),
            record: Some(format!("s{record}")),
            ..v1::Finding::default()
        };
        let of_node = |node| (0..70).map(move |record| finding(record, node, "not asked"));
        let mut findings: Vec<_> = (1..=3).flat_map(of_node).collect();
        findings.push(finding(70, 3, "no answer"));

        let shown = briefly(&findings);
        assert!(
            shown.contains("not asked (and 209 more like it)"),
            "{shown}"
        );
        assert!(shown.contains("no answer"), "{shown}");
        let provider = ProviderFindings {
            findings,
            ..ProviderFindings::default()
        };
        assert_eq!(unchecked_records(&[provider]), 71);
    }
}
