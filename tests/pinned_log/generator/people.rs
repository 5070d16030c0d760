//! What operators ask for, with or without a good reason.

use std::collections::BTreeMap;

use quorate_rules::{
    Action, AuditAction, AuditOutcome, Cause, Freeze, Holder, Intervention, MembershipChange,
    PREFLIGHT, RecordType, Region, Response, RolloutChange, RolloutPlan, Rule, Service,
    ServiceState, StepHold,
};

use super::cluster::{Cluster, ann};
use super::files::{self, NewerKeys};
use super::leader::intent;
use crate::cbor::Bytes;
use crate::fixture::Input;

pub fn apply_file(cluster: &mut Cluster, file: Service) {
    let confirmed = cluster
        .dice
        .maybe(88, cluster.state().effect(&file).digest())
        .unwrap_or_default();
    let source = format!("name = \"{}\"\n# {}\n", file.name, cluster.len());
    cluster.propose_as_person(Action::ApplyService {
        service: Box::new(file),
        source,
        by: "ann".into(),
        confirmed,
    });
}

pub fn create_service(cluster: &mut Cluster, name: &str) {
    let mut file = files::random(&cluster.dice, name);
    if cluster.has_version_1() {
        NewerKeys::choose(&cluster.dice).add_to(&mut file);
    }
    apply_file(cluster, file);
}

pub fn revise(cluster: &mut Cluster) {
    let mut file = cluster.any_service().config().clone();
    if cluster.dice.percent(10) {
        cluster.propose_as_person(Action::RemoveService {
            service: file.name.clone(),
        });
    } else {
        let mut keys = NewerKeys::take(&mut file);
        if cluster.has_version_1() && cluster.dice.percent(40) {
            keys = NewerKeys::choose(&cluster.dice);
        }
        files::edit(&cluster.dice, &mut file);
        keys.add_to(&mut file);
    }
    apply_file(cluster, file);
}

pub fn switch(cluster: &mut Cluster) {
    let service = cluster.any_service();
    let chance = cluster.dice.pick(&[0, 0, 70]);
    let overrides = Rule::ALL
        .iter()
        .copied()
        .filter(|rule| {
            rule.is_gate()
                || matches!(
                    rule,
                    Rule::CandidateUp | Rule::CandidateClean | Rule::Drift | Rule::Drained
                )
        })
        .filter(|_| cluster.dice.percent(chance))
        .collect();
    let cause = Cause::Manual {
        by: "ann".into(),
        reason: "planned".into(),
        overrides,
        is_outage: cluster.has_version_1()
            && service.config().has_steps()
            && cluster.dice.percent(20),
    };
    cluster.propose_as_person(Action::Authorise(intent(
        &service,
        &cluster.any_region(&service),
        cause,
    )));
}

pub fn abort(cluster: &mut Cluster) {
    let service = cluster.any_service();
    let target = service
        .abort_target()
        .ok()
        .filter(|_| cluster.dice.percent(90));
    let to = target.unwrap_or_else(|| cluster.any_region(&service));
    let cause = Cause::Abort {
        by: "ann".into(),
        reason: "mistake".into(),
    };
    cluster.propose_as_person(Action::Authorise(intent(&service, &to, cause)));
}

pub fn drain(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let region = cluster.any_region(&cluster.any_service());
    let undrain_chance = if cluster.state().drains().contains_key(&region) {
        75
    } else {
        8
    };
    cluster.propose_as_person(if dice.percent(undrain_chance) {
        Action::Undrain { region }
    } else {
        Action::Drain {
            region,
            by: "ann".into(),
            reason: "works".into(),
            lasts: dice.maybe(50, dice.seconds(&[0, 5, 10, 30, 60])),
        }
    });
}

pub fn drain_server(cluster: &mut Cluster) {
    if !cluster.has_version_1() {
        return;
    }
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    let region = service.config().region(&cluster.any_region(&service));
    let mut addresses: Vec<_> = region.into_iter().flat_map(Region::addresses).collect();
    addresses.extend(cluster.state().server_drains().keys());
    if addresses.is_empty() {
        addresses.push([203, 0, 113, 1].into());
    }
    let address = dice.pick(&addresses);
    let undrain_chance = if service.is_server_drained(address) {
        70
    } else {
        5
    };
    cluster.propose_as_person(if dice.percent(undrain_chance) {
        Action::UndrainServer { address }
    } else {
        Action::DrainServer {
            address,
            by: "ann".into(),
            reason: "works".into(),
            lasts: dice.maybe(40, dice.seconds(&[0, 5, 10, 30, 60])),
        }
    });
}

/// Keeps the cluster from taking the next version by itself.
pub fn hold_version(cluster: &mut Cluster) {
    cluster.propose_as_person(Action::Revoke {
        holder: Holder::next_version(),
        by: "ann".into(),
        reason: "trial".into(),
    });
}

pub fn freeze(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = dice.maybe(50, cluster.any_service().config().name.clone());
    let freeze = Freeze {
        by: "ann".into(),
        reason: "release".into(),
        until: None,
    };
    cluster.propose_as_person(match dice.below(5) {
        0 => Action::Unfreeze { service },
        1 | 2 => Action::Freeze { service, freeze },
        _ => Action::FreezeFor {
            service,
            freeze,
            lasts: dice.seconds(&[0, 2, 5, 10]),
        },
    });
}

