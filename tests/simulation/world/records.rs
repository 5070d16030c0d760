//! The records at the providers, and what the two nameservers of each answer.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use quorate::leader::{NameData, NameserverReply, Nameservers};
use quorate::providers::{FenceReading, Reading};
use quorate::rules::{
    DnsRound, FencingToken, NameserverLine, Record, RecordType, RecordValue, RrSet, WatchedDns,
};
use tokio::time::sleep;

use super::SharedWorld;
use super::faults::Faults;
use crate::simulation::cluster::current_machine;
use crate::simulation::script::file::server_of;
use crate::simulation::script::{App, Fault, Provider, Region, Servers, ServiceFile};

/// What the faults make of a lower TTL.
const RAISED_TTL: u32 = 120;

/// Where the values of a record send users.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Traffic {
    pub servers: Servers,
    /// The percentage of the answers that name each region.
    pub shares: [u32; Region::NAMES.len()],
    pub has_foreign_value: bool,
}

impl Traffic {
    pub fn of(rrset: &RrSet) -> Self {
        let mut traffic = Self::default();
        for part in rrset.parts() {
            for value in &part.values {
                match server_of(&value.to_string()) {
                    Some(server) => traffic.add(server, part.percent.into()),
                    None => traffic.has_foreign_value = true,
                }
            }
        }
        traffic
    }

    pub fn add(&mut self, servers: Servers, percent: u32) {
        self.servers = self.servers | servers;
        for region in servers.regions() {
            self.shares[region.0] = percent;
        }
    }

    pub fn is_divided(self) -> bool {
        self.shares.iter().any(|share| (1..100).contains(share))
    }

    pub fn describe(self, file: &ServiceFile) -> String {
        let part = |region: Region| {
            let servers = file.describe(self.servers & region.servers());
            if self.is_divided() {
                format!("{}%{servers}", self.shares[region.0])
            } else {
                servers
            }
        };
        let foreign = self.has_foreign_value.then(|| "foreign".to_owned());
        self.servers
            .regions()
            .map(part)
            .chain(foreign)
            .collect::<Vec<_>>()
            .join("+")
    }
}

/// What a record held from some time on.
#[derive(Debug, Clone)]
pub struct Version {
    pub at: u64,
    /// As the nameservers answer it.
    pub rrset: RrSet,
    /// The TTL that the provider's API lists.
    pub listed_ttl: u32,
    /// The TTL of Quorate's last write.
    pub written_ttl: u32,
    pub traffic: Traffic,
    /// The fence that Quorate wrote with it. `None`: somebody else wrote it.
    pub fence: Option<FencingToken>,
    /// When each nameserver began to answer it.
    pub published: [Option<u64>; 2],
}

impl Version {
    pub fn has_high_ttl(&self) -> bool {
        self.rrset.ttl > self.written_ttl
    }
}

#[derive(Debug, Default)]
pub struct StoredRecord {
    pub versions: Vec<Version>,
    pub fence: Option<FencingToken>,
    /// When somebody else last changed the fence.
    pub fence_edited_at: Option<u64>,
    /// Until Quorate writes above it.
    pub was_fence_raised: bool,
}

impl StoredRecord {
    pub fn held(&self) -> Option<&Version> {
        self.versions.last()
    }

    pub fn held_at(&self, time: u64) -> Option<&Version> {
        self.versions.iter().rfind(|version| version.at <= time)
    }

    pub fn answer(&self, nameserver: usize) -> Option<&Version> {
        self.versions
            .iter()
            .rfind(|version| version.published[nameserver].is_some())
    }

    /// What others wrote since the nodes started.
    pub fn edits(&self) -> impl Iterator<Item = &Version> {
        self.versions
            .iter()
            .filter(|version| version.fence.is_none() && version.at > 0)
    }

    /// When both nameservers first answered what Quorate wrote after this time.
    pub fn rewritten_after(&self, then: u64) -> Option<u64> {
        let mut later = self.versions.iter().filter(|version| version.at > then);
        later.find(|version| version.fence.is_some())?.published[1]
    }

