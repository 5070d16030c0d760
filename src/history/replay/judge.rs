//! Which switches were false, and which outages were missed.

use std::time::Duration;

use super::ground_truth::{GroundTruth, RegionHealth};
use super::recorded_history::AuthorisedSwitch;
use crate::core::{LogTime, RegionName, ServiceName, Stamp, human_duration};

/// An outage of a region, as the operator knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// The service; every one when `None`.
    pub service: Option<ServiceName>,
    pub region: RegionName,
    /// Wall time in ms since 1970.
    pub from: u64,
    /// Wall time in ms since 1970; it goes on when `None`.
    pub to: Option<u64>,
}

/// An outage that policies are judged by.
#[derive(Debug, Clone)]
pub(super) struct RealOutage {
    pub service: ServiceName,
    pub region: RegionName,
    pub start: Stamp,
    pub end: Option<Stamp>,
    /// The operator named it: only the wall time of its stamps is known.
    pub given: bool,
}

impl RealOutage {
    fn time(&self, stamp: Stamp) -> u64 {
        if self.given { stamp.wall } else { stamp.at.0 }
    }

    fn overlaps(&self, from: Stamp, to: Stamp) -> bool {
        self.time(self.start) <= self.time(to)
            && self.end.is_none_or(|end| self.time(from) <= self.time(end))
    }

    fn covers(&self, stamp: Stamp) -> bool {
        self.overlaps(stamp, stamp)
    }

    /// How long it lasted up to `last`.
    fn duration(&self, last: Stamp) -> Duration {
        Duration::from_millis(
            self.time(self.end.unwrap_or(last))
                .saturating_sub(self.time(self.start)),
        )
    }
}

/// The outages: those given, else each stretch from most sites failing to most sites passing again.
pub(super) fn outages(
    truth: &GroundTruth,
    last: Stamp,
    given: Option<&[Outage]>,
) -> Vec<RealOutage> {
    let mut outages = vec![];
    for ((service, region), changes) in &truth.changes {
        let outage = |start, end, given| RealOutage {
            service: service.clone(),
            region: region.clone(),
            start,
            end,
            given,
        };
        if let Some(given) = given {
            let stamp = |wall| Stamp {
                at: LogTime(0),
                wall,
                term: 0,
                index: 0,
            };
            let here = given.iter().filter(|of| {
                of.region == *region && of.service.as_ref().is_none_or(|named| named == service)
            });
            outages.extend(here.map(|of| outage(stamp(of.from), of.to.map(stamp), true)));
            continue;
        }
        let mut start: Option<Stamp> = None;
        for (stamp, health) in changes {
            match (health, start) {
                (RegionHealth::Failing, None) => start = Some(*stamp),
                (RegionHealth::Passing, Some(since)) => {
                    outages.push(outage(since, Some(*stamp), false));
                    start = None;
                }
                _ => {}
            }
        }
        outages.extend(
            start
                .filter(|start| start.at < last.at)
                .map(|start| outage(start, None, false)),
        );
    }
    outages
}

/// Why an operator would call a failover false; `None` if it was right.
pub(super) fn why_false(
    switch: &AuthorisedSwitch,
    outages: &[RealOutage],
    within: Duration,
) -> Option<String> {
    let from = switch.from.as_ref()?;
    let mut here = outages
        .iter()
        .filter(|outage| outage.service == switch.service && outage.region == *from);
    let Some(outage) = here.find(|outage| outage.covers(switch.authorised)) else {
        let given = outages.iter().any(|outage| outage.given);
        let why = if given {
            "no given outage covers it"
        } else {
            "most sites did not see the region fail"
        };
        return Some(why.to_owned());
    };
    let end = outage.end.filter(|_| !outage.given)?;
    let after = end.at.since(switch.authorised.at);
    (after <= within).then(|| {
        format!(
            "most sites saw the region pass again {} later",
            human_duration(after)
        )
    })
}

/// The outages through which a service stayed in the failed region; `course` is where it was, since when. An outage that was
/// over within `within` does not count: a switch would have been false.
pub(super) fn missed<'o>(
    outages: &'o [RealOutage],
    service: &ServiceName,
    course: &[(Stamp, Option<RegionName>)],
    within: Duration,
    last: Stamp,
) -> Vec<&'o RealOutage> {
    let stayed = |outage: &&RealOutage| {
        let ends = course.iter().skip(1).map(|(since, _)| *since).chain([last]);
        course.iter().zip(ends).any(|((since, region), until)| {
            let left_in_time = until.index < last.index && outage.covers(until);
            region.as_ref() == Some(&outage.region)
                && outage.overlaps(*since, until)
                && !left_in_time
        })
    };
    let counts = |outage: &&RealOutage| outage.given || outage.duration(last) > within;
    outages
        .iter()
        .filter(|outage| outage.service == *service)
        .filter(counts)
        .filter(stayed)
        .collect()
}
