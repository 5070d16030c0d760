//! What would happen at the next failure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rules::{ServiceName, SetupFinding, SetupOutcome, Topic};

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::end::ONLY_OBSERVED;
use crate::findings::finding::Finding;
use crate::findings::kind::{
    End, FindingKind, Kind, NoticeRules, NoticeTopic, OpenNotice, Urgency,
};
use crate::findings::kinds::cluster::few_sites;
use crate::findings::survey::Survey;
use crate::state::ClusterState;
use crate::status::readiness::{Defect, Readiness};
use crate::status::service::{FailoverStatus, RESTORE_WAITS};
use crate::status::step_defects::StepDefect;
use crate::status::survivors::{Gap, Risk};

pub(super) const KINDS: &[FindingKind] = &[
    FindingKind::FROZEN,
    FindingKind::NOT_PROTECTED,
    FindingKind::AT_RISK,
    FindingKind::UNCHECKED,
    FindingKind::OBSERVED,
];

pub(super) const FROZEN_TOPIC: NoticeTopic = NoticeTopic::new("frozen", Urgency::Warning);

impl FindingKind {
    pub const FROZEN: Self = Self(&Kind {
        in_service: Some(frozen),
        in_cluster: Some(|state| Vec::from_iter(frozen_cluster(state))),
        notice: Some(NoticeRules::new(
            FROZEN_TOPIC,
            0,
            End::AtOnce("automatic switches are allowed again"),
        )),
        ..Kind::new(
            "frozen",
            Condition::Unprotected,
            "Somebody has stopped automatic switches",
        )
    });
}

fn frozen(survey: &Survey<'_>) -> Option<Finding> {
    let freeze = survey.service.lone_freeze()?;
    let text = format!("automatic switches are stopped by {}", freeze.by);
    let finding = Finding::about(Topic::Frozen(Some(survey.name.clone())), text);
    Some(
        finding
            .because(freeze.reason.to_string())
            .with_command(survey.advice(Advice::Unfreeze))
            .planned_if(true),
    )
}

fn frozen_cluster(state: &ClusterState) -> Option<Finding> {
    let freeze = state.freeze()?;
    let text = if state.is_restore_unconfirmed() {
        RESTORE_WAITS.to_owned()
    } else {
        format!("all automatic switches are stopped by {}", freeze.by)
    };
    Some(
        Finding::about(Topic::Frozen(None), text)
            .because(freeze.reason.to_string())
            .with_command(Advice::UnfreezeCluster)
            .planned_if(true),
    )
}

impl FindingKind {
    pub const NOT_PROTECTED: Self = Self(&Kind {
        in_service: Some(not_protected),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("not-protected", Urgency::Error),
            30,
            End::OfService {
                is_over: has_only_chosen_defects,
                words: word_failover_works,
            },
        )),
        stake: Some("users would not be moved in an outage"),
        ..Kind::new(
            "not-protected",
            Condition::Unprotected,
            "Traffic would not move if the active region died now",
        )
    });
}

fn not_protected(survey: &Survey<'_>) -> Option<Finding> {
    let readiness = &survey.status.readiness;
    let cause = readiness
        .hidden_defects()
        .or_else(|| readiness.not_protected())?;
    let is_unnoticed = readiness.defects.iter().any(Defect::is_unnoticed);
    // A standby's probe that has never passed hides no outage that users would suffer.
    let is_of_standby = |defect: &Defect| {
        matches!(defect, Defect::Unproven { region, .. } if !survey.service.has_traffic(region))
            && !survey.state.version().number.hashes_telling()
    };
    let hides_outage = |defect: &Defect| defect.is_unnoticed() && !is_of_standby(defect);
    let text = if readiness.defects.iter().any(hides_outage) {
        "an outage would not be noticed"
    } else {
        "not protected"
    };
    let hidden = || readiness.defects.iter().filter(|it| it.is_hidden());
    let has_hidden = hidden().next().is_some();
    let explanations: Option<Vec<_>> = readiness
        .defects
        .iter()
        .map(|it| explanation(survey, it))
        .collect();

    let finding = Finding::about(Topic::NotProtected(survey.name.clone()), text)
        .restating_if(!is_unnoticed && !survey.service.config().observe_only)
        .because(cause)
        .pointing(
            readiness
                .defects
                .iter()
                .filter_map(|defect| defect.pointer(survey.name)),
        )
        .with_command(survey.advice(Advice::Explain))
        .explained(explanations.and_then(|all| all.first().copied()))
        .planned_if(
            has_hidden && hidden().all(|it| survey.state.follows_from_plan(survey.service, it)),
        )
        // While the active region is down, the failover or the notice `blocked` says it all.
        .with_notice_if(has_hidden && survey.status.failover == FailoverStatus::NotNeeded);
    Some(if survey.service.config().observe_only {
        finding.with_condition(Condition::Observed)
    } else {
        finding
    })
}

