//! The report tracker against a simple model of its receiver, with lost, late and repeated reports.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proptest::prelude::*;
use quorate::probe::{ENDED_LIMIT, ReportTracker};
use quorate::rules::{
    Check, Endpoint, EndpointId, NodeId, Observation, Outcome, Probe, REPORT_LIMIT, Report, Run,
    Target, TcpCheck,
};

const NODE: NodeId = 1;
const INTERVAL: Duration = Duration::from_secs(2);

fn endpoint(id: u32) -> Endpoint {
    let check = TcpCheck {
        target: Target {
            host: "127.0.0.1".into(),
            port: 1,
        },
        send: None,
        expect: None,
    };
    let probe = Probe {
        interval: INTERVAL,
        timeout: INTERVAL / 2,
        check: Check::Tcp(check).into(),
        max_latency: None,
        family: None,
        address: None,
    };
    let (service, region) = ("app".parse().unwrap(), "eu".parse().unwrap());
    let confirm_interval = probe.interval;
    Endpoint {
        id: EndpointId(id),
        service,
        region,
        other_regions: vec![],
        foreign_addresses: vec![],
        probe,
        confirm_interval,
        report_threshold: 3,
        fall: 3,
        rise: 2,
        tolerance: None,
        deploy: None,
    }
}

/// A tracker and the time of its next call.
struct Node {
    tracker: ReportTracker,
    now: Instant,
}

impl Node {
    fn new(endpoints: u32) -> Self {
        let mut tracker = ReportTracker::new(NODE);
        (0..endpoints).for_each(|id| tracker.track(&endpoint(id)));
        Self {
            tracker,
            now: Instant::now(),
        }
    }

    fn observe(&mut self, id: u32, outcomes: &str) {
        for outcome in outcomes.chars() {
            let seen = if outcome == 'P' {
                Observation::pass()
            } else {
                Observation::fail("refused")
            };
            self.tracker
                .observe(EndpointId(id), seen, self.now, self.now);
        }
    }

    fn report(&mut self) -> Report {
        self.tracker.next_report(self.now, false)
    }

    /// Makes a report, which the state accepts.
    fn report_accepted(&mut self) -> Report {
        let report = self.report();
        self.tracker.on_accepted(report.seq);
        report
    }
}

#[test]
fn the_self_check_is_reported_when_it_changed_and_in_full_reports() {
    let mut node = Node::new(1);
    let lines = |why: Option<&str>| {
        vec![
            ("peers".to_owned(), None),
            ("dns".to_owned(), why.map(str::to_owned)),
        ]
    };
    node.tracker.set_controls(lines(None));
    node.tracker.set_peers(&[(2, true)].into());
    let reported = node
        .report_accepted()
        .self_check
        .expect("the first report is full");
    assert_eq!(
        (reported.controls, reported.peers),
        (lines(None), [(2, true)].into())
    );
    assert_eq!(node.report_accepted().self_check, None, "it did not change");
    node.tracker.set_controls(lines(Some("timeout")));
    assert_eq!(
        node.report().self_check.map(|check| check.controls),
        Some(lines(Some("timeout")))
    );
    // The report was not answered, so the next one is full and repeats the self-check.
    assert!(node.report_accepted().self_check.is_some());
    assert_eq!(node.report_accepted().self_check, None);
    node.tracker.set_peers(&[(2, false)].into());
    assert_eq!(
        node.report_accepted().self_check.map(|check| check.peers),
        Some([(2, false)].into())
    );
    // Names, reasons and their number are limited, so that a report stays small.
    node.tracker
        .set_controls(vec![("x".repeat(5_000), Some("y\n".repeat(5_000))); 5_000]);
    let reported = node
        .report_accepted()
        .self_check
        .expect("it changed")
        .controls;
    assert_eq!(
        (
            reported.len(),
            reported[0].0.len(),
            reported[0].1.as_ref().map(String::len)
        ),
        (64, 160, Some(160))
    );
}

/// `0:P3` endpoint 0's run of three passes; `<2` the run before ended with two.
fn summary(report: &Report) -> String {
    let mut words = vec![
        if report.base.is_some() {
            "delta"
        } else {
            "full"
        }
        .to_owned(),
    ];
    words.extend(report.blind.iter().map(|reason| format!("blind:{reason}")));
    words.extend(report.runs.iter().map(|run| {
        let outcome = if run.outcome == Outcome::Pass {
            'P'
        } else {
            'F'
        };
        let before = run
            .before
            .map(|count| format!("<{count}"))
            .unwrap_or_default();
        let dependencies = if run.dependencies.is_empty() {
            String::new()
        } else {
            format!("{:?}", run.dependencies)
        };
        format!(
            "{}:{outcome}{}{before}{dependencies}",
            run.endpoint, run.count
        )
    }));
    words.extend(report.lost.iter().map(|id| format!("lost:{id}")));
    if report.unchanged > 0 {
        words.push(format!("={}", report.unchanged));
    }
    words.join(" ")
}

