//! `LeaseService`: leases for `quoratectl lease run`, and the log entries that say where a watchdog runs.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status};

use super::cluster::{Cluster, ClusterError};
use super::errors::{invalid_field, status};
use crate::activity::{LeaseReading, Refusal, confirm_lease, refuse_if_retired};
use quorate_base::tls::{Identity, Role};
use quorate_core::{Action, LeaseKind, RegionName, ServiceName, millis};
use quorate_proto::v1::lease_service_server::LeaseService;
use quorate_proto::{Reply, v1};

/// The path of the call that stays open.
pub(super) const WAIT_PATH: &str = "/quorate.v1.LeaseService/WaitForLeaseChange";
/// The longest request, in bytes.
pub(super) const MESSAGE_LIMIT: usize = 8 << 10;
const LONGEST_WAIT: Duration = Duration::from_secs(30);

pub(super) struct Leases {
    cluster: Arc<dyn Cluster>,
    shutdown: CancellationToken,
    /// The watchdogs whose entries are on their way into the log.
    proposed: Arc<Mutex<BTreeSet<(ServiceName, RegionName)>>>,
}

impl Leases {
    pub(super) fn new(cluster: Arc<dyn Cluster>, shutdown: CancellationToken) -> Self {
        Self {
            cluster,
            shutdown,
            proposed: Arc::default(),
        }
    }

    /// Logs a watchdog if that is due. If another node leads, it returns that node's address instead.
    fn log_watchdog(&self, reading: &LeaseReading) -> Option<String> {
        if let Err(ClusterError::Unavailable { leader, .. }) = self.cluster.redirect_to_leader() {
            return leader.map(|(_, address)| address);
        }

        let key = (reading.service.clone(), reading.region.clone());
        let mut proposed = self.proposed.lock().unwrap_or_else(PoisonError::into_inner);
        if reading.should_log_watchdog && proposed.insert(key.clone()) {
            let cluster = self.cluster.clone();
            let proposed = self.proposed.clone();
            // A slow disk must not delay the lease. If the entry is lost, the watchdog's next call proposes another.
            tokio::spawn(async move {
                let (service, region) = key.clone();
                let _ = cluster.propose(Action::Watchdog { service, region }).await;
                let mut proposed = proposed.lock().unwrap_or_else(PoisonError::into_inner);
                proposed.remove(&key);
            });
        }
        None
    }

    fn read_unconfirmed(
        &self,
        names: &(String, String),
        kind: LeaseKind,
    ) -> Result<LeaseReading, Refusal> {
        refuse_if_retired(&*self.cluster)?;
        let mut reading = Err(Refusal::Unknown("the state was not shown".into()));
        self.cluster
            .with_state(&mut |state, _| reading = LeaseReading::of(state, names, kind));
        reading
    }
}

#[tonic::async_trait]
impl LeaseService for Leases {
    async fn get_lease(
        &self,
        request: Request<v1::GetLeaseRequest>,
    ) -> Reply<v1::GetLeaseResponse> {
        let (_, extensions, lease) = request.into_parts();
        let kind = permitted_kind(&lease, extensions.get())?;
        let reading = confirm_lease(&*self.cluster, &(lease.service, lease.region), kind).await?;

        let mut answer = answer(&reading);
        if lease.watchdog {
            answer.leader_address = self.log_watchdog(&reading);
        }
        Ok(Response::new(answer))
    }

    async fn wait_for_lease_change(
        &self,
        request: Request<v1::WaitForLeaseChangeRequest>,
    ) -> Reply<v1::WaitForLeaseChangeResponse> {
        let (_, extensions, request) = request.into_parts();
        let missing = |field| invalid_field(field, "it is missing");
        let lease = request.lease.ok_or_else(|| missing("lease"))?;
        let known = request.known.ok_or_else(|| missing("known"))?;
        let kind = permitted_kind(&lease, extensions.get())?;
        let names = (lease.service, lease.region);

        // Only the start of the call shows that the watchdog lives. A paused one leaves its call open.
        if lease.watchdog {
            self.log_watchdog(&self.read_unconfirmed(&names, kind)?);
        }

        let mut applied = self.cluster.applied();
        let change = async {
            loop {
                let now = answer(&self.read_unconfirmed(&names, kind)?);
                let differs = now.epoch != known.epoch || now.length_ms != known.length_ms;
                // A node that is behind differs too, but has no news.
                if differs && now.applied_index >= known.applied_index {
                    return Ok::<_, Refusal>(true);
                }
                if applied.changed().await.is_err() {
                    return Ok(false);
                }
            }
        };
        let changed = tokio::select! {
            changed = change => changed?,
            () = sleep(LONGEST_WAIT) => false,
            () = self.shutdown.cancelled() => false,
        };
        Ok(Response::new(v1::WaitForLeaseChangeResponse { changed }))
    }
}

/// A watchdog makes a service count as protected, so a viewer must not pass for one.
fn permitted_kind(
    lease: &v1::GetLeaseRequest,
    caller: Option<&Identity>,
) -> Result<LeaseKind, Status> {
    match caller {
        _ if !lease.watchdog => Ok(LeaseKind::Jobs),
        Some(Identity::Person { role, .. }) if role.includes(Role::Watchdog) => {
            Ok(LeaseKind::Writer)
        }
        _ => {
            let why = "the writer's lease needs the role watchdog";
            Err(status(Code::PermissionDenied, "PERMISSION", why, []))
        }
    }
}

fn answer(reading: &LeaseReading) -> v1::GetLeaseResponse {
    v1::GetLeaseResponse {
        epoch: reading.epoch.as_ref().ok().map(|epoch| epoch.0),
        length_ms: millis(reading.length),
        refusal: reading
            .epoch
            .as_ref()
            .err()
            .map(ToString::to_string)
            .unwrap_or_default(),
        applied_index: reading.applied_index,
        leader_address: None,
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoService(why) => status(Code::NotFound, "NO_SERVICE", why, []),
            Refusal::NoRegion(why) => status(Code::NotFound, "NO_REGION", why, []),
            Refusal::Standby(why) => status(Code::FailedPrecondition, "STANDBY", why, []),
            Refusal::Unknown(why) => ClusterError::Unavailable { why, leader: None }.into(),
        }
    }
}
