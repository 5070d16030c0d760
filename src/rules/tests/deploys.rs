//! What the jobs of pipelines hold. The simulation has the course of a deploy.

use super::*;
use crate::fixtures::stage::{app, region};

const MINUTE: Duration = Duration::from_mins(1);

fn eu() -> DrainTarget {
    DrainTarget::Region(region("eu"))
}

fn job_drains(cluster: &mut Cluster, minutes: u32) -> Response {
    cluster.apply(Action::DrainOwn {
        target: eu(),
        by: "ci".into(),
        reason: "deploy".into(),
        lasts: MINUTE * minutes,
    })
}

fn job_undrains(cluster: &mut Cluster, by: &str) -> Response {
    let (target, by) = (eu(), by.into());
    cluster.apply(Action::UndrainOwn { target, by })
}

fn is_drained(cluster: &Cluster) -> bool {
    cluster.service("app").is_drained(&region("eu"))
}

fn begin(cluster: &mut Cluster, services: &[&str]) -> Response {
    cluster.apply(Action::BeginDeploy {
        services: services.iter().map(|name| name.parse().unwrap()).collect(),
        id: DeployId(1),
        freeze: Freeze {
            by: "ci".into(),
            reason: "deploy".into(),
            until: None,
        },
        lasts: MINUTE * 15,
    })
}

#[test]
fn a_drain_lasts_until_each_job_has_ended_its_own() {
    for times in [[10, 2], [2, 10]] {
        let mut cluster = Cluster::at_rest(app());
        for minutes in times {
            job_drains(&mut cluster, minutes);
        }
        job_undrains(&mut cluster, "ci");
        assert!(is_drained(cluster.after(MINUTE * 9)));
        job_undrains(&mut cluster, "ci");
        assert!(!is_drained(&cluster));
    }
}

#[test]
fn the_drain_of_a_job_that_has_died_ends_by_itself() {
    let mut cluster = Cluster::at_rest(app());
    job_drains(&mut cluster, 2);
    assert!(!is_drained(cluster.after(MINUTE * 2)));
}

#[test]
fn a_job_cannot_end_or_shorten_the_drain_of_another_name() {
    let mut cluster = Cluster::at_rest(app());
    cluster.drains("eu", None);
    job_drains(&mut cluster, 2);
    assert_eq!(job_undrains(&mut cluster, "ci"), Response::Done);
    for by in ["ci", "ann"] {
        let refusal = Refusal::DrainedByOther {
            target: eu(),
            by: "ann".into(),
        };
        assert_eq!(job_undrains(&mut cluster, by), Response::Refused(refusal));
    }
    job_drains(&mut cluster, 2);
    assert!(is_drained(cluster.after(MINUTE * 3)));
}

#[test]
fn a_person_ends_their_own_drain_before_that_of_a_job() {
    let mut cluster = Cluster::at_rest(app());
    job_drains(&mut cluster, 10);
    cluster.drains("eu", Some(MINUTE));
    for is_left in [true, false] {
        let region = region("eu");
        cluster.apply(Action::Undrain { region });
        assert_eq!(is_drained(&cluster), is_left);
    }
}

#[test]
fn a_deploy_with_an_unknown_service_freezes_none() {
    let mut cluster = Cluster::at_rest(app());
    let refusal = Refusal::NoService("shpo".parse().unwrap());
    assert_eq!(
        begin(&mut cluster, &["app", "shpo"]),
        Response::Refused(refusal)
    );
    assert_eq!(cluster.service("app").frozen(), None);
}

#[test]
fn probes_from_before_the_end_of_the_script_end_no_freeze() {
    let mut cluster = Cluster::at_rest(app());
    begin(&mut cluster, &["app"]);
    cluster.apply(Action::FinishDeploy {
        services: ["app".parse().unwrap()].into(),
        id: DeployId(1),
        by: "ci".into(),
    });
    let script_end = cluster.state.position().index;
    let mut report = |node, index| {
        let passed = (0..3).map(|id| (EndpointId(id), index));
        let mut report = cluster.draft(node, vec![], None);
        report.self_check = Some(SelfCheck {
            passed_after_script: passed.collect(),
            ..SelfCheck::default()
        });
        cluster.apply(Action::Reports(vec![report]));
        cluster.service("app").frozen().is_some()
    };
    assert!(report(1, script_end - 1) && report(2, script_end - 1));
    assert!(report(1, script_end), "one site is no quorum");
    assert!(!report(2, script_end));
}
