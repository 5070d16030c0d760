//! An incident's figures against the truth: users suffer from a server's death until the last cached answer with it expires.
//!
//! At some times Quorate cannot know whether a region is dead, or what DNS answers. It may count those or not, so the truth is a range.
//! Beyond that, each outage may be wrong by one interval and timeout.

use std::ops::Range;

use quorate::proto::v1 as pb;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use super::deploys;
use super::quorum::unnoticed_blindness;
use super::scene::RECONNECTION;
use crate::simulation::clients::seen::News;
use crate::simulation::clock::time_of;
use crate::simulation::script::{Command, Fault, Region, Seat, Servers, ServiceFile};
use crate::simulation::world::records::Version;
use crate::simulation::world::servers::Health;

const STEP: u64 = 100;
/// The longest time between two reports of a node during an outage.
const BETWEEN_REPORTS: u64 = 1_000;
/// A leader has logged what is due within this time.
const STEADY_LEAD: u64 = 5_000;
/// From one answer of a working cluster to the next, on the slowest network.
const LONGEST_POLL: u64 = 2_000;
/// A node that starts, or gets its network back, is blind until its controls have passed. It notices their failure as slowly.
const CONTROLS_DELAY: u64 = 5_000;
/// For how long a node that was cut off from a working cluster can correct the figures.
const CORRECTION_TIME: u64 = 120_000;

/// Times at which the manual lets Quorate be wrong, and why.
#[derive(Default)]
struct Doubts(Vec<(Range<u64>, Excuse)>);

impl Doubts {
    fn at(&self, moment: u64) -> Option<Excuse> {
        let doubt = self.0.iter().find(|(time, _)| time.contains(&moment));
        doubt.map(|(_, excuse)| *excuse)
    }
}

/// For how long a region has affected users.
#[derive(Default)]
struct Truth {
    /// While all its servers were dead.
    least_of_region: u64,
    least: u64,
    most: u64,
    /// The last reason why the bounds differ.
    doubt: Option<Excuse>,
}

/// Incidents add up relapses, so each region is judged as a whole.
pub fn look(case: &Case<'_>, court: &mut Court) {
    for news in &case.seen.news {
        let News::Incidents(incidents) = news else {
            continue;
        };
        for region in case.file.servers.regions() {
            let of_region = incidents.iter().filter(|answer| {
                answer
                    .incident
                    .as_ref()
                    .is_some_and(|incident| incident.region == region.name())
            });
            let impacts: Vec<_> = of_region
                .flat_map(|answer| &answer.services)
                .filter(|impact| impact.service == case.app.name())
                .collect();
            if !impacts.is_empty() || !outages(case, region).is_empty() {
                let stated = impacts.iter().map(|impact| impact.affected_ms).sum();
                judge_sum(case, region, stated, court);
            }
            judge_times(case, region, &impacts, court);
        }
    }
}

fn error_of_one(case: &Case<'_>) -> u64 {
    // With other members a node moves its probes within the interval, after a pause of half of one.
    let has_moved = case.seen.commands_since(0).any(Command::changes_members);
    case.file.interval
        + case.file.timeout
        + u64::from(has_moved) * case.file.interval * 3 / 2
        + u64::from(has_unseen_edit(case)) * case.file.recovery()
}

/// Whether probes may have been edited, and changed back between two reads. A probe that is replaced cannot date a recovery.
fn has_unseen_edit(case: &Case<'_>) -> bool {
    let probes = |file: &ServiceFile| -> Vec<String> {
        let regions = file.servers.regions();
        regions.map(|region| file.region_text(region)).collect()
    };
    case.calls_since(0).any(|call| {
        let (Command::Apply(_, change) | Command::ApplyUnconfirmed(_, change)) = &call.command
        else {
            return false;
        };
        let edited = probes(&case.deployment.file.with(change));
        let mut seen = case.service.files.iter();
        call.accepted().is_some() && seen.all(|(_, file)| probes(file) != edited)
    })
}

/// The longest time until a node has an opinion on a change.
fn time_to_notice(case: &Case<'_>) -> u64 {
    case.file.detection().max(case.file.recovery())
}

fn is_comparable(case: &Case<'_>) -> Result<(), Excuse> {
    unless(case.is_reborn(), "the service had an earlier life")?;
    case.has_right_clocks()
}

