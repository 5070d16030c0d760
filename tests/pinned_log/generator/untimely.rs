//! Short histories in which a command comes at a bad moment. Its response looks common, so the choice of random histories can miss it.

use quorate_rules::{Action, Cause, Recent, RolloutChange, Rule, StepReport, Topic};

use super::cluster::Cluster;
use super::probes::Health;
use super::scripts::{
    app, approve_late, at_rest, authorise, decide, fail_only, quick_file, start_rollout,
};
use super::{leader, people, probes};
use crate::fixture::History;

pub fn histories() -> Vec<History> {
    [
        ("the answer of another attempt", answer_other_attempts()),
        ("a step of a paused rollout", step_while_paused()),
        ("a file during the adoption", revise_while_adopting()),
        ("a switch to a degraded region", switch_to_degraded()),
        ("an abort to a drained region", abort_to_drained()),
        ("a notice begins twice", repeat_notice()),
    ]
    .map(|(name, cluster)| cluster.into_history(name, 1))
    .into()
}

fn answer_other_attempts() -> Cluster {
    let mut cluster = approve_late(&["eu"]);
    let epoch = cluster.any_service().newest_epoch();
    let step = || "promote".parse().unwrap();
    let answer = leader::answer(&cluster.dice);
    let ended = |attempt| StepReport::Ended {
        step: step(),
        attempt,
        answer: answer.clone(),
    };
    let started = || StepReport::Started(step());
    for report in [ended(0), started(), started(), ended(1), ended(3), ended(2)] {
        cluster.propose(Action::Step {
            service: app(),
            epoch,
            report,
        });
    }
    cluster
}

fn step_while_paused() -> Cluster {
    let mut cluster = start_rollout();
    let intent = cluster.state().due().remove(0);
    cluster.propose(Action::Rollout {
        service: app(),
        change: RolloutChange::Pause,
    });
    cluster.propose(Action::Authorise(intent));
    cluster
}

fn revise_while_adopting() -> Cluster {
    let mut cluster = Cluster::with_sites("a");
    let mut file = quick_file();
    for _ in 0..3 {
        file.records[0].ttl += 10;
        people::apply_file(&mut cluster, file.clone());
        authorise(&mut cluster, "eu", Cause::Adopt);
    }
    cluster
}

fn switch_to_degraded() -> Cluster {
    let mut file = quick_file();
    file.policy.fall = 2;
    file.policy.fall_among = Some(10);
    let mut cluster = at_rest(file);
    let recent = Recent {
        bad: 6,
        lapses: 9,
        windows: 5,
    };
    cluster
        .health
        .insert(("us".parse().unwrap(), 0), Health::Grey(recent));
    probes::report(&mut cluster);
    for overrides in [[].into(), [Rule::CandidateClean].into()] {
        authorise(
            &mut cluster,
            "us",
            Cause::Manual {
                by: "ann".into(),
                reason: String::new(),
                overrides,
                is_outage: false,
            },
        );
    }
    cluster
}

fn abort_to_drained() -> Cluster {
    let mut cluster = at_rest(quick_file());
    cluster.propose(Action::Drain {
        region: "eu".parse().unwrap(),
        by: "ann".into(),
        reason: String::new(),
        lasts: None,
    });
    decide(&mut cluster);
    fail_only(&mut cluster, &["us"]);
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

fn repeat_notice() -> Cluster {
    let mut cluster = at_rest(quick_file());
    for text in ["", "silent"] {
        cluster.propose(Action::NoticeBegins {
            topic: Topic::Node(1),
            text: text.into(),
        });
    }
    cluster
}
