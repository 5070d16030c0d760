//! Each button does what it says, in the name of the person who has signed in.

use serde_json::json;

use super::visitor::Visitor;
use super::{Database, audit_of, follower, sign_in_link};
use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::common::cluster::{Cluster, EAST, Place, SOON, WEST, ZONE, make_person, rfc2136, until};
use crate::common::dns_server::DnsServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn an_operator_does_each_deed_and_the_audit_log_names_them() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let (regions, database) = (Regions::start().await, Database::new());
    let settings = rfc2136(server.address(), server.address()) + &database.settings();
    let cluster = Cluster::start(vec![Place::local(settings); 3]);
    cluster.apply(&regions.service(POLICY));
    let watch = Watch::begin(server.address());
    let link = sign_in_link(&cluster, &make_person(&cluster.pki(), "ada", "operator"));
    let ada = Visitor::signed_in(follower(&cluster), &link);

    ada.act(&json!({ "freeze": "app" }));
    let frozen = cluster.app().unwrap()["frozen"].take();
    assert!(frozen.to_string().contains("from the phone"), "{frozen}");
    ada.act(&json!({ "unfreeze": "app" }));
    ada.act(&json!({ "freeze": null }));
    ada.act(&json!({ "unfreeze": null }));
    ada.act(&json!({ "switch": ["app", "east"] }));
    cluster.serves("east", 2);
    ada.act(&json!({ "home": ["app"] }));
    cluster.serves("west", 3);
    ada.act(&json!({ "drain": "west" }));
    cluster.serves("east", 4);
    ada.act(&json!({ "undrain": { "Region": "west" } }));

    cluster.apply(&Database::service(&regions));
    let is_held_by = |hold: &str| {
        until(&format!("the switch is held by: {hold}"), SOON, || {
            cluster
                .app()
                .filter(|app| app["step_progress"]["held_by"] == hold)
        });
    };
    database.break_step("prepare");
    ada.act(&json!({ "switch": ["app", "west"] }));
    is_held_by("step");
    ada.act(&json!({ "abort": "app" }));
    database.repair_step("prepare");

    database.break_step("promote");
    regions.east.set(Health::Closed);
    is_held_by("approval");
    ada.act(&json!({ "approve": "app" }));
    is_held_by("step");
    database.repair_step("promote");
    ada.act(&json!({ "retry": "app" }));
    watch.until(WEST, SOON);

    assert_eq!(watch.end(), [WEST, EAST, WEST, EAST, WEST]);
    let actions = "sign-in freeze unfreeze freeze unfreeze switch switch drain undrain switch abort approve retry-step";
    let expected: Vec<_> = actions
        .split(' ')
        .map(|action| format!("operator {action} done"))
        .collect();
    assert_eq!(audit_of(&cluster, "ada"), expected);
    cluster.check_hashes();
}