/// The finding that names a defect too.
fn explanation(survey: &Survey<'_>, defect: &Defect) -> Option<FindingKind> {
    Some(match defect {
        Defect::OnlyObserved => FindingKind::OBSERVED,
        Defect::Restored => FindingKind::FROZEN,
        Defect::NotAdopted => FindingKind::NO_VERDICT,
        Defect::Frozen { .. } if survey.service.deploying_since().is_some() => FindingKind::DEPLOY,
        Defect::Frozen { .. } => FindingKind::FROZEN,
        Defect::Stalled => FindingKind::STUCK,
        Defect::WrongAnswer => FindingKind::WRONG_ANSWER,
        Defect::Drift => FindingKind::DRIFT,
        Defect::Steps(StepDefect::Pending(_)) => FindingKind::SWITCH,
        Defect::Steps(StepDefect::NoWrites(_)) => FindingKind::NO_WRITES,
        Defect::Standby { region, .. } if survey.state.is_fenced_off(survey.service, region) => {
            FindingKind::FENCED
        }
        Defect::Nodes(Gap::NoMajority | Gap::TooFewSites { .. })
            if !survey.state.all_nodes_see() =>
        {
            FindingKind::NODE
        }
        _ => return None,
    })
}

/// One defect may have given way to another.
fn has_only_chosen_defects(OpenNotice { state, service, .. }: &OpenNotice<'_>) -> bool {
    let is_chosen = |defect: &Defect| {
        is_approval(defect) || matches!(defect, Defect::Frozen { .. } | Defect::WindowOpen)
    };
    service.config().observe_only || state.readiness(service).defects.iter().all(is_chosen)
}

fn is_approval(defect: &Defect) -> bool {
    *defect == Defect::Steps(StepDefect::NeedsApproval)
}

fn word_failover_works(notice: &OpenNotice<'_>) -> String {
    let OpenNotice { state, service, .. } = *notice;
    let file = service.config();
    let condition = if file.observe_only {
        return ONLY_OBSERVED.to_owned();
    } else if state.checks(service).is_frozen() {
        "but automatic switches are stopped"
    } else if state
        .readiness(service)
        .defects
        .contains(&Defect::WindowOpen)
    {
        "after the maintenance window"
    } else if file.promotes() && !file.policy.promotion.is_automatic() {
        "after a person's approval"
    } else {
        return word_protected(notice);
    };
    format!("a failover would work again, {condition}")
}

impl FindingKind {
    pub const AT_RISK: Self = Self(&Kind {
        in_service: Some(at_risk),
        notice: Some(NoticeRules::new(
            NoticeTopic::new("at-risk", Urgency::Error),
            120,
            End::OfService {
                is_over: is_risk_over,
                words: word_protected,
            },
        )),
        stake: Some("users may not be moved in a later outage"),
        ..Kind::new(
            "at-risk",
            Condition::AtRisk,
            "Failover would not survive the loss of one more node, or a certificate or token ends soon",
        )
    });
}

