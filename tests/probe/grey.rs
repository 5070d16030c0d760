//! Grey failure in simulated time: three real report trackers and the real state, with probes that fail by chance.

use std::time::{Duration, Instant};

use quorate::probe::ReportTracker;
use quorate::rules::{
    Action, Cause, Command, Endpoint, Epoch, Failback, Intent, LogTime, Observation, Position,
    Response,
};
use quorate::telling::ClusterState;
use quorate::telling::fixtures::{Cluster, service};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

const INTERVAL: Duration = Duration::from_secs(2);
const MINUTE: u32 = 30;
const DAY: u32 = 24 * 60 * MINUTE;

struct World {
    state: ClusterState,
    trackers: Vec<ReportTracker>,
    endpoints: Vec<Endpoint>,
    random: StdRng,
    now: Instant,
    /// Whether a bad probe is slow instead of failing.
    is_slow: bool,
    switches: Vec<String>,
}

impl World {
    /// With `fall = "5 of 20"`, or with 3 in a row.
    fn new(has_tolerance: bool) -> Self {
        let mut app = service("app", &["eu", "us"]);
        app.policy.rise = 3;
        app.policy.failback = Failback::Automatic;
        if has_tolerance {
            (app.policy.fall, app.policy.fall_among) = (5, Some(20));
        }
        let state = Cluster::serving(&[app]).state.clone();
        let endpoints = state.catalogue().endpoints;
        let tracker = |node| {
            let mut tracker = ReportTracker::new(node);
            for endpoint in &endpoints {
                tracker.track(endpoint);
            }
            tracker
        };
        Self {
            trackers: (1..=3).map(tracker).collect(),
            state,
            endpoints,
            random: StdRng::seed_from_u64(1),
            now: Instant::now(),
            is_slow: false,
            switches: vec![],
        }
    }

    fn apply(&mut self, after: Duration, action: Action) -> Response {
        let Position { term, index } = self.state.position();
        let at: LogTime = self.state.log_time().after(after);
        self.state.apply(
            Position {
                term,
                index: index + 1,
            },
            &Command {
                at,
                wall: 0,
                action,
            },
        )
    }

    /// Each site probes both regions so often. `loss` is the share of bad probes of each. Returns the switches.
    fn run(&mut self, rounds: u32, loss: [f64; 2]) -> Vec<String> {
        for _ in 0..rounds {
            self.now += INTERVAL;
            let mut reports = vec![];
            for tracker in &mut self.trackers {
                for (endpoint, loss) in self.endpoints.iter().zip(loss) {
                    let observation = match self.random.random_bool(loss) {
                        true if self.is_slow => Observation {
                            is_slow: true,
                            reason: "slow".into(),
                            ..Observation::pass()
                        },
                        true => Observation::fail("status 502"),
                        false => Observation::pass(),
                    };
                    tracker.observe(endpoint.id, observation, self.now, self.now);
                }
                reports.push(tracker.next_report(self.now, false));
            }
            let sent: Vec<_> = reports
                .iter()
                .map(|report| (report.node, report.seq))
                .collect();
            let Response::Reports { needs_full } = self.apply(INTERVAL, Action::Reports(reports))
            else {
                panic!("reports are answered")
            };
            for (tracker, (node, seq)) in self.trackers.iter_mut().zip(sent) {
                match needs_full.iter().find(|(refused, _)| *refused == node) {
                    Some((_, last)) => tracker.on_refused(seq, *last),
                    None => tracker.on_accepted(seq),
                }
            }
            for intent in self.state.due() {
                self.switches
                    .push(format!("{} to {}", intent.cause.word(), intent.to));
                let response = self.apply(Duration::ZERO, Action::Authorise(intent));
                assert!(matches!(response, Response::Authorised(_)), "{response:?}");
            }
        }
        std::mem::take(&mut self.switches)
    }

    fn healthy(has_tolerance: bool) -> Self {
        let mut world = Self::new(has_tolerance);
        assert_eq!(world.run(4 * MINUTE, [0.0, 0.0]), [""; 0]);
        world
    }

    fn degradation(&self) -> Option<String> {
        let app = &self.state.services()["app"];
        let eu = &app.config().regions[0];
        self.state
            .health(app)
            .degradation(eu)
            .map(|why| why.to_string())
    }
}

