//! `quoratectl switch`: lists switches and their evidence, rehearses, starts, steers and aborts them.

pub mod drill;
mod drill_summary;
mod home;
mod intervene;
mod several;
pub mod show;
pub(super) mod steps;
mod wait;

use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use tokio::time::Instant;

use self::wait::Detail;
use super::freeze;
use super::selection::Selection;
use super::verdict::age;
use quorate_client::connect::{Admin, Kind, Session, Verdicts};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, ms, printable, table};
use quorate_proto::rfc3339;
use quorate_proto::v1::{self, Switch, SwitchStatus};

/// The commands.
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  quoratectl switch list app\n  quoratectl switch start app --to us-east-1 --wait"
)]
pub enum Command {
    /// The switches, the newest first
    #[command(
        after_help = "Examples:\n  quoratectl switch list\n  quoratectl switch list app --limit 5"
    )]
    List {
        /// The service [default: all]
        service: Option<String>,
        /// How many at most
        #[arg(long, value_name = "N", default_value_t = 50)]
        limit: u32,
    },
    /// What a switch was decided on, and how it went
    #[command(
        after_help = "Examples:\n  quoratectl switch show app\n  quoratectl switch show app 7"
    )]
    Show {
        /// The service
        service: String,
        /// The epoch of the switch [default: the newest]
        epoch: Option<u64>,
    },
    /// Switches services to a region now, in place of any switch that is under way
    #[command(after_help = "Examples:\n  \
        quoratectl switch start app --to us-east-1 --reason 'move before the upgrade' --wait\n  \
        quoratectl switch start app --to us-east-1 --override gate:dynamodb-lag\n  \
        quoratectl switch start --region eu-west-3 --to us-east-1 --wait\n\n\
        With --region, the services switch that have traffic there. If one of several is refused, the others switch, \
        and the exit code is 14.")]
    Start(Start),
    /// Brings all services back to the first regions of their files, side by side
    Home(home::Arguments),
    /// Calls off the open switch, and returns to the region that had the traffic
    #[command(
        after_help = "Examples:\n  quoratectl switch abort app --reason 'eu is fine' --wait\n\n\
        If that region is down, this works only while nothing was sent. The service is then frozen, so that the cluster does not \
        leave the region again: `quoratectl unfreeze` ends that. Once a promotion has begun, there is no abort."
    )]
    Abort(Subject),
    /// Lets a switch that waits for approval fence the old region and promote the new one
    #[command(
        after_help = "Examples:\n  quoratectl switch approve app --wait\n  quoratectl switch approve app --expected-epoch 7 --yes"
    )]
    Approve(intervene::Approve),
    /// Runs the failed step that holds a switch again
    #[command(after_help = "Examples:\n  quoratectl switch retry app --wait")]
    Retry(Subject),
    /// Goes on without the step that runs or holds a switch. Do its work yourself first
    #[command(
        after_help = "Examples:\n  quoratectl switch skip app database-fence --reason 'I have powered it off' --wait"
    )]
    Skip(intervene::Skip),
    /// Checks a switch without making it, and says what would stop a real one
    Drill(drill::Arguments),
}

/// What to switch, and how.
#[derive(Debug, Args)]
#[command(mut_group("selection", |group| group.required(true)))]
pub struct Start {
    #[command(flatten)]
    selection: Selection,
    /// The region to make active
    #[arg(long, value_name = "REGION")]
    to: String,
    /// A rule to override, named as in `explain`. A switch to a region that is down, degraded or drained freezes the service
    #[arg(long = "override", value_name = "RULE")]
    overrides: Vec<String>,
    /// The old region's database is dead, whatever the probes find. Gates and steps work as in an outage, so writes may be lost
    #[arg(long)]
    outage: bool,
    /// Do not ask before a switch with steps. Only a terminal is asked
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    common: Common,
}

/// The switch that is under way.
#[derive(Debug, Args)]
pub struct Subject {
    /// The service
    service: String,
    #[command(flatten)]
    common: Common,
}

