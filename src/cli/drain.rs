//! What `region` and `server` share: the plan of a drain, its progress, its result and its end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;

use super::progress;
use super::verdict::{age, without_leader};
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Screen, count_services, ms, printable, some_of};
use quorate_proto::v1::{self, Consistency, DrainStatus, DrainedService};
use quorate_rules::millis;

/// A quick provider can publish a drain before the nodes have seen the web servers forward.
const FORWARDING_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[group(skip)]
pub struct Options {
    /// Why; every answer about it shows this
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// End it after this time [default: only with `undrain`]
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration)]
    lasts: Option<Duration>,
    /// Only show the plan
    #[arg(long)]
    dry_run: bool,
    /// Wait until the application there gets no new visitors: they are forwarded, or DNS caches have followed
    #[arg(long, conflicts_with = "dry_run")]
    until_idle: bool,
    /// How long to follow the progress. The drain goes on without this command
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

#[derive(Debug, Args)]
#[group(skip)]
pub struct EndOptions {
    /// While it is down, first wait so long for the nodes to see it up
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = humantime::parse_duration)]
    wait: Duration,
}

/// What the nodes know of a region or server.
#[derive(Default)]
struct Standing {
    drain: Option<v1::Drain>,
    /// For how many services it is down.
    down: u32,
}

/// What is drained.
#[derive(Serialize)]
pub enum Target {
    #[serde(rename = "region")]
    Region(String),
    #[serde(rename = "address")]
    Server(String),
}

#[derive(Serialize)]
struct Drained {
    #[serde(flatten)]
    target: Target,
    plan: Vec<DrainedService>,
    /// When the command ended; `None` after a dry run.
    drain: Option<v1::Drain>,
}

impl Target {
    /// Its command, and its name there.
    fn words(&self) -> (&str, &str) {
        match self {
            Self::Region(name) => ("region", name),
            Self::Server(address) => ("server", address),
        }
    }

    /// Begins the drain, unless this is a dry run. Returns the plan.
    async fn begin(
        &self,
        options: &Options,
        session: &Session,
        screen: &mut Screen<'_>,
    ) -> Result<(Vec<DrainedService>, Option<v1::Consequences>), Failure> {
        let reason = options.reason.clone();
        let for_ms = options.lasts.map(millis);
        let plan_only = options.dry_run;
        let kind = if plan_only { Kind::Read } else { Kind::Write };
        match self {
            Self::Region(name) => {
                let request = v1::DrainRegionRequest {
                    region: name.clone(),
                    reason,
                    for_ms,
                    plan_only,
                };
                let answer = session.call(kind, request, Admin::drain_region).await?;
                Ok((answer.plan, answer.consequences))
            }
            Self::Server(address) => {
                let request = v1::DrainServerRequest {
                    address: address.clone(),
                    reason,
                    for_ms,
                    plan_only,
                };
                let answer = session.call(kind, request, Admin::drain_server).await?;
                for warning in answer.warnings {
                    screen.warn(warning);
                }
                Ok((answer.plan, answer.consequences))
            }
        }
    }

    async fn read_standing(&self, session: &Session) -> Result<Standing, Failure> {
        // A node that is behind would not know the drain yet.
        let consistency = Consistency::Linearizable.into();
        let found = match self {
            Self::Region(name) => {
                let request = v1::ListRegionsRequest { consistency };
                let answer = session
                    .call(Kind::Read, request, Admin::list_regions)
                    .await?;
                let mut regions = answer.regions.into_iter();
                let own = regions.find(|status| status.region == *name);
                own.map(|v1::RegionStatus { drain, down, .. }| Standing { drain, down })
            }
            Self::Server(address) => {
                let request = v1::ListServersRequest { consistency };
                let answer = session
                    .call(Kind::Read, request, Admin::list_servers)
                    .await?;
                let mut servers = answer.servers.into_iter();
                let own = servers.find(|status| status.address == *address);
                own.map(|v1::ServerStatus { drain, down, .. }| Standing { drain, down })
            }
        };
        Ok(found.unwrap_or_default())
    }

