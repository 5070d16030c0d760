//! Whole regions at a real BIND: several active ones, single addresses, and a drain.

use std::io::Read;
use std::net::Ipv4Addr;

use serde_json::json;

use crate::cluster::stage::{Health, POLICY, Region, ask};
use crate::common::cluster::{Cluster, PROVIDER, SOON, ZONE, quoratectl, until};
use crate::common::dns_server::{DnsServer, update_zone};

/// A service whose regions have these servers. The address of a server ends in its number.
pub fn service(
    name: &str,
    servers: &[Region],
    regions: &[(&str, &[usize])],
    policy: &str,
) -> String {
    let mut file = format!(
        "name = '{name}'\n[[record]]\nprovider = '{PROVIDER}'\nzone = '{ZONE}'\nname = '{name}'\ntype = 'A'\nttl = 30\n"
    );
    for (region, own) in regions {
        file += &format!(
            "[[region]]\nname = '{region}'\nvalues = {{ A = {:?} }}\n",
            addresses(own)
        );
        for (server, address) in own.iter().zip(addresses(own)) {
            let socket = servers[*server].address();
            file += &format!(
                "[[region.probe]]\nhttp = 'http://{socket}/health'\naddress = '{address}'\ninterval = '1s'\ntimeout = '900ms'\n"
            );
        }
    }
    format!("{file}[policy]\n{POLICY}{policy}")
}

fn addresses(servers: &[usize]) -> Vec<String> {
    servers
        .iter()
        .map(|server| format!("192.0.2.1{server}"))
        .collect()
}

#[track_caller]
pub fn resolves(dns: &DnsServer, name: &str, servers: &[usize]) {
    until(&format!("{name} resolves to {servers:?}"), SOON, || {
        (ask(dns.address(), &format!("{name}.{ZONE}"))? == addresses(servers)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn records_follow_dead_regions_dead_servers_and_a_drain() {
    let Some(dns) = DnsServer::bind(ZONE, &["app", "shop"]) else {
        return;
    };
    let mut servers = vec![];
    for _ in 0..3 {
        servers.push(Region::start("server", Ipv4Addr::LOCALHOST).await.unwrap());
    }
    let add = |server: usize| {
        update_zone(
            dns.address(),
            ZONE,
            &format!("update add app.{ZONE} 30 A 192.0.2.1{server}"),
        )
    };
    (0..3).for_each(add);

    let cluster = Cluster::on(&dns);
    cluster.apply(&service(
        "app",
        &servers,
        &[("eu", &[0]), ("us", &[1]), ("ap", &[2])],
        "active = 'all'",
    ));
    cluster.apply(&service(
        "shop",
        &servers,
        &[("eu", &[0]), ("us", &[1, 2])],
        "",
    ));
    assert_eq!(
        cluster.app().unwrap()["active_regions"],
        json!(["eu", "ap", "us"])
    );
    cluster.check_switches(&["adopt"]);
    let us_is_up_for = |services: u32| {
        until("the verdicts on us follow", SOON, || {
            (cluster.ctl(&["region", "list"]).json["regions"][2]["up"] == services).then_some(())
        })
    };
    us_is_up_for(2);

    servers[1].set(Health::Closed);
    resolves(&dns, "app", &[0, 2]);
    cluster.serves("eu", 2);
    for (region, status) in [("ap", " 200 "), ("us", " 503 ")] {
        until("a node answers for each region", SOON, || {
            let mut answer = String::new();
            cluster.nodes[0]
                .get(&format!("/v1/services/app/regions/{region}/active"), "")
                .read_to_string(&mut answer)
                .unwrap();
            answer.contains(status).then_some(())
        });
    }
    // Terraform puts the dead address back.
    add(1);
    resolves(&dns, "app", &[0, 2]);

    // For shop, eu is the last region that is up.
    us_is_up_for(0);
    cluster
        .ctl(&["region", "drain", "ue", "--reason", "new routers"])
        .refused(4);
    let drain = [
        "region",
        "drain",
        "eu",
        "--reason",
        "new routers",
        "--for",
        "4h",
    ];
    let held = cluster.ctl(&drain);
    assert_eq!(held.exit, 14, "{held:?}");
    assert_eq!(
        held.json["drain"]["remaining"],
        json!([{ "service": "shop", "status": "held", "to": [], "detail": "no other region is up" }])
    );
    assert_eq!(dns.dig(&format!("app.{ZONE}"), "A"), addresses(&[2]));

    servers[0].set(Health::Closed);
    resolves(&dns, "shop", &[2]);
    assert_eq!(cluster.ctl(&drain).ok()["drain"]["remaining"], json!([]));

    servers[0].set(Health::Up);
    servers[1].set(Health::Up);
    resolves(&dns, "shop", &[1, 2]);
    resolves(&dns, "app", &[1, 2]);
    let undrained = cluster.ctl(&["region", "undrain", "eu"]).ok();
    assert_eq!(undrained["returning"], json!(["app"]));
    assert_eq!(undrained["staying_away"], json!(["shop"]));
    resolves(&dns, "app", &[0, 1, 2]);
    cluster.serves("ap", 6);
    cluster.check_switches(&["adopt", "leave", "restore", "drain", "join", "join"]);

    drain_a_server_and_go_home(&cluster, &dns);

    let file = cluster.dir().join("evidence.json");
    let file = file.to_str().unwrap();
    cluster.ctl(&["history", "evidence", "--out", file]).ok();
    quoratectl(&["history", "verify", file]).ok();
    cluster.check_hashes();
}

/// `shop` is in `us`. Both commands end only when DNS answers.
fn drain_a_server_and_go_home(cluster: &Cluster, dns: &DnsServer) {
    let shop = || dns.dig(&format!("shop.{ZONE}"), "A");
    // `app` has no other server in `us`, so that region leaves its set.
    let drained = cluster.ctl(&[
        "server",
        "drain",
        "192.0.2.11",
        "--reason",
        "new disks",
        "--wait",
        "1m",
    ]);
    assert_eq!(drained.exit, 0, "{drained:?}");
    assert_eq!(dns.dig(&format!("app.{ZONE}"), "A"), addresses(&[0, 2]));
    assert_eq!(shop(), addresses(&[2]), "{drained:?}");
    cluster.ctl(&["server", "undrain", "192.0.2.11"]).ok();
    resolves(dns, "shop", &[1, 2]);

    until("all services are at home", SOON, || {
        (cluster.ctl(&["switch", "home", "--yes"]).exit == 0).then_some(())
    });
    assert_eq!(shop(), addresses(&[0]));
}
