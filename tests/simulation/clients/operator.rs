//! The operator: each command of a script as calls of the API.

use quorate::proto::errors;
use quorate::proto::v1 as pb;
use quorate::proto::v1::admin_service_client::AdminServiceClient;
use quorate::proto::v1::history_service_client::HistoryServiceClient;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;
use quorate::proto::v1::watchdog_service_client::WatchdogServiceClient;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use super::seen::{Answer, News};
use super::{Clients, Reply, pause, within};
use crate::simulation::clock::now;
use crate::simulation::node;
use crate::simulation::script::{App, Command, Region, Scope, Servers, Settings};

const COMMAND_TIMEOUT: u64 = 20_000;
const ATTEMPTS: usize = 6;

pub struct Order {
    /// The place of its call.
    pub call: usize,
    /// The node at the seat that it names, and the one that was started for it. 0: there is none.
    pub old_node: u64,
    pub new_node: u64,
}

/// One attempt at one node.
struct Attempt<'a> {
    clients: &'a Clients,
    channel: Channel,
    admin: AdminServiceClient<Channel>,
    /// The command's word. The evidence keeps it.
    reason: String,
}

fn done<T>(reply: Reply<T>) -> Reply<Answer> {
    reply.map(|_| Answer::Done)
}

fn json(reply: Reply<tonic::Response<impl serde::Serialize>>) -> Reply<Answer> {
    Ok(Answer::Json(
        serde_json::to_string(reply?.get_ref()).unwrap(),
    ))
}

fn service_of(scope: Scope) -> String {
    if scope == Scope::ALL {
        String::new()
    } else {
        scope.to_string()
    }
}

impl Clients {
    fn address_of(&self, app: App, server: Servers) -> String {
        let world = self.world.lock();
        let deployment = world.deployments.get(&app);
        deployment
            .map(|it| it.file.value(Some(server)))
            .unwrap_or_default()
    }

    fn services_in(&self, scope: Scope) -> Vec<String> {
        let world = self.world.lock();
        let apps = world.deployments.keys().filter(|app| scope.covers(**app));
        apps.map(ToString::to_string).collect()
    }

    fn member(&self, id: u64) -> Option<pb::Member> {
        let site = self.world.lock().nodes.get(&id)?.site.to_owned();
        Some(pb::Member {
            id,
            site,
            address: node::address(id),
        })
    }

    pub(super) async fn form_cluster(&self) {
        let nodes = self.world.lock().running_nodes();
        let members = nodes.into_iter().filter_map(|id| self.member(id)).collect();
        pause(100).await;
        let mut admin = AdminServiceClient::new(self.channel(1));
        admin
            .init_cluster(pb::InitClusterRequest { members })
            .await
            .expect("healthy nodes form a cluster");
    }

    pub(super) async fn carry_out(&self, order: Order) {
        let answer = within(COMMAND_TIMEOUT, self.ask_leader(&order)).await;
        let mut seen = self.seen.borrow_mut();
        seen.calls[order.call].answer = Some((now(), answer));
        seen.news.push(News::Answer(order.call));
    }

    /// Repeats a command only while nodes say that nothing was changed.
    async fn ask_leader(&self, order: &Order) -> Reply<Answer> {
        let command = self.seen.borrow().calls[order.call].command.clone();
        let mut node = self.node_after(self.favourite.get() - 1).max(1);
        for _ in 0..ATTEMPTS {
            let channel = self.channel(node);
            let attempt = Attempt {
                clients: self,
                admin: AdminServiceClient::new(channel.clone()),
                channel,
                reason: command.word().to_owned(),
            };
            let answer = Box::pin(attempt.send(&command, order)).await;
            let unavailable = answer.as_ref().err().and_then(|status| {
                let details = status.get_details_error_info()?;
                (status.code() == Code::Unavailable || details.reason == errors::NOT_INITIALISED)
                    .then_some(details)
            });
            let Some(details) = unavailable else {
                return answer;
            };

            let leader = details
                .metadata
                .get(errors::LEADER)
                .and_then(|id| id.parse().ok());
            match leader.filter(|leader| {
                *leader != node && self.world.lock().running_nodes().contains(leader)
            }) {
                Some(leader) => node = leader,
                None => {
                    pause(500).await;
                    node = self.node_after(node);
                }
            }
        }
        Err(Status::unavailable("no leader"))
    }
}

