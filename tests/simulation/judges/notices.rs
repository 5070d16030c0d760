//! Each notice that begins also ends, under the same key, and not before its condition. It says what is true, and names the cause.

use quorate::proto::v1::Phase;
use quorate::rules::Incarnation;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::scene::Scene;
use super::users::tolerance_window;
use crate::simulation::clients::seen::Readiness;
use crate::simulation::script::{Command, Fault, Region};
use crate::simulation::world::inbox::Notice;

/// How long the end of a notice may take after its condition.
const END_DELAY: u64 = 15_000;
/// The resolution of a region that has failed twice waits until it has been up for this long.
pub(super) const SUMMARY_DELAY: u64 = 310_000;
/// After a restore, a pager gets about one end a second for each alert that is possible.
const SWEEP: u64 = 300_000;

/// The region that a reader finds in the text.
pub(super) fn region_in(notice: &Notice) -> Option<Region> {
    notice
        .text
        .split([' ', ',', ':', ';'])
        .find_map(|word| word.parse().ok())
}

pub fn look(scene: &Scene<'_>, court: &mut Court) {
    for end in scene.notices.iter().filter(|notice| notice.is_over) {
        if end.is_page && end.text.contains("may have left open") {
            judge_sweep(scene, end, court);
            continue;
        }
        let has_begun = scene.world.inbox.beginning_of(end).is_some();
        court.require("notices/same-key", has_begun, || {
            format!("{} ends, and has not begun: {}", end.subject, end.text)
        });

        for (id, machine) in &scene.world.nodes {
            if end.text.contains(&format!("node {id} ")) && end.text.ends_with("is healthy again") {
                let is_gone = machine.is_lost
                    && (!scene.seen.members.contains(id)
                        || scene.world.nodes_changed_at < scene.ago(1_000)
                            && scene.seen.read_at > scene.ago(2_000))
                    || scene.world.faults.lasted(scene.last(20_000), |fault| {
                        *fault == Fault::PowerOff(machine.seat)
                    }) && scene.time_to_log().is_ok()
                        && !scene.was_shaken(scene.ago(20_000));
                court.require("notices/true", !is_gone, || {
                    format!("the node is gone: {}", end.text)
                });
            }
        }
    }

    for notice in scene
        .world
        .inbox
        .open()
        .filter(|notice| is_over(scene, notice))
    {
        let limit = scene
            .time_to_log()
            .map(|time| time + end_delay(scene, notice));
        let limit = limit.and_then(|time| Ok(time + time_for_lost(scene, notice)?));
        court.owe(
            "notices/ends",
            (notice.is_page, &notice.subject, scene.seen.term),
            limit,
            || {
                format!(
                    "{} is over, and stays open: {}",
                    notice.subject, notice.text
                )
            },
        );
    }
}

fn end_delay(scene: &Scene<'_>, notice: &Notice) -> u64 {
    let is_outage = |it: &&Notice| {
        !it.is_page && !it.is_over && it.topic == "region-down" && it.app == notice.app
    };
    // An outage that a deploy has covered sends no notice.
    let has_failed_twice = || scene.world.faults.times(Fault::hits_servers).count() > 1;
    let has_deployed = || {
        scene
            .seen
            .commands_since(0)
            .any(|it| matches!(it, Command::Deploy(..) | Command::Hold(..)))
    };
    let may_flap = || {
        scene.world.inbox.all.iter().filter(is_outage).count() > 1
            || has_deployed() && has_failed_twice()
    };
    if notice.is_page && notice.app.is_none() || notice.is_summary() && may_flap() {
        SUMMARY_DELAY
    } else {
        END_DELAY
    }
}

