//! Traffic that moves, or has moved.

use std::time::Duration;

use quorate_rules::{
    Cause, FLAPPING, LogTime, Phase, RegionName, ServiceName, ServiceState, StepStatus, Switch,
    SwitchStatus, TargetName, Topic, human_duration, join,
};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::end::has_ended;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::kinds::caches;
use crate::findings::survey::Survey;
use crate::incident::exposure::is_published;
use crate::notices::apply::switch_of;
use crate::state::ClusterState;
use crate::status::service::why_nothing_is_written;
use crate::status::switch::describe_switch;
use crate::wording::Describe;
use crate::wording::records::describe_records;

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::SWITCH,
    FindingKind::FLAPPING,
    FindingKind::MOVED,
];

/// A switch that was authorised longer ago than this gets no notice.
const STALE: Duration = Duration::from_mins(10);

impl FindingKind {
    pub const SWITCH: Self = Self(&Kind {
        in_service: Some(switch),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("switch", Urgency::Warning),
            0,
            End::OfService {
                is_over: is_delivered,
                words: word_delivered,
            },
        )),
        ..Kind::new("switch", Condition::Switching, "Traffic is moving")
    });
}

/// Its notice comes from the history, because most switches are over before anybody looks.
fn switch(survey: &Survey<'_>) -> Option<Finding> {
    if !matches!(survey.status.phase, Phase::Authorised | Phase::Written) {
        return None;
    }
    let switch = survey.service.pending().or(survey.service.open())?;
    let text = if switch.is_pending() {
        format!(
            "traffic moves to {} after the steps of its switch",
            switch.to
        )
    } else if switch.answered().is_some() {
        format!("DNS answers {}, and steps are left", switch.placement())
    } else if let Some(earlier) = survey.state.earlier_placement(survey.service) {
        format!(
            "not every nameserver answers {} yet, so users may still get {earlier}",
            switch.placement()
        )
    } else {
        format!("not every nameserver answers {} yet", switch.placement())
    };
    let is_held = survey.state.sequencer(survey.service).step_hold().is_some();
    let next = survey
        .state
        .sequencer(survey.service)
        .next_move()
        .filter(|_| !is_held);
    Some(
        survey
            .finding(FindingKind::SWITCH, "", text)
            .because(next.map(|it| it.describe()))
            .with_command(survey.advice(Advice::SwitchShow))
            .planned_if(switch.cause.is_planned())
            .with_notice_if(false),
    )
}

impl ClusterState {
    /// The switches that move traffic and are news: recent ones without a notice, and the last announced one while it is open.
    pub(crate) fn switches_to_announce<'s>(
        &'s self,
        name: &ServiceName,
        service: &'s ServiceState,
    ) -> impl Iterator<Item = &'s Switch> {
        let last = self.notices.last_switch(name);
        let is_new = move |switch: &&Switch| {
            switch.epoch > last && self.log_time().since(switch.authorised.at) < STALE
                || switch.epoch == last
                    && service
                        .open()
                        .into_iter()
                        .chain(service.pending())
                        .any(|it| it.epoch == last)
        };
        // Nobody knows where traffic was before a person named the first region.
        let is_first_choice =
            |switch: &Switch| switch.from.is_none() && matches!(switch.cause, Cause::Manual { .. });
        service
            .switches()
            .filter(is_new)
            .filter(move |switch| switch.moves_traffic() || is_first_choice(switch))
    }

    pub(crate) fn word_switch(&self, service: &ServiceState, switch: &Switch) -> String {
        let text = describe_switch(switch, &service.config().name);
        match self
            .sequencer(service)
            .next_move()
            .filter(|_| switch.is_pending())
        {
            Some(next) => format!("{text}; traffic moves after its steps: {}", next.describe()),
            None => text,
        }
    }
}

/// Whether a switch only brings back what has recovered.
pub(crate) fn is_way_back(service: &ServiceState, switch: &Switch) -> bool {
    match &switch.cause {
        Cause::Failback | Cause::Join { .. } => true,
        Cause::Addresses { region } => {
            let before = service
                .switches()
                .find(|it| it.epoch < switch.epoch && it.took_effect().is_some());
            before.is_some_and(|before| {
                switch
                    .placement()
                    .dropped_in(region)
                    .is_subset(before.placement().dropped_in(region))
            })
        }
        _ => false,
    }
}

/// A pending switch takes its place in the news, and it is still being delivered.
fn is_delivered(OpenNotice { service, topic, .. }: &OpenNotice<'_>) -> bool {
    !matches!((topic, service.open()), (Topic::Switch { epoch, .. }, Some(open)) if open.epoch == *epoch)
}

