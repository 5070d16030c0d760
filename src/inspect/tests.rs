//! An inspection reads and never writes, and a drill names what would stop a switch.

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use async_trait::async_trait;

use super::drill::{DrillFinding, Rehearsal, conclusion};
use super::*;
use quorate_aws::dynamodb::DynamoDb;
use quorate_aws::{Access, Settings};
use quorate_probe::networks::Networks;
use quorate_providers::inspect::read_only;
use quorate_providers::{
    ConditionalWrite, FenceReading, Provider, ProviderError, Reading, Receipt,
};
use quorate_rules::Outcome::Fail;
use quorate_rules::{
    Action, Check, Epoch, FencingToken, Freeze, RecordValue, RuleOutcome, Target, TcpCheck,
};
use quorate_telling::fixtures::{Cluster, service};

/// Counts its calls.
#[derive(Debug)]
struct CountingProvider {
    grade: Grade,
    least_ttl: u32,
    reads: AtomicUsize,
    rights: AtomicUsize,
    writes: AtomicUsize,
    is_silent: AtomicBool,
    record: Mutex<Reading>,
}

#[async_trait]
impl Provider for CountingProvider {
    fn grade(&self) -> Grade {
        self.grade
    }

    fn longest_request(&self) -> Duration {
        Duration::from_secs(120)
    }

    fn normalize(&self, wanted: &RrSet) -> RrSet {
        RrSet {
            ttl: wanted.ttl.max(self.least_ttl),
            ..wanted.clone()
        }
    }

    async fn read(&self, record: &Record) -> Result<Reading, ProviderError> {
        // An inspection also looks for an IPv6 address beside the record.
        if record.rtype == quorate_rules::RecordType::Aaaa {
            return Ok(Reading {
                rrset: None,
                fence: FenceReading::Absent,
            });
        }
        self.reads.fetch_add(1, Relaxed);
        if self.is_silent.load(Relaxed) {
            return Err(ProviderError::Transient {
                message: "no answer in time".into(),
                retry_after: None,
            });
        }
        Ok(self.record.lock().unwrap().clone())
    }

    async fn write(&self, _: &ConditionalWrite) -> Result<Receipt, ProviderError> {
        self.writes.fetch_add(1, Relaxed);
        Ok(Receipt("written".into()))
    }

    async fn check_permissions(&self, _: &Record) -> Vec<Finding> {
        self.rights.fetch_add(1, Relaxed);
        vec![Finding::pass(subject::PERMISSIONS, "may")]
    }
}

#[derive(Debug)]
struct AgreeingNameservers;

#[async_trait]
impl Nameservers for AgreeingNameservers {
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        let (record, server, answer) = (record.to_string(), "ns1".into(), wanted.to_string());
        vec![NameserverLine {
            record,
            server,
            answer,
            agrees: true,
        }]
    }
}

fn rrset(last: u8, ttl: u32) -> RrSet {
    RrSet {
        ttl,
        values: [RecordValue::A([192, 0, 2, last].into())].into(),
    }
}

fn fence(cluster: &str, epoch: u64) -> FenceReading {
    FenceReading::Present(FencingToken {
        cluster: cluster.parse().unwrap(),
        epoch: Epoch(epoch),
    })
}

/// Three sites, `app` active in `west` under epoch 1, and a provider that has the same.
struct World {
    cluster: Cluster,
    provider: Arc<CountingProvider>,
    context: InspectContext,
}