/// Quorate ends all that lost nodes may have left at a pager. That must spare the alerts of the living ones.
fn judge_sweep(scene: &Scene<'_>, end: &Notice, court: &mut Court) {
    // Several messages can arrive in one tick.
    let all = scene.world.inbox.all.iter();
    let earlier = all.take_while(|it| !std::ptr::eq(*it, end));
    let last = earlier.filter(|it| it.subject == end.subject).last();
    let is_left_over = last.is_none_or(|it| it.is_over || Some(it.at) <= scene.world.restored_at);
    court.require(
        "notices/sweep",
        is_left_over || has_lost_key(scene, end) || end.subject.ends_with("no-leader"),
        || format!("{} is not over", end.subject),
    );
}

/// The lost cluster may have given such a key to another alert. So the restored one pages again under its own, and sweeps this.
fn has_lost_key(scene: &Scene<'_>, notice: &Notice) -> bool {
    let own = format!("/alert/{}/", Incarnation::of_term(scene.seen.term));
    notice.subject.contains("/alert/") && !notice.subject.contains(&own)
}

/// How much longer the end takes if the log may not know the beginning.
pub(super) fn time_for_lost(scene: &Scene<'_>, notice: &Notice) -> Result<u64, Excuse> {
    if has_lost_key(scene, notice) {
        return Ok(SWEEP);
    }
    let backup = scene
        .seen
        .calls
        .iter()
        .find(|call| call.command == Command::Backup);
    let is_unlogged = notice.subject.contains("no-leader")
        || backup.is_some_and(|call| call.sent_at <= notice.at);
    if !is_unlogged || Some(notice.at) > scene.world.restored_at {
        return Ok(0);
    }
    unless(
        !notice.is_page,
        "a restored cluster cannot know the subject",
    )?;
    Ok(SWEEP)
}

/// Whether the world and the API leave no doubt that its condition has ended.
fn is_over(scene: &Scene<'_>, notice: &Notice) -> bool {
    let is_calm = || {
        !scene.had_fault(20_000, |_| true)
            && scene
                .seen
                .members
                .iter()
                .all(|id| !scene.world.nodes[id].is_lost)
    };
    // The page of an outage also takes the services for which its region fails later.
    let is_of_region = notice.is_summary() && notice.topic == "region-down";
    let mut services = scene
        .seen
        .services
        .iter()
        .filter(|(app, _)| is_of_region || notice.app.is_none_or(|own| own == **app))
        .peekable();
    if notice.app.is_none() && services.peek().is_none() || notice.topic == "version" {
        return false;
    }
    services.all(|(app, service)| {
        let poll = service.poll();
        let verdict = &service.verdict;
        let named =
            region_in(notice).map_or(service.file().servers, |region| service.file().of(region));
        let is_at_rest = !matches!(
            verdict.phase(),
            Phase::Adopting | Phase::Authorised | Phase::Written
        );
        match notice.topic.as_str() {
            // `names` judges their ends.
            _ if notice.is_about_names() => false,
            // A server can stop in a region that is up.
            "region-down" if notice.text.contains("stopped too soon") || notice.is_summary() => {
                poll.up.contains(named)
                    && !scene.world.deployments[app].health().troubled.meets(named)
            }
            "region-down" => poll.up.contains(named),
            "blocked" => {
                let file = service.file();
                let window = tolerance_window(file);
                let served = scene.world.records.served(*app);
                let mut healths = scene.world.deployments[app].during(scene.last(window));
                poll.up.contains(file.servers)
                    && verdict.blocked_by.is_none()
                    && !healths.any(|health| health.troubled.meets(served))
            }
            "overload" => !poll.is_overloaded,
            "drain" if notice.text.contains("server list") => {
                poll.drained_servers.is_empty()
                    && scene.seen.calls.iter().all(|call| {
                        !matches!(call.command, Command::DrainServer(..))
                            || service.files.len() == 1 && service.born_at < call.sent_at
                    })
                    && scene.seen.services.len() == scene.world.deployments.len()
            }
            "switch" => is_at_rest,
            "high-ttl" => verdict
                .findings
                .iter()
                .all(|found| found.kind != "high-ttl"),
            "stuck" | "drift" => is_at_rest && verdict.stalled.is_none() && verdict.drift.is_none(),
            "no-writes" => verdict.no_writes.is_none(),
            "fenced" => verdict.findings.iter().all(|found| found.kind != "fenced"),
            "watchdog" => {
                verdict.watchdog_warnings.is_empty() && poll.up.contains(service.file().servers)
            }
            // Such a world's replicas are always behind.
            "replica-lag" if scene.world.replication_delay() > 10_000 => false,
            "frozen" => !poll.is_frozen,
            "drain" => !named.is_empty() && !poll.drained.meets(named),
            "rollout" => poll.rollout.is_none(),
            "not-protected" | "at-risk" => is_calm() && poll.readiness == Readiness::Protected,
            "node" => {
                is_calm()
                    && !scene.world.cluster.has("call_limit")
                    && poll.readiness == Readiness::Protected
            }
            _ => {
                !scene.had_fault(105 * service.file().interval, |_| true)
                    && !service.file().has("load")
            }
        }
    })
}

