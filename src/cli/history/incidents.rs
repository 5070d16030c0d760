//! `quoratectl history incidents`: the outages, and for how long users were affected.

use clap::Args;

use super::{moment, post_mortem};
use crate::verdict::age;
use quorate_client::connect::{Histories, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, table};
use quorate_proto::v1;

/// Which incidents.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl history incidents --since 7d\n  quoratectl history incidents 12"
)]
pub struct Arguments {
    /// Prints this incident as Markdown, for a post-mortem [default: lists them]
    #[arg(conflicts_with_all = ["limit", "since"])]
    number: Option<u64>,
    /// Only what concerns this service
    #[arg(long)]
    service: Option<String>,
    /// How many at most
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: u32,
    /// From this time on, such as `2026-11-23T00:00` or `24h`
    #[arg(long, value_name = "TIME", value_parser = moment)]
    since: Option<u64>,
}

pub(super) async fn run(
    arguments: Arguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let service = arguments.service.unwrap_or_default();
    let consistency = session.consistency();
    if let Some(id) = arguments.number {
        let request = v1::GetIncidentRequest {
            id,
            service,
            consistency,
        };
        let answer = session
            .call(Kind::Read, request, Histories::get_incident)
            .await?;
        return screen.answer(&answer, |it| post_mortem::markdown(it) + &age(it.read));
    }

    let request = v1::ListIncidentsRequest {
        service,
        limit: arguments.limit,
        since_wall_ms: arguments.since.unwrap_or_default(),
        consistency,
    };
    let answer = session
        .call(Kind::Read, request, Histories::list_incidents)
        .await?;
    screen.answer(&answer, |it| describe(&it.incidents) + &age(it.read))
}

fn describe(incidents: &[v1::Incident]) -> String {
    if incidents.is_empty() {
        return "no outages are recorded\n".to_owned();
    }
    let row = |incident: &v1::Incident| {
        let goes_on = if incident.ended_at.is_none() {
            ", still down"
        } else {
            ""
        };
        [
            incident.id.to_string(),
            post_mortem::subject(incident),
            post_mortem::utc(incident.began_at.as_ref()),
            format!("{}{goes_on}", post_mortem::length(incident)),
            incident.services.to_string(),
            post_mortem::affected(incident.affected_ms, incident.affects_users),
        ]
    };
    let header = [
        "NUMBER",
        "REGION",
        "BEGAN (UTC)",
        "LASTED",
        "SERVICES",
        "USERS AFFECTED",
    ];
    table(header, incidents.iter().map(row))
}
