//! Regions and servers that people have taken out of service.

use quorate_rules::{RegionName, Sabotage, ServiceState, TargetName, Topic, human_duration};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::end::has_ended;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::kinds::outage::REGION_DOWN_TOPIC;
use crate::findings::survey::Survey;
use crate::findings::topic::TopicMeaning;
use crate::state::ClusterState;
use crate::status::readiness::Defect;
use crate::status::step_defects::StepDefect;
use crate::status::survivors::Gap;
pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::STOPPED_EARLY,
    FindingKind::DRAIN_UNFINISHED,
    FindingKind::STANDBY_DRAINED,
    FindingKind::DRAIN,
];

const DRAIN_TOPIC: NoticeTopic = NoticeTopic::new("drain", Urgency::Warning);

impl FindingKind {
    /// A drained region or server is down, and resolvers still have its address.
    pub const STOPPED_EARLY: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(stopped_early(survey, &region.name))),
        notice: Some(NoticeRules::new(
            REGION_DOWN_TOPIC,
            0,
            End::OfRegion {
                is_over: |_, _| true,
                words: word_stop_over,
            },
        )),
        ..Kind::new(
            "stopped-early",
            Condition::DeadServer,
            "A drained region or server stopped before the TTL had expired",
        )
    });
}

/// What was down before its drain has had its alarm.
fn stopped_early(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    let of_region = state.drains().get(region);
    let whole = (
        TargetName::region(region),
        service.down_since(region),
        of_region,
    );
    let servers = service.address_verdicts(region).map(|(address, it)| {
        let drain = state.server_drains().get(&address).or(of_region);
        (TargetName::server(region, address), it.down_since(), drain)
    });
    let (target, left) =
        std::iter::once(whole)
            .chain(servers)
            .find_map(|(target, down_since, drain)| {
                let is_after_drain = drain?.since.at < down_since?;
                let left = state.time_in_caches(survey.name, &target)?;
                (is_after_drain && !state.is_forwarded(service, &target)).then_some((target, left))
            })?;

    let text = format!(
        "{target} has stopped too soon after its drain: resolvers may send users there for another {}, so start it again",
        human_duration(left)
    );
    let command = if of_region.is_some() {
        Advice::RegionList
    } else {
        Advice::ServerList
    };
    Some(
        survey
            .finding(FindingKind::STOPPED_EARLY, region.as_str(), text)
            .with_command(command),
    )
}

fn word_stop_over(notice: &OpenNotice<'_>, region: &RegionName) -> String {
    if notice.state.version().number.hashes_telling() {
        return has_ended(notice.topic);
    }
    format!("users no longer reach what had stopped too soon in {region}")
}

impl FindingKind {
    pub const DRAIN_UNFINISHED: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(unfinished_drain(survey, &region.name))),
        notice: Some(NoticeRules::new(DRAIN_TOPIC, 300, End::Plain)),
        stake: Some("users have not left yet"),
        ..Kind::new(
            "drain-unfinished",
            Condition::Warning,
            "A drained region or server still has traffic",
        )
    });
}

fn unfinished_drain(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let (text, command) = if survey.service.is_drained(region) && survey.service.has_traffic(region)
    {
        (
            format!("{region} is drained, and still gets traffic"),
            Advice::RegionList,
        )
    } else if survey.service.serves_drained(region) {
        (
            format!("a drained server of {region} still gets traffic"),
            Advice::ServerList,
        )
    } else {
        return None;
    };
    let finding = survey.finding(FindingKind::DRAIN_UNFINISHED, region.as_str(), text);
    Some(finding.with_command(command).planned_if(true))
}

impl FindingKind {
    pub const STANDBY_DRAINED: Self = Self(&Kind {
        in_service: Some(standby_drained),
        ..Kind::new(
            "standby-drained",
            Condition::AtRisk,
            "Only a drained region could take over",
        )
    });
}

fn standby_drained(survey: &Survey<'_>) -> Option<Finding> {
    let service = survey.service;
    let live = || service.others().filter(|it| service.is_live(it));
    if !survey.status.readiness.defects.is_empty()
        || !live().all(|it| service.counts_as_drained(it))
    {
        return None;
    }
    let standby = live().next()?;
    let text = format!("only the drained region {standby} could take over");
    let command = if service.is_drained(standby) {
        Advice::RegionList
    } else {
        Advice::ServerList
    };
    Some(
        survey
            .finding(FindingKind::STANDBY_DRAINED, "", text)
            .with_command(command)
            .planned_if(live().all(|region| service.is_out_of_service(region))),
    )
}

impl FindingKind {
    pub const DRAIN: Self = Self(&Kind {
        in_cluster: Some(drains),
        notice: Some(NoticeRules::new(
            DRAIN_TOPIC,
            0,
            End::OfCluster {
                is_over: |_, _| true,
                words: word_undrained,
            },
        )),
        ..Kind::new(
            "drain",
            Condition::Fine,
            "Somebody has drained a region or a server",
        )
    });
}

fn drains(state: &ClusterState) -> Vec<Finding> {
    let regions = state.drains().iter().map(|(region, drain)| {
        Finding::about(
            Topic::Drain(region.clone()),
            drain.describe(region).to_string(),
        )
        .with_command(Advice::RegionList)
    });
    let servers = state.server_drains().iter().map(|(address, drain)| {
        Finding::about(
            Topic::ServerDrain(*address),
            drain.describe_server(*address).to_string(),
        )
        .with_command(Advice::ServerList)
    });
    regions
        .chain(servers)
        .map(|finding| finding.planned_if(true))
        .collect()
}

fn word_undrained(_: &ClusterState, topic: &Topic) -> String {
    let what = if matches!(topic, Topic::ServerDrain(_)) {
        "server"
    } else {
        "region"
    };
    format!("{what} {} is not drained any more", topic.subject())
}

impl ClusterState {
    /// Whether people have taken a region out of service, so that its health is their own affair.
    pub(crate) fn is_set_aside(&self, service: &ServiceState, region: &RegionName) -> bool {
        service.is_out_of_service(region)
            && !service.has_traffic(region)
            && !self.has_visitors(service, &TargetName::region(region))
            && !Sabotage::RingForDrained.active()
    }

    /// Whether a defect lies in a region that people have drained, or that a planned switch has fenced.
    pub(crate) fn follows_from_plan(&self, service: &ServiceState, defect: &Defect) -> bool {
        let is_aside = |region| {
            self.is_set_aside(service, region)
                || self.is_fenced_by_plan(service, region)
                || self.awaits_rejoin(service, region)
        };
        match defect {
            Defect::Standby { region, .. }
            | Defect::Unproven { region, .. }
            | Defect::Steps(StepDefect::Fails { to: region, .. }) => is_aside(region),
            Defect::Setup(finding) => finding.region.as_ref().is_some_and(is_aside),
            Defect::Steps(StepDefect::Watchdog(obstacle)) => {
                obstacle.region().is_some_and(is_aside)
            }
            Defect::Nodes(Gap::NoStandby { .. } | Gap::ShakyStandby) => {
                service.others().all(is_aside)
            }
            Defect::MinActive(_) => {
                service.others().any(is_aside)
                    && service
                        .others()
                        .all(|it| service.is_active(it) || is_aside(it))
            }
            _ => false,
        }
    }
}
