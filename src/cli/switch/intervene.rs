//! `quoratectl switch approve`, `retry` and `skip`, and the question before a switch with steps.
//!
//! Each request names the epoch that was shown, so an answer that comes late does not pass to another switch.

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;

use super::wait::{self, Detail};
use super::{Start, Started, Subject, steps, verdict};
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Output, Screen, printable};
use quorate_client::terminal;
use quorate_proto::v1::{self, StepProgress, Switch};

/// What to approve.
#[derive(Debug, Args)]
pub struct Approve {
    #[command(flatten)]
    subject: Subject,
    /// Do not ask. Only a terminal is asked
    #[arg(long, short)]
    yes: bool,
}

/// What to skip.
#[derive(Debug, Args)]
#[command(mut_arg("reason", |reason| reason.default_value(None::<&str>).required(true)))]
pub struct Skip {
    #[command(flatten)]
    subject: Subject,
    /// The step, named as in `switch show`
    step: String,
    /// Do not ask. Only a terminal is asked
    #[arg(long, short)]
    yes: bool,
}

/// The switch that is under way, as the person gets to see it.
struct Seen {
    switch: Switch,
    progress: StepProgress,
}

impl Seen {
    async fn read(subject: &Subject, session: &Session) -> Result<Self, Failure> {
        let service = &subject.service;
        let refusal = |why: String, reason: &str| {
            Failure::new(Exit::Refused, why)
                .reason(reason)
                .hint(format!(
                    "`quoratectl switch show {service}` shows the newest switch"
                ))
        };
        let progress = verdict(session, service)
            .await?
            .step_progress
            .unwrap_or_default();
        let Some(switch) = progress.switch.clone() else {
            return Err(refusal(
                format!("no switch of `{service}` has steps left"),
                "STEPS",
            ));
        };
        if let Some(expected) = subject.common.expected_epoch
            && expected != switch.epoch
        {
            let why = format!("epoch {} is under way, not {expected}", switch.epoch);
            return Err(refusal(why, "EPOCH_CHANGED"));
        }
        Ok(Self { switch, progress })
    }

    fn describe(&self) -> String {
        format!(
            "epoch {}: {}\n\n{}",
            self.switch.epoch,
            printable(&self.switch.summary),
            steps::describe_progress(&self.progress)
        )
    }

    /// What goes wrong if nobody has done the work of a step.
    fn risk_of_skipping(&self, name: &str) -> Option<String> {
        if name == quorate_rules::PREFLIGHT && !self.progress.is_fenced {
            return Some(
                "if a step then fails, no region takes writes until you mend it or abort"
                    .to_owned(),
            );
        }
        let step = self
            .switch
            .steps
            .iter()
            .find(|step| step.name == name && step.attempts > 0)?;
        let from = &self.progress.old_writer;
        let to = &self.switch.to;
        match step.phase.as_str() {
            "fence" => Some(format!(
                "unless {from} has stopped writing and {to} has caught up, both regions may write, and more writes may be lost"
            )),
            "promote" => Some(format!(
                "unless {to} can write, users get a read-only database"
            )),
            _ => None,
        }
    }

    async fn follow(
        self,
        what: &str,
        wait: Option<Duration>,
        session: &Session,
        screen: &mut Screen<'_>,
    ) -> Result<Exit, Failure> {
        let status = self.switch.status();
        let Switch {
            service,
            epoch,
            to,
            steps,
            ..
        } = self.switch;
        let mut started = Started {
            status,
            ..Started::new(service, epoch, to)
        };
        if let Some(limit) = wait {
            // Only what happens from now on is news.
            started.steps = steps;
            wait::until_done(
                &mut started,
                Instant::now(),
                limit,
                Detail::All,
                session,
                screen,
            )
            .await?;
        }
        screen.answer(&started, |started| {
            started.describe(&format!("{what}, switch to"))
        })
    }
}

pub(super) async fn approve(
    Approve { subject, yes }: Approve,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let seen = Seen::read(&subject, session).await?;
    show(&seen.describe(), screen)?;
    if should_ask(yes, screen) {
        let question = format!(
            "A promotion cannot be undone. Approve the switch to {}?",
            seen.switch.to
        );
        ask(&question, screen)?;
    }
    let request = v1::ApproveSwitchRequest {
        service: subject.service,
        epoch: seen.switch.epoch,
        reason: subject.common.reason,
    };
    let answer = session
        .call(Kind::Write, request, Admin::approve_switch)
        .await?;
    screen.report(answer.consequences);
    let what = if answer.unchanged {
        "needs no further approval"
    } else {
        "approved"
    };
    seen.follow(what, subject.common.wait, session, screen)
        .await
}

pub(super) async fn retry(
    subject: Subject,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let seen = Seen::read(&subject, session).await?;
    let request = v1::RetryStepRequest {
        service: subject.service,
        epoch: seen.switch.epoch,
        reason: subject.common.reason,
    };
    let answer = session
        .call(Kind::Write, request, Admin::retry_step)
        .await?;
    screen.report(answer.consequences);
    seen.follow("step retried", subject.common.wait, session, screen)
        .await
}

pub(super) async fn skip(
    Skip { subject, step, yes }: Skip,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let seen = Seen::read(&subject, session).await?;
    show(&seen.describe(), screen)?;
    if let Some(risk) = seen.risk_of_skipping(&step) {
        screen.warn(risk);
    }
    if should_ask(yes, screen) {
        ask(&format!("Go on without {step}?"), screen)?;
    }
    let request = v1::SkipStepRequest {
        service: subject.service,
        epoch: seen.switch.epoch,
        reason: subject.common.reason,
        step,
    };
    let answer = session.call(Kind::Write, request, Admin::skip_step).await?;
    screen.report(answer.consequences);
    seen.follow("step skipped", subject.common.wait, session, screen)
        .await
}

/// If the switch has steps, shows them to a person and asks. Returns the epoch for which the person has agreed.
pub(super) async fn confirm_start(
    start: &Start,
    service: &str,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Option<u64>, Failure> {
    if !should_ask(start.yes, screen) {
        return Ok(None);
    }
    let to = &start.to;
    let request = v1::ExplainRequest {
        service: service.to_owned(),
        to: to.clone(),
        consistency: v1::Consistency::Linearizable.into(),
        outage: start.outage,
    };
    let Some(plan) = session
        .call(Kind::Read, request, Verdicts::explain)
        .await?
        .step_plan
    else {
        return Ok(None);
    };
    show(&steps::describe_plan(&plan), screen)?;
    ask(
        &format!("Run these steps, and switch {service} to {to}?"),
        screen,
    )?;
    Ok(Some(plan.expected_epoch))
}

/// A script that switches in an emergency must not begin to fail when its service gets steps.
fn should_ask(yes: bool, screen: &Screen<'_>) -> bool {
    !yes && screen.format == Output::Table && terminal::is_person()
}

fn ask(question: &str, screen: &mut Screen<'_>) -> Result<(), Failure> {
    terminal::confirm(screen, &printable(question), "nobody has confirmed it")
}

fn show(text: &str, screen: &mut Screen<'_>) -> std::io::Result<()> {
    text.lines().try_for_each(|line| screen.progress(line))
}
