//! The details of the cluster and of a service, as JSON. Sentences are made here, so that the browser only arranges them.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::timeline::{self, Time};
use crate::grpc::{Cluster, ReadInfo, Standing, convert, steps};
use quorate_base::runtime::WallClock;
use quorate_core::{
    FLAPPING, NextMove, NodeId, RegionName, ServiceName, ServiceState, Site, State, StepHold,
    StepWait, Verdict, millis,
};
use quorate_probe::RECENT_CHECKS;
use quorate_proto::raft::{Check, EndpointChecks};
use quorate_proto::v1::{self, ListMembersResponse, MemberHealth, MemberRole, Phase};

/// Sent every second, so that the browser knows the age of everything else.
#[derive(Serialize)]
pub(super) struct Now {
    log_ms: u64,
    wall_ms: u64,
    /// When each site last reported, in log time.
    reported: BTreeMap<Site, u64>,
    /// Time since this node last heard from a leader.
    leader_age_ms: Option<u64>,
}

#[derive(Default, Serialize)]
pub(super) struct ClusterPart {
    name: String,
    node: NodeId,
    release: &'static str,
    leader: Option<NodeId>,
    /// What keeps the whole cluster from doing its work.
    problems: Vec<Problem>,
    members: Vec<v1::MemberStatus>,
    /// Why a site does not trust its own network.
    blind: BTreeMap<Site, String>,
    services: Vec<ServiceName>,
    commands: Vec<Command>,
}

impl ClusterPart {
    /// Removes what grows with the number of services, and returns their names.
    pub fn take_long_lists(&mut self) -> Vec<ServiceName> {
        const NAMED_ERRORS: usize = 3;
        for member in &mut self.members {
            let errors = &mut member.write_errors;
            if errors.len() > NAMED_ERRORS {
                let others = errors.drain(NAMED_ERRORS..).len();
                errors.push(format!("{others} more: see `quoratectl member list`"));
            }
        }
        std::mem::take(&mut self.services)
    }

    pub fn has_unwell_node(&self) -> bool {
        let is_unwell = |member: &v1::MemberStatus| {
            member.health() != MemberHealth::Ok || !member.write_errors.is_empty()
        };
        !self.blind.is_empty() || self.members.iter().any(is_unwell)
    }
}

#[derive(Serialize)]
pub(super) struct ServicePart {
    status: Status,
    /// What is active, and whether it is up.
    headline: String,
    is_protected: bool,
    /// What happens if the active region fails.
    protection: String,
    problems: Vec<Problem>,
    /// When each verdict last changed, in log time.
    since: BTreeMap<RegionName, u64>,
    /// What is probed in each region.
    endpoints: BTreeMap<RegionName, Vec<String>>,
    explanation: v1::ExplainResponse,
    nameservers: Option<Nameservers>,
    /// Of the last switch that had any.
    steps: Option<v1::StepProgress>,
    commands: Vec<Command>,
}

/// How the active region does, for the badge of a service.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Up,
    Down,
    Undecided,
    Switching,
}

/// Something that a person must know.
#[derive(Serialize)]
struct Problem {
    /// Traffic cannot move, or does not reach a region that is up.
    is_urgent: bool,
    text: String,
}

/// What every nameserver answered after a switch.
#[derive(Serialize)]
struct Nameservers {
    epoch: u64,
    at: Time,
    answers: Vec<v1::NameserverAnswer>,
}

#[derive(Serialize)]
struct Command {
    purpose: String,
    command: String,
}

/// The last checks of a service by region and site. There is one list for each probe. A check is the time that it took in ms, which
/// is negative if it failed.
type Checks<'c> = BTreeMap<&'c RegionName, BTreeMap<&'c Site, Vec<Vec<i64>>>>;

/// The last checks of every node that answers.
pub(super) type AllChecks = BTreeMap<NodeId, Vec<EndpointChecks>>;

/// The parts of `/events` by name. A part is the same text as long as nothing in it changes.
pub(super) fn events(cluster: &dyn Cluster, checks: &AllChecks) -> BTreeMap<String, String> {
    let changes = cluster.verdict_changes();
    let standing = cluster.standing();
    let members = members(cluster, &standing);
    let by_endpoint = by_endpoint(checks);
    let mut parts = BTreeMap::new();
    cluster.with_state(&mut |state, read| {
        parts.insert("now".to_owned(), json(&now(state, read)));
        parts.insert(
            "cluster".to_owned(),
            json(&cluster_part(state, &members, &standing)),
        );
        parts.insert(
            "timeline".to_owned(),
            json(&timeline::events(state, &changes, None, timeline::LONGEST)),
        );
        for (name, service) in state.services() {
            parts.insert(
                format!("service/{name}"),
                json(&service_part(state, service, members.leader.is_some())),
            );
            parts.insert(
                format!("checks/{name}"),
                json(&recent_checks(state, service, &by_endpoint)),
            );
        }
    });
    parts
}

