//! Users are sent to something dead, or would be if traffic had not moved.

use std::net::IpAddr;

use quorate_rules::{
    RegionName, Rule, ServiceState, Tally, TargetName, Topic, Verdict, join, name_all,
};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::survey::Survey;
use crate::incident::exposure::are_answers_known;
use crate::state::ClusterState;
use crate::status::failure::{cause_of_failure, cause_of_server_failure};
use crate::status::service::{FailoverStatus, dead_share, failover_status};
use crate::status::users::{Harm, excesses};

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::OVERLOAD,
    FindingKind::BLOCKED,
    FindingKind::REGION_DOWN,
    FindingKind::DEAD_SERVER,
];

const BLOCKED_TOPIC: NoticeTopic = NoticeTopic::new("blocked", Urgency::Critical);
pub(super) const REGION_DOWN_TOPIC: NoticeTopic = NoticeTopic::new("region-down", Urgency::Error);

impl FindingKind {
    pub const OVERLOAD: Self = Self(&Kind {
        in_service: Some(overload),
        notice: Some(
            NoticeRules::new(
                NoticeTopic::new("overload", Urgency::Critical).implied_by(BLOCKED_TOPIC),
                0,
                End::AtOnce("nothing has died of its traffic for a while"),
            )
            .alarm(),
        ),
        ..Kind::new(
            "overload",
            Condition::Overload,
            "Regions or servers fail one after another as they get traffic",
        )
    });
}

fn overload(survey: &Survey<'_>) -> Option<Finding> {
    let why = survey.state.placer(survey.service).overload()?;
    let finding = Finding::about(Topic::Overload(survey.name.clone()), why.to_string());
    Some(finding.with_command(survey.advice(Advice::SwitchList)))
}

impl FindingKind {
    pub const BLOCKED: Self = Self(&Kind {
        in_service: Some(blocked),
        notice: Some(
            NoticeRules::new(
                BLOCKED_TOPIC,
                10,
                End::OfService {
                    is_over: is_unblocked,
                    words: word_unblocked,
                },
            )
            .alarm(),
        ),
        ..Kind::new(
            "blocked",
            Condition::Down,
            "A rule keeps traffic on a region or a server that is dead, or fails more often than `fall` allows",
        )
    });
}

fn blocked(survey: &Survey<'_>) -> Option<Finding> {
    let Survey {
        state,
        service,
        name,
        ..
    } = *survey;
    let rule = survey.status.failover.blocked_by()?;
    let finding = |text: &str| {
        Finding::about(Topic::Blocked(name.clone()), text)
            .with_command(survey.advice(Advice::Explain))
    };

    let mut regions = service.config().regions.iter().map(|region| &region.name);
    if regions.all(|it| service.verdict(it) == Verdict::Down && !service.is_partly_up(it)) {
        let finding = finding("ALL regions are down, so no switch can help: repair one of them");
        let cause = service
            .primary()
            .and_then(|it| cause_of_failure(state, service, it));
        return Some(
            finding
                .because(cause)
                .with_command(survey.advice(Advice::Explain)),
        );
    }
    let finding = match service.dead_active_region() {
        Some(dead)
            if state
                .placer(service)
                .is_spread_over(&TargetName::region(dead)) =>
        {
            let finding = finding(&format!("{dead} is down, and stays in the records"));
            return Some(
                finding
                    .because(state.placer(service).overload()?.to_string())
                    .explained(Some(FindingKind::OVERLOAD)),
            );
        }
        Some(_) => finding(&format!("the rule {rule} blocks the failover")),
        None if dead_share(service).is_some() => finding(&format!(
            "the rule {rule} keeps a rollout's users in a dead region"
        )),
        None if service.dead_server_with_traffic().is_none() => {
            finding(&format!("the rule {rule} keeps users where requests fail"))
                .with_condition(Condition::Degraded)
        }
        None if rule == Rule::Addresses && service.pending().is_some() => {
            finding("a dead server stays in DNS while a switch runs its steps")
                .with_condition(Condition::DeadServer)
        }
        None => finding(&format!("the rule {rule} keeps a dead server in DNS"))
            .with_condition(Condition::DeadServer),
    };
    Some(match rule {
        Rule::Frozen if service.frozen().is_some() => {
            finding.with_command(survey.advice(Advice::Unfreeze))
        }
        Rule::Frozen => finding.with_command(Advice::UnfreezeCluster),
        _ => finding,
    })
}

