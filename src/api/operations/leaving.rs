//! What stays in DNS when the cluster ends, and the deletion of its fences.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt, stream};

use super::caller::{Caller, Permission};
use super::context::Operations;
use super::error::OperationError;
use crate::cluster::{Cluster, ClusterError, Consistency};
use quorate_leader::FenceOutcome;
use quorate_rules::{
    Action, Placement, Record, RecordDelivery, RegionName, ServiceName, ServiceState,
};
use quorate_telling::{ClusterState, Homecoming};

/// How many fences are deleted at a time.
const DELETIONS_AT_ONCE: usize = 16;
const OLD_VERSION: &str =
    "the cluster has not taken the version of this release: see `quoratectl cluster version`";

#[derive(Debug, Clone)]
pub struct DestroyPreview {
    pub traffic: Vec<FinalTraffic>,
    pub fences: Vec<Fence>,
}

/// Where a service's traffic stays if nobody moves it any more.
#[derive(Debug, Clone)]
pub struct FinalTraffic {
    pub service: ServiceName,
    /// `None` if no region is active.
    pub placement: Option<Placement>,
    /// The first region of its file, if that is not the primary.
    pub away_from: Option<RegionName>,
    pub can_go_home: bool,
    /// What else a person must know of it.
    pub remarks: Vec<String>,
}

#[derive(Debug, Clone)]
pub struct Fence {
    pub service: ServiceName,
    /// One of the records that share it.
    pub record: Record,
    /// Where it is, in words.
    pub place: String,
    pub status: FenceStatus,
    /// Whether its name is out of Quorate's reach. The zone may have left the provider, so an error is no surprise.
    is_given_up: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FenceStatus {
    Deletable,
    Deleted,
    /// Quorate cannot delete it, or must not.
    Stays(String),
    Failed(String),
}

impl Operations {
    /// It needs no majority and calls no provider, so it also works in a cluster that is half lost.
    pub async fn preview_destroy(&self, caller: &Caller) -> Result<DestroyPreview, OperationError> {
        caller.authorise(Permission::Read)?;
        let cluster = self.cluster.clone();
        let look = move |state: &ClusterState| {
            let services = || state.services().values();
            DestroyPreview {
                traffic: services()
                    .map(|service| final_traffic(state, service))
                    .collect(),
                fences: services()
                    .flat_map(|service| fences(cluster.as_ref(), state, service))
                    .collect(),
            }
        };
        Ok(self.cluster.read_all(Consistency::Stale, look).await?.0)
    }

    /// Deletes the fences of one service or of all, and yields each with its fate. The work ends when the stream is dropped.
    pub async fn delete_fences(
        &self,
        caller: &Caller,
        only: Option<ServiceName>,
    ) -> Result<BoxStream<'static, Result<Fence, OperationError>>, OperationError> {
        let permission = if only.is_some() {
            Permission::ChangeServices
        } else {
            Permission::Administer
        };
        let by = caller.authorise(permission)?;
        self.cluster.redirect_to_leader()?;

        let look = |state: &ClusterState| state.version().number;
        let (version, _) = self.cluster.read(Consistency::Linearizable, look).await?;
        if !version.deletes_fences() {
            let description = format!("no marker was deleted: {OLD_VERSION}");
            return Err(ClusterError::Forbidden {
                reason: "VERSION",
                description,
            }
            .into());
        }
        self.propose(
            by,
            Action::ReleaseFences {
                service: only.clone(),
            },
        )
        .await?;

        let cluster = self.cluster.clone();
        let look = move |state: &ClusterState| {
            let is_meant = |service: &&ServiceState| {
                only.as_ref()
                    .is_none_or(|only| *only == service.config().name)
            };
            let services = state.services().values().filter(is_meant);
            services
                .flat_map(|service| fences(cluster.as_ref(), state, service))
                .collect::<Vec<_>>()
        };
        let (fences, _) = self.cluster.read_all(Consistency::Stale, look).await?;
        let cluster = self.cluster.clone();
        let deletions = stream::iter(fences).map(move |fence| delete(cluster.clone(), fence));
        Ok(deletions.buffered(DELETIONS_AT_ONCE).boxed())
    }
}

