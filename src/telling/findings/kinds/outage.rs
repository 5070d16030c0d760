//! Users are sent to something dead, or would be if traffic had not moved.

use quorate_rules::{RegionName, Rule, ServiceState, Tally, TargetName, Topic, Verdict, join};

use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::survey::Survey;
use crate::incident::exposure::sends_users_to;
use crate::state::ClusterState;
use crate::status::failure::cause_of_failure;
use crate::status::service::{FailoverStatus, failover_status};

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
        ..Kind::new("overload", Condition::Overload)
    });
}

fn overload(survey: &Survey<'_>) -> Option<Finding> {
    let why = survey.state.placer(survey.service).overload()?;
    let finding = Finding::about(Topic::Overload(survey.name.clone()), why.to_string());
    Some(finding.with_command(survey.command("switch list")))
}

impl FindingKind {
    /// A rule keeps traffic on a dead region or server.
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
        ..Kind::new("blocked", Condition::Down)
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
        Finding::about(Topic::Blocked(name.clone()), text).with_command(survey.command("explain"))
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
                .with_command(survey.command("verdict get")),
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
        None => finding(&format!("the rule {rule} keeps a dead server in DNS"))
            .with_condition(Condition::DeadServer),
    };
    Some(match rule {
        Rule::Frozen if service.frozen().is_some() => {
            finding.with_command(survey.command("unfreeze"))
        }
        Rule::Frozen => finding.with_command("unfreeze"),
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

/// A failover that is due ends the notice when it is decided.
fn is_unblocked(OpenNotice { state, service, .. }: &OpenNotice<'_>) -> bool {
    failover_status(state, service) == FailoverStatus::NotNeeded
        && (service.config().observe_only || !may_serve_dead(service))
}

/// Whether the records may have a dead address. After a restore, they may have any until they are read.
fn may_serve_dead(service: &ServiceState) -> bool {
    if service.placement().is_some() {
        return service.dead_server_with_traffic().is_some();
    }
    service.config().regions.iter().any(|region| {
        let mut servers = service.address_verdicts(&region.name);
        !service.is_live(&region.name) || servers.any(|(_, it)| it.down_since().is_some())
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
        ..Kind::new("region-down", Condition::Warning)
    });
}

fn region_down(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    service.down_since(region)?;
    let mut text = format!("region {region} is down");
    // After an election all sites report again, which takes a moment.
    let tally = state.health(service).tally(region);
    if tally.verdict() == Verdict::Down {
        text += &format!(" ({} of {} sites report it down)", tally.down, tally.sites);
    }

    // A record that still answers it is a matter of moments, unless it is stuck.
    let is_stuck = survey.status.stalled.is_some() || survey.status.drift.is_some();
    let condition = if service.has_traffic(region)
        || is_stuck && sends_users_to(service, region, state.log_time())
    {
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
    /// A dead server of a live region has traffic.
    pub const DEAD_SERVER: Self = Self(&Kind {
        in_region: Some(|survey, region| survey.weigh(region, dead_servers(survey, &region.name))),
        ..Kind::new("dead-server", Condition::DeadServer)
    });
}

pub(super) fn dead_servers(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let service = survey.service;
    if !service.has_traffic(region) || !service.is_live(region) {
        return None;
    }
    let dead = service.address_verdicts(region).filter(|(address, it)| {
        it.down_since().is_some() && !service.dropped_in(region).contains(address)
    });
    let dead: Vec<_> = dead.map(|(address, _)| address).collect();
    let verb = match dead.len() {
        0 => return None,
        1 => "is",
        _ => "are",
    };
    let text = format!(
        "{} {verb} down, and still in the records",
        join(dead, " and ")
    );
    let finding = survey.finding(FindingKind::DEAD_SERVER, region.as_str(), text);
    Some(finding.because(cause_of_failure(survey.state, service, region)))
}
