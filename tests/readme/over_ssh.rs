//! A new user's way from the release files to the removal of the cluster, over a real sshd.

use super::world::Steps;
use crate::common::databases::Kind;
use crate::common::dns_server::available;
use crate::common::forwarding::are_programs_there;
use crate::common::{conda, python};

#[test]
#[ignore = "tier: changed"]
fn the_quickstart_ends_with_a_message_in_the_chat() {
    let Some(mut steps) = Steps::new() else {
        return;
    };
    steps.scenario("quickstart.sh");
    steps.run();
}

#[test]
#[ignore = "tier: changed"]
fn a_new_user_tries_creates_and_keeps_a_cluster() {
    let Some(mut steps) = Steps::new() else {
        return;
    };
    let packages = python::environment(&["grpcio-tools==1.86.0", "grpcio-status==1.86.0"]);
    if let Some((python, grpcurl)) = packages.zip(conda::program("grpcurl", "1.9.3")) {
        steps.call(&format!(
            "grpc_tools={}:{}",
            python.display(),
            grpcurl.display()
        ));
    }
    steps.scenario("quickstart.sh");
    steps.scenario("journey.sh");
    steps.run();
}

#[test]
#[ignore = "tier: changed"]
fn thirteen_names_are_merged_and_deployed_without_a_page() {
    let Some(mut steps) = Steps::new() else {
        return;
    };
    steps.scenario("many_names.sh");
    steps.run();
}

#[test]
#[ignore = "tier: changed"]
fn nginx_forwards_with_the_files_of_cluster_apply() {
    let Some(mut steps) = Steps::new().filter(|_| are_programs_there()) else {
        return;
    };
    steps.scenario("forwarding.sh");
    steps.run();
}

#[test]
#[ignore = "tier: changed"]
fn the_cluster_file_covers_the_rare_days() {
    let Some(mut steps) = Steps::new().filter(|_| available("faketime", "faketime")) else {
        return;
    };
    steps.scenario("rare_days.sh");
    steps.run();
}

#[test]
#[ignore = "tier: changed"]
fn an_upgrade_is_refused_until_nothing_would_stop() {
    let Some(mut steps) = Steps::new().filter(|_| available("pg_lsclusters", "postgresql")) else {
        return;
    };
    let released = crate::common::programs::released("0dd6d86f");
    steps.call(&format!("released={}", released.display()));
    steps.scenario("upgrade.sh");
    steps.run();
}

/// Runs a function of `old_releases.sh`, which finds the programs of these releases in `released`.
fn upgrade_old_cluster(story: &str, releases: &[&str]) {
    let Some(mut steps) = Steps::new() else {
        return;
    };
    steps.call("declare -A released");
    for release in releases {
        let programs = crate::common::programs::released(release);
        steps.call(&format!("released[{release}]={}", programs.display()));
    }
    steps.scenario("old_releases.sh");
    steps.call(story);
    steps.run();
}

#[test]
#[ignore = "tier: release"]
fn an_upgrade_from_0_2_0_stops_all_nodes_and_survives_each_interruption() {
    upgrade_old_cluster("interrupted_upgrade", &["1fcfdca"]);
}

#[test]
#[ignore = "tier: release"]
fn an_upgrade_from_0_3_0_begins_with_the_watchdogs_and_loses_no_write() {
    if Kind::PostgreSql.is_installed() {
        upgrade_old_cluster("upgrade_beside_a_database", &["a522db1"]);
    }
}

#[test]
#[ignore = "tier: release"]
fn an_upgrade_from_0_4_0_first_takes_version_2() {
    upgrade_old_cluster("upgrade_below_version_2", &["a522db1", "0dd6d86f"]);
}
