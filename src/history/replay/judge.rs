//! Which switches were false, which outages were missed, and for how long traffic went to a failed region.
//!
//! An outage is real by its own length. How soon a policy reacts to it changes nothing, so all policies face the same outages.

use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use super::Options;
use super::ground_truth::{GroundTruth, RegionHealth};
use super::recorded_history::{AuthorisedSwitch, Course};
use quorate_rules::{
    LogTime, Placement, RegionName, Service, ServiceName, Stamp, human_duration, millis,
};

/// A failure of at most this length, such as a restart, is over before most resolvers would learn of a switch.
const BRIEF_FAILURE: Duration = Duration::from_secs(10);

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
    /// The one address that failed, while others of the region worked.
    pub address: Option<IpAddr>,
    pub period: Period,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    pub start: Stamp,
    /// `None` if it goes on where the recording ends.
    pub end: Option<Stamp>,
}

impl Period {
    /// The probes of a region run at different moments, so each end may differ a little.
    fn is_part_of(self, whole: Self, last: Stamp) -> bool {
        let end = |period: Self| period.end.unwrap_or(last).at;
        whole.start.at.since(self.start.at) <= BRIEF_FAILURE
            && end(self).since(end(whole)) <= BRIEF_FAILURE
    }
}

impl RealOutage {
    /// Whether the placement sends traffic to what failed.
    fn hits(&self, placement: &Placement) -> bool {
        let dropped = placement.dropped.get(&self.region);
        let is_dropped = |address| dropped.is_some_and(|dropped| dropped.contains(&address));
        placement.has(&self.region) && !self.address.is_some_and(is_dropped)
    }
}

pub(super) struct Judge {
    /// In the order of their services.
    pub outages: Vec<RealOutage>,
    /// The operator named them: each one counts, and only their wall times are known.
    pub are_given: bool,
    /// A failure of at most this length is no reason to switch.
    pub brief: Duration,
    false_within: Option<Duration>,
    last: Stamp,
}

impl Judge {
    pub(super) fn new(truth: &GroundTruth, last: Stamp, options: &Options) -> Self {
        let brief = BRIEF_FAILURE.min(options.false_within.unwrap_or(BRIEF_FAILURE));
        let mut outages = vec![];
        // A region comes before its addresses.
        let mut of_region = vec![];
        for (((service, region), address), changes) in &truth.changes {
            let mut periods = match &options.outages {
                None => seen_periods(changes, brief, last),
                Some(given) if address.is_none() => given_periods(given, service, region),
                Some(_) => vec![],
            };
            if address.is_none() {
                of_region.clone_from(&periods);
            } else {
                periods.retain(|period| {
                    !of_region
                        .iter()
                        .any(|whole| period.is_part_of(*whole, last))
                });
            }
            outages.extend(periods.into_iter().map(|period| RealOutage {
                service: service.clone(),
                region: region.clone(),
                address: *address,
                period,
            }));
        }
        Self {
            outages,
            are_given: options.outages.is_some(),
            brief,
            false_within: options.false_within,
            last,
        }
    }

    /// Why an operator would call it false that a switch left `region` as down; `None` if it was right.
    pub(super) fn why_false(
        &self,
        switch: &AuthorisedSwitch,
        region: &RegionName,
    ) -> Option<String> {
        let at = self.time(switch.authorised);
        let covers = |period: &Period| {
            let span = self.span(*period);
            span.start <= at && at <= span.end
        };
        let covering = self
            .outages_of(&switch.service)
            .filter(|outage| outage.region == *region)
            .map(|outage| outage.period)
            .filter(covers);
        let Some(period) = covering.max_by_key(|period| self.length(*period)) else {
            let why = if self.are_given {
                "no given outage covers it"
            } else {
                "most sites did not see the region fail"
            };
            return Some(why.to_owned());
        };
        if self.are_given {
            return None;
        }

        let after = period.end?.at.since(switch.authorised.at);
        if self.false_within.is_some_and(|within| after <= within) {
            let after = human_duration(after);
            return Some(format!(
                "most sites saw the region pass again {after} later"
            ));
        }
        if self.counts(&self.span(period)) {
            return None;
        }
        let length = human_duration(self.length(period));
        Some(format!("most sites saw the region fail for only {length}"))
    }

    /// The outages that still had traffic when they ended.
    pub(super) fn missed(&self, service: &ServiceName, course: &Course) -> Vec<&RealOutage> {
        let is_missed = |outage: &&RealOutage| {
            let span = self.span(outage.period);
            let exposure = self.exposure(outage, course);
            self.counts(&span) && exposure.last().is_some_and(|last| last.end == span.end)
        };
        self.outages_of(service).filter(is_missed).collect()
    }

