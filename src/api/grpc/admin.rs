//! `AdminService`: translates each request into a call of an operation, and its result into a message.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response};

use super::auth::split_caller;
use super::{answers, audit, drains, leaving, parse, provider_test, providers};
use crate::cluster::{Cluster, ClusterError};
use crate::convert::{self, texts};
use crate::lease_holders::LeaseHolders;
use crate::operations::deploy::BeginDeploy;
use crate::operations::drain::StartDrain;
use crate::operations::freeze::StartFreeze;
use crate::operations::home::SwitchHome;
use crate::operations::rollout::StartRollout;
use crate::operations::services::{ConfirmedFile, RemoveService};
use crate::operations::switch::{AbortSwitch, StartSwitch};
use crate::operations::{Caller, Change, Operations};
use crate::reads::encode_state;
use quorate_proto::v1::admin_service_server::AdminService;
use quorate_proto::{Messages, Reply, v1};
use quorate_rules::{DeployId, Epoch, Intervention, LINK_LIFETIME, ServiceName, millis};
use quorate_telling::ClusterState;

/// The server.
pub(super) struct Admin {
    /// For the lists, which only read.
    pub cluster: Arc<dyn Cluster>,
    pub operations: Arc<Operations>,
}

impl Admin {
    async fn intervene(
        &self,
        caller: &Caller,
        service: &str,
        epoch: u64,
        intervention: Intervention,
        reason: String,
    ) -> Reply<v1::InterventionResponse> {
        let service = parse::name("service", service)?;
        let change = self
            .operations
            .intervene(caller, service, Epoch(epoch), intervention, reason)
            .await?;
        Ok(Response::new(v1::InterventionResponse {
            unchanged: change.is_unchanged,
            consequences: answers::consequences(change.consequences),
        }))
    }

    fn version(&self, change: Change) -> Response<v1::VersionResponse> {
        Response::new(v1::VersionResponse {
            version: self.cluster.membership().version,
            unchanged: change.is_unchanged,
            consequences: answers::consequences(change.consequences),
        })
    }

    fn members(&self) -> Response<v1::MembershipResponse> {
        Response::new(v1::MembershipResponse {
            members: self.cluster.membership().members,
        })
    }
}

#[tonic::async_trait]
impl AdminService for Admin {
    async fn preview_service(
        &self,
        request: Request<v1::PreviewServiceRequest>,
    ) -> Reply<v1::PreviewServiceResponse> {
        let (caller, request) = split_caller(request)?;
        let preview = match parse::optional_name("remove", &request.remove)? {
            Some(service) => {
                let names = request.following_removals.iter();
                let names = names.map(|name| parse::name("following_removals", name));
                let names: Vec<_> = names.collect::<Result<_, _>>()?;
                let first = self
                    .operations
                    .preview_removal(&caller, service, request.view_only);
                let mut answer = answers::removal_preview(first.await?);
                if !names.is_empty() {
                    let following = self.operations.preview_following_removals(&caller, names);
                    answer.following = following
                        .await?
                        .into_iter()
                        .map(answers::removal_preview)
                        .collect();
                }
                answer
            }
            None => {
                let without = parse::names("without", &request.without)?
                    .into_iter()
                    .collect();
                let previews = self.operations.preview_files(
                    &caller,
                    request.toml,
                    request.following,
                    without,
                );
                answers::file_previews(previews.await?)
            }
        };
        Ok(Response::new(preview))
    }

    async fn apply_service(
        &self,
        request: Request<v1::ApplyServiceRequest>,
    ) -> Reply<v1::ApplyServiceResponse> {
        let (caller, request) = split_caller(request)?;
        let first = ConfirmedFile {
            toml: request.toml,
            confirmation: request.confirmed,
        };
        let following = request.following.into_iter().map(|file| ConfirmedFile {
            toml: file.toml,
            confirmation: file.confirmed,
        });
        let applied = self
            .operations
            .apply_files(&caller, first, following.collect())
            .await?;
        Ok(Response::new(answers::applied_files(applied)))
    }

