//! `VerdictService`: reads only.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use futures::StreamExt;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status, metadata::MetadataMap};

use super::errors::{refused, status};
use super::history::{BUFFER as EXPORT_BUFFER, CHUNK, Exports, MAX_WAIT as EXPORT_WAIT};
use super::watchers::{Rounds, Watch};
use super::{manual_switch, parse, replication};
use crate::cluster::Cluster;
use crate::convert::{self, steps};
use crate::reads::compute;
use quorate_base::runtime::unix_time;
use quorate_history::evidence::{self, ExportInfo};
use quorate_proto::v1;
use quorate_proto::v1::verdict_service_server::VerdictService;
use quorate_proto::{Messages, Reply};
use quorate_rules::{Epoch, Refusal, RegionName, ServiceName, ServiceState, millis};
use quorate_telling::ClusterState;

/// Clients that may watch one node at once.
const MAX_WATCHERS: usize = 64;
/// Messages that may wait for a watcher.
const BUFFER: usize = 16;
/// Switches in a list without a limit.
const DEFAULT_LIMIT: usize = 50;

type Exporting = Messages<v1::ExportEvidenceResponse>;
type Watching = Messages<v1::WatchVerdictsResponse>;

/// The server.
#[derive(Clone)]
pub struct Verdicts {
    cluster: Arc<dyn Cluster>,
    shutdown: CancellationToken,
    watchers: Arc<Semaphore>,
    /// For the watchers of all services.
    rounds: Arc<Rounds>,
    exports: Exports,
}

impl Verdicts {
    /// Reads from `cluster`; streams end when `shutdown` is cancelled.
    #[must_use]
    pub fn new(cluster: Arc<dyn Cluster>, shutdown: CancellationToken, exports: Exports) -> Self {
        Self {
            cluster,
            shutdown,
            watchers: Arc::new(Semaphore::new(MAX_WATCHERS)),
            rounds: Rounds::of(BTreeSet::new()),
            exports,
        }
    }

    /// Reads the state of one service. It is an error if there is none of that name.
    async fn read_service<T>(
        &self,
        consistency: i32,
        name: &str,
        look: impl FnOnce(&ClusterState, &ServiceState) -> Result<T, Box<Status>> + Send,
    ) -> Result<(T, v1::ReadInfo), Status> {
        let name: ServiceName = parse::name("service", name)?;
        let look = |state: &ClusterState| match state.services().get(&name) {
            Some(service) => look(state, service),
            None => Err(Box::new(refused(Refusal::NoService(name.clone())))),
        };
        let (seen, read) = self
            .cluster
            .read(parse::consistency(consistency), look)
            .await?;
        Ok((seen.map_err(|status| *status)?, read))
    }

    /// What `look` finds in one service, or in all of them if `name` is empty.
    async fn list<T: Send + 'static>(
        &self,
        consistency: i32,
        name: &str,
        look: impl FnOnce(&ClusterState, Vec<&ServiceState>) -> Vec<T> + Send + 'static,
    ) -> Result<(Vec<T>, v1::ReadInfo), Status> {
        if !name.is_empty() {
            return self
                .read_service(consistency, name, |state, service| {
                    Ok(look(state, vec![service]))
                })
                .await;
        }
        let look = |state: &ClusterState| look(state, state.services().values().collect());
        Ok(self
            .cluster
            .read_all(parse::consistency(consistency), look)
            .await?)
    }
}

#[tonic::async_trait]
impl VerdictService for Verdicts {
    async fn get_status(
        &self,
        request: Request<v1::GetStatusRequest>,
    ) -> Reply<v1::GetStatusResponse> {
        let consistency = parse::consistency(request.into_inner().consistency);
        Ok(Response::new(
            super::status::get(&*self.cluster, consistency).await,
        ))
    }

    async fn get_verdict(
        &self,
        request: Request<v1::GetVerdictRequest>,
    ) -> Reply<v1::GetVerdictResponse> {
        let v1::GetVerdictRequest {
            service,
            consistency,
        } = request.into_inner();
        let look = |state: &ClusterState, service: &ServiceState| {
            Ok(convert::service_verdict(state, service))
        };
        let (verdict, read) = self.read_service(consistency, &service, look).await?;
        Ok(Response::new(v1::GetVerdictResponse {
            verdict: Some(verdict),
            read: Some(read),
        }))
    }

    async fn list_verdicts(
        &self,
        request: Request<v1::ListVerdictsRequest>,
    ) -> Reply<v1::ListVerdictsResponse> {
        let consistency = request.into_inner().consistency;
        let look = |state: &ClusterState, services: Vec<&ServiceState>| {
            services
                .iter()
                .map(|service| convert::service_verdict(state, service))
                .collect()
        };
        let (verdicts, read) = self.list(consistency, "", look).await?;
        Ok(Response::new(v1::ListVerdictsResponse {
            verdicts,
            read: Some(read),
        }))
    }

