//! Asks the nameservers for the names of services without records, and reports what lasts. The core counts the sites' opinions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

use super::Node;
use super::selection::Selection;
use quorate_probe::networks::Networks;
use quorate_rules::{DnsOpinion, Sabotage, ServiceName, ServiceState, WatchedDns};
use quorate_telling::ClusterState;

const ASK_INTERVAL: Duration = Duration::from_secs(10);
/// How often the node looks for services that are due, and passes its opinions on.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// For how long a problem must last, unless `max_delay` is shorter. `PowerDNS` answers the first region for seconds after its start.
const CONFIRMATION_TIME: Duration = Duration::from_secs(30);
/// For how many services the node asks at a time.
const PARALLEL_ROUNDS: usize = 32;

/// What this node knows about one `[dns]` table.
struct Watch {
    dns: Arc<WatchedDns>,
    due_at: Instant,
    /// Since when every round has had a problem.
    troubled_since: Option<Instant>,
    /// Since when every round has been wrong.
    wrong_since: Option<Instant>,
    reported: Option<DnsOpinion>,
}

impl Watch {
    fn new(dns: &WatchedDns) -> Self {
        Self {
            dns: Arc::new(dns.clone()),
            due_at: Instant::now(),
            troubled_since: None,
            wrong_since: None,
            reported: None,
        }
    }

    /// A problem must last before it is reported. Its end counts at once.
    fn note(&mut self, service: &ServiceName, opinion: Option<DnsOpinion>) {
        let now = Instant::now();
        let problem = opinion.as_ref().and_then(DnsOpinion::problem);
        let is_wrong = opinion.as_ref().is_some_and(DnsOpinion::is_wrong);
        self.troubled_since = problem.map(|_| self.troubled_since.unwrap_or(now));
        self.wrong_since = is_wrong.then(|| self.wrong_since.unwrap_or(now));

        let since = self.wrong_since.or(self.troubled_since);
        if since.is_some_and(|since| now - since < CONFIRMATION_TIME.min(self.dns.max_delay)) {
            return;
        }
        match (
            self.reported.as_ref().and_then(DnsOpinion::problem),
            problem,
        ) {
            (None, Some(why)) => warn!("this node sees a problem in DNS for {service}: {why}"),
            (Some(_), None) => info!("this node sees no problem in DNS for {service} any more"),
            _ => {}
        }
        self.reported = opinion;
    }
}

impl Node {
    /// Never returns. `networks` are those that probes may reach.
    pub(super) async fn watch_dns(self: Arc<Self>, networks: Networks) {
        let mut watches = BTreeMap::<ServiceName, Watch>::new();
        let mut with_dns = Selection::new(|file| file.dns.is_some());
        let mut busy = BTreeSet::new();
        let mut rounds = JoinSet::new();
        let places = Arc::new(Semaphore::new(PARALLEL_ROUNDS));
        let mut ticks = interval(LOOK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let now = ticks.tick().await;
            follow_files(
                &mut watches,
                with_dns.of(&self.raft.with_machine(ClusterState::clone)),
            );
            // What a blind node has seen must not count when it sees again. One that cannot store learns of no switch.
            if self.prober.tracker().is_blind()
                || !self.raft.can_store(self.raft.id())
                || Sabotage::NoDnsWatch.active()
            {
                watches.clear();
            }

            while let Some(done) = rounds.try_join_next() {
                let (service, dns, opinion): (ServiceName, _, _) =
                    done.expect("a round does not panic");
                busy.remove(&service);
                if let Some(watch) = watches
                    .get_mut(&service)
                    .filter(|watch| Arc::ptr_eq(&watch.dns, &dns))
                {
                    watch.note(&service, opinion);
                }
            }

            for (service, watch) in watches.iter_mut().filter(|(_, watch)| watch.due_at <= now) {
                // A service file must not send the node where its probes may not go.
                let mut nameservers = watch.dns.nameservers.iter();
                if let Err(why) = nameservers.try_for_each(|address| networks.check(address.ip())) {
                    watch.note(
                        service,
                        Some(DnsOpinion::Incomplete(format!(
                            "none is asked, because {why}"
                        ))),
                    );
                } else if busy.insert(service.clone()) {
                    watch.due_at = now + ASK_INTERVAL;
                    rounds.spawn(self.clone().ask_dns(
                        service.clone(),
                        watch.dns.clone(),
                        places.clone(),
                    ));
                }
            }

            let opinions = watches
                .iter()
                .filter_map(|(service, watch)| Some((service.clone(), watch.reported.clone()?)));
            self.prober.tracker().set_dns_opinions(opinions.collect());
        }
    }

    async fn ask_dns(
        self: Arc<Self>,
        service: ServiceName,
        dns: Arc<WatchedDns>,
        places: Arc<Semaphore>,
    ) -> (ServiceName, Arc<WatchedDns>, Option<DnsOpinion>) {
        let _place = places.acquire().await;
        let round = self.inspect_context.nameservers.ask_watched(&dns).await;
        let judge = |state: &ClusterState| {
            state.judge_dns(state.services().get(&service)?, round.as_ref()?)
        };
        let mut opinion = self.raft.with_machine(judge);
        // A node that has missed a switch would call the new region wrong.
        if opinion.as_ref().is_some_and(DnsOpinion::is_wrong) {
            opinion = match self.confirm_state().await {
                Ok(()) => self.raft.with_machine(judge),
                Err(_) => None,
            };
        }
        (service, dns, opinion)
    }
}

/// A table that changes is watched from the beginning.
fn follow_files<'s>(
    watches: &mut BTreeMap<ServiceName, Watch>,
    services: impl Iterator<Item = &'s ServiceState>,
) {
    let mut earlier = std::mem::take(watches);
    for service in services {
        let name = &service.config().name;
        if let Some(dns) = service.config().dns.as_deref() {
            let kept = earlier.remove(name).filter(|watch| *watch.dns == *dns);
            watches.insert(name.clone(), kept.unwrap_or_else(|| Watch::new(dns)));
        }
    }
}