impl World {
    fn new(grade: Grade, least_ttl: u32) -> Self {
        let mut app = service("app", &["west", "east"]);
        app.policy.steady = Duration::ZERO;
        let cluster = Cluster::serving(&[app]);
        let record = Mutex::new(Reading {
            rrset: Some(rrset(0, 60.max(least_ttl))),
            fence: fence("prod", 1),
        });
        let counters = || AtomicUsize::new(0);
        let (reads, rights, writes) = (counters(), counters(), counters());
        let provider = Arc::new(CountingProvider {
            grade,
            least_ttl,
            reads,
            rights,
            writes,
            is_silent: false.into(),
            record,
        });
        let providers = quorate_providers::Providers::new([(
            "main".parse().unwrap(),
            provider.clone() as Arc<dyn Provider>,
        )]);
        let tables = DynamoDb::new(Access::new(Settings::default()));
        let context = InspectContext {
            node: 1,
            bursts: Bursts::default(),
            cluster: "prod".parse().unwrap(),
            providers: read_only(&providers),
            nameservers: Arc::new(AgreeingNameservers),
            prober: probe::Client::new(
                Networks::default(),
                rustls::RootCertStore::empty(),
                tables.clone(),
            ),
            tables: Arc::new(tables),
            channels: Arc::default(),
        };
        Self {
            cluster,
            provider,
            context,
        }
    }

    async fn look(&self) -> NodeFindings {
        let inspection = InspectionRequest {
            service: Some("app".parse().unwrap()),
            ask: true,
            candidate: Some("east".parse().unwrap()),
            nameservers: true,
            ..InspectionRequest::default()
        };
        // What travels between nodes is what comes back.
        let mut bytes = vec![];
        ciborium::into_writer(&inspection, &mut bytes).unwrap();
        let inspection: InspectionRequest = ciborium::from_reader(&*bytes).unwrap();
        let inspected = self
            .context
            .inspect(
                InspectedServices::of(&self.cluster.state, &inspection),
                &inspection,
            )
            .await;
        let mut bytes = vec![];
        ciborium::into_writer(&inspected, &mut bytes).unwrap();
        assert_eq!(
            ciborium::from_reader::<NodeFindings, _>(&*bytes).unwrap(),
            inspected
        );
        inspected
    }

    async fn finding(&self, subject: &str) -> Finding {
        let inspected = self.look().await;
        let all = &inspected.providers[0].records[0].findings;
        all.iter()
            .find(|found| found.subject == subject)
            .unwrap_or_else(|| panic!("no {subject} in {all:?}"))
            .clone()
    }

    /// A rehearsal in which nodes 1 and 2 found this and node 3 did not answer; every probe passed.
    fn judge(&self, found: &NodeFindings, failing: &[NodeId]) -> Vec<DrillFinding> {
        let node = |node: NodeId, site: &str| {
            let failure = failing.contains(&node).then(|| "timeout".to_owned());
            let probes = vec![ProbeResult {
                probe: 0,
                failure,
                took: Duration::from_millis(12),
                slowness: None,
                is_unknown: false,
                warnings: vec![],
            }];
            let found = if node == 3 {
                Err("it is gone".into())
            } else {
                Ok(NodeFindings {
                    probes,
                    ..found.clone()
                })
            };
            NodeAnswer {
                node,
                site: site.parse().unwrap(),
                voter: true,
                found,
                took: Duration::ZERO,
            }
        };
        let answers = [node(1, "a"), node(2, "b"), node(3, "c")];
        let intent = self
            .cluster
            .state
            .drill_intent(&"app".parse().unwrap(), None)
            .unwrap();
        let confirmed = Ok(Duration::from_millis(3));
        let rehearsal = Rehearsal {
            state: &self.cluster.state,
            intent: &intent,
            leader: Some(1),
            confirmed,
            answers: &answers,
        };
        let checks = rehearsal.judge();
        let said = conclusion(&intent, &checks);
        assert_eq!(
            said.starts_with("nothing would stop"),
            checks.iter().all(|check| !check.stops),
            "{said}"
        );
        checks
    }
}

fn stopping(checks: &[DrillFinding]) -> Vec<&str> {
    checks
        .iter()
        .filter(|check| check.stops)
        .map(|check| &*check.finding.subject)
        .collect()
}