/// The options of all commands that change a switch.
#[derive(Debug, Args)]
struct Common {
    /// Refuse unless this is the epoch of the service's last switch
    #[arg(long, value_name = "N")]
    expected_epoch: Option<u64>,
    /// Why; kept in the audit log
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    reason: String,
    /// Wait for all steps and nameservers; the time of steps does not count [default without a time: 10m]
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "10m",
          value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
}

#[derive(Serialize)]
struct Started {
    service: String,
    epoch: u64,
    to: String,
    /// When the command ended.
    status: SwitchStatus,
    /// Why automatic switches are stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    frozen: Option<String>,
    /// The automatic failback that will undo it.
    #[serde(skip_serializing_if = "Option::is_none")]
    failback: Option<v1::Failback>,
    /// As `--wait` saw them last.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    steps: Vec<v1::Step>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost_writes: Option<v1::LostWrites>,
}

impl Started {
    fn new(service: String, epoch: u64, to: String) -> Self {
        Self {
            service,
            epoch,
            to,
            status: SwitchStatus::Authorised,
            frozen: None,
            failback: None,
            steps: vec![],
            lost_writes: None,
        }
    }

    fn describe(&self, what: &str) -> String {
        let Self {
            service,
            epoch,
            to,
            status,
            ..
        } = self;
        let mut text = format!("{service}: {what} {to}, epoch {epoch}: {status}\n");
        text.extend(self.lost_writes.iter().map(show::lost_writes));
        text.extend(self.frozen.iter().map(|why| freeze::describe(service, why)));
        text.extend(
            self.failback
                .iter()
                .map(|it| describe_failback(service, it)),
        );
        text
    }
}

pub async fn run(
    command: Command,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::List { service, limit } => {
            let answer = list(session, service.unwrap_or_default(), limit).await?;
            let needs_words = |switch: &&Switch| {
                switch.status() == SwitchStatus::Simulated
                    || switch.cause == "take-back"
                    || switch.cause == "addresses"
                    || switch.cause == "spread"
                    || !switch.dropped_addresses.is_empty()
            };
            screen.answer(&answer, |answer| {
                let words = answer.switches.iter().filter(needs_words);
                let words = words.map(|switch| {
                    format!("epoch {}: {}\n", switch.epoch, printable(&switch.summary))
                });
                format!(
                    "{}{}{}",
                    switches(&answer.switches),
                    words.collect::<String>(),
                    age(answer.read)
                )
            })
        }
        Command::Show { service, epoch } => show::run(service, epoch, session, screen).await,
        Command::Drill(arguments) => drill::run(arguments, session, screen).await,
        Command::Start(start) => self::start(start, session, screen).await,
        Command::Home(arguments) => home::run(arguments, session, screen).await,
        Command::Abort(abort) => self::abort(abort, session, screen).await,
        Command::Approve(approve) => intervene::approve(approve, session, screen).await,
        Command::Retry(retry) => intervene::retry(retry, session, screen).await,
        Command::Skip(skip) => intervene::skip(skip, session, screen).await,
    }
}

async fn list(
    session: &Session,
    service: String,
    limit: u32,
) -> Result<v1::ListSwitchesResponse, Failure> {
    let request = v1::ListSwitchesRequest {
        service,
        limit,
        consistency: session.consistency(),
    };
    session
        .call(Kind::Read, request, Verdicts::list_switches)
        .await
}

/// The service as a quorum knows it. An older answer could show a hold that a person has just ended.
async fn verdict(session: &Session, service: &str) -> Result<v1::ServiceVerdict, Failure> {
    let request = v1::GetVerdictRequest {
        service: service.to_owned(),
        consistency: v1::Consistency::Linearizable.into(),
    };
    let answer = session
        .call(Kind::Read, request, Verdicts::get_verdict)
        .await?;
    Ok(answer.verdict.unwrap_or_default())
}

