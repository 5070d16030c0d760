//! The operator: a client of the real API, and the orders that it sends.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate::api::grpc::errors;
use quorate::core::{Epoch, NodeId};
use quorate::proto::v1 as pb;
use quorate::proto::v1::admin_service_client::AdminServiceClient;
use quorate::proto::v1::lease_service_client::LeaseServiceClient;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::runtime;
use quorate::tls::{ANY_NODE, PeerTls};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use tonic_types::StatusExt;

use crate::simulation::cluster::{NODES, SITES, node_ip};
use crate::simulation::services::{REGIONS, ServiceFile, SimulatedService};

/// How long a call of the operator may take.
const CALL: Duration = Duration::from_secs(6);
/// The reason of each `rollout abort`. Nothing else in the log distinguishes it from a `switch abort`.
pub const ROLLOUT_ABORT: &str = "rollout abort";

/// An order of the operator.
#[derive(Debug, Clone)]
pub enum Order {
    Init,
    /// Applies a service file. The operator sees what it changes in DNS, and accepts everything but the loss of a record.
    Apply(&'static str, ServiceFile),
    /// Applies this text.
    ApplyText(String),
    Switch {
        service: &'static str,
        to: usize,
        overrides: &'static [&'static str],
        expected: Option<u64>,
    },
    Abort(&'static str),
    /// Moves the service to a region in these steps.
    Rollout {
        service: &'static str,
        to: usize,
        steps: &'static str,
    },
    PauseRollout(&'static str),
    ResumeRollout(&'static str),
    AbortRollout(&'static str),
    /// Freezes a service, or the cluster.
    Freeze(Option<&'static str>),
    Unfreeze(Option<&'static str>),
    /// Drains a region, perhaps only for this many ms.
    Drain(usize, Option<u64>),
    Undrain(usize),
    Add(NodeId),
    Promote(NodeId),
    Remove(NodeId),
    HoldVersion,
    TakeVersion,
    /// A linearizable read of a service. Some node had already applied `at_least` before the read began.
    Read {
        service: String,
        at_least: Epoch,
    },
    /// Runs the failed step of this epoch again.
    RetryStep(&'static str, u64),
    SkipStep(&'static str, u64, &'static str),
    /// Asks as a region's watchdog. The lease counts from `asked_at`, in ms.
    WriterLease {
        service: &'static str,
        region: usize,
        asked_at: u64,
    },
}

/// For the trace of a run.
impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Init => f.write_str("form the cluster"),
            Self::Apply(service, file) => write!(f, "apply {service}: {}", file.kind()),
            Self::ApplyText(_) => f.write_str("apply a service file"),
            Self::Switch { service, to, .. } => write!(f, "switch {service} to {}", REGIONS[*to]),
            Self::Abort(service) => write!(f, "abort the switch of {service}"),
            Self::Rollout { service, to, .. } => {
                write!(f, "roll {service} out to {}", REGIONS[*to])
            }
            Self::PauseRollout(service) => write!(f, "pause the rollout of {service}"),
            Self::ResumeRollout(service) => write!(f, "resume the rollout of {service}"),
            Self::AbortRollout(service) => write!(f, "abort the rollout of {service}"),
            Self::Freeze(service) => write!(f, "freeze {}", service.unwrap_or("the cluster")),
            Self::Unfreeze(service) => write!(f, "unfreeze {}", service.unwrap_or("the cluster")),
            Self::Drain(region, None) => write!(f, "drain {}", REGIONS[*region]),
            Self::Drain(region, Some(ms)) => write!(f, "drain {} for {ms} ms", REGIONS[*region]),
            Self::Undrain(region) => write!(f, "undrain {}", REGIONS[*region]),
            Self::Add(node) => write!(f, "add node {node}"),
            Self::Promote(node) => write!(f, "promote node {node}"),
            Self::Remove(node) => write!(f, "remove node {node}"),
            Self::HoldVersion => f.write_str("hold the version off"),
            Self::TakeVersion => f.write_str("take the version"),
            Self::Read { service, .. } => write!(f, "read {service}"),
            Self::RetryStep(service, _) => write!(f, "retry the step of {service}"),
            Self::SkipStep(service, _, step) => write!(f, "skip {step} of {service}"),
            Self::WriterLease { service, .. } => write!(f, "ask for the lease of {service}"),
        }
    }
}

/// The answer to an order.
#[derive(Debug, Clone)]
pub struct OrderResult {
    pub order: Order,
    /// The epoch, for a switch, an abort or a read. The length in ms, for a lease that is given.
    pub outcome: Result<Option<u64>, tonic::Status>,
}

impl OrderResult {
    /// The kind of event, if the cluster accepted the order and seeds must cover it.
    pub fn kind(&self) -> Option<&'static str> {
        self.outcome.as_ref().ok()?;
        match self.order {
            Order::Add(_) => Some("member added"),
            Order::Promote(_) => Some("member promoted"),
            Order::Remove(_) => Some("member removed"),
            Order::HoldVersion => Some("version held off"),
            Order::TakeVersion => Some("version taken"),
            Order::Abort(_) => Some("switch aborted"),
            Order::PauseRollout(_) => Some("rollout paused"),
            Order::ResumeRollout(_) => Some("rollout resumed"),
            Order::AbortRollout(_) => Some("rollout aborted"),
            Order::Freeze(Some(_)) => Some("service frozen"),
            Order::Freeze(None) => Some("cluster frozen"),
            Order::Drain(_, None) => Some("region drained"),
            Order::Drain(_, Some(_)) => Some("region drained for a time"),
            Order::Undrain(_) => Some("region undrained"),
            Order::Apply(_, file) => Some(file.kind()),
            _ => None,
        }
    }
}

/// Sends each order to its node, and collects the answers.
pub async fn operate(
    tls: PeerTls,
    mut inbox: mpsc::UnboundedReceiver<(NodeId, Order)>,
    results: Arc<Mutex<Vec<OrderResult>>>,
) -> turmoil::Result {
    let channel = |node| {
        let endpoint = Endpoint::from_shared(format!("https://{}:7700", node_ip(node))).unwrap();
        let endpoint = endpoint.tls_config(tls.client(ANY_NODE)).unwrap();
        (
            node,
            runtime::channel(&endpoint.connect_timeout(Duration::from_secs(2))),
        )
    };
    let channels: Arc<BTreeMap<NodeId, Channel>> = Arc::new((1..=NODES).map(channel).collect());
    while let Some((node, order)) = inbox.recv().await {
        let (channels, results) = (channels.clone(), results.clone());
        tokio::spawn(async move {
            let answer = timeout(CALL, call_leader(&channels, node, order.clone())).await;
            let outcome =
                answer.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("no answer")));
            results
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(OrderResult { order, outcome });
        });
    }
    Ok(())
}

fn member(id: NodeId) -> pb::Member {
    let site = SITES[usize::try_from(id).unwrap() - 1].to_owned();
    pb::Member {
        id,
        site,
        address: format!("{}:7700", node_ip(id)),
    }
}

/// Sends an order to a node, and then to the leader that it names.
async fn call_leader(
    channels: &BTreeMap<NodeId, Channel>,
    mut node: NodeId,
    order: Order,
) -> Result<Option<u64>, tonic::Status> {
    let mut redirects = 0;
    loop {
        let outcome = call(channels[&node].clone(), order.clone()).await;
        let named = outcome.as_ref().err().and_then(|status| {
            let details = status.get_details_error_info()?;
            details.metadata.get(errors::LEADER)?.parse::<NodeId>().ok()
        });
        match named {
            Some(leader) if leader != node && redirects < 3 => {
                (node, redirects) = (leader, redirects + 1)
            }
            _ => return outcome,
        }
    }
}

async fn call(channel: Channel, order: Order) -> Result<Option<u64>, tonic::Status> {
    let mut client = AdminServiceClient::new(channel.clone());
    match order {
        Order::Init => {
            let members = (1..=3).map(member).collect();
            client
                .init_cluster(pb::InitClusterRequest { members })
                .await?;
        }
        Order::HoldVersion => {
            client
                .hold_version(pb::HoldVersionRequest::default())
                .await?;
        }
        Order::TakeVersion => {
            client.take_version(pb::TakeVersionRequest {}).await?;
        }
        Order::Apply(service, file) => {
            let toml = SimulatedService::named(service).file(file);
            let preview = pb::PreviewServiceRequest {
                toml: toml.clone(),
                ..Default::default()
            };
            let preview = client.preview_service(preview).await?.into_inner();
            let confirmed = if file == ServiceFile::ForgottenName {
                String::new()
            } else {
                preview.confirmation
            };
            client
                .apply_service(pb::ApplyServiceRequest {
                    toml,
                    confirmed,
                    ..Default::default()
                })
                .await?;
        }
        Order::ApplyText(toml) => {
            let preview = pb::PreviewServiceRequest {
                toml: toml.clone(),
                ..Default::default()
            };
            let preview = client.preview_service(preview).await?.into_inner();
            client
                .apply_service(pb::ApplyServiceRequest::confirming(toml, &preview))
                .await?;
        }
        Order::Switch {
            service,
            to,
            overrides,
            expected,
        } => {
            let request = pb::StartSwitchRequest {
                service: service.to_owned(),
                to: REGIONS[to].to_owned(),
                overrides: overrides.iter().map(ToString::to_string).collect(),
                expected_epoch: expected,
                reason: "simulation".to_owned(),
            };
            return Ok(Some(client.start_switch(request).await?.into_inner().epoch));
        }
        Order::Abort(service) | Order::AbortRollout(service) => {
            let only_rollout = matches!(order, Order::AbortRollout(_));
            let reason = if only_rollout {
                ROLLOUT_ABORT
            } else {
                "simulation"
            };
            let request = pb::AbortSwitchRequest {
                service: service.to_owned(),
                reason: reason.to_owned(),
                only_rollout,
                ..Default::default()
            };
            return Ok(Some(client.abort_switch(request).await?.into_inner().epoch));
        }
        Order::Rollout { service, to, steps } => {
            let request = pb::StartRolloutRequest {
                service: service.to_owned(),
                to: REGIONS[to].to_owned(),
                steps: steps.to_owned(),
                every_ms: 3_000,
                ..Default::default()
            };
            client.start_rollout(request).await?;
        }
        Order::PauseRollout(service) | Order::ResumeRollout(service) => {
            let request = pb::PauseRolloutRequest {
                service: service.to_owned(),
                resume: matches!(order, Order::ResumeRollout(_)),
            };
            client.pause_rollout(request).await?;
        }
        Order::Freeze(service) => {
            let request = pb::FreezeRequest {
                service: service.unwrap_or_default().to_owned(),
                reason: "simulation".to_owned(),
                for_ms: None,
            };
            client.freeze(request).await?;
        }
        Order::Unfreeze(service) => {
            let service = service.unwrap_or_default().to_owned();
            client.unfreeze(pb::UnfreezeRequest { service }).await?;
        }
        Order::Drain(region, for_ms) => {
            let request = pb::DrainRegionRequest {
                region: REGIONS[region].to_owned(),
                reason: "simulation".to_owned(),
                for_ms,
                plan_only: false,
            };
            client.drain_region(request).await?;
        }
        Order::Undrain(region) => {
            let region = REGIONS[region].to_owned();
            client
                .undrain_region(pb::UndrainRegionRequest { region })
                .await?;
        }
        Order::Add(id) => {
            client
                .add_member(pb::AddMemberRequest {
                    member: Some(member(id)),
                })
                .await?;
        }
        Order::Promote(id) => {
            client
                .promote_member(pb::PromoteMemberRequest { id })
                .await?;
        }
        Order::Remove(id) => {
            client.remove_member(pb::RemoveMemberRequest { id }).await?;
        }
        Order::RetryStep(service, epoch) => {
            let request = pb::RetryStepRequest {
                service: service.to_owned(),
                epoch,
                reason: String::new(),
            };
            client.retry_step(request).await?;
        }
        Order::SkipStep(service, epoch, step) => {
            let request = pb::SkipStepRequest {
                service: service.to_owned(),
                epoch,
                step: step.to_owned(),
                reason: "simulation".to_owned(),
            };
            client.skip_step(request).await?;
        }
        Order::WriterLease {
            service, region, ..
        } => {
            let request = pb::GetLeaseRequest {
                service: service.to_owned(),
                region: REGIONS[region].to_owned(),
                watchdog: true,
            };
            let lease = LeaseServiceClient::new(channel)
                .get_lease(request)
                .await?
                .into_inner();
            return Ok(lease.epoch.map(|_| lease.length_ms));
        }
        Order::Read { service, .. } => {
            let request = pb::GetVerdictRequest {
                service,
                consistency: pb::Consistency::Linearizable.into(),
            };
            let answer = VerdictServiceClient::new(channel)
                .get_verdict(request)
                .await?
                .into_inner();
            return Ok(answer.verdict.map(|verdict| verdict.epoch));
        }
    }
    Ok(None)
}
