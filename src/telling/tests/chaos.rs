//! Invariants 1, 3, 8 and 11 under random commands, sensible or not.

use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Move {
    Sees(NodeId, u32, Outcome, u32),
    Blind(NodeId),
    Elect,
    Time(u64),
    /// Time passes with heartbeats of all nodes but this one; with 0, of none.
    Silence(NodeId, u64),
    Step,
    Settle,
    Manual(usize, bool),
    Propose(u64, usize),
    /// Freezes the service, or else the whole cluster.
    Freeze(bool),
    Unfreeze(bool),
    Abort(usize),
}

fn moves() -> impl Strategy<Value = Move> {
    let outcome = prop_oneof![Just(Outcome::Pass), Just(Outcome::Fail)];
    prop_oneof![
        8 => (1_u64..4, 0_u32..3, outcome, 1_u32..5).prop_map(|(n, e, o, c)| Move::Sees(n, e, o, c)),
        1 => (1_u64..4).prop_map(Move::Blind),
        1 => Just(Move::Elect),
        3 => prop_oneof![Just(500_u64), Just(8_000), Just(601_000)].prop_map(Move::Time),
        3 => (0_u64..4, prop_oneof![Just(500_u64), Just(8_000), Just(20_000)]).prop_map(|(n, ms)| Move::Silence(n, ms)),
        6 => Just(Move::Step),
        4 => Just(Move::Settle),
        1 => (0_usize..3, any::<bool>()).prop_map(|(r, o)| Move::Manual(r, o)),
        2 => (0_u64..6, 0_usize..3).prop_map(|(e, r)| Move::Propose(e, r)),
        1 => any::<bool>().prop_map(Move::Freeze),
        3 => any::<bool>().prop_map(Move::Unfreeze),
        2 => (0_usize..3).prop_map(Move::Abort),
    ]
}

const REGIONS: [&str; 3] = ["eu", "us", "ap"];

fn play(cluster: &mut Cluster, step: &Move) {
    let app = || "app".parse::<ServiceName>().unwrap();
    match step {
        Move::Sees(node, endpoint, outcome, count) => {
            drop(cluster.sees(*node, *endpoint, *outcome, *count))
        }
        Move::Blind(node) => drop(cluster.report(*node, vec![], Some("blind".into()))),
        Move::Elect => cluster.elect(),
        Move::Time(ms) => cluster.pass_time(Duration::from_millis(*ms)),
        Move::Silence(silent, ms) => cluster.silence(*silent, Duration::from_millis(*ms)),
        Move::Step => drop(cluster.step()),
        Move::Settle => {
            let epoch = cluster.service("app").epoch();
            cluster.apply(Action::Written {
                service: app(),
                epoch,
                receipts: BTreeMap::new(),
            });
            cluster.apply(Action::Observed {
                service: app(),
                epoch,
                answers: vec![],
            });
        }
        Move::Manual(region, force) => {
            let overrides: &[&str] = if *force { &["candidate-up"] } else { &[] };
            cluster.apply(cluster.manual("app", REGIONS[*region], overrides));
        }
        Move::Propose(epoch, region) => {
            let to = REGIONS[*region].parse().unwrap();
            let intent = Intent {
                service: app(),
                epoch: Epoch(*epoch),
                to,
                cause: Cause::Failover,
                found: None,
            };
            cluster.apply(Action::Authorise(intent));
        }
        Move::Freeze(is_service) => {
            let freeze = Freeze {
                by: "ann".into(),
                reason: "works".into(),
                until: None,
            };
            cluster.apply(Action::Freeze {
                service: is_service.then(app),
                freeze,
            });
        }
        Move::Abort(region) => drop(cluster.apply(cluster.abort("app", REGIONS[*region]))),
        Move::Unfreeze(is_service) => drop(cluster.apply(Action::Unfreeze {
            service: is_service.then(app),
        })),
    }
}

