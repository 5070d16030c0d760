//! `quoratectl region`: lists the regions of all services, and drains one.

use clap::Subcommand;

use super::drain::{self, Target};
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, table};
use quorate_proto::v1::{self, RegionStatus};
use quorate_rules::RegionName;

#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl region list\n  quoratectl region drain eu-west-3 --reason 'new routers'"
)]
pub enum Command {
    /// Every region: its services, their traffic, and its drain
    #[command(after_help = "Examples:\n  quoratectl region list")]
    List,
    /// Moves every service out of a region, and keeps them away
    #[command(after_help = "Examples:\n  \
        quoratectl region drain eu-west-3 --reason 'new routers' --dry-run\n  \
        quoratectl region drain eu-west-3 --reason 'new routers' --for 4h")]
    Drain {
        /// The region, as the service files name it
        region: RegionName,
        #[command(flatten)]
        options: drain::Options,
    },
    /// Ends a drain. Traffic returns as each service's policy says
    #[command(after_help = "Examples:\n  quoratectl region undrain eu-west-3")]
    Undrain {
        /// The region
        region: RegionName,
        #[command(flatten)]
        options: drain::EndOptions,
    },
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::List => {
            let request = v1::ListRegionsRequest {
                consistency: session.consistency(),
            };
            let answer = session
                .call(Kind::Read, request, Admin::list_regions)
                .await?;
            screen.answer(&answer, |answer| {
                drain::describe_list(answer.read, &describe_regions(&answer.regions))
            })
        }
        Command::Drain { region, options } => {
            drain::run(Target::Region(region.to_string()), options, session, screen).await
        }
        Command::Undrain { region, options } => {
            let target = Target::Region(region.to_string());
            target.await_recovery(&options, session, screen).await?;
            let request = v1::UndrainRegionRequest {
                region: region.to_string(),
            };
            let mut answer = session
                .call(Kind::Write, request, Admin::undrain_region)
                .await?;
            let moves = answer.consequences.iter().flat_map(|all| &all.moves);
            let moving: Vec<_> = moves.map(|coming| coming.service.clone()).collect();
            let goes_on = drain::goes_on(answer.consequences.as_ref());
            screen.report(answer.consequences.take());
            if goes_on {
                return screen.answer(&answer, |_| drain::describe_lasting(&target));
            }
            screen.answer(&answer, |answer| describe_undrain(&region, answer, &moving))
        }
    }
}

fn describe_regions(regions: &[RegionStatus]) -> String {
    if regions.is_empty() {
        return "no regions: apply a service with `quoratectl service apply FILE`\n".into();
    }
    let row = |it: &RegionStatus| {
        [
            it.region.clone(),
            it.services.to_string(),
            it.active.to_string(),
            it.up.to_string(),
            it.down.to_string(),
            drain::cell(it.drain.as_ref()),
        ]
    };
    let mut text = table(
        ["REGION", "SERVICES", "ACTIVE", "UP", "DOWN", "DRAINED"],
        regions.iter().map(row),
    );
    for status in regions {
        text += &drain::footnote(
            &Target::Region(status.region.clone()),
            status.drain.as_ref(),
        );
    }
    text
}

/// The services in `moving` have a line of their own, which says when.
fn describe_undrain(
    region: &RegionName,
    answer: &v1::UndrainRegionResponse,
    moving: &[String],
) -> String {
    let mut returning = answer.returning.clone();
    returning.retain(|service| !moving.contains(service));
    let target = Target::Region(region.to_string());
    let mut text = drain::describe_end(&target, answer.was_drained, &returning);
    if let (true, Some(first)) = (answer.was_drained, answer.staying_away.first()) {
        text += &format!(
            "  staying away until you switch back: {}; `quoratectl explain {first} --to {region}` says whether you can\n",
            answer.staying_away.join(", ")
        );
    }
    text
}
