//! `quoratectl history replay`: what another policy would have done.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Deserialize;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{Bounds, export, moment};
use crate::sources;
use quorate_base::problem;
use quorate_base::settings::Document;
use quorate_base::settings::diagnostic::Diagnostic;
use quorate_client::connect;
use quorate_client::failure::{Exit, Failure};
use quorate_client::files::{cannot, read_text};
use quorate_client::output::{Output, Screen, ms, printable, table};
use quorate_history::replay::{
    self, CandidateError, CandidatePolicies, Options, Outage, PolicyOutcome, ReplayError, Report,
    Source, SwitchLine,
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
    /// The services that a shared file, or one with only [policy], is for [default: all]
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
        candidates: CandidatePolicies::new(files, arguments.services),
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
    screen.answer(&report, describe)?;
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

fn clock(wall: u64) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(wall) * 1_000_000);
    at.ok()
        .and_then(|at| at.format(&Rfc3339).ok())
        .unwrap_or_else(|| format!("{wall} ms"))
}

fn describe(report: &Report) -> String {
    let r = &report.recording;
    let mut text = format!(
        "{} to {}: {}, {} entries, {} reports, {} {}\n",
        clock(r.from_wall_ms),
        clock(r.to_wall_ms),
        ms(r.span_ms),
        r.entries,
        r.reports,
        r.terms,
        if r.terms == 1 { "term" } else { "terms" },
    );
    for gap in &r.gaps {
        let until = gap
            .until_wall_ms
            .map_or_else(|| "the end".to_owned(), clock);
        let _ = writeln!(
            text,
            "missing: entries after {} ({}) until {until}",
            gap.after_index,
            clock(gap.after_wall_ms)
        );
    }
    for damage in &r.damage {
        let _ = writeln!(text, "damaged: {}", printable(damage));
    }
    if r.has_earlier_rules {
        text.push_str(
            "note: an earlier release decided part or all of this recording; both policies are replayed by today's rules\n",
        );
    } else if !report.reproduces_recording {
        text.push_str(
            "note: replaying the recorded policy gives other switches than recorded: see gaps and manual changes\n",
        );
    }
    if !report.policy.is_empty() {
        let rows = report.policy.iter().map(|l| {
            [
                l.service.clone(),
                l.key.into(),
                l.recorded.clone(),
                l.candidate.clone(),
            ]
        });
        let _ = write!(
            text,
            "\n{}",
            table(["SERVICE", "POLICY", "RECORDED", "CANDIDATE"], rows)
        );
    }
    let _ = write!(text, "\n{}", summary(report));
    let mut all = vec![];
    for (column, switches) in [
        ("actual", &report.actual),
        ("recorded", &report.recorded.switches),
        ("candidate", &report.candidate.switches),
    ] {
        // An adoption moves no traffic, and every service has one.
        let moves = switches.iter().filter(|switch| switch.from.is_some());
        all.extend(moves.map(|switch| (column, switch)));
    }
    all.sort_by_key(|(_, switch)| (switch.service.clone(), switch.log_ms));
    let header = [
        "SERVICE",
        "AT",
        "COLUMN",
        "EPOCH",
        "CAUSE",
        "FROM",
        "TO",
        "INDEX",
        "DETECTED IN",
        "FALSE",
    ];
    let _ = write!(
        text,
        "\n{}",
        table(
            header,
            all.into_iter().map(|(column, switch)| row(column, switch))
        )
    );
    text + &findings(report)
}

/// The outages that traffic did not escape, and what the replay could not repeat.
fn findings(report: &Report) -> String {
    let mut text = String::new();
    let end = |wall: Option<u64>| wall.map_or_else(|| "the end".to_owned(), clock);
    for outage in &report.total_outages {
        let _ = writeln!(
            text,
            "every region of {} failed from {} to {}: a total outage, which no policy prevents",
            outage.service,
            clock(outage.from_wall_ms),
            end(outage.to_wall_ms)
        );
    }
    let notes = [
        ("recorded", &report.recorded),
        ("candidate", &report.candidate),
    ];
    for (column, outcome) in notes {
        for missed in &outcome.missed {
            let to = end(missed.to_wall_ms);
            let place = match missed.address {
                Some(address) => format!("at {address} in {}", missed.region),
                None => format!("in {}", missed.region),
            };
            let _ = writeln!(
                text,
                "{column}: {} stayed {place} from {} to {to}: a missed outage",
                missed.service,
                clock(missed.from_wall_ms)
            );
        }
        for note in &outcome.notes {
            let _ = writeln!(text, "{column}: {}", printable(note));
        }
    }
    text
}

fn summary(report: &Report) -> String {
    let actual = report
        .actual
        .iter()
        .filter(|switch| switch.is_automatic)
        .count();
    let span = |span: Option<u64>| span.map(ms).unwrap_or_default();
    let (old, new): (&PolicyOutcome, &PolicyOutcome) = (&report.recorded, &report.candidate);
    let row = |what: &str, actual: String, value: fn(&PolicyOutcome) -> String| {
        [what.to_owned(), actual, value(old), value(new)]
    };
    let rows = [
        row("automatic switches", actual.to_string(), |outcome| {
            outcome.automatic.to_string()
        }),
        row("false ones", String::new(), |outcome| {
            outcome.false_switches.to_string()
        }),
        row("missed outages", String::new(), |outcome| {
            outcome.missed.len().to_string()
        }),
        row("time on failed regions", String::new(), |outcome| {
            ms(outcome.on_failed_ms)
        }),
        [
            "detection, median".to_owned(),
            String::new(),
            span(old.detection_p50_ms),
            span(new.detection_p50_ms),
        ],
        [
            "detection, slowest".to_owned(),
            String::new(),
            span(old.detection_max_ms),
            span(new.detection_max_ms),
        ],
    ];
    table(["", "ACTUAL", "RECORDED POLICY", "CANDIDATE POLICY"], rows)
}

fn row(column: &str, line: &SwitchLine) -> [String; 10] {
    [
        line.service.clone(),
        clock(line.wall_ms),
        column.to_owned(),
        line.epoch.to_string(),
        line.cause.to_owned(),
        line.from.clone().unwrap_or_default(),
        line.active_regions.join(" + "),
        line.index.to_string(),
        line.detection_ms.map(ms).unwrap_or_default(),
        line.false_because.clone().unwrap_or_default(),
    ]
}
