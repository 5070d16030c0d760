//! Quiet (invariant 17): if users are served and protection is whole, or a person took it away, nothing rings.

use quorate::proto::v1::Phase;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::notices::region_in;
use crate::simulation::script::{Command, Region};
use crate::simulation::world::inbox::Notice;
use crate::simulation::world::records::StoredRecord;

const CHECK: &str = "17/quiet";

/// The longest delay of a notice, and the time to send it.
const LONGEST_DELAY: u64 = 135_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    let is_own_page =
        |notice: &&Notice| notice.is_page && !notice.is_over && notice.app == Some(case.app);
    for page in case.notices.iter().filter(is_own_page) {
        let has_reason = match drained_region(case, page) {
            Some(region) => may_have_users(case, region).map(|()| false),
            None => Ok(has_trouble(case)),
        };
        court.judge(CHECK, has_reason, || {
            format!("no user suffers, and the pager rings: {}", page.text)
        });
    }
}

/// Whether anything has happened lately that people have not planned, or that takes protection away without saying so.
fn has_trouble(case: &Case<'_>) -> bool {
    let is_plain_deed = |command: &Command| {
        matches!(
            command,
            Command::Freeze(_)
                | Command::FreezeFor(..)
                | Command::Unfreeze(_)
                | Command::Hold(..)
                | Command::Deploy(..)
                | Command::Finish(..)
                | Command::Release(_)
                | Command::Drain(_)
                | Command::DrainFor(..)
                | Command::DrainServer(..)
                | Command::Switch(..)
                | Command::Home(_)
                | Command::Backup
        )
    };
    let is_unfit = ["existing", "load", "mode", "table", "fall", "min_active"]
        .iter()
        .any(|key| case.file.has(key));
    let mut commands = case.seen.commands_since(case.service.born_at);
    case.had_fault(LONGEST_DELAY, |_| true)
        || case.had_edit(case.ago(LONGEST_DELAY))
        || case.is_reborn()
        || case.file.has_database()
        || is_unfit
        || case.world.cluster.has("call_limit")
        || commands.any(|command| !is_plain_deed(command) && !is_first_file(command))
}

fn is_first_file(command: &Command) -> bool {
    matches!(command, Command::Apply(_, change) if change.0.is_empty())
}

/// The region whose death the page is about, if people had drained it by then.
fn drained_region(case: &Case<'_>, page: &Notice) -> Option<Region> {
    let is_about_death = page.topic == "region-down" && !page.text.contains("stopped too soon");
    let region = region_in(page).filter(|_| is_about_death)?;

    // The API shows the end of a drain only at its next answer.
    let key = format!("drain/{region}");
    let mut notices = case.world.inbox.all.iter();
    let last = notices.rfind(|notice| !notice.is_page && notice.finding == key);
    let was_drained = last.is_none_or(|notice| !notice.is_over)
        && case.was_always(case.ago(case.file.detection() + 2_000), |poll| {
            poll.drained.meets(region.servers())
        });
    (was_drained && case.is_dead(region)).then_some(region)
}

/// Quorate does not know at once that the nameservers have followed.
fn may_have_users(case: &Case<'_>, region: Region) -> Result<(), Excuse> {
    // With slow disks, the page about the last users comes after they have left.
    let lately = case.ago(20_000 + case.slowness());
    let mut routes = case.routes().into_iter();
    // The API shows the switch that has changed a record only at its next answer.
    let held_it_at_last_read = |(_, record): (_, &StoredRecord)| {
        let held = record.held_at(case.poll.asked);
        held.is_some_and(|held| held.traffic.servers.meets(region.servers()))
    };
    let may_be_answered = case.world.records.served(case.app).meets(region.servers())
        || routes.any(|route| route.traffic.servers.meets(region.servers()))
        || case.records().any(held_it_at_last_read)
        || case.service.switches_since(lately).next().is_some()
        || case.service.verdict.phase() != Phase::Serving
        || case.poll.primary == Some(region)
        || case.had_edit(lately);
    unless(may_be_answered, "users may still be sent there")
}
