//! Sites in network namespaces, whose ways to regions and controls are cut.

use super::{has_gauge, is_protected, says};
use crate::cluster::isolation::World;
use crate::cluster::stage::Health;
use crate::common::netns::Cut;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: release"]
async fn a_standby_must_be_up_for_the_sites_that_are_left() {
    let Some(mut world) = World::start().await else {
        return;
    };
    is_protected(&world.cluster, "app");
    has_gauge(&world.cluster, 0, "quorate_service_at_risk", 0);

    world.regions.east.set(Health::Closed);
    says(&world.cluster, "app", "not_protected", "east is down");
    has_gauge(&world.cluster, 0, "quorate_service_protected", 0);
    world.regions.east.set(Health::Up);
    is_protected(&world.cluster, "app");

    // The standby's allow list lacks node 3.
    world.net.cut_to(3, world.regions.east.address());
    let risk = says(
        &world.cluster,
        "app",
        "at_risk",
        "east is not up from dublin",
    );
    assert!(risk.contains("node 1 (paris) or 2 (frankfurt)"), "{risk}");
    has_gauge(&world.cluster, 0, "quorate_service_protected", 1);
    has_gauge(&world.cluster, 0, "quorate_service_at_risk", 1);
    let drill = world.cluster.ctl(&["switch", "drill", "app"]).json;
    assert!(
        drill.to_string().contains("at risk: no failover if node"),
        "{drill:#}"
    );

    // Now the two that are left disagree, first about the standby and then about the active region.
    world.cluster.node(2).kill();
    says(&world.cluster, "app", "not_protected", "east");
    world.net.heal(3, Cut::Ways);
    is_protected(&world.cluster, "app");
    world.net.cut_to(3, world.regions.west.address());
    says(
        &world.cluster,
        "app",
        "not_protected",
        "the sites disagree about west",
    );
}
