//! One round of what a leader proposes. It leaves some of its work for later, so that other events come between.

use quorate_rules::{
    Action, ActionAnswer, ArrivedHeartbeat, Cause, GateSample, GuardResult, Intent, Lag, LogTime,
    NextMove, NoticeChange, Placement, RegionName, Replica, ReplicationSample, RolloutChange,
    RuleOutcome, ServiceName, ServiceState, StepReport, StepStatus,
};

use super::cluster::Cluster;
use super::dice::Dice;
use super::{delivery, mistakes, watchdogs};

pub fn work(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    for service in cluster.state().services().clone().values() {
        if service.placement().is_none() && service.config().has_records() {
            let region = dice.maybe(25, cluster.any_region(service));
            follow_records(
                cluster,
                service,
                region.as_ref().unwrap_or(&service.config().regions[0].name),
                Cause::Adopt,
            );
        }
        watchdogs::call(cluster, service);
        measure_gates(cluster, service);
        measure_tables(cluster, service);
        measure_guards(cluster, service);
        if let Some(intent) = cluster.state().planner(service).withdrawal()
            && dice.percent(70)
        {
            cluster.propose(Action::Authorise(intent));
        }
    }

    let due = cluster.state().due();
    if due.is_empty() && dice.percent(40) {
        mistakes::propose_too_early(cluster);
    }
    for intent in due.into_iter().filter(|_| dice.percent(85)) {
        if dice.percent(8) {
            mistakes::overtake(cluster);
        }
        cluster.propose(Action::Authorise(intent));
    }

    for (name, service) in &cluster.state().services().clone() {
        delivery::deliver(cluster, service);
        while dice.percent(75)
            && let Some(action) = next_step(cluster, name)
        {
            cluster.propose(action);
        }
    }
    let state = cluster.state();
    let mut chores = vec![];
    for (service, epoch) in state.unbegun_lease_waits() {
        chores.push(Action::BeginLeaseWait { service, epoch });
    }
    for (service, revision) in state.shortened_leases() {
        chores.push(Action::LeaseShortened { service, revision });
    }
    for service in state.finished_rollouts() {
        chores.push(Action::Rollout {
            service,
            change: RolloutChange::Complete,
        });
    }
    for action in chores.into_iter().filter(|_| dice.percent(60)) {
        cluster.propose(action);
    }
    if cluster.has_channels {
        notify(cluster);
    }
}

pub fn intent(service: &ServiceState, to: &RegionName, cause: Cause) -> Intent {
    Intent {
        service: service.config().name.clone(),
        epoch: service.next_epoch(&cause),
        to: to.clone(),
        cause,
        found: None,
    }
}

/// The records answer `primary`, perhaps with other regions or without some addresses.
pub fn follow_records(
    cluster: &mut Cluster,
    service: &ServiceState,
    primary: &RegionName,
    cause: Cause,
) {
    let dice = &cluster.dice;
    let mut found = Placement::whole(primary);
    for region in &service.config().regions {
        if region.name != *primary && dice.percent(70) {
            found.beside.insert(region.name.clone());
        }
        if let Some(address) = region.tested_addresses().first()
            && dice.percent(20)
        {
            found.dropped.insert(region.name.clone(), [*address].into());
        }
    }
    let mut intent = intent(service, primary, cause);
    intent.found = dice.maybe(60, Box::new(found));
    intent.epoch.0 += dice.maybe(10, dice.pick(&[5, 2_000_000])).unwrap_or(0);
    cluster.propose(Action::Authorise(intent));
}

pub fn answer(dice: &Dice) -> ActionAnswer {
    let outcome = dice
        .maybe(20, dice.pick(&[RuleOutcome::Fail, RuleOutcome::Unknown]))
        .unwrap_or(RuleOutcome::Pass);
    let lag_chance = if outcome == RuleOutcome::Pass { 80 } else { 10 };
    ActionAnswer {
        outcome,
        detail: "said".repeat(dice.maybe(1, 110).unwrap_or(1)),
        lag: dice.maybe(lag_chance, dice.seconds(&[0, 0, 1, 2, 10, 11])),
        measures_lag: false,
    }
}

fn measure_gates(cluster: &mut Cluster, service: &ServiceState) {
    let dice = cluster.dice.clone();
    let file = service.config();
    let Some(writer) = service.writer() else {
        return;
    };
    for gate in file.gates.iter().filter(|_| dice.percent(60)) {
        let sample = GateSample {
            action: gate.action.clone(),
            from: dice
                .maybe(5, cluster.any_region(service))
                .unwrap_or(writer.clone()),
            to: dice.pick(&file.regions_beside(writer)),
            began: LogTime(cluster.now.saturating_sub(dice.pick(&[0, 1_000]))),
            answer: answer(&dice),
        };
        cluster.propose(Action::Gate {
            service: file.name.clone(),
            sample,
        });
    }
}

