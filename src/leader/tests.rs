//! A leader against a log and a provider that fail at every step in turn.

mod bursts;
mod distant_sites;
mod idle;
mod long_reports;
mod mass_failover;
mod no_tables;
mod overload;
mod partial_writes;
mod provider;
mod rollout;
mod serving;
mod term_state;
mod write_outcomes;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::time::sleep;

use self::no_tables::NoTables;
use super::*;
use provider::{TestProvider, WriteFate};
use quorate_providers::{
    ConditionalWrite, FenceReading, Grade, Provider, ProviderError, Reading, Receipt,
};
use quorate_rules::{
    ActionAnswer, ActionCall, Cause, ClusterVersion, Epoch, FencingToken, Freeze, Intent, LogTime,
    Outcome, RecordValue, Refusal, Report, Service, ServiceState, SwitchStatus,
};
use quorate_telling::fixtures::{Cluster, service};
use write::WRITE_ATTEMPTS;

/// How a step fails.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    /// The leader is gone before the step takes effect.
    Before,
    /// The step takes effect, but the leader never learns of it.
    After,
}

const LEASE: Duration = Duration::from_secs(1);

/// Counts the steps of a leader down to the one that fails.
#[derive(Debug)]
struct Countdown {
    left: AtomicU32,
    fault: Fault,
}

impl Countdown {
    fn fails_now(&self) -> bool {
        self.left
            .fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| {
                Some(left.saturating_sub(1))
            })
            == Ok(1)
    }

    fn is_over(&self) -> bool {
        self.left.load(Ordering::SeqCst) == 0
    }
}

/// What the confirmations say after the first one.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Later {
    /// The same again.
    Same,
    /// Somebody else was elected.
    AnotherTerm,
    /// Nothing: no quorum answers, and no refusal comes either.
    Silence,
    /// The third one fails.
    OneLost,
}

/// A log with one node. It applies at once, and answers the leader of its term until the countdown ends.
struct TestLog {
    state: Mutex<(ClusterState, u64, u64)>,
    applied: watch::Sender<Position>,
    countdown: Arc<Countdown>,
    later: Mutex<(Later, u32)>,
    /// How long the next entry of reports waits for its quorum.
    slow: Mutex<Duration>,
}

impl TestLog {
    fn commit(&self, command: &Command) -> (Position, Response) {
        let mut state = self.state.lock().unwrap();
        state.2 += 1;
        let position = Position {
            term: state.1,
            index: state.2,
        };
        let response = state.0.apply(position, command);
        drop(state);
        self.applied.send_replace(position);
        (position, response)
    }

    fn term(&self) -> u64 {
        self.state.lock().unwrap().1
    }
}

impl Log for TestLog {
    fn with_state<R>(&self, read: impl FnOnce(&ClusterState) -> R) -> R {
        read(&self.state.lock().unwrap().0)
    }

    fn applied(&self) -> watch::Receiver<Position> {
        self.applied.subscribe()
    }

    async fn propose(
        &self,
        term: u64,
        command: Command,
    ) -> Result<(Position, Response), LeadershipLost> {
        if self.countdown.is_over() || term != self.term() {
            return Err(LeadershipLost);
        }
        if matches!(command.action, Action::Reports(_)) {
            let slow = std::mem::take(&mut *self.slow.lock().unwrap());
            tokio::time::sleep(slow).await;
        }
        if !self.countdown.fails_now() {
            return Ok(self.commit(&command));
        }
        if self.countdown.fault == Fault::After {
            self.commit(&command);
        }
        Err(LeadershipLost)
    }

    async fn confirm(&self) -> Result<Lease, LeadershipLost> {
        if self.countdown.is_over() || self.countdown.fails_now() {
            return Err(LeadershipLost);
        }
        let (later, asked) = {
            let mut later = self.later.lock().unwrap();
            later.1 += 1;
            *later
        };
        let term = match later {
            Later::AnotherTerm if asked > 1 => self.term() + 1,
            // The second confirmation begins the write, the third would renew it.
            Later::Silence if asked > 2 => std::future::pending().await,
            Later::OneLost if asked == 3 => return Err(LeadershipLost),
            _ => self.term(),
        };
        Ok(Lease {
            term,
            until: Instant::now() + LEASE,
        })
    }
}

struct NoNameservers;

#[async_trait]
impl Nameservers for NoNameservers {
    async fn ask(&self, _: &Record, _: &RrSet) -> Vec<NameserverLine> {
        vec![]
    }
}