/// A node that is silent or blind puts every service at risk, and has one notice of its own. A small cluster always is.
fn at_risk(survey: &Survey<'_>) -> Option<Finding> {
    let readiness = &survey.status.readiness;
    let finding = || {
        Finding::about(Topic::AtRisk(survey.name.clone()), "at risk")
            .restating_if(true)
            .because(readiness.at_risk())
    };
    if !readiness.expiring.is_empty() {
        return Some(finding().with_command(survey.advice(Advice::Drill)));
    }
    let Some(Risk { gap, .. }) = readiness.risks.first() else {
        return readiness.full_disk.is_some().then(|| {
            let finding = finding().with_command(Advice::MemberList);
            finding
                .explained(Some(FindingKind::NODE))
                .with_notice_if(false)
        });
    };
    let is_of_link = *gap == Gap::NoMajority && readiness.broken_link.is_some();
    let explanation =
        if !survey.state.all_nodes_see() || is_of_link || matches!(gap, Gap::CannotWrite(_)) {
            Some(FindingKind::NODE)
        } else if !gap.is_about_regions() && few_sites(survey.state).is_some() {
            Some(FindingKind::FEW_SITES)
        } else {
            None
        };
    Some(
        finding()
            .pointing(gap.pointer(survey.name))
            .with_command(survey.advice(Advice::Explain))
            .explained(explanation)
            .planned_if(
                survey
                    .state
                    .follows_from_plan(survey.service, &Defect::Nodes(gap.clone())),
            )
            .with_notice_if(gap.is_about_regions() && explanation.is_none()),
    )
}

/// A node that dies hides the risk behind a greater one. Only a layout that is always at risk ends the notice too.
fn is_risk_over(OpenNotice { state, service, .. }: &OpenNotice<'_>) -> bool {
    let Readiness {
        defects,
        risks,
        expiring,
        ..
    } = state.readiness(service);
    let is_layout =
        |risk: &Risk| state.voters().len() < 3 || matches!(risk.gap, Gap::TooFewSites { .. });
    service.config().observe_only
        || defects.iter().all(is_approval)
            && expiring.is_empty()
            && state.all_nodes_see()
            && risks.iter().all(is_layout)
}

fn word_protected(OpenNotice { state, service, .. }: &OpenNotice<'_>) -> String {
    if service.config().observe_only {
        return ONLY_OBSERVED.to_owned();
    }
    match state.readiness(service).at_risk() {
        Some(why) => format!("protected again, but at risk: {why}"),
        None => "protected again".to_owned(),
    }
}

impl FindingKind {
    pub const UNCHECKED: Self = Self(&Kind {
        in_cluster: Some(unchecked),
        ..Kind::new(
            "unchecked",
            Condition::Unwatched,
            "No node can make a check of the set-up",
        )
    });
}

/// One line for each check, however many services it concerns.
fn unchecked(state: &ClusterState) -> Vec<Finding> {
    let named: BTreeSet<_> = state
        .setup_reports()
        .flat_map(|it| it.services.keys())
        .collect();
    let mut by_check: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, service) in named
        .into_iter()
        .filter_map(|it| Some((it, state.services().get(it)?)))
    {
        let findings = state.setup_findings(service).into_iter().flatten();
        for finding in findings.filter(|it| it.outcome == SetupOutcome::Unknown) {
            let services = by_check.entry(finding.check).or_default();
            if services.last().is_none_or(|(last, _)| *last != name) {
                services.push((name, finding));
            }
        }
    }
    let describe = |services: Vec<(&ServiceName, &SetupFinding)>| {
        let (name, finding) = services[0];
        let others = match services.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let check = finding.check.word();
        let text = format!("the check `{check}` cannot be made for {name}{others}");
        Finding::new(FindingKind::UNCHECKED, None, check, text)
            .because(finding.to_string())
            .with_command(Advice::Drill(name.clone()))
    };
    by_check.into_values().map(describe).collect()
}

impl FindingKind {
    pub const OBSERVED: Self = Self(&Kind {
        in_service: Some(observed),
        ..Kind::new(
            "observed",
            Condition::Observed,
            "Quorate only observes the service",
        )
    });
}

fn observed(survey: &Survey<'_>) -> Option<Finding> {
    let finding = || survey.finding(FindingKind::OBSERVED, "", "Quorate writes nothing");
    survey.service.config().observe_only.then(finding)
}
