//! What incidents and their summaries say of switches with steps.

use std::time::Duration;

use quorate::rules::{Action, GroupKind, Intervention, NoticeChange, SwitchStatus, Topic};
use quorate::telling::{ClusterState, Impact, TopicMeaning};

use super::stage::Stage;

fn impact(stage: &Stage, incident: u64) -> Impact {
    stage.look(|state| state.incidents()[&incident].services["app"].clone())
}

#[test]
fn a_pending_switch_is_one_decision_whose_loss_changes_at_promotion() {
    let stage = Stage::awaiting_approval();
    let loss = || {
        impact(&stage, 1).moves[0]
            .lost_writes
            .as_ref()
            .unwrap()
            .bound
    };
    assert!(loss() > Some(Duration::from_secs(30)));

    stage.intervene(&Intervention::Approve);
    stage.finish();
    assert_eq!(loss(), Some(Duration::ZERO));
    assert_eq!(impact(&stage, 1).moves.len(), 1);
}

#[test]
fn a_withdrawn_switch_has_lost_nothing_and_sent_no_user_anywhere() {
    let stage = Stage::awaiting_approval();
    stage.sees_down(&[]);
    stage.finish();
    let [failover] = &impact(&stage, 1).moves[..] else {
        panic!("there was no way back");
    };
    assert_eq!(failover.status, SwitchStatus::Superseded);
    assert_eq!(failover.lost_writes, None);

    stage.sees_down(&["east"]);
    assert!(!impact(&stage, 2).affects_users(stage.look(|state| state.moment())));
}

#[test]
fn a_switch_whose_fence_takes_the_region_down_is_in_that_incident() {
    let stage = Stage::new();
    stage.switch_to("east");
    stage.run_step(true);
    stage.run_step(true);
    stage.fake.pass(Duration::from_secs(20));
    stage.sees_down(&["west"]);
    assert_eq!(impact(&stage, 1).moves[0].cause, "manual");
}

#[test]
fn summaries_say_that_traffic_waits_for_approval() {
    let stage = Stage::awaiting_approval();
    let begin = |(topic, text): (Topic, String)| {
        let group = match &topic {
            Topic::RegionDown { region, .. } => GroupKind::Outage {
                incident: 1,
                region: region.clone(),
            },
            other => GroupKind::Topic(other.word().to_owned()),
        };
        NoticeChange::Begins {
            group: Some(group),
            channels: vec![],
            brief: None,
            topic,
            text,
        }
    };
    stage.fake.apply(Action::Notices(
        stage
            .look(ClusterState::news)
            .into_iter()
            .map(begin)
            .collect(),
    ));
    stage.fake.pass(Duration::from_mins(2));
    stage.sees_down(&["west"]);

    let summaries = format!("{:?}", stage.look(|state| state.due_summaries(&[])));
    for clause in [
        "traffic is STILL there, and the switch waits for APPROVAL: app",
        "switch to east (failover), and traffic moves only after its steps: app",
    ] {
        assert!(summaries.contains(clause), "{summaries}");
    }
    assert!(!summaries.contains("records stuck"), "{summaries}");
}
