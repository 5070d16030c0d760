//! The result of a replay, for people. The summary covers all services, and the lists cover some.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use quorate_client::output::{LISTED_SERVICES, count_services, ms, printable, table};
use quorate_history::replay::{PolicyOutcome, Report, SwitchLine};
use quorate_rules::ServiceName;

/// How many notes of one policy are printed.
const NOTES_LIMIT: usize = 40;

/// The services that have lines of their own.
type Listed<'r> = BTreeSet<&'r str>;

/// Those that are wanted. Without a wish, first those that the candidate treats differently, and then those with a mistake.
fn choose_listed<'r>(report: &'r Report, wanted: &'r [ServiceName]) -> Listed<'r> {
    if !wanted.is_empty() {
        return wanted.iter().map(ServiceName::as_str).collect();
    }
    let mut with_mistake = BTreeSet::new();
    let mut switches = BTreeMap::<&str, [Vec<_>; 2]>::new();
    for (column, outcome) in [&report.recorded, &report.candidate]
        .into_iter()
        .enumerate()
    {
        with_mistake.extend(outcome.missed.iter().map(|outage| outage.service.as_str()));
        for switch in outcome.switches.iter().filter(|own| own.from.is_some()) {
            let own = switches.entry(&switch.service).or_default();
            own[column].push((switch.log_ms, &switch.active_regions));
            if switch.false_because.is_some() {
                with_mistake.insert(switch.service.as_str());
            }
        }
    }
    let mut names: Vec<_> = report.timeline.iter().map(|own| &*own.service).collect();
    names.sort_by_key(|name| {
        let own = switches.get(name);
        let is_alike = own.is_none_or(|[recorded, candidate]| recorded == candidate);
        (is_alike, !with_mistake.contains(name), own.is_none())
    });
    names.into_iter().take(LISTED_SERVICES).collect()
}

fn clock(wall: u64) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(wall) * 1_000_000);
    at.ok()
        .and_then(|at| at.format(&Rfc3339).ok())
        .unwrap_or_else(|| format!("{wall} ms"))
}

pub(super) fn describe(report: &Report, wanted: &[ServiceName]) -> String {
    let listed = choose_listed(report, wanted);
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
        let lines = report.policy.iter();
        let rows = lines.filter(|l| listed.contains(&*l.service)).map(|l| {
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
    if listed.len() < report.timeline.len() {
        let _ = writeln!(
            text,
            "these figures are for all {}; below are only {} of them, and `-o json` has all",
            count_services(report.timeline.len()),
            listed.len()
        );
    }
    let mut columns = vec![
        ("actual", &report.actual),
        ("recorded", &report.recorded.switches),
        ("candidate", &report.candidate.switches),
    ];
    if report.reproduces_recording && report.recorded.switches == report.candidate.switches {
        columns.retain(|(column, _)| *column == "recorded");
    }
    let mut all = vec![];
    for (column, switches) in columns {
        // An adoption moves no traffic, and every service has one.
        let moves = switches
            .iter()
            .filter(|switch| switch.from.is_some() && listed.contains(&*switch.service));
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
    text + &findings(report, &listed)
}

/// The outages that traffic did not escape, and what the replay could not repeat.
fn findings(report: &Report, listed: &Listed<'_>) -> String {
    let mut text = String::new();
    let end = |wall: Option<u64>| wall.map_or_else(|| "the end".to_owned(), clock);
    let total_outages = report.total_outages.iter();
    for outage in total_outages.filter(|own| listed.contains(&*own.service)) {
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
        let all_missed = outcome.missed.iter();
        for missed in all_missed.filter(|own| listed.contains(&*own.service)) {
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
        for note in outcome.notes.iter().take(NOTES_LIMIT) {
            let _ = writeln!(text, "{column}: {}", printable(note));
        }
        if let more @ 1.. = outcome.notes.len().saturating_sub(NOTES_LIMIT) {
            let _ = writeln!(text, "{column}: `-o json` has {more} more notes");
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
