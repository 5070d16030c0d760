//! What the claims of a script can be about. Each fact is a text, and `none` if it is empty.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use quorate::proto::v1 as pb;

use super::clients::seen::{News, Seen, Service};
use super::script::{App, Region, Seconds};
use super::world::World;

#[derive(Default)]
pub struct Facts {
    /// Who has had each service's lease for jobs, in order. `None`: the holder was refused.
    holders: BTreeMap<App, Vec<Option<Region>>>,
    members: pb::ListMembersResponse,
}

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

/// A part of an answer's JSON, such as `rollout/status`.
fn field(answer: &impl serde::Serialize, path: &str) -> Result<String> {
    let mut value = &serde_json::to_value(answer)?;
    for key in path.split('/') {
        if !value.is_null() {
            value = value
                .pointer(&format!("/{key}"))
                .with_context(|| format!("the answer has no `{key}`"))?;
        }
    }
    Ok(match value {
        serde_json::Value::Null => String::new(),
        serde_json::Value::String(text) => text.clone(),
        other => other.to_string(),
    })
}

impl Facts {
    pub fn follow(&mut self, seen: &Seen) {
        for news in &seen.news {
            match news {
                News::Members(members) if members.leader == Some(members.answered_by) => {
                    self.members = members.clone()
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

    pub fn find(&self, fact: &str, world: &World, seen: &Seen) -> Result<String> {
        let words: Vec<_> = fact.split_whitespace().collect();
        let notices = || world.inbox.all.iter().filter(|notice| !notice.is_page);
        let found = match words[..] {
            ["answer"] => format!("{:?}", seen.calls.last().map(|call| &call.answer)),
            ["members", path] => field(&self.members, path)?,
            ["voters"] => list(&seen.voters),
            ["notices"] => list(notices().map(|notice| &notice.text)),
            ["notices", topic] => list(
                notices()
                    .filter(|notice| notice.topic == topic)
                    .map(|notice| if notice.is_over { "ends" } else { "begins" }),
            ),
            ["open", topic] => list(
                world
                    .inbox
                    .open()
                    .filter(|notice| notice.topic == topic)
                    .map(|notice| &notice.text),
            ),
            ["holders", app] => list(
                self.holders
                    .get(&app.parse()?)
                    .into_iter()
                    .flatten()
                    .map(|holder| holder.map_or("nobody", Region::name)),
            ),
            [kind @ ("dns" | "history"), app, ref rest @ ..] => of_record(
                world,
                app.parse()?,
                rest.first().copied(),
                kind == "history",
            )?,
            [kind @ ("writers" | "promotions" | "sent" | "done"), app] => {
                of_actions(world, app.parse()?, kind)?
            }
            [kind, app, ref rest @ ..] => match seen.services.get(&app.parse()?) {
                Some(service) => of_service(service, kind, rest)?,
                None => "unknown service".to_owned(),
            },
            _ => bail!("no such fact: see tests/simulation/facts.rs"),
        };
        Ok(if found.is_empty() {
            "none".to_owned()
        } else {
            found
        })
    }
}

/// What a provider holds or has held. Without a name, it is the service's first one.
fn of_record(world: &World, app: App, provider: Option<&str>, is_history: bool) -> Result<String> {
    let mut records = world.records.of(app);
    let (_, record) = records
        .find(|(own, _)| provider.is_none_or(|name| own.name() == name))
        .context("no such record")?;
    let mut history: Vec<_> = record
        .versions
        .iter()
        .map(|version| version.traffic.describe(&world.deployments[&app].file))
        .collect();
    history.dedup();
    Ok(if is_history {
        list(history)
    } else {
        list(history.last())
    })
}

fn of_actions(world: &World, app: App, kind: &str) -> Result<String> {
    let runs = world.actions.runs.iter().filter(|run| run.app == app);
    let databases = world
        .actions
        .databases
        .get(&app)
        .context("the service has no database");
    Ok(match kind {
        "sent" => list(runs.map(|run| run.action)),
        "done" => list(runs.filter(|run| run.ended.is_some()).map(|run| run.action)),
        "writers" => list(databases?.writers()),
        _ => databases?.promotions.to_string(),
    })
}

fn of_service(service: &Service, kind: &str, arguments: &[&str]) -> Result<String> {
    let switches = service.switches.values();
    let evidence = service.evidence.values().next_back();
    Ok(match (kind, arguments) {
        ("status", [path]) => field(&service.verdict, path)?,
        ("verdict", [region]) => field(
            &service
                .verdict
                .regions
                .iter()
                .find(|own| own.region == *region),
            "verdict",
        )?,
        ("causes", []) => list(switches.map(|switch| &switch.cause)),
        ("decisions", []) => list(switches.map(|switch| &switch.to)),
        ("switch", [path]) => field(&service.switches.values().next_back(), path)?,
        ("evidence", [path]) => field(&evidence, path)?,
        ("loss", []) => list(
            evidence
                .and_then(|evidence| evidence.lost_writes.as_ref()?.bound_ms)
                .map(Seconds),
        ),
        _ => bail!("no such fact: see tests/simulation/facts.rs"),
    })
}
