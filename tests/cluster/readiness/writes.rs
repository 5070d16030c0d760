//! The records can be read, and a failover could not write them.

use super::{has_gauge, is_protected, says};
use crate::cluster::iplb::{self, BALANCER};
use crate::cluster::stage::{Health, POLICY, Regions, Watch};
use crate::cluster::stores::copy;
use crate::common::cluster::{Cluster, EAST, Node, Place, SOON, WEST, ZONE, ovh, rfc2136, until};
use crate::common::dns_server::DnsServer;
use crate::common::fake_ovh::FakeOvh;

fn apply(cluster: &Cluster, text: &str) {
    let file = cluster.file("other.toml", text);
    cluster
        .ctl(&["service", "apply", "--yes", file.to_str().unwrap()])
        .ok();
}

/// The service `app` under another name, with a record of that name.
fn named(service: &str, name: &str) -> String {
    service.replace("name = 'app'", &format!("name = '{name}'"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_regular_checks_find_what_would_stop_a_write_and_change_nothing() {
    let Some(bind) = DnsServer::bind(ZONE, &["app", "shop"]) else {
        return;
    };
    let (pinned, broken, balancer) = (
        FakeOvh::start(ZONE).await,
        FakeOvh::start(ZONE).await,
        FakeOvh::start(ZONE).await,
    );
    balancer.seed_farm(
        BALANCER,
        ("http", 7),
        "web",
        &[(1, "web-a", true), (2, "web-b", true), (3, "web-c", false)],
    );
    let mut providers = rfc2136(bind.address(), bind.address()) + "check_every = '1m'\n";
    for (name, fake) in [
        ("pinned", &pinned),
        ("broken", &broken),
        ("balancer", &balancer),
    ] {
        providers += &ovh(fake).replace("provider.main", &format!("provider.{name}"));
    }
    let cluster = Cluster::single(Place::local(providers));
    let regions = Regions::start().await;
    let service = regions.service(POLICY);
    let at = |text: &str, name: &str| named(text, name).replace("'main'", &format!("'{name}'"));
    cluster.apply(&service);
    for text in [
        named(&service, "shop"),
        at(&service, "pinned"),
        at(&service, "broken"),
        at(&iplb::service(&regions), "balancer"),
    ] {
        apply(&cluster, &text);
    }
    for name in ["app", "shop", "pinned", "broken", "balancer"] {
        is_protected(&cluster, name);
    }
    until("all are adopted", SOON, || {
        let verdicts = cluster.ctl(&["verdict", "list"]).json;
        verdicts["verdicts"]
            .as_array()?
            .iter()
            .all(|it| it["phase"] == "serving")
            .then_some(())
    });
    for fake in [&pinned, &broken, &balancer] {
        fake.take_log();
    }

    let report = cluster.ctl(&["provider", "check", "main"]).ok().to_string();
    assert!(report.contains("each zone every 30 s"), "{report}");

    bind.reconfigure(&format!(" app.{ZONE}"), &format!(" other.{ZONE}"));
    let records = pinned.staged(ZONE);
    let paths: Vec<_> = records
        .iter()
        .map(|it| format!("/domain/zone/{ZONE}/record/{}", it.id))
        .collect();
    let mut grants = vec![("GET", "/*"), ("POST", "/*")];
    grants.extend(paths.iter().map(|path| ("PUT", path.as_str())));
    pinned.set_grants(&grants);
    pinned.renumber(
        ZONE,
        records.iter().find(|it| it.field_type == "A").unwrap().id,
    );
    broken.set_errors(ZONE, &["CNAME and other data"]);
    balancer.balancer(BALANCER, |it| it.edits = 2);

    says(
        &cluster,
        "app",
        "not_protected",
        "may not change app.example.test A",
    );
    says(
        &cluster,
        "pinned",
        "not_protected",
        "the consumer key lacks `PUT",
    );
    says(
        &cluster,
        "broken",
        "not_protected",
        "OVH does not publish zone",
    );
    says(
        &cluster,
        "balancer",
        "not_protected",
        "somebody staged changes",
    );
    has_gauge(&cluster, 0, "quorate_service_protected", 0);
    is_protected(&cluster, "shop");
    for fake in [&pinned, &broken, &balancer] {
        let calls = fake.take_log();
        assert!(
            calls.iter().all(|call| call.starts_with("GET ")),
            "{calls:?}"
        );
    }

    bind.reconfigure(&format!(" other.{ZONE}"), &format!(" app.{ZONE}"));
    has_gauge(&cluster, 0, "quorate_service_protected", 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn after_a_return_to_an_older_snapshot_explain_names_the_way_on() {
    let Some(server) = DnsServer::bind(ZONE, &["app"]) else {
        return;
    };
    let mut cluster = Cluster::single(Place::local(rfc2136(server.address(), server.address())));
    let regions = Regions::start().await;
    cluster.apply(&regions.service(POLICY));
    let (data, snapshot) = (cluster.nodes[0].data(), cluster.dir().join("snapshot"));
    let restart = |node: &mut Node, meanwhile: &dyn Fn()| {
        node.terminate();
        meanwhile();
        node.start();
    };
    restart(cluster.node(1), &|| copy(&data, &snapshot));
    for (epoch, region) in [(2, "east"), (3, "west")] {
        is_protected(&cluster, "app");
        cluster
            .ctl(&["switch", "start", "app", "--to", region])
            .ok();
        cluster.serves(region, epoch);
    }
    restart(cluster.node(1), &|| {
        std::fs::remove_dir_all(&data).unwrap();
        copy(&snapshot, &data);
    });

    let command = "quoratectl switch start app --to west --override drift";
    says(&cluster, "app", "not_protected", &format!("`{command}`"));
    let explained = cluster.ctl(&["explain", "app"]).ok();
    assert!(
        explained["conclusion"].as_str().unwrap().contains(command),
        "{explained:#}"
    );
    cluster
        .ctl(&command.split(' ').skip(1).collect::<Vec<_>>())
        .ok();
    cluster.serves("west", 4);
    is_protected(&cluster, "app");

    let watch = Watch::begin(server.address());
    watch.until(WEST, SOON);
    regions.west.set(Health::Closed);
    watch.until(EAST, SOON);
    cluster.serves("east", 5);
    let file = cluster.dir().join("evidence.json");
    cluster
        .ctl(&[
            "history",
            "evidence",
            "app",
            "--out",
            file.to_str().unwrap(),
        ])
        .ok();
}
