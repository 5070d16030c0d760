//! The domain as messages of `quorate.v1`. gRPC sends them, and the page and `/v1/verdicts` show them as JSON.

pub mod consequences;
pub mod steps;

use std::time::Duration;

use quorate_proto::v1;
use quorate_rules::{
    Epoch, Holder, LagBound, LogTime, NodeId, Opinion, Outcome, Phase, Region, RegionEvidence,
    RegionName, Revocation, Rollout, RolloutStatus, RuleOutcome, RuleResult, RunEvidence,
    SelfCheckEvidence, ServiceName, ServiceState, Switch, SwitchStatus, Verdict, Vote,
    human_duration, millis as ms,
};
use quorate_telling::{
    ClusterState, Condition, Describe, Explanation, Finding, RuleForecast, describe_switch,
};

fn opinion(opinion: Opinion) -> v1::Opinion {
    match opinion {
        Opinion::Up => v1::Opinion::Up,
        Opinion::Down => v1::Opinion::Down,
        Opinion::Unknown => v1::Opinion::Unknown,
    }
}

fn verdict(verdict: Verdict) -> v1::Verdict {
    match verdict {
        Verdict::Up => v1::Verdict::Up,
        Verdict::Down => v1::Verdict::Down,
        Verdict::Undecided => v1::Verdict::Undecided,
    }
}

fn region_verdict(
    state: &ClusterState,
    service: &ServiceState,
    region: &Region,
) -> v1::RegionVerdict {
    let tally = state.health(service).tally(&region.name);
    let since = service
        .verdicts()
        .get(&region.name)
        .map(|standing| standing.since);
    let votes = state.health(service).site_votes(&region.name).into_iter();
    v1::RegionVerdict {
        region: region.name.to_string(),
        verdict: verdict(service.verdict(&region.name)).into(),
        drained: state
            .drains()
            .get(&region.name)
            .map(|it| it.describe(&region.name).to_string()),
        drained_servers: state
            .server_drains()
            .iter()
            .filter(|(address, _)| region.has_address(**address))
            .map(|(address, drain)| {
                (
                    address.to_string(),
                    drain.describe_server(*address).to_string(),
                )
            })
            .collect(),
        dropped_addresses: texts(service.dropped_in(&region.name)),
        since_ms: since.map_or(0, |since| ms(state.log_time().since(since))),
        sites_up: tally.up,
        sites_down: tally.down,
        sites_total: tally.sites,
        sites_needed: tally.needed,
        opinions: votes
            .map(|vote| v1::SiteOpinion {
                site: vote.site.to_string(),
                opinion: opinion(vote.opinion).into(),
                reason: vote.reason,
            })
            .collect(),
        failing_dependencies: state
            .health(service)
            .failing_dependencies(&region.name)
            .into_iter()
            .map(str::to_owned)
            .collect(),
        degraded: state
            .health(service)
            .degradation(region)
            .map(|why| why.to_string()),
        warnings: state
            .warnings(service, &region.name)
            .into_iter()
            .map(|(kind, text)| v1::ProbeWarning {
                kind: kind.word().to_owned(),
                text: text.to_owned(),
            })
            .collect(),
    }
}

pub fn findings(findings: Vec<Finding>) -> Vec<v1::StatusFinding> {
    let convert = |finding: Finding| v1::StatusFinding {
        key: finding.key(),
        kind: finding.kind.word().to_owned(),
        severity: finding.severity().word().to_owned(),
        condition: finding.condition.word().to_owned(),
        harm: finding.harm().map(str::to_owned),
        is_planned: finding.is_planned,
        explained_by: finding.explained_by.map(|kind| kind.word().to_owned()),
        subject: finding.subject,
        text: finding.text,
        cause: finding.cause,
        command: finding.command.as_ref().map(ToString::to_string),
    };
    findings.into_iter().map(convert).collect()
}

/// The condition of a service with these findings.
pub fn condition(findings: &[Finding]) -> Condition {
    findings
        .first()
        .map_or(Condition::Fine, |worst| worst.condition)
}

