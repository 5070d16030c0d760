//! Regions with three addresses each. The endpoints 0 to 2 are in eu and 3 to 5 in us, and their addresses end so.

use super::stage::*;
use super::*;

pub fn servers(min_up: Option<usize>) -> Service {
    with_servers(&["eu", "us"], min_up)
}

pub fn with_servers(regions: &[&str], min_up: Option<usize>) -> Service {
    let mut app = service("app", regions);
    for (region, hosts) in app
        .regions
        .iter_mut()
        .zip([[0, 1, 2], [3, 4, 5], [6, 7, 8]])
    {
        region.values = [(RecordType::A, rrset(&hosts).values)].into();
        region.probes = hosts
            .map(|host| Probe {
                address: Some([192, 0, 2, host].into()),
                ..probe()
            })
            .into();
        region.min_up = min_up;
    }
    app
}

#[test]
fn a_standby_with_a_dead_address_takes_over_from_a_dead_region() {
    let mut cluster = Cluster::at_rest(servers(None));
    assert_eq!(
        cluster.kill(&[3, 0]).play(),
        "addresses: eu without 192.0.2.0",
        "eu is no worse than us"
    );
    assert_eq!(
        cluster.kill(&[1, 2]).play(),
        "failover: us without 192.0.2.3"
    );
    assert_eq!(cluster.answer(), rrset(&[4, 5]));
    assert_eq!(cluster.app_status().failover, FailoverStatus::NotNeeded);

    assert_eq!(
        cluster.kill(&[4]).play(),
        "addresses: us without 192.0.2.3, 192.0.2.4"
    );
    assert_eq!(
        cluster.revive(&[0, 1, 2]).after(STEADY * 4).play(),
        "",
        "one outage, one switch"
    );
    assert_eq!(cluster.revive(&[3, 4]).play(), "");
    assert_eq!(cluster.after(STEADY).play(), "addresses: us");
}

#[test]
fn another_probe_a_gate_or_a_freeze_holds_a_partial_takeover() {
    let mut app = servers(None);
    app.regions[1].probes.push(probe());
    let mut cluster = Cluster::at_rest(app.clone());
    assert_eq!(cluster.kill(&[6, 3, 0, 1, 2]).play(), "");

    let freeze = Freeze {
        by: "ann".into(),
        reason: "work".into(),
        until: None,
    };
    cluster.apply(Action::FreezeFor {
        service: None,
        freeze,
        lasts: STEADY * 2,
    });
    assert_eq!(cluster.revive(&[6]).after(STEADY).play(), "");
    assert_eq!(
        cluster.after(STEADY).clone().play(),
        "failover: us without 192.0.2.3"
    );

    app.regions[1].dynamodb = Some(Table {
        table: "sessions".into(),
        region: "us".into(),
    });
    cluster.apply_service(&app);
    assert_eq!(
        cluster.app_status().failover,
        FailoverStatus::Blocked(Rule::GateReplica)
    );
}

#[test]
fn only_min_up_keeps_a_region_active_with_a_dead_address() {
    assert_eq!(
        Cluster::at_rest(servers(None)).kill(&[0]).play(),
        "failover: us"
    );

    let mut cluster = Cluster::at_rest(servers(Some(2)));
    cluster.sees(1, 0, Outcome::Fail, 3);
    assert_eq!(cluster.play(), "");
    assert_eq!(cluster.kill(&[0]).play(), "addresses: eu without 192.0.2.0");
    assert_eq!(
        cluster.clone().kill(&[1, 3]).play(),
        "failover: us without 192.0.2.3"
    );
    assert_eq!(
        cluster.kill(&[3, 4, 5, 1]).play(),
        "addresses: eu without 192.0.2.0, 192.0.2.1",
        "no region has more"
    );
}

#[test]
fn a_record_whose_addresses_are_all_dead_is_not_emptied() {
    let mut app = servers(None);
    app.records.push(Record {
        rtype: RecordType::Aaaa,
        ..app.records[0].clone()
    });
    let addresses: [std::net::IpAddr; 2] =
        ["2001:db8::1", "2001:db8::2"].map(|it| it.parse().unwrap());
    for (region, address) in app.regions.iter_mut().zip(addresses) {
        region
            .values
            .insert(RecordType::Aaaa, [address.into()].into());
    }
    app.regions[1].probes.push(Probe {
        address: Some(addresses[1]),
        ..probe()
    });

    let mut cluster = Cluster::at_rest(app);
    assert_eq!(
        cluster.kill(&[6, 0, 1, 2]).play(),
        "failover: us without 2001:db8::2"
    );
    assert_eq!(
        cluster.service("app").wanted_answers()[1].1.values,
        [addresses[1].into()].into()
    );
}

#[test]
fn a_dead_region_leaves_a_set_whose_rest_is_only_partly_up() {
    let mut app = servers(None);
    app.policy.min_active = Some(1);
    assert_eq!(
        Cluster::at_rest(app).kill(&[0, 3, 4, 5]).play(),
        "leave: eu without 192.0.2.0"
    );
}

#[test]
fn servers_that_restart_in_turn_cause_no_failover() {
    let mut cluster = Cluster::at_rest(servers(Some(2)));
    cluster.kill(&[0]).play();
    assert_eq!(
        cluster.revive(&[0]).kill(&[1]).play(),
        "addresses: eu without 192.0.2.1"
    );
}

#[test]
fn a_drill_foresees_a_partial_takeover_and_no_notice_calls_that_a_recovery() {
    let mut cluster = Cluster::at_rest(servers(None));
    let drill = cluster
        .kill(&[3])
        .state
        .drill_intent(&app().name, None)
        .unwrap();
    assert!(
        cluster
            .state
            .drill_rules(&drill)
            .iter()
            .all(RuleResult::permits)
    );
    assert!(matches!(
        cluster.apply(Action::Authorise(drill)),
        Response::Refused(_)
    ));

    cluster.kill(&[0, 1, 2]).play();
    let down = Topic::RegionDown {
        service: app().name,
        region: region("us"),
    };
    assert_eq!(
        cluster.state.resolved_text(&down),
        "app: region us serves from its live addresses, without 192.0.2.3"
    );
}