fn judge_sum(case: &Case<'_>, region: Region, stated: u64, court: &mut Court) {
    let truth = truth(case, region);
    let error = error_of_one(case) * outages(case, region).len().max(1) as u64;
    let verdict = |holds: bool| {
        is_comparable(case)?;
        unless(case.file.providers.is_empty(), "the service has no records")?;
        match truth.doubt {
            // Such wide bounds prove too little to count.
            Some(doubt) if holds && truth.most > 2 * truth.least + error => Err(doubt),
            _ => Ok(holds),
        }
    };
    // No probe is tied to a pool's member.
    let is_pool = case.file.settings.get("type") == Some("POOL");
    let least = if is_pool {
        truth.least_of_region
    } else {
        truth.least
    };
    // An outage that goes on is counted up to the last entry of the log.
    let mut spells = outages(case, region).into_iter();
    let goes_on = spells.any(|(_, time)| time.end >= case.now);
    let uncounted = u64::from(goes_on) * (BETWEEN_REPORTS + slowness_at(case, case.now));
    let fits = least <= stated + error + uncounted && stated <= truth.most + error;
    court.judge("incidents/affected", verdict(fits), || {
        format!(
            "{region} has affected users for {least} to {} ms, and its incidents say {stated}",
            truth.most
        )
    });
}

fn judge_times(
    case: &Case<'_>,
    region: Region,
    impacts: &[&pb::IncidentImpact],
    court: &mut Court,
) {
    let own = case.file.of(region);
    let error = error_of_one(case);
    let doubts = doubts_of_health(case, region);
    let verdict = |holds: bool, at: u64| {
        is_comparable(case)?;
        doubts
            .at(at)
            .or(doubts.at(at + error))
            .filter(|_| !holds)
            .map_or(Ok(holds), Err)
    };

    let ends = impacts
        .iter()
        .flat_map(|impact| [impact.first_failure_at, impact.ended_at]);
    for at in ends.filter(Option::is_some).map(time_of) {
        let mut healths = case.deployment.during(at.saturating_sub(error)..at + error);
        let was_dead = healths.any(|health| health.dead.meets(own));
        court.judge("incidents/real", verdict(was_dead, at), || {
            format!("{region} was alive at {at} ms, when its incident began or ended")
        });
    }

    // This holds for a region without users too.
    for (dead, time) in outages(case, region) {
        if dead != own || time.end <= time.start + 2 * error {
            continue;
        }
        for at in [time.start + error, time.end - error] {
            let is_covered = impacts.iter().any(|impact| {
                time_of(impact.first_failure_at) <= at
                    && (impact.ended_at.is_none() || at <= time_of(impact.ended_at))
            });
            court.judge("incidents/complete", verdict(is_covered, at), || {
                let starts = impacts.iter().map(|it| time_of(it.first_failure_at));
                let starts: Vec<_> = starts.collect();
                format!("{region} was dead at {at} ms, outside the incidents since {starts:?}")
            });
        }
    }
}

/// Which servers were dead, and when.
fn outages(case: &Case<'_>, region: Region) -> Vec<(Servers, Range<u64>)> {
    spells(case, |health| health.dead & case.file.of(region))
}

fn spells(case: &Case<'_>, servers: impl Fn(&Health) -> Servers) -> Vec<(Servers, Range<u64>)> {
    let history = case.deployment.history.iter();
    let mut changes: Vec<_> = history.map(|(at, health)| (*at, servers(health))).collect();
    changes.dedup_by_key(|(_, servers)| *servers);
    changes.push((case.now, Servers::NONE));
    changes
        .windows(2)
        .filter(|pair| !pair[0].1.is_empty())
        .map(|pair| (pair[0].1, pair[0].0..pair[1].0))
        .collect()
}

