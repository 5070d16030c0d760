//! The holds of a state, as lists that can be compared. A hold is what people have set up to keep traffic from moving freely.

use quorate_rules::{
    Deploy, DriftPolicy, Freeze, NextMove, OutsideChange, Placement, RolloutStatus, Rule,
    ServiceName, ServiceState, StepHold, StepWait, TargetName, Window, instant,
};
use quorate_telling::ClusterState;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    pub kind: HoldKind,
    /// `None` for a hold of the whole cluster.
    pub service: Option<ServiceName>,
    /// Which one of its kind, such as the region of a drain.
    pub subject: Option<String>,
    pub detail: String,
    /// The hold that takes its place, in words.
    pub replaced_by: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldKind {
    Freeze,
    Window,
    RegionDrain,
    ServerDrain,
    Rollout,
    RolloutPause,
    Approval,
    FencePause,
    Rule,
}

impl HoldKind {
    pub fn word(self) -> &'static str {
        match self {
            Self::Freeze => "freeze",
            Self::Window => "window",
            Self::RegionDrain => "region-drain",
            Self::ServerDrain => "server-drain",
            Self::Rollout => "rollout",
            Self::RolloutPause => "rollout-pause",
            Self::Approval => "approval",
            Self::FencePause => "fence-pause",
            Self::Rule => "rule",
        }
    }
}

/// The cluster's freeze, and all drains.
pub(super) fn of_cluster(state: &ClusterState) -> Vec<Hold> {
    let mut holds = Vec::from_iter(cluster_freeze(state));
    holds.extend(drains(state, None));
    holds
}

/// Those that belong to the service alone.
pub(super) fn of_service(state: &ClusterState, service: &ServiceState) -> Vec<Hold> {
    let mut holds: Vec<_> = service_freezes(service).collect();
    let windows = service.config().policy.windows.iter();
    holds.extend(windows.map(|each| window(state, service, each)));

    if let Some(rollout) = service.running_rollout() {
        let plan = &rollout.plan;
        let what = format!("the rollout to {} by {}", plan.to, plan.by);
        if rollout.status == RolloutStatus::Paused {
            holds.push(hold(
                HoldKind::RolloutPause,
                Some(service),
                format!("the pause of {what}"),
            ));
        }
        holds.push(hold(HoldKind::Rollout, Some(service), what));
    }
    if let Some(StepHold::Approval { to, .. }) = state.sequencer(service).step_hold() {
        let epoch = service.newest_epoch();
        let detail = format!("the wait for approval of the switch to {to}, epoch {epoch}");
        holds.push(Hold {
            subject: Some(epoch.to_string()),
            ..hold(HoldKind::Approval, Some(service), detail)
        });
    }
    if let Some(pause) = service.roster().pause() {
        let detail = format!("the pause of the fence by {} ({})", pause.by, pause.reason);
        holds.push(hold(HoldKind::FencePause, Some(service), detail));
    }
    holds
}

/// The drains that apply to one service, or all. Each job of a pipeline has one of its own.
pub(super) fn drains(state: &ClusterState, service: Option<&ServiceState>) -> Vec<Hold> {
    let regions = state
        .drains()
        .iter()
        .filter(|(region, _)| service.is_none_or(|service| service.is_drained(region)))
        .map(|(region, drain)| (HoldKind::RegionDrain, region.to_string(), drain));
    let servers = state
        .server_drains()
        .iter()
        .filter(|(address, _)| service.is_none_or(|service| service.is_server_drained(**address)))
        .map(|(address, drain)| (HoldKind::ServerDrain, address.to_string(), drain));

    let mut holds = vec![];
    for (kind, subject, drain) in regions.chain(servers) {
        for claim in drain.claims() {
            let end = claim.until.map_or_else(
                || "without an end".to_owned(),
                |until| format!("until {}", instant(until.wall)),
            );
            let detail = format!(
                "the drain of {subject} by {} ({}, {end})",
                claim.by, claim.reason
            );
            holds.push(Hold {
                subject: Some(subject.clone()),
                ..hold(kind, service, detail)
            });
        }
    }
    holds
}