#[test]
fn a_run_is_reported_until_it_settles_and_when_it_ends() {
    let mut node = Node::new(2);
    node.observe(1, "PPPPP");
    let mut reports = Vec::new();
    for outcomes in ["P", "P", "P", "P", "P", "F", "FFFFF", "F", "PFP", ""] {
        node.observe(0, outcomes);
        reports.push(summary(&node.report_accepted()));
    }
    assert_eq!(
        reports,
        [
            "full 0:P1 1:P5",
            "delta 0:P2 =1",
            "delta 0:P3 =1",
            "delta =2",
            "delta =2",
            "delta 0:F1<5 =1",
            "delta 0:F6 =1",
            "delta =2",
            "delta 0:P1<7 0:F1<1 0:P1<1 =1",
            "delta =2",
        ]
    );
}

#[test]
fn a_failing_dependency_is_reported_once() {
    let mut node = Node::new(1);
    node.observe(0, "PPPP");
    node.report_accepted();
    let seen = || Observation::pass().with_dependencies(["db"]);
    node.tracker
        .observe(EndpointId(0), seen(), node.now, node.now);
    assert_eq!(summary(&node.report_accepted()), r#"delta 0:P5["db"]"#);
    node.tracker
        .observe(EndpointId(0), seen(), node.now, node.now);
    assert_eq!(summary(&node.report_accepted()), "delta =1");
    node.observe(0, "P");
    assert_eq!(summary(&node.report_accepted()), "delta 0:P7");
}

#[test]
fn after_a_lost_or_refused_report_the_next_is_full_with_a_higher_number() {
    let mut node = Node::new(1);
    node.observe(0, "PPPP");
    let first = node.report();
    node.tracker.on_unanswered();
    let second = node.report();
    assert_eq!(
        (summary(&second).as_str(), second.seq),
        ("full 0:P4", first.seq + 1)
    );
    node.tracker.on_accepted(first.seq);
    node.tracker.on_refused(first.seq, 99);
    node.tracker.on_accepted(second.seq);
    assert_eq!(
        summary(&node.report_accepted()),
        "delta =1",
        "an answer to an older report changes nothing"
    );
    let report = node.report();
    node.tracker.on_refused(report.seq, 500);
    assert!(node.tracker.is_urgent());
    let full = node.report_accepted();
    assert_eq!((summary(&full).as_str(), full.seq), ("full 0:P4", 501));
    // A new report while one is in flight gives that one up.
    node.report();
    assert_eq!(summary(&node.report()), "full 0:P4");
}

#[test]
fn a_run_without_observations_is_lost_and_the_next_counts_from_one() {
    let mut node = Node::new(2);
    node.observe(0, "FFFF");
    node.observe(1, "PPPP");
    node.report_accepted();
    node.now += endpoint(0).max_wait();
    node.observe(1, "P");
    assert_eq!(
        summary(&node.report_accepted()),
        "delta =2",
        "patience has not run out yet"
    );
    node.now += Duration::from_millis(1);
    assert_eq!(summary(&node.report_accepted()), "delta lost:0 =1");
    assert_eq!(summary(&node.report_accepted()), "delta =1");
    node.observe(0, "F");
    assert_eq!(summary(&node.report_accepted()), "delta 0:F1 =1");
    // Lost and observed again between two reports: the new run replaces the old one, whose end is unknown.
    node.now += endpoint(0).max_wait() + Duration::from_millis(1);
    node.observe(0, "F");
    node.observe(1, "P");
    assert_eq!(summary(&node.report_accepted()), "delta 0:F1 1:P1");
    assert_eq!(summary(&node.report_accepted()), "delta =2");
}

#[test]
fn observations_of_a_blind_node_never_count() {
    let mut node = Node::new(1);
    node.observe(0, "FFFF");
    node.report_accepted();
    node.tracker
        .set_blind(Some("3 of 4 controls fail".into()), node.now);
    assert!(node.tracker.is_urgent());
    node.observe(0, "FFFF");
    assert_eq!(
        summary(&node.report_accepted()),
        "delta blind:3 of 4 controls fail"
    );
    let begun_blind = node.now;
    node.now += Duration::from_millis(1);
    node.tracker.set_blind(None, node.now);
    node.tracker.observe(
        EndpointId(0),
        Observation::fail("begun blind"),
        begun_blind,
        node.now,
    );
    assert_eq!(summary(&node.report_accepted()), "delta");
    node.observe(0, "F");
    assert_eq!(summary(&node.report_accepted()), "delta 0:F1");
    // Blind and recovered between two reports: the reported run is lost.
    node.tracker.set_blind(Some("again".into()), node.now);
    node.tracker.set_blind(None, node.now);
    assert_eq!(summary(&node.report_accepted()), "delta lost:0");
}

#[test]
fn removed_endpoints_are_not_reported() {
    let mut node = Node::new(2);
    node.observe(0, "PPPP");
    node.observe(1, "PPPP");
    node.report_accepted();
    node.tracker.remove(EndpointId(0));
    node.observe(0, "F");
    assert_eq!(summary(&node.report_accepted()), "delta =1");
}

#[test]
fn a_report_is_urgent_if_it_may_change_a_verdict() {
    let mut node = Node::new(1);
    // (outcomes, is urgent), with a report after each.
    let cases = [
        ("P", false),
        ("P", false),
        ("P", false),
        ("F", true),
        ("F", true),
        ("F", true),
        ("F", false),
    ];
    for (i, (outcomes, urgent)) in cases
        .into_iter()
        .chain([("P", true), ("P", false)])
        .enumerate()
    {
        node.observe(0, outcomes);
        assert_eq!(node.tracker.is_urgent(), urgent, "step {i}");
        node.report_accepted();
        assert!(!node.tracker.is_urgent());
    }
    let report = node.report();
    node.observe(0, "F");
    assert!(!node.tracker.is_urgent(), "one report at a time");
    node.tracker.on_accepted(report.seq);
    assert!(node.tracker.is_urgent());
}

#[test]
fn a_steady_state_of_a_thousand_endpoints_costs_a_few_bytes() {
    let mut node = Node::new(1000);
    for _ in 0..5 {
        (0..1000).for_each(|id| node.observe(id, "P"));
    }
    node.report_accepted();
    (0..1000).for_each(|id| node.observe(id, "P"));
    let mut bytes = Vec::new();
    ciborium::into_writer(&node.report_accepted(), &mut bytes).unwrap();
    assert!(bytes.len() <= 60, "{} bytes", bytes.len());
}

/// Treats reports as the state does (the rules in `rules/reports/node.rs`), and keeps the history that they contain.
#[derive(Default)]
struct Receiver {
    last: u64,
    /// Deltas are refused until the next full report.
    forgot: bool,
    held: BTreeMap<EndpointId, u32>,
    /// By endpoint and the run's number: outcome, count, whether that is final.
    history: BTreeMap<(EndpointId, u32), (Outcome, u32, bool)>,
}

impl Receiver {
    /// `Err` contains the number of the last accepted report.
    fn receive(&mut self, report: &Report) -> Result<(), u64> {
        let named = |id: &EndpointId| {
            report.lost.contains(id) || report.runs.iter().any(|run| run.endpoint == *id)
        };
        let going_on = self.held.keys().filter(|id| !named(id)).count();
        let fits = report.base.is_none_or(|base| {
            base == self.last && !self.forgot && going_on <= report.unchanged as usize
        });
        if report.seq <= self.last || !fits {
            return Err(self.last);
        }
        self.last = report.seq;
        self.forgot = false;
        if report.base.is_none() || report.blind.is_some() {
            self.held.clear();
        }
        self.held.retain(|id, _| !report.lost.contains(id));
        report.runs.iter().for_each(|run| self.note(run));
        Ok(())
    }

    fn note(&mut self, run: &Run) {
        if let Some(before) = run.before {
            let other = if run.outcome == Outcome::Pass {
                Outcome::Fail
            } else {
                Outcome::Pass
            };
            self.history
                .insert((run.endpoint, run.number - 1), (other, before, true));
        }
        self.held.insert(run.endpoint, run.number);
        self.history
            .insert((run.endpoint, run.number), (run.outcome, run.count, false));
    }
}

/// The real observations.
#[derive(Default)]
struct Truth {
    runs: BTreeMap<u32, Vec<(Outcome, u32)>>,
    /// How many runs of an endpoint were acknowledged, with the one that was current then.
    acknowledged: BTreeMap<u32, usize>,
}

impl Truth {
    /// Lets the node observe an outcome, unless the endpoint would end more runs than the tracker keeps.
    fn observe(&mut self, node: &mut Node, id: u32, pass: bool) {
        let outcome = if pass { Outcome::Pass } else { Outcome::Fail };
        let runs = self.runs.entry(id).or_default();
        let ended = runs.len() - self.acknowledged.get(&id).map_or(0, |count| count - 1);
        match runs.last_mut() {
            Some((last, count)) if *last == outcome => *count += 1,
            _ if ended > ENDED_LIMIT => return,
            _ => runs.push((outcome, 1)),
        }
        node.observe(id, if pass { "P" } else { "F" });
    }

    fn answered(&mut self, report: &Report) {
        for run in &report.runs {
            self.acknowledged
                .insert(run.endpoint.0, run.number as usize);
        }
    }
}

#[derive(Debug, Clone)]
enum Step {
    /// Endpoint, pass?
    See(u32, bool),
    /// The node reports, and observes this before it learns the fate of the report.
    Report(Fate, Vec<(u32, bool)>),
    /// An old report arrives late.
    Late(prop::sample::Index),
    /// The state forgets the node's runs, as at a new term.
    Forget,
}

#[derive(Debug, Clone, Copy)]
enum Fate {
    Answered,
    Lost,
    /// It takes effect, but the answer is lost.
    AnswerLost,
    /// It takes effect twice.
    Repeated,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let fate = prop_oneof![
        4 => Just(Fate::Answered), 1 => Just(Fate::Lost), 1 => Just(Fate::AnswerLost), 1 => Just(Fate::Repeated)
    ];
    let see = || (0..3_u32, prop::bool::weighted(0.7));
    let meanwhile = prop::collection::vec(see(), 0..3);
    let step = prop_oneof![
        12 => see().prop_map(|(id, pass)| Step::See(id, pass)),
        6 => (fate, meanwhile).prop_map(|(fate, seen)| Step::Report(fate, seen)),
        1 => any::<prop::sample::Index>().prop_map(Step::Late),
        1 => Just(Step::Forget),
    ];
    prop::collection::vec(step, 1..200)
}

proptest! {
    /// The receiver learns the exact length of every run, even if reports are lost, delayed and repeated. The condition is
    /// that no endpoint ends more runs between two answers than the tracker keeps.
    #[test]
    fn the_receiver_reconstructs_every_run(steps in steps()) {
        let mut node = Node::new(3);
        let mut receiver = Receiver::default();
        let mut truth = Truth::default();
        let mut sent = Vec::new();
        for step in steps {
            match step {
                Step::See(id, pass) => truth.observe(&mut node, id, pass),
                Step::Report(fate, meanwhile) => {
                    let report = node.report();
                    sent.push(report.clone());
                    for (id, pass) in meanwhile {
                        truth.observe(&mut node, id, pass);
                    }
                    let answer = if matches!(fate, Fate::Lost) { None } else { Some(receiver.receive(&report)) };
                    if matches!(fate, Fate::Repeated) {
                        prop_assert!(receiver.receive(&report).is_err());
                    }
                    match answer.filter(|_| !matches!(fate, Fate::AnswerLost)) {
                        None => node.tracker.on_unanswered(),
                        Some(Err(last)) => node.tracker.on_refused(report.seq, last),
                        Some(Ok(())) => {
                            truth.answered(&report);
                            node.tracker.on_accepted(report.seq);
                        }
                    }
                }
                Step::Late(which) if !sent.is_empty() => {
                    let late: &Report = which.get(&sent);
                    let _ = receiver.receive(late);
                }
                Step::Late(_) => {}
                Step::Forget => {
                    receiver.forgot = true;
                    receiver.held.clear();
                }
            }
        }
        // Two full reports are enough for both to agree again.
        for _ in 0..2 {
            let report = node.tracker.next_report(node.now, true);
            match receiver.receive(&report) {
                Ok(()) => node.tracker.on_accepted(report.seq),
                Err(last) => node.tracker.on_refused(report.seq, last),
            }
        }
        for (id, runs) in truth.runs {
            let known: Vec<(Outcome, u32)> = (1..)
                .map_while(|number| receiver.history.get(&(EndpointId(id), number)))
                .map(|(outcome, count, _)| (*outcome, *count))
                .collect();
            prop_assert_eq!(known, runs, "endpoint {}", id);
        }
    }
}

#[test]
fn a_long_report_is_split() {
    let mut node = Node::new(1_280);
    let names: Vec<String> = (0..8).map(|i| format!("{i}{}", "x".repeat(200))).collect();
    let observe = |node: &mut Node, first: &str| {
        let names = names.iter().map(String::as_str).chain([first]);
        let failed = Observation::fail(&"y".repeat(200)).with_dependencies(names);
        (0..1_280).for_each(|id| {
            node.tracker
                .observe(EndpointId(id), failed.clone(), node.now, node.now)
        });
    };
    // The first reports are full, and those of the last round name changed dependencies only.
    for first in ["0", "00", "000", "0000"] {
        observe(&mut node, first);
        let mut reported = BTreeMap::new();
        for _ in 0..20 {
            let report = node.report_accepted();
            assert!(
                report.length() < REPORT_LIMIT + 5_000,
                "{}",
                report.length()
            );
            let known = if first == "0" { reported.len() } else { 1_280 };
            assert!(
                report.runs.len() + report.unchanged as usize >= known,
                "a run is neither reported nor goes on"
            );
            reported.extend(
                report
                    .runs
                    .into_iter()
                    .map(|run| (run.endpoint, run.dependencies)),
            );
        }
        assert_eq!(reported.len(), 1_280, "{first}");
        assert!(reported.values().all(|names| names[0] == first));
    }
    assert_eq!(summary(&node.report_accepted()), "delta =1280");
}

#[test]
fn a_failing_endpoint_with_ever_other_dependencies_is_news_twice_a_minute() {
    let Node { mut tracker, now } = Node::new(1);
    let mut reported = vec![];
    for check in 0..35 {
        let now = now + INTERVAL * check;
        let failure = Observation::fail("503").with_dependencies([&*format!("job-{check}")]);
        tracker.observe(EndpointId(0), failure, now, now);
        let report = tracker.next_report(now, false);
        tracker.on_accepted(report.seq);
        reported.extend(report.runs.into_iter().map(|run| run.reason));
    }
    assert_eq!(
        reported,
        [0, 1, 2, 3, 18, 33].map(|check| format!("503; failing: job-{check}"))
    );
}

#[test]
fn a_report_builds_on_an_unanswered_one_and_the_end_of_a_streak_outlasts_its_loss() {
    let mut node = Node::new(1);
    let send = |node: &mut Node| {
        let report = node.report();
        let timing = node.tracker.timing(&report, 1, node.now);
        node.tracker.build_on(report.seq);
        let streaks = timing.map(|timing| timing.streaks).unwrap_or_default();
        let ends: Vec<_> = streaks.iter().map(|streak| streak.end.is_some()).collect();
        (report.base, ends)
    };
    node.observe(0, "FFF");
    assert_eq!(send(&mut node), (None, vec![false]));
    node.observe(0, "PP");
    assert_eq!(send(&mut node), (Some(1), vec![true]));
    assert_eq!(send(&mut node), (Some(2), vec![]));

    node.tracker.on_accepted(1);
    node.tracker.on_unanswered();
    assert_eq!(send(&mut node), (None, vec![true]));
    node.tracker.on_refused(3, 1);
    assert_eq!(send(&mut node).0, Some(4), "report 4 has replaced report 3");

    node.tracker.on_accepted(4);
    node.tracker.on_refused(5, 4);
    assert_eq!(send(&mut node), (None, vec![]), "the state has the end");
}

#[test]
fn only_passes_in_a_row_that_began_after_the_script_end_a_deploy() {
    let mut node = Node::new(1);
    let earlier = node.now;
    node.now += Duration::from_millis(1);
    let deployed = Endpoint {
        deploy: Some(quorate::rules::DeployWatch {
            script_end: Some(7),
        }),
        ..endpoint(0)
    };
    node.tracker.follow_deploy(&deployed, node.now);
    let passed_after = |node: &mut Node| {
        let check = node.tracker.next_report(node.now, true).self_check?;
        check.passed_after_script.get(&EndpointId(0)).copied()
    };

    node.tracker
        .observe(EndpointId(0), Observation::pass(), earlier, node.now);
    node.observe(0, "PP");
    assert_eq!(passed_after(&mut node), None);
    node.observe(0, "FPP");
    assert_eq!(passed_after(&mut node), None);
    node.observe(0, "P");
    assert_eq!(passed_after(&mut node), Some(7));
    node.observe(0, "F");
    assert_eq!(passed_after(&mut node), None);
}