/// These services serve from their first region, with the rules that a leader works with.
fn serving(services: &[Service]) -> Cluster {
    let mut cluster = Cluster::serving(services);
    cluster.apply(Action::RaiseVersion(ClusterVersion::proposed()));
    cluster
}

struct World {
    log: Arc<TestLog>,
    provider: Arc<TestProvider>,
}

impl World {
    /// One node and one service, whose record is as given.
    fn new(found: Option<u8>, fence: FenceReading, fails_at: u32, fault: Fault) -> Self {
        let countdown = Arc::new(Countdown {
            left: AtomicU32::new(fails_at),
            fault,
        });
        let mut state = ClusterState::default();
        state.set_voters(
            Position { term: 1, index: 1 },
            [(1, "a".parse().unwrap())].into(),
        );
        let log = TestLog {
            state: Mutex::new((state, 1, 1)),
            applied: watch::channel(Position::default()).0,
            countdown: countdown.clone(),
            later: Mutex::new((Later::Same, 0)),
            slow: Mutex::default(),
        };
        let mut app = service("app", &["eu", "us"]);
        app.policy.steady = Duration::ZERO;
        let record = Mutex::new(Reading {
            rrset: found.map(rrset),
            fence,
        });
        let provider = TestProvider {
            record,
            writes: Mutex::default(),
            countdown,
            fates: Mutex::default(),
            hangs: false,
            started: Arc::default(),
            released: Arc::default(),
            read_takes: Duration::ZERO,
            grade: Grade::A,
            writes_atomically: true,
            forgets: false,
            dropped: Arc::default(),
        };
        let world = Self {
            log: Arc::new(log),
            provider: Arc::new(provider),
        };
        world.commit(Action::RaiseVersion(ClusterVersion::proposed()));
        world.commit(Action::ApplyService {
            service: Box::new(app),
            source: String::new(),
            by: String::new(),
            confirmed: String::new(),
        });
        world
    }

    fn commit(&self, action: Action) -> Response {
        self.log
            .commit(&Command {
                at: LogTime(0),
                wall: 0,
                action,
            })
            .1
    }

    /// Adopted in eu under epoch 1, and a switch to us authorised under epoch 2.
    fn switching(fails_at: u32, fault: Fault) -> Self {
        let world = Self::new(
            Some(0),
            FenceReading::Present(fence("prod", 1)),
            fails_at,
            fault,
        );
        let to = |to: &str, epoch, cause| {
            Action::Authorise(Intent {
                service: "app".parse().unwrap(),
                epoch: Epoch(epoch),
                to: to.parse().unwrap(),
                cause,
                found: None,
            })
        };
        world.commit(to("eu", 1, Cause::Adopt));
        let (service, epoch) = ("app".parse::<ServiceName>().unwrap(), Epoch(1));
        world.commit(Action::Written {
            service: service.clone(),
            epoch,
            receipts: BTreeMap::new(),
        });
        world.commit(Action::Observed {
            service,
            epoch,
            answers: vec![],
        });
        let cause = Cause::Manual {
            by: "ann".into(),
            reason: String::new(),
            overrides: ["candidate-up".parse().unwrap()].into(),
            is_outage: false,
        };
        assert_eq!(
            world.commit(to("us", 2, cause)),
            Response::Authorised(Epoch(2))
        );
        world
    }

    /// Three sites report eu down, so a failover is due.
    fn with_outage() -> Self {
        let mut cluster = serving(&[service("app", &["eu", "us"])]);
        cluster.pass_time(Duration::from_mins(10));
        for node in 1..=3 {
            cluster.sees(node, 0, Outcome::Fail, 3);
        }
        let world = Self::new(
            Some(0),
            FenceReading::Present(fence("prod", 1)),
            u32::MAX,
            Fault::Before,
        );
        *world.log.state.lock().unwrap() = (cluster.state.clone(), cluster.term, cluster.index);
        world
    }

    fn context(provider: Arc<dyn Provider>) -> LeaderContext {
        LeaderContext {
            cluster: "prod".parse().unwrap(),
            providers: Providers::new([("main".parse().unwrap(), provider)]),
            nameservers: Arc::new(NoNameservers),
            wall: quorate_base::runtime::WallClock::default(),
            actions: Arc::new(NoActions),
            guards: Arc::new(rollout::ErrorsAt25(None, Mutex::default())),
            tables: Arc::new(NoTables),
            term_clocks: super::TermClocks::default(),
            heartbeat: Duration::from_secs(1),
        }
    }