pub fn change_rollout(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    let change = if dice.percent(if service.running_rollout().is_some() {
        15
    } else {
        90
    }) {
        RolloutChange::Start(RolloutPlan {
            to: cluster.any_region(&service),
            steps: dice.pick(&["100", "25,100", "10,50,100"]).parse().unwrap(),
            every: dice.seconds(&[2, 5, 20]),
            by: "ann".into(),
            reason: "move".into(),
        })
    } else {
        dice.pick(&[
            RolloutChange::Pause,
            RolloutChange::Resume,
            RolloutChange::Resume,
            RolloutChange::Complete,
        ])
    };
    cluster.propose_as_person(Action::Rollout {
        service: service.config().name.clone(),
        change,
    });
}

pub fn intervene(cluster: &mut Cluster) {
    let step = cluster
        .dice
        .pick(&["fence", "lease", "promote", PREFLIGHT])
        .parse()
        .unwrap();
    let intervention = cluster.dice.pick(&[
        Intervention::Approve,
        Intervention::Retry,
        Intervention::Skip(step),
    ]);
    intervene_in(cluster, &cluster.any_service(), intervention);
}

fn intervene_in(cluster: &mut Cluster, service: &ServiceState, intervention: Intervention) {
    let epoch = cluster
        .dice
        .maybe(92, service.newest_epoch())
        .unwrap_or_default();
    cluster.propose_as_person(Action::Intervene {
        service: service.config().name.clone(),
        epoch,
        intervention,
        by: "ann".into(),
        reason: "checked".into(),
    });
}

/// Sometimes does what the cluster waits for, so that no history stands still.
pub fn attend(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let service = cluster.any_service();
    let file = service.config();
    match cluster
        .state()
        .sequencer(&service)
        .step_hold()
        .filter(|_| dice.percent(50))
    {
        Some(StepHold::Approval { .. }) => intervene_in(cluster, &service, Intervention::Approve),
        Some(StepHold::Failed { step, .. }) => intervene_in(
            cluster,
            &service,
            dice.pick(&[Intervention::Retry, Intervention::Skip(step)]),
        ),
        Some(StepHold::Check { .. } | StepHold::BeforeFence { .. }) if dice.percent(60) => {
            let skip = Intervention::Skip(PREFLIGHT.parse().unwrap());
            intervene_in(cluster, &service, dice.pick(&[Intervention::Retry, skip]));
        }
        Some(StepHold::BeforePromotion { step, .. }) => {
            intervene_in(cluster, &service, Intervention::Skip(step))
        }
        Some(StepHold::Rule { .. }) if dice.percent(30) => switch(cluster),
        _ => {}
    }
    if cluster.state().freeze().is_some() && dice.percent(20) {
        cluster.propose_as_person(Action::Unfreeze { service: None });
    }
    if service.frozen().is_some() && dice.percent(20) {
        cluster.propose_as_person(Action::Unfreeze {
            service: Some(file.name.clone()),
        });
    }
    let may_roll_out = !file.has_steps() && !file.is_active_active() && !service.is_only_observed();
    let is_at_rest = service.open().is_none() && service.running_rollout().is_none();
    if cluster.has_rollouts && may_roll_out && is_at_rest && dice.percent(40) {
        change_rollout(cluster);
    }
}

pub fn change_members(cluster: &mut Cluster) {
    let mut voters: BTreeMap<_, _> = cluster
        .state()
        .voters()
        .iter()
        .map(|(id, site)| (*id, site.to_string()))
        .collect();
    let change = if voters.len() > 1 && cluster.dice.percent(20 * voters.len()) {
        MembershipChange::Remove {
            id: voters.pop_first().unwrap().0,
        }
    } else {
        let id = voters.keys().max().unwrap() + 1;
        let site = cluster.dice.pick(&["a", "b", "c", "f"]);
        voters.insert(id, site.into());
        MembershipChange::Add {
            id,
            site: site.parse().unwrap(),
            address: "192.0.2.9:7000".into(),
        }
    };
    if let Response::Started(started) =
        cluster.propose_as_person(Action::MembershipChangeStarted(change))
    {
        cluster.append(Input::Voters(voters));
        cluster.propose(Action::MembershipChangeEnded {
            started,
            outcome: AuditOutcome::Done,
        });
    }
}

pub fn administer(cluster: &mut Cluster) {
    let dice = cluster.dice.clone();
    let holder = dice.pick(&[
        Holder::Node(1),
        Holder::Node(9),
        Holder::Person("bob".into()),
        Holder::Person("Bob".into()),
    ]);
    let response = cluster.propose_as_person(match dice.below(3) {
        0 => Action::Revoke {
            holder,
            by: "ann".into(),
            reason: "left".into(),
        },
        1 => Action::Reinstate { holder },
        _ => Action::ProviderTestStarted(files::record("test", "main", RecordType::A)),
    });
    if let Response::Started(started) = response
        && dice.percent(60)
    {
        let outcome = dice.pick(&[
            AuditOutcome::Done,
            AuditOutcome::Refused("denied".into()),
            AuditOutcome::Unknown("timeout".into()),
        ]);
        cluster.propose(Action::ProviderTestEnded { started, outcome });
    }
}

pub fn restore(cluster: &mut Cluster) {
    let audited = AuditAction::RestoreCluster {
        node: 1,
        source: "backup".into(),
        reason: "fire".into(),
    };
    cluster.term = cluster.state().next_incarnation(cluster.wall).start() + 1;
    cluster.append(Input::Restore {
        wall: cluster.wall,
        actor: Bytes::encode(&ann()),
        audited: Bytes::encode(&audited),
    });
    cluster.set_sites("a");
    cluster.witnesses.clear();
}