    async fn remove_service(
        &self,
        request: Request<v1::RemoveServiceRequest>,
    ) -> Reply<v1::RemoveServiceResponse> {
        let (caller, request) = split_caller(request)?;
        let removal = RemoveService {
            service: parse::name("service", &request.service)?,
            is_confirmed: request.confirmed,
            confirmation: request.confirmation,
        };
        let mut following = vec![];
        for removal in request.following {
            following.push((
                parse::name("following", &removal.service)?,
                removal.confirmation,
            ));
        }
        let change = self.operations.remove_service(&caller, removal).await?;
        let answer = |consequences| v1::RemoveServiceResponse {
            consequences: answers::consequences(consequences),
            following: vec![],
        };
        let mut first = answer(change.consequences);
        if !following.is_empty() {
            let removed = self.operations.remove_following(&caller, following).await?;
            first.following = removed.into_iter().map(answer).collect();
        }
        Ok(Response::new(first))
    }

    async fn list_services(
        &self,
        request: Request<v1::ListServicesRequest>,
    ) -> Reply<v1::ListServicesResponse> {
        let v1::ListServicesRequest {
            consistency,
            service: wanted,
        } = request.into_inner();
        let consistency = parse::consistency(consistency);
        let look = move |state: &ClusterState| {
            let applied = state.services().iter();
            applied
                .filter(|(name, _)| wanted.is_empty() || name.as_str() == wanted)
                .map(|(name, service)| v1::AppliedService {
                    name: name.to_string(),
                    toml: service.source().to_owned(),
                    watched_regions: service
                        .watched_regions(state.log_time())
                        .iter()
                        .map(ToString::to_string)
                        .collect(),
                })
                .collect()
        };
        let (services, read) = self.cluster.read_all(consistency, look).await?;
        Ok(Response::new(v1::ListServicesResponse {
            services,
            read: Some(read),
        }))
    }

    async fn start_switch(
        &self,
        request: Request<v1::StartSwitchRequest>,
    ) -> Reply<v1::StartSwitchResponse> {
        let (caller, request) = split_caller(request)?;
        let switch = StartSwitch {
            service: parse::name("service", &request.service)?,
            to: parse::name("to", &request.to)?,
            overrides: parse::names("overrides", &request.overrides)?,
            expected_epoch: request.expected_epoch.map(Epoch),
            reason: request.reason,
            is_outage: request.outage,
        };
        let started = self.operations.start_switch(&caller, switch).await?;
        Ok(Response::new(v1::StartSwitchResponse {
            epoch: started.epoch.0,
            frozen: started.frozen,
            failback: started.failback.map(|failback| v1::Failback {
                to: failback.to.to_string(),
                due_in_ms: failback.due_in.map(millis),
            }),
            consequences: answers::consequences(started.consequences),
        }))
    }

    async fn switch_home(
        &self,
        request: Request<v1::SwitchHomeRequest>,
    ) -> Reply<v1::SwitchHomeResponse> {
        let (caller, request) = split_caller(request)?;
        let switch = SwitchHome {
            services: parse::names("services", &request.services)?,
            reason: request.reason,
            plan_only: request.plan_only,
        };
        let all = self.operations.switch_home(&caller, switch).await?;
        Ok(Response::new(v1::SwitchHomeResponse {
            services: all.services.into_iter().map(answers::homecoming).collect(),
            consequences: answers::consequences(all.consequences),
        }))
    }

    async fn abort_switch(
        &self,
        request: Request<v1::AbortSwitchRequest>,
    ) -> Reply<v1::AbortSwitchResponse> {
        let (caller, request) = split_caller(request)?;
        let abort = AbortSwitch {
            service: parse::name("service", &request.service)?,
            expected_epoch: request.expected_epoch.map(Epoch),
            reason: request.reason,
            only_rollout: request.only_rollout,
        };
        let aborted = self.operations.abort_switch(&caller, abort).await?;
        Ok(Response::new(v1::AbortSwitchResponse {
            epoch: aborted.epoch.0,
            to: aborted.to.to_string(),
            frozen: aborted.frozen,
            consequences: answers::consequences(aborted.consequences),
        }))
    }

    async fn approve_switch(
        &self,
        request: Request<v1::ApproveSwitchRequest>,
    ) -> Reply<v1::InterventionResponse> {
        let (caller, request) = split_caller(request)?;
        let v1::ApproveSwitchRequest {
            service,
            epoch,
            reason,
        } = request;
        self.intervene(&caller, &service, epoch, Intervention::Approve, reason)
            .await
    }

