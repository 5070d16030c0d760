//! Page and metrics while a step holds a switch.

use quorate::api::{
    http::Answers,
    metrics::{Counters, NodeAnswers},
    page::Access,
};
use quorate::rules::Intervention;

use super::overview::Routes;
use super::{Page, browser};
use crate::steering::stage::Stage;

/// The fence of a planned switch has failed.
fn held() -> Stage {
    let stage = Stage::new();
    stage.switch_to("east");
    stage.intervene(&Intervention::Approve);
    stage.run_step(true);
    stage.run_step(false);
    stage
}

#[tokio::test]
async fn a_held_switch_is_urgent_and_has_moved_nothing() {
    let event = Routes::of(&held().fake).first_event("service=app").await;
    let row = &event["grid"]["rows"][0];
    assert_eq!(event["summary"]["level"], "urgent");
    assert_eq!(row["condition"], "held");
    assert!(row["moved_ms"].is_null());

    let service = &event["service"];
    assert_eq!(
        service["headline"],
        "A switch to east is pending. Traffic is still in west."
    );
    assert_eq!(service["steps"]["switch"]["steps"][1]["took_ms"], 250);
    assert_eq!(
        service["commands"][0]["command"],
        "quoratectl switch retry app --expected-epoch 2 --wait"
    );
}

#[test]
fn the_metric_of_a_hold_ends_with_it_and_the_times_stay() {
    let stage = held();
    let answers = NodeAnswers::new(stage.fake.clone(), Counters::default());
    let has = |wanted: &str| {
        answers
            .metrics()
            .collect::<String>()
            .lines()
            .any(|line| line == wanted)
    };
    let hold = r#"quorate_service_switch_held{service="app",by="step"} 1"#;
    assert!(has(hold));

    stage.intervene(&Intervention::Retry);
    stage.finish();
    assert!(!has(hold));
    assert!(has(
        r#"quorate_step_seconds{service="app",phase="fence",step="fence"} 0.5"#
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn steps_look_right_in_a_browser() {
    let page = Page::serve(held().fake, Access::Local).await;
    let url = format!("steps=http://{}/#service=app", page.address);
    let mistakes = browser::check("browser.mjs", &[url], || drop(page));
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}