async fn start(start: Start, session: &Session, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let Some(service) = start.selection.single() else {
        return several::start(start, session, screen).await;
    };
    let seen = intervene::confirm_start(&start, service, session, screen).await?;
    let expected_epoch = start.common.expected_epoch.or(seen);
    let (started, consequences) = start.authorise(service, expected_epoch, session).await?;
    screen.report_only(consequences, |shown| {
        shown
            .moves
            .retain(|coming| started.failback.is_none() || coming.cause != "failback")
    });
    follow(started, "switch to", start.common.wait, session, screen).await
}

impl Start {
    async fn authorise(
        &self,
        service: &str,
        expected_epoch: Option<u64>,
        session: &Session,
    ) -> Result<(Started, Option<v1::Consequences>), Failure> {
        let request = v1::StartSwitchRequest {
            service: service.to_owned(),
            to: self.to.clone(),
            overrides: self.overrides.clone(),
            expected_epoch,
            reason: self.common.reason.clone(),
            outage: self.outage,
        };
        let answer = session
            .call(Kind::Write, request, Admin::start_switch)
            .await?;
        let started = Started {
            frozen: answer.frozen,
            failback: answer.failback,
            ..Started::new(service.to_owned(), answer.epoch, self.to.clone())
        };
        Ok((started, answer.consequences))
    }
}

async fn abort(
    abort: Subject,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let Subject {
        service,
        common: Common {
            expected_epoch,
            reason,
            wait,
        },
    } = abort;
    let request = v1::AbortSwitchRequest {
        service: service.clone(),
        expected_epoch,
        reason,
        only_rollout: false,
    };
    let v1::AbortSwitchResponse {
        epoch,
        to,
        frozen,
        consequences,
    } = session
        .call(Kind::Write, request, Admin::abort_switch)
        .await?;
    screen.report(consequences);
    let started = Started {
        frozen,
        ..Started::new(service, epoch, to)
    };
    follow(started, "abort, return to", wait, session, screen).await
}

/// Waits for the switch if asked to, then prints its status.
async fn follow(
    mut started: Started,
    what: &str,
    wait: Option<Duration>,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    if let Some(limit) = wait {
        let Started {
            service, epoch, to, ..
        } = &started;
        screen.progress(&format!(
            "{service}: {what} {to} authorised under epoch {epoch}"
        ))?;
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
    screen.answer(&started, |started| started.describe(what))
}

fn describe_failback(service: &str, v1::Failback { to, due_in_ms }: &v1::Failback) -> String {
    let when = match due_in_ms {
        Some(wait) => format!("{} after this switch", ms(*wait)),
        None => {
            format!("once `quoratectl explain {service} --to {to} --automatic` shows no obstacle")
        }
    };
    format!(
        "{service}: automatic failback returns to {to} {when}; `quoratectl region drain {to} --reason TEXT` keeps all services away\n"
    )
}

/// Switches as a table.
pub fn switches(switches: &[Switch]) -> String {
    if switches.is_empty() {
        return "no switches yet\n".into();
    }
    let row = |switch: &Switch| {
        let after = |log_ms: Option<u64>| {
            log_ms
                .map(|at| ms(at.saturating_sub(switch.authorised_log_ms)))
                .unwrap_or_default()
        };
        [
            switch.service.clone(),
            switch.epoch.to_string(),
            switch.from.clone().unwrap_or_default(),
            switch.share_to.as_ref().map_or_else(
                || switch.active_regions.join(" + "),
                |region| format!("{}% {region}", switch.share_percent),
            ),
            switch.cause.clone(),
            switch.by.clone().unwrap_or_default(),
            if switch.without_effect {
                format!("{}, traffic has not moved", switch.status())
            } else {
                switch.status().to_string()
            },
            switch
                .authorised_at
                .as_ref()
                .and_then(rfc3339)
                .unwrap_or_default(),
            after(switch.written_log_ms),
            after(switch.observed_log_ms),
        ]
    };
    let header = [
        "SERVICE",
        "EPOCH",
        "FROM",
        "TO",
        "CAUSE",
        "BY",
        "STATUS",
        "AUTHORISED",
        "WRITTEN AFTER",
        "OBSERVED AFTER",
    ];
    table(header, switches.iter().map(row))
}