    /// For how long the decisions sent some of the service's traffic to what had failed.
    pub(super) fn time_on_failed(&self, service: &ServiceName, course: &Course) -> Duration {
        let mut spans: Vec<_> = self
            .outages_of(service)
            .flat_map(|outage| self.exposure(outage, course))
            .collect();
        spans.sort_by_key(|span| span.start);

        // Several active regions may fail at once. That time counts once.
        let mut total = 0;
        let mut counted_until = 0;
        for span in spans {
            total += span.end.saturating_sub(span.start.max(counted_until));
            counted_until = counted_until.max(span.end);
        }
        Duration::from_millis(total)
    }

    /// When every region of a service had failed, so that no policy could help.
    pub(super) fn total_outages(&self, service: &Service) -> Vec<Period> {
        let by_region = service.regions.iter().map(|region| {
            self.outages_of(&service.name)
                .filter(|outage| outage.region == region.name && outage.address.is_none())
                .map(|outage| outage.period)
                .collect::<Vec<_>>()
        });
        by_region
            .reduce(|common, next| self.overlaps(&common, &next))
            .unwrap_or_default()
    }

    fn overlaps(&self, these: &[Period], others: &[Period]) -> Vec<Period> {
        let mut overlaps = vec![];
        for one in these {
            for other in others {
                let ends = one.end.into_iter().chain(other.end);
                let overlap = Period {
                    start: std::cmp::max_by_key(one.start, other.start, |it| self.time(*it)),
                    end: ends.min_by_key(|end| self.time(*end)),
                };
                if self.counts(&self.span(overlap)) {
                    overlaps.push(overlap);
                }
            }
        }
        overlaps
    }

    /// The parts of an outage in which it had traffic, in order.
    fn exposure(&self, outage: &RealOutage, course: &Course) -> Vec<Range<u64>> {
        let span = self.span(outage.period);
        let ends = course.iter().skip(1).map(|(since, _)| *since);
        let mut parts = vec![];
        for ((since, placement), until) in course.iter().zip(ends.chain([self.last])) {
            let part = self.time(*since).max(span.start)..self.time(until).min(span.end);
            if !part.is_empty() && placement.as_ref().is_some_and(|it| outage.hits(it)) {
                parts.push(part);
            }
        }
        parts
    }

    fn outages_of(&self, service: &ServiceName) -> std::slice::Iter<'_, RealOutage> {
        let first = self.outages.partition_point(|it| it.service < *service);
        let end = self.outages.partition_point(|it| it.service <= *service);
        self.outages[first..end].iter()
    }

    fn counts(&self, span: &Range<u64>) -> bool {
        !span.is_empty() && (self.are_given || span.end - span.start > millis(self.brief))
    }

    fn length(&self, period: Period) -> Duration {
        let span = self.span(period);
        Duration::from_millis(span.end.saturating_sub(span.start))
    }

    /// In ms, up to the end of the recording.
    fn span(&self, period: Period) -> Range<u64> {
        let end = self.time(period.end.unwrap_or(self.last));
        self.time(period.start)..end.min(self.time(self.last))
    }

    fn time(&self, stamp: Stamp) -> u64 {
        if self.are_given {
            stamp.wall
        } else {
            stamp.at.0
        }
    }
}

fn given_periods(given: &[Outage], service: &ServiceName, region: &RegionName) -> Vec<Period> {
    let stamp = |wall| Stamp {
        at: LogTime(0),
        wall,
        term: 0,
        index: 0,
    };
    given
        .iter()
        .filter(|outage| outage.region == *region)
        .filter(|outage| outage.service.as_ref().is_none_or(|named| named == service))
        .map(|outage| Period {
            start: stamp(outage.from),
            end: outage.to.map(stamp),
        })
        .collect()
}

/// Each stretch from most sites failing to most sites passing again.
fn seen_periods(changes: &[(Stamp, RegionHealth)], brief: Duration, last: Stamp) -> Vec<Period> {
    let mut periods: Vec<Period> = vec![];
    for (stamp, health) in changes {
        // A server that crashes again right after each start has one outage, not many brief ones.
        let goes_on = |period: &Period| {
            let pause_limit = |end: Stamp| end.at.since(period.start.at).min(brief);
            period
                .end
                .is_none_or(|end| stamp.at.since(end.at) < pause_limit(end))
        };
        match (health, periods.last_mut()) {
            (RegionHealth::Failing, Some(period)) if goes_on(period) => period.end = None,
            (RegionHealth::Failing, _) if stamp.at < last.at => periods.push(Period {
                start: *stamp,
                end: None,
            }),
            (RegionHealth::Passing | RegionHealth::Removed, Some(period))
                if period.end.is_none() =>
            {
                period.end = Some(*stamp)
            }
            _ => {}
        }
    }
    periods
}