    /// The nodes see a restart some probes late. Without the drain, those seconds would be an outage, and page.
    pub async fn await_recovery(
        &self,
        options: &EndOptions,
        session: &Session,
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let (_, name) = self.words();
        // The end of the drain reports a cluster that does not answer.
        let ask = async || Ok(self.read_standing(session).await.unwrap_or_default());
        let describe = |standing: &Standing| {
            let down = usize::try_from(standing.down).unwrap_or(usize::MAX);
            (standing.drain.is_some() && down > 0)
                .then(|| format!("{name} is still down for {}", count_services(down)))
        };
        let waiting = |standing: &Standing| {
            describe(standing).map(|line| format!("{line}; `--wait 0s` ends the drain at once"))
        };
        let unknown = |why: &str| Failure::new(Exit::Unreachable, why);
        let last = progress::follow(options.wait, screen, ask, waiting, unknown).await?;
        if let Some(line) = describe(&last) {
            screen.warn(format!("{line}: without a drain, that is an outage"));
        }
        Ok(())
    }
}

pub async fn run(
    target: Target,
    options: Options,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let (plan, consequences) = target.begin(&options, session, screen).await?;
    let (_, name) = target.words();
    let planned = format!(
        "{name} has the traffic of {}\n{}",
        count_services(plan.len()),
        describe_services(&target, &plan)
    );
    if !options.dry_run {
        planned.lines().try_for_each(|line| screen.progress(line))?;
    }
    let due = plan.iter().filter(|each| each.status() == DrainStatus::Due);
    let due: BTreeSet<_> = due.map(|each| &each.service).collect();
    let is_planned =
        |coming: &v1::ComingMove| coming.due_in_ms == 0 && due.contains(&coming.service);
    screen.report_only(consequences, |shown| {
        shown.moves.retain(|coming| !is_planned(coming))
    });
    if options.dry_run {
        let text = format!("{planned}{}nothing was changed\n", screen.take_report());
        return screen.answer(
            &Drained {
                target,
                plan,
                drain: None,
            },
            |_| text,
        );
    }

    let drain = follow(&target, plan.len(), &options, session, screen).await?;
    let text = describe(&target, &drain);
    let exit = if drain.is_idle || !options.until_idle && staying(&drain).is_empty() {
        Exit::Done
    } else {
        Exit::TrafficStays
    };
    screen.answer(
        &Drained {
            target,
            plan,
            drain: Some(drain),
        },
        |_| text,
    )?;
    Ok(exit)
}

/// The services whose visitors may still reach the application there.
fn staying(drain: &v1::Drain) -> Vec<DrainedService> {
    let remaining = drain.remaining.iter();
    let staying = remaining.filter(|each| !drain.forwarded.contains(&each.service));
    staying.cloned().collect()
}