/// A service as the cluster sees it.
pub fn service_verdict(state: &ClusterState, service: &ServiceState) -> v1::ServiceVerdict {
    let status = state.status(service);
    let found = state.findings_with(service, &status);
    let phase = match status.phase {
        Phase::Adopting => v1::Phase::Adopting,
        Phase::Authorised => v1::Phase::Authorised,
        Phase::Written => v1::Phase::Written,
        Phase::Serving => v1::Phase::Serving,
        Phase::Observing => v1::Phase::Observing,
        Phase::Answering => v1::Phase::Answering,
    };
    v1::ServiceVerdict {
        service: service.config().name.to_string(),
        phase: phase.into(),
        active_region: status.active.map(|region| region.to_string()),
        active_regions: texts(service.active_regions()),
        epoch: service.epoch().0,
        regions: service
            .config()
            .regions
            .iter()
            .map(|region| region_verdict(state, service, region))
            .collect(),
        frozen: status.frozen.map(|why| why.to_string()),
        drift: status.drift,
        stalled: status.stalled.map(|why| why.describe()),
        blocked_by: status.failover.blocked_by().map(|rule| rule.to_string()),
        not_protected: status.readiness.not_protected(),
        at_risk: status.readiness.at_risk(),
        recent_automatic_switches: service.recent().in_last_hour(state.log_time()),
        rollout: service.rollout().map(|it| rollout(state, service, it)),
        step_progress: steps::under_way(state, service),
        no_writes: status.no_writes.map(|why| why.describe()),
        watchdog_warnings: state.watchdog_warnings(service),
        overload: state.placer(service).overload().map(|why| why.to_string()),
        flapping_servers: texts(state.placer(service).flapping_servers()),
        condition: condition(&found).word().to_owned(),
        findings: findings(found),
    }
}

/// A rollout, and what it waits for.
pub fn rollout(state: &ClusterState, service: &ServiceState, rollout: &Rollout) -> v1::Rollout {
    let Rollout {
        plan,
        from,
        done,
        status,
        guards,
        ..
    } = rollout;
    let waits = || match state.rollouts(service).next_step() {
        Ok(_) => String::new(),
        Err(wait) => wait.describe(),
    };
    let (status, detail) = match status {
        RolloutStatus::Running => (v1::RolloutStatus::Running, waits()),
        RolloutStatus::Paused => (v1::RolloutStatus::Paused, waits()),
        RolloutStatus::Complete if !service.config().has_records() => (
            v1::RolloutStatus::Complete,
            format!("{} became the active region", plan.to),
        ),
        RolloutStatus::Complete => (
            v1::RolloutStatus::Complete,
            format!("all traffic went to {}", plan.to),
        ),
        RolloutStatus::Ended(epoch) => {
            let ended = find_switch(service, *epoch);
            // A failover to the new region gives it everything at once.
            let status = match ended.map(|switch| (switch.to == plan.to, switch.status())) {
                Some((true, SwitchStatus::Observed | SwitchStatus::Decided)) => {
                    v1::RolloutStatus::Complete
                }
                Some((true, SwitchStatus::Authorised | SwitchStatus::Written)) => {
                    v1::RolloutStatus::Running
                }
                _ => v1::RolloutStatus::Ended,
            };
            (
                status,
                ended
                    .map(|switch| describe_switch(switch, &service.config().name))
                    .unwrap_or_default(),
            )
        }
    };
    let percent = match status {
        v1::RolloutStatus::Complete => 100,
        v1::RolloutStatus::Ended => 0,
        _ => rollout.percent(),
    };
    let guards = service.config().guards.iter().map(|guard| {
        let found = guards.get(&guard.name).map(|(result, _)| result);
        v1::GuardResult {
            guard: guard.name.to_string(),
            outcome: rule_outcome(found.map_or(RuleOutcome::Unknown, |result| result.outcome))
                .into(),
            detail: found.map_or_else(
                || "no result yet".to_owned(),
                |result| result.detail.clone(),
            ),
            site: found
                .map(|result| result.site.to_string())
                .unwrap_or_default(),
        }
    });
    v1::Rollout {
        from: from.to_string(),
        to: plan.to.to_string(),
        status: status.into(),
        percent: percent.into(),
        steps: plan.steps.to_string(),
        steps_done: u32::try_from(*done).unwrap_or(u32::MAX),
        every_ms: ms(plan.every),
        by: plan.by.clone(),
        reason: plan.reason.clone(),
        detail,
        guards: guards.collect(),
    }
}

pub fn rule_outcome(outcome: RuleOutcome) -> v1::RuleOutcome {
    match outcome {
        RuleOutcome::Pass => v1::RuleOutcome::Pass,
        RuleOutcome::Fail => v1::RuleOutcome::Fail,
        RuleOutcome::Unknown => v1::RuleOutcome::Unknown,
    }
}

/// A rule's result, with times relative to `now`.
pub fn rule(now: LogTime, result: RuleResult<impl ToString>) -> v1::RuleResult {
    v1::RuleResult {
        rule: result.rule.to_string(),
        outcome: rule_outcome(result.outcome).into(),
        detail: result.detail.to_string(),
        clears_in_ms: result.clears_at.map(|at| ms(at.since(now))),
        overridden: result.overridden,
        earliest_in_ms: None,
    }
}