pub(super) fn members(cluster: &dyn Cluster, standing: &Standing) -> ListMembersResponse {
    let mut members = cluster.membership();
    // A leader that no quorum of the cluster follows switches nothing.
    if *standing != Standing::Current {
        members.leader = None;
    }
    members
}

pub(super) fn by_endpoint(checks: &AllChecks) -> BTreeMap<(NodeId, u32), &[Check]> {
    let mut by_endpoint = BTreeMap::new();
    for (node, endpoints) in checks {
        by_endpoint.extend(
            endpoints
                .iter()
                .map(|checks| ((*node, checks.endpoint), checks.checks.as_slice())),
        );
    }
    by_endpoint
}

pub(super) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("these types have names as keys")
}

pub(super) fn now(state: &State, read: ReadInfo) -> Now {
    let reported = state.voters().iter().filter_map(|(node, site)| {
        let observations = state
            .observations()
            .get(node)
            .filter(|it| it.term == state.position().term)?;
        Some((site.clone(), observations.received_at.0))
    });
    Now {
        log_ms: read.log_time_ms,
        wall_ms: millis(WallClock::default().now()),
        reported: reported.collect(),
        leader_age_ms: read.age_ms,
    }
}

pub(super) fn cluster_part(
    state: &State,
    members: &ListMembersResponse,
    standing: &Standing,
) -> ClusterPart {
    let blind = state
        .self_checks()
        .into_values()
        .filter_map(|check| Some((check.site, check.blind?)));
    let blind: BTreeMap<_, _> = blind.collect();
    let mut problems = match standing {
        Standing::Retired(why) => vec![Problem {
            is_urgent: true,
            text: format!("This page is outdated, because {why}."),
        }],
        Standing::Current | Standing::Stale => leader_problem(members),
    };
    if let Some(freeze) = state.freeze() {
        let text = format!(
            "Automatic switches of all services are frozen by {}: {}.",
            freeze.by, freeze.reason
        );
        problems.push(Problem {
            is_urgent: false,
            text,
        });
    }
    let (drains, undrain): (Vec<_>, Vec<_>) = drains(state).unzip();
    problems.extend(drains);
    if state.voters().values().collect::<BTreeSet<_>>().len() == 1 {
        problems.push(Problem {
            is_urgent: false,
            text: "One site is no quorum: a fault of its own network looks like an outage. A cluster needs three sites.".to_owned(),
        });
    }
    for (site, reason) in &blind {
        let text = format!("The site {site} is blind, so its opinions do not count: {reason}.");
        problems.push(Problem {
            is_urgent: false,
            text,
        });
    }
    for member in members.members.iter().filter(|_| members.leader.is_some()) {
        let (id, site, health) = (member.id, &member.site, member.health());
        if health != MemberHealth::Ok {
            problems.push(Problem {
                is_urgent: false,
                text: format!("Node {id} in {site} is {health}: see Nodes."),
            });
        } else if !member.write_errors.is_empty() {
            let text = format!(
                "Node {id} in {site} cannot write all records or tables, so it should not lead: see Nodes."
            );
            problems.push(Problem {
                is_urgent: false,
                text,
            });
        }
    }
    let freeze = match state.freeze() {
        None => command(
            "Stop all automatic switches",
            "quoratectl freeze --reason 'WHY'",
        ),
        Some(_) => command("Allow automatic switches again", "quoratectl unfreeze"),
    };
    let home = state
        .services()
        .values()
        .any(|service| service.away_since().is_some())
        .then(|| {
            command(
                "Bring all services back to their first regions",
                "quoratectl switch home",
            )
        });
    ClusterPart {
        name: members.cluster.clone(),
        node: members.answered_by,
        release: env!("CARGO_PKG_VERSION"),
        leader: members.leader,
        problems,
        members: members.members.iter().map(without_progress).collect(),
        blind,
        services: state.services().keys().cloned().collect(),
        commands: undrain.into_iter().chain(home).chain([freeze]).collect(),
    }
}

