//! A name of a service without records has the finding `wrong-answer` while it answers wrongly or not at all, and only then.

use std::collections::BTreeSet;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use crate::simulation::clients::seen::Readiness;
use crate::simulation::script::{Fault, Region, Seat};

/// Each node asks every 10 s, and passes the result on within two more.
const ROUND: u64 = 12_000;
const CONFIRMATION_TIME: u64 = 30_000;
/// The API shows a switch this much later than the nodes know it.
const API_DELAY: u64 = 2_000;

#[derive(Default)]
pub struct Names {
    /// When users last got a wrong answer that no switch excuses, or most sites got none.
    wrong_at: Option<u64>,
    /// When the API last failed to show what the nodes name.
    unknown_at: Option<u64>,
}

impl Names {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        if !case.file.providers.is_empty() {
            return;
        }
        let has = |kind| {
            case.service
                .verdict
                .findings
                .iter()
                .any(|finding| finding.kind == kind)
        };
        let is_told = case
            .has_same_file(case.ago(API_DELAY).min(case.seen.read_at))
            .map(|()| has("dns-unwatched") != case.file.has("dns"));
        court.judge("names/unwatched", is_told, || {
            "the finding `dns-unwatched` and the file disagree".to_owned()
        });
        let (Some(max_delay), Some(name)) = (
            case.file.settings.time("dns"),
            case.world.names.get(&case.app),
        ) else {
            return;
        };

        let failing = case.world.failing_nameservers(case.app);
        let is_wrong = |delay| failing >= 2 || !was_active(case, name.answered, delay);
        if is_wrong(max_delay - API_DELAY) || are_most_sites_cut_off(case) {
            self.wrong_at = Some(case.now);
        }
        if is_known(case).is_err() {
            self.unknown_at = Some(case.now);
        }

        let era = (
            case.poll.term,
            case.service.switches.len(),
            case.service.files.len(),
            name.answered.0,
            case.was_shaken(case.ago(1_000)),
            case.voters()
                .filter(|machine| is_hindered(case, machine.seat))
                .map(|machine| machine.seat.0)
                .collect::<Vec<_>>(),
        );
        let limit = time_to_find(case).map(|time| time + CONFIRMATION_TIME.min(max_delay));
        if has("wrong-answer") {
            court.note_kept("names/alarm", &era);
            let lately = Some(case.ago(ROUND + 3_000));
            let is_true = unless(
                self.unknown_at >= lately,
                "the nodes may name another region than the API",
            );
            court.judge(
                "names/false-alarm",
                is_true.map(|()| self.wrong_at >= lately),
                || {
                    format!(
                        "the name answers {}, as it may, and is called wrong",
                        name.answered
                    )
                },
            );
            court.require(
                "names/not-protected",
                case.poll.readiness == Readiness::NotProtected,
                || "the name is wrong, and the service is called protected".to_owned(),
            );
        } else if is_wrong(max_delay) {
            court.owe("names/alarm", &era, limit, || {
                "the name is wrong, and has no finding".to_owned()
            });
        } else if failing == 1 && !has("silent-nameserver") {
            court.owe("names/alarm", &era, limit, || {
                "a nameserver fails, and has no finding".to_owned()
            });
        }

        // A notice ends only on proof, which an election or a restart does not give.
        let key = format!("wrong-answer/{}", case.app);
        if case
            .notices
            .iter()
            .any(|notice| notice.is_over && notice.finding == key)
        {
            let since = case.ago(CONFIRMATION_TIME + 2 * ROUND);
            let has_failed = case.world.faults.lasted(
                since..case.now,
                |fault| matches!(fault, Fault::NameFails(scope, 2..) if scope.covers(case.app)),
            );
            let was_heard = unless(
                case.had_fault(case.now - since, |fault| matches!(fault, Fault::Blind(_))),
                "the end may have come late",
            );
            court.judge(
                "names/notice-stays",
                was_heard
                    .and(case.has_same_file(since))
                    .map(|()| !has_failed),
                || "the name still fails, and its notice ends".to_owned(),
            );
        }
        let is_sound = failing == 0 && case.poll.primary == Some(name.answered);
        for notice in
            case.world.inbox.open().filter(|notice| {
                is_sound && notice.app == Some(case.app) && notice.is_about_names()
            })
        {
            let limit = super::notices::time_for_lost(case, notice).and_then(|lost| {
                Ok(lost + time_to_find(case)? + super::agreement::time_to_tell(case)?)
            });
            court.owe("names/end", (&notice.subject, &era), limit, || {
                format!("the name is right, and {} stays open", notice.subject)
            });
        }
    }
}