    async fn retry_step(
        &self,
        request: Request<v1::RetryStepRequest>,
    ) -> Reply<v1::InterventionResponse> {
        let (caller, request) = split_caller(request)?;
        let v1::RetryStepRequest {
            service,
            epoch,
            reason,
        } = request;
        self.intervene(&caller, &service, epoch, Intervention::Retry, reason)
            .await
    }

    async fn skip_step(
        &self,
        request: Request<v1::SkipStepRequest>,
    ) -> Reply<v1::InterventionResponse> {
        let (caller, request) = split_caller(request)?;
        let v1::SkipStepRequest {
            service,
            epoch,
            reason,
            step,
        } = request;
        let skip = Intervention::Skip(parse::name("step", &step)?);
        self.intervene(&caller, &service, epoch, skip, reason).await
    }

    async fn start_rollout(
        &self,
        request: Request<v1::StartRolloutRequest>,
    ) -> Reply<v1::StartRolloutResponse> {
        let (caller, request) = split_caller(request)?;
        let name: ServiceName = parse::name("service", &request.service)?;
        let rollout = StartRollout {
            service: name.clone(),
            to: parse::name("to", &request.to)?,
            steps: parse::name("steps", &request.steps)?,
            every: Duration::from_millis(request.every_ms),
            reason: request.reason,
            plan_only: request.plan_only,
        };
        let started = self.operations.start_rollout(&caller, rollout).await?;
        let state = &started.state;
        let service = state.services().get(&name);
        Ok(Response::new(v1::StartRolloutResponse {
            rollout: service
                .and_then(|service| Some(convert::rollout(state, service, service.rollout()?))),
            consequences: answers::consequences(started.consequences),
        }))
    }

    async fn pause_rollout(
        &self,
        request: Request<v1::PauseRolloutRequest>,
    ) -> Reply<v1::PauseRolloutResponse> {
        let (caller, request) = split_caller(request)?;
        let service = parse::name("service", &request.service)?;
        let change = if request.resume {
            self.operations.resume_rollout(&caller, service).await?
        } else {
            self.operations.pause_rollout(&caller, service).await?
        };
        Ok(Response::new(v1::PauseRolloutResponse {
            consequences: answers::consequences(change.consequences),
        }))
    }

    async fn freeze(&self, request: Request<v1::FreezeRequest>) -> Reply<v1::FreezeResponse> {
        let (caller, request) = split_caller(request)?;
        let freeze = StartFreeze {
            service: parse::optional_name("service", &request.service)?,
            reason: request.reason,
            lasts: request.for_ms.map(Duration::from_millis),
            only_own: request.only_own,
        };
        let change = self.operations.freeze(&caller, freeze).await?;
        Ok(Response::new(v1::FreezeResponse {
            consequences: answers::consequences(change.consequences),
        }))
    }

    async fn unfreeze(&self, request: Request<v1::UnfreezeRequest>) -> Reply<v1::UnfreezeResponse> {
        let (caller, request) = split_caller(request)?;
        let service = parse::optional_name("service", &request.service)?;
        let change = self
            .operations
            .unfreeze(&caller, service, request.only_own)
            .await?;
        Ok(Response::new(v1::UnfreezeResponse {
            consequences: answers::consequences(change.consequences),
        }))
    }

    async fn begin_deploy(
        &self,
        request: Request<v1::BeginDeployRequest>,
    ) -> Reply<v1::BeginDeployResponse> {
        let (caller, request) = split_caller(request)?;
        let deploy = BeginDeploy {
            services: parse::names("services", &request.services)?,
            id: DeployId(request.id),
            reason: request.reason,
            lasts: Duration::from_millis(request.for_ms),
        };
        self.operations.begin_deploy(&caller, deploy).await?;
        Ok(Response::new(v1::BeginDeployResponse {}))
    }

    async fn finish_deploy(
        &self,
        request: Request<v1::FinishDeployRequest>,
    ) -> Reply<v1::FinishDeployResponse> {
        let (caller, request) = split_caller(request)?;
        let services = parse::names("services", &request.services)?;
        let id = DeployId(request.id);
        let progress = self.operations.finish_deploy(&caller, services, id).await?;
        Ok(Response::new(answers::deploy_progress(progress)))
    }

