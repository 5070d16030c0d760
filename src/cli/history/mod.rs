//! `quoratectl history`: what happened, and what another policy would have done.

mod audit;
mod availability;
pub mod evidence;
mod export;
mod incidents;
mod markdown;
mod post_mortem;
pub mod replay;
mod replay_report;
mod waves;

use clap::{Args, Subcommand};
use time::format_description::BorrowedFormatItem;
use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{Date, OffsetDateTime, PrimitiveDateTime, Time};

use quorate_base::runtime::unix_time;
use quorate_client::connect;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_rules::millis;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl history incidents\n  quoratectl history audit --since 24h\n  \
    quoratectl history replay --policy strict.toml\n\n\
    TIME is 2026-11-23T00:00 (UTC), RFC 3339, or an age such as 24h."
)]
pub enum Command {
    /// Lists outages and how long users were affected, or prints one as Markdown
    Incidents(incidents::Arguments),
    /// The availability of each service, with planned work apart. It also takes `-o csv`
    Availability(availability::Arguments),
    /// Who changed what, the newest first
    Audit(audit::Arguments),
    /// Saves the evidence of finished switches, which anybody can verify without a cluster
    Evidence(evidence::Export),
    /// Verifies saved evidence without a cluster: every hash, the chain, the votes and the rules
    Verify(evidence::Verify),
    /// Saves what a node recorded, for `quoratectl history replay`
    Export(export::Arguments),
    /// Shows what another policy would have done with the recorded past
    Replay(replay::Arguments),
}

/// From when to when, in ms since 1970.
#[derive(Debug, Clone, Copy, Args)]
pub struct Bounds {
    /// From this time on, such as `2026-11-23T00:00` or `24h` [default: the oldest record]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub since: Option<u64>,
    /// Up to this time [default: the newest record]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub until: Option<u64>,
}

pub async fn run(
    command: Command,
    is_csv: bool,
    connection: connect::Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::Incidents(arguments) => {
            incidents::run(arguments, &connection.session()?, screen).await
        }
        Command::Availability(arguments) => {
            availability::run(arguments, is_csv, &connection.session()?, screen).await
        }
        Command::Audit(arguments) => audit::run(arguments, &connection.session()?, screen).await,
        Command::Evidence(export) => evidence::export(export, &connection.session()?, screen).await,
        Command::Verify(verify) => evidence::verify(&verify, screen),
        Command::Export(arguments) => export::run(arguments, &connection.session()?, screen).await,
        Command::Replay(arguments) => replay::run(arguments, connection, screen).await,
    }
}

/// A time as an operator writes it, in ms since 1970: RFC 3339, the same without a zone (UTC), or an age.
pub fn moment(text: &str) -> Result<u64, String> {
    const MINUTES: &[BorrowedFormatItem<'_>] =
        format_description!("[year]-[month]-[day]T[hour]:[minute]");
    const SECONDS: &[BorrowedFormatItem<'_>] =
        format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
    const DAY: &[BorrowedFormatItem<'_>] = format_description!("[year]-[month]-[day]");
    let utc = |format| PrimitiveDateTime::parse(text, format).map(PrimitiveDateTime::assume_utc);
    let day = || Date::parse(text, DAY).map(|day| day.with_time(Time::MIDNIGHT).assume_utc());
    let time = OffsetDateTime::parse(text, &Rfc3339)
        .or_else(|_| utc(MINUTES))
        .or_else(|_| utc(SECONDS));
    if let Ok(time) = time.or_else(|_| day()) {
        return u64::try_from(time.unix_timestamp_nanos() / 1_000_000)
            .map_err(|_| "that was before 1970".to_owned());
    }
    let ago = humantime::parse_duration(text)
        .map_err(|_| "write 2026-11-23T00:00, with Z or an offset, or 24h".to_owned())?;
    Ok(millis(unix_time().saturating_sub(ago)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_as_people_write_them() {
        for text in [
            "2026-11-23T12:00",
            "2026-11-23T12:00:00",
            "2026-11-23T12:00:00Z",
            "2026-11-23T13:00:00+01:00",
        ] {
            assert_eq!(moment(text), Ok(1_795_435_200_000), "{text}");
        }
        assert_eq!(moment("2026-11-23"), Ok(1_795_392_000_000));
        let hour_ago = moment("1h").unwrap();
        assert!(moment("2h").unwrap() < hour_ago && hour_ago < moment("0s").unwrap());
        for wrong in ["", "yesterday", "2026-11-31T00:00", "12:00"] {
            assert!(moment(wrong).is_err(), "{wrong}");
        }
    }
}