fn measure_tables(cluster: &mut Cluster, service: &ServiceState) {
    let dice = &cluster.dice;
    let file = service.config();
    let Some(primary) = service.primary() else {
        return;
    };
    if file.tables().next().is_none() || dice.percent(45) {
        return;
    }
    let sample = |region| {
        let failing_chance = if service.is_live(primary) { 10 } else { 70 };
        let failing = dice.maybe(
            failing_chance,
            cluster
                .now
                .saturating_sub(dice.pick(&[2_000, 17_000, 25_000, 60_000])),
        );
        let seen = failing
            .unwrap_or(cluster.now)
            .saturating_sub(dice.pick(&[500, 1_000, 10_000, 10_001]));
        let odd_replica = dice.pick(&[
            Replica::Unusable("deleting".into()),
            Replica::Unknown("denied".into()),
        ]);
        let odd_lag = dice.pick(&[Lag::Strong, Lag::Unknown("denied".into())]);
        let (seen, failing) = (LogTime(seen), failing.map(LogTime));
        let lag = if cluster.has_version_1() && cluster.term > 1 && dice.percent(50) {
            let heartbeat = ArrivedHeartbeat {
                term: cluster.term - dice.pick(&[1, 1, 2]),
                at: seen,
                gap: dice.maybe(40, dice.seconds(&[0, 2, 90])),
            };
            Lag::Inherited { heartbeat, failing }
        } else {
            Lag::Seen { seen, failing }
        };
        ReplicationSample {
            service: file.name.clone(),
            region,
            through: primary.clone(),
            replica: dice
                .maybe(15, odd_replica)
                .unwrap_or(Replica::Usable("active".into())),
            lag: dice.maybe(25, odd_lag).unwrap_or(lag),
        }
    };
    let samples = file
        .regions_beside(primary)
        .into_iter()
        .map(sample)
        .collect();
    cluster.propose(Action::ReplicationSamples(samples));
}

fn measure_guards(cluster: &mut Cluster, service: &ServiceState) {
    let dice = cluster.dice.clone();
    let Some(rollout) = service.running_rollout() else {
        return;
    };
    for guard in service.config().guards.iter().filter(|_| dice.percent(60)) {
        let result = GuardResult {
            guard: guard.name.clone(),
            site: "a".parse().unwrap(),
            outcome: answer(&dice).outcome,
            detail: "0.2".into(),
        };
        let since = dice.maybe(92, rollout.since).unwrap_or_default();
        cluster.propose(Action::Rollout {
            service: service.config().name.clone(),
            change: RolloutChange::Guard { since, result },
        });
    }
}

fn next_step(cluster: &Cluster, name: &ServiceName) -> Option<Action> {
    let dice = &cluster.dice;
    let service = &cluster.state().services()[name];
    let procedure = service.procedure()?;
    let report = match cluster.state().sequencer(service).next_move()? {
        NextMove::Run(step, _) => {
            let run = procedure.current()?;
            if run.status == StepStatus::Running && dice.percent(95) {
                StepReport::Ended {
                    step,
                    attempt: run.attempts - u32::from(dice.percent(5)),
                    answer: answer(dice),
                }
            } else {
                StepReport::Started(step)
            }
        }
        NextMove::Proceed(_) => StepReport::Proceed,
        NextMove::Check(checks) if dice.percent(85) => {
            let check = |(step, _)| {
                let mut answer = answer(dice);
                answer.detail.extend(dice.maybe(20, "; warning: slow"));
                (step, answer)
            };
            StepReport::Checked(checks.into_iter().map(check).collect())
        }
        NextMove::Wait(_) | NextMove::Hold(_) if cluster.has_version_1() && dice.percent(3) => {
            StepReport::Checked(vec![])
        }
        // Too early: the wait or the hold must stay.
        NextMove::Check(_) | NextMove::Wait(_) | NextMove::Hold(_) => {
            dice.maybe(25, StepReport::Proceed)?
        }
    };
    Some(Action::Step {
        service: name.clone(),
        epoch: procedure.epoch,
        report,
    })
}

pub fn notify(cluster: &mut Cluster) {
    let state = cluster.state();
    let mut news = state.news();
    let mut changes = vec![];
    for topic in state.notices().open() {
        // After a restore, an open notice begins once more.
        if state.notices().is_inherited(topic) && news.contains_key(topic) {
            continue;
        }
        if news.remove(topic).is_none() && state.is_over(topic) {
            changes.push(NoticeChange::Ends {
                topic: topic.clone(),
                text: state.resolved_text(topic),
                brief: None,
            });
        }
    }
    changes.extend(state.begin_notices(news, &[]));
    if changes.is_empty() {
        changes = state.due_summaries(&[]);
    }
    if state.leftover_keys("pager", false).is_some() {
        changes.push(NoticeChange::Swept {
            channel: "pager".into(),
        });
    }
    // Short texts keep the state small.
    for change in &mut changes {
        if let NoticeChange::Begins { text, .. }
        | NoticeChange::Ends { text, .. }
        | NoticeChange::Summary { text, .. } = change
        {
            *text = text.chars().take(20).collect();
        }
    }
    if !changes.is_empty() {
        cluster.propose(Action::Notices(changes));
    }
    if cluster.dice.percent(10) {
        let up_to = cluster
            .dice
            .pick(&[1, cluster.state().notices().last_index()]);
        cluster.propose(Action::NoticesDelivered {
            channel: "chat".into(),
            up_to,
        });
    }
}
