//! The schedule with real endpoints: pace, independence, changes of the catalogue, blindness.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate::probe::{Control, Options, Phase, Prober, public_roots, start};
use quorate::rules::{Catalogue, Check, Endpoint, EndpointId, Outcome, Probe};
use tokio::sync::watch;

use super::{client, get};
use crate::common::servers::{Behaviour, Server, http, response, serve};

const INTERVAL: Duration = Duration::from_millis(200);
/// The interval where the test measures the pace: long enough for a busy machine.
const PACE: Duration = Duration::from_millis(500);

fn endpoint(id: u32, server: &Server, timeout: Duration) -> Endpoint {
    let probe = Probe {
        interval: INTERVAL,
        timeout,
        check: Check::Http(get(server.address)).into(),
        max_latency: None,
        family: None,
        address: None,
    };
    let (service, region) = ("app".parse().unwrap(), "eu-west-3".parse().unwrap());
    Endpoint {
        id: EndpointId(id),
        service,
        region,
        other_regions: vec![],
        foreign_addresses: vec![],
        probe,
        confirm_interval: INTERVAL,
        report_threshold: 3,
        fall: 3,
        rise: 2,
        tolerance: None,
        deploy: None,
    }
}

struct Running {
    prober: Prober,
    catalogue: watch::Sender<Arc<Catalogue>>,
    failing: watch::Sender<BTreeSet<EndpointId>>,
    phase: watch::Sender<Phase>,
}

fn run(endpoints: Vec<Endpoint>, controls: Vec<Control>) -> Running {
    let (catalogue, watched) = watch::channel(Arc::new(Catalogue { endpoints }));
    let (failing, watched_failing) = watch::channel(BTreeSet::new());
    let (phase, watched_phase) = watch::channel(Phase { rank: 0, sites: 1 });
    let prober = start(
        Options {
            node: 1,
            controls,
            client: client(public_roots()),
            has_metrics: true,
        },
        watched,
        watched_failing,
        watched_phase,
    );
    Running {
        prober,
        catalogue,
        failing,
        phase,
    }
}