    async fn drain_region(
        &self,
        request: Request<v1::DrainRegionRequest>,
    ) -> Reply<v1::DrainRegionResponse> {
        let (caller, request) = split_caller(request)?;
        let region = parse::name("region", &request.region)?;
        let drain = StartDrain {
            reason: request.reason,
            lasts: request.for_ms.map(Duration::from_millis),
            plan_only: request.plan_only,
        };
        let plan = self.operations.drain_region(&caller, region, drain).await?;
        Ok(Response::new(v1::DrainRegionResponse {
            plan: plan
                .services
                .into_iter()
                .map(answers::drained_service)
                .collect(),
            consequences: answers::consequences(plan.consequences),
        }))
    }

    async fn undrain_region(
        &self,
        request: Request<v1::UndrainRegionRequest>,
    ) -> Reply<v1::UndrainRegionResponse> {
        let (caller, request) = split_caller(request)?;
        let region = parse::name("region", &request.region)?;
        let undrained = self.operations.undrain_region(&caller, region).await?;
        Ok(Response::new(v1::UndrainRegionResponse {
            was_drained: undrained.was_drained,
            returning: texts(undrained.returning),
            staying_away: texts(undrained.staying_away),
            consequences: answers::consequences(undrained.consequences),
        }))
    }

    async fn list_regions(
        &self,
        request: Request<v1::ListRegionsRequest>,
    ) -> Reply<v1::ListRegionsResponse> {
        let consistency = parse::consistency(request.into_inner().consistency);
        let may_forward = self.cluster.has_forwarders();
        let list = move |state: &ClusterState| drains::regions(state, may_forward);
        let (regions, read) = self.cluster.read_all(consistency, list).await?;
        Ok(Response::new(v1::ListRegionsResponse {
            regions,
            read: Some(read),
        }))
    }

    async fn drain_server(
        &self,
        request: Request<v1::DrainServerRequest>,
    ) -> Reply<v1::DrainServerResponse> {
        let (caller, request) = split_caller(request)?;
        let address = parse::name("address", &request.address)?;
        let drain = StartDrain {
            reason: request.reason,
            lasts: request.for_ms.map(Duration::from_millis),
            plan_only: request.plan_only,
        };
        let plan = self
            .operations
            .drain_server(&caller, address, drain)
            .await?;
        Ok(Response::new(v1::DrainServerResponse {
            plan: plan
                .services
                .into_iter()
                .map(answers::drained_service)
                .collect(),
            consequences: answers::consequences(plan.consequences),
            warnings: plan.warnings,
        }))
    }

    async fn undrain_server(
        &self,
        request: Request<v1::UndrainServerRequest>,
    ) -> Reply<v1::UndrainServerResponse> {
        let (caller, request) = split_caller(request)?;
        let address = parse::name("address", &request.address)?;
        let undrained = self.operations.undrain_server(&caller, address).await?;
        Ok(Response::new(v1::UndrainServerResponse {
            was_drained: undrained.was_drained,
            returning: texts(undrained.returning),
            consequences: answers::consequences(undrained.consequences),
        }))
    }

    async fn list_servers(
        &self,
        request: Request<v1::ListServersRequest>,
    ) -> Reply<v1::ListServersResponse> {
        let consistency = parse::consistency(request.into_inner().consistency);
        let may_forward = self.cluster.has_forwarders();
        let list = move |state: &ClusterState| drains::servers(state, may_forward);
        let (servers, read) = self.cluster.read_all(consistency, list).await?;
        Ok(Response::new(v1::ListServersResponse {
            servers,
            read: Some(read),
        }))
    }

    type DrillStream = Messages<v1::DrillResponse>;

    async fn drill(&self, request: Request<v1::DrillRequest>) -> Reply<Self::DrillStream> {
        let (caller, request) = split_caller(request)?;
        let service = parse::name("service", &request.service)?;
        let to = parse::optional_name("to", &request.to)?;
        let events = self.operations.drill(&caller, service, to).await?;
        let messages = ReceiverStream::new(events).map(answers::drill_event);
        Ok(Response::new(messages.map(Ok).boxed()))
    }

    async fn list_providers(
        &self,
        _: Request<v1::ListProvidersRequest>,
    ) -> Reply<v1::ListProvidersResponse> {
        providers::list(self.cluster.clone())
            .await
            .map(Response::new)
    }

