//! A real node, a watchdog on each member, and clients that write to all four members all the time.

use nix::sys::signal::Signal::{self, SIGCONT, SIGSTOP};

use super::deployment::Deployment;
use super::region::{Member, Region};
use crate::common::databases::await_that;

/// Commits the number 2 once the number 1 is there. The clients' own numbers are higher.
const DELAYED_COMMIT: &str = "DO $$ BEGIN \
    WHILE NOT EXISTS (SELECT FROM numbers WHERE number = 1) LOOP PERFORM pg_sleep(0.2); END LOOP; \
    INSERT INTO numbers VALUES (2); END $$";

#[test]
#[ignore = "tier: release"]
fn local_failovers_and_planned_switches_lose_nothing() {
    let Some(mut deployment) = Deployment::start() else {
        return;
    };
    let switches = deployment.cluster.switches().len();
    patroni_changes_leaders(&mut deployment);
    firewalls_are_reloaded(&deployment);
    assert_eq!(deployment.cluster.switches().len(), switches);

    a_pause_holds_the_switch_before_the_fence(&deployment);
    judge_planned_switch(&mut deployment);

    // The old cluster has become the standby by itself.
    deployment.await_protection();
    deployment.start_switch();
    judge_planned_switch(&mut deployment);
}

fn patroni_changes_leaders(deployment: &mut Deployment) {
    let region = deployment.active_mut();
    let first = region.await_member("/primary");
    region.members[first].power_off();
    region.await_write();
    region.members[first].boot();
    region.members[first].start_watchdog();
    assert_eq!(region.await_member("/sync"), first);
    deployment.await_gate("pass", "");

    for region in [deployment.active(), deployment.standby()] {
        region.switch_over();
        deployment.active().await_write();
        deployment.await_protection();
    }
}

fn firewalls_are_reloaded(deployment: &Deployment) {
    for region in [deployment.active(), deployment.standby()] {
        for member in &region.members {
            member.reload_firewall();
            await_that("the port is open again", || region.reaches(member));
        }
    }
    deployment.active().await_write();
}

fn a_pause_holds_the_switch_before_the_fence(deployment: &Deployment) {
    let await_alarm = || {
        await_that("the service is not protected", || {
            deployment.status()["not_protected"]
                .to_string()
                .contains("Patroni is paused")
        });
    };
    deployment.standby().patronictl(&["pause", "--wait"]);
    deployment.await_gate("fail", "Patroni is paused");
    await_alarm();
    deployment.standby().patronictl(&["resume", "--wait"]);
    deployment.await_protection();

    deployment.active().patronictl(&["pause", "--wait"]);
    await_alarm();
    deployment.start_switch();
    await_that("the switch is held", || {
        deployment
            .last_switch()
            .to_string()
            .contains("Patroni is paused")
    });
    deployment.active().await_write();

    deployment.active().patronictl(&["resume", "--wait"]);
    deployment.cluster.ctl(&["switch", "retry", "app"]).ok();
}

fn judge_planned_switch(deployment: &mut Deployment) {
    deployment.await_switch();
    assert!(deployment.had_one_writer());
    assert_eq!(deployment.lost(), [0_u64; 0]);
    await_that("the evidence says that nothing is lost", || {
        deployment.last_switch()["evidence"]["lost_writes"]["bound_ms"] == 0
    });
    println!(
        "MEASURED a planned switch paused writes for {:.1?}",
        deployment.last_pause()
    );
}

