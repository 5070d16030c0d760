//! `quoratectl freeze` and `unfreeze`: stop automatic switches, and let them resume.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::deploy::Deploy;
use crate::selection::{CONCURRENT_CALLS, Selection};
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::consequences;
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, printable, some_of};
use quorate_client::revocations::KeptRevocations;
use quorate_proto::v1::{self, ServiceVerdict};
use quorate_rules::{human_duration, millis};

/// What to freeze, and why.
#[derive(Debug, Args)]
#[command(
    after_help = "Without SERVICE or --region, it freezes the whole cluster.\n\nExamples:\n  \
    quoratectl freeze app --reason 'database migration' --for 2h\n  \
    quoratectl freeze app shop --reason deploy --for 15m -- ./deploy.sh\n  \
    quoratectl freeze --region eu --reason deploy --for 15m -- ./deploy.sh\n  \
    quoratectl freeze --reason 'provider maintenance'"
)]
pub struct FreezeArguments {
    #[command(flatten)]
    selection: Selection,
    /// Why; every answer about the service shows it
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// End it after this time [default: only with `unfreeze`]
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration)]
    lasts: Option<Duration>,
    /// Run this as a deploy, wait until the services are up, and end the freeze. Somebody else's freeze stays
    #[arg(last = true, value_name = "COMMAND", requires_all = ["selection", "lasts"])]
    command: Vec<OsString>,
}

/// What to unfreeze.
#[derive(Debug, Args)]
#[command(
    after_help = "Without SERVICE or --region, it ends the freeze of the whole cluster. Services frozen by name then stay frozen.\n\n\
    Examples:\n  quoratectl unfreeze app shop\n  quoratectl unfreeze --region eu\n  quoratectl unfreeze"
)]
pub struct UnfreezeArguments {
    #[command(flatten)]
    selection: Selection,
}

/// What a command is about.
pub(super) struct Scope {
    /// Empty for the whole cluster.
    pub services: Vec<String>,
    /// Whether the answer has a list. That must not depend on how many services a region has.
    is_list: bool,
}

impl Scope {
    async fn of(selection: &Selection, session: &Session) -> Result<Self, Failure> {
        let services = selection.names(session).await?;
        let is_list = !services.is_empty() && selection.single().is_none();
        Ok(Self { services, is_list })
    }

    pub fn subject(&self) -> String {
        if self.services.is_empty() {
            return "the cluster".to_owned();
        }
        printable(&some_of(&self.services))
    }

    pub fn json(&self, is_frozen: bool) -> Value {
        if self.is_list {
            json!({ "services": self.services, "frozen": is_frozen })
        } else {
            json!({ "service": self.services.first(), "frozen": is_frozen })
        }
    }

    /// Makes one call for each service, or one with an empty name for the cluster. One failure does not keep the others from their call.
    pub async fn change_each(
        &self,
        change: impl AsyncFn(String) -> Result<Option<v1::Consequences>, Failure>,
    ) -> Result<Option<v1::Consequences>, Failure> {
        if self.services.len() <= 1 {
            return change(self.services.first().cloned().unwrap_or_default()).await;
        }
        let mut all: Option<v1::Consequences> = None;
        let mut changed = vec![];
        let mut failures = vec![];
        for batch in self.services.chunks(CONCURRENT_CALLS) {
            let outcomes = join_all(batch.iter().map(|service| change(service.clone()))).await;
            let mut is_worth_going_on = true;
            for (service, outcome) in batch.iter().zip(outcomes) {
                match outcome {
                    Ok(own) => {
                        changed.push(service.clone());
                        if let Some(own) = own {
                            consequences::append(all.get_or_insert_default(), own);
                        }
                    }
                    Err(failure) => {
                        is_worth_going_on &= failure.exit == Exit::Refused;
                        failures.push(failure);
                    }
                }
            }
            if !is_worth_going_on {
                break;
            }
        }

        // An unknown outcome matters most. Any other code would say that nothing was changed.
        let is_known = |failure: &Failure| failure.exit != Exit::OutcomeUnknown;
        let Some(mut failure) = failures.into_iter().min_by_key(is_known) else {
            return Ok(all);
        };
        if !changed.is_empty() {
            failure.message += &format!("; it is done only for {}", some_of(&changed));
            if is_known(&failure) {
                failure.exit = Exit::TrafficStays;
            }
        }
        Err(failure)
    }
}

pub async fn freeze(
    arguments: FreezeArguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let FreezeArguments {
        selection,
        reason,
        lasts,
        command,
    } = arguments;
    let session = &session.keeping_connection();
    let scope = Scope::of(&selection, session).await?;
    if let Some(lasts) = lasts.filter(|_| !command.is_empty()) {
        let deploy = Deploy {
            scope,
            reason,
            lasts,
            session,
        };
        return deploy.run(&command, screen).await;
    }

    let freeze = async |service| {
        let request = v1::FreezeRequest {
            service,
            reason: reason.clone(),
            for_ms: lasts.map(millis),
            only_own: false,
        };
        let frozen = session.call(Kind::Write, request, Admin::freeze).await?;
        Ok(frozen.consequences)
    };
    screen.report(scope.change_each(freeze).await?);
    let time = lasts.map_or_else(String::new, |span| format!(" for {}", human_duration(span)));
    screen.answer(&scope.json(true), |_| {
        format!(
            "{}: frozen, automatic switches stop{time}\n",
            scope.subject()
        )
    })
}

pub async fn unfreeze(
    arguments: UnfreezeArguments,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let session = &session.keeping_connection();
    let scope = Scope::of(&arguments.selection, session).await?;
    let is_cluster = scope.services.is_empty();
    // This confirms a restore, and one by hand runs on a node's machine, far from the CA.
    if is_cluster {
        let kept = KeptRevocations::beside(session.ca())?;
        kept.apply_after_restore(session, screen).await?;
    }
    let unfreeze = async |service| {
        let request = v1::UnfreezeRequest {
            service,
            only_own: false,
        };
        let unfrozen = session.call(Kind::Write, request, Admin::unfreeze).await?;
        Ok(unfrozen.consequences)
    };
    screen.report_only(scope.change_each(unfreeze).await?, |shown| {
        shown.remaining.retain(|hold| hold.kind != "freeze")
    });

    // A service can have several freezes, and the cluster one more.
    let request = v1::ListVerdictsRequest {
        consistency: session.consistency(),
    };
    let verdicts = session
        .call(Kind::Read, request, Verdicts::list_verdicts)
        .await?
        .verdicts;
    let is_meant = |verdict: &&ServiceVerdict| {
        is_cluster || scope.services.binary_search(&verdict.service).is_ok()
    };
    let frozen: Vec<_> = verdicts
        .iter()
        .filter(is_meant)
        .filter_map(|verdict| Some(describe(&verdict.service, verdict.frozen.as_ref()?)))
        .collect();
    let headline = if frozen.is_empty() {
        format!("{}: unfrozen, automatic switches resume\n", scope.subject())
    } else if is_cluster || frozen.len() < scope.services.len() {
        format!("{}: unfrozen, but not these services:\n", scope.subject())
    } else {
        String::new()
    };
    let answer = scope.json(!is_cluster && !frozen.is_empty());
    screen.answer(&answer, |_| headline + &frozen.concat())
}

/// That a service is frozen, and how to end it.
pub fn describe(service: &str, why: &str) -> String {
    let whose = if why.starts_with("cluster") {
        String::new()
    } else {
        format!(" {service}")
    };
    let (service, why) = (printable(service), printable(why));
    format!("{service}: no automatic switches: {why}; `quoratectl unfreeze{whose}` ends that\n")
}
