//! Many services switch at a provider that can write without a read.

use super::*;
use crate::background::MAX_BACKGROUND_CALLS;
use crate::bursts::{LONGEST_READ_DELAY, PLANNED_WRITES_AT_ONCE};
use quorate_rules::{DomainName, RecordType, Service};

/// The default of `Provider::reads_before_rush`.
const FIRST_FEW: usize = 16;

const SERVICES: usize = 100;
const CALL_TIME: Duration = Duration::from_millis(20);
const SECOND: Duration = Duration::from_secs(1);

/// A zone in which the records of a name share a fence.
#[derive(Debug, Default)]
struct Zone {
    names: BTreeMap<DomainName, (FencingToken, BTreeMap<RecordType, RrSet>)>,
    reads: usize,
    writes: usize,
    /// The name of each write, in the order of arrival.
    arrivals: Vec<DomainName>,
    longest_queue: usize,
    reads_before_last_write: usize,
    answers_no_read: bool,
    /// A write of this name never ends.
    hanging: Option<DomainName>,
}

impl Zone {
    fn reading(&self, record: &Record) -> Reading {
        let (fence, rrsets) = &self.names[&record.name];
        Reading {
            rrset: rrsets.get(&record.rtype).cloned(),
            fence: FenceReading::Present(fence.clone()),
        }
    }

    fn assert_failover_was_among_first(&self, writes: usize) {
        assert!(self.longest_queue <= writes, "{}", self.longest_queue);
        let first = &self.arrivals[..writes];
        assert!(first.contains(&last_name()), "{first:?}");
    }
}

#[derive(Debug)]
struct Server(Mutex<Zone>);

#[async_trait]
impl Provider for Server {
    fn grade(&self) -> Grade {
        Grade::A
    }

    fn longest_request(&self) -> Duration {
        SECOND
    }

    fn writes_without_read(&self) -> bool {
        true
    }

