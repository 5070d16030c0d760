//! When in its interval a site probes an endpoint.
//!
//! The offset is a hash of the endpoint plus the site's rank × interval / sites. The hash is the same at every site and
//! spreads endpoints over the interval. The site's part interleaves the probes of one endpoint, so that a quorum notices an
//! outage sooner.

use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::Phase;
use quorate_rules::Endpoint;

/// The shortest interval. No validated service has a shorter one.
const MIN_INTERVAL: Duration = Duration::from_millis(10);
/// The offsets of a site are this far apart. Probes that begin together wake the thread once, and waking costs more than a probe.
const OFFSET_STEP: Duration = Duration::from_millis(100);

pub(super) fn interval(endpoint: &Endpoint) -> Duration {
    endpoint.probe.interval.max(MIN_INTERVAL)
}

/// The offset in its interval at which this site probes the endpoint.
pub(super) fn offset(endpoint: &Endpoint, phase: Phase) -> Duration {
    let identity = format!("{}/{}/{}", endpoint.service, endpoint.region, endpoint.id);
    let digest = Sha256::digest(identity.as_bytes());
    let hash = digest
        .iter()
        .take(4)
        .fold(0, |hash, byte| (hash << 8) | u64::from(*byte));
    let interval = nanos(interval(endpoint));
    // The hash has 32 bits, so the product of an interval of at most 136 years fits 128.
    let own = (u128::from(interval) * u128::from(hash)) >> 32;
    let own = own - own % OFFSET_STEP.as_nanos();
    let sites = u128::from(phase.sites.max(1));
    let site = u128::from(interval) * (u128::from(phase.rank) % sites) / sites;
    Duration::from_nanos(u64::try_from((own + site) % u128::from(interval)).unwrap_or(0))
}

/// How long from `wall` until the wall clock modulo `interval` is `offset`.
pub(super) fn until_offset(wall: Duration, interval: Duration, offset: Duration) -> Duration {
    let (interval, offset) = (interval.as_nanos(), offset.as_nanos());
    let wait = (offset + interval - wall.as_nanos() % interval) % interval;
    Duration::from_nanos(u64::try_from(wait).unwrap_or(0))
}

/// The first time after `now` that is a whole number of intervals after `at`. Missed probes are skipped.
pub(super) fn next_after(at: Instant, now: Instant, interval: Duration) -> Instant {
    let late = nanos(now.saturating_duration_since(at));
    at + interval + Duration::from_nanos(late - late % nanos(interval))
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use quorate_rules::{Check, EndpointId, Probe, Target, TcpCheck};

    fn endpoint(id: u32, interval: Duration) -> Endpoint {
        let target = Target {
            host: "127.0.0.1".into(),
            port: 1,
        };
        let check = Check::Tcp(TcpCheck {
            target,
            send: None,
            expect: None,
        });
        let probe = Probe::new(interval, interval / 2, check);
        Endpoint {
            id: EndpointId(id),
            service: "app".parse().unwrap(),
            region: "eu".parse().unwrap(),
            other_regions: vec![],
            foreign_addresses: vec![],
            confirm_interval: probe.interval,
            probe,
            report_threshold: 3,
            fall: 3,
            rise: 2,
            tolerance: None,
            deploy: None,
        }
    }

    #[test]
    fn endpoints_spread_over_the_interval() {
        let interval = Duration::from_secs(2);
        let mut tenths = [0; 10];
        for id in 0..1000 {
            let at = offset(&endpoint(id, interval), Phase { rank: 0, sites: 3 });
            tenths[usize::try_from(at.as_millis() / 200).unwrap()] += 1;
        }
        assert!(
            tenths.iter().all(|count| (60..140).contains(count)),
            "{tenths:?}"
        );
    }

    #[test]
    fn many_endpoints_share_few_offsets() {
        let at = |id| {
            offset(
                &endpoint(id, Duration::from_secs(2)),
                Phase { rank: 1, sites: 3 },
            )
        };
        assert_eq!((0..1000).map(at).collect::<BTreeSet<_>>().len(), 20);
    }

    #[test]
    fn sites_interleave() {
        let interval = Duration::from_secs(3);
        for id in 0..50 {
            let at = |rank| offset(&endpoint(id, interval), Phase { rank, sites: 3 }).as_millis();
            let mut times = [at(0), at(1), at(2)];
            times.sort_unstable();
            for gap in [
                times[1] - times[0],
                times[2] - times[1],
                3000 + times[0] - times[2],
            ] {
                assert!((999..=1001).contains(&gap), "{times:?}");
            }
        }
    }

    #[test]
    fn an_offset_never_changes() {
        // Sites of different releases run together, so this value must not change between releases.
        let at = offset(
            &endpoint(7, Duration::from_secs(2)),
            Phase { rank: 1, sites: 3 },
        );
        assert_eq!(at.as_millis(), 466);
    }

    #[test]
    fn waits_end_at_the_offset() {
        let ms = Duration::from_millis;
        for (wall, offset, expected) in [
            (0, 0, 0),
            (0, 300, 300),
            (10_300, 300, 0),
            (10_301, 300, 999),
            (10_299, 300, 1),
        ] {
            assert_eq!(
                until_offset(ms(wall), ms(1000), ms(offset)),
                ms(expected),
                "{wall} {offset}"
            );
        }
    }

    #[test]
    fn missed_probes_are_skipped() {
        let (at, ms) = (Instant::now(), Duration::from_millis);
        for (late, expected) in [
            (0, 1000),
            (1, 1000),
            (999, 1000),
            (1000, 2000),
            (5500, 6000),
        ] {
            assert_eq!(
                next_after(at, at + ms(late), ms(1000)),
                at + ms(expected),
                "{late}"
            );
        }
    }
}
