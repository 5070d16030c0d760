//! A dashboard: it reads the services, their switches and the members all the time.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures::future::join_all;
use quorate::proto::v1 as pb;
use quorate::proto::v1::admin_service_client::AdminServiceClient;
use quorate::proto::v1::history_service_client::HistoryServiceClient;
use quorate::proto::v1::verdict_service_client::VerdictServiceClient;

use super::seen::{News, Poll, Seen, Service};
use super::{Clients, Reply, pause, within};
use crate::simulation::clock::now;
use crate::simulation::script::{App, Command, ServiceFile};

const POLL_INTERVAL: u64 = 500;
const NODES_INTERVAL: u64 = 2_500;
/// After a linearizable read, the same node's own state is new enough.
const STALE: i32 = pb::Consistency::Stale as i32;

/// The answers of one node. What cannot have changed is not asked for.
#[derive(Default)]
struct Reading {
    asked: u64,
    answered: u64,
    verdicts: pb::ListVerdictsResponse,
    switches: Vec<pb::Switch>,
    evidence: BTreeMap<(String, u64), pb::Evidence>,
    files: Vec<pb::AppliedService>,
    members: Option<pb::ListMembersResponse>,
}

impl Clients {
    pub(super) async fn watch_services(self: Rc<Self>) {
        loop {
            let node = self.favourite.get();
            match within(3_000, self.read(node)).await {
                Ok(reading) if !self.world.lock().nodes[&node].is_lost => {
                    if let Some(leader) =
                        reading.members.as_ref().and_then(|members| members.leader)
                    {
                        self.favourite.set(leader);
                    }
                    self.seen.borrow_mut().take(reading);
                    pause(POLL_INTERVAL).await;
                }
                _ => {
                    self.channels.borrow_mut().remove(&node);
                    self.favourite.set(self.node_after(node));
                    pause(POLL_INTERVAL / 2).await;
                }
            }
        }
    }

    async fn read(&self, node: u64) -> Reply<Reading> {
        let mut client = VerdictServiceClient::new(self.channel(node));
        let asked = now();
        let verdicts = client
            .list_verdicts(pb::ListVerdictsRequest::default())
            .await?
            .into_inner();
        let mut reading = Reading {
            asked,
            answered: now(),
            verdicts,
            ..Reading::default()
        };
        if !self.seen.borrow().is_outdated(&reading.verdicts) {
            return Ok(reading);
        }

        let request = pb::ListSwitchesRequest {
            service: String::new(),
            limit: 100,
            consistency: STALE,
        };
        reading.switches = client.list_switches(request).await?.into_inner().switches;
        // Later ones wait for the next read, so that each decision lies between two.
        reading.switches.retain(|switch| {
            switch.index <= reading.verdicts.read.unwrap_or_default().applied_index
        });
        let is_news = |switch: &&pb::Switch| self.seen.borrow().lacks_evidence(switch);
        let requests = reading.switches.iter().filter(is_news).map(async |switch| {
            let request = pb::GetEvidenceRequest {
                service: switch.service.clone(),
                epoch: switch.epoch,
                consistency: STALE,
            };
            let evidence = client
                .clone()
                .get_evidence(request)
                .await
                .ok()?
                .into_inner()
                .evidence?;
            Some(((switch.service.clone(), switch.epoch), evidence))
        });
        let mut admin = AdminServiceClient::new(self.channel(node));
        let (evidence, files, members) = tokio::join!(
            join_all(requests),
            admin.list_services(pb::ListServicesRequest {
                consistency: STALE,
                service: String::new()
            }),
            self.members_at(node),
        );
        reading.evidence = evidence.into_iter().flatten().collect();
        reading.files = files?.into_inner().services;
        reading.members = Some(members?);
        Ok(reading)
    }

    async fn members_at(&self, node: u64) -> Reply<pb::ListMembersResponse> {
        let mut admin = AdminServiceClient::new(self.channel(node));
        Ok(admin
            .list_members(pb::ListMembersRequest {})
            .await?
            .into_inner())
    }

    /// Reads at any node, also at one that is cut off. Now and then it asks all for the hashes of their states.
    pub(super) async fn watch_nodes(self: Rc<Self>) {
        for round in 1_u64.. {
            pause(NODES_INTERVAL).await;
            let asked = now();
            let mut admin = AdminServiceClient::new(self.channel(self.any_node()));
            if let Ok(answer) = within(
                1_000,
                admin.list_revocations(pb::ListRevocationsRequest::default()),
            )
            .await
            {
                let index = answer.into_inner().read.unwrap_or_default().applied_index;
                self.seen.borrow_mut().news.push(News::Read {
                    asked,
                    answered: now(),
                    index,
                });
            }
            if round.is_multiple_of(4) {
                let nodes = self.world.lock().running_nodes();
                let answers = join_all(
                    nodes
                        .into_iter()
                        .map(|node| within(1_000, self.members_at(node))),
                )
                .await;
                self.seen
                    .borrow_mut()
                    .news
                    .extend(answers.into_iter().flatten().map(News::Members));
            }
        }
    }