async fn delete(cluster: Arc<dyn Cluster>, mut fence: Fence) -> Result<Fence, OperationError> {
    if fence.status == FenceStatus::Deletable {
        fence.status = match cluster.delete_fence(&fence.service, &fence.record).await? {
            FenceOutcome::Gone => FenceStatus::Deleted,
            FenceOutcome::Foreign(why) => FenceStatus::Stays(why),
            FenceOutcome::Failed(why) if fence.is_given_up => FenceStatus::Stays(why),
            FenceOutcome::Failed(why) => FenceStatus::Failed(why),
        };
    }
    Ok(fence)
}

fn final_traffic(state: &ClusterState, service: &ServiceState) -> FinalTraffic {
    let mut remarks = vec![];
    let homecoming = state.homecoming(service);
    let is_away = |home: &&RegionName| service.placement().is_some() && !service.is_active(home);
    let away_from = service.home().filter(is_away).cloned();
    if let (Some(home), Homecoming::Held(why)) = (&away_from, &homecoming) {
        remarks.push(format!("it cannot go to {home} now: {why}"));
    }
    if let Some(dead) = service.dead_active_region() {
        remarks.push(format!("{dead} is DOWN"));
    }
    if let Some(switch) = service.pending().or(service.open()) {
        remarks.push(format!("a switch to {} is not complete", switch.to));
    }
    if service.config().observe_only {
        remarks.push("another system moves its records".to_owned());
    } else if !service.config().has_records() {
        remarks.push(
            "the health checks of its DNS provider lose the nodes, and then choose by themselves"
                .to_owned(),
        );
    }
    remarks.extend(service.drift());
    FinalTraffic {
        service: service.config().name.clone(),
        placement: service.placement().cloned(),
        can_go_home: away_from.is_some() && matches!(homecoming, Homecoming::Ready(_)),
        away_from,
        remarks,
    }
}

/// Each fence of a service once.
fn fences(cluster: &dyn Cluster, state: &ClusterState, service: &ServiceState) -> Vec<Fence> {
    let file = service.config();
    if file.observe_only {
        return vec![];
    }
    let mut fences: Vec<Fence> = vec![];
    for record in &file.records {
        let place = cluster.fence_place(record);
        let is_listed = |fence: &Fence| fence.record.shares_fence(record) && fence.place == place;
        if !fences.iter().any(is_listed) {
            let obstacle = obstacle(cluster, state, service, record);
            let change = service
                .delivery()
                .record(record)
                .and_then(RecordDelivery::change);
            fences.push(Fence {
                is_given_up: change.is_some_and(|change| change.is_out_of_reach),
                service: file.name.clone(),
                record: record.clone(),
                place,
                status: obstacle.map_or(FenceStatus::Deletable, |why| {
                    FenceStatus::Stays(why.to_owned())
                }),
            });
        }
    }
    fences
}

/// Why Quorate cannot delete the fence of this record.
fn obstacle(
    cluster: &dyn Cluster,
    state: &ClusterState,
    service: &ServiceState,
    record: &Record,
) -> Option<&'static str> {
    let known = service.delivery().record(record);
    if !cluster.deletes_fence(record) {
        Some("Quorate cannot delete it at this type of provider")
    } else if !state.version().number.deletes_fences() {
        Some(OLD_VERSION)
    } else if known.is_none() {
        Some("the cluster has not taken over the record")
    } else if known.and_then(RecordDelivery::error).is_some() {
        Some("the record cannot be read or written")
    } else if !service.delivery().is_name_written(record) {
        Some("a switch has yet to write the record")
    } else {
        None
    }
}
