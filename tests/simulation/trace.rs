//! The story of a run, for a reader and as a fingerprint.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use std::hash::{DefaultHasher, Hash, Hasher};

use quorate::rules::RegionName;

use super::clients::seen::{News, Seen};
use super::clock::now;
use super::play::BEGIN;
use super::script::{App, Provider, Seconds};
use super::world::World;

#[derive(Default)]
pub struct Trace {
    pub happened: BTreeSet<String>,
    is_printed: bool,
    hasher: DefaultHasher,
    /// The fingerprint before the export at the end. A real thread writes that, so what follows depends on the machine.
    sealed: Option<u64>,
    /// How much of each list is in the story.
    notices: usize,
    runs: usize,
    versions: BTreeMap<(App, Provider), usize>,
    writers: BTreeMap<App, Vec<RegionName>>,
    term: u64,
}

/// A time as the script counts it.
pub fn script_time(time: u64) -> String {
    format!(
        "{}{}",
        if time < BEGIN { "-" } else { "" },
        Seconds(time.abs_diff(BEGIN))
    )
}

impl Trace {
    pub fn new(is_printed: bool) -> Self {
        Self {
            is_printed,
            ..Self::default()
        }
    }

    pub fn fingerprint(&self) -> u64 {
        self.sealed.unwrap_or(self.hasher.finish())
    }

    pub fn note(&mut self, what: Arguments<'_>) {
        let line = format!("{:<8}{what}", script_time(now()));
        line.hash(&mut self.hasher);
        if self.is_printed {
            println!("{line}");
        }
    }

    pub fn print_state(&self, seen: &Seen) {
        for service in seen.services.values().filter(|_| self.is_printed) {
            let status = serde_json::to_string(&service.verdict).unwrap();
            println!("the last status of {}: {status}", service.verdict.service);
        }
    }

    pub fn follow(&mut self, world: &World, seen: &Seen) {
        for news in &seen.news {
            self.follow_news(news, seen);
        }
        for ((app, provider), record) in &world.records.0 {
            let known = self
                .versions
                .insert((*app, *provider), record.versions.len())
                .unwrap_or(0);
            for version in &record.versions[known..] {
                let writer = version
                    .fence
                    .as_ref()
                    .map_or("somebody else".to_owned(), |fence| {
                        format!("epoch {}", fence.epoch)
                    });
                self.note(format_args!(
                    "{app} at {provider} holds {} by {writer}",
                    version.traffic.describe(&world.deployments[app].file)
                ));
            }
        }
        for (app, databases) in &world.actions.databases {
            let writers = databases.writers();
            if self
                .writers
                .insert(*app, writers.clone())
                .unwrap_or_default()
                != writers
            {
                let names: Vec<_> = writers.iter().map(RegionName::as_str).collect();
                self.note(format_args!("{app} takes writes in [{}]", names.join(", ")));
            }
        }
        for run in
            &world.actions.runs[std::mem::replace(&mut self.runs, world.actions.runs.len())..]
        {
            self.note(format_args!(
                "{} runs {} for epoch {}",
                run.app, run.action, run.epoch
            ));
        }
        for notice in
            &world.inbox.all[std::mem::replace(&mut self.notices, world.inbox.all.len())..]
        {
            // The pager's other messages repeat the webhook's.
            if !notice.is_page || notice.app.is_none() {
                let channel = if notice.is_page { "page" } else { "notice" };
                let change = if notice.is_over { "ends" } else { "begins" };
                self.happened.insert(format!("notice {}", notice.topic));
                self.note(format_args!(
                    "{channel} {} {change}, {}: {}",
                    notice.subject, notice.topic, notice.text
                ));
            }
        }
    }

    fn follow_news(&mut self, news: &News, seen: &Seen) {
        match news {
            News::Decision(app, epoch) => {
                if let Some(switch) = seen
                    .services
                    .get(app)
                    .and_then(|service| service.switches.get(epoch))
                {
                    self.happened.insert(format!("switch {}", switch.cause));
                    self.note(format_args!("epoch {epoch}: {}", switch.summary));
                }
            }
            News::Answer(call) => match (&seen.calls[*call].command, &seen.calls[*call].answer) {
                (command, Some((_, Err(status)))) => {
                    self.note(format_args!("`{command}` fails: {}", status.message()))
                }
                (command, _) => {
                    self.happened.insert(format!("command {}", command.word()));
                    self.note(format_args!("`{command}` is done"));
                }
            },
            News::Members(members) if members.term > self.term => {
                if let Some(leader) = members.leader {
                    self.term = members.term;
                    self.note(format_args!("node {leader} leads in term {}", members.term));
                }
            }
            News::Incidents(_) => self.sealed = Some(self.fingerprint()),
            News::Read { index, .. } => index.hash(&mut self.hasher),
            _ => {}
        }
    }
}
