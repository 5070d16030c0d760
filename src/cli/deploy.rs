//! `quoratectl freeze SERVICE --for TIME -- COMMAND`: a deploy that causes no failover.
//!
//! The verdict lags behind the application. So a freeze that ended with the command would still let traffic move.

use std::ffi::OsString;
use std::time::Duration;

use serde_json::json;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout_at};

use crate::verdict::active_regions;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Screen, printable};
use quorate_proto::v1::{self, RegionVerdict, Verdict};
use quorate_rules::{Service, human_duration};

/// The time that a probe's result takes into the log.
const REPORT: Duration = Duration::from_secs(2);
/// The time that an application gets to start, after its deploy has ended.
const START: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn run(
    request: v1::FreezeRequest,
    command: &[OsString],
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let service = request.service.clone();
    let times = Times::of(&service, session).await?;
    let longest = Duration::from_millis(request.for_ms());
    let ends = Instant::now() + longest;
    session.call(Kind::Write, request, Admin::freeze).await?;
    screen.progress(&format!(
        "{service}: frozen while the command runs. If you interrupt this, the freeze stays for up to {}, or until `quoratectl unfreeze {service}`",
        human_duration(longest)
    ))?;

    let outcome = run_command(command, ends, &service, screen).await;
    screen.progress(&format!("{service}: waiting until the nodes see it up"))?;
    let is_up = times.wait_until_up(&service, session).await;
    let request = v1::UnfreezeRequest {
        service: service.clone(),
        only_own: true,
    };
    let (is_frozen, state) = match session.call(Kind::Write, request, Admin::unfreeze).await {
        Ok(answer) => {
            screen.report(answer.consequences);
            (false, format!("{service}: unfrozen"))
        }
        Err(failure) if failure.more.reason.as_deref() == Some("FROZEN_BY_OTHER") => {
            (true, printable(&failure.message))
        }
        Err(failure) => {
            screen.warn(format!("the freeze ends by itself: {}", failure.message));
            (true, format!("{service}: still frozen"))
        }
    };

    if !is_up {
        let why =
            format!("the nodes do not see {service} up after the command, so it may fail over");
        let exit = outcome.as_ref().err().map_or(Exit::Down, |it| it.exit);
        outcome.unwrap_or_else(|failure| screen.warn(failure.message));
        return Err(Failure::new(exit, why).hint(format!("see `quoratectl explain {service}`")));
    }
    outcome?;
    let answer = json!({ "service": service, "frozen": is_frozen });
    screen.answer(&answer, |_| format!("{state}\n"))
}

/// A command that outlasts the freeze goes on: half a deploy is worse than a failover.
async fn run_command(
    command: &[OsString],
    freeze_ends: Instant,
    service: &str,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let program = printable(&command[0].to_string_lossy());
    let mut child = Command::new(&command[0])
        .args(&command[1..])
        .spawn()
        .map_err(|error| usage(format!("cannot run {program}: {error}")))?;
    let status = if let Ok(status) = timeout_at(freeze_ends, child.wait()).await {
        status?
    } else {
        screen.warn(format!(
            "the freeze has ended before the command, so {service} can fail over: raise --for"
        ));
        child.wait().await?
    };
    if status.success() {
        return Ok(());
    }
    let why = format!("{program} ended with {status}");
    Err(Failure::new(Exit::Unexpected, why))
}

/// How long the verdict on a service lags.
struct Times {
    /// Until the verdict is down, if the command has left the application so.
    detection: Duration,
    /// Until earlier failures no longer count.
    recovery: Duration,
}

impl Times {
    async fn of(name: &str, session: &Session) -> Result<Self, Failure> {
        let request = v1::ListServicesRequest::default();
        let list = session.call(Kind::Read, request, Admin::list_services);
        let applied = list.await?.services.into_iter().find(|it| it.name == name);
        let applied = applied.ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("there is no service `{name}`"))
                .hint("`quoratectl service list` names them")
        })?;
        let Service {
            regions, policy, ..
        } = quorate_service_file::parse_stored(&applied.toml).map_err(|_| {
            usage(format!(
                "this quoratectl cannot read the file of {name}: upgrade it"
            ))
        })?;
        let probes = || regions.iter().flat_map(|region| &region.probes);
        let timeout = probes()
            .map(|probe| probe.timeout)
            .max()
            .unwrap_or_default();
        let interval = probes()
            .map(|probe| probe.interval)
            .max()
            .unwrap_or_default();
        let checks = policy.rise.max(policy.fall_among.unwrap_or(0));
        Ok(Self {
            detection: interval.max(timeout) * policy.fall + timeout + REPORT,
            recovery: interval * (checks + 1),
        })
    }

    async fn wait_until_up(&self, service: &str, session: &Session) -> bool {
        sleep(self.detection).await;
        let give_up_at = Instant::now() + START + self.recovery;
        while !is_up(service, session).await {
            if Instant::now() >= give_up_at {
                return false;
            }
            sleep(PAUSE).await;
        }
        true
    }
}

async fn is_up(service: &str, session: &Session) -> bool {
    let request = v1::GetVerdictRequest {
        service: service.to_owned(),
        consistency: v1::Consistency::Linearizable.into(),
    };
    let answer = session.call(Kind::Read, request, Verdicts::get_verdict);
    let is_well =
        |region: &RegionVerdict| region.verdict() == Verdict::Up && region.degraded.is_none();
    let verdict = answer.await.ok().and_then(|answer| answer.verdict);
    verdict.is_some_and(|verdict| active_regions(&verdict).all(is_well))
}