/// Each drain, and the command that ends it.
fn drains(state: &State) -> impl Iterator<Item = (Problem, Command)> {
    let regions = state
        .drains()
        .iter()
        .map(|(region, drain)| ("region", region.to_string(), drain.describe(region)));
    let servers = state.server_drains().iter().map(|(address, drain)| {
        (
            "server",
            address.to_string(),
            drain.describe_server(*address),
        )
    });
    regions.chain(servers).map(|(noun, name, why)| {
        let problem = Problem {
            is_urgent: false,
            text: format!("{why}."),
        };
        (
            problem,
            command(
                &format!("Let traffic return to {name}"),
                format!("quoratectl {noun} undrain {name}"),
            ),
        )
    })
}

/// A member without the figures that change with every log entry.
fn without_progress(member: &v1::MemberStatus) -> v1::MemberStatus {
    v1::MemberStatus {
        applied_index: None,
        matched_index: None,
        silent_ms: None,
        ..member.clone()
    }
}

/// Why nothing can switch, if no node leads.
fn leader_problem(members: &ListMembersResponse) -> Vec<Problem> {
    if members.leader.is_some() {
        return vec![];
    }
    let voters: Vec<_> = members
        .members
        .iter()
        .filter(|member| member.role() == MemberRole::Voter)
        .collect();
    let silent = [MemberHealth::Silent, MemberHealth::Refused];
    let connected = voters
        .iter()
        .filter(|member| !silent.contains(&member.health()))
        .count();
    let needed = voters.len() / 2 + 1;
    let text = if voters.is_empty() {
        "This node is in no cluster yet. Run `quoratectl member init` for a new cluster, or `quoratectl member add` at \
         the nodes of an existing one."
            .to_owned()
    } else if connected < needed {
        format!(
            "No quorum: this node reaches {connected} of {} voting nodes, itself included, and {needed} are needed. \
             Nothing switches, and DNS stays as it is. Start the other nodes, or repair the network between them.",
            voters.len()
        )
    } else {
        "No leader: an election is under way. Nothing switches until it ends.".to_owned()
    };
    vec![Problem {
        is_urgent: true,
        text,
    }]
}

pub(super) fn service_part(state: &State, service: &ServiceState, has_leader: bool) -> ServicePart {
    let explanation = state.explain(&service.config().name, None);
    let explanation =
        explanation.map(|explanation| convert::explanation(state, service, explanation));
    let mut explanation = explanation.unwrap_or_default();
    let mut verdict = explanation
        .verdict
        .take()
        .unwrap_or_else(|| convert::service_verdict(state, service));
    for region in &mut verdict.regions {
        // `since` says the same, and does not change by itself.
        region.since_ms = 0;
    }
    let (mut status, mut headline) = headline(service, verdict.phase());
    let mut protection = protection(state, service, &verdict);
    if !has_leader {
        status = Status::Undecided;
        headline = format!("Unknown without a leader. Last known: {headline}");
        let advice = "If the active region is down, change the record at your DNS provider.";
        protection = Err(format!(
            "Not protected: without a leader, nothing switches. {advice}"
        ));
        // What the sites reported once must not look like the present.
        for region in &mut verdict.regions {
            region.verdict = v1::Verdict::Undecided.into();
            region.degraded = None;
            for opinion in &mut region.opinions {
                opinion.reason = format!("last known: {}", opinion.opinion());
                opinion.opinion = v1::Opinion::Unknown.into();
            }
        }
        explanation.conclusion = format!(
            "Without a leader, nothing switches. Last known: {}",
            explanation.conclusion
        );
    }
    let is_protected = protection.is_ok();
    let (Ok(protection) | Err(protection)) = protection;
    let since = service
        .verdicts()
        .iter()
        .map(|(region, current)| (region.clone(), current.since.0))
        .collect();
    let mut problems = problems(service, &verdict);
    if matches!(status, Status::Down) {
        problems.insert(
            0,
            Problem {
                is_urgent: true,
                text: headline.clone(),
            },
        );
    }
    explanation.verdict = Some(verdict);
    let endpoints = service.config().regions.iter().map(|region| {
        let probes = region.probes.iter().map(|probe| probe.check.to_string());
        (region.name.clone(), probes.collect())
    });
    ServicePart {
        status,
        headline,
        is_protected,
        protection,
        problems,
        since,
        endpoints: endpoints.collect(),
        explanation,
        nameservers: nameservers(service),
        steps: service
            .switches()
            .find_map(|switch| steps::progress(state, service, switch)),
        commands: commands(state, service),
    }
}