    type WatchVerdictsStream = Watching;

    async fn watch_verdicts(&self, request: Request<v1::WatchVerdictsRequest>) -> Reply<Watching> {
        let (_, extensions, message) = request.into_parts();
        let caller = Request::from_parts(MetadataMap::new(), extensions, ());
        let services = message.services;
        let services: Vec<ServiceName> = services
            .iter()
            .map(|name| parse::name("services", name))
            .collect::<Result<_, _>>()?;
        let permit = self.watchers.clone().try_acquire_owned().map_err(|_| {
            let message = format!("{MAX_WATCHERS} clients already watch this node");
            status(Code::ResourceExhausted, "TOO_MANY_WATCHERS", message, [])
        })?;
        for name in &services {
            let exists = |_: &ClusterState, _: &ServiceState| Ok(());
            self.read_service(v1::Consistency::Stale.into(), name.as_str(), exists)
                .await?;
        }
        let (to, messages) = mpsc::channel(BUFFER);
        let (end, ended) = oneshot::channel();
        let watch = Watch {
            cluster: self.cluster.clone(),
            caller,
            rounds: if services.is_empty() {
                self.rounds.clone()
            } else {
                Rounds::of(services.into_iter().collect())
            },
            to,
        };
        tokio::spawn(watch.run(end, self.shutdown.clone(), permit));
        // The reason for the end follows the last message, so that a full channel cannot swallow it.
        let last = futures::stream::once(ended)
            .filter_map(|end| async { end.ok().map(|status: Box<Status>| Err(*status)) });
        Ok(Response::new(Box::pin(
            ReceiverStream::new(messages).map(Ok).chain(last),
        )))
    }

    async fn explain(&self, request: Request<v1::ExplainRequest>) -> Reply<v1::ExplainResponse> {
        let v1::ExplainRequest {
            service,
            to,
            consistency,
            outage,
        } = request.into_inner();
        let to: Option<RegionName> = parse::optional_name("to", &to)?;
        let look = |state: &ClusterState, service: &ServiceState| {
            let name = &service.config().name;
            if let Some(region) = to
                .as_ref()
                .filter(|to| service.config().region(to).is_none())
            {
                let refusal = Refusal::NoRegion {
                    service: name.clone(),
                    region: region.clone(),
                };
                return Err(Box::new(refused(refusal)));
            }
            let explanation = state.explain(name, to.as_ref()).ok_or_else(|| {
                let message = format!("service `{name}` has no region to switch to");
                Box::new(status(Code::NotFound, "NO_CANDIDATE", message, []))
            })?;
            Ok(v1::ExplainResponse {
                step_plan: to
                    .as_ref()
                    .and_then(|to| steps::plan(state, service, to, outage)),
                manual_switch: to
                    .as_ref()
                    .and_then(|to| manual_switch::preview(state, service, to, outage)),
                ..convert::explanation(state, service, explanation)
            })
        };
        let (answer, read) = self.read_service(consistency, &service, look).await?;
        Ok(Response::new(v1::ExplainResponse {
            read: Some(read),
            ..answer
        }))
    }

    async fn list_replication(
        &self,
        request: Request<v1::ListReplicationRequest>,
    ) -> Reply<v1::ListReplicationResponse> {
        let v1::ListReplicationRequest {
            service,
            consistency,
        } = request.into_inner();
        let look = |state: &ClusterState, services: Vec<&ServiceState>| {
            services
                .iter()
                .flat_map(|service| replication::inactive_tables(state, service))
                .collect()
        };
        let (replications, read) = self.list(consistency, &service, look).await?;
        Ok(Response::new(v1::ListReplicationResponse {
            replications,
            read: Some(read),
        }))
    }

    async fn list_switches(
        &self,
        request: Request<v1::ListSwitchesRequest>,
    ) -> Reply<v1::ListSwitchesResponse> {
        let v1::ListSwitchesRequest {
            service,
            limit,
            consistency,
        } = request.into_inner();
        let limit = if limit == 0 {
            DEFAULT_LIMIT
        } else {
            limit as usize
        };
        let look =
            move |_: &ClusterState, services: Vec<&ServiceState>| newest_switches(&services, limit);
        let (switches, read) = self.list(consistency, &service, look).await?;
        Ok(Response::new(v1::ListSwitchesResponse {
            switches,
            read: Some(read),
        }))
    }

