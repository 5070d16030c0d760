//! A dead database as an outage of its region.

use super::addresses::servers;
use super::stage::*;
use super::*;

const EU: u32 = 0;
const EU_DATABASE: u32 = 1;
const US_DATABASE: u32 = 3;

fn plain() -> Service {
    service("app", &["eu", "us"])
}

pub fn probed(mut app: Service) -> Service {
    for region in &mut app.regions {
        region.probes.push(Probe::of_database(
            &"alive".parse().unwrap(),
            &app.name,
            &region.name,
        ));
    }
    app
}

fn loses_password(cluster: &mut Cluster, node: NodeId, endpoint: u32) {
    let mut self_check = cluster.state.observations()[&node]
        .self_check
        .clone()
        .unwrap();
    self_check
        .troubles
        .insert(EndpointId(endpoint), "wrong password".into());
    let mut report = cluster.draft(node, vec![], None);
    report.lost = vec![EndpointId(endpoint)];
    report.unchanged -= 1;
    report.self_check = Some(self_check);
    cluster.apply(Action::Reports(vec![report]));
}

fn readiness(cluster: &Cluster) -> Readiness {
    cluster.state.readiness(cluster.service("app"))
}

#[test]
fn a_dead_database_needs_a_quorum_of_sites() {
    let mut cluster = Cluster::at_rest(probed(plain()));
    cluster.sees(1, EU_DATABASE, Outcome::Fail, 3);
    cluster.sees(2, EU_DATABASE, Outcome::Fail, 2);
    assert_eq!(cluster.play(), "");
    cluster.sees(2, EU_DATABASE, Outcome::Fail, 3);
    assert_eq!(cluster.play(), "failover: us");
}

#[test]
fn a_standby_with_a_dead_database_does_not_take_over() {
    let mut cluster = Cluster::at_rest(probed(plain()));
    assert_eq!(cluster.kill(&[US_DATABASE, EU]).play(), "");

    let mut cluster = Cluster::at_rest(probed(servers(None)));
    assert_eq!(cluster.kill(&[7, 0, 1, 2]).play(), "", "nor in part");
}

#[test]
fn neither_min_up_nor_need_spares_the_database_or_counts_it_as_a_server() {
    let mut needs_one = servers(None);
    needs_one.regions[0].need = Some(1);
    for app in [servers(None), servers(Some(1)), needs_one] {
        for dead in [&[3][..], &[0, 1, 2]] {
            let mut cluster = Cluster::at_rest(probed(app.clone()));
            assert_eq!(cluster.kill(dead).play(), "failover: us", "{dead:?}");
        }
    }
}

#[test]
fn nodes_that_cannot_ask_cause_no_failover_and_hold_none() {
    let mut cluster = Cluster::at_rest(probed(plain()));
    for node in 1..=3 {
        loses_password(&mut cluster, node, EU_DATABASE);
        loses_password(&mut cluster, node, US_DATABASE);
    }
    assert_eq!(cluster.after(STEADY).play(), "");
    assert_eq!(cluster.kill(&[EU]).play(), "failover: us");
}

#[test]
fn readiness_names_the_site_that_cannot_ask() {
    for (endpoint, region) in [(EU_DATABASE, "eu"), (US_DATABASE, "us")] {
        let why = format!(
            "a dead database in {region}, because `database_probe` does not count at a: wrong password"
        );
        let mut cluster = Cluster::at_rest(probed(plain()));
        assert_eq!(readiness(&cluster).at_risk(), None);
        loses_password(&mut cluster, 1, endpoint);
        assert!(readiness(&cluster).at_risk().unwrap().ends_with(&why));
        loses_password(&mut cluster, 2, endpoint);
        assert!(readiness(&cluster).not_protected().unwrap().ends_with(&why));
    }
}

#[test]
fn a_probe_that_never_passed_does_not_turn_a_dead_server_into_a_dead_region() {
    let mut cluster = Cluster::at_rest(servers(Some(1)));
    cluster.apply_service(&probed(servers(Some(1))));
    assert_eq!(
        cluster.kill(&[6, 0]).play(),
        "addresses: eu without 192.0.2.0"
    );
    assert!(
        readiness(&cluster)
            .not_protected()
            .unwrap()
            .ends_with("it has never passed")
    );
}

#[test]
fn new_values_do_not_make_a_probe_count_that_never_passed() {
    let mut cluster = Cluster::at_rest(plain());
    let mut moved = probed(plain());
    moved.regions[0].values = [(RecordType::A, rrset(&[9]).values)].into();
    cluster.apply_service(&moved);
    cluster.settle("app");
    assert_eq!(cluster.kill(&[2]).play(), "");
}

#[test]
fn the_region_stays_up_while_the_probe_is_added() {
    let mut cluster = Cluster::at_rest(plain());
    cluster.apply_service(&probed(plain()));
    for node in 1..=3 {
        cluster.sees(node, 2, Outcome::Pass, 1);
        assert_eq!(cluster.service("app").verdict(&region("eu")), Verdict::Up);
    }
}

#[test]
fn the_failures_of_a_silent_node_expire() {
    let mut cluster = Cluster::at_rest(probed(plain()));
    cluster.sees(1, EU_DATABASE, Outcome::Fail, 3);
    cluster.silence(1, Duration::from_secs(20));
    cluster.sees(2, EU_DATABASE, Outcome::Fail, 3);
    assert_eq!(cluster.play(), "");
}