#[tokio::test]
async fn an_inspection_reads_and_never_writes() {
    let world = World::new(Grade::A, 0);
    let inspected = world.look().await;
    let provider = &world.provider;
    assert_eq!(
        (provider.reads.load(Relaxed), provider.rights.load(Relaxed)),
        (1, 1)
    );
    assert_eq!(provider.writes.load(Relaxed), 0, "a drill must not write");
    assert_eq!(stopping(&world.judge(&inspected, &[])), [] as [&str; 0]);
    let only = InspectionRequest::default();
    world
        .context
        .inspect(InspectedServices::of(&world.cluster.state, &only), &only)
        .await;
    assert_eq!(
        (provider.reads.load(Relaxed), provider.rights.load(Relaxed)),
        (1, 1),
        "a list asks nobody"
    );
}

#[tokio::test]
async fn the_record_is_compared_with_the_state() {
    type Stand = fn(&mut Reading);
    let table: [(&str, Stand, RuleOutcome, &str); 12] = [
        (
            "record",
            |_| {},
            RuleOutcome::Pass,
            "as the cluster wrote it",
        ),
        (
            "record",
            |found| found.rrset = Some(rrset(9, 60)),
            RuleOutcome::Fail,
            "the cluster's state says 192.0.2.0",
        ),
        (
            "record",
            |found| found.rrset = None,
            RuleOutcome::Fail,
            "is gone",
        ),
        ("ttl", |_| {}, RuleOutcome::Pass, "for up to 60 s"),
        (
            "ttl",
            |found| found.rrset = Some(rrset(0, 300)),
            RuleOutcome::Fail,
            "300 s at the provider, 60 s wanted",
        ),
        ("fence", |_| {}, RuleOutcome::Pass, "ours, epoch 1"),
        (
            "fence",
            |found| found.fence = fence("prod", 7),
            RuleOutcome::Fail,
            "it says epoch 7, the cluster's state 1",
        ),
        (
            "fence",
            |found| found.fence = fence("other", 1),
            RuleOutcome::Fail,
            "cluster `other` owns the record, at epoch 1",
        ),
        (
            "fence",
            |found| found.fence = FenceReading::Absent,
            RuleOutcome::Fail,
            "is gone",
        ),
        (
            "fence",
            |found| found.fence = FenceReading::Unreadable(vec!["x".into()]),
            RuleOutcome::Fail,
            "is not a marker: x",
        ),
        (
            "write",
            |_| {},
            RuleOutcome::Pass,
            "under epoch 2, refused by the provider if anything differs",
        ),
        (
            "write",
            |found| found.rrset = Some(rrset(9, 60)),
            RuleOutcome::Fail,
            "are not the values of one region",
        ),
    ];
    for (subject, stand, outcome, said) in table {
        let world = World::new(Grade::A, 0);
        stand(&mut world.provider.record.lock().unwrap());
        let found = world.finding(subject).await;
        assert_eq!(found.outcome, outcome, "{found:?}");
        assert!(found.detail.contains(said), "`{said}` is not in {found:?}");
        assert_eq!(
            found.hint.is_empty(),
            outcome == RuleOutcome::Pass,
            "what to do is said: {found:?}"
        );
    }
}

#[tokio::test]
async fn an_earlier_ttl_counts_until_it_has_run_out() {
    let mut world = World::new(Grade::A, 1);
    let version = quorate_rules::ClusterVersion::proposed();
    world
        .cluster
        .apply(quorate_rules::Action::RaiseVersion(version));
    for ttl in [3_600, 60] {
        let mut app = world.cluster.service("app").config().clone();
        app.records[0].ttl = ttl;
        world.cluster.apply_service(&app);
        world.cluster.settle("app");
    }
    for (minutes, text) in [(10, "for up to 3000 s"), (50, "for up to 60 s")] {
        world.cluster.pass_time(Duration::from_mins(minutes));
        let ttl = world.finding("ttl").await;
        assert!(ttl.detail.contains(text), "{ttl:?}");
    }
}

