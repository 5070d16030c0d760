//! Users who still get an address that traffic has left.

use std::time::Duration;

use quorate_rules::{Region, RegionName, ServiceState, TargetName, human_duration, join};

use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{FindingKind, Kind};
use crate::findings::survey::Survey;
use crate::state::ClusterState;
use crate::status::users::Harm;

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::CACHED,
    FindingKind::FORWARDED,
    FindingKind::NOT_FORWARDED,
];

impl FindingKind {
    pub const CACHED: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(cached(survey, &region.name))),
        ..Kind::new(
            "cached",
            Condition::FailedOver,
            "Resolvers still send some users to a dead region or server, until the TTL ends",
        )
    });

    pub const FORWARDED: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(forwarded(survey, region))),
        ..Kind::new(
            "forwarded",
            Condition::Moved,
            "A web server forwards the users who still get its address",
        )
    });

    pub const NOT_FORWARDED: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(not_forwarded(survey, &region.name))),
        ..Kind::new(
            "not-forwarded",
            Condition::Warning,
            "A web server has stopped forwarding, and users still get its address",
        )
    });
}

fn not_forwarded(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let has_stopped = survey.state.has_stopped_forwarding(survey.service, region);
    has_stopped.then(|| {
        let text = format!("a web server of {region} has stopped forwarding its visitors");
        let finding = survey.finding(FindingKind::NOT_FORWARDED, region.as_str(), text);
        finding.because("see whether it runs, and read its error log".to_owned())
    })
}

fn forwarded(survey: &Survey<'_>, region: &Region) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    let name = &region.name;
    let mut servers = state.forwarded_servers(service);
    servers.retain(|address| region.has_address(*address));
    let who = if state.is_forwarded(service, &TargetName::region(name)) {
        name.to_string()
    } else {
        servers.first()?;
        format!("{} in {name}", join(&servers, " and "))
    };
    let text = format!("visitors of {who} are forwarded");
    let finding = survey.finding(FindingKind::FORWARDED, name.as_str(), text);
    Some(finding.because("keep that web server running until DNS caches have followed".to_owned()))
}

pub(super) fn cached(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    let left = state.errors_from_caches(service, region)?;
    if *survey.harm_in(region) != Harm::default() {
        return None;
    }
    let (what, condition) = if service.has_traffic(region) {
        (format!("a dead server of {region}"), Condition::Warning)
    } else if service
        .switches()
        .next()
        .is_some_and(|last| last.left_region() == Some(region))
    {
        (region.to_string(), Condition::FailedOver)
    } else {
        (region.to_string(), Condition::Warning)
    };
    let text = format!("some users still get errors from {what}");
    let finding = survey.finding(FindingKind::CACHED, region.as_str(), text);
    Some(
        finding
            .because(word_caches(region, left))
            .with_condition(condition)
            .explained(Some(FindingKind::STOPPED_EARLY)),
    )
}

pub(super) fn word_caches(region: &RegionName, left: Duration) -> String {
    let left = human_duration(left);
    format!("resolvers may send users to {region} for another {left}")
}

impl ClusterState {
    /// For how much longer the incident of a region counts the users of a service as affected, if that end is known.
    pub(crate) fn errors_from_caches(
        &self,
        service: &ServiceState,
        region: &RegionName,
    ) -> Option<Duration> {
        let (_, impact) = self.incidents.current(&service.config().name, region)?;
        let left = impact.affected.time_left(self.moment().elapsed)?;
        Some(Duration::from_secs(left.div_ceil(1_000)))
    }
}
