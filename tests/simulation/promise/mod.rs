//! Invariant 19, tested by its consequence: if a service is called protected and its active region dies, DNS moves in time.
//!
//! ```text
//!   24 services ─▶ defects begin ─▶ a period of the checks, and a random time ─▶ what are they called? ─▶ the region dies ─▶ has DNS moved?
//! ```
//! A *round* is one cluster, and each of its services is one *trial*. In half of the rounds a node dies with the region.
//! `PROMISE_ROUNDS` is the number of rounds (1), and `PROMISE_FROM` the first seed.

mod defects;
mod stage;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use self::defects::{ClusterDefect, ServiceDefect};
use self::stage::{INTERVAL, NODES, Stage};
use crate::simulation::random::Random;
use crate::simulation::services::{Policy, SimulatedService};
use crate::simulation::{break_named_rule, log_if_asked, number};

const SERVICES: usize = 24;
/// All times are in ms. Defects begin within this one.
const BEGINNINGS: u64 = 10_000;
/// The longest time from a defect to its check's report: a minute, the turns of all records, and the report itself.
const PERIOD: u64 = 75_000;
/// As for invariant 9: two probes with a timeout, and 5 s for reports, an election and the write.
const BOUND: u64 = 2 * INTERVAL + 500 + 5_000;
/// How much longer it may take where the leader has to hand over, as for invariant 9.
const HANDOVER: u64 = 30_000;
/// How often the services are looked at.
const LOOK: u64 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Called {
    Protected,
    AtRisk,
    NotProtected,
}

#[derive(Debug)]
struct Trial {
    seed: u64,
    service: SimulatedService,
    own_defect: Option<ServiceDefect>,
    cluster_defect: Option<ClusterDefect>,
    /// When its defect began, and when it was last called protected.
    began: u64,
    last_protected: u64,
    called: Called,
    lost_a_node: bool,
    /// From the death of the region until every provider held a live one.
    moved_after: Option<u64>,
}

impl Trial {
    fn is_promised(&self) -> bool {
        self.called == Called::Protected || self.called == Called::AtRisk && !self.lost_a_node
    }

    fn bound(&self) -> u64 {
        let may_hand_over = self
            .own_defect
            .is_some_and(ServiceDefect::may_need_handover)
            || self
                .cluster_defect
                .is_some_and(ClusterDefect::may_need_handover)
            // Only the node in the middle hears both sites that count.
            || self.cluster_defect == Some(ClusterDefect::TwoNodesCannotTalk)
                && self.own_defect.is_some_and(ServiceDefect::shuts_out_one_node);
        if may_hand_over {
            BOUND + HANDOVER
        } else {
            BOUND
        }
    }

    /// Its defect, if it has exactly one.
    fn only_defect(&self) -> Option<String> {
        match (self.own_defect, self.cluster_defect) {
            (Some(defect), None) => Some(format!("{defect:?}")),
            (None, Some(defect)) => Some(format!("{defect:?}")),
            _ => None,
        }
    }
}

fn services(count: usize, random: &mut Random) -> Vec<SimulatedService> {
    let providers: [&[&str]; 4] = [&["a"], &["b"], &["c"], &["a", "c"]];
    let service = |i| SimulatedService {
        name: format!("app{i}").leak(),
        regions: 2 + usize::from(random.one_in(3)),
        providers: providers[random.below(providers.len())],
        needs_database: false,
        policy: Policy::Usual,
    };
    (0..count).map(service).collect()
}

fn called(stage: &Stage<'_>, service: &str) -> Called {
    let readiness = stage.readiness(service);
    match (readiness.not_protected(), readiness.at_risk()) {
        (Some(_), _) => Called::NotProtected,
        (None, Some(_)) => Called::AtRisk,
        (None, None) => Called::Protected,
    }
}

fn round(seed: u64) -> Vec<Trial> {
    let mut random = Random::new(seed);
    let mut stage = Stage::new(seed);
    let services = services(SERVICES, &mut random);
    let cluster_defect = (seed % 4 >= 2).then(|| *random.pick(&ClusterDefect::ALL));
    let mut trials = vec![];
    for service in &services {
        let own_defect = random.one_in(2).then(|| *random.pick(&ServiceDefect::ALL));
        if let Some(defect) = own_defect.filter(|it| it.is_there_from_the_start()) {
            defect.begin(&mut stage, service, &mut random);
        }
        trials.push(Trial {
            seed,
            service: *service,
            own_defect,
            cluster_defect: cluster_defect.filter(|it| it.concerns(service)),
            began: 0,
            last_protected: 0,
            called: Called::NotProtected,
            lost_a_node: seed % 2 == 1,
            moved_after: None,
        });
    }
    stage.protect(&services);

    // The checks have just run, so the first defects take longest to show.
    let start = stage.now;
    for trial in &mut trials {
        trial.last_protected = start;
        trial.began = match trial.own_defect {
            Some(defect) if !defect.is_there_from_the_start() => {
                start + random.between(0, BEGINNINGS) / LOOK * LOOK
            }
            _ => start,
        };
    }
    if let Some(defect) = cluster_defect {
        defect.begin(&mut stage, &mut random);
    }
    let outage = start + BEGINNINGS + PERIOD + random.between(0, 20_000);
    while stage.now < outage {
        for trial in &mut trials {
            if let Some(defect) = trial.own_defect
                && !defect.is_there_from_the_start()
                && trial.began == stage.now
            {
                defect.begin(&mut stage, &trial.service, &mut random);
            }
        }
        stage.advance(LOOK);
        for trial in &mut trials {
            trial.called = called(&stage, trial.service.name);
            if trial.called == Called::Protected {
                trial.last_protected = stage.now;
            }
        }
    }

    if cluster_defect == Some(ClusterDefect::AllControlsAreBlocked) {
        let is_told = stage.notices.iter().any(|text| text.contains("is blind"));
        assert!(is_told, "seed {seed}: {:?}", stage.notices);
    }

    let died = stage.now;
    for service in &services {
        stage.take_down(service.name, 0..1);
    }
    if trials[0].lost_a_node {
        let alive: Vec<_> = NODES
            .into_iter()
            .filter(|it| !stage.dead.contains(it))
            .collect();
        stage.kill(*random.pick(&alive));
    }
    let is_awaited = |trial: &Trial, now| {
        trial.moved_after.is_none()
            && now
                < died
                    + if trial.is_promised() {
                        trial.bound()
                    } else {
                        BOUND
                    }
    };
    while trials.iter().any(|trial| is_awaited(trial, stage.now)) {
        stage.advance(LOOK);
        for trial in &mut trials {
            if trial.moved_after.is_none() && stage.is_on_a_live_region(trial.service.name) {
                trial.moved_after = Some(stage.now - died);
            }
        }
    }
    trials
}

