//! A person changes the record at a provider that cannot refuse a late write.

use std::time::Duration;

use crate::cluster::stage::{POLICY, Regions};
use crate::common::cluster::{Cluster, EAST, Place, RECORD, SOON, WEST, ZONE, powerdns, until};
use crate::common::powerdns_server::PowerDnsServer;

/// Just after a switch, the same change could be a late write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run.sh --long runs it"]
async fn a_manual_change_is_adopted_also_while_frozen() {
    let Some(server) = PowerDnsServer::start(ZONE, &[]) else {
        return;
    };
    let regions = Regions::start().await;
    let cluster = Cluster::start(vec![
        Place::local(powerdns(&server, server.api_address()));
        3
    ]);
    cluster.apply(&regions.service(POLICY));
    let change_to = |value: &str| {
        server.sql(&format!(
            "UPDATE records SET content = '{value}' WHERE name = '{RECORD}' AND type = 'A';"
        ));
        assert_eq!(server.dig(RECORD, "A"), [value]);
    };
    change_to(EAST);
    until("a change just after a switch is undone", SOON, || {
        (server.dig(RECORD, "A") == [WEST]).then_some(())
    });

    // The longest time that `PowerDNS` may take for a request.
    std::thread::sleep(Duration::from_secs(65));
    cluster
        .ctl(&["freeze", "app", "--reason", "a migration"])
        .ok();
    change_to(EAST);
    cluster.serves("east", 2);
    assert_eq!(server.dig(RECORD, "A"), [EAST], "a person's decision");
    cluster.check_switches(&["adopt", "outside"]);
}