impl ClusterState {
    /// A person who is woken has no other finding at hand, so this notice says all that `explain` does.
    pub(crate) fn word_block(&self, finding: &Finding, all: &[Finding]) -> Option<String> {
        if finding.kind != FindingKind::BLOCKED || finding.cause.is_some() {
            return None;
        }
        let dead_server = all
            .iter()
            .find(|it| it.kind == FindingKind::DEAD_SERVER && it.condition == finding.condition);
        let conclusion = self.explain(finding.service.as_ref()?, None)?.conclusion;
        Some(format!("{}. {conclusion}", dead_server.unwrap_or(finding)))
    }
}

/// A failover that is due ends the notice when it takes effect, unless somebody has taken the users away by hand.
fn is_unblocked(OpenNotice { state, service, .. }: &OpenNotice<'_>) -> bool {
    let is_harmless = |region| state.harm_in(service, region) == Harm::default();
    match failover_status(state, service) {
        FailoverStatus::NotNeeded => {
            service.config().observe_only
                || !may_serve_dead(service) && !may_serve_degraded(state, service)
        }
        FailoverStatus::Due => {
            are_answers_known(service) && service.config().regions.iter().all(is_harmless)
        }
        FailoverStatus::Blocked(_) | FailoverStatus::Unknown => false,
    }
}

/// Whether the records may have a dead address. After a restore, they may have any until they are read.
fn may_serve_dead(service: &ServiceState) -> bool {
    if service.placement().is_some() {
        return service.dead_server_with_traffic().is_some();
    }
    if service.has_drift() && service.error().is_none() {
        let mut found = service.delivery().found_targets();
        return found.any(|target| service.target_down_since(target).is_some());
    }
    service.config().regions.iter().any(|region| {
        let mut servers = service.address_verdicts(&region.name);
        !service.is_live(&region.name) || servers.any(|(_, it)| it.down_since().is_some())
    })
}

/// After an election, too few sites have reported to tell.
fn may_serve_degraded(state: &ClusterState, service: &ServiceState) -> bool {
    let mut all = service
        .active_regions()
        .flat_map(|region| excesses(state, service, region));
    all.any(|(target, excess)| {
        let is_known = excess.up > 0 && (excess.up + excess.down) * 2 > excess.sites;
        service.serves(&target) && !is_known
    })
}

fn word_unblocked(notice: &OpenNotice<'_>) -> String {
    let OpenNotice { state, service, .. } = *notice;
    if service.is_unconfirmed() {
        return notice.awaits_confirmation();
    }
    let active = service.primary().map_or("no region", RegionName::as_str);
    let frozen = if state.checks(service).is_frozen() {
        ", but automatic switches are stopped"
    } else {
        ""
    };
    format!("{active} is active, and no failover is blocked any more{frozen}")
}

impl FindingKind {
    pub const REGION_DOWN: Self = Self(&Kind {
        in_region: Some(|survey, region| survey.weigh(region, region_down(survey, &region.name))),
        notice: Some(NoticeRules::new(
            REGION_DOWN_TOPIC,
            0,
            End::OfRegion {
                is_over: |_, _| true,
                words: word_region_up,
            },
        )),
        stake: Some("users have one region less"),
        ..Kind::new("region-down", Condition::Warning, "A region is down")
    });
}

