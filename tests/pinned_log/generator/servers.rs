//! Scripts for the ways in which version 1 places single servers.

use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{Action, Cause, Departure, Service};

use super::cluster::Cluster;
use super::scripts::{
    app, at_rest, authorise, degrade, fail_only, fail_probes, follow, manual, pass,
};
use super::{files, leader, people};
use crate::fixture::History;

pub fn histories() -> Vec<History> {
    let eu = [("eu", 0), ("eu", 1)];
    [
        (
            "servers die in turn",
            overload(files::with_servers(2, 2, Some(1)), eu),
        ),
        (
            "regions die in turn",
            overload(active_active(2, 1, None, 1), [("eu", 0), ("us", 0)]),
        ),
        ("a server flaps", flap()),
        ("a server is degraded", degrade_server()),
        ("a drained server is the last resort", use_drained_server()),
        (
            "a drained server takes its region out of a set",
            drain_in_set(),
        ),
        ("an abort to drained servers", abort_to_drained()),
        ("a primary with too few servers", serve_short()),
        ("a region fills in with too few servers", fill_in()),
        ("live servers until the failover", bridge_failover()),
    ]
    .map(|(name, cluster)| cluster.into_history(name, 1))
    .into()
}

pub fn active_active(
    regions: usize,
    servers: usize,
    min_up: Option<usize>,
    min_active: usize,
) -> Service {
    let mut file = files::with_servers(regions, servers, min_up);
    file.policy.min_active = Some(min_active);
    file
}

fn address(cluster: &Cluster, region: &str, place: usize) -> IpAddr {
    let service = cluster.any_service();
    let region = service.config().region(&region.parse().unwrap()).unwrap();
    region.addresses().nth(place).unwrap()
}

fn drain(cluster: &mut Cluster, region: &str, place: usize) {
    cluster.propose_as_person(Action::DrainServer {
        address: address(cluster, region, place),
        by: "ann".into(),
        reason: "works".into(),
        lasts: Some(Duration::from_secs(600)),
    });
}

fn undrain(cluster: &mut Cluster, region: &str, place: usize) {
    let address = address(cluster, region, place);
    cluster.propose_as_person(Action::UndrainServer { address });
}

/// These probes fail for long enough that the leader acts.
fn suffer(cluster: &mut Cluster, probes: &[(&str, usize)]) {
    fail_probes(cluster, probes);
    follow(cluster);
    pass(cluster, 10_000);
    follow(cluster);
}

fn overload(mut file: Service, targets: [(&str, usize); 2]) -> Cluster {
    file.policy.spreads_overload = true;
    let mut cluster = at_rest(file);
    follow(&mut cluster);
    for target in targets.into_iter().cycle().take(4) {
        suffer(&mut cluster, &[target]);
    }
    leader::notify(&mut cluster);

    // The spread ends by time, and a target that is still dead leaves.
    pass(&mut cluster, 100_000);
    follow(&mut cluster);
    cluster
}

fn flap() -> Cluster {
    let mut cluster = at_rest(files::with_servers(2, 2, Some(1)));
    for _ in 0..4 {
        fail_probes(&mut cluster, &[("eu", 1)]);
        follow(&mut cluster);
        fail_probes(&mut cluster, &[]);
        for millis in [1_000, 10_000] {
            pass(&mut cluster, millis);
            authorise(
                &mut cluster,
                "eu",
                Cause::Addresses {
                    region: "eu".parse().unwrap(),
                },
            );
        }
    }
    cluster
}

fn degrade_server() -> Cluster {
    let mut file = files::with_servers(2, 2, Some(1));
    file.policy.fall = 2;
    file.policy.fall_among = Some(10);
    let mut cluster = at_rest(file);
    degrade(&mut cluster, "eu", 1);
    follow(&mut cluster);
    suffer(&mut cluster, &[]);
    cluster
}

fn use_drained_server() -> Cluster {
    let mut file = files::with_servers(2, 2, Some(1));
    // No probe tests the second server of us, so it has no verdict.
    file.regions[1].probes.truncate(1);
    file.regions[1].min_up = None;
    let mut cluster = at_rest(file);
    drain(&mut cluster, "eu", 1);
    follow(&mut cluster);
    leader::notify(&mut cluster);
    suffer(&mut cluster, &[("eu", 0), ("us", 0)]);
    suffer(&mut cluster, &[("eu", 0)]);

    drain(&mut cluster, "us", 1);
    follow(&mut cluster);
    cluster.keep_snapshot();
    undrain(&mut cluster, "us", 1);
    undrain(&mut cluster, "us", 1);
    follow(&mut cluster);
    pass(&mut cluster, 600_000);
    cluster
}

fn drain_in_set() -> Cluster {
    let mut cluster = at_rest(active_active(2, 1, None, 1));
    follow(&mut cluster);
    drain(&mut cluster, "us", 0);
    follow(&mut cluster);
    suffer(&mut cluster, &[("eu", 0)]);
    suffer(&mut cluster, &[]);
    undrain(&mut cluster, "us", 0);
    suffer(&mut cluster, &[]);
    cluster
}

fn abort_to_drained() -> Cluster {
    let mut cluster = at_rest(files::with_servers(2, 1, None));
    authorise(&mut cluster, "us", manual());
    cluster.propose(Action::Written {
        service: app(),
        epoch: cluster.any_service().epoch(),
        receipts: [].into(),
    });
    drain(&mut cluster, "eu", 0);
    authorise(
        &mut cluster,
        "eu",
        Cause::Abort {
            by: "ann".into(),
            reason: String::new(),
        },
    );
    cluster
}

fn serve_short() -> Cluster {
    let mut cluster = at_rest(files::with_servers(2, 3, Some(2)));
    suffer(
        &mut cluster,
        &[("eu", 0), ("eu", 1), ("eu", 2), ("us", 0), ("us", 1)],
    );
    suffer(&mut cluster, &[("us", 0), ("us", 1)]);
    pass(&mut cluster, 600_000);
    follow(&mut cluster);
    cluster
}

fn fill_in() -> Cluster {
    let mut cluster = at_rest(active_active(3, 2, None, 2));
    suffer(&mut cluster, &[("us", 0), ("ap", 0), ("ap", 1)]);
    let leave = Cause::Leave {
        region: "us".parse().unwrap(),
        why: Departure::Short,
    };
    authorise(&mut cluster, "eu", leave);
    suffer(&mut cluster, &[("us", 0)]);
    pass(&mut cluster, 600_000);
    follow(&mut cluster);
    cluster
}

/// eu needs two servers and has one. A gate holds the failover.
fn bridge_failover() -> Cluster {
    let mut file = files::with_servers(2, 3, Some(2));
    let mut gated = file.clone();
    files::add_tables(&mut gated);
    gated.policy.max_replication_lag = Some(Duration::from_secs(10));
    let mut cluster = at_rest(gated);
    suffer(&mut cluster, &[("eu", 0), ("eu", 1)]);
    cluster.keep_snapshot();

    file.records[0].ttl += 10;
    people::apply_file(&mut cluster, file);
    follow(&mut cluster);
    fail_only(&mut cluster, &[]);
    cluster
}
