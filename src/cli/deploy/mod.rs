//! `quoratectl freeze SERVICE… --for TIME -- COMMAND`: a deploy that causes no failover, and wakes nobody.
//!
//! The verdict lags behind the application, so a freeze that ended with the command would still let traffic move.
//! This command only says that the script has ended. The cluster ends each freeze when later probes have passed.

mod lagging_verdicts;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::{Instant, timeout_at};

use self::lagging_verdicts::{FirstRegions, wait_until_up};
use crate::freeze::Scope;
use crate::progress;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::{Screen, printable, some_of};
use quorate_proto::v1;
use quorate_rules::{Version, human_duration, millis};

/// For how long the command waits at least for a cluster that does not answer, after its script.
const SHORTEST_WAIT: Duration = Duration::from_mins(1);

pub(super) struct Deploy<'a> {
    pub scope: Scope,
    pub reason: String,
    pub lasts: Duration,
    pub session: &'a Session,
}

/// How the services are when the freeze has ended.
#[derive(Default)]
struct Aftermath {
    /// Their users get something that the nodes do not see up.
    down: Vec<String>,
    /// Somebody else holds them.
    frozen: Vec<String>,
}

impl Deploy<'_> {
    pub async fn run(
        &self,
        command: &[OsString],
        screen: &mut Screen<'_>,
    ) -> Result<Exit, Failure> {
        let subject = self.scope.subject();
        let first_regions = FirstRegions::read(self.session).await?;
        let ends = Instant::now() + self.lasts.min(quorate_rules::LONGEST_TIME);
        let id = self.begin().await?;
        screen.progress(&format!(
            "{subject}: frozen while the command runs. If you interrupt this, the freeze stays for up to {}, or until an operator runs `quoratectl unfreeze` with the same names",
            human_duration(self.lasts)
        ))?;

        let outcome = run_command(command, ends, &subject, screen).await;
        let aftermath = match id {
            Some(id) => self.finish(id, ends, &first_regions, screen).await,
            None => self.finish_in_last_version(&first_regions, screen).await,
        };

        let failure = match aftermath {
            Ok(Aftermath { down, frozen }) if down.is_empty() => {
                outcome?;
                let answer = self.scope.json(!frozen.is_empty());
                return screen.answer(&answer, |_| describe_end(&subject, &frozen));
            }
            Ok(Aftermath { down, .. }) => stays_down(&down),
            Err(failure) => failure,
        };
        let Err(of_script) = outcome else {
            return Err(failure);
        };
        screen.warn(of_script.message);
        Err(Failure {
            exit: of_script.exit,
            ..failure
        })
    }

    /// Returns the id of the deploy. It has none while the cluster is being upgraded.
    async fn begin(&self) -> Result<Option<u64>, Failure> {
        let session = self.session;
        let members = session.call(
            Kind::Read,
            v1::ListMembersRequest::default(),
            Admin::list_members,
        );
        let version = members.await?.version;
        if !version.is_some_and(|version| Version(version.current).knows_deploys()) {
            return self.begin_in_last_version().await.map(|()| None);
        }

        let id = rand::random();
        let request = v1::BeginDeployRequest {
            services: self.scope.services.clone(),
            id,
            reason: self.reason.clone(),
            for_ms: millis(self.lasts),
        };
        session
            .call(Kind::Write, request, Admin::begin_deploy)
            .await?;
        Ok(Some(id))
    }

    async fn finish(
        &self,
        id: u64,
        freeze_ends: Instant,
        first_regions: &FirstRegions,
        screen: &mut Screen<'_>,
    ) -> Result<Aftermath, Failure> {
        let request = v1::FinishDeployRequest {
            services: self.scope.services.clone(),
            id,
        };
        // An answer names the move of a service only while that is waited for.
        let moves = Mutex::new(BTreeMap::new());
        let ask = async || {
            let call = self
                .session
                .call(Kind::Read, request.clone(), Admin::finish_deploy);
            let mut answer = call.await?;
            let mut moves = moves.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(all) = &mut answer.consequences {
                let coming = all.moves.drain(..).rev();
                moves.extend(coming.map(|coming| (coming.service.clone(), coming)));
            }
            Ok(answer)
        };
        let describe = |answer: &v1::FinishDeployResponse| {
            let waiting = Some(&answer.waiting).filter(|names| !names.is_empty())?;
            Some(format!(
                "waiting until the nodes see {} up",
                some_of(waiting)
            ))
        };
        let unknown = |why: &str| {
            let why = format!("the freeze ends by itself, and the health is not known: {why}");
            Failure::new(Exit::OutcomeUnknown, why).hint("see `quoratectl status`")
        };
        let limit = freeze_ends.saturating_duration_since(Instant::now()) + SHORTEST_WAIT;
        let mut answer = progress::follow(limit, screen, ask, describe, unknown).await?;

        let mut down = answer.waiting;
        down.extend(wait_until_up(&answer.lapsed, first_regions, self.session).await?);
        let mut moves = moves.into_inner().unwrap_or_else(PoisonError::into_inner);
        for damaged in answer.damaged {
            if damaged.had_traffic {
                let all = answer.consequences.get_or_insert_default();
                all.moves.extend(moves.remove(&damaged.service));
                down.push(damaged.service);
            } else {
                let (service, standby) = (damaged.service, damaged.down.join(", "));
                screen.warn(format!(
                    "{service}: the nodes do not see the standby {standby} up after the command: see `quoratectl explain {service}`"
                ));
            }
        }
        // That its own freezes have ended is the answer.
        screen.report_only(answer.consequences, |shown| shown.ended.clear());
        let frozen = answer.frozen;
        Ok(Aftermath { down, frozen })
    }

    /// Cluster version 2 has one freeze for each service, which belongs to a certificate.
    async fn begin_in_last_version(&self) -> Result<(), Failure> {
        let freeze = async |service| {
            let request = v1::FreezeRequest {
                service,
                reason: self.reason.clone(),
                for_ms: Some(millis(self.lasts)),
                only_own: true,
            };
            let frozen = self.session.call(Kind::Write, request, Admin::freeze);
            Ok(frozen.await?.consequences)
        };
        self.scope.change_each(freeze).await.map(drop)
    }

    async fn finish_in_last_version(
        &self,
        first_regions: &FirstRegions,
        screen: &mut Screen<'_>,
    ) -> Result<Aftermath, Failure> {
        let subject = self.scope.subject();
        screen.progress(&format!("waiting until the nodes see {subject} up"))?;
        let down = wait_until_up(&self.scope.services, first_regions, self.session).await?;

        let frozen = Mutex::new(vec![]);
        let unfreeze = async |service: String| {
            let request = v1::UnfreezeRequest {
                service: service.clone(),
                only_own: true,
            };
            match self
                .session
                .call(Kind::Write, request, Admin::unfreeze)
                .await
            {
                Err(failure) if failure.more.reason.as_deref() == Some("FROZEN_BY_OTHER") => {
                    let mut frozen = frozen.lock().unwrap_or_else(PoisonError::into_inner);
                    frozen.push(service);
                    Ok(None)
                }
                answer => Ok(answer?.consequences),
            }
        };
        screen.report(self.scope.change_each(unfreeze).await?);
        let frozen = frozen.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok(Aftermath { down, frozen })
    }
}

fn describe_end(subject: &str, frozen: &[String]) -> String {
    if frozen.is_empty() {
        return format!("{subject}: up, and unfrozen\n");
    }
    let frozen = some_of(frozen);
    format!("{subject}: up; somebody else's freeze still holds {frozen}\n")
}

fn stays_down(services: &[String]) -> Failure {
    let names = some_of(services);
    let why =
        format!("the nodes do not see {names} up after the command, so traffic may fail over");
    Failure::new(Exit::Down, why).hint(format!("see `quoratectl explain {}`", services[0]))
}

/// A command that outlasts the freeze goes on: half a deploy is worse than a failover.
async fn run_command(
    command: &[OsString],
    freeze_ends: Instant,
    subject: &str,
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
            "the freeze has ended before the command, so {subject} can fail over: raise --for"
        ));
        child.wait().await?
    };
    if status.success() {
        return Ok(());
    }
    let why = format!("{program} ended with {status}");
    Err(Failure::new(Exit::Unexpected, why))
}