    async fn lead(&self, until: impl Fn(&ServiceState) -> bool + Send + 'static) {
        self.lead_with(self.provider.clone(), until).await;
    }

    async fn lead_with(
        &self,
        provider: Arc<dyn Provider>,
        until: impl Fn(&ServiceState) -> bool + Send + 'static,
    ) {
        self.lead_in(Self::context(provider), until).await;
    }

    async fn lead_in(
        &self,
        context: LeaderContext,
        until: impl Fn(&ServiceState) -> bool + Send + 'static,
    ) {
        let (mut term_state, local_leader, cancel) =
            (None, watch::channel(None).0, CancellationToken::new());
        let log = self.log.clone();
        let leader = Leader::run(
            log,
            context,
            self.log.term(),
            &mut term_state,
            local_leader,
            cancel.clone(),
        );
        let mut applied = self.log.applied();
        let seen = async {
            while !self.log.countdown.is_over()
                && !self.log.with_state(|state| until(&state.services()["app"]))
            {
                let _ = tokio::time::timeout(Duration::from_secs(1), applied.changed()).await;
            }
        };
        // The clock is paused: this bound is reached at once when nothing can happen any more.
        tokio::select! {
            () = leader => {}
            () = seen => {}
            () = tokio::time::sleep(Duration::from_secs(300)) => panic!("the leader makes no progress"),
        }
    }

    fn next_term(&self) {
        let mut state = self.log.state.lock().unwrap();
        state.1 += 1;
        self.log.countdown.left.store(u32::MAX, Ordering::SeqCst);
    }

    fn writes(&self) -> Vec<(u64, RrSet)> {
        self.provider.writes.lock().unwrap().clone()
    }
}

fn rrset(last: u8) -> RrSet {
    RrSet {
        ttl: 60,
        values: [RecordValue::A([192, 0, 2, last].into())].into(),
    }
}

fn fence(cluster: &str, epoch: u64) -> FencingToken {
    FencingToken {
        cluster: cluster.parse().unwrap(),
        epoch: Epoch(epoch),
    }
}

/// Invariant 10: a leader lost at any step costs time, never a second epoch, a half-written record or a stuck service.
#[tokio::test(start_paused = true)]
async fn a_successor_finishes_the_same_epoch_whatever_the_step_that_failed() {
    let mut failed_steps = 0;
    for fault in [Fault::Before, Fault::After] {
        for step in 1.. {
            let world = World::switching(step, fault);
            world.lead(|app| app.open().is_none()).await;
            let finished_first = !world.log.countdown.is_over();
            world.next_term();
            world.lead(|app| app.open().is_none()).await;
            world.log.with_state(|state| {
                let app = &state.services()["app"];
                assert_eq!(
                    (app.epoch(), app.serving().unwrap().as_str()),
                    (Epoch(2), "us"),
                    "{fault:?} at {step}"
                );
                assert_eq!(
                    app.switches().next().unwrap().status(),
                    SwitchStatus::Observed,
                    "{fault:?} at {step}"
                );
            });
            let wanted = Reading {
                rrset: Some(rrset(1)),
                fence: FenceReading::Present(fence("prod", 2)),
            };
            assert_eq!(
                *world.provider.record.lock().unwrap(),
                wanted,
                "{fault:?} at {step}"
            );
            assert_eq!(
                world.writes(),
                [(2, rrset(1))],
                "{fault:?} at {step}: written once, under the one epoch"
            );
            if finished_first {
                break;
            }
            failed_steps += 1;
        }
    }
    assert!(
        failed_steps >= 10,
        "only {failed_steps} steps were made to fail"
    );
}