fn word_delivered(
    OpenNotice {
        state,
        service,
        topic,
    }: &OpenNotice<'_>,
) -> String {
    let Topic::Switch { epoch, .. } = topic else {
        return has_ended(topic);
    };
    let Some(switch) = switch_of(state, topic) else {
        return format!("the switch of epoch {epoch} is over");
    };
    match (switch.status(), switch.answered()) {
        (SwitchStatus::Observed, Some(observed)) => {
            let took = human_duration(observed.at.since(switch.authorised.at));
            let is_present = service.primary() == Some(&switch.to);
            let answers = if is_present { "answers" } else { "answered" };
            let text = format!(
                "DNS {answers} {}, {took} after the decision{}{}",
                switch.placement(),
                skipped_records(service),
                failed_steps(switch)
            );
            if matches!(switch.cause, Cause::Practice { .. }) {
                let ttl = state.resolver_seconds(service);
                let outage = human_duration(outage_of(service, switch, observed.at, ttl));
                format!("{text}; in an outage, users would have noticed it for up to {outage}")
            } else {
                text
            }
        }
        (SwitchStatus::Decided, _) if service.config().dns.is_some() => format!(
            "the nodes answer that {} is active; Quorate alerts you if DNS does not follow",
            switch.placement()
        ),
        (SwitchStatus::Decided, _) => format!(
            "the nodes answer that {} is active; Quorate does not see whether DNS follows",
            switch.placement()
        ),
        (SwitchStatus::Superseded, _) => {
            format!(
                "the switch to {} was replaced by a newer one",
                switch.placement()
            )
        }
        // Without an end, a pager would keep the alert open for good.
        (SwitchStatus::Simulated, _) => format!(
            "nothing follows from the switch to {}, because {}",
            switch.placement(),
            why_nothing_is_written(service)
        ),
        _ => format!("the switch of epoch {epoch} is over"),
    }
}

/// The records that a switch went on without.
fn skipped_records(service: &ServiceState) -> String {
    let skipped = describe_records(service.delivery().foreign_records());
    skipped.map_or_else(String::new, |records| {
        format!("; somebody else's values stay in {records}")
    })
}

/// The steps that a switch went on without.
fn failed_steps(switch: &Switch) -> String {
    let steps = switch.procedure.iter().flat_map(|it| &it.steps);
    let failed = steps.filter(|run| run.status == StepStatus::Failed);
    join(
        failed.map(|run| format!("; step `{}` has failed", run.step.name)),
        "",
    )
}

/// How long users would have waited for a switch like this one in an outage: until the verdict, until DNS answers, and until
/// resolvers forget the old answer.
fn outage_of(service: &ServiceState, switch: &Switch, observed: LogTime, ttl: u32) -> Duration {
    let policy = &service.config().policy;
    let probes = service
        .config()
        .regions
        .iter()
        .flat_map(|region| &region.probes);
    let detection = probes
        .map(|probe| policy.confirm_interval(probe) * policy.fall + probe.timeout)
        .max();
    detection.unwrap_or_default()
        + observed.since(switch.authorised.at)
        + Duration::from_secs(ttl.into())
}

impl FindingKind {
    pub const FLAPPING: Self = Self(&Kind {
        in_service: Some(flapping),
        ..Kind::new(
            "flapping",
            Condition::Warning,
            "Regions or servers keep leaving and returning",
        )
    });
}

fn flapping(survey: &Survey<'_>) -> Option<Finding> {
    let servers = survey.state.placer(survey.service).flapping_servers();
    let switches = survey
        .service
        .recent()
        .in_last_hour(survey.state.log_time());
    let of_regions =
        (switches >= FLAPPING).then(|| format!("{switches} automatic switches in the last hour"));
    let text = join(
        servers.iter().map(ToString::to_string).chain(of_regions),
        "; ",
    );
    (!text.is_empty()).then(|| {
        survey
            .finding(FindingKind::FLAPPING, "", text)
            .with_command(survey.advice(Advice::SwitchList))
    })
}

impl FindingKind {
    pub const MOVED: Self = Self(&Kind {
        in_service: Some(moved),
        ..Kind::new(
            "moved",
            Condition::Moved,
            "No nameserver answers the service's first region",
        )
    });
}

fn moved(survey: &Survey<'_>) -> Option<Finding> {
    let placement = survey.service.placement()?;
    if placement.share.is_some() {
        let finding = survey.finding(FindingKind::MOVED, "", format!("in a rollout: {placement}"));
        return Some(finding.with_command(survey.advice(Advice::RolloutStatus)));
    }
    let Survey { state, service, .. } = *survey;
    let is_answered =
        |region: &&RegionName| state.is_answered(service, &TargetName::region(region));
    let left = survey.left().find(|region| !is_answered(region))?;
    let cached = state.time_in_caches(survey.name, &TargetName::region(left));
    let cached = cached.filter(|_| caches::cached(survey, left).is_none());
    // Until the decision is published, users may get a third region, even one that the file no longer has.
    let mut others = service.others().filter(|region| !placement.has(region));
    let mut found = service.delivery().found_targets();
    let has_arrived = is_published(service, state.version().number, state.log_time())
        && !service.has_foreign_values()
        && found.all(|target| target.is_in(placement))
        && placement.regions().all(|region| is_answered(&region))
        && !others.any(|region| is_answered(&region));
    let text = if has_arrived {
        format!("traffic has moved from {left} to {placement}")
    } else {
        format!("traffic has left {left}")
    };
    let finding = survey
        .finding(FindingKind::MOVED, "", text)
        .because(cached.map(|time| caches::word_caches(left, time)))
        .explained(switch(survey).map(|open| open.kind));
    Some(if state.should_go_home(service) {
        finding.with_command(Advice::Home(vec![survey.name.clone()]))
    } else {
        finding
    })
}