pub fn look_at_service(case: &Case<'_>, court: &mut Court) {
    for notice in case
        .notices
        .iter()
        .filter(|notice| notice.app == Some(case.app))
    {
        if notice.text.contains("stopped too soon") || notice.text.contains("stopped-early") {
            judge_early_stop(case, notice, court);
        } else if notice.is_over {
            judge_end(case, notice, court);
        } else if notice.topic == "region-down"
            && notice.text.contains("503")
            && region_in(notice).is_some_and(|region| case.is_dead(region))
        {
            court.require("notices/cause", notice.text.contains("database"), || {
                format!("the servers name their database: {}", notice.text)
            });
        }
    }
}

/// Its notice follows the caches, and not the region's health.
fn judge_early_stop(case: &Case<'_>, notice: &Notice, court: &mut Court) {
    let mut commands = case.seen.commands_since(0);
    let has_drain = commands.any(|command| command.word().starts_with("drain"));
    court.require("notices/true", has_drain, || {
        format!("nobody has drained: {}", notice.text)
    });
}

/// A condition may end and begin again while the end of its notice is on the way. So it must have held without a break.
fn judge_end(case: &Case<'_>, end: &Notice, court: &mut Court) {
    let Some(beginning) = case.world.inbox.beginning_of(end) else {
        return;
    };
    let since = beginning.at.saturating_sub(3_000);
    // A region can be down for want of some servers, before the sites know that the others are dead too.
    let known_since = since.min(case.ago(case.file.detection() + case.slowness() + 1_000));
    let was_dead = |region: Region| {
        case.deployment
            .were_dead(case.file.of(region), known_since..case.now)
    };
    let was_frozen = case.was_always(since, |poll| poll.is_frozen)
        && !case
            .calls_since(0)
            .any(|call| ["freeze-for", "hold", "deploy"].contains(&call.command.word()));
    let has_stayed = case.service.switches_since(since).next().is_none()
        && case.service.verdict.step_progress.is_none();
    let has_held = match end.topic.as_str() {
        "region-down" => region_in(beginning).is_some_and(was_dead),
        "frozen" => was_frozen,
        "blocked" => {
            has_stayed
                && case.poll.primary.is_some_and(was_dead)
                && (was_frozen || case.file.servers.regions().all(was_dead))
        }
        _ => return,
    };
    let is_clear = unless(
        case.was_commanded(since) || case.had_edit(since) || case.service.born_at > since,
        "people interfere",
    );
    let was_prompt = unless(
        case.world
            .faults
            .times(Fault::disturbs_consensus)
            .any(|time| time.start < beginning.at && since < time.end.saturating_add(10_000)),
        "its beginning may have come late",
    );
    court.judge(
        "17/notice-stays",
        is_clear.and(was_prompt).map(|()| !has_held),
        || format!("nothing has changed: {}", end.text),
    );
}