    pub fn write(&mut self, at: u64, rrset: RrSet, fence: Option<FencingToken>) {
        let epoch = |fence: &Option<FencingToken>| fence.as_ref().map(|fence| fence.epoch);
        self.was_fence_raised &= self.fence.is_none() || epoch(&fence) <= epoch(&self.fence);
        self.fence = fence.clone().or(self.fence.take());
        let edited = self.held().filter(|_| fence.is_none());
        let written_ttl = edited.map_or(rrset.ttl, |held| held.written_ttl);
        self.versions.push(Version {
            at,
            listed_ttl: rrset.ttl,
            written_ttl,
            traffic: Traffic::of(&rrset),
            rrset,
            fence,
            published: [None; 2],
        });
    }

    /// Applies the faults to the last write. A pool has no TTL.
    pub fn raise_ttl(&mut self, provider: Provider, faults: &Faults) {
        let Some(held) = self.versions.last_mut().filter(|held| held.rrset.ttl > 0) else {
            return;
        };
        let raised = held.rrset.ttl.max(RAISED_TTL);
        if faults.has(&Fault::ProviderRaisesTtl(provider)) {
            held.listed_ttl = raised;
            held.rrset.ttl = raised;
        } else if faults.has(&Fault::NameserversRaiseTtl(provider)) {
            held.rrset.ttl = raised;
        }
    }

    /// Somebody sets the TTL, and leaves the values and the fence as they are.
    pub fn set_ttl(&mut self, now: u64, ttl: u32) {
        if let Some(held) = self
            .held()
            .filter(|held| ![0, ttl].contains(&held.rrset.ttl))
        {
            let values = held.rrset.values.clone();
            self.write(now, RrSet { ttl, values }, None);
        }
    }

    /// Somebody writes the values, and leaves the TTL and the fence as they are.
    pub fn edit(
        &mut self,
        now: u64,
        file: &ServiceFile,
        servers: Servers,
        has_foreign_value: bool,
    ) {
        let kind: RecordType = file.record_type().parse().unwrap();
        let machines = has_foreign_value
            .then_some(None)
            .into_iter()
            .chain((servers & file.servers).each().map(Some));
        let limit = if file.record_type() == "CNAME" {
            1
        } else {
            usize::MAX
        };
        let rrset = RrSet {
            ttl: self
                .held()
                .map_or((file.ttl / 1_000).try_into().unwrap(), |held| {
                    held.rrset.ttl
                }),
            values: machines
                .take(limit)
                .map(|machine| RecordValue::parse(kind, &file.value(machine)).unwrap())
                .collect(),
        };
        if !rrset.values.is_empty() && self.held().is_none_or(|held| held.rrset != rrset) {
            self.write(now, rrset, None);
        }
    }

    pub fn repeat_earlier_write(&mut self, now: u64) {
        let epoch = |fence: &Option<FencingToken>| fence.as_ref().map(|fence| fence.epoch);
        let is_earlier = |version: &&Version| {
            version.fence.is_some() && epoch(&version.fence) < epoch(&self.fence)
        };
        if let Some(earlier) = self.versions.iter().rfind(is_earlier).cloned() {
            let ttl = earlier.written_ttl;
            self.write(
                now,
                RrSet {
                    ttl,
                    ..earlier.rrset
                },
                earlier.fence,
            );
        }
    }
}

pub struct Records(pub BTreeMap<(App, Provider), StoredRecord>);

/// `None` for the name in a file that was copied by mistake.
pub fn key_of(record: &Record) -> Option<(App, Provider)> {
    let label = record.name.as_str().split('.').next()?;
    Some((
        App(App::NAMES.iter().position(|name| *name == label)?),
        record.provider.as_str().parse().ok()?,
    ))
}

impl Records {
    pub fn new(files: &[ServiceFile]) -> Self {
        let mut records = BTreeMap::new();
        for file in files {
            let of_other_system = file.is_observed().then(|| Region(0).servers());
            let existing = file
                .settings
                .value("existing")
                .or(of_other_system)
                .unwrap_or_default();
            for provider in &file.providers {
                let record: &mut StoredRecord = records.entry((file.app, *provider)).or_default();
                record.edit(0, file, existing, false);
            }
        }
        Self(records)
    }