pub fn explained(now: LogTime, explained: RuleForecast) -> v1::RuleResult {
    let RuleForecast { result, forecast } = explained;
    v1::RuleResult {
        earliest_in_ms: forecast.map(|at| ms(at.since(now))),
        ..rule(now, result)
    }
}

/// Why a switch is or is not due. The caller sets `step_plan`, `manual_switch` and `read`.
pub fn explanation(
    state: &ClusterState,
    service: &ServiceState,
    explanation: Explanation,
) -> v1::ExplainResponse {
    let now = state.log_time();
    let intent = explanation.intent.as_ref();
    v1::ExplainResponse {
        cause: intent.map(|it| it.cause.word().to_owned()),
        placement: intent
            .and_then(|it| state.planner(service).place(it).ok())
            .map(|it| it.to_string()),
        verdict: Some(service_verdict(state, service)),
        candidate: intent.map(|intent| intent.cause.region().unwrap_or(&intent.to).to_string()),
        rules: explanation
            .rules
            .into_iter()
            .map(|rule| explained(now, rule))
            .collect(),
        due: explanation.due,
        due_in_ms: explanation.due_at.map(|at| ms(at.since(now))),
        earliest_in_ms: explanation.forecast.map(|at| ms(at.since(now))),
        blocked_by: explanation.blocked_by.map(|rule| rule.to_string()),
        conclusion: explanation.conclusion,
        step_plan: None,
        manual_switch: None,
        read: None,
    }
}