fn truth(case: &Case<'_>, region: Region) -> Truth {
    let own = case.file.of(region);
    let outages = outages(case, region);
    let answers = cached_answers(case);
    let unconfirmed = unconfirmed_answers(case);
    let of_health = doubts_of_health(case, region);
    let of_dns = doubts_of_dns(case);
    let unread = doubts_of_providers(case);

    let mut truth = Truth::default();
    for moment in (0..case.now / STEP).map(|step| step * STEP) {
        let at_moment = |spells: &[(Servers, Range<u64>)]| -> Servers {
            let present = spells.iter().filter(|(_, time)| time.contains(&moment));
            present.map(|(servers, _)| *servers).collect()
        };
        let dead = at_moment(&outages);
        let cached = at_moment(&answers);
        let may_be_dead = of_health.at(moment).map_or(dead, |_| own);
        let may_have_users = of_dns
            .at(moment)
            .or(unread.at(moment))
            .map_or(cached | at_moment(&unconfirmed), |_| own);
        if !may_be_dead.meets(may_have_users) {
            continue;
        }

        truth.most += STEP;
        match of_health.at(moment).or(of_dns.at(moment)) {
            Some(doubt) => truth.doubt = Some(doubt),
            None if !cached.meets(dead) => truth.doubt = Some("a write is not confirmed"),
            None if was_forwarded(case, dead & cached, moment) => {
                truth.doubt = Some("visitors are forwarded")
            }
            None if dead == own => {
                truth.least += STEP;
                truth.least_of_region += STEP;
            }
            None => truth.least += STEP,
        }
    }
    truth
}

/// Whether Quorate may count the visitors of these servers as served. It checks that every 2 s, and a check can take 3 s.
fn was_forwarded(case: &Case<'_>, servers: Servers, moment: u64) -> bool {
    let history = &case.deployment.proxies.history;
    let since = moment.saturating_sub(5_000 + slowness_at(case, moment));
    let first = history
        .partition_point(|(at, _)| *at <= since)
        .saturating_sub(1);
    let recent = history[first..].iter().take_while(|(at, _)| *at <= moment);
    recent
        .map(|(_, from)| *from)
        .collect::<Servers>()
        .contains(servers)
}

/// When a resolver could have an answer with which servers.
fn cached_answers(case: &Case<'_>) -> Vec<(Servers, Range<u64>)> {
    let mut cached = vec![];
    for (_, record) in case.records() {
        for (place, version) in record.versions.iter().enumerate() {
            let replaced = record
                .versions
                .get(place + 1)
                .and_then(|next| next.published[1])
                .unwrap_or(case.now);
            let expired = replaced + u64::from(version.rrset.ttl) * 1_000;
            cached.extend(version.published[0].map(|at| (version.traffic.servers, at..expired)));
        }
    }
    cached
}

/// The same for a leader that cannot tell when its write arrives: new servers count from the decision, and old ones until it has seen
/// the nameservers' answers.
fn unconfirmed_answers(case: &Case<'_>) -> Vec<(Servers, Range<u64>)> {
    let seen_by = |at: u64| {
        let is_disturbed = |time: &Range<u64>| {
            time.start < at + 2_000 && at < time.end.saturating_add(RECONNECTION)
        };
        let may_lack_leader = case
            .world
            .faults
            .times(Fault::disturbs_consensus)
            .any(is_disturbed)
            || case
                .seen
                .commands_since(at.saturating_sub(5_000))
                .any(|command| command.changes_members() || matches!(command, Command::Lead(_)));
        if may_lack_leader {
            // A slow disk delays the entry that says so, while reads stay quick.
            let led = logged_by(case, at).unwrap_or(case.now);
            let spells = case.world.faults.spells();
            let slow = spells
                .filter(|(_, time)| is_disturbed(time) || time.contains(&led))
                .map(|(fault, _)| fault.slowness());
            led + slow.max().unwrap_or(0) / 2
        } else {
            at + 500
        }
    };

    let mut answers = vec![];
    for decision in case
        .service
        .switches
        .keys()
        .filter_map(|epoch| case.decision(*epoch))
    {
        if decision.switch.without_effect {
            continue;
        }
        for (_, record) in case.records() {
            let is_its_write = |version: &&Version| {
                version
                    .fence
                    .as_ref()
                    .is_some_and(|fence| fence.epoch.0 >= decision.switch.epoch)
            };
            let write = record.versions.iter().find(is_its_write);
            let seen = write
                .and_then(|write| write.published[1])
                .map_or(case.now, seen_by);
            let ttl = record
                .held_at(decision.at)
                .into_iter()
                .chain(write)
                .map(|version| version.rrset.ttl)
                .max();
            let expired = seen + u64::from(ttl.unwrap_or(0)) * 1_000;
            // A first decision replaces what the record had.
            let held = record.held_at(decision.at).map(|held| held.traffic.servers);
            let old = decision.before.servers | held.unwrap_or_default();
            answers.push((old | decision.after.servers, decision.at..expired));
        }
    }
    answers
}

