//! Short histories for the rules that chance rarely reaches.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_rules::{
    Action, Cause, Epoch, InOutage, Intervention, Lag, Promotion, Recent, Replica,
    ReplicationSample, Response, RolloutChange, RolloutPlan, Service, ServiceName, Step, StepPhase,
    StepReport, Topic, Version, Work,
};

use super::cluster::Cluster;
use super::dice::Dice;
use super::probes::{Health, Trouble};
use super::{files, leader, people, probes};
use crate::fixture::History;

pub fn histories() -> Vec<History> {
    [
        ("half of the sites prove a probe", prove_by_half()),
        ("a site is shut out from a probe", shut_out_site()),
        ("the outage ends before the approval", approve_late(&[])),
        (
            "the standby fails before the approval",
            approve_late(&["eu", "us"]),
        ),
        (
            "a false alarm in a rollout",
            interrupt_rollout(RolloutChange::Resume),
        ),
        (
            "a false alarm in a paused rollout",
            interrupt_rollout(RolloutChange::Pause),
        ),
        ("a drain in a rollout", drain_in_rollout()),
        ("a file ends a rollout", revise_before_rollout()),
        (
            "other probes and records",
            at_rest(files::with_other_kinds()),
        ),
        ("no wall time", fail_without_wall_time()),
        ("needless commands", send_needless_commands()),
    ]
    .map(|(name, cluster)| cluster.into_history(name, 1))
    .into()
}

fn prove_by_half() -> Cluster {
    let mut cluster = Cluster::with_sites("ab");
    let mut file = quick_file();
    for host in 0..8 {
        file.regions[0].probes[0] = files::probe(format!("web{host}.example.com"));
        people::apply_file(&mut cluster, file.clone());
        cluster.troubles.insert(2, Trouble::CutOff);
        probes::report(&mut cluster);
    }
    cluster
}

fn shut_out_site() -> Cluster {
    let mut cluster = Cluster::with_sites("abc");
    people::apply_file(&mut cluster, quick_file());
    cluster.troubles.insert(3, Trouble::Loses("eu"));
    for _ in 0..8 {
        pass(&mut cluster, 4_000);
    }
    cluster
}

pub fn approve_late(down_at_approval: &[&str]) -> Cluster {
    let mut file = quick_file();
    file.policy.promotion = Promotion::AlwaysAsk;
    for (phase, in_outage) in [
        (StepPhase::Prepare, InOutage::Skip),
        (StepPhase::Promote, InOutage::Need),
    ] {
        let work = Work::Action {
            action: "db".parse().unwrap(),
            timeout: Duration::from_secs(60),
        };
        file.steps.push(Step {
            name: phase.word().parse().unwrap(),
            phase,
            work,
            in_outage,
            is_optional: false,
        });
    }
    let mut cluster = at_rest(file);
    fail_only(&mut cluster, &["eu"]);
    authorise(&mut cluster, "us", manual());

    fail_only(&mut cluster, down_at_approval);
    let epoch = cluster.any_service().newest_epoch();
    cluster.propose(Action::Intervene {
        service: app(),
        epoch,
        intervention: Intervention::Approve,
        by: "ann".into(),
        reason: String::new(),
    });
    for _ in 0..3 {
        cluster.wait(5_000);
        probes::report(&mut cluster);
        cluster.propose(Action::Step {
            service: app(),
            epoch,
            report: StepReport::Proceed,
        });
    }
    cluster
}

fn interrupt_rollout(change: RolloutChange) -> Cluster {
    let mut cluster = start_rollout();
    decide(&mut cluster);
    settle(&mut cluster);
    cluster.propose(Action::Rollout {
        service: app(),
        change,
    });

    fail_only(&mut cluster, &["eu"]);
    decide(&mut cluster);
    fail_only(&mut cluster, &[]);
    authorise(&mut cluster, "eu", Cause::Withdraw);
    cluster
}

fn drain_in_rollout() -> Cluster {
    let mut cluster = start_rollout();
    decide(&mut cluster);
    settle(&mut cluster);

    drain(&mut cluster, "eu");
    decide(&mut cluster);
    cluster.propose(Action::Undrain {
        region: "eu".parse().unwrap(),
    });
    authorise(
        &mut cluster,
        "eu",
        Cause::Abort {
            by: "ann".into(),
            reason: String::new(),
        },
    );
    cluster
}

fn revise_before_rollout() -> Cluster {
    let mut cluster = start_rollout();
    let mut file = quick_file();
    file.policy.min_active = Some(1);
    people::apply_file(&mut cluster, file);
    cluster
}

fn fail_without_wall_time() -> Cluster {
    let mut file = quick_file();
    let mut cluster = at_rest(file.clone());
    fail_only(&mut cluster, &["eu"]);

    cluster.wall = 0;
    file.policy
        .windows
        .push("daily 03:00-04:00".parse().unwrap());
    people::apply_file(&mut cluster, file);
    authorise(&mut cluster, "us", Cause::Failover);
    cluster
}