fn region_down(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    service.down_since(region)?;
    if state.is_only_fenced(service, region) {
        return None;
    }
    let mut text = format!("region {region} is down");
    // After an election all sites report again, which takes a moment.
    let tally = state.health(service).tally(region);
    if tally.verdict() == Verdict::Down {
        text += &format!(
            " (seen from {})",
            name_all(state.witnesses(service, region))
        );
    } else {
        text += " (by its last verdict: too few sites agree now)";
    }

    let condition = if survey.harm_in(region).is_down {
        Condition::Down
    } else if survey.left().any(|it| it == region) {
        Condition::FailedOver
    } else {
        Condition::Warning
    };
    let topic = Topic::RegionDown {
        service: survey.name.clone(),
        region: region.clone(),
    };
    Some(
        Finding::about(topic, text)
            .because(cause_of_failure(state, service, region))
            .with_condition(condition),
    )
}

fn word_region_up(
    OpenNotice { state, service, .. }: &OpenNotice<'_>,
    region: &RegionName,
) -> String {
    if service.down_since(region).is_some() && state.is_only_fenced(service, region) {
        return format!("region {region} answers again, and is fenced");
    }
    if service
        .dead_server_with_traffic()
        .is_some_and(|(its, _)| its == region)
    {
        return format!("region {region} is up in part, but the records still have a dead server");
    }
    let left_out = service.dropped_in(region);
    if !left_out.is_empty() {
        return format!(
            "region {region} serves from its live addresses, without {}",
            join(left_out, ", ")
        );
    }
    let Tally { up, sites, .. } = state.health(service).tally(region);
    format!("region {region} is up again ({up} of {sites} sites report it up)")
}

impl FindingKind {
    /// DNS answers a dead server of a live region.
    pub const DEAD_SERVER: Self = Self(&Kind {
        in_region: Some(|survey, region| survey.weigh(region, dead_servers(survey, &region.name))),
        notice: Some(
            NoticeRules::new(
                BLOCKED_TOPIC,
                10,
                End::OfRegion {
                    is_over: have_dead_servers_left,
                    words: |_, region| format!("DNS answers no dead server of {region} any more"),
                },
            )
            .alarm(),
        ),
        ..Kind::new(
            "dead-server",
            Condition::DeadServer,
            "A nameserver still answers a dead server",
        )
    });
}

pub(super) fn dead_servers(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey {
        state,
        service,
        status,
        ..
    } = *survey;
    let harm = survey.harm_in(region);
    if harm.is_down || !harm.has_dead_part() {
        return None;
    }
    let dead = &harm.dead_servers;
    let is_placed = |address: &IpAddr| service.serves(&TargetName::server(region, *address));
    let place = if dead.iter().any(is_placed) {
        "still in the records"
    } else {
        "still answered by DNS"
    };
    let text = match dead.len() {
        0 => format!("an earlier value of {region} is down, and {place}"),
        1 => format!("{} is down, and {place}", dead[0]),
        _ => format!("{} are down, and {place}", join(dead, " and ")),
    };

    // Its own notice is for the cases that have no other alarm, and no switch that is about to end them.
    let is_alone = status.failover.blocked_by().is_none()
        && status.stalled.is_none()
        && (status.drift.is_none() || state.version().number.logs_found_targets())
        && service.open().is_none()
        && !service.is_only_observed();
    let cause = cause_of_server_failure(state, service, region, &dead.iter().copied().collect());
    let finding = survey.finding(FindingKind::DEAD_SERVER, region.as_str(), text);
    Some(finding.because(cause).with_notice_if(is_alone))
}

/// An election hides the failures of a server that has never passed.
fn have_dead_servers_left(
    OpenNotice { state, service, .. }: &OpenNotice<'_>,
    name: &RegionName,
) -> bool {
    let Some(region) = service.config().region(name) else {
        return true;
    };
    let mut unproven = state.health(service).unproven_servers(region).into_iter();
    let may_be_dead = unproven.any(|address| service.serves(&TargetName::server(name, address)));
    service.config().observe_only || !state.harm_in(service, region).has_dead_part() && !may_be_dead
}
