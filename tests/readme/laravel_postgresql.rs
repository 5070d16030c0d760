//! A Laravel application with PostgreSQL, from nothing to a failover and back. `regions.sh` has its machines.

use super::world::{Steps, guide};
use crate::common::databases::Kind;
use crate::common::dns_server::available;

const PAGE: &str = "laravel-postgresql.md";

#[test]
#[ignore = "tier: release"]
fn an_application_fails_over_with_its_database_and_returns() {
    if !Kind::PostgreSql.is_installed() || !available("composer", "composer") {
        return;
    }
    let Some(mut steps) = Steps::new() else {
        return;
    };
    steps.scenario("regions.sh");

    // A visitor's session is in the database, and counts on wherever DNS leads.
    let mut regions = ["eu", "us", "eu"].into_iter().zip(1..);
    for block in guide(PAGE) {
        steps.block(PAGE, &block);
        if block.script.contains("dig +short") {
            let (region, count) = regions.next().unwrap();
            steps.call(&format!("visit {region} {count}"));
        }
    }
    assert_eq!(regions.next(), None);
    steps.run();
}
