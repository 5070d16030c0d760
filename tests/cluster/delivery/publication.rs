//! A switch is observed when every nameserver answers it, and never because time has passed (invariant 17).

use std::time::Duration;

use serde_json::Value;

use super::stage::{Dns, MAX_WAIT, Secondary, Stage, TTL};

/// The default of `max_publication`, and the time for which a problem lasts before it is a notice.
const UNTIL_ALARM: Duration = Duration::from_secs(70);

/// Checks that neither the cluster nor its notices call the switch to us complete.
#[track_caller]
fn check_only_written(stage: &Stage) {
    stage.pager.check_none_ended("switch");
    let switches = stage.cluster.switches();
    assert_eq!(switches[1]["status"], "written", "{switches:?}");
}

/// Waits for the alarm, has the nameserver answer us, and checks that the switch and the alarm end then.
#[track_caller]
fn check_alarm_until_published(stage: &Stage, late: &Secondary) {
    let nameserver = late.address().to_string();
    let alarm = stage
        .pager
        .wait_for("stuck", &nameserver, UNTIL_ALARM + MAX_WAIT);
    let app = stage.status();
    assert!(app["stalled"].to_string().contains(&nameserver), "{app}");
    assert_eq!(late.answers(), ["eu"]);
    check_only_written(stage);
    stage.pager.check_none_ended("stuck");

    late.publish("us", TTL);
    stage.settles_on("us");
    assert_eq!(stage.cluster.switches()[1]["status"], "observed");
    assert_eq!(stage.status()["stalled"], Value::Null);
    stage.pager.wait_for_end(&alarm);
    let switch = stage.pager.wait_for("switch", "eu -> us", MAX_WAIT);
    let end = stage.pager.wait_for_end(&switch);
    assert!(end.text.contains("DNS answers us"), "{end:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_switch_is_not_complete_while_a_secondary_answers_the_dead_region() {
    let Some((dns, secondary)) = Dns::start_with_secondary() else {
        return;
    };
    let stage = Stage::start(&dns).await;
    // The freeze leaves the switch to the operator, who waits for it.
    stage.run("freeze app --reason migration").ok();
    stage.kill("eu");

    stage.run("switch start app --to us --wait=40s").refused(6);
    assert_eq!(dns.answers(), ["us"]);
    check_alarm_until_published(&stage, &secondary);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_switch_that_ends_a_stall_is_not_called_stuck() {
    let Some((dns, _secondary)) = Dns::start_with_secondary() else {
        return;
    };
    let stage = Stage::start(&dns).await;
    stage.run("switch start app --to us --wait=40s").refused(6);
    stage.wait_for("the switch is stuck", |app| !app["stalled"].is_null());

    let back = stage.run("switch start app --to eu --wait --output table");
    let was_quick = back.took < Duration::from_secs(5);
    assert!(back.stderr.contains("observed after"), "{}", back.stderr);
    assert!(
        !was_quick || !back.stderr.contains("stuck"),
        "{}",
        back.stderr
    );
}