/// When the cluster has first had a leader for [`STEADY_LEAD`] on end since then.
fn logged_by(case: &Case<'_>, then: u64) -> Option<u64> {
    let polls = &case.service.polls;
    let later = &polls[polls.partition_point(|poll| poll.asked < then)..];
    let mut since = later.first()?.asked;
    for (earlier, poll) in later.iter().zip(&later[1..]) {
        if earlier.term != poll.term || poll.answered > earlier.answered + LONGEST_POLL {
            since = poll.asked;
        } else if poll.asked >= since + STEADY_LEAD {
            return Some(poll.answered);
        }
    }
    None
}

/// Whether some node probed this server from then on for long enough, and kept its power until it could report.
fn is_witnessed(case: &Case<'_>, server: Servers, at: u64) -> bool {
    let faults = &case.world.faults;
    let noticed = at + time_to_notice(case);
    let spares = |until: u64, is_meant: &dyn Fn(&Fault) -> bool| {
        faults.times(is_meant).all(|time| {
            until < time.start
                || time
                    .end
                    .saturating_add(CONTROLS_DELAY + time_to_notice(case))
                    < at
        })
    };
    let is_witness = |seat: Seat| {
        let hinders = |fault: &Fault| {
            let mut others = (0..Seat::COUNT).map(Seat);
            fault.slows_log()
                || matches!(fault, Fault::DiskHangs(_))
                || *fault == Fault::Pause(seat)
                || matches!(*fault, Fault::ClosedPort(other) if other != seat)
                || others.any(|other| fault.drops(seat, other) || fault.drops(other, seat))
        };
        let mut linked = noticed;
        for time in faults.times(hinders) {
            if time.start < logged_by(case, linked).unwrap_or(u64::MAX) {
                linked = linked.max(time.end.saturating_add(RECONNECTION));
            }
        }
        logged_by(case, linked).is_some_and(|logged| {
            Some(logged.saturating_sub(CORRECTION_TIME)) < logged_by(case, at)
                && spares(logged, &|fault| {
                    [Fault::PowerOff(seat), Fault::Blackout].contains(fault)
                })
                && spares(noticed + CONTROLS_DELAY, &|fault| {
                    [Fault::Blind(seat), Fault::NoControls(seat)].contains(fault)
                        || matches!(*fault, Fault::ShutOut(scope, servers, own)
                            if own == seat && scope.covers(case.app) && servers.meets(server))
                })
        })
    };

    let first_voters = case.world.cluster.value("voters").unwrap_or(3);
    let may_join_later = case
        .seen
        .commands_since(at.saturating_sub(time_to_notice(case)))
        .any(Command::changes_members);
    let mut voters = case
        .seen
        .voters
        .iter()
        .filter(|id| **id <= first_voters || !may_join_later);
    // A lost machine stays a voter if its replacement has failed.
    voters.any(|id| !case.world.nodes[id].is_lost && is_witness(case.world.nodes[id].seat))
}

/// When the probes cannot tell whether the servers of a region live.
fn doubts_of_health(case: &Case<'_>, region: Region) -> Doubts {
    let own = case.file.of(region);
    let error = error_of_one(case);
    let mut doubts = Doubts::default();
    for (_, time) in spells(case, |health| (health.troubled - health.dead) & own) {
        let why = "the region was neither dead nor sound";
        doubts.0.push((time.start..time.end + error, why));
    }

    for time in deploys::times(case) {
        doubts.0.push((time, "a deploy is planned work"));
    }

    for server in own.each() {
        let history = case.deployment.history.iter();
        let mut changes: Vec<_> = history
            .map(|(at, health)| {
                (
                    *at,
                    health.dead.meets(server),
                    health.troubled.meets(server),
                )
            })
            .collect();
        changes.dedup_by_key(|(_, is_dead, is_troubled)| (*is_dead, *is_troubled));
        for (place, (at, is_dead, _)) in changes.iter().copied().enumerate().skip(1) {
            let next = changes.get(place + 1).map_or(case.now, |(next, ..)| *next);
            let needed = if is_dead {
                case.file.detection()
            } else {
                case.file.recovery()
            };
            let witnessed = (at..next.saturating_sub(needed))
                .step_by(500)
                .find(|at| is_witnessed(case, server, *at));
            if next <= at + needed {
                doubts
                    .0
                    .push((at..next + error, "it was too short for `fall` or `rise`"));
            } else if witnessed != Some(at) {
                // Without a witness the verdict dates it, and that waits for a leader and the disks.
                let seen = witnessed.unwrap_or(next);
                let led = logged_by(case, seen).map_or(case.now, |at| at - STEADY_LEAD);
                let seen = seen.max(led);
                doubts.0.push((
                    at..seen + error + slowness_at(case, seen),
                    "no node could both see and report it",
                ));
            }
        }
    }
    for blind in (0..Seat::COUNT).flat_map(|seat| unnoticed_blindness(case, Seat(seat))) {
        let until = blind
            .end
            .saturating_add(CONTROLS_DELAY + time_to_notice(case));
        let why = "a site could not notice that it was blind";
        doubts.0.push((blind.start..until, why));
    }
    if let Some(restored) = case.world.restored_at {
        let until = logged_by(case, restored).unwrap_or(case.now) + time_to_notice(case);
        doubts
            .0
            .push((0..until, "a restore loses what came after the backup"));
    }

    let probes = |file: &ServiceFile| (file.region_text(region), file.fall);
    let files = &case.service.files;
    let is_edited = |(_, file): &&(u64, ServiceFile)| probes(file) != probes(&files[0].1);
    if let Some((edited_at, _)) = files.iter().find(is_edited) {
        // The outages before it were of other servers, too.
        let from = if files[0].1.of(region) == own {
            edited_at.saturating_sub(error)
        } else {
            0
        };
        doubts.0.push((from..case.now, "the probes have changed"));
    }
    doubts
}