fn was_active(case: &Case<'_>, region: Region, within: u64) -> bool {
    let polls = case.service.polls_since(case.ago(within));
    polls.iter().any(|poll| poll.primary == Some(region))
}

/// They cannot tell that from nameservers that are dead.
fn are_most_sites_cut_off(case: &Case<'_>) -> bool {
    let cut_off = case.voters().filter(|machine| {
        case.had_fault(ROUND, |fault| {
            [Fault::NoDns(machine.seat), Fault::Blind(machine.seat)].contains(fault)
        })
    });
    cut_off
        .map(|machine| machine.site)
        .collect::<BTreeSet<_>>()
        .len()
        * 2
        > case.sites()
}

fn is_known(case: &Case<'_>) -> Result<(), Excuse> {
    unless(
        case.seen.read_at < case.ago(API_DELAY),
        "the API does not answer",
    )?;
    names_region(case)?;
    case.time_to_log().map(drop)
}

fn names_region(case: &Case<'_>) -> Result<(), Excuse> {
    unless(
        case.poll.primary.is_none() || case.world.restored_at.is_some() && case.poll.is_frozen,
        "the nodes name no region",
    )
}

fn is_hindered(case: &Case<'_>, seat: Seat) -> bool {
    let hindrances = [
        Fault::Blind(seat),
        Fault::NoControls(seat),
        Fault::NoDns(seat),
    ];
    case.world.faults.any(|fault| hindrances.contains(fault))
}

/// Whether this node can lead, and would then hear at most half of the sites about a name.
fn would_hear_few(case: &Case<'_>, leader: Seat) -> bool {
    let faults = &case.world.faults;
    let is_cut = |seat| {
        seat != leader && faults.any(|fault| fault.drops(leader, seat) || fault.drops(seat, leader))
    };
    let linked = || case.voters().filter(|machine| !is_cut(machine.seat));
    let seeing = linked().filter(|machine| {
        faults.has_power(machine.seat) && !machine.is_lost && !is_hindered(case, machine.seat)
    });
    let sites: BTreeSet<_> = seeing.map(|machine| machine.site).collect();
    linked().count() * 2 > case.voters().count() && sites.len() * 2 <= case.sites()
}

/// A node that starts, or sees again, begins to count from zero. A first decision gives the provider time for any region.
fn time_to_find(case: &Case<'_>) -> Result<u64, Excuse> {
    names_region(case)?;
    // A name needs most sites, whatever the service's `quorum` is.
    let time = case.time_to_log()? + case.time_to_see_again();
    case.has_same_file(case.seen.read_at + 1)?;
    // The leader may not hear all of those that can.
    let may_hear_few = case.world.faults.any(Fault::cuts_links)
        && case.voters().any(|machine| is_hindered(case, machine.seat))
        && case
            .voters()
            .any(|machine| would_hear_few(case, machine.seat));
    unless(
        may_hear_few || !case.has_majority(case.sites() / 2 + 1, |seat| !is_hindered(case, seat)),
        "too few sites can see",
    )?;
    let max_delay = case.file.settings.time("dns").unwrap_or(0);
    let is_new = case
        .service
        .switches_since(case.ago(max_delay))
        .any(|switch| switch.cause == "adopt");
    let may_linger = case.world.failing_nameservers(case.app) == 0
        && (is_new || case.was_shaken(case.ago(max_delay)));
    Ok(time + 2 * ROUND + if may_linger { max_delay } else { 0 })
}