/// Waits until `condition` is true. Panics with `what` after ten seconds.
async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !condition() {
        assert!(
            begun.elapsed() < Duration::from_secs(10),
            "this did not happen within 10 s: {what}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

impl Running {
    fn run(&self, id: u32) -> Option<(Outcome, u32)> {
        self.prober.tracker().current_run(EndpointId(id))
    }

    async fn until_run(&self, id: u32, outcome: Outcome, count: u32) {
        let reached = || {
            self.run(id)
                .is_some_and(|(is, counted)| is == outcome && counted >= count)
        };
        until(
            &format!("endpoint {id} reaches {outcome:?} {count}"),
            reached,
        )
        .await;
    }
}

/// A server that counts its connections and answers well.
async fn counted() -> (Server, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    let server = serve(move |stream| {
        counter.fetch_add(1, Ordering::SeqCst);
        crate::common::servers::answer(
            stream,
            Behaviour::Reply(response("200 OK", "text/plain", "")),
        )
    });
    (server.await, count)
}

#[tokio::test]
async fn endpoints_that_hang_do_not_delay_others() {
    let hanging = http(Behaviour::Hang).await;
    let (well, _) = counted().await;
    let at_pace = |id, server| {
        let mut endpoint = endpoint(id, server, PACE * 9 / 10);
        endpoint.probe.interval = PACE;
        endpoint
    };
    let mut endpoints: Vec<Endpoint> = (0..100).map(|id| at_pace(id, &hanging)).collect();
    endpoints.push(at_pace(100, &well));
    let running = run(endpoints, vec![]);
    let begun = Instant::now();
    running.until_run(100, Outcome::Pass, 4).await;
    // The hanging ones were probed at the same pace, and each probe failed.
    for id in 0..100 {
        running.until_run(id, Outcome::Fail, 4).await;
    }
    // One after the other would take a hundred times as long as side by side. A busy machine may take ten times as long.
    let (elapsed, one_by_one) = (begun.elapsed(), PACE * 9 / 10 * 100 * 4);
    assert!(
        elapsed < one_by_one / 10,
        "four probes each took {elapsed:?}"
    );
    running.prober.shutdown().await;
}

#[tokio::test]
async fn an_outage_is_urgent_at_once() {
    let down = Arc::new(AtomicBool::new(false));
    let is_down = Arc::clone(&down);
    let status = move |_: &str| {
        let status = if is_down.load(Ordering::SeqCst) {
            "503 Down"
        } else {
            "200 OK"
        };
        response(status, "text/plain", "")
    };
    let server = http(Behaviour::ByPath(Arc::new(status))).await;
    let running = run(vec![endpoint(0, &server, INTERVAL / 2)], vec![]);
    running.until_run(0, Outcome::Pass, 3).await;
    let report = running.prober.tracker().next_report(Instant::now(), false);
    running.prober.tracker().on_accepted(report.seq);
    assert!(
        tokio::time::timeout(INTERVAL * 3, running.prober.wait_until_urgent())
            .await
            .is_err(),
        "an unchanged outcome is not urgent"
    );
    down.store(true, Ordering::SeqCst);
    tokio::time::timeout(INTERVAL * 2, running.prober.wait_until_urgent())
        .await
        .expect("an outage is urgent");
    let report = running.prober.tracker().next_report(Instant::now(), false);
    assert_eq!(report.runs.len(), 1);
    assert!(
        report.runs[0]
            .reason
            .starts_with("status 503, expected 200 (http://127.0.0.1:")
    );
}

#[tokio::test]
async fn a_changed_catalogue_affects_only_changed_endpoints() {
    let (stays, _) = counted().await;
    let (goes, asked) = counted().await;
    let running = run(
        vec![
            endpoint(1, &stays, INTERVAL / 2),
            endpoint(2, &goes, INTERVAL / 2),
        ],
        vec![],
    );
    running.until_run(1, Outcome::Pass, 2).await;
    running.until_run(2, Outcome::Pass, 2).await;
    let (_, kept) = running.run(1).unwrap();
    let endpoints = vec![
        endpoint(1, &stays, INTERVAL / 2),
        endpoint(3, &stays, INTERVAL / 2),
    ];
    running
        .catalogue
        .send(Arc::new(Catalogue { endpoints }))
        .unwrap();
    running.until_run(3, Outcome::Pass, 2).await;
    assert!(
        running.run(1).unwrap().1 > kept,
        "the run of the endpoint that stayed continues"
    );
    assert_eq!(running.run(2), None);
    let before = asked.load(Ordering::SeqCst);
    let (_, now) = running.run(3).unwrap();
    running.until_run(3, Outcome::Pass, now + 3).await;
    assert_eq!(
        asked.load(Ordering::SeqCst),
        before,
        "a removed endpoint is no longer probed"
    );
    // A new phase moves the probes and keeps the runs.
    running.phase.send(Phase { rank: 1, sites: 3 }).unwrap();
    let (_, now) = running.run(1).unwrap();
    running.until_run(1, Outcome::Pass, now + 3).await;
}

#[tokio::test]
async fn a_blind_node_counts_nothing_and_reports_why() {
    let dead = http(Behaviour::Close).await;
    let (senders, controls): (Vec<_>, Vec<_>) = (0..3)
        .map(|i| {
            let (sender, works) = watch::channel(true);
            (
                sender,
                Control::External {
                    name: format!("node {i}"),
                    works,
                },
            )
        })
        .unzip();
    let running = run(vec![endpoint(0, &dead, INTERVAL / 2)], controls);
    assert!(
        running.prober.tracker().blind_reason().is_some(),
        "blind until the controls have answered"
    );
    running.until_run(0, Outcome::Fail, 2).await;
    for sender in &senders[..2] {
        sender.send_replace(false);
    }
    until("two of three controls fail", || {
        running.prober.tracker().blind_reason().is_some()
    })
    .await;
    let report = running.prober.tracker().next_report(Instant::now(), false);
    assert_eq!(
        report.blind.as_deref(),
        Some("2 of 3 controls fail: node 0 (does not answer), node 1 (does not answer)")
    );
    assert!(report.runs.is_empty());
    assert_eq!(running.run(0), None);
    tokio::time::sleep(INTERVAL * 2).await;
    assert_eq!(running.run(0), None, "nothing counts while blind");
    senders[0].send_replace(true);
    until("two of three controls answer again", || {
        running.prober.tracker().blind_reason().is_none()
    })
    .await;
    running.until_run(0, Outcome::Fail, 1).await;
    running.prober.shutdown().await;
}

#[tokio::test]
async fn a_node_probes_its_own_controls() {
    let control = |name: &str, server: &Server| Control::Probe {
        name: name.into(),
        probe: Probe {
            interval: INTERVAL,
            timeout: INTERVAL / 2,
            check: Check::Http(get(server.address)).into(),
            max_latency: None,
            family: None,
            address: None,
        },
    };
    let (well, _) = counted().await;
    let ill = http(Behaviour::Reply(response("500 Oops", "text/plain", ""))).await;
    let seeing = run(vec![], vec![control("a", &well), control("b", &ill)]);
    until("half of the controls are enough", || {
        seeing.prober.tracker().blind_reason().is_none()
    })
    .await;
    let blind = run(
        vec![],
        vec![control("a", &ill), control("b", &ill), control("c", &well)],
    );
    let reason = || blind.prober.tracker().blind_reason().map(str::to_owned);
    let expected =
        "2 of 3 controls fail: a (status 500, expected 200), b (status 500, expected 200)";
    until("most controls fail", || {
        reason().as_deref() == Some(expected)
    })
    .await;
}

/// Without the alarm, the endpoint would be probed in some minutes.
#[tokio::test]
async fn a_site_confirms_at_once_what_another_sees_fail() {
    let ill = http(Behaviour::Reply(response("500 Oops", "text/plain", ""))).await;
    let (well, asked) = counted().await;
    let confirm_interval = INTERVAL / 2;
    let rarely = |id, server| {
        let mut endpoint = endpoint(id, server, INTERVAL);
        (endpoint.probe.interval, endpoint.confirm_interval) =
            (Duration::from_mins(5), confirm_interval);
        endpoint
    };
    let running = run(vec![rarely(0, &ill), rarely(1, &well)], vec![]);
    let begun = Instant::now();
    running
        .failing
        .send_replace([EndpointId(0), EndpointId(1)].into());
    running.until_run(0, Outcome::Fail, 3).await;
    assert!(
        begun.elapsed() >= confirm_interval * 2,
        "three failures took {:?}",
        begun.elapsed()
    );
    running.until_run(1, Outcome::Pass, 3).await;
    running.failing.send_replace(BTreeSet::new());
    // One probe may be under way, and in one of hundreds of runs the regular one comes now.
    let before = (running.run(0).unwrap().1, asked.load(Ordering::SeqCst));
    tokio::time::sleep(confirm_interval * 10).await;
    let after = (running.run(0).unwrap().1, asked.load(Ordering::SeqCst));
    assert!(
        after.0 <= before.0 + 2 && after.1 <= before.1 + 2,
        "it is known now: {before:?}, {after:?}"
    );
    running.prober.shutdown().await;
}

/// Answers the first `good` requests, and after them those for which `answers` is true. Notes when each came.
async fn hanging_after(
    good: usize,
    answers: fn(usize) -> bool,
) -> (Server, Arc<Mutex<Vec<Instant>>>) {
    let asked = Arc::new(Mutex::new(vec![]));
    let noted = Arc::clone(&asked);
    let server = serve(move |stream| {
        let mut asked = noted.lock().unwrap();
        let behaviour = match asked.len().checked_sub(good) {
            Some(number) if !answers(number) => Behaviour::Hang,
            _ => Behaviour::Reply(response("200 OK", "text/plain", "")),
        };
        asked.push(Instant::now());
        crate::common::servers::answer(stream, behaviour)
    })
    .await;
    (server, asked)
}

fn patient(id: u32, server: &Server, confirm_interval: Duration) -> Endpoint {
    let mut endpoint = endpoint(id, server, Duration::from_millis(1_900));
    endpoint.probe.interval = Duration::from_secs(2);
    Endpoint {
        confirm_interval,
        rise: 1,
        ..endpoint
    }
}

#[tokio::test]
#[ignore = "tier: changed"]
async fn only_with_confirm_do_probes_overlap_while_an_answer_is_overdue() {
    let (quick, asked_quickly) = hanging_after(1, |_| false).await;
    let (usual, asked_as_usual) = hanging_after(1, |_| false).await;
    let endpoints = vec![
        patient(0, &quick, INTERVAL),
        patient(1, &usual, Duration::from_secs(2)),
    ];
    let running = run(endpoints, vec![]);
    until("the others learn of it", || {
        running.prober.tracker().is_overdue(EndpointId(0))
    })
    .await;
    running.until_run(0, Outcome::Fail, 3).await;
    running.until_run(1, Outcome::Fail, 2).await;

    let asked = asked_quickly.lock().unwrap().clone();
    let span = asked[3] - asked[1];
    assert!(
        span > INTERVAL && span < Duration::from_millis(1_900),
        "{span:?}"
    );
    let asked = asked_as_usual.lock().unwrap().clone();
    assert!(asked[2] - asked[1] > Duration::from_millis(1_500));
}

#[tokio::test]
async fn overlapping_probes_count_in_the_order_in_which_they_began() {
    // The first hangs, and the second passes long before that one's timeout.
    let (server, _) = hanging_after(1, |number| number > 0).await;
    let running = run(vec![patient(0, &server, INTERVAL)], vec![]);
    let outcomes = || {
        let tracker = running.prober.tracker();
        let (_, checks) = tracker.recent_checks().next()?;
        Some(checks.iter().map(|check| check.passed).collect::<Vec<_>>())
    };
    until("three have ended", || {
        outcomes().is_some_and(|all| all.len() >= 3)
    })
    .await;
    assert_eq!(outcomes().unwrap()[..3], [true, false, true]);
}

/// A server that never answers, its number of open connections, and the highest such number so far.
async fn hanging() -> (Server, Arc<AtomicUsize>, Arc<AtomicUsize>) {
    let (open, most) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let (now_open, now_most) = (Arc::clone(&open), Arc::clone(&most));
    let server = serve(move |stream| {
        let (open, most) = (Arc::clone(&now_open), Arc::clone(&now_most));
        async move {
            most.fetch_max(open.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            crate::common::servers::answer(stream, Behaviour::Hang).await;
            open.fetch_sub(1, Ordering::SeqCst);
        }
    });
    (server.await, open, most)
}

#[tokio::test]
async fn removal_and_shutdown_abort_running_probes() {
    let (hanging, open, _) = hanging().await;
    let mut slow = endpoint(0, &hanging, Duration::from_secs(50));
    slow.probe.interval = Duration::from_mins(1);
    // Of so many, some are due at once.
    let many = |from: u32| {
        (from..from + 2000)
            .map(|id| Endpoint {
                id: EndpointId(id),
                ..slow.clone()
            })
            .collect()
    };
    let running = run(many(0), vec![]);
    until("probes are under way", || open.load(Ordering::SeqCst) > 0).await;
    running.catalogue.send(Arc::default()).unwrap();
    until("their connections are closed", || {
        open.load(Ordering::SeqCst) == 0
    })
    .await;
    running
        .catalogue
        .send(Arc::new(Catalogue {
            endpoints: many(2000),
        }))
        .unwrap();
    until("probes are under way again", || {
        open.load(Ordering::SeqCst) > 0
    })
    .await;
    running.prober.shutdown().await;
    until("their connections are closed too", || {
        open.load(Ordering::SeqCst) == 0
    })
    .await;
}

#[tokio::test]
async fn no_endpoint_is_probed_twice_at_once() {
    let (hanging, _, most) = hanging().await;
    // No valid service has a timeout longer than the interval; the schedule does not rely on that.
    let running = run(vec![endpoint(0, &hanging, INTERVAL * 5 / 2)], vec![]);
    running.until_run(0, Outcome::Fail, 3).await;
    assert!(most.load(Ordering::SeqCst) <= 1, "{most:?} at once");
    running.prober.shutdown().await;
}