/// Waits until every service has left that can, or for the time of `--wait`.
async fn follow(
    target: &Target,
    planned: usize,
    options: &Options,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<v1::Drain, Failure> {
    let (noun, name) = target.words();
    let ask = async || Ok(target.read_standing(session).await?.drain);
    let began = Instant::now();
    let describe = |drain: &Option<v1::Drain>| {
        let drain = drain.as_ref()?;
        let staying = staying(drain);
        if !staying.is_empty() {
            let goes_on = staying
                .iter()
                .any(|service| service.status() != DrainStatus::Held);
            return goes_on.then(|| describe_progress(planned, &staying));
        }
        let awaits_forwarding = drain.may_forward && began.elapsed() < FORWARDING_TIME;
        (!drain.is_idle && (options.until_idle || awaits_forwarding))
            .then(|| "all have left, and resolvers may still send visitors".to_owned())
    };
    let unknown = |why: &str| {
        Failure::new(
            Exit::OutcomeUnknown,
            format!("{name} is drained, but the progress is not known: {why}"),
        )
        .hint(format!("follow it with `quoratectl {noun} list`"))
    };
    progress::follow(options.wait, screen, ask, describe, unknown)
        .await?
        .ok_or_else(|| {
            Failure::new(
                Exit::OutcomeUnknown,
                format!("the drain of {name} has ended already"),
            )
            .hint(format!("`quoratectl {noun} list` shows where traffic is"))
        })
}

/// A drain in a table.
pub fn cell(drain: Option<&v1::Drain>) -> String {
    drain
        .map(|drain| format!("by {}: {}", drain.by, drain.reason))
        .unwrap_or_default()
}

fn describe_progress(planned: usize, remaining: &[DrainedService]) -> String {
    let all = planned.max(remaining.len());
    let mut line = format!("{} of {all} have left", all - remaining.len());
    let mut moving = remaining
        .iter()
        .filter(|it| it.status() == DrainStatus::Moving);
    if let Some(why) = moving.find_map(|it| it.detail.as_ref()) {
        line += &format!("; stuck, the cluster keeps trying: {why}");
    }
    line
}

/// A list, and how fresh it is.
pub fn describe_list(read: Option<v1::ReadInfo>, list: &str) -> String {
    format!("{}{list}{}", without_leader(read), age(read))
}

/// What stands below a list about one of its rows.
pub fn footnote(target: &Target, drain: Option<&v1::Drain>) -> String {
    drain
        .map(|drain| format!("\n{}", describe(target, drain)))
        .unwrap_or_default()
}

/// Whether the drain of somebody else outlasts an `undrain`.
pub fn goes_on(consequences: Option<&v1::Consequences>) -> bool {
    let mut remaining = consequences.into_iter().flat_map(|all| &all.remaining);
    remaining.any(|hold| ["region-drain", "server-drain"].contains(&hold.kind.as_str()))
}

pub fn describe_lasting(target: &Target) -> String {
    let (_, name) = target.words();
    format!("{name} stays drained: one drain has ended, and another goes on\n")
}

pub fn describe_end(target: &Target, was_drained: bool, returning: &[String]) -> String {
    let (name, ready) = match target {
        Target::Region(name) => (name, "steady"),
        Target::Server(address) => (address, "up and steady"),
    };
    if !was_drained {
        return format!("{name} was not drained\n");
    }
    let mut text = format!("{name} is not drained any more\n");
    if !returning.is_empty() {
        text += &format!("  returning once it is {ready}: {}\n", some_of(returning));
    }
    text
}

/// Times above an hour are printed without seconds, and this one must never look shorter than it is.
fn round_up(time_ms: u64) -> u64 {
    if time_ms > 3_600_000 {
        time_ms.next_multiple_of(60_000)
    } else {
        time_ms
    }
}

fn describe(target: &Target, drain: &v1::Drain) -> String {
    let (noun, name) = target.words();
    let staying = staying(drain);
    let left = drain
        .cached_for_ms
        .map(round_up)
        .map(ms)
        .unwrap_or_default();
    let mut text = match staying.len() {
        0 if !drain.forwarded.is_empty() => {
            let visitors = if drain.is_idle {
                "its application gets no new visitors, because its web servers forward them"
                    .to_owned()
            } else {
                format!(
                    "its web servers forward only {}, and other visitors STILL reach its application",
                    some_of(&drain.forwarded)
                )
            };
            let until = if drain.remaining.is_empty() {
                format!("for another {left}")
            } else {
                format!("until `quoratectl {noun} list` says that resolvers have followed")
            };
            format!("{name} is drained: {visitors}\nkeep the web servers running {until}\n")
        }
        0 if drain.ttl == 0 => format!("{name} is drained: all services have left\n"),
        0 => format!(
            "{name} is drained: all services have left, and resolvers {}\n",
            match drain.cached_for_ms {
                Some(0) => "have followed".to_owned(),
                Some(left) => format!("follow within {}", ms(round_up(left))),
                None => format!("follow within {} s of that", drain.ttl),
            }
        ),
        count => format!(
            "{name} STILL HAS THE TRAFFIC of {}; the cluster keeps trying\n{}",
            count_services(count),
            describe_services(target, &staying)
        ),
    };
    if !drain.unverified.is_empty() {
        text += &format!(
            "without records, so the drain does not wait until DNS follows: {}\n",
            some_of(&drain.unverified)
        );
    }
    text + &match drain.ends_in_ms {
        Some(left) => format!(
            "the drain ends in {}, or with `quoratectl {noun} undrain {name}`\n",
            ms(left)
        ),
        None => format!("`quoratectl {noun} undrain {name}` ends the drain\n"),
    }
}

/// One line for all services that fare alike. Those with a problem are all named.
fn describe_services(target: &Target, services: &[DrainedService]) -> String {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for it in services {
        let mut to = it.to.clone();
        to.sort();
        groups
            .entry((it.status(), to, &it.detail))
            .or_default()
            .push(it.service.clone());
    }

    let others = match target {
        Target::Region(_) => "",
        Target::Server(_) => "other servers of ",
    };
    let mut text = String::new();
    for ((status, to, detail), names) in groups {
        let fate = match status {
            DrainStatus::Due => format!("to {others}{}", to.join(" + ")),
            DrainStatus::Moving => format!("on the way to {others}{}", to.join(" + ")),
            DrainStatus::Waiting => "must wait".to_owned(),
            DrainStatus::Held | DrainStatus::Unspecified => "cannot move".to_owned(),
        };
        text += &match detail {
            Some(why) => format!("  {fate}: {} ({})\n", names.join(", "), printable(why)),
            None => format!("  {fate}: {}\n", some_of(&names)),
        };
    }
    text
}
