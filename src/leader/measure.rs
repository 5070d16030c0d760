//! Measures the replication of tables. A sample is logged when it says something new, and every so often when it does not.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{Leader, LeadershipLost, Log};
use crate::aws::dynamodb::lag_monitor::{HeartbeatAuthor, LagMonitor, ReplicationLink};
use crate::core::{Action, RegionName, ReplicationSample, ServiceName, State};

/// The interval between two readings of the meters.
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// A region that a service may switch to, and the replication that shows whether it could.
struct Candidate {
    service: ServiceName,
    region: RegionName,
    /// The active region. Heartbeats are written to its table.
    through: RegionName,
    link: ReplicationLink,
}

impl<L: Log> Leader<L> {
    /// Measures the replication that services depend on, as long as this node leads.
    pub(super) async fn measure(self: Arc<Self>) {
        let tenure = self.tenure.clone();
        let author = HeartbeatAuthor {
            cluster: self.context.cluster.clone(),
            term: self.term(),
            clock: Arc::new(move || tenure.now()),
        };
        let mut meters = LagMonitor::new(self.context.tables.clone(), author, self.context.heartbeat);
        let mut applied = self.log.applied();
        loop {
            let candidates = self.log.with_state(candidates);
            meters.follow(&candidates.iter().map(|candidate| candidate.link.clone()).collect::<BTreeSet<_>>());
            if candidates.is_empty() {
                if applied.changed().await.is_err() {
                    return;
                }
                sleep(READ_INTERVAL).await;
                continue;
            }
            let mut samples = vec![];
            for Candidate { service, region, through, link } in candidates {
                let (replica, lag) = meters.reading(&link);
                samples.push(ReplicationSample { service, region, through, replica, lag });
            }
            let now = self.tenure.now();
            self.log.with_state(|state| samples.retain(|sample| state.should_log_sample(sample, now)));
            if !samples.is_empty()
                && let Err(LeadershipLost) = self.propose(Action::ReplicationSamples(samples)).await
            {
                return;
            }
            sleep(READ_INTERVAL).await;
        }
    }
}

/// Every region with a table except the active one.
fn candidates(state: &State) -> Vec<Candidate> {
    let mut candidates = vec![];
    for (name, service) in &state.services {
        let Some(active) = service.target().and_then(|active| service.service.region(active)) else { continue };
        let Some(source) = &active.dynamodb else { continue };
        for region in service.service.regions.iter().filter(|region| region.name != active.name) {
            let Some(replica) = &region.dynamodb else { continue };
            let (table, through, read) = (source.table.clone(), source.region.clone(), replica.region.clone());
            candidates.push(Candidate {
                service: name.clone(),
                region: region.name.clone(),
                through: active.name.clone(),
                link: ReplicationLink { table, through, read },
            });
        }
    }
    candidates
}
