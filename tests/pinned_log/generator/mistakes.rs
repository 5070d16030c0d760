//! Proposals that are early, stale or wrong. Only these show that a guard of `apply` holds.

use std::collections::BTreeMap;

use quorate_rules::{Action, AuditOutcome, Cause, Departure, Epoch, StepReport, Topic};

use super::cluster::Cluster;
use super::leader::{answer, intent};
use super::probes::Health;
use super::{delivery, people, probes};

/// Any cause, to any region.
pub fn propose_switch(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    let region = cluster.any_region(&service);
    let by = || "ann".to_owned();
    let cause = match dice.below(if service.config().is_active_active() {
        22
    } else {
        16
    }) {
        0 => Cause::Adopt,
        1 | 2 => Cause::Failover,
        3 => Cause::Failback,
        4 => Cause::Revise { by: by() },
        5 => Cause::Rollout {
            by: by(),
            reason: "other".into(),
        },
        6 => Cause::TakeBack {
            why: "other".into(),
        },
        7 => Cause::Practice {
            by: by(),
            is_return: dice.percent(50),
        },
        8 => Cause::Withdraw,
        9 => Cause::Outside,
        10 => Cause::Restore { changed_to: region },
        11 => Cause::Degraded,
        12 => Cause::Drain {
            by: by(),
            reason: "works".into(),
        },
        13 => Cause::Addresses { region },
        14 | 16 => Cause::Join { region },
        _ => Cause::Leave {
            region,
            why: dice.pick(&[Departure::Down, Departure::Degraded, Departure::Drained]),
        },
    };
    let cause = if cluster.has_version_1() && dice.percent(20) {
        let region = cluster.any_region(&service);
        dice.pick(&[
            Cause::Short,
            Cause::DrainServer {
                region: region.clone(),
            },
            Cause::Spread {
                region: region.clone(),
            },
            Cause::Leave {
                region,
                why: Departure::Short,
            },
        ])
    } else {
        cause
    };
    let to = match service.primary() {
        Some(primary) if cause.region().is_some() && dice.percent(90) => primary.clone(),
        _ => cluster.any_region(&service),
    };
    let mut intent = intent(&service, &to, cause);
    if dice.percent(6) {
        intent.epoch = dice.pick(&[service.epoch(), intent.epoch.next()]);
    }
    cluster.propose(Action::Authorise(intent));
}

/// A switch that has a reason, although none is due.
pub fn propose_too_early(cluster: &mut Cluster) {
    let service = cluster.any_service();
    let file = service.config();
    let Some(primary) = service.primary() else {
        return;
    };
    let other = cluster.dice.pick(&file.regions_beside(primary));
    let departure = |region| match cluster.health.get(&(Clone::clone(region), 0)) {
        _ if !service.is_live(region) => Some(Departure::Down),
        _ if service.is_drained(region) => Some(Departure::Drained),
        Some(Health::Grey(_)) => Some(Departure::Degraded),
        _ => None,
    };

    let mut wanted = vec![];
    match departure(primary) {
        Some(Departure::Down) => wanted.push((&other, Cause::Failover)),
        Some(Departure::Degraded) => wanted.push((&other, Cause::Degraded)),
        Some(Departure::Drained) => wanted.push((
            &other,
            Cause::Drain {
                by: "ann".into(),
                reason: "works".into(),
            },
        )),
        None if service.prefers(&other) && cluster.dice.percent(50) => {
            wanted.push((&other, Cause::Failback))
        }
        Some(Departure::Short) | None => {}
    }
    if file.is_active_active() {
        let region = other.clone();
        if !service.is_active(&other) {
            wanted.push((primary, Cause::Join { region }));
        } else if let Some(why) = departure(&other) {
            wanted.push((primary, Cause::Leave { region, why }));
        }
    }
    if !service.dropped_in(primary).is_empty()
        || service
            .address_verdicts(primary)
            .any(|(_, verdict)| verdict.down_since().is_some())
    {
        wanted.push((
            primary,
            Cause::Addresses {
                region: primary.clone(),
            },
        ));
    }
    if let Some(rollout) = service.running_rollout() {
        wanted.push((
            cluster.dice.pick(&[primary, &rollout.plan.to]),
            Cause::Rollout {
                by: "ann".into(),
                reason: "move".into(),
            },
        ));
    }
    if let Some(from) = service
        .switches()
        .next()
        .filter(|switch| switch.observed.is_none())
        .and_then(|switch| switch.from.as_ref())
    {
        wanted.push((from, Cause::Withdraw));
    }
    if !wanted.is_empty() {
        let (to, cause) = cluster.dice.pick(&wanted);
        cluster.propose(Action::Authorise(intent(&service, to, cause)));
    }
}

/// Logs something between the leader's choice and its proposal.
pub fn overtake(cluster: &mut Cluster) {
    match cluster.dice.below(9) {
        7 | 8 if !cluster.has_version_1() => cluster.raise_version(),
        7 => people::drain_server(cluster),
        0 => cluster.elect(),
        1 | 2 => people::freeze(cluster),
        3 => people::drain(cluster),
        4 => delivery::change_outside(cluster),
        5 => cluster.wait(cluster.dice.pick(&[7_000, 7_001])),
        _ => {
            probes::change_health(cluster);
            probes::report(cluster);
        }
    }
}

/// A command that nothing in the state asks for, at a time that may have passed.
pub fn send_stray_command(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let known = cluster.any_service();
    let service = dice
        .maybe(90, known.config().name.as_str())
        .unwrap_or("gone")
        .parse()
        .unwrap();
    let epoch = Epoch(known.newest_epoch().0.saturating_sub(dice.pick(&[0, 0, 1])));
    let text = dice.maybe(70, "trouble".to_owned());
    let step = "promote".parse().unwrap();
    let action = match dice.below(14) {
        0 => Action::Written {
            service,
            epoch,
            receipts: BTreeMap::new(),
        },
        1 => Action::Observed {
            service,
            epoch,
            answers: vec![],
        },
        2 => Action::Stalled { service, text },
        3 => Action::Drift {
            service,
            text,
            is_foreign: dice.percent(50),
            targets: vec![],
            is_elsewhere: false,
        },
        4 => Action::Delivery {
            service,
            epoch,
            reports: vec![],
        },
        5 => Action::BeginLeaseWait { service, epoch },
        6 => Action::LeaseShortened {
            service,
            revision: 2,
        },
        7 => Action::Watchdog {
            service,
            region: cluster.any_region(&known),
        },
        8 => Action::Step {
            service,
            epoch,
            report: StepReport::Started(step),
        },
        9 => Action::Step {
            service,
            epoch,
            report: StepReport::Ended {
                step,
                attempt: 1,
                answer: answer(&dice),
            },
        },
        10 => Action::NoticeBegins {
            topic: Topic::Stuck(service),
            text: "stuck".into(),
        },
        11 => Action::NoticeEnds {
            topic: Topic::Stuck(service),
            text: text.unwrap_or_default(),
        },
        12 => Action::MembershipChangeEnded {
            started: 2,
            outcome: AuditOutcome::Done,
        },
        _ => Action::Tick,
    };

    let now = cluster.now;
    let wall = cluster.wall;
    cluster.now = now.saturating_sub(dice.pick(&[0, 0, 4_000]));
    cluster.wall = dice.maybe(90, wall).unwrap_or(0);
    cluster.propose(action);
    cluster.now = now;
    cluster.wall = wall;
}