fn run_rounds() -> Vec<Trial> {
    let from = number("PROMISE_FROM").unwrap_or(1);
    let end = from + number("PROMISE_ROUNDS").unwrap_or(1);
    let (next, trials) = (AtomicU64::new(from), Mutex::new(vec![]));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, std::num::NonZero::get) {
            scope.spawn(|| {
                let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                for seed in seeds.take_while(|seed| *seed < end) {
                    let round = round(seed);
                    trials.lock().unwrap().extend(round);
                }
            });
        }
    });
    trials.into_inner().unwrap()
}

/// What each kind of defect makes of a service that has no other, and how long that takes.
fn print_defects(trials: &[Trial]) {
    let mut kinds: BTreeMap<(String, Called), Vec<u64>> = BTreeMap::new();
    for trial in trials {
        if let Some(defect) = trial.only_defect() {
            let took = (trial.last_protected + LOOK).saturating_sub(trial.began);
            kinds.entry((defect, trial.called)).or_default().push(took);
        }
    }
    for ((defect, called), mut times) in kinds {
        times.sort_unstable();
        let count = times.len();
        let shows = match called {
            Called::Protected => String::new(),
            _ => format!(
                "shows after {} s, at most {} s",
                times[count / 2] / 1000,
                times[count - 1] / 1000
            ),
        };
        println!(
            "TABLE: {defect:<28} {count:>4} × {:<12} {shows}",
            format!("{called:?}")
        );
    }
}

#[test]
fn dns_moves_in_time_if_the_service_was_called_protected() {
    break_named_rule();
    log_if_asked();
    let trials = run_rounds();
    print_defects(&trials);

    for lost_a_node in [false, true] {
        let of_kind = || trials.iter().filter(|it| it.lost_a_node == lost_a_node);
        let promised = || of_kind().filter(|it| it.is_promised());
        let slowest = |bound| {
            promised()
                .filter(|it| it.bound() == bound)
                .filter_map(|it| it.moved_after)
                .max()
                .unwrap_or(0)
        };
        println!(
            "TABLE: {}: {} trials with the promise, slowest {} of {BOUND} ms, with a handover {} ms; {} without it, of which {} moved",
            if lost_a_node {
                "region and node die"
            } else {
                "the region dies"
            },
            promised().count(),
            slowest(BOUND),
            slowest(BOUND + HANDOVER),
            of_kind().count() - promised().count(),
            of_kind()
                .filter(|it| !it.is_promised() && it.moved_after.is_some())
                .count(),
        );
    }
    let is_broken = |trial: &&Trial| {
        trial.is_promised() && trial.moved_after.is_none_or(|took| took > trial.bound())
    };
    let broken: Vec<_> = trials.iter().filter(is_broken).collect();
    let seed = broken.first().map(|trial| trial.seed);
    assert!(
        seed.is_none(),
        "violated: invariant 19, first with PROMISE_FROM={seed:?}: {broken:#?}"
    );

    let healthy = || {
        trials
            .iter()
            .filter(|it| it.own_defect.is_none() && it.cluster_defect.is_none())
    };
    let (all, protected) = (
        healthy().count(),
        healthy()
            .filter(|it| it.called == Called::Protected)
            .count(),
    );
    println!("TABLE: {protected} of {all} services without a defect were called protected");
    assert!(protected * 100 >= all * 95);
}

#[test]
#[ignore = "takes minutes: tests/run.sh --long runs it"]
fn a_healthy_cluster_raises_no_notice_in_an_hour() {
    let mut stage = Stage::new(1);
    let services = services(3, &mut Random::new(1));
    stage.protect(&services);
    stage.advance(3_600_000);
    assert_eq!(stage.notices, [""; 0]);

    // It could have.
    stage.take_down(services[0].name, 1..services[0].regions);
    stage.advance(PERIOD);
    assert!(
        stage.notices.iter().any(|it| it.contains("not protected")),
        "{:?}",
        stage.notices
    );
}