#[tokio::test]
async fn a_raised_ttl_is_a_finding_that_passes() {
    let mut world = World::new(Grade::C, 60);
    // The record is written with 60 s and read back with the same; a wish for 30 would be raised.
    let mut app = world.cluster.service("app").config().clone();
    app.records[0].ttl = 30;
    world.cluster.apply_service(&app);
    world.cluster.settle("app");
    let ttl = world.finding("ttl").await;
    assert!(
        ttl.outcome == RuleOutcome::Pass
            && ttl
                .detail
                .contains("30 s asked for, the provider makes it 60 s"),
        "{ttl:?}"
    );
}

#[tokio::test]
async fn a_provider_that_is_not_configured_is_a_finding() {
    let mut world = World::new(Grade::A, 0);
    world.context.providers = read_only(&quorate_providers::Providers::new([]));
    let inspected = world.look().await;
    let seen = &inspected.providers[0];
    assert_eq!(
        (seen.access.as_ref(), seen.records[0].findings[0].outcome),
        (None, RuleOutcome::Fail),
        "{seen:?}"
    );
    let checks = world.judge(&inspected, &[]);
    assert_eq!(
        stopping(&checks),
        ["credentials", "credentials"],
        "at the leader, and at a node that may lead next"
    );
    assert!(checks.iter().any(|check| {
        check
            .finding
            .detail
            .starts_with("if it led: node 1 has no provider `main`")
    }));
}

#[tokio::test]
async fn a_provider_that_does_not_answer_stops_a_switch() {
    let world = World::new(Grade::A, 0);
    world.provider.is_silent.store(true, Relaxed);
    assert_eq!(
        world.finding("record").await.outcome,
        RuleOutcome::Unknown,
        "nobody knows whether it is in sync"
    );
    let found = world.look().await;
    let checks = world.judge(&found, &[]);
    assert_eq!(
        stopping(&checks),
        ["write", "write"],
        "at the leader, and at a node that may lead next: {checks:#?}"
    );
    let details: Vec<_> = checks
        .iter()
        .filter(|found| found.stops)
        .map(|found| &found.finding.detail)
        .collect();
    assert!(
        details[0].ends_with("could not now: no answer in time"),
        "{details:?}"
    );
    assert!(details[1].starts_with("if it led: "), "{details:?}");
    // `provider check` rehearses nothing, and must fail too.
    let only = InspectionRequest {
        ask: true,
        ..InspectionRequest::default()
    };
    let seen = world
        .context
        .inspect(InspectedServices::of(&world.cluster.state, &only), &only)
        .await;
    assert!(
        seen.providers[0].records[0]
            .findings
            .iter()
            .any(|found| found.subject == "write" && found.outcome == RuleOutcome::Fail),
        "{seen:?}"
    );
}

#[tokio::test]
async fn only_conflicts_that_can_be_overridden_get_that_hint() {
    type Stand = fn(&mut Reading);
    let table: [(Stand, bool); 3] = [
        (|found| found.fence = fence("other", 9), false),
        (
            |found| found.fence = FenceReading::Unreadable(vec!["in use".into()]),
            false,
        ),
        (|found| found.rrset = Some(rrset(9, 60)), true),
    ];
    for (stand, overridden) in table {
        let world = World::new(Grade::A, 0);
        stand(&mut world.provider.record.lock().unwrap());
        let write = world.finding("write").await;
        assert_eq!(
            (write.outcome, write.hint.contains("how to overwrite")),
            (RuleOutcome::Fail, overridden),
            "{write:?}"
        );
    }
}

#[tokio::test]
async fn a_silent_nameserver_is_listed_and_does_not_fail_the_drill() {
    let world = World::new(Grade::A, 0);
    let mut found = world.look().await;
    let line = &mut found.nameservers[0];
    (line.agrees, line.answer) = (false, format!("{}timed out", NameserverLine::SILENT));
    let checks = world.judge(&found, &[]);
    assert_eq!(stopping(&checks), [] as [&str; 0]);
    let silent = checks
        .iter()
        .find(|found| found.finding.subject == "nameservers")
        .unwrap();
    assert_eq!(silent.finding.outcome, RuleOutcome::Unknown);
    assert_eq!(silent.finding.detail, "ns1: no usable answer: timed out");
}