impl Attempt<'_> {
    async fn send(mut self, command: &Command, order: &Order) -> Reply<Answer> {
        let reason = self.reason.clone();
        let admin = &mut self.admin;
        match *command {
            Command::Apply(app, ref change) => self.apply(app, change, true).await,
            Command::ApplyUnconfirmed(app, ref change) => self.apply(app, change, false).await,
            Command::Remove(app) => done(
                admin
                    .remove_service(pb::RemoveServiceRequest {
                        service: app.to_string(),
                        confirmed: true,
                        ..Default::default()
                    })
                    .await,
            ),
            Command::RemoveFences(app) => {
                let request = pb::DeleteFencesRequest {
                    service: app.to_string(),
                };
                let mut messages = admin.delete_fences(request).await?.into_inner();
                let mut fences = vec![];
                while let Some(message) = messages.message().await? {
                    fences.extend(message.fence);
                }
                Ok(Answer::Json(serde_json::to_string(&fences).unwrap()))
            }
            Command::Freeze(scope) => self.freeze(scope, None, false).await,
            Command::FreezeFor(scope, time) => self.freeze(scope, Some(time.0), false).await,
            Command::Hold(app, time) => self.freeze(app.into(), Some(time.0), true).await,
            Command::Unfreeze(scope) => self.unfreeze(scope, false).await,
            Command::Release(app) => self.unfreeze(app.into(), true).await,
            Command::Deploy(scope, id, time) => {
                let request = pb::BeginDeployRequest {
                    services: self.clients.services_in(scope),
                    id,
                    reason,
                    for_ms: time.0,
                };
                done(admin.begin_deploy(request).await)
            }
            Command::Finish(scope, id) => {
                let services = self.clients.services_in(scope);
                let request = pb::FinishDeployRequest { services, id };
                json(admin.finish_deploy(request).await)
            }
            Command::Drain(region) => self.drain(region, None).await,
            Command::DrainFor(region, time) => self.drain(region, Some(time.0)).await,
            Command::Undrain(region) => json(
                admin
                    .undrain_region(pb::UndrainRegionRequest {
                        region: region.to_string(),
                    })
                    .await,
            ),
            Command::DrainServer(app, server) => {
                let request = pb::DrainServerRequest {
                    address: self.clients.address_of(app, server),
                    reason,
                    ..Default::default()
                };
                json(admin.drain_server(request).await)
            }
            Command::UndrainServer(app, server) => {
                let address = self.clients.address_of(app, server);
                done(
                    admin
                        .undrain_server(pb::UndrainServerRequest { address })
                        .await,
                )
            }
            Command::Home(scope) => {
                let services = Vec::from_iter((scope != Scope::ALL).then(|| scope.to_string()));
                done(
                    admin
                        .switch_home(pb::SwitchHomeRequest {
                            services,
                            reason,
                            plan_only: false,
                        })
                        .await,
                )
            }
            Command::Switch(app, to) => self.switch(app, to, "", false).await,
            Command::DeclareOutage(app, to) => self.switch(app, to, "", true).await,
            Command::PauseFence(app) | Command::ResumeFence(app) | Command::Forget(app, _) => {
                self.apply_watchdog_command(app, command).await
            }
            Command::Override(app, to, ref rules) => self.switch(app, to, rules, false).await,
            Command::Abort(app) | Command::AbortRollout(app) => {
                let only_rollout = matches!(command, Command::AbortRollout(_));
                let request = pb::AbortSwitchRequest {
                    service: app.to_string(),
                    expected_epoch: None,
                    reason,
                    only_rollout,
                };
                let epoch = admin.abort_switch(request).await?.into_inner().epoch;
                Ok(Answer::Switched {
                    epoch,
                    blocked_by: None,
                })
            }
            Command::Approve(app)
            | Command::Retry(app)
            | Command::Skip(app)
            | Command::SkipChecks(app) => self.intervene(app, command).await,
            Command::Rollout(app, to, ref steps, every) => {
                let request = pb::StartRolloutRequest {
                    service: app.to_string(),
                    to: to.to_string(),
                    steps: steps.clone(),
                    every_ms: every.0,
                    reason,
                    plan_only: false,
                };
                done(admin.start_rollout(request).await)
            }
            Command::PauseRollout(app) | Command::ResumeRollout(app) => {
                let resume = matches!(command, Command::ResumeRollout(_));
                done(
                    admin
                        .pause_rollout(pb::PauseRolloutRequest {
                            service: app.to_string(),
                            resume,
                        })
                        .await,
                )
            }
            Command::Drill(app) => {
                let mut messages = admin
                    .drill(pb::DrillRequest {
                        service: app.to_string(),
                        to: String::new(),
                    })
                    .await?
                    .into_inner();
                let mut stops = vec![];
                while let Some(response) = messages.message().await? {
                    if let Some(pb::drill_response::Message::Report(report)) = response.message {
                        stops.extend(report.findings.into_iter().filter(|finding| finding.stops));
                    }
                }
                Ok(Answer::Drilled(stops))
            }
            Command::Lead(_) => done(
                admin
                    .transfer_leadership(pb::TransferLeadershipRequest {
                        to: order.old_node,
                        force: true,
                    })
                    .await,
            ),
            Command::AddMember => {
                admin
                    .add_member(pb::AddMemberRequest {
                        member: self.clients.member(order.new_node),
                    })
                    .await?;
                pause(2_500).await;
                done(
                    admin
                        .promote_member(pb::PromoteMemberRequest { id: order.new_node })
                        .await,
                )
            }
            Command::RemoveMember(_) => done(
                admin
                    .remove_member(pb::RemoveMemberRequest { id: order.old_node })
                    .await,
            ),
            Command::ReplaceMember(_) => {
                let request = pb::ReplaceMemberRequest {
                    old_id: order.old_node,
                    member: self.clients.member(order.new_node),
                };
                done(admin.replace_member(request).await)
            }
            Command::HoldVersion => {
                done(admin.hold_version(pb::HoldVersionRequest { reason }).await)
            }
            Command::TakeVersion => done(admin.take_version(pb::TakeVersionRequest {}).await),
            Command::Backup => self.back_up().await,
        }
    }

    async fn apply(mut self, app: App, change: &Settings, confirms: bool) -> Reply<Answer> {
        let toml = self
            .clients
            .world
            .lock()
            .deployments
            .get(&app)
            .map(|deployment| deployment.file.with(change).text())
            .ok_or_else(|| Status::not_found("the script has no such service"))?;
        let request = pb::PreviewServiceRequest {
            toml: toml.clone(),
            ..Default::default()
        };
        let preview = self.admin.preview_service(request).await?.into_inner();
        let confirmed = if confirms {
            preview.confirmation.clone()
        } else {
            String::new()
        };
        self.admin
            .apply_service(pb::ApplyServiceRequest {
                toml,
                confirmed,
                ..Default::default()
            })
            .await?;
        Ok(Answer::Applied(Box::new(preview)))
    }

    async fn freeze(mut self, scope: Scope, for_ms: Option<u64>, only_own: bool) -> Reply<Answer> {
        let request = pb::FreezeRequest {
            service: service_of(scope),
            reason: self.reason,
            for_ms,
            only_own,
        };
        json(self.admin.freeze(request).await)
    }

    async fn unfreeze(mut self, scope: Scope, only_own: bool) -> Reply<Answer> {
        let request = pb::UnfreezeRequest {
            service: service_of(scope),
            only_own,
        };
        json(self.admin.unfreeze(request).await)
    }

    async fn drain(mut self, region: Region, for_ms: Option<u64>) -> Reply<Answer> {
        let request = pb::DrainRegionRequest {
            region: region.to_string(),
            reason: self.reason,
            for_ms,
            plan_only: false,
        };
        let plan = self.admin.drain_region(request).await?.into_inner().plan;
        let regions = self
            .admin
            .list_regions(pb::ListRegionsRequest::default())
            .await;
        let mut regions = regions
            .into_iter()
            .flat_map(|answer| answer.into_inner().regions);
        let drain = regions
            .find(|status| status.region == region.name())
            .and_then(|status| status.drain);
        Ok(Answer::Drained {
            plan,
            ttl: drain.map(|drain| drain.ttl),
        })
    }

    async fn switch(mut self, app: App, to: Region, rules: &str, outage: bool) -> Reply<Answer> {
        let question = pb::ExplainRequest {
            service: app.to_string(),
            to: to.to_string(),
            outage,
            ..Default::default()
        };
        let explained = VerdictServiceClient::new(self.channel)
            .explain(question)
            .await;
        let request = pb::StartSwitchRequest {
            service: app.to_string(),
            to: to.to_string(),
            overrides: rules.split_terminator(',').map(str::to_owned).collect(),
            expected_epoch: None,
            reason: self.reason,
            outage,
        };
        let epoch = self.admin.start_switch(request).await?.into_inner().epoch;
        Ok(Answer::Switched {
            epoch,
            blocked_by: explained
                .ok()
                .and_then(|answer| answer.into_inner().manual_switch)
                .filter(|manual| !manual.is_allowed)
                .map(|manual| manual.blocked_by.unwrap_or(manual.conclusion))
                .filter(|rule| !rules.split(',').any(|overridden| overridden == rule)),
        })
    }

    async fn intervene(mut self, app: App, command: &Command) -> Reply<Answer> {
        let service = app.to_string();
        let request = pb::GetVerdictRequest {
            service: service.clone(),
            ..Default::default()
        };
        let verdict = VerdictServiceClient::new(self.channel)
            .get_verdict(request)
            .await?
            .into_inner()
            .verdict;
        let switch = verdict.and_then(|verdict| verdict.step_progress?.switch);
        let pb::Switch { epoch, steps, .. } =
            switch.ok_or_else(|| Status::failed_precondition("no steps are under way"))?;
        let reason = self.reason;
        match command {
            Command::Approve(_) => {
                self.admin
                    .approve_switch(pb::ApproveSwitchRequest {
                        service,
                        epoch,
                        reason,
                    })
                    .await?;
                Ok(Answer::Approved(epoch))
            }
            Command::Retry(_) => done(
                self.admin
                    .retry_step(pb::RetryStepRequest {
                        service,
                        epoch,
                        reason,
                    })
                    .await,
            ),
            _ => {
                let is_current = |step: &pb::Step| {
                    matches!(
                        step.status(),
                        pb::StepStatus::Running | pb::StepStatus::Failed
                    )
                };
                let step = match command {
                    Command::SkipChecks(_) => "checks".to_owned(),
                    _ => steps.into_iter().rfind(is_current).unwrap_or_default().name,
                };
                self.admin
                    .skip_step(pb::SkipStepRequest {
                        service,
                        epoch,
                        reason,
                        step: step.clone(),
                    })
                    .await?;
                Ok(Answer::Skipped(epoch, step))
            }
        }
    }

    async fn apply_watchdog_command(self, app: App, command: &Command) -> Reply<Answer> {
        let mut client = WatchdogServiceClient::new(self.channel);
        let service = app.to_string();
        match command {
            Command::PauseFence(_) => {
                let request = pb::PauseFenceRequest {
                    service,
                    reason: self.reason,
                };
                done(client.pause_fence(request).await)
            }
            Command::Forget(_, region) => {
                let request = pb::ForgetWatchdogRequest {
                    service,
                    region: region.to_string(),
                    name: "db".to_owned(),
                };
                done(client.forget_watchdog(request).await)
            }
            _ => done(
                client
                    .resume_fence(pb::ResumeFenceRequest { service })
                    .await,
            ),
        }
    }

    async fn back_up(self) -> Reply<Answer> {
        let mut parts = HistoryServiceClient::new(self.channel)
            .backup(pb::BackupRequest::default())
            .await?
            .into_inner();
        let mut backup = vec![];
        while let Some(part) = parts.message().await? {
            backup.extend(part.data);
        }
        self.clients.seen.borrow_mut().backup = Some(backup);
        Ok(Answer::Done)
    }
}