#[test]
#[ignore = "tier: release"]
fn stopped_watchdogs_let_no_old_answer_through() {
    let Some(mut deployment) = Deployment::start() else {
        return;
    };
    let primary = deployment.active().primary();
    let target = format!("{} user=app password=app", primary.connection_string());
    let script = r#"psql "$0" --command="$1"; echo "exit $?""#;
    let _client = deployment.active().application.spawn(
        "delayed.log",
        &["beside", "sh", "-c", script, &target, DELAYED_COMMIT],
    );
    await_row(primary, "pg_stat_activity WHERE wait_event = 'PgSleep'");

    signal_watchdogs(deployment.active(), SIGSTOP);
    deployment.cut_off_active();
    deployment.await_switch();

    // The old primary commits, and its answer waits in the kernel.
    let old = deployment.standby();
    old.primary().sql("INSERT INTO numbers VALUES (1)");
    await_row(old.primary(), "numbers WHERE number = 2");
    assert_closed(&deployment);
    old.members.iter().for_each(Member::reload_firewall);
    assert_closed(&deployment);
    assert_eq!(old.application.read("delayed.log"), "");

    signal_watchdogs(old, SIGCONT);
    deployment.heal();
    deployment.await_gate("fail", "no standby cluster");
    assert_closed(&deployment);

    old.follow(&deployment.active().hosts());
    await_rejoined(&deployment);
    await_that("the client ends", || {
        old.application.read("delayed.log").contains("exit ")
    });
    let heard = old.application.read("delayed.log");
    assert!(
        heard.ends_with("exit 2\n") && !heard.contains("DO\n"),
        "{heard}"
    );
}

#[test]
#[ignore = "tier: release"]
fn a_region_without_watchdogs_stays_closed_through_its_own_failover_and_a_reboot() {
    let Some(mut deployment) = Deployment::start() else {
        return;
    };
    for member in &mut deployment.active_mut().members {
        member.watchdog = None;
    }
    deployment.cut_off_active();
    deployment.await_switch();
    assert_closed(&deployment);

    let old = deployment.standby_mut();
    let first = old.await_member("/primary");
    old.members[first].power_off();
    await_local_commit(&old.members[1 - first]);
    assert_closed(&deployment);

    let old = deployment.standby_mut();
    old.members.iter_mut().for_each(Member::power_off);
    old.members.iter_mut().for_each(Member::boot);
    await_local_commit(old.primary());
    assert_closed(&deployment);

    let old = deployment.standby_mut();
    old.members.iter_mut().for_each(Member::start_watchdog);
    await_row(
        old.primary(),
        "pg_settings WHERE name = 'default_transaction_read_only' AND setting = 'on'",
    );
    deployment.heal();
    deployment.await_gate("fail", "no standby cluster");
    assert_closed(&deployment);

    let sources = deployment.active().hosts();
    // Patroni rewinds nothing if both clusters have a timeline of the same number.
    while deployment.active().timeline() < deployment.standby().timeline() {
        deployment.active().switch_over();
        deployment.active().await_member("/sync");
    }
    deployment.standby().follow(&sources);
    deployment.await_gate("fail", "another history");
    deployment.standby_mut().replace_cluster(&sources);
    await_rejoined(&deployment);
}

/// The control: the same outage and the same judge.
#[test]
#[ignore = "tier: release"]
fn without_the_rules_both_regions_write() {
    let Some(mut deployment) = Deployment::start() else {
        return;
    };
    for member in &mut deployment.active_mut().members {
        member.watchdog = None;
        member.machine.run(&["beside", "nft", "flush ruleset"]);
    }
    deployment.cut_off_active();
    deployment.await_switch();
    deployment.standby().await_write();
    assert!(!deployment.had_one_writer());
}

fn signal_watchdogs(region: &Region, signal: Signal) {
    for member in &region.members {
        member.watchdog.as_ref().unwrap().signal_all(signal);
    }
}

#[track_caller]
fn await_row(member: &Member, source: &str) {
    await_that(source, || {
        !member.sql(&format!("SELECT 1 FROM {source}")).is_empty()
    });
}

/// Shows that only the port keeps the clients from writing.
#[track_caller]
fn await_local_commit(member: &Member) {
    await_that("the member commits through its Unix socket", || {
        member
            .machine
            .succeeds(&["sql", "CREATE TEMPORARY TABLE trial ()"])
    });
}

#[track_caller]
fn assert_closed(deployment: &Deployment) {
    let old = deployment.standby();
    assert!(!old.members.iter().any(|member| old.reaches(member)));
    assert!(deployment.had_one_writer());
}

#[track_caller]
fn await_rejoined(deployment: &Deployment) {
    let old = deployment.standby();
    deployment.await_protection();
    await_that("the ports are open again", || {
        old.members.iter().all(|member| old.reaches(member))
    });
    assert!(deployment.had_one_writer());
}
