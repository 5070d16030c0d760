//! Regions of which not all probes must pass, and probes that pass with a warning.

use super::*;

/// eu has the endpoints 0 to 2, and needs two of them.
fn two_of_three() -> Cluster {
    let mut app = service("app", &["eu", "us"]);
    let probe = |ms| Probe {
        timeout: Duration::from_millis(ms),
        ..probe()
    };
    app.regions[0].probes = vec![probe(700), probe(800), probe(900)];
    app.regions[0].need = Some(2);
    Cluster::serving(&[app])
}

fn topics(cluster: &Cluster) -> Vec<&'static str> {
    cluster.state.news().keys().map(Topic::word).collect()
}

#[test]
fn a_probe_that_is_not_needed_makes_the_region_degraded_and_the_next_one_down() {
    let mut cluster = two_of_three();
    for node in 1..=3 {
        cluster.sees(node, 1, Outcome::Fail, 3);
    }
    assert_eq!(cluster.state.due(), []);
    assert_eq!(
        cluster.state.news().into_values().collect::<Vec<_>>(),
        [
            "app: users may get errors or slow answers; region eu is degraded: 3 of 3 sites see probe 2 fail, which `need` tolerates: timeout; see `quoratectl explain app`"
        ]
    );

    for node in 1..=2 {
        cluster.sees(node, 2, Outcome::Fail, 3);
    }
    assert_eq!(cluster.step(), [Response::Authorised(Epoch(2))]);
    assert_eq!(topics(&cluster), ["region-down", "switch", "not-protected"]);
}

#[test]
fn each_kind_of_warning_has_a_notice_that_no_election_ends() {
    let mut cluster = two_of_three();
    let warns = |cluster: &mut Cluster, kinds: &[WarningKind]| {
        let warnings = kinds
            .iter()
            .map(|kind| (*kind, "soon".to_owned()))
            .collect();
        let run = Run {
            warnings,
            ..Run::new(EndpointId(0), Outcome::Pass, 1, 9)
        };
        cluster.report(3, vec![run], None);
    };
    warns(
        &mut cluster,
        &[WarningKind::Certificate, WarningKind::Cache],
    );
    assert_eq!(topics(&cluster), ["warning", "warning"]);
    assert_eq!(cluster.state.due(), []);
    let topic = cluster.state.news().into_keys().next().unwrap();

    cluster.elect();
    for node in 1..=2 {
        for endpoint in 0..4 {
            cluster.sees(node, endpoint, Outcome::Pass, 9);
        }
    }
    assert!(!cluster.state.is_over(&topic));
    warns(&mut cluster, &[]);
    assert!(cluster.state.is_over(&topic));
}