    pub fn of(&self, app: App) -> impl Iterator<Item = (Provider, &StoredRecord)> {
        self.0
            .iter()
            .filter(move |((own, _), _)| *own == app)
            .map(|((_, provider), record)| (*provider, record))
    }

    /// The servers to which any nameserver sends users.
    pub fn served(&self, app: App) -> Servers {
        let answers = self
            .of(app)
            .flat_map(|(_, record)| [0, 1].map(|nameserver| record.answer(nameserver)));
        answers
            .flatten()
            .map(|version| version.traffic.servers)
            .collect()
    }

    fn find(&self, record: &Record) -> Option<&StoredRecord> {
        self.0.get(&key_of(record)?)
    }

    pub fn read(&self, record: &Record) -> Reading {
        let stored = self.find(record);
        Reading {
            rrset: stored.and_then(StoredRecord::held).map(|version| RrSet {
                ttl: version.listed_ttl,
                values: version.rrset.values.clone(),
            }),
            fence: stored
                .and_then(|stored| stored.fence.clone())
                .map_or(FenceReading::Absent, FenceReading::Present),
        }
    }

    pub fn publish(&mut self, now: u64, faults: &Faults) {
        for ((_, provider), record) in &mut self.0 {
            for version in record
                .versions
                .iter_mut()
                .rev()
                .take_while(|version| version.published[1].is_none())
            {
                for (nameserver, published) in version.published.iter_mut().enumerate() {
                    let is_held_back = faults.any(|fault| match *fault {
                        Fault::SlowPublication(own, delay) => {
                            own == *provider && now < version.at + delay.0
                        }
                        Fault::SecondaryLags(own, delay) => {
                            own == *provider && nameserver == 1 && now < version.at + delay.0
                        }
                        _ => false,
                    });
                    // A pool has no nameservers that could be late.
                    if !is_held_back || version.rrset.ttl == 0 {
                        published.get_or_insert(now);
                    }
                }
            }
        }
    }
}

#[async_trait]
impl Nameservers for SharedWorld {
    async fn ask_watched(&self, dns: &WatchedDns) -> Option<DnsRound> {
        let seat = current_machine().expect("only nodes ask").seat;
        Some(self.lock().reply_for_name(seat, dns))
    }

    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        let replies = self.ask_with_ttls(record, wanted).await;
        replies.into_iter().map(|reply| reply.line).collect()
    }

    async fn ask_with_ttls(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverReply> {
        let line = |(nameserver, name): (usize, &str)| {
            let world = self.lock();
            let provider = record.provider.as_str().parse().unwrap();
            let is_silent = nameserver == 1 && world.faults.has(&Fault::SecondarySilent(provider));
            let answer = world
                .records
                .find(record)
                .and_then(|stored| stored.answer(nameserver));
            let higher_ttl = answer
                .filter(|version| !is_silent && version.rrset.values == wanted.values)
                .map(|version| version.rrset.ttl)
                .filter(|ttl| *ttl > wanted.ttl);
            let line = NameserverLine {
                record: record.to_string(),
                server: format!("{name}.{provider}.test"),
                answer: match answer {
                    _ if is_silent => format!("{}timeout", NameserverLine::SILENT),
                    Some(version) => version.rrset.to_string(),
                    None => "no such record".to_owned(),
                },
                agrees: !is_silent && answer.is_some_and(|version| version.rrset == *wanted),
            };
            let heard = answer.filter(|_| !is_silent);
            let data = heard.map(|version| NameData::Values(version.rrset.clone()));
            NameserverReply {
                line,
                higher_ttl,
                data,
            }
        };
        let lines: Vec<_> = ["primary", "secondary"]
            .into_iter()
            .enumerate()
            .map(line)
            .collect();
        let delay = if lines.iter().any(|reply| reply.line.is_silent()) {
            2_000
        } else {
            10
        };
        sleep(Duration::from_millis(delay)).await;
        lines
    }
}