fn send_needless_commands() -> Cluster {
    let mut cluster = at_rest(quick_file());
    let topic = Topic::Switch {
        service: app(),
        epoch: Epoch(1),
    };
    for _ in 0..2 {
        cluster.propose(Action::NoticeBegins {
            topic: topic.clone(),
            text: "adopted".into(),
        });
        cluster.propose(Action::NoticeEnds {
            topic: topic.clone(),
            text: String::new(),
        });
    }
    cluster.propose(Action::ReplicationSamples(vec![ReplicationSample {
        service: app(),
        region: "us".parse().unwrap(),
        through: "eu".parse().unwrap(),
        replica: Replica::Usable("active".into()),
        lag: Lag::Strong,
    }]));
    cluster
}

pub fn app() -> ServiceName {
    "app".parse().unwrap()
}

/// One report is enough for a verdict.
pub fn quick_file() -> Service {
    let mut file = files::plain("app");
    file.policy.fall = 1;
    file.policy.rise = 1;
    file
}

/// One voter, all regions up, and the records answer `eu`.
pub fn at_rest(file: Service) -> Cluster {
    at_rest_in(Version::NEWEST, file)
}

pub fn at_rest_in(version: Version, file: Service) -> Cluster {
    bring_to_rest(Cluster::new(Dice::new(0), "a", version), file)
}

pub fn bring_to_rest(mut cluster: Cluster, file: Service) -> Cluster {
    people::apply_file(&mut cluster, file);
    authorise(&mut cluster, "eu", Cause::Adopt);
    settle(&mut cluster);
    fail_only(&mut cluster, &[]);
    cluster
}

pub fn start_rollout() -> Cluster {
    roll_out(at_rest(quick_file()))
}

pub fn roll_out(mut cluster: Cluster) -> Cluster {
    let plan = RolloutPlan {
        to: "us".parse().unwrap(),
        steps: "25,100".parse().unwrap(),
        every: Duration::from_secs(60),
        by: "ann".into(),
        reason: String::new(),
    };
    cluster.propose(Action::Rollout {
        service: app(),
        change: RolloutChange::Start(plan),
    });
    cluster
}

pub fn fail_only(cluster: &mut Cluster, regions: &[&str]) {
    let probes: Vec<_> = regions
        .iter()
        .flat_map(|region| (0..3).map(|place| (*region, place)))
        .collect();
    fail_probes(cluster, &probes);
}

/// Each probe is named by its region and its place there. All others pass.
pub fn fail_probes(cluster: &mut Cluster, probes: &[(&str, usize)]) {
    cluster.health = probes
        .iter()
        .map(|(region, place)| ((region.parse().unwrap(), *place), Health::Down))
        .collect();
    cluster.wait(2_000);
    probes::report(cluster);
}

pub fn authorise(cluster: &mut Cluster, to: &str, cause: Cause) -> Response {
    let intent = leader::intent(&cluster.any_service(), &to.parse().unwrap(), cause);
    cluster.propose_as_person(Action::Authorise(intent))
}

pub fn manual() -> Cause {
    Cause::Manual {
        by: "ann".into(),
        reason: String::new(),
        overrides: BTreeSet::new(),
        is_outage: false,
    }
}

pub fn drain(cluster: &mut Cluster, region: &str) {
    cluster.propose(Action::Drain {
        region: region.parse().unwrap(),
        by: "ann".into(),
        reason: String::new(),
        lasts: None,
    });
}

/// The probe often fails, but not in a row.
pub fn degrade(cluster: &mut Cluster, region: &str, place: usize) {
    let recent = Recent {
        bad: 6,
        lapses: 9,
        windows: 5,
    };
    cluster
        .health
        .insert((region.parse().unwrap(), place), Health::Grey(recent));
    pass(cluster, 2_000);
}

/// Time passes, and the nodes report.
pub fn pass(cluster: &mut Cluster, millis: u64) {
    cluster.wait(millis);
    probes::report(cluster);
}

/// Decides and delivers what is due. Each decision must first withstand a withdrawal for which it has given no reason.
pub fn follow(cluster: &mut Cluster) {
    for _ in 0..3 {
        let Some(intent) = cluster.state().due().into_iter().next() else {
            return;
        };
        let primary = cluster.any_service().primary().unwrap().clone();
        cluster.propose(Action::Authorise(intent));
        authorise(cluster, primary.as_str(), Cause::Withdraw);
        settle(cluster);
    }
}

pub fn intervene(cluster: &mut Cluster, intervention: Intervention) {
    cluster.propose_as_person(Action::Intervene {
        service: app(),
        epoch: cluster.any_service().newest_epoch(),
        intervention,
        by: "ann".into(),
        reason: String::new(),
    });
}

pub fn decide(cluster: &mut Cluster) {
    for intent in cluster.state().due() {
        cluster.propose(Action::Authorise(intent));
    }
}

pub fn settle(cluster: &mut Cluster) {
    let epoch = cluster.any_service().epoch();
    cluster.propose(Action::Written {
        service: app(),
        epoch,
        receipts: BTreeMap::new(),
    });
    cluster.propose(Action::Observed {
        service: app(),
        epoch,
        answers: vec![],
    });
}
