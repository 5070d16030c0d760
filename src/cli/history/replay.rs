//! `quoratectl history replay`: what another policy would have done.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Deserialize;

use super::{Bounds, export, moment, replay_report};
use crate::sources;
use quorate_base::problem;
use quorate_base::settings::Document;
use quorate_base::settings::diagnostic::Diagnostic;
use quorate_client::connect;
use quorate_client::failure::{Exit, Failure};
use quorate_client::files::{cannot, read_text};
use quorate_client::output::{Output, Screen};
use quorate_history::replay::{
    self, CandidateError, CandidatePolicies, Options, Outage, ReplayError, Source,
};
use quorate_proto::errors::Violation;
use quorate_rules::{RegionName, ServiceName};

/// What to try, and on what.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    quoratectl history replay --since 24h --policy app.toml --plot app.svg\n  \
    quoratectl history replay day.qh --policy strict.toml --service app")]
pub struct Arguments {
    /// A recording that `history export` saved [default: what the first node that answers recorded]
    file: Option<PathBuf>,
    /// A service file, or one with only [policy]; may be given more than once [default: the recorded policy]
    #[arg(long = "policy", value_name = "FILE")]
    policies: Vec<PathBuf>,
    /// The services to list, and that a shared file or one with only [policy] is for [default: all]
    #[arg(long = "service", value_name = "NAME")]
    services: Vec<ServiceName>,
    #[command(flatten)]
    bounds: Bounds,
    /// How long a switch takes [default: as recorded, else the median, else 1s]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    write_time: Option<Duration>,
    /// Also calls a switch false if its outage ended within this time after it
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    false_within: Option<Duration>,
    /// The real outages (TOML, JSON): [[outage]] with region, from, to and perhaps service
    #[arg(long, value_name = "FILE")]
    outages: Option<PathBuf>,
    /// Draws the result
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
}

pub async fn run(
    arguments: Arguments,
    connection: connect::Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let is_wanted = |source: &sources::Source| {
        let wanted = &arguments.services;
        let service = source.shared_service();
        wanted.is_empty() || service.is_none_or(|service| wanted.contains(&service.name))
    };
    let files = sources::read(&arguments.policies)?
        .into_iter()
        .filter(is_wanted);
    let files = files.map(|source| (source.file, source.text)).collect();
    let outages = arguments.outages.as_deref().map(outages).transpose()?;
    let options = Options {
        candidates: CandidatePolicies::new(files, arguments.services.clone()),
        since: arguments.bounds.since,
        until: arguments.bounds.until,
        write_time: arguments.write_time,
        false_within: arguments.false_within,
        outages,
    };
    let source = match arguments.file {
        Some(file) => Source::File(file),
        None => Source::Bytes(
            export::in_memory(&connection.session()?, screen, arguments.bounds).await?,
        ),
    };
    let report = replay::run(&source, &options).map_err(failure)?;
    if let Some(plot) = &arguments.plot {
        fs::write(plot, replay::svg(&report)).map_err(|error| cannot("write", plot, error))?;
    }
    screen.answer(&report, |report| {
        replay_report::describe(report, &arguments.services)
    })?;
    if let Some(plot) = arguments.plot.filter(|_| screen.format == Output::Table) {
        screen.progress(&format!("plotted: {}", plot.display()))?;
    }
    Ok(Exit::Done)
}

fn failure(error: ReplayError) -> Failure {
    let exit = match &error {
        ReplayError::Io(_) => Exit::Usage,
        ReplayError::Empty(_) | ReplayError::NoRecords(_) | ReplayError::Newer(_) => Exit::Invalid,
        ReplayError::Candidate(CandidateError::NoService { .. }) => Exit::NotFound,
        ReplayError::Candidate(_) => Exit::Invalid,
    };
    let text = error.to_string();
    let mut lines = text.trim_end().lines();
    let mut failure = Failure::new(exit, lines.next().unwrap_or_default());
    let violation = |line: &str| Violation {
        field: "policy".into(),
        description: line.to_owned(),
    };
    failure.more.violations = lines.map(violation).collect();
    match error {
        ReplayError::NoRecords(damage) if damage.offset > 0 => failure.hint(format!(
            "`head -c {} FILE > part.qh` saves the part before the damage",
            damage.offset
        )),
        ReplayError::NoRecords(_) => {
            failure.hint("`quoratectl history export --out FILE` saves a recording")
        }
        _ => failure,
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OutageFile {
    #[serde(default)]
    outage: Vec<OutageEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OutageEntry {
    service: Option<ServiceName>,
    region: RegionName,
    from: Moment,
    to: Option<Moment>,
}

/// A text as `--since` takes it, or a date-time of TOML.
#[derive(Deserialize)]
#[serde(untagged)]
enum Moment {
    Toml(toml::value::Datetime),
    Text(String),
}

impl Moment {
    fn wall(&self) -> Result<u64, String> {
        match self {
            Self::Toml(datetime) => moment(&datetime.to_string()),
            Self::Text(text) => moment(text),
        }
    }
}

fn outages(path: &Path) -> Result<Vec<Outage>, Failure> {
    outages_of(&read_text(path)?)
        .map_err(|why| Failure::new(Exit::Invalid, format!("{}: {why}", path.display())))
}

/// The outages in a text, TOML or JSON.
pub fn outages_of(text: &str) -> Result<Vec<Outage>, String> {
    let file: OutageFile = if text.trim_start().starts_with('{') {
        serde_json::from_str(text).map_err(|error| error.to_string())?
    } else {
        let describe =
            |problem: &Diagnostic| format!("{}: {}", problem.place(), problem.description());
        Document::parse(text, None)
            .map_err(|problems| problems.iter().map(describe).collect::<Vec<_>>().join("; "))?;
        toml::from_str(text).map_err(|error| {
            let span = error.span().unwrap_or(0..0);
            describe(&Diagnostic::at(
                text,
                span,
                problem::Path::default(),
                error.message().to_owned(),
                None,
            ))
        })?
    };
    let outage = |(i, entry): (usize, OutageEntry)| {
        let wall = |key: &str, moment: &Moment| {
            moment
                .wall()
                .map_err(|why| format!("outage {i}, {key}: {why}"))
        };
        let (from, to) = (
            wall("from", &entry.from)?,
            entry.to.as_ref().map(|to| wall("to", to)).transpose()?,
        );
        if to.is_some_and(|to| to < from) {
            return Err(format!("outage {i} ends before it begins"));
        }
        Ok(Outage {
            service: entry.service,
            region: entry.region,
            from,
            to,
        })
    };
    file.outage.into_iter().enumerate().map(outage).collect()
}
