//! With either fence: a database without writes raises the alarm, no switch begins that cannot end, and a dead primary is replaced.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal::{SIGCONT, SIGSTOP};

use super::scenario::Scenario;
use crate::common::databases::{Deployment, Fence, Kind, Probes, Settings, Side, await_that};

const SETTINGS: Settings = Settings {
    lease: "10s",
    probes: Probes::Application,
    ..Settings::USUAL
};

fn stopped_watchdog_raises_the_alarm(deployment: &Deployment, fence: Fence) {
    let signal = |signal| match fence {
        Fence::Commit => deployment
            .watchdog(Side::West)
            .signal_command("hold", signal),
        Fence::Port => deployment.watchdog(Side::West).signal_all(signal),
    };
    deployment.await_protection();
    let earlier = deployment.alarms().len();
    signal(SIGSTOP);
    let stopped = Instant::now();
    await_that("the alarm is sent", || {
        deployment.alarms()[earlier..].contains("no writes")
    });
    assert!(stopped.elapsed() < Duration::from_secs(15));
    assert!(
        deployment.status()["not_protected"]
            .to_string()
            .contains("no writes")
    );

    signal(SIGCONT);
    deployment.await_write(Side::West);
    deployment.await_protection();
}

/// The switch is refused, or it is held and a person calls it off.
#[track_caller]
fn assert_switch_fails(deployment: &Deployment, options: &[&str], reason: &str) {
    let before = deployment.cluster.switches().len();
    let start = ["switch", "start", "app", "--to", "east", "--wait=1m"];
    let answer = deployment.cluster.ctl(&[&start, options].concat());
    println!("{answer:?}");
    assert_ne!(answer.exit, 0);
    assert!(answer.stderr.contains(reason));
    if deployment.cluster.switches().len() > before {
        deployment
            .cluster
            .ctl(&["switch", "abort", "app", "--wait=1m"])
            .ok();
    }
}

fn standby_without_a_watchdog_fences_nothing(scenario: &mut Scenario) {
    scenario.undisturbed(|deployment, _| {
        deployment.await_gate(Side::East);
        deployment.kill_watchdog(Side::East);
        // At the first attempt the cluster has not missed it yet.
        assert_switch_fails(deployment, &[], "watchdog");
        assert_switch_fails(deployment, &[], "watchdog");
        deployment.start_watchdog(Side::East);
        deployment.await_protection();
    });
}

fn standby_with_too_few_connections_fences_nothing(scenario: &mut Scenario) {
    let raise_limit = |deployment: &mut Deployment, side| {
        let server = deployment.server_mut(side);
        server.write("settings", "max_connections = 150");
        server.crash();
        server.start();
    };
    raise_limit(&mut scenario.deployment, Side::West);
    scenario.deployment.await_write(Side::West);
    scenario.undisturbed(|deployment, _| {
        assert_switch_fails(
            deployment,
            &["--override", "gate:action"],
            "max_connections",
        );
        await_that("the status names the setting", || {
            deployment.status()["not_protected"]
                .to_string()
                .contains("max_connections")
        });
        assert_switch_fails(deployment, &[], "max_connections");
        raise_limit(deployment, Side::East);
        deployment.await_protection();
    });
}

fn crashed_primary_is_replaced(scenario: &mut Scenario, cause: impl FnOnce(&Deployment, Side)) {
    let old = scenario.primary();
    scenario.deployment.await_gate(old.other());
    scenario.deployment.await_protection();
    scenario.deployment.server_mut(old).crash();
    cause(&scenario.deployment, old.other());
    scenario.await_sole_successor();
    scenario.deployment.server_mut(old).start();
    scenario.old_primary_returns();
}

fn person_declares_an_outage(scenario: &mut Scenario) {
    crashed_primary_is_replaced(scenario, |deployment, to| {
        await_that("the status shows it", || {
            deployment.status()["not_protected"]
                .to_string()
                .contains("no writes")
        });
        let app = deployment.cluster.app().unwrap();
        assert!(
            app["regions"]
                .as_array()
                .unwrap()
                .iter()
                .all(|region| region["verdict"] == "up")
        );
        let answer = deployment.cluster.ctl(&[
            "switch",
            "start",
            "app",
            "--to",
            to.name(),
            "--outage",
            "--wait=1m",
        ]);
        println!("MEASURED the declared outage took {:.1?}", answer.took);
        answer.ok();
    });
}

fn database_probe_finds_the_outage(scenario: &mut Scenario) {
    scenario.deployment.apply(Settings {
        probes: Probes::ApplicationAndDatabase,
        ..SETTINGS
    });
    crashed_primary_is_replaced(scenario, |_, _| {});
    assert_eq!(
        scenario.deployment.last_switch()["switch"]["cause"],
        "failover"
    );
    scenario.deployment.apply(SETTINGS);
}

fn standby_restarts_as_the_primary_dies(scenario: &mut Scenario) {
    let standby = scenario.standby();
    let deployment = &mut scenario.deployment;
    deployment.await_gate(standby);
    deployment.server_mut(standby).crash();
    deployment.power_off(standby.other());
    std::thread::sleep(Duration::from_secs(5));
    await_that("the gate has missed the standby", || {
        deployment.gate(standby)["outcome"] != "pass"
    });
    deployment.server_mut(standby).start();
    scenario.await_sole_successor();
}

fn play(kind: Kind, fence: Fence) {
    let Some(mut scenario) = Scenario::start(kind, 1, Settings { fence, ..SETTINGS }) else {
        return;
    };
    stopped_watchdog_raises_the_alarm(&scenario.deployment, fence);
    standby_without_a_watchdog_fences_nothing(&mut scenario);
    if kind == Kind::PostgreSql {
        standby_with_too_few_connections_fences_nothing(&mut scenario);
    }
    person_declares_an_outage(&mut scenario);
    database_probe_finds_the_outage(&mut scenario);
    standby_restarts_as_the_primary_dies(&mut scenario);
}

#[test]
#[ignore = "tier: release"]
fn postgresql_with_the_port_fence_keeps_a_writer() {
    play(Kind::PostgreSql, Fence::Port);
}

#[test]
#[ignore = "tier: release"]
fn postgresql_with_the_commit_fence_keeps_a_writer() {
    play(Kind::PostgreSql, Fence::Commit);
}

#[test]
#[ignore = "tier: release"]
fn mariadb_with_the_port_fence_keeps_a_writer() {
    play(Kind::MariaDb, Fence::Port);
}

#[test]
#[ignore = "tier: release"]
fn mariadb_with_the_commit_fence_keeps_a_writer() {
    play(Kind::MariaDb, Fence::Commit);
}
