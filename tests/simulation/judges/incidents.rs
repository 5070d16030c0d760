//! An incident's figures against the truth: users suffer from a server's death until the last cached answer with it expires.
//!
//! At some times Quorate cannot know whether a region is dead, or what DNS answers. It may count those or not, so the truth is a range.

use std::ops::Range;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use crate::simulation::clients::seen::News;
use crate::simulation::clock::time_of;
use crate::simulation::script::{Fault, Region, Seat, Servers, ServiceFile};
use crate::simulation::world::records::Version;
use crate::simulation::world::servers::Health;

const STEP: u64 = 100;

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
            for impact in impacts {
                judge_beginning(case, region, time_of(impact.first_failure_at), court);
            }
        }
    }
}

/// An outage too short for a verdict counts nothing, and each other one lasts until the verdict "up".
fn error_of_one(case: &Case<'_>) -> u64 {
    case.file.detection().max(case.file.recovery()) + 4_000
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
    let figures = |least| {
        format!(
            "{region} has affected users for {least} to {} ms, and its incidents say {stated}",
            truth.most
        )
    };

    let fits = truth.least_of_region <= stated + error && stated <= truth.most + error;
    court.judge("incidents/affected", verdict(fits), || {
        figures(truth.least_of_region)
    });
    if fits && truth.least > truth.least_of_region {
        let is_counted = verdict(truth.least <= stated + error);
        court.judge("incidents/single-servers", is_counted, || {
            figures(truth.least)
        });
    }
}

fn judge_beginning(case: &Case<'_>, region: Region, began: u64, court: &mut Court) {
    let error = error_of_one(case);
    let around = began.saturating_sub(error)..began + error;
    let is_real = is_comparable(case).and_then(|()| {
        let mut healths = case.deployment.during(around);
        if healths.any(|health| health.dead.meets(case.file.of(region))) {
            return Ok(true);
        }
        let doubts = doubts_of_health(case, region);
        doubts
            .at(began)
            .or(doubts.at(began + error))
            .map_or(Ok(false), Err)
    });
    court.judge("incidents/real", is_real, || {
        format!("{region} was alive when its incident began")
    });
}

/// Which servers were dead, and when.
pub fn outages(case: &Case<'_>, region: Region) -> Vec<(Servers, Range<u64>)> {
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
    let of_health = doubts_of_health(case, region);
    let of_dns = doubts_of_dns(case);

    let mut truth = Truth::default();
    for moment in (0..case.now / STEP).map(|step| step * STEP) {
        let at_moment = |spells: &[(Servers, Range<u64>)]| -> Servers {
            let present = spells.iter().filter(|(_, time)| time.contains(&moment));
            present.map(|(servers, _)| *servers).collect()
        };
        let dead = at_moment(&outages);
        let cached = at_moment(&answers);
        let may_be_dead = !dead.is_empty() || of_health.at(moment).is_some();
        let may_have_users = cached.meets(own) || of_dns.at(moment).is_some();
        if !may_be_dead || !may_have_users {
            continue;
        }

        truth.most += STEP;
        match of_health.at(moment).or(of_dns.at(moment)) {
            Some(doubt) => truth.doubt = Some(doubt),
            None if dead == own => {
                truth.least += STEP;
                truth.least_of_region += STEP;
            }
            None if cached.meets(dead) => truth.least += STEP,
            None => {}
        }
    }
    truth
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

/// When the verdict on a region may differ from its life.
fn doubts_of_health(case: &Case<'_>, region: Region) -> Doubts {
    let own = case.file.of(region);
    let error = error_of_one(case);
    let mut doubts = Doubts::default();
    for (_, time) in spells(case, |health| (health.troubled - health.dead) & own) {
        let why = "the region was neither dead nor sound";
        doubts.0.push((time.start..time.end + error, why));
    }

    // A verdict "down" stays until a quorum sees the region again.
    let blinds = |fault: &Fault| {
        matches!(
            fault,
            Fault::Blind(_) | Fault::NoControls(_) | Fault::Blackout
        ) || case.world.nodes.len() == 1 && *fault == Fault::PowerOff(Seat(0))
    };
    let troubles = spells(case, |health| health.troubled & own);
    for blind in case.world.faults.times(blinds) {
        let sees_again = blind.end.saturating_add(5_000 + error);
        for (_, trouble) in &troubles {
            if blind.start < trouble.end + 15_000 && trouble.start < sees_again {
                let time = trouble.start..trouble.end.max(sees_again);
                doubts.0.push((time, "too few sites can see"));
            }
        }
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

/// When Quorate may not know what resolvers have.
fn doubts_of_dns(case: &Case<'_>) -> Doubts {
    let mut doubts = Doubts::default();
    let hides_dns = |fault: &Fault| {
        let provider = fault.broken_api().or(fault.late_nameservers());
        provider.is_some_and(|provider| case.file.providers.contains(&provider))
            || fault.locked_out(case.app).is_some()
    };
    let files = case.service.files.iter();
    let ttl = files.map(|(_, file)| file.ttl).max().unwrap_or(0);
    let pauses = case.file.providers.iter().map(|own| case.retry_pause(*own));
    let pause = pauses.max().unwrap_or(0);
    for time in case.world.faults.times(hides_dns) {
        let time = time.start..time.end.saturating_add(pause + ttl);
        doubts
            .0
            .push((time, "Quorate cannot know what DNS answers"));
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
            .extend(first.map(|at| (at..case.now, "others have changed the records")));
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