    async fn list_zone(
        &self,
        request: Request<v1::ListZoneRequest>,
    ) -> Reply<v1::ListZoneResponse> {
        let (caller, request) = split_caller(request)?;
        let provider = parse::name("provider", &request.provider)?;
        let zone = parse::name("zone", &request.zone)?;
        let listing = self.operations.list_zone(&caller, provider, zone).await?;
        Ok(Response::new(answers::zone_listing(listing)))
    }

    type CheckProvidersStream = Messages<v1::CheckProvidersResponse>;

    async fn check_providers(
        &self,
        request: Request<v1::CheckProvidersRequest>,
    ) -> Reply<Self::CheckProvidersStream> {
        providers::check(self.cluster.clone(), request.into_inner()).map(Response::new)
    }

    type TestProviderStream = Messages<v1::TestProviderResponse>;

    async fn test_provider(
        &self,
        request: Request<v1::TestProviderRequest>,
    ) -> Reply<Self::TestProviderStream> {
        let (caller, request) = split_caller(request)?;
        let running = self
            .operations
            .test_provider(&caller, provider_test::parse(&request)?)?;
        Ok(Response::new(provider_test::messages(
            running,
            self.cluster.node_id(),
        )))
    }

    async fn test_channels(
        &self,
        _: Request<v1::TestChannelsRequest>,
    ) -> Reply<v1::TestChannelsResponse> {
        providers::test_channels(self.cluster.clone())
            .await
            .map(Response::new)
    }

    async fn init_cluster(
        &self,
        request: Request<v1::InitClusterRequest>,
    ) -> Reply<v1::InitClusterResponse> {
        let (caller, request) = split_caller(request)?;
        let members = request.members.into_iter().map(Some).map(parse::member);
        let members = members.collect::<Result<_, _>>()?;
        self.operations.init_cluster(&caller, members).await?;
        Ok(Response::new(v1::InitClusterResponse {}))
    }

    async fn list_members(
        &self,
        _: Request<v1::ListMembersRequest>,
    ) -> Reply<v1::ListMembersResponse> {
        let cluster = self.cluster.clone();
        let (applied_index, state_hash) = encode_state(move || cluster.state_hash()).await;
        let membership = v1::ListMembersResponse {
            applied_index,
            state_hash,
            lease_holders: self
                .cluster
                .lease_holders()
                .map_or(vec![], LeaseHolders::list),
            ..self.cluster.membership()
        };
        if membership.members.is_empty() {
            return Err(ClusterError::NotInitialised.into());
        }
        Ok(Response::new(membership))
    }

    async fn add_member(
        &self,
        request: Request<v1::AddMemberRequest>,
    ) -> Reply<v1::MembershipResponse> {
        let (caller, request) = split_caller(request)?;
        let member = parse::member(request.member)?;
        self.operations.add_member(&caller, member).await?;
        Ok(self.members())
    }

    async fn promote_member(
        &self,
        request: Request<v1::PromoteMemberRequest>,
    ) -> Reply<v1::MembershipResponse> {
        let (caller, request) = split_caller(request)?;
        self.operations.promote_member(&caller, request.id).await?;
        Ok(self.members())
    }

    async fn remove_member(
        &self,
        request: Request<v1::RemoveMemberRequest>,
    ) -> Reply<v1::MembershipResponse> {
        let (caller, request) = split_caller(request)?;
        self.operations.remove_member(&caller, request.id).await?;
        Ok(self.members())
    }

    async fn replace_member(
        &self,
        request: Request<v1::ReplaceMemberRequest>,
    ) -> Reply<v1::MembershipResponse> {
        let (caller, request) = split_caller(request)?;
        let member = parse::member(request.member)?;
        self.operations
            .replace_member(&caller, request.old_id, member)
            .await?;
        Ok(self.members())
    }

    async fn transfer_leadership(
        &self,
        request: Request<v1::TransferLeadershipRequest>,
    ) -> Reply<v1::TransferLeadershipResponse> {
        let (caller, request) = split_caller(request)?;
        let v1::TransferLeadershipRequest { to, force } = request;
        self.operations
            .transfer_leadership(&caller, to, force)
            .await?;
        Ok(Response::new(v1::TransferLeadershipResponse { leader: to }))
    }