/// Invariant 3, counted from the state before the entry. Of the product it uses only the opinions of nodes.
fn quorum_down(state: &ClusterState, region: &str) -> bool {
    let (service, region) = (&state.services()["app"], region.parse().unwrap());
    let down =
        (1..=3).filter(|node| state.health(service).node_opinion(*node, &region) == Opinion::Down);
    down.count() >= 2
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn an_excerpt_answers_as_the_whole_state_does(script in prop::collection::vec(moves(), 1..20)) {
        let mut app = service("app", &REGIONS);
        let mut whole = Cluster::serving(&[app.clone(), service("shop", &REGIONS)]);
        for step in &script {
            play(&mut whole, step);
        }
        let mut part = whole.clone();
        part.state = whole.state.excerpt(&app.name);
        prop_assert_eq!(part.state.check(), Ok(()));
        prop_assert_eq!(part.state.catalogue().endpoints.len(), REGIONS.len());
        prop_assert_eq!(part.state.explain(&app.name, None), whole.state.explain(&app.name, None));

        app.records[0].ttl = 30;
        app.regions[0].probes[0].interval = Duration::from_secs(5);
        prop_assert_eq!(part.apply_service(&app), whole.apply_service(&app));
        prop_assert_eq!(part.service("app"), whole.service("app"));
    }

    #[test]
    fn what_an_entry_does_not_count_again_has_not_changed(
        script in prop::collection::vec((moves(), prop::option::weighted(0.1, 2_u64..9)), 1..40),
    ) {
        let mut shop = service("shop", &REGIONS);
        let mut cluster = Cluster::serving(&[service("app", &REGIONS), shop.clone()]);
        for (step, new_ttl) in &script {
            if let Some(ttl) = new_ttl {
                shop.policy.opinion_ttl = Some(Duration::from_secs(ttl * 4));
                cluster.apply_service(&shop);
            }
            play(&mut cluster, step);
            prop_assert!(cluster.state.has_current_verdicts(), "a verdict is outdated after {step:?}");
        }
    }

    #[test]
    fn invariants_hold(script in prop::collection::vec(moves(), 1..120)) {
        // The observations of the regions expire at different times.
        let mut app = service("app", &REGIONS);
        app.regions[1].probes[0].interval = Duration::from_secs(5);
        let mut cluster = Cluster::serving(std::slice::from_ref(&app));
        let mut twin = Cluster::serving(&[app]);
        for step in &script {
            let before = cluster.state.clone();
            let was = before.services()["app"].clone();
            play(&mut cluster, step);
            let is = cluster.service("app");

            prop_assert!(is.epoch() == was.epoch() || is.epoch() == was.epoch().next(), "invariant 1: {} after {}", is.epoch(), was.epoch());
            prop_assert!(cluster.state.log_time() >= before.log_time());
            for region in &is.config().regions {
                let counted = cluster.state.health(is).tally( &region.name).verdict();
                prop_assert_eq!(is.verdict(&region.name), counted, "the verdict on {} is not the counted one", &region.name);
            }
            if is.epoch() != was.epoch() {
                let switch = is.switches().find(|switch| switch.epoch == is.epoch()).unwrap();
                if matches!(switch.cause, Cause::Abort { .. }) {
                    prop_assert!(was.open().is_some(), "an abort without an open switch");
                    let leaves_live_region = was.primary().is_some_and(|target| was.is_live(target));
                    prop_assert!(was.is_live(&switch.to) || !leaves_live_region, "invariant 15: a write may have been sent, and {} is down", switch.to);
                }
                if switch.cause == Cause::Failover {
                    let from = switch.from.as_ref().unwrap().as_str();
                    prop_assert!(quorum_down(&before, from), "invariant 3: {from} was not down for a quorum");
                    prop_assert!(was.frozen().is_none() && before.freeze().is_none(), "frozen");
                    let up_since = was.up_since(&switch.to).unwrap();
                    let down_since = was.down_since(switch.from.as_ref().unwrap()).unwrap();
                    let at = switch.authorised.at;
                    let steady = at.since(up_since.min(down_since.max(was.recent().last())));
                    let needed = was.config().policy.steady * 4.min(1 << was.recent().in_last_hour(at).min(2));
                    let was_never_down = up_since == LogTime::default();
                    prop_assert!(was_never_down || steady >= needed, "invariant 11: steady for {steady:?}, {needed:?} needed");
                }
            }
            play(&mut twin, step);
            prop_assert_eq!(&cluster.state, &twin.state, "invariant 8");
        }
    }
}