pub(super) fn recent_checks<'s>(
    state: &'s State,
    service: &'s ServiceState,
    checks: &BTreeMap<(NodeId, u32), &[Check]>,
) -> Checks<'s> {
    let mut by_region = Checks::new();
    for (region, endpoints) in service.config().regions.iter().zip(service.endpoints()) {
        let by_site = by_region.entry(&region.name).or_default();
        for (node, site) in state.voters() {
            for endpoint in endpoints {
                let recent = checks
                    .get(&(*node, endpoint.0))
                    .copied()
                    .unwrap_or_default();
                // Another node may send any number.
                let recent = recent.iter().take(RECENT_CHECKS).map(|check| {
                    let took = i64::from(check.took_ms.max(1));
                    if check.passed { took } else { -took }
                });
                by_site.entry(site).or_default().push(recent.collect());
            }
        }
    }
    by_region
}

fn headline(service: &ServiceState, phase: Phase) -> (Status, String) {
    let Some(placement) = service.placement() else {
        let text = if service.config().has_records() {
            "Quorate has not read the record yet, so no region is active."
        } else {
            "No region is active yet."
        };
        return (Status::Undecided, text.to_owned());
    };
    let target = &placement.primary;
    if let Some(pending) = service.pending() {
        let health = if service.is_live(target) {
            ""
        } else {
            ", which is down"
        };
        let text = format!(
            "A switch to {} is pending. Traffic is still in {target}{health}.",
            pending.to
        );
        return (Status::Switching, text);
    }
    if let Some(open) = service.open().filter(|_| !service.is_only_observed()) {
        let route = match &open.from {
            _ if !placement.is_plain() || open.cause.region().is_some() => {
                format!("The records change to {placement}")
            }
            Some(from) if from != target => format!("Traffic moves from {from} to {target}"),
            _ => format!("The record of {target} is being written"),
        };
        let progress = match phase {
            _ if open.answered().is_some() => {
                "the nameservers answer the new record, and steps are left"
            }
            Phase::Written => {
                "the DNS provider has the new record, and some nameservers do not answer it yet"
            }
            _ => "the DNS provider has not accepted the new record yet",
        };
        return (Status::Switching, format!("{route}: {progress}."));
    }

    // Of several regions with traffic, the worst one counts.
    let with = |verdict| {
        placement
            .active()
            .find(|region| service.verdict(region) == verdict)
    };
    let target = with(Verdict::Down)
        .or_else(|| with(Verdict::Undecided))
        .unwrap_or(target);
    match service.verdict(target) {
        Verdict::Up if !placement.is_plain() => {
            (Status::Up, format!("Active and up: {placement}."))
        }
        Verdict::Up => (Status::Up, format!("{target} is active and up.")),
        Verdict::Down => (Status::Down, format!("{target} is active and down.")),
        Verdict::Undecided => (
            Status::Undecided,
            format!("{target} is active. Too few sites agree on whether it is up."),
        ),
    }
}

/// What happens if the active region fails, or why nothing would happen.
fn protection(
    state: &State,
    service: &ServiceState,
    verdict: &v1::ServiceVerdict,
) -> Result<String, String> {
    if let Some(why) = &verdict.not_protected {
        return Err(format!("Not protected: {why}."));
    }
    let failover = state.drill_intent(&service.config().name, None);
    let to = failover
        .ok_or("Not protected: there is no second region.")?
        .to;
    let risk = if verdict.at_risk.is_some() {
        " At risk: it would not if one more node died."
    } else {
        ""
    };
    let has_several = service
        .placement()
        .is_some_and(|placement| !placement.beside.is_empty());
    if has_several && service.config().has_records() {
        return Ok(format!(
            "Protected: if one region fails, the others take its traffic.{risk}"
        ));
    }
    let to = if service.is_drained(&to) {
        format!("the drained region {to}")
    } else {
        to.to_string()
    };
    Ok(if service.config().has_records() {
        format!("Protected: if it fails, traffic moves to {to}.{risk}")
    } else {
        format!(
            "If it fails, the nodes answer that {to} is active. The service has no records, so Quorate does not see whether DNS follows.{risk}"
        )
    })
}

