//! `quoratectl status` with many services and without a quorum, and `explain --to`.

use std::sync::Arc;

use super::World;
use super::fake::{Fake, Pki};
use super::texts::transcript;
use crate::config::assert_golden;
use crate::page::fleet;

async fn serve(fake: Arc<Fake>) -> World {
    let pki = Pki::new("production");
    let server = pki.serve(fake.clone()).await;
    World { fake, pki, server }
}

#[tokio::test]
async fn alike_services_stand_together_and_the_worst_come_first() {
    let mut text = String::new();
    for fake in [
        fleet::calm(0),
        fleet::one_failover(),
        fleet::outage(40),
        fleet::without_quorum(),
    ] {
        text += &transcript(&serve(fake).await, &["status"]).await;
    }
    assert_golden("tests/fixtures/texts/status.txt", &text);
}

#[tokio::test]
async fn a_node_with_a_quorum_is_preferred_to_one_that_is_cut_off() {
    let world = serve(fleet::without_quorum()).await;
    let other = world.pki.serve(fleet::calm(1)).await;
    let nodes = format!("{},{}", world.server.address, other.address);
    let said = world
        .run_at(&nodes, "viewer-ada", &["status", "-o", "json"])
        .await;
    assert_eq!(said.ends(0).json()["has_quorum"], true);
}

#[tokio::test]
async fn a_freeze_blocks_the_automatic_switch_and_not_a_persons() {
    let world = serve(fleet::outage(1)).await;
    let own = transcript(&world, &["explain api-1 --to us-east-1"]).await;
    assert!(own.contains("You can switch to us-east-1 now"), "{own}");
    let automatic = transcript(&world, &["explain api-1 --to us-east-1 --automatic"]).await;
    assert!(automatic.contains("Blocked by frozen"), "{automatic}");
}
