//! `quoratectl history availability`: the figure of each service, for a report.

use std::io;

use clap::Args;

use super::{moment, post_mortem};
use crate::verdict::age;
use quorate_client::connect::{Histories, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms, printable, table};
use quorate_proto::rfc3339;
use quorate_proto::v1::{self, GetAvailabilityResponse, ServiceAvailability};

/// Which span.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl history availability --since 30d\n  \
    quoratectl history availability --since 2026-11-01 --until 2026-12-01 -o csv\n\n\
    The figures cover thirteen months. The downtime of deploys is planned, and lowers no figure."
)]
pub struct Arguments {
    /// The service [default: all]
    service: Option<String>,
    /// From this time on, such as `2026-11-01` (UTC) or `30d`
    #[arg(long, value_name = "TIME", value_parser = moment, default_value = "30d")]
    since: u64,
    /// Up to this time [default: now]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    until: Option<u64>,
}

pub async fn run(
    arguments: Arguments,
    is_csv: bool,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    if arguments
        .until
        .is_some_and(|until| until <= arguments.since)
    {
        return Err(quorate_client::failure::usage(
            "--until must be later than --since, whose default is 30d",
        ));
    }
    let request = v1::GetAvailabilityRequest {
        service: arguments.service.unwrap_or_default(),
        since_wall_ms: arguments.since,
        until_wall_ms: arguments.until.unwrap_or_default(),
        consistency: session.consistency(),
    };
    let answer = session
        .call(Kind::Read, request, Histories::get_availability)
        .await?;
    if is_csv {
        write_csv(&answer, &mut *screen.out)?;
        return Ok(Exit::Done);
    }
    screen.answer(&answer, |answer| describe(answer) + &age(answer.read))
}

fn describe(answer: &GetAvailabilityResponse) -> String {
    if answer.services.is_empty() {
        return "there is no service\n".to_owned();
    }
    let time = |time| if time == 0 { String::new() } else { ms(time) };
    let row = |service: &ServiceAvailability| {
        [
            service.service.clone(),
            service
                .percent
                .map(|percent| format!("{percent:.4} %"))
                .unwrap_or_default(),
            time(service.down_ms),
            time(service.planned_ms),
            time(service.watched_ms),
            time(service.unwatched_ms),
        ]
    };
    let header = [
        "SERVICE",
        "AVAILABLE",
        "DOWN",
        "PLANNED",
        "WATCHED",
        "NO QUORUM",
    ];
    format!(
        "From {} to {} UTC:\n{}",
        post_mortem::utc(answer.since.as_ref()),
        post_mortem::utc(answer.until.as_ref()),
        table(header, answer.services.iter().map(row))
    )
}

fn write_csv(answer: &GetAvailabilityResponse, out: impl io::Write) -> io::Result<()> {
    let mut csv = csv::Writer::from_writer(out);
    csv.write_record([
        "service",
        "since",
        "until",
        "percent",
        "down_seconds",
        "planned_seconds",
        "watched_seconds",
        "unwatched_seconds",
    ])?;
    let [since, until] =
        [&answer.since, &answer.until].map(|it| it.as_ref().and_then(rfc3339).unwrap_or_default());
    let seconds = |ms: u64| format!("{}.{:03}", ms / 1_000, ms % 1_000);
    for service in &answer.services {
        csv.write_record([
            as_text(&service.service),
            since.clone(),
            until.clone(),
            service
                .percent
                .map(|percent| format!("{percent:.4}"))
                .unwrap_or_default(),
            seconds(service.down_ms),
            seconds(service.planned_ms),
            seconds(service.watched_ms),
            seconds(service.unwatched_ms),
        ])?;
    }
    csv.flush()
}

/// A spreadsheet would read `=A1` as a formula, and `1e5` as a number. An apostrophe makes a cell text.
fn as_text(cell: &str) -> String {
    let mark = if cell.starts_with(char::is_alphabetic) {
        ""
    } else {
        "'"
    };
    format!("{mark}{}", printable(cell))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_text_in_a_spreadsheet() {
        let service = |name: &str| ServiceAvailability {
            service: name.to_owned(),
            percent: Some(99.5),
            down_ms: 61_005,
            ..ServiceAvailability::default()
        };
        let answer = GetAvailabilityResponse {
            services: ["shop", "1e5", "=HYPERLINK(\"x\",1)\n"].map(service).into(),
            ..GetAvailabilityResponse::default()
        };
        let mut csv = vec![];
        write_csv(&answer, &mut csv).unwrap();
        let csv = String::from_utf8(csv).unwrap();
        let names: Vec<_> = csv
            .lines()
            .filter_map(|it| it.strip_suffix(",,,99.5000,61.005,0.000,0.000,0.000"))
            .collect();
        assert_eq!(
            names,
            ["shop", "'1e5", "\"'=HYPERLINK(\"\"x\"\",1)\u{fffd}\""]
        );
    }
}