    async fn get_evidence(
        &self,
        request: Request<v1::GetEvidenceRequest>,
    ) -> Reply<v1::GetEvidenceResponse> {
        let v1::GetEvidenceRequest {
            service,
            epoch,
            consistency,
        } = request.into_inner();
        let look = |state: &ClusterState, service: &ServiceState| {
            let name = &service.config().name;
            let switch = convert::find_switch(service, Epoch(epoch)).ok_or_else(|| {
                let which = if service.switches().next().is_none() {
                    "no switch yet".into()
                } else {
                    format!("no switch of epoch {epoch}; the oldest are deleted")
                };
                let message = format!("service `{name}` has {which}");
                Box::new(status(Code::NotFound, "NO_SWITCH", message, []))
            })?;
            let over = service
                .history()
                .iter()
                .position(|finished| finished.epoch == switch.epoch);
            let finished = over.map(|i| (service.clone(), i));
            let step_progress = if switch.epoch == service.newest_epoch() {
                steps::under_way(state, service)
            } else {
                None
            };
            let mut evidence = convert::evidence(switch);
            let lost = &mut evidence.lost_writes;
            convert::add_late_writes(lost, state, service, &switch.to, Some(switch));
            Ok((
                convert::switch(name, switch),
                evidence,
                finished,
                step_progress,
            ))
        };
        let ((switch, evidence, finished, step_progress), read) =
            self.read_service(consistency, &service, look).await?;
        // Hashing takes a while, so it must not hold the state's lock.
        let sealed = match finished {
            Some((service, i)) => compute(|| service.chain().nth(i)).await,
            None => None,
        };
        let previous_hash = sealed
            .as_ref()
            .and_then(|sealed| sealed.bundle["previous"].as_str())
            .map(str::to_owned);
        Ok(Response::new(v1::GetEvidenceResponse {
            switch: Some(switch),
            evidence: Some(evidence),
            hash: sealed.map(|sealed| sealed.hash),
            previous_hash,
            step_progress,
            read: Some(read),
        }))
    }

    type ExportEvidenceStream = Exporting;

    async fn export_evidence(
        &self,
        request: Request<v1::ExportEvidenceRequest>,
    ) -> Reply<Exporting> {
        let v1::ExportEvidenceRequest {
            service,
            epoch,
            consistency,
        } = request.into_inner();
        let wanted: Option<ServiceName> = parse::optional_name("service", &service)?;
        let epoch = Some(Epoch(epoch)).filter(|epoch| *epoch != Epoch(0));
        if let Some(name) = &wanted {
            let exists = |_: &ClusterState, service: &ServiceState| match epoch {
                Some(epoch) if !service.history().iter().any(|switch| switch.epoch == epoch) => {
                    let message = format!(
                        "service `{name}` has no finished switch of epoch {epoch}; the oldest are deleted"
                    );
                    Err(Box::new(status(Code::NotFound, "NO_SWITCH", message, [])))
                }
                _ => Ok(()),
            };
            self.read_service(consistency, name.as_str(), exists)
                .await?;
        }
        let permit = self.exports.begin()?;
        let cluster = self.cluster.membership().cluster;
        // Hashing takes a while, so the state is copied and its lock released.
        let copy = |state: &ClusterState| state.switches_of(wanted.as_ref());
        let (state, read) = self
            .cluster
            .read(parse::consistency(consistency), copy)
            .await?;
        let exported = ExportInfo {
            cluster,
            node: read.answered_by,
            applied_index: state.position().index,
            term: state.position().term,
            wall_ms: millis(unix_time()),
            program: env!("CARGO_PKG_VERSION").to_owned(),
        };
        let (to, parts) = mpsc::channel(EXPORT_BUFFER);
        tokio::task::spawn_blocking(move || {
            let mut out = BufWriter::with_capacity(CHUNK, EvidenceWriter { to, read });
            // It is dropped before the stream ends, so the client's next export finds the place free.
            let _permit = permit;
            // It fails only when the client no longer reads.
            let _ = evidence::export(&state, &exported, None, epoch, &mut out)
                .and_then(|()| out.flush());
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(parts))))
    }
}

/// Only those that are listed are put into words.
fn newest_switches(services: &[&ServiceState], limit: usize) -> Vec<v1::Switch> {
    let mut all = vec![];
    for service in services {
        all.extend(
            service
                .switches()
                .map(|switch| (&service.config().name, switch)),
        );
    }
    all.sort_by_key(|(_, switch)| std::cmp::Reverse(switch.authorised.index));
    let newest = all.into_iter().take(limit);
    newest
        .map(|(name, switch)| convert::switch(name, switch))
        .collect()
}

/// Sends what is written as messages. Only for threads that may block.
struct EvidenceWriter {
    to: mpsc::Sender<Result<v1::ExportEvidenceResponse, Status>>,
    read: v1::ReadInfo,
}

impl Write for EvidenceWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let part = &bytes[..bytes.len().min(CHUNK)];
        let message = v1::ExportEvidenceResponse {
            data: part.to_vec().into(),
            read: Some(self.read),
        };
        let sent = Handle::current()
            .block_on(async { timeout(EXPORT_WAIT, self.to.send(Ok(message))).await });
        match sent {
            Ok(Ok(())) => Ok(part.len()),
            Ok(Err(_)) | Err(_) => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