#[tokio::test]
async fn each_thing_that_would_stop_a_switch_is_named_once() {
    type Hold = fn(&mut World);
    let freeze = |by: &str| Freeze {
        by: by.into(),
        reason: "migration".into(),
        until: None,
    };
    let held = Action::Freeze {
        service: None,
        freeze: freeze("ann"),
    };
    let table: [(&[NodeId], Hold, &[&str]); 3] = [
        (&[], |_| {}, &[]),
        (&[2], |_| {}, &["probe"]),
        (
            &[],
            |world| {
                drop((
                    world.cluster.sees(1, 1, Fail, 3),
                    world.cluster.sees(2, 1, Fail, 3),
                ))
            },
            &["candidate-up"],
        ),
    ];
    for (failing, hold, wanted) in table {
        let mut world = World::new(Grade::A, 0);
        let found = world.look().await;
        hold(&mut world);
        let checks = world.judge(&found, failing);
        assert_eq!(stopping(&checks), wanted, "{checks:#?}");
        assert!(
            checks
                .iter()
                .all(|check| !check.stops || !check.finding.hint.is_empty()),
            "what to do is said"
        );
    }
    let mut world = World::new(Grade::A, 0);
    let mut found = world.look().await;
    world.cluster.apply(held);
    found.nameservers[0].agrees = false;
    found.providers[0].records[0].findings[0].outcome = RuleOutcome::Unknown;
    let checks = world.judge(&found, &[]);
    assert_eq!(
        stopping(&checks),
        ["frozen", "nameservers"],
        "what is unknown stops nothing: {checks:#?}"
    );
    let silent: Vec<_> = checks
        .iter()
        .filter(|check| check.finding.subject == "node")
        .collect();
    assert!(
        silent.len() == 1 && silent[0].finding.outcome == RuleOutcome::Unknown,
        "{silent:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_probe_with_a_long_timeout_does_not_delay_a_preview() {
    let mut world = World::new(Grade::A, 1);
    let loopback = Networks::public_and(&["127.0.0.0/8".parse().unwrap()]);
    let tables = DynamoDb::new(Access::new(Settings::default()));
    world.context.prober = probe::Client::new(loopback, rustls::RootCertStore::empty(), tables);
    let mute = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let target = Target {
        host: "127.0.0.1".into(),
        port: mute.local_addr().unwrap().port(),
    };
    let check = Check::Tcp(TcpCheck {
        target,
        send: None,
        expect: Some("hello".into()),
    })
    .into();
    let probe = Probe {
        interval: Duration::from_secs(30),
        timeout: Duration::from_secs(25),
        check,
        max_latency: None,
        family: None,
        address: None,
    };
    let request = InspectionRequest {
        new_probes: vec![("east".parse().unwrap(), probe)],
        ..Default::default()
    };

    let found = timeout(
        request.time_limit(),
        world
            .context
            .inspect(InspectedServices::default(), &request),
    )
    .await;
    let failure = found
        .expect("it ends in time")
        .probes
        .remove(0)
        .failure
        .expect("the probe fails");
    assert!(
        failure.contains("was cut after 6 s, and the probe's own timeout is 25 s"),
        "{failure}"
    );
}

#[tokio::test]
async fn nobody_is_promised_a_load_balancer() {
    let world = World::new(Grade::C, 1);
    world.provider.record.lock().unwrap().rrset = None;
    let mut pool = service("app", &["west", "east"]).records[0].clone();
    pool.rtype = quorate_rules::RecordType::Pool;
    let inspector = world.context.providers.get(&pool.provider).unwrap();
    let findings = record::inspect(&inspector, &world.context.cluster, None, &pool, None, 0).await;
    let found = findings
        .iter()
        .find(|found| found.subject == subject::RECORD)
        .unwrap();
    assert!(
        found.detail.contains("you must create the load balancer"),
        "{found:?}"
    );
}
