//! While nothing happens, the leader's work grows only with the number of services.

use super::*;

const SERVICES: u32 = 100;

/// Has every record in sync, and counts the calls.
#[derive(Debug, Default)]
struct CountingProvider {
    reads: AtomicU32,
    /// The leader asks for the grade whenever it plans a service.
    grades: AtomicU32,
}

#[async_trait]
impl Provider for CountingProvider {
    fn grade(&self) -> Grade {
        self.grades.fetch_add(1, Ordering::SeqCst);
        Grade::A
    }

    fn longest_request(&self) -> Duration {
        Duration::from_secs(1)
    }

    async fn read(&self, _: &Record) -> Result<Reading, ProviderError> {
        self.reads.fetch_add(1, Ordering::SeqCst);
        let values = service("app", &["eu", "us"]).regions[0].values.values().next().unwrap().clone();
        Ok(Reading { rrset: Some(RrSet { ttl: 60, values }), fence: FenceReading::Present(fence("prod", 1)) })
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt, ProviderError> {
        panic!("{} is in sync", change.record)
    }
}

#[tokio::test(start_paused = true)]
async fn the_timer_of_one_service_plans_no_other() {
    let services: Vec<_> = (0..SERVICES).map(|i| service(&format!("app-{i}"), &["eu", "us"])).collect();
    let cluster = Cluster::serving(&services);
    let log = World::new(None, FenceReading::Absent, u32::MAX, Fault::Before).log;
    *log.state.lock().unwrap() = (cluster.state.clone(), cluster.term, cluster.index);

    let provider = Arc::new(CountingProvider::default());
    let (mut tenure, local_leader, cancel) = (None, watch::channel(None).0, CancellationToken::new());
    let leader = Leader::run(log, World::context(provider.clone()), cluster.term, &mut tenure, local_leader, cancel);
    let two_intervals = (services[0].policy.reconcile * 2).saturating_sub(Duration::from_millis(1));
    tokio::time::timeout(two_intervals, leader).await.expect_err("it leads no more");

    assert_eq!(provider.reads.load(Ordering::SeqCst), 2 * SERVICES);
    let plans = provider.grades.load(Ordering::SeqCst);
    assert!(plans <= 10 * SERVICES, "{plans} plans for {SERVICES} services");
}
