//! Tells by the verdicts alone whether services are up after a script. That takes as long as a verdict can lag.
//!
//! It serves where the cluster does not follow the deploy: after the end of its freeze, and in cluster version 2.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::verdict::active_regions;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::{Failure, usage};
use quorate_proto::v1::{self, RegionVerdict, ServiceVerdict, Verdict};
use quorate_rules::Service;

/// The time that a probe's result takes into the log.
const REPORT_TIME: Duration = Duration::from_secs(2);
/// The time that an application gets to start, after its deploy has ended.
const START_TIME: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The regions that had each service's traffic when the deploy began.
pub(super) struct FirstRegions(BTreeMap<String, Vec<String>>);

impl FirstRegions {
    pub async fn read(session: &Session) -> Result<Self, Failure> {
        let of_service = |verdict: ServiceVerdict| {
            let regions = active_regions(&verdict).map(|it| it.region.clone());
            (verdict.service.clone(), regions.collect())
        };
        let verdicts = list_verdicts(session).await?;
        Ok(Self(verdicts.into_iter().map(of_service).collect()))
    }

    /// A failover serves the users, but the deploy has still broken the region that they left.
    fn are_well(&self, verdict: &ServiceVerdict) -> bool {
        let may_have_failed_over = verdict.recent_automatic_switches > 0;
        let first = self.0.get(&verdict.service);
        let was_left = |it: &&RegionVerdict| {
            may_have_failed_over && first.is_some_and(|first| first.contains(&it.region))
        };
        active_regions(verdict)
            .chain(verdict.regions.iter().filter(was_left))
            .all(|region| region.verdict() == Verdict::Up && region.degraded.is_none())
    }
}

async fn list_verdicts(session: &Session) -> Result<Vec<ServiceVerdict>, Failure> {
    let request = v1::ListVerdictsRequest {
        consistency: v1::Consistency::Linearizable.into(),
    };
    let answer = session.call(Kind::Read, request, Verdicts::list_verdicts);
    Ok(answer.await?.verdicts)
}

/// Returns the services that have not come up in time.
pub(super) async fn wait_until_up(
    services: &[String],
    first_regions: &FirstRegions,
    session: &Session,
) -> Result<Vec<String>, Failure> {
    if services.is_empty() {
        return Ok(vec![]);
    }
    let mut awaited: BTreeSet<_> = services.iter().cloned().collect();
    let lag = Lag::longest_of(&awaited, session).await?;
    sleep(lag.detection).await;

    let give_up_at = Instant::now() + START_TIME + lag.recovery;
    loop {
        let verdicts = list_verdicts(session).await.unwrap_or_default();
        for up in verdicts.iter().filter(|it| first_regions.are_well(it)) {
            awaited.remove(&up.service);
        }
        if awaited.is_empty() || Instant::now() >= give_up_at {
            return Ok(awaited.into_iter().collect());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// How long verdicts lag.
#[derive(Default)]
struct Lag {
    /// Until the verdict is down, if the command has left the application so.
    detection: Duration,
    /// Until earlier failures no longer count.
    recovery: Duration,
}

impl Lag {
    async fn longest_of(names: &BTreeSet<String>, session: &Session) -> Result<Self, Failure> {
        let request = v1::ListServicesRequest::default();
        let list = session.call(Kind::Read, request, Admin::list_services);
        let mut longest = Self::default();
        let files = list.await?.services;
        for applied in files.iter().filter(|file| names.contains(&file.name)) {
            let Service {
                regions, policy, ..
            } = quorate_service_file::parse_stored(&applied.toml).map_err(|_| {
                let name = &applied.name;
                usage(format!(
                    "this quoratectl cannot read the file of {name}: upgrade it"
                ))
            })?;
            let checks = policy.rise.max(policy.fall_among.unwrap_or(0));
            for probe in regions.iter().flat_map(|region| &region.probes) {
                let failures = probe.interval.max(probe.timeout) * policy.fall;
                let detection = failures + probe.timeout + REPORT_TIME;
                longest.detection = longest.detection.max(detection);
                longest.recovery = longest.recovery.max(probe.interval * (checks + 1));
            }
        }
        Ok(longest)
    }
}