/// A drain that no longer applies to one service. It stays, although no file may have its region or server.
pub(super) fn only_for_its_service(drain: Hold) -> Hold {
    let noun = if drain.kind == HoldKind::ServerDrain {
        "server"
    } else {
        "region"
    };
    let subject = drain.subject.as_deref().unwrap_or_default();
    let detail = format!(
        "its part in {}. That drain stays until `quoratectl {noun} undrain {subject}`",
        drain.detail
    );
    Hold { detail, ..drain }
}

pub(super) fn cluster_freeze(state: &ClusterState) -> Option<Hold> {
    Some(freeze(None, state.freeze()?))
}

/// The service's own holds that stop its automatic switches now.
pub(super) fn in_force(state: &ClusterState, service: &ServiceState) -> Vec<Hold> {
    let windows = service.config().policy.windows.iter();
    let open = windows.filter(|each| each.open_at(state.wall()).is_some());
    service_freezes(service)
        .chain(open.map(|each| window(state, service, each)))
        .collect()
}

/// Values that others wrote, if the move to this placement would not overwrite them.
pub(super) fn foreign_values(service: &ServiceState, to: &Placement) -> Option<Hold> {
    let leaves = |target: &TargetName| {
        let is_left_out = |address| to.dropped_in(&target.region).contains(&address);
        !service.is_live(&target.region) && !to.has(&target.region)
            || target.server.is_some_and(is_left_out)
    };
    let stays = |change: &OutsideChange| {
        change.is_foreign && change.region.is_none() && !change.targets.iter().any(leaves)
    };
    let config = service.config();
    if config.policy.drift == DriftPolicy::Correct || !service.delivery().changes().any(stays) {
        return None;
    }
    let detail = format!(
        "values that somebody wrote into a record: see `quoratectl explain {}`",
        config.name
    );
    Some(Hold {
        subject: Some(Rule::Drift.to_string()),
        ..hold(HoldKind::Rule, Some(service), detail)
    })
}

/// The rule that keeps a switch with steps from its fence.
pub(super) fn blocking_rule(state: &ClusterState, service: &ServiceState) -> Option<Hold> {
    let (NextMove::Hold(StepHold::Rule { result, .. }) | NextMove::Wait(StepWait::Rule(result))) =
        state.sequencer(service).next_move()?
    else {
        return None;
    };
    let detail = format!("the rule {} ({})", result.rule, result.detail);
    Some(Hold {
        subject: Some(result.rule.to_string()),
        ..hold(HoldKind::Rule, Some(service), detail)
    })
}

/// The holds of `before` that `after` lacks, or has in another form.
pub(super) fn ended(mut before: Vec<Hold>, after: &[Hold]) -> Vec<Hold> {
    let added: Vec<_> = after.iter().filter(|new| !before.contains(new)).collect();
    before.retain(|hold| !after.contains(hold));
    for old in &mut before {
        let successor = added
            .iter()
            .find(|new| new.kind == old.kind && new.subject == old.subject);
        old.replaced_by = successor.map(|new| new.detail.clone());
    }
    before
}

fn service_freezes(service: &ServiceState) -> impl Iterator<Item = Hold> {
    service.freezes().map(|each| freeze(Some(service), each))
}

pub(super) fn of_deploy(service: &ServiceState, deploy: &Deploy) -> Hold {
    freeze(Some(service), &deploy.freeze)
}

fn freeze(service: Option<&ServiceState>, Freeze { by, reason, until }: &Freeze) -> Hold {
    // The reason of a timed freeze has its end.
    let end = if until.is_some() {
        ""
    } else {
        ", without an end"
    };
    hold(
        HoldKind::Freeze,
        service,
        format!("the freeze by {by} ({reason}{end})"),
    )
}

fn window(state: &ClusterState, service: &ServiceState, window: &Window) -> Hold {
    let now = window
        .open_at(state.wall())
        .map_or("", |_| ", which is open now");
    Hold {
        subject: Some(window.to_string()),
        ..hold(
            HoldKind::Window,
            Some(service),
            format!("the window `{window}`{now}"),
        )
    }
}

fn hold(kind: HoldKind, service: Option<&ServiceState>, detail: String) -> Hold {
    Hold {
        kind,
        service: service.map(|service| service.config().name.clone()),
        subject: None,
        detail,
        replaced_by: None,
    }
}
