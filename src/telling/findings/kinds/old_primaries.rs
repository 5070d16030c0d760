//! Old primaries: those that a switch has fenced, and those that it could not.

use std::time::Duration;

use quorate_rules::{
    Cause, RegionName, Rule, RuleOutcome, ServiceState, Stamp, Stoppage, Switch, Verdict, join,
};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::kinds::records::STUCK_TOPIC;
use crate::findings::survey::Survey;
use crate::state::ClusterState;
use crate::wording::Describe;

/// After this time, the person who has switched may have forgotten the old primary.
const TIME_TO_REJOIN: Duration = Duration::from_hours(1);

pub(super) const KINDS: &[FindingKind] = &[FindingKind::UNFENCED, FindingKind::FENCED];

impl FindingKind {
    /// Its notice waits for the agent's second attempt.
    pub const UNFENCED: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(unfenced(survey, &region.name))),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("unfenced", Urgency::Critical).implied_by(STUCK_TOPIC),
            5,
            End::OfRegion {
                is_over: has_stopped,
                words: |_, region| format!("the old primary in {region} takes no writes any more"),
            },
        )),
        stake: Some("users may write to two primaries"),
        ..Kind::new(
            "unfenced",
            Condition::Unfenced,
            "An old primary could not be stopped",
        )
    });
}

fn unfenced(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    let member = service.stopped_server(region, state.log_time())?;
    if member.report.stoppage != Some(Stoppage::Failed) || service.writer()? == region {
        return None;
    }
    let text = format!(
        "the old primary in {region} runs, and could not be stopped. Its port is closed, but local clients may still write: stop that server"
    );
    Some(
        survey
            .finding(FindingKind::UNFENCED, region.as_str(), text)
            .because(member.fault().map(|fault| fault.describe()))
            .with_command(survey.advice(Advice::WatchdogList)),
    )
}

/// A watchdog that falls silent proves nothing.
fn has_stopped(OpenNotice { service, .. }: &OpenNotice<'_>, region: &RegionName) -> bool {
    let mut members = service.roster().members_of(region);
    members.all(|member| member.report.stoppage != Some(Stoppage::Failed))
        || service.writer() == Some(region)
}

impl FindingKind {
    /// Its notice waits, because the server may follow the new primary by itself.
    pub const FENCED: Self = Self(&Kind {
        in_region: Some(|survey, region| Vec::from_iter(fenced(survey, &region.name))),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("fenced", Urgency::Warning),
            30,
            End::OfRegion {
                is_over: |_, _| true,
                words: |_, region| {
                    format!("no watchdog reports region {region} as fenced any more")
                },
            },
        )),
        stake: Some("users have one region less"),
        ..Kind::new(
            "fenced",
            Condition::Unprotected,
            "An old primary is no replica yet",
        )
    });
}

fn fenced(survey: &Survey<'_>, region: &RegionName) -> Option<Finding> {
    let Survey { state, service, .. } = *survey;
    let is_down = service.down_since(region).is_some() && state.is_only_fenced(service, region);
    let is_at_rest = state.is_fenced_off(service, region);
    let (text, cause) = if is_at_rest {
        let writer = service.writer()?;
        (
            format!("region {region} is fenced until its database is a replica of {writer}"),
            state.way_back(service, region),
        )
    } else if is_down {
        let text = format!("region {region} was fenced, so its probes fail");
        (text, None)
    } else {
        return None;
    };

    let has_other_standby = service
        .others()
        .any(|other| other != region && service.verdict(other) == Verdict::Up);
    let condition = if is_down && survey.harm_in(region).is_down {
        Condition::Down
    } else if has_other_standby {
        Condition::Warning
    } else {
        Condition::Unprotected
    };
    let finding = survey.finding(FindingKind::FENCED, region.as_str(), text);
    Some(
        finding
            .because(cause)
            .with_condition(condition)
            .planned_if(true)
            .with_notice_if(is_at_rest),
    )
}

impl ClusterState {
    /// The switch for whose sake a watchdog stops the region's database, or did so a moment ago.
    fn fence_of<'s>(&self, service: &'s ServiceState, region: &RegionName) -> Option<&'s Switch> {
        let is_stopped = service.is_or_was_just_stopped(region, self.log_time());
        is_stopped.then(|| service.fencing_switch(region)).flatten()
    }

    /// Whether the region has an old primary that is stopped, and waits to become a replica.
    pub(crate) fn is_fenced_off(&self, service: &ServiceState, region: &RegionName) -> bool {
        let server = service.stopped_server(region, self.log_time());
        server.is_some_and(|member| member.report.stoppage == Some(Stoppage::InForce))
            && service.writer().is_some_and(|writer| writer != region)
    }

    /// Whether the region was not down before a switch fenced it, so that its failures are Quorate's own doing.
    pub fn is_only_fenced(&self, service: &ServiceState, region: &RegionName) -> bool {
        let fence = self.fence_of(service, region);
        let released = fence.and_then(|switch| switch.procedure.as_ref()?.released);
        released.is_some_and(|it| service.down_since(region).is_none_or(|down| down > it.at))
    }

    /// The same, if no outage has caused that switch.
    pub(crate) fn is_fenced_by_plan(&self, service: &ServiceState, region: &RegionName) -> bool {
        let fence = self.fence_of(service, region);
        let steps = fence.and_then(|switch| switch.procedure.as_ref());
        steps.is_some_and(|it| it.is_planned) && self.is_only_fenced(service, region)
    }

    /// Whether a planned switch has lately left the region's database behind. Without a watchdog, only a person makes that a replica.
    pub(crate) fn awaits_rejoin(&self, service: &ServiceState, region: &RegionName) -> bool {
        let mut switches = service.switches();
        let last = switches.find(|it| it.took_effect().is_some() && it.changes_primary());
        let steps = last.and_then(|switch| switch.procedure.as_ref());
        let is_recent = |at: Stamp| self.log_time().since(at.at) < TIME_TO_REJOIN;
        !service.roster().covers(region)
            && service.is_live(region)
            && steps.is_some_and(|steps| {
                let is_left = steps.moves_writer() && steps.from == *region;
                steps.is_planned && is_left && steps.took_effect.is_some_and(is_recent)
            })
    }

    /// Only the gate's action knows the database, and so the command that makes it a replica. The watchdog may have tried that.
    fn way_back(&self, service: &ServiceState, region: &RegionName) -> Option<String> {
        let results = self.check_rules(&service.next_intent(region, Cause::Failover));
        let mut gates = results.into_iter().filter(|it| it.rule == Rule::GateAction);
        let failed = gates.find(|result| result.outcome == RuleOutcome::Fail);
        let member = service.stopped_server(region, self.log_time())?;
        let warning = member.report.warning.as_ref();
        let warning = warning.map(|why| format!("{} warns: {why}", member.id()));
        let reasons = failed.map(|it| it.detail.to_string()).into_iter();
        Some(join(reasons.chain(warning), "; ")).filter(|text| !text.is_empty())
    }
}