#[test]
fn a_node_does_not_hasten_its_probes_in_grey_failure() {
    let World {
        mut trackers,
        endpoints,
        now,
        ..
    } = World::new(false);
    let (tracker, id) = (&mut trackers[0], endpoints[0].id);
    for is_hastened in [true, false] {
        tracker.observe(id, Observation::fail("status 502"), now, now);
        tracker.observe(id, Observation::pass(), now, now);
        assert_eq!(tracker.awaits_passes(id), is_hastened);
    }
}

#[test]
fn by_default_a_region_is_only_called_degraded_and_an_outage_is_not() {
    for (is_slow, loss) in [(false, 0.15), (true, 1.0)] {
        let mut world = World {
            is_slow,
            ..World::healthy(false)
        };
        assert_eq!(world.run(3 * MINUTE, [loss, 0.0]), [""; 0]);
        let why = world.degradation().expect("it is degraded");
        assert!(why.contains("of the last 20 checks"), "{why}");
        assert_eq!(world.run(MINUTE, [0.0, 0.0]), [""; 0]);
        assert_eq!(world.degradation(), None);
    }

    let mut world = World::healthy(false);
    assert_eq!(world.run(MINUTE, [1.0, 0.0]), ["failover to us"]);
    world.run(4, [0.0, 0.0]);
    assert_eq!(world.degradation(), None);
}

#[test]
#[ignore = "tier: changed"]
fn a_tolerance_moves_traffic_to_a_clean_region_and_back_only_to_a_cleaner_one() {
    for is_slow in [false, true] {
        let mut world = World {
            is_slow,
            ..World::healthy(true)
        };
        assert_eq!(world.run(2 * MINUTE, [0.3, 0.0]), ["degraded to us"]);
        // This rate would not have moved traffic away.
        assert_eq!(world.run(30 * MINUTE, [0.1, 0.0]), [""; 0]);
        assert_eq!(world.run(4 * MINUTE, [0.0, 0.0]), ["failback to eu"]);
    }
}

#[test]
fn a_dead_region_is_left_at_once_for_a_clean_one_and_later_for_a_degraded_one() {
    let mut world = World::healthy(true);
    assert_eq!(world.run(5, [1.0, 0.0]), ["failover to us"]);

    let mut world = World::healthy(true);
    assert_eq!(world.run(4 * MINUTE, [0.0, 0.2]), [""; 0]);
    let why = world
        .state
        .readiness(&world.state.services()["app"])
        .not_protected();
    assert!(why.unwrap().contains("us fails often itself"));
    assert_eq!(world.run(19, [1.0, 0.2]), [""; 0]);
    assert_eq!(world.run(10, [1.0, 0.2]), ["failover to us"]);
}

#[test]
fn a_person_who_insists_on_a_degraded_region_freezes_the_service() {
    let mut world = World::healthy(true);
    world.is_slow = true;
    assert_eq!(world.run(MINUTE, [1.0, 0.0]), ["degraded to us"]);
    for (overrides, is_accepted) in [
        (vec![], false),
        (vec!["candidate-clean".parse().unwrap()], true),
    ] {
        let cause = Cause::Manual {
            by: "ann".into(),
            reason: String::new(),
            overrides: overrides.into_iter().collect(),
            is_outage: false,
        };
        let intent = Intent {
            service: "app".parse().unwrap(),
            epoch: Epoch(3),
            to: "eu".parse().unwrap(),
            cause,
            found: None,
        };
        let response = world.apply(Duration::ZERO, Action::Authorise(intent));
        assert_eq!(matches!(response, Response::Authorised(_)), is_accepted);
    }
    assert_eq!(world.run(4 * MINUTE, [1.0, 0.0]), [""; 0]);
}

fn expect_a_quiet_day(loss: [f64; 2]) {
    assert_eq!(World::new(true).run(DAY, loss), [""; 0], "{loss:?}");
}

#[test]
#[ignore = "tier: changed"]
fn nothing_moves_in_a_day_at_one_percent_loss() {
    expect_a_quiet_day([0.01, 0.0]);
}

#[test]
#[ignore = "tier: release"]
fn nothing_moves_in_a_day_while_both_regions_are_equally_degraded() {
    for loss in [0.1, 0.3, 0.5] {
        expect_a_quiet_day([loss, loss]);
    }
}
