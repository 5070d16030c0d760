//! Drains. The endpoints of eu, us and ap are 0, 1 and 2.

use super::*;
use crate::status::switch::describe_switch;
use quorate_rules::fixtures::Cluster;
use quorate_rules::fixtures::drains::HOUR;
use quorate_rules::fixtures::stage::{active_active, app, region};

fn progress(cluster: &Cluster, name: &str) -> DrainProgress {
    cluster
        .telling()
        .drain_progress(cluster.service("app"), &region(name))
}

#[test]
fn no_failback_returns_before_the_drain_ends() {
    let mut app = app();
    app.policy.failback = Failback::Automatic;
    let mut cluster = Cluster::at_rest(app);
    cluster.drains("eu", Some(HOUR * 4));
    assert_eq!(
        progress(&cluster, "eu"),
        DrainProgress::Due(Placement::whole(&region("us")))
    );
    cluster.step();
    assert_eq!(progress(&cluster, "eu"), DrainProgress::Moving(None));
    cluster.settle("app");
    assert_eq!(progress(&cluster, "eu"), DrainProgress::Clear);

    assert_eq!(cluster.after(HOUR * 3).play(), "");
    assert_eq!(
        cluster.telling().coming_failback(cluster.service("app")),
        Some((region("eu"), Some(HOUR)))
    );
    assert_eq!(cluster.after(HOUR).play(), "failback: eu");
}

#[test]
fn the_last_live_region_stays_until_another_is_up() {
    for service in [app(), active_active(1)] {
        let mut cluster = Cluster::at_rest(service);
        cluster.kill(&[1, 2]).play();
        assert_eq!(cluster.drains("eu", None).play(), "");
        assert_eq!(
            progress(&cluster, "eu"),
            DrainProgress::Held(DrainHold::LastLiveRegion)
        );
        assert_eq!(cluster.revive(&[2]).after(HOUR).play(), "drain: ap");
    }
}

#[test]
fn a_drain_waits_for_a_standby_that_has_just_been_restarted() {
    let mut app = app();
    app.policy.fall_among = Some(5);
    let mut cluster = Cluster::at_rest(app);
    cluster.all_report(&[1, 2], Outcome::Pass, (0, 2));
    assert_eq!(cluster.drains("eu", None).play(), "");
    let waiting = progress(&cluster, "eu");
    assert!(matches!(waiting, DrainProgress::Waiting(_)), "{waiting:?}");

    cluster.all_see(&[1, 2], Outcome::Pass);
    assert_eq!(cluster.play(), "drain: us");
}

#[test]
fn a_failover_goes_to_a_drained_region_only_as_the_last_resort() {
    let mut cluster = Cluster::at_rest(app());
    assert_eq!(cluster.drains("us", None).kill(&[0]).play(), "failover: ap");
    assert_eq!(cluster.kill(&[2]).play(), "failover: us");
    assert_eq!(
        describe_switch(
            cluster.service("app").switches().next().unwrap(),
            &app().name
        ),
        "failover app: ap -> us (3 of 3 sites report ap down; us is drained, but it is the last resort)"
    );
    assert_eq!(cluster.revive(&[0]).after(HOUR).play(), "drain: eu");
}

#[test]
fn a_set_is_drained_down_to_min_active() {
    let mut cluster = Cluster::at_rest(active_active(2));
    assert_eq!(cluster.drains("us", None).play(), "drain: eu + ap");
    assert_eq!(cluster.drains("eu", None).play(), "drain: ap + eu");
    assert!(
        matches!(progress(&cluster, "eu"), DrainProgress::Held(DrainHold::Rule(it)) if it.rule == Rule::MinActive)
    );

    cluster.apply(Action::Undrain {
        region: region("us"),
    });
    assert_eq!(cluster.play(), "join: ap + eu + us; drain: ap + us");
}
