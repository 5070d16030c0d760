//! An incident's figures against the truth: users suffer from a server's death until the last cached answer with it expires.

use std::ops::Range;

use super::case::Case;
use super::court::{Court, Excuse, unless};
use crate::simulation::clients::seen::News;
use crate::simulation::clock::time_of;
use crate::simulation::script::{Fault, Region, Seat, Servers, ServiceFile};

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
            let outages = outages(case, region);
            if outages.is_empty() && impacts.is_empty() {
                continue;
            }

            let stated: u64 = impacts.iter().map(|impact| impact.affected_ms).sum();
            let real: u64 = outages
                .iter()
                .map(|(dead, time)| exposure(case, *dead, time))
                .sum();
            // An outage too short for a verdict counts nothing, and each other one lasts until the verdict "up".
            let error =
                (case.file.detection().max(case.file.recovery()) + 4_000) * outages.len() as u64;
            let is_whole = outages
                .iter()
                .all(|(dead, _)| *dead == case.file.of(region));
            let check = if is_whole {
                "incidents/affected"
            } else {
                "incidents/single-servers"
            };
            let is_clear = is_clear(case, region, &outages);
            court.judge(
                check,
                is_clear.map(|()| stated.abs_diff(real) <= error),
                || {
                    format!(
                        "{region} has affected users for {real} ms, and its incidents say {stated}"
                    )
                },
            );

            for began in impacts
                .iter()
                .map(|impact| time_of(impact.first_failure_at))
            {
                let is_real = outages.iter().any(|(_, time)| {
                    (time.start.saturating_sub(error)..time.end + error).contains(&began)
                });
                court.judge("incidents/real", is_clear.map(|()| is_real), || {
                    format!("{region} was alive when its incident began")
                });
            }
        }
    }
}

/// Which servers were dead, and when.
pub fn outages(case: &Case<'_>, region: Region) -> Vec<(Servers, Range<u64>)> {
    let mut changes: Vec<_> = case
        .deployment
        .history
        .iter()
        .map(|(at, health)| (*at, health.dead & case.file.of(region)))
        .collect();
    changes.dedup_by_key(|(_, dead)| *dead);
    changes.push((case.now, Servers::NONE));
    changes
        .windows(2)
        .filter(|pair| !pair[0].1.is_empty())
        .map(|pair| (pair[0].1, pair[0].0..pair[1].0))
        .collect()
}

/// For how much of this time a resolver could have an answer with one of these servers.
fn exposure(case: &Case<'_>, dead: Servers, time: &Range<u64>) -> u64 {
    let mut cached = vec![];
    for (_, record) in case.records() {
        for (place, version) in record
            .versions
            .iter()
            .enumerate()
            .filter(|(_, version)| version.traffic.servers.meets(dead))
        {
            let replaced = record
                .versions
                .get(place + 1)
                .and_then(|next| next.published[1])
                .unwrap_or(case.now);
            cached.extend(
                version.published[0].map(|at| at..replaced + u64::from(version.rrset.ttl) * 1_000),
            );
        }
    }
    time.clone()
        .step_by(100)
        .filter(|moment| cached.iter().any(|span| span.contains(moment)))
        .count() as u64
        * 100
}

fn is_clear(
    case: &Case<'_>,
    region: Region,
    outages: &[(Servers, Range<u64>)],
) -> Result<(), Excuse> {
    let own = case.file.of(region);
    let had = |is_meant: &dyn Fn(&Fault) -> bool| case.world.faults.any_since(0, is_meant);
    unless(
        !case.file.asks_nameservers() || case.file.is_observed(),
        "Quorate does not see the nameservers",
    )?;
    unless(
        case.is_reborn() || case.poll.primary.is_none() || case.was_edited(0),
        "people have changed the records",
    )?;
    let is_same = |file: &ServiceFile| {
        file.region_text(region) == case.file.region_text(region) && file.fall == case.file.fall
    };
    unless(
        !case.service.files.iter().all(|(_, file)| is_same(file)),
        "the probes have changed",
    )?;
    unless(
        case.deployment
            .during(0..case.now)
            .any(|health| (health.troubled - health.dead).meets(own)),
        "the region was neither dead nor sound",
    )?;
    unless(
        had(&|fault| matches!(fault, Fault::WrongClock(..))),
        "a clock is wrong",
    )?;
    let hides_dns = |fault: &Fault| {
        fault
            .broken_api()
            .or(fault.late_nameservers())
            .is_some_and(|provider| case.file.providers.contains(&provider))
    };
    let is_late = case.records().any(|(_, record)| {
        !record
            .versions
            .is_sorted_by_key(|version| version.fence.as_ref().map(|fence| fence.epoch))
    });
    unless(
        had(&|fault| hides_dns(fault) || fault.locked_out(case.app).is_some()) || is_late,
        "Quorate cannot know what DNS answers",
    )?;
    let blinds = |fault: &Fault| {
        matches!(
            fault,
            Fault::Blind(_) | Fault::NoControls(_) | Fault::Blackout
        ) || case.world.nodes.len() == 1 && *fault == Fault::PowerOff(Seat(0))
    };
    let is_blind = case.world.faults.times(blinds).any(|blind| {
        outages.iter().any(|(_, time)| {
            blind.start < time.end + 15_000 && time.start < blind.end.saturating_add(5_000)
        })
    });
    unless(is_blind, "too few sites can see")
}