fn problems(service: &ServiceState, verdict: &v1::ServiceVerdict) -> Vec<Problem> {
    let mut problems = vec![];
    let mut add = |is_urgent, text| problems.push(Problem { is_urgent, text });
    if let Some(why) = &verdict.no_writes {
        add(true, format!("No test commit arrives, so {why}."));
    }
    for warning in &verdict.watchdog_warnings {
        add(false, format!("Writes are at risk: {warning}."));
    }
    if let Some(why) = &verdict.stalled {
        let what = if service.open().or(service.pending()).is_some() {
            "The switch does not finish"
        } else {
            "A record needs attention"
        };
        add(true, format!("{what}: {why}."));
    }
    if let Some(rule) = &verdict.blocked_by {
        let effect = if service.dead_active_region().is_some() {
            "blocks the failover"
        } else {
            "keeps a dead server in DNS"
        };
        add(true, format!("The rule {rule} {effect}."));
    }
    if let Some(why) = &verdict.overload {
        add(true, format!("Overload: {why}."));
    }
    for why in &verdict.flapping_servers {
        add(false, format!("{why}."));
    }
    if let Some(drift) = &verdict.drift {
        add(
            true,
            format!("The record was changed outside Quorate: {drift}."),
        );
    }
    // A freeze of the whole cluster is reported once.
    if let Some(why) = verdict
        .frozen
        .as_ref()
        .filter(|_| service.frozen().is_some())
    {
        add(false, format!("Automatic switches are off: {why}."));
    }
    for region in &verdict.regions {
        if !region.dropped_addresses.is_empty() {
            add(
                false,
                format!(
                    "{} serves without {}.",
                    region.region,
                    region.dropped_addresses.join(", ")
                ),
            );
        }
        if let Some(why) = &region.degraded {
            add(false, format!("{} is degraded: {why}.", region.region));
        }
        for warning in &region.warnings {
            add(
                false,
                format!("A warning about {}: {}.", region.region, warning.text),
            );
        }
    }
    if verdict.recent_automatic_switches >= FLAPPING {
        let count = verdict.recent_automatic_switches;
        add(
            false,
            format!("{count} automatic switches in the last hour: a region goes up and down."),
        );
    }
    problems
}

fn nameservers(service: &ServiceState) -> Option<Nameservers> {
    // Earlier answers are about records that the service has dropped.
    if !service.config().has_records() {
        return None;
    }
    let switch = service
        .switches()
        .find(|switch| !switch.evidence.answers.is_empty())?;
    let at = switch.answered().unwrap_or(switch.authorised);
    Some(Nameservers {
        epoch: switch.epoch.0,
        at: at.into(),
        answers: convert::evidence(switch).answers,
    })
}

fn command(purpose: &str, command: impl Into<String>) -> Command {
    Command {
        purpose: purpose.to_owned(),
        command: command.into(),
    }
}

/// What lets the steps go on. Each command names its epoch, because it may be pasted much later.
fn step_commands(state: &State, service: &ServiceState) -> Vec<Command> {
    let name = &service.config().name;
    let options = format!("--expected-epoch {} --wait", service.newest_epoch());
    match state.next_move(service) {
        Some(
            NextMove::Hold(StepHold::Approval { .. })
            | NextMove::Wait(StepWait::LongerOutage { .. }),
        ) => {
            vec![command(
                "Approve the switch",
                format!("quoratectl switch approve {name} {options}"),
            )]
        }
        Some(NextMove::Hold(StepHold::Check { step, .. })) => vec![command(
            &format!("Check {step} again"),
            format!("quoratectl switch retry {name} {options}"),
        )],
        Some(NextMove::Hold(StepHold::Failed { step, .. })) => vec![
            command(
                &format!("Run {step} again"),
                format!("quoratectl switch retry {name} {options}"),
            ),
            command(
                &format!("Go on without {step}, once you have done its work"),
                format!("quoratectl switch skip {name} {step} --reason 'WHY' {options}"),
            ),
        ],
        _ => vec![],
    }
}

/// What an operator may want to type for this service now.
fn commands(state: &State, service: &ServiceState) -> Vec<Command> {
    let name = &service.config().name;
    let mut commands = step_commands(state, service);
    if let Ok(back) = service.abort_target() {
        let abort = format!("quoratectl switch abort {name} --reason 'WHY' --wait");
        commands.push(command(
            &format!("Abort the switch, and return to {back}"),
            abort,
        ));
    }
    for region in service
        .config()
        .regions
        .iter()
        .filter(|region| Some(&region.name) != service.writer())
    {
        if let Some(switch) = state.switch_command(service, &region.name) {
            let moved = if service.config().is_active_active() {
                "the lease for jobs"
            } else {
                "traffic"
            };
            commands.push(command(
                &format!("Move {moved} to {}", region.name),
                format!("{switch} --reason 'WHY' --wait"),
            ));
        }
    }
    commands.push(match service.frozen() {
        None => command(
            "Stop automatic switches",
            format!("quoratectl freeze {name} --reason 'WHY'"),
        ),
        Some(_) => command(
            "Allow automatic switches again",
            format!("quoratectl unfreeze {name}"),
        ),
    });
    commands.push(command(
        "Rehearse a failover, without a change",
        format!("quoratectl switch drill {name}"),
    ));
    commands
}