    async fn preview_version(
        &self,
        request: Request<v1::PreviewVersionRequest>,
    ) -> Reply<v1::PreviewVersionResponse> {
        let (caller, request) = split_caller(request)?;
        let consistency = parse::consistency(request.consistency);
        let consequences = self
            .operations
            .preview_version(&caller, consistency)
            .await?;
        Ok(Response::new(v1::PreviewVersionResponse {
            consequences: answers::consequences(consequences),
        }))
    }

    async fn take_version(
        &self,
        request: Request<v1::TakeVersionRequest>,
    ) -> Reply<v1::VersionResponse> {
        let (caller, _) = split_caller(request)?;
        let change = self.operations.take_version(&caller).await?;
        Ok(self.version(change))
    }

    async fn hold_version(
        &self,
        request: Request<v1::HoldVersionRequest>,
    ) -> Reply<v1::VersionResponse> {
        let (caller, request) = split_caller(request)?;
        let change = self
            .operations
            .hold_version(&caller, request.reason)
            .await?;
        Ok(self.version(change))
    }

    async fn list_audit_log(
        &self,
        request: Request<v1::ListAuditLogRequest>,
    ) -> Reply<v1::ListAuditLogResponse> {
        audit::list(self.cluster.as_ref(), request.into_inner())
            .await
            .map(Response::new)
    }

    async fn revoke(&self, request: Request<v1::RevokeRequest>) -> Reply<v1::RevokeResponse> {
        let (caller, request) = split_caller(request)?;
        let holder = parse::holder(request.holder)?;
        self.operations
            .revoke(&caller, holder, request.reason)
            .await?;
        Ok(Response::new(v1::RevokeResponse {}))
    }

    async fn reinstate(
        &self,
        request: Request<v1::ReinstateRequest>,
    ) -> Reply<v1::ReinstateResponse> {
        let (caller, request) = split_caller(request)?;
        let holder = parse::holder(request.holder)?;
        self.operations.reinstate(&caller, holder).await?;
        Ok(Response::new(v1::ReinstateResponse {}))
    }

    async fn preview_destroy(
        &self,
        request: Request<v1::PreviewDestroyRequest>,
    ) -> Reply<v1::PreviewDestroyResponse> {
        let (caller, _) = split_caller(request)?;
        let preview = self.operations.preview_destroy(&caller).await?;
        Ok(Response::new(leaving::preview(preview)))
    }

    type DeleteFencesStream = Messages<v1::DeleteFencesResponse>;

    async fn delete_fences(
        &self,
        request: Request<v1::DeleteFencesRequest>,
    ) -> Reply<Self::DeleteFencesStream> {
        let (caller, request) = split_caller(request)?;
        let service = parse::optional_name("service", &request.service)?;
        let fences = self.operations.delete_fences(&caller, service).await?;
        let messages = fences.map(|fence| Ok(leaving::deletion(fence?)));
        Ok(Response::new(messages.boxed()))
    }

    async fn create_sign_in_links(
        &self,
        request: Request<v1::CreateSignInLinksRequest>,
    ) -> Reply<v1::CreateSignInLinksResponse> {
        let chain = request.peer_certs().unwrap_or_default();
        let certificate = chain.first().map_or(&[][..], AsRef::as_ref);
        let (caller, request) = split_caller(request)?;
        let links = self
            .operations
            .offer_sign_in(&caller, certificate, request.page_urls);
        Ok(Response::new(v1::CreateSignInLinksResponse {
            links: links.await?,
            expires_in_ms: millis(LINK_LIFETIME),
            person: caller.name(),
            role: caller.role().to_string(),
        }))
    }

    async fn end_sign_ins(
        &self,
        request: Request<v1::EndSignInsRequest>,
    ) -> Reply<v1::EndSignInsResponse> {
        let (caller, _) = split_caller(request)?;
        let has_changed = self.operations.end_sign_ins(&caller).await?;
        Ok(Response::new(v1::EndSignInsResponse {
            unchanged: !has_changed,
        }))
    }

    async fn list_revocations(
        &self,
        request: Request<v1::ListRevocationsRequest>,
    ) -> Reply<v1::ListRevocationsResponse> {
        let consistency = parse::consistency(request.into_inner().consistency);
        let look = |state: &ClusterState| state.revocations().map(convert::revocation).collect();
        let (revocations, read) = self.cluster.read(consistency, look).await?;
        Ok(Response::new(v1::ListRevocationsResponse {
            revocations,
            read: Some(read),
        }))
    }
}