    pub(super) async fn read_post_mortem(&self) -> Reply<()> {
        let channel = self.channel(self.favourite.get());
        let mut history = HistoryServiceClient::new(channel.clone());
        let list = history
            .list_incidents(pb::ListIncidentsRequest::default())
            .await?;
        let mut incidents = vec![];
        for incident in list.into_inner().incidents {
            let request = pb::GetIncidentRequest {
                id: incident.id,
                service: String::new(),
                consistency: STALE,
            };
            incidents.push(history.get_incident(request).await?.into_inner());
        }
        self.seen.borrow_mut().news.push(News::Incidents(incidents));

        let request = pb::ExportEvidenceRequest::default();
        let mut parts = VerdictServiceClient::new(channel)
            .export_evidence(request)
            .await?
            .into_inner();
        let mut export = vec![];
        while let Some(part) = parts.message().await? {
            export.extend(part.data);
        }
        self.seen.borrow_mut().news.push(News::Export(export));
        Ok(())
    }
}

impl Seen {
    fn service_named(&self, name: &str) -> Option<&Service> {
        self.services.get(&name.parse().unwrap())
    }

    fn is_outdated(&self, answer: &pb::ListVerdictsResponse) -> bool {
        let progress = |verdict: &pb::ServiceVerdict| {
            (
                verdict.epoch,
                verdict.phase,
                verdict
                    .step_progress
                    .as_ref()
                    .map(|steps| steps.switch.clone()),
            )
        };
        let has_moved = |verdict: &pb::ServiceVerdict| {
            self.service_named(&verdict.service)
                .is_none_or(|known| progress(&known.verdict) != progress(verdict))
        };
        answer.read.unwrap_or_default().term != self.term
            || self.commands_since(self.read_at).next().is_some()
            || answer.verdicts.iter().any(has_moved)
    }

    /// The evidence of a switch grows as it goes on.
    fn lacks_evidence(&self, switch: &pb::Switch) -> bool {
        self.service_named(&switch.service).is_some_and(|service| {
            service.switches.get(&switch.epoch).is_none_or(|known| {
                known.without_effect != switch.without_effect || known.status != switch.status
            })
        })
    }

    fn take(&mut self, mut reading: Reading) {
        let read = reading.verdicts.read.unwrap_or_default();
        self.term = read.term;
        self.news.push(News::Read {
            asked: reading.asked,
            answered: reading.answered,
            index: read.applied_index,
        });
        if let Some(answer) = reading.members.take() {
            let voters = answer
                .members
                .iter()
                .filter(|member| member.role() == pb::MemberRole::Voter);
            self.voters = voters.map(|member| member.id).collect();
            self.formed_at.get_or_insert(reading.answered);
            self.has_last_releases_rules = answer
                .version
                .as_ref()
                .is_some_and(|version| version.current == quorate::rules::Version::LAST_RELEASE.0);
            self.members = answer.members.iter().map(|member| member.id).collect();
            self.news.push(News::Members(answer));
        }

        let mut before = std::mem::take(&mut self.services);
        for verdict in std::mem::take(&mut reading.verdicts.verdicts) {
            let app = verdict.service.parse().unwrap();
            // It may have been removed and created again between two reads.
            if !self
                .commands_since(self.read_at)
                .any(|command| *command == Command::Remove(app))
            {
                self.take_service(app, before.remove(&app), verdict, &mut reading);
            }
        }
        self.read_at = reading.asked;
    }

    fn take_service(
        &mut self,
        app: App,
        known: Option<Service>,
        verdict: pb::ServiceVerdict,
        reading: &mut Reading,
    ) {
        let applied = reading.files.iter().find(|file| file.name == app.name());
        let applied = applied.map(|file| ServiceFile::of_text(app, &file.toml));
        let Some(file) = applied.or_else(|| known.as_ref().map(|known| known.file().clone()))
        else {
            return;
        };
        let known =
            known.filter(|known| known.file().settings.get("mode") == file.settings.get("mode"));
        let is_known = known.is_some();
        let mut service = known.unwrap_or_else(|| Service {
            born_at: now(),
            files: vec![],
            verdict: pb::ServiceVerdict::default(),
            switches: BTreeMap::new(),
            evidence: BTreeMap::new(),
            polls: vec![],
        });

        if !is_known || *service.file() != file {
            service.files.push((now(), file));
        }
        service.polls.push(Poll::new(
            &verdict,
            self.term,
            reading.asked,
            reading.answered,
        ));
        service.verdict = verdict;
        for switch in reading
            .switches
            .iter()
            .rev()
            .filter(|switch| switch.service == app.name())
        {
            let epoch = switch.epoch;
            service.evidence.extend(
                reading
                    .evidence
                    .remove(&(switch.service.clone(), epoch))
                    .map(|evidence| (epoch, evidence)),
            );
            if service.switches.insert(epoch, switch.clone()).is_none() && is_known {
                self.news.push(News::Decision(app, epoch));
            }
        }
        self.services.insert(app, service);
    }
}