pub fn texts(items: impl IntoIterator<Item: ToString>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

/// `None` for an empty text.
pub fn text(text: &str) -> Option<String> {
    Some(text.to_owned()).filter(|text| !text.is_empty())
}

pub fn switch_status(status: SwitchStatus) -> v1::SwitchStatus {
    match status {
        SwitchStatus::Authorised => v1::SwitchStatus::Authorised,
        SwitchStatus::Written => v1::SwitchStatus::Written,
        SwitchStatus::Observed => v1::SwitchStatus::Observed,
        SwitchStatus::Superseded => v1::SwitchStatus::Superseded,
        SwitchStatus::Simulated => v1::SwitchStatus::Simulated,
        SwitchStatus::Decided => v1::SwitchStatus::Decided,
    }
}

pub fn timestamp(wall_ms: u64) -> Option<prost_types::Timestamp> {
    let nanos = i32::try_from(wall_ms % 1000 * 1_000_000).ok()?;
    Some(prost_types::Timestamp {
        seconds: i64::try_from(wall_ms / 1000).ok()?,
        nanos,
    })
}

/// A revocation.
pub fn revocation(revocation: &Revocation) -> v1::Revocation {
    let Revocation { holder, by, wall } = revocation;
    let holder = match holder {
        Holder::Person(person) => v1::Holder {
            person: person.clone(),
            node_id: 0,
        },
        Holder::Node(id) => v1::Holder {
            person: String::new(),
            node_id: *id,
        },
    };
    v1::Revocation {
        holder: Some(holder),
        by: by.clone(),
        at: timestamp(*wall),
    }
}

/// A switch of a service.
pub fn switch(service: &ServiceName, switch: &Switch) -> v1::Switch {
    let status = switch_status(switch.status());
    v1::Switch {
        service: service.to_string(),
        epoch: switch.epoch.0,
        from: switch.from.as_ref().map(RegionName::to_string),
        to: switch.to.to_string(),
        cause: switch.cause.word().to_owned(),
        by: text(switch.cause.by()),
        status: status.into(),
        authorised_at: timestamp(switch.authorised.wall),
        authorised_log_ms: switch.authorised.at.0,
        written_log_ms: switch.written.map(|stamp| stamp.at.0),
        observed_log_ms: switch.observed.map(|stamp| stamp.at.0),
        term: switch.authorised.term,
        index: switch.authorised.index,
        summary: describe_switch(switch, service),
        active_regions: texts(switch.placement().active()),
        dropped_addresses: texts(switch.dropped.values().flatten()),
        share_to: switch.share.as_ref().map(|share| share.region.to_string()),
        share_percent: switch
            .share
            .as_ref()
            .map_or(0, |share| share.percent.into()),
        steps: steps::list(switch.procedure.as_deref(), switch.status()),
        approval: steps::approval(switch.procedure.as_deref()),
        warnings: steps::warnings(switch.procedure.as_deref()),
        without_effect: switch.is_without_effect(),
    }
}

/// What a switch was decided on, and how it went.
pub fn evidence(switch: &Switch) -> v1::Evidence {
    let authorised = switch.authorised.at;
    let evidence = switch.evidence.get();
    let answers = evidence.answers.iter();
    let rules = evidence
        .rules
        .iter()
        .map(|result| rule(authorised, result.clone()));
    let retired_rules = switch
        .inherited
        .iter()
        .flat_map(|inherited| &inherited.retired_rules);
    v1::Evidence {
        revision: evidence.revision,
        reason: text(switch.cause.reason()),
        electorate: evidence
            .electorate
            .iter()
            .map(|(node, site)| (*node, site.to_string()))
            .collect(),
        regions: evidence
            .regions
            .iter()
            .map(|(name, region)| region_evidence(name, region))
            .collect(),
        rules: rules
            .chain(retired_rules.map(|result| rule(authorised, result.clone())))
            .collect(),
        receipts: evidence.receipts.clone(),
        answers: answers
            .map(|line| v1::NameserverAnswer {
                record: line.record.clone(),
                server: line.server.clone(),
                answer: line.answer.clone(),
                agrees: line.agrees,
            })
            .collect(),
        file: text(&evidence.file),
        self_checks: evidence
            .self_checks
            .iter()
            .map(|(node, check)| self_check(*node, check))
            .collect(),
        lost_writes: switch.lost_writes().map(lost_writes),
    }
}

pub fn lost_writes(lost: &LagBound) -> v1::LostWrites {
    v1::LostWrites {
        bound_ms: lost.bound.map(ms),
        detail: lost.text.to_string(),
        late: None,
        estimate: lost.is_estimate(),
    }
}

/// Adds what the old region writes after a switch to `to`. `switch` is `None` before the decision.
pub fn add_late_writes(
    lost: &mut Option<v1::LostWrites>,
    state: &ClusterState,
    service: &ServiceState,
    to: &RegionName,
    switch: Option<&Switch>,
) {
    let (Some(lost), true) = (lost, state.risks_late_writes(service, to)) else {
        return;
    };
    let leaving = switch.and_then(|switch| state.time_to_leave(service, switch));
    let forwarded = switch.map_or(Duration::ZERO, |switch| {
        state.time_forwarded(service, switch)
    });
    let when = match leaving {
        Some(time) => format!("within {} after the decision", human_duration(time)),
        None => "after the decision".to_owned(),
    };
    let exception = if forwarded.is_zero() {
        String::new()
    } else {
        let time = human_duration(forwarded);
        format!(", except for the {time} in which it was seen to forward its visitors")
    };
    let bound = leaving.map(|time| time.saturating_sub(forwarded));
    // A database's greater bound may stand in for the table's estimate.
    lost.estimate = lost.bound_ms.is_some();
    lost.late = Some(v1::LateWrites {
        bound_ms: bound.map(ms),
        detail: format!(
            "those that the old region accepts {when}, until DNS and caches follow{exception}"
        ),
    });
}

fn region_evidence(name: &RegionName, evidence: &RegionEvidence) -> v1::RegionEvidence {
    v1::RegionEvidence {
        region: name.to_string(),
        sites_up: evidence.tally.up,
        sites_down: evidence.tally.down,
        sites_total: evidence.tally.sites,
        sites_needed: evidence.tally.needed,
        votes: evidence.votes.iter().map(vote).collect(),
    }
}

fn vote(vote: &Vote) -> v1::Vote {
    let run = |run: &RunEvidence| v1::Run {
        probe: run.probe as u64,
        outcome: if run.outcome == Outcome::Pass {
            v1::RuleOutcome::Pass
        } else {
            v1::RuleOutcome::Fail
        }
        .into(),
        count: run.count,
        term: run.term,
        index: run.index,
        reason: run.reason.clone(),
    };
    v1::Vote {
        node: vote.node,
        site: vote.site.to_string(),
        opinion: opinion(vote.opinion).into(),
        reason: vote.reason.to_string(),
        runs: vote.runs.iter().map(run).collect(),
    }
}

fn self_check(node: NodeId, evidence: &SelfCheckEvidence) -> v1::SelfCheck {
    let peers = |reached| {
        evidence
            .peers
            .iter()
            .filter(move |(_, was)| **was == reached)
            .map(|(peer, _)| *peer)
            .collect()
    };
    let control = |(control, failure): &(String, Option<String>)| v1::Control {
        control: control.clone(),
        failure: failure.clone(),
    };
    v1::SelfCheck {
        node,
        site: evidence.site.to_string(),
        blind: evidence.blind.clone(),
        controls: evidence.controls.iter().map(control).collect(),
        peers_reached: peers(true),
        peers_missed: peers(false),
    }
}

/// The switch of an epoch; the newest for epoch 0.
pub fn find_switch(service: &ServiceState, epoch: Epoch) -> Option<&Switch> {
    service
        .switches()
        .find(|switch| epoch == Epoch(0) || switch.epoch == epoch)
}