#[tokio::test(start_paused = true)]
async fn adoption_keeps_the_region_that_the_record_answers() {
    for (found, fence_found, region, epoch) in [
        (Some(1), FenceReading::Absent, "us", 1),
        (None, FenceReading::Absent, "eu", 1),
        (Some(0), FenceReading::Present(fence("prod", 41)), "eu", 42),
    ] {
        let world = World::new(found, fence_found, u32::MAX, Fault::Before);
        world.lead(|app| app.serving().is_some()).await;
        world.log.with_state(|state| {
            let app = &state.services()["app"];
            assert_eq!(
                (app.serving().unwrap().as_str(), app.epoch()),
                (region, Epoch(epoch))
            );
        });
        assert_eq!(world.writes().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_record_that_is_not_ours_is_reported_and_not_written() {
    let unreadable = FenceReading::Unreadable(vec!["hello".into()]);
    for (found, fence_found, says) in [
        (
            Some(9),
            FenceReading::Absent,
            "192.0.2.9 (TTL 60 s), which are not the values of one region",
        ),
        (
            Some(0),
            FenceReading::Present(fence("other", 3)),
            "belongs to cluster `other` (its marker says epoch 3)",
        ),
        (
            Some(0),
            FenceReading::Present(fence("prod", 1_766_440_123_000_001)),
            "on which this cluster was restored",
        ),
        (Some(0), unreadable, "is not a marker: `hello`"),
    ] {
        let world = World::new(found, fence_found, u32::MAX, Fault::Before);
        let said = |app: &ServiceState| format!("{:?} {:?}", app.error(), app.drift());
        world.lead(move |app| said(app).contains(says)).await;
        assert!(world.writes().is_empty());
        assert_eq!(
            world
                .log
                .with_state(|state| state.services()["app"].epoch()),
            Epoch(0)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn reconcile_rewrites_older_epochs_and_only_reports_outside_changes() {
    let world = World::switching(u32::MAX, Fault::Before);
    world.lead(|app| app.open().is_none()).await;
    let strange = Reading {
        rrset: Some(rrset(9)),
        fence: FenceReading::Present(fence("prod", 2)),
    };
    *world.provider.record.lock().unwrap() = strange.clone();
    world
        .lead(|app| {
            app.drift()
                .as_ref()
                .is_some_and(|drift| drift.contains("answers 192.0.2.9"))
        })
        .await;
    assert_eq!(
        *world.provider.record.lock().unwrap(),
        strange,
        "nothing was written"
    );
    // A superseded write of epoch 1 that came through late, as grade C cannot exclude.
    *world.provider.record.lock().unwrap() = Reading {
        rrset: Some(rrset(0)),
        fence: FenceReading::Present(fence("prod", 1)),
    };
    world.lead(|app| app.drift().is_none()).await;
    let wanted = Reading {
        rrset: Some(rrset(1)),
        fence: FenceReading::Present(fence("prod", 2)),
    };
    assert_eq!(*world.provider.record.lock().unwrap(), wanted);
    assert_eq!(world.writes(), [(2, rrset(1)), (2, rrset(1))]);
}

/// Invariant 2: the leader was confirmed once, but not for this write.
#[tokio::test(start_paused = true)]
async fn a_leader_whose_confirmation_is_of_another_term_writes_nothing() {
    let world = World::switching(u32::MAX, Fault::Before);
    world.log.later.lock().unwrap().0 = Later::AnotherTerm;
    let began = Instant::now();
    let over = tokio::time::timeout(
        Duration::from_secs(60),
        world.lead(|app| app.open().is_none()),
    )
    .await;
    assert!(
        over.is_err() && began.elapsed() >= Duration::from_secs(60),
        "the switch stays open"
    );
    assert_eq!(world.writes(), []);
}

#[tokio::test(start_paused = true)]
async fn a_write_is_dropped_when_its_lease_is_not_renewed() {
    let mut world = World::switching(u32::MAX, Fault::Before);
    let provider = Arc::get_mut(&mut world.provider).unwrap();
    provider.hangs = true;
    world.log.later.lock().unwrap().0 = Later::Silence;
    let dropped = world.provider.dropped.clone();
    let began = Instant::now();
    let leader = world.lead(|_| false);
    let watched = async {
        while dropped.lock().unwrap().is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = leader => unreachable!("nobody ends it"),
        () = watched => {}
        () = tokio::time::sleep(Duration::from_secs(60)) => panic!("the write goes on without a lease"),
    }
    let held = dropped.lock().unwrap().unwrap() - began;
    assert!(
        held <= LEASE + lease::LONGEST_GAP + Duration::from_millis(100),
        "{held:?}"
    );
}

fn abort(world: &World) -> Response {
    let cause = Cause::Abort {
        by: "ann".into(),
        reason: String::new(),
    };
    let (service, to) = ("app".parse().unwrap(), "eu".parse().unwrap());
    world.commit(Action::Authorise(Intent {
        service,
        epoch: Epoch(3),
        to,
        cause,
        found: None,
    }))
}

/// However far a leader got with a switch before it was lost, its successor executes the abort.
#[tokio::test(start_paused = true)]
async fn an_abort_ends_in_the_region_before_whatever_the_step_that_failed() {
    let mut aborted = 0;
    for fault in [Fault::Before, Fault::After] {
        for step in 1.. {
            let world = World::switching(step, fault);
            world.lead(|app| app.open().is_none()).await;
            if !world.log.countdown.is_over() {
                break;
            }
            world.next_term();
            // The last step's answer was lost, not the step: the switch is over.
            if world
                .log
                .with_state(|state| state.services()["app"].open().is_none())
            {
                assert_eq!(
                    abort(&world),
                    Response::Refused(Refusal::NothingToAbort(Epoch(2)))
                );
                continue;
            }
            assert_eq!(
                abort(&world),
                Response::Authorised(Epoch(3)),
                "{fault:?} at {step}"
            );
            let writes = world.writes().len();
            world.lead(|app| app.open().is_none()).await;
            let wanted = Reading {
                rrset: Some(rrset(0)),
                fence: FenceReading::Present(fence("prod", 3)),
            };
            assert_eq!(
                *world.provider.record.lock().unwrap(),
                wanted,
                "{fault:?} at {step}"
            );
            assert_eq!(
                world.writes()[writes..],
                [(3, rrset(0))],
                "{fault:?} at {step}: nothing of epoch 2 any more"
            );
            aborted += 1;
        }
    }
    assert!(aborted >= 8, "only {aborted} steps were aborted");
}

/// A person aborts a failover and freezes the service while the leader waits for its provider: one withdrawal is enough.
#[tokio::test(start_paused = true)]
async fn an_abort_is_carried_out_although_the_switch_had_lost_its_reason() {
    let world = World::with_outage();
    world
        .provider
        .fates
        .lock()
        .unwrap()
        .extend([Some(WriteFate::Stale); WRITE_ATTEMPTS as usize]);
    let operator = async {
        let is_stalled = |state: &ClusterState| state.services()["app"].error().is_some();
        let _ = world
            .log
            .applied()
            .wait_for(|_| world.log.with_state(is_stalled))
            .await;
        assert_eq!(abort(&world), Response::Authorised(Epoch(3)));
        let freeze = Action::Freeze {
            service: None,
            freeze: Freeze {
                by: "ann".into(),
                reason: "works".into(),
                until: None,
            },
        };
        assert_eq!(world.commit(freeze), Response::Done);
    };
    tokio::join!(
        world.lead(|app| app.open().is_none() && app.epoch() == Epoch(3)),
        operator
    );
    assert_eq!(world.writes(), [(3, rrset(0))]);
}

/// An abort does not wait for a write that hangs if the provider refuses stale writes. Otherwise it does.
#[tokio::test(start_paused = true)]
async fn a_write_under_way_is_dropped_only_if_the_fence_refuses_it() {
    for grade in [Grade::A, Grade::C] {
        let mut world = World::switching(u32::MAX, Fault::Before);
        let provider = Arc::get_mut(&mut world.provider).unwrap();
        (provider.hangs, provider.grade) = (true, grade);
        let dropped = world.provider.dropped.clone();
        let (started, released) = (
            world.provider.started.clone(),
            world.provider.released.clone(),
        );
        let operator = async {
            started.notified().await;
            assert_eq!(abort(&world), Response::Authorised(Epoch(3)));
            tokio::time::sleep(LEASE * 20).await;
            assert_eq!(
                dropped.lock().unwrap().is_some(),
                grade == Grade::A,
                "{grade:?}"
            );
            assert_eq!(
                world.writes().is_empty(),
                grade == Grade::C,
                "{grade:?}: the abort waits only at grade C"
            );
            released.notify_one();
        };
        tokio::join!(world.lead(|app| app.open().is_none()), operator);
        assert_eq!(
            world.writes(),
            [(3, rrset(0))],
            "{grade:?}: the lost write is not tried again"
        );
    }
}

/// A provider of grade C refuses nothing. So what was read before the abort must not lead to a write after it.
#[tokio::test(start_paused = true)]
async fn an_epoch_that_comes_during_a_read_ends_the_attempt() {
    for grade in [Grade::A, Grade::C] {
        let mut world = World::switching(u32::MAX, Fault::Before);
        let provider = Arc::get_mut(&mut world.provider).unwrap();
        (provider.read_takes, provider.grade) = (LEASE * 10, grade);
        let operator = async {
            tokio::time::sleep(LEASE * 5).await;
            assert_eq!(abort(&world), Response::Authorised(Epoch(3)));
        };
        tokio::join!(world.lead(|app| app.open().is_none()), operator);
        assert_eq!(world.writes(), [(3, rrset(0))], "{grade:?}");
    }
}

struct NoActions;

#[async_trait]
impl Actions for NoActions {
    async fn call(&self, call: &ActionCall) -> ActionAnswer {
        panic!("{} has no gates and no steps", call.service)
    }
}