    async fn read(&self, record: &Record) -> Result<Reading, ProviderError> {
        self.0.lock().unwrap().reads += 1;
        if self.0.lock().unwrap().answers_no_read {
            std::future::pending::<()>().await;
        }
        sleep(CALL_TIME).await;
        Ok(self.0.lock().unwrap().reading(record))
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt, ProviderError> {
        let record = &change.record;
        if self.0.lock().unwrap().hanging.as_ref() == Some(&record.name) {
            std::future::pending::<()>().await;
        }
        self.0.lock().unwrap().arrivals.push(record.name.clone());
        sleep(CALL_TIME).await;
        let mut zone = self.0.lock().unwrap();
        zone.longest_queue = zone.longest_queue.max(zone.arrivals.len() - zone.writes);
        zone.writes += 1;
        zone.reads_before_last_write = zone.reads;
        if !change.condition_holds(&zone.reading(record)) {
            return Err(ProviderError::Stale("it is not as read".into()));
        }
        let (fence, rrsets) = zone.names.get_mut(&record.name).unwrap();
        *fence = change.fence.clone();
        rrsets.insert(record.rtype, change.rrset.clone());
        Ok(Receipt("ok".into()))
    }
}

/// A service with an A and an AAAA record.
fn dual_stack(i: usize) -> Service {
    let mut app = service(&format!("app-{i:02}"), &["eu", "us"]);
    app.records.push(Record {
        rtype: RecordType::Aaaa,
        ..app.records[0].clone()
    });
    for (last, region) in (0u16..).zip(&mut app.regions) {
        let value = RecordValue::Aaaa([0x2001, 0xdb8, 0, 0, 0, 0, 0, last].into());
        region.values.insert(RecordType::Aaaa, [value].into());
    }
    app
}

fn last_name() -> DomainName {
    dual_stack(SERVICES - 1).records.remove(0).name
}

struct Aftermath {
    zone: Zone,
    complete_switches: usize,
    /// How many entries the leader has proposed.
    entries: u64,
}

/// The region eu has died for the last so many services.
fn cluster_with_outage(victims: usize) -> Cluster {
    let services: Vec<_> = (0..SERVICES).map(dual_stack).collect();
    let mut cluster = super::serving(&services);
    cluster.pass_time(Duration::from_mins(10));
    let catalogue = cluster.state.catalogue();
    let in_eu = catalogue
        .endpoints
        .iter()
        .filter(|it| it.region.as_str() == "eu");
    for endpoint in in_eu.skip(SERVICES - victims) {
        for node in 1..=3 {
            cluster.sees(node, endpoint.id.0, Outcome::Fail, 3);
        }
    }
    cluster
}

async fn lead_through_outage(time: Duration, prepare: impl FnOnce(&mut Zone)) -> Aftermath {
    lead(cluster_with_outage(SERVICES), time, prepare).await
}

async fn lead(cluster: Cluster, time: Duration, prepare: impl FnOnce(&mut Zone)) -> Aftermath {
    let mut zone = Zone::default();
    for (record, rrset) in cluster
        .state
        .services()
        .values()
        .flat_map(ServiceState::wanted_answers)
    {
        let name = zone.names.entry(record.name);
        let (_, rrsets) = name.or_insert((fence("prod", 1), BTreeMap::new()));
        rrsets.insert(record.rtype, rrset);
    }
    prepare(&mut zone);
    let server = Arc::new(Server(Mutex::new(zone)));

    let log = World::new(None, FenceReading::Absent, u32::MAX, Fault::Before).log;
    *log.state.lock().unwrap() = (cluster.state.clone(), cluster.term, cluster.index);
    let mut term_state = None;
    let leader = Leader::run(
        log.clone(),
        World::context(server.clone()),
        cluster.term,
        &mut term_state,
        watch::channel(None).0,
        CancellationToken::new(),
    );
    tokio::time::timeout(time, leader)
        .await
        .expect_err("it goes on leading");

    let is_complete = |app: &&ServiceState| app.epoch() == Epoch(2) && app.open().is_none();
    log.with_state(|state| Aftermath {
        zone: std::mem::take(&mut server.0.lock().unwrap()),
        complete_switches: state.services().values().filter(is_complete).count(),
        entries: state.position().index - cluster.index,
    })
}

#[tokio::test(start_paused = true)]
async fn only_the_first_few_are_read_before_the_last_write() {
    let after = lead_through_outage(SECOND * 2, |_| {}).await;
    assert_eq!(after.complete_switches, SERVICES);
    assert_eq!(after.zone.writes, 2 * SERVICES);
    let early_reads = after.zone.reads_before_last_write;
    assert!(early_reads <= 4 * FIRST_FEW, "{early_reads}");
    assert!(after.zone.reads >= 2 * SERVICES, "each record is read back");
}

#[tokio::test(start_paused = true)]
async fn a_burst_leaves_the_values_of_others_alone() {
    let after = lead_through_outage(SECOND * 2, |zone| {
        let (_, rrsets) = zone.names.get_mut(&last_name()).unwrap();
        rrsets.insert(RecordType::A, rrset(99));
    })
    .await;
    assert_eq!(after.zone.names[&last_name()].1[&RecordType::A], rrset(99));
    // That service switches with its other record.
    assert_eq!(after.complete_switches, SERVICES);
}

#[tokio::test(start_paused = true)]
async fn a_refused_write_is_repeated_before_the_burst_ends() {
    let after = lead_through_outage(CALL_TIME * 15, |zone| {
        zone.names.get_mut(&last_name()).unwrap().1.clear();
    })
    .await;
    assert_eq!(after.zone.names[&last_name()].1[&RecordType::A], rrset(1));
    assert_eq!(after.complete_switches, FIRST_FEW + 1);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_hangs_costs_the_others_a_delay_and_no_entry() {
    let time = LONGEST_READ_DELAY + SECOND;
    let after = lead_through_outage(time, |zone| zone.hanging = Some(last_name())).await;
    assert_eq!(after.complete_switches, SERVICES - 1);
    assert!(after.entries <= 3 * SERVICES as u64, "{}", after.entries);
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_answers_no_read_gets_no_write() {
    let after = lead_through_outage(SECOND * 3, |zone| zone.answers_no_read = true).await;
    assert_eq!(after.zone.writes, 0);
}

#[tokio::test(start_paused = true)]
async fn a_failover_does_not_queue_behind_a_drain() {
    let mut cluster = cluster_with_outage(1);
    cluster.apply(Action::Drain {
        region: "eu".parse().unwrap(),
        by: "operator".into(),
        reason: "new routers".into(),
        lasts: None,
    });
    let after = lead(cluster, SECOND * 2, |_| {}).await;
    assert_eq!(after.complete_switches, SERVICES);
    after
        .zone
        .assert_failover_was_among_first(FIRST_FEW + PLANNED_WRITES_AT_ONCE + 1);
}

#[tokio::test(start_paused = true)]
async fn a_failover_does_not_queue_behind_the_writes_of_new_files() {
    let mut cluster = cluster_with_outage(1);
    for mut app in (0..SERVICES - 1).map(dual_stack) {
        app.records[0].ttl += 1;
        cluster.apply_service(&app);
    }
    let after = lead(cluster, SECOND * 2, |_| {}).await;
    assert_eq!(after.complete_switches, SERVICES);
    after
        .zone
        .assert_failover_was_among_first(MAX_BACKGROUND_CALLS + 1);
}

#[tokio::test(start_paused = true)]
async fn new_services_are_read_a_few_at_a_time() {
    let mut cluster = super::serving(&[]);
    for app in (0..SERVICES).map(dual_stack) {
        cluster.apply_service(&app);
    }
    let after = lead(cluster, SECOND * 9 / 10, |zone| zone.answers_no_read = true).await;
    assert_eq!(after.zone.reads, MAX_BACKGROUND_CALLS);
}