fn slowness_at(case: &Case<'_>, at: u64) -> u64 {
    let spells = case.world.faults.spells();
    let present = spells.filter(|(_, time)| time.contains(&at));
    present
        .map(|(fault, _)| fault.slowness())
        .max()
        .unwrap_or(0)
}

/// When Quorate cannot see what DNS answers. It may count too much then, but never too little.
fn doubts_of_providers(case: &Case<'_>) -> Doubts {
    let hides_dns = |fault: &Fault| case.hides_dns(fault);
    let versions = case.records().flat_map(|(_, record)| &record.versions);
    let answered = versions.map(|version| u64::from(version.rrset.ttl) * 1_000);
    let files = case.service.files.iter();
    let ttl = files.map(|(_, file)| file.ttl).chain(answered).max();
    let pauses = case.file.providers.iter().map(|own| case.retry_pause(*own));
    let aftermath = pauses.max().unwrap_or(0) + ttl.unwrap_or(0);
    let doubt = |time: &Range<u64>| {
        let time = time.start..time.end.saturating_add(aftermath);
        (time, "Quorate cannot know what DNS answers")
    };
    Doubts(case.world.faults.times(hides_dns).map(doubt).collect())
}

/// When Quorate may not know what resolvers have.
fn doubts_of_dns(case: &Case<'_>) -> Doubts {
    // Without answers of the nameservers, it must believe the provider.
    let hides_answers = |fault: &Fault| {
        matches!(
            fault,
            Fault::SecondarySilent(_) | Fault::LateWrites(..) | Fault::StuckWrites(_)
        )
    };
    let mut doubts =
        if case.file.asks_nameservers() && !case.world.faults.any_since(0, hides_answers) {
            Doubts::default()
        } else {
            doubts_of_providers(case)
        };
    let versions = || case.records().flat_map(|(_, record)| &record.versions);
    // Quorate counts with the highest TTL of the service, and may never see one that only nameservers raise.
    for raised in versions().filter(|version| version.has_high_ttl()) {
        if case.file.providers.len() > 1 || raised.listed_ttl < raised.rrset.ttl {
            doubts.0.push((raised.at..case.now, "the TTLs differ"));
        }
    }

    for (_, record) in case.records() {
        let epoch = |version: &Version| version.fence.as_ref().map(|fence| fence.epoch);
        let is_of_others = |pair: &&[Version]| epoch(&pair[1]) < epoch(&pair[0]);
        let late = record.versions.windows(2).find(is_of_others);
        let edits = record.edits().map(|edit| edit.at);
        let first = edits
            .chain(late.map(|pair| pair[1].at))
            .chain(record.fence_edited_at.map(|_| 0))
            .min();
        doubts
            .0
            .extend(first.map(|at| (at..case.now, "somebody else wrote a record")));
    }

    let adopted = case
        .service
        .polls
        .iter()
        .find(|poll| poll.primary.is_some());
    let adopted_at = adopted.map_or(case.now, |poll| poll.answered);
    doubts
        .0
        .push((0..adopted_at, "the records are not adopted"));
    doubts
}
