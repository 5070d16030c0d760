//! Tells by the verdicts alone whether services are up after a script. That takes as long as a verdict can lag.
//!
//! It serves where the cluster does not follow the deploy: after the end of its freeze, and in cluster version 2.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::verdict::active_regions;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::{Failure, usage};
use quorate_proto::v1::{self, RegionVerdict, Verdict};
use quorate_rules::Service;

/// The time that a probe's result takes into the log.
const REPORT_TIME: Duration = Duration::from_secs(2);
/// The time that an application gets to start, after its deploy has ended.
const START_TIME: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the services that have not come up in time.
pub(super) async fn wait_until_up(
    services: &[String],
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
        let request = v1::ListVerdictsRequest {
            consistency: v1::Consistency::Linearizable.into(),
        };
        let answer = session.call(Kind::Read, request, Verdicts::list_verdicts);
        let verdicts = answer.await.into_iter().flat_map(|all| all.verdicts);
        let is_well =
            |region: &RegionVerdict| region.verdict() == Verdict::Up && region.degraded.is_none();
        for up in verdicts.filter(|verdict| active_regions(verdict).all(is_well)) {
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
