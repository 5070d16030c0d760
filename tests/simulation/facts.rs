//! Finds the facts that the claims of a script are about. Each is a text, and `none` if it is empty.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use quorate::proto::v1 as pb;

use super::clients::seen::{Call, News, Seen};
use super::script::claim::{Fact, NONE, ServiceFact};
use super::script::{App, Provider, Region, Seconds};
use super::world::World;
use super::world::inbox::Notice;

#[derive(Default)]
pub struct Facts {
    /// Who has had each service's lease for jobs, in order. `None`: the holder was refused.
    holders: BTreeMap<App, Vec<Option<Region>>>,
    members: pb::ListMembersResponse,
    overview: pb::GetStatusResponse,
}

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

/// A part of an answer's JSON, such as `rollout/status`. `None` while the way there is missing: nobody could tell a mistake in the rest.
fn field(answer: &impl serde::Serialize, path: &str) -> Result<Option<String>> {
    let mut value = &serde_json::to_value(answer)?;
    for key in path.split('/') {
        if value.is_null() {
            return Ok(None);
        }
        value = value
            .pointer(&format!("/{key}"))
            .with_context(|| format!("the answer has no `{key}`"))?;
    }
    Ok(Some(match value {
        serde_json::Value::Null => String::new(),
        serde_json::Value::String(text) => text.clone(),
        other => other.to_string(),
    }))
}

impl Facts {
    pub fn follow(&mut self, seen: &Seen) {
        for news in &seen.news {
            match news {
                News::Members(members) if members.leader == Some(members.answered_by) => {
                    self.members = members.clone()
                }
                News::Outputs(looks) => {
                    if let Some(last) = looks.last() {
                        self.overview = last.status.clone();
                    }
                }
                News::Lease(lease) if !lease.is_for_writes => {
                    let holders = self.holders.entry(lease.app).or_default();
                    if lease.ends.is_some() != (holders.last() == Some(&Some(lease.region))) {
                        holders.push(lease.ends.map(|_| lease.region));
                    }
                }
                _ => {}
            }
        }
    }

    /// `None` while the API does not have the fact. No claim holds then.
    pub fn find(&self, fact: &Fact, world: &World, seen: &Seen) -> Result<Option<String>> {
        let notices = || world.inbox.all.iter().filter(|notice| !notice.is_page);
        let found = match fact {
            Fact::Answer => seen.calls.last().map(Call::describe_answer),
            Fact::Members(path) => field(&self.members, path)?,
            Fact::Overview(path) => field(&self.overview, path)?,
            Fact::Voters => Some(list(&seen.voters)),
            Fact::NoticeTexts => Some(list(notices().map(|notice| &notice.text))),
            Fact::Notices(topic) => {
                Some(list(notices().filter(|notice| notice.topic == *topic).map(
                    |notice| if notice.is_over { "ends" } else { "begins" },
                )))
            }
            Fact::Open(topic) => {
                let open = world.inbox.open().filter(|notice| notice.topic == *topic);
                Some(list(open.map(|notice| &notice.text)))
            }
            Fact::Pages => Some(pages(world.inbox.all.iter())),
            Fact::Alerts => {
                let alerts = world.inbox.all.iter().filter_map(|it| it.alert.as_ref());
                let texts = alerts.map(|it| format!("{} {}", it.title, it.lines.join(" ")));
                Some(list(texts))
            }
            Fact::PagerCalls => {
                let calls = world.inbox.all.iter().filter(|notice| notice.is_page);
                Some(calls.count().to_string())
            }
            Fact::OwnersOpenPages => Some(pages(world.owner_inbox.open())),
            Fact::OpenPages => Some(pages(world.inbox.open())),
            Fact::Service(app, fact) => self.of_service(*app, fact, world, seen)?,
        };
        Ok(found.map(|text| {
            if text.is_empty() {
                NONE.to_owned()
            } else {
                text
            }
        }))
    }

    fn of_service(
        &self,
        app: App,
        fact: &ServiceFact,
        world: &World,
        seen: &Seen,
    ) -> Result<Option<String>> {
        let service = seen.services.get(&app);
        let switches = service.map(|service| service.switches.values());
        let evidence = service.and_then(|service| service.evidence.values().next_back());
        let runs = world.actions.runs.iter().filter(|run| run.app == app);
        let databases = || {
            let databases = world.actions.databases.get(&app);
            databases.context("the service has no database")
        };

        Ok(match fact {
            ServiceFact::Dns(provider) => Some(list(history(world, app, *provider)?.last())),
            ServiceFact::History(provider) => Some(list(history(world, app, *provider)?)),
            ServiceFact::Fences => {
                let records = world.records.of(app);
                Some(
                    records
                        .filter(|(_, record)| record.fence.is_some())
                        .count()
                        .to_string(),
                )
            }
            ServiceFact::Forwarded => {
                let from = world.forwarding(app).from;
                let file = &world.deployments[&app].file;
                Some(list((!from.is_empty()).then(|| file.describe(from))))
            }
            ServiceFact::Causes => switches.map(|all| list(all.map(|switch| &switch.cause))),
            ServiceFact::Decisions => switches.map(|all| list(all.map(|switch| &switch.to))),
            ServiceFact::Status(path) => field(&service.map(|service| &service.verdict), path)?,
            ServiceFact::Switch(path) => field(&switches.and_then(Iterator::last), path)?,
            ServiceFact::Evidence(path) => field(&evidence, path)?,
            ServiceFact::Verdict(region) => {
                let mut regions = service.iter().flat_map(|service| &service.verdict.regions);
                field(&regions.find(|own| own.region == region.name()), "verdict")?
            }
            ServiceFact::Loss => evidence.map(|evidence| {
                let loss = evidence.lost_writes.as_ref();
                list(loss.and_then(|loss| loss.bound_ms).map(Seconds))
            }),
            ServiceFact::Holders => {
                let holders = self.holders.get(&app).into_iter().flatten();
                Some(list(
                    holders.map(|holder| holder.map_or("nobody", Region::name)),
                ))
            }
            ServiceFact::Writers => Some(list(databases()?.writers())),
            ServiceFact::Promotions => Some(databases()?.promotions.to_string()),
            ServiceFact::Sent => Some(list(runs.map(|run| run.action))),
            ServiceFact::Done => {
                let done = runs.filter(|run| run.ended.is_some());
                Some(list(done.map(|run| run.action)))
            }
        })
    }
}

/// What a provider has held.
fn history(world: &World, app: App, provider: Option<Provider>) -> Result<Vec<String>> {
    let mut records = world.records.of(app);
    let (_, record) = records
        .find(|(own, _)| provider.is_none_or(|provider| *own == provider))
        .context("the service has no record")?;
    let mut history: Vec<_> = record
        .versions
        .iter()
        .map(|version| version.traffic.describe(&world.deployments[&app].file))
        .collect();
    history.dedup();
    Ok(history)
}

/// The texts with which the pager has rung.
fn pages<'a>(notices: impl Iterator<Item = &'a Notice>) -> String {
    list(
        notices
            .filter(|it| it.is_page && !it.is_over)
            .map(|it| &it.text),
    )
}
