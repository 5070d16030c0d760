//! The leader watches the servers that users still get after a decision, and logs which of them forward their visitors.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::Node;
use quorate_api::cluster::Proposer;
use quorate_rules::{Epoch, Service, ServiceName, millis};
use quorate_setup_checks::Hop;
use quorate_telling::ClusterState;

/// The first request of a round may arrive just before the web server has the decision.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const INTERVAL: Duration = Duration::from_secs(2);
/// The least time between two looks at all services.
const LOOK_STEP: Duration = Duration::from_millis(50);
const SERVERS_AT_ONCE: usize = 64;

/// A watch begins again when this changes.
type Duty = (Epoch, BTreeSet<IpAddr>);

/// All services are checked together. So when a server of many stops forwarding, the first alert names them all.
struct Rounds {
    turns: Semaphore,
    began: Instant,
}

impl Rounds {
    async fn next(&self) {
        let past = millis(self.began.elapsed()) % millis(INTERVAL);
        sleep(INTERVAL.saturating_sub(Duration::from_millis(past))).await;
    }
}

impl Node {
    pub(super) async fn watch_forwarding(self: Arc<Self>) {
        let rounds = Arc::new(Rounds {
            turns: Semaphore::new(SERVERS_AT_ONCE),
            began: Instant::now(),
        });
        let mut watches: BTreeMap<ServiceName, (Duty, AbortOnDropHandle<()>)> = BTreeMap::new();
        let mut applied = self.raft.applied();
        while applied.changed().await.is_ok() {
            if !self.forwarders.exist() && watches.is_empty() {
                continue;
            }
            let mut duties = BTreeMap::new();
            if self.time_as_leader().is_some() {
                duties = duties_in(&self.raft.with_machine(ClusterState::clone));
            }
            watches.retain(|name, (duty, _)| duties.get(name) == Some(duty));
            for (name, duty) in duties {
                watches.entry(name.clone()).or_insert_with(|| {
                    let watch = self
                        .clone()
                        .watch_servers(name, duty.1.clone(), rounds.clone());
                    (duty, AbortOnDropHandle::new(tokio::spawn(watch)))
                });
            }
            self.rest(LOOK_STEP).await;
        }
    }

    async fn watch_servers(
        self: Arc<Self>,
        name: ServiceName,
        servers: BTreeSet<IpAddr>,
        rounds: Arc<Rounds>,
    ) {
        let mut pause = FIRST_PAUSE;
        while let Some(service) = self.raft.with_state(|state| state.services().shared(&name)) {
            let mut checks = vec![];
            for address in &servers {
                checks.push(self.seen_forwarding(service.config(), *address, &rounds.turns));
            }
            let seen: BTreeSet<_> = join_all(checks).await.into_iter().flatten().collect();
            let news = self.raft.with_machine(|state: &ClusterState| {
                state.news_of_forwarding(state.services().get(&name)?, &seen)
            });
            // If this fails, the next round or the next leader logs it.
            if let Some(action) = news {
                let _ = self.propose(action).await;
            }

            if seen == servers || pause >= INTERVAL {
                pause = INTERVAL;
                rounds.next().await;
            } else {
                sleep(pause).await;
                pause *= 2;
            }
        }
    }

    /// The address, if its server forwards every name.
    async fn seen_forwarding(
        &self,
        service: &Service,
        address: IpAddr,
        turns: &Semaphore,
    ) -> Option<IpAddr> {
        let _turn = turns.acquire().await;
        let hops = Hop::for_each_name(service, address, None);
        let tried = self.setup_checker.try_hops(service, hops).await;
        let forwards = !tried.is_empty() && tried.iter().all(|(_, result)| result.serves());
        forwards.then_some(address)
    }
}

fn duties_in(state: &ClusterState) -> BTreeMap<ServiceName, Duty> {
    let duties = state.services().values().map(|service| {
        let duty = (service.epoch(), state.servers_due_to_forward(service));
        (service.config().name.clone(), duty)
    });
    duties
        .filter(|(_, (_, servers))| !servers.is_empty())
        .collect()
}
