//! Broken rules that show in an incident of the service `wide`.

use std::time::{Duration, Instant};

use quorate::rules::Sabotage;

use super::detects_broken;
use crate::torture::clients::Observer;
use crate::torture::fleet::TIMING;
use crate::torture::incidents::{Hindrance, Incidents, Step};
use crate::torture::services::{DEADLINE, WIDE};
use crate::torture::world::World;
use crate::torture::{LONG, leases, until};

/// Waits until the cluster has decided this epoch.
fn decided(world: &World, epoch: u64) {
    until("the cluster decides", LONG, || {
        (world.verdict(WIDE.name)?["epoch"].as_u64()? >= epoch).then_some(())
    });
}

/// The active region dies, and a nameserver stays behind for longer than the policy allows.
fn a_nameserver_stays_behind(world: &World) {
    let mut incident = Incidents::new(world, 0);
    let mut observer = Observer::new(world);
    incident.hinder(Hindrance::LateNameserver, true);
    incident.take(Step::ActiveRegionDies);
    decided(world, 2);
    until("the switch is listed", LONG, || {
        observer.switches(&WIDE).then_some(())
    });

    let end = Instant::now() + DEADLINE + Duration::from_secs(1);
    while Instant::now() < end {
        world.rest(Duration::from_secs(1));
        observer.switches(&WIDE);
        observer.status("verdict", &WIDE);
    }
    incident.hinder(Hindrance::LateNameserver, false);
    incident.clean_up();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn success_by_a_timeout_is_noticed() {
    detects_broken(
        Sabotage::ObservedByTimeout,
        TIMING,
        a_nameserver_stays_behind,
        &["17"],
    )
    .await;
}

/// eu gets the lease and dies, and us asks until it gets it.
fn the_holder_dies(world: &World) {
    let worker = world.history.new_client();
    let node = world.fleet.http_addresses()[0];
    let get_lease = |region| {
        until("the region gets the lease", LONG, || {
            leases::ask(world, worker, node, &WIDE, region).then_some(())
        });
    };
    let mut incident = Incidents::new(world, 0);
    get_lease("eu");
    incident.take(Step::ActiveRegionDies);
    get_lease("us");
    incident.clean_up();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn two_holders_of_the_lease_are_noticed() {
    detects_broken(Sabotage::NoLeaseWait, TIMING, the_holder_dies, &["18"]).await;
}
