//! The two nameservers of each provider. They answer what the provider held some time ago, or nothing.

use std::collections::VecDeque;
use std::time::Duration;

use async_trait::async_trait;
use quorate::core::{NameserverLine, Record, RrSet};
use quorate::leader::Nameservers;
use tokio::time::sleep;

use crate::simulation::traffic::Content;
use crate::simulation::world::World;

pub const NAMESERVERS: [&str; 2] = ["primary", "secondary"];
const SECONDARY: usize = 1;
/// How long a node waits for a silent nameserver.
const PATIENCE: Duration = Duration::from_secs(2);
const LATENCY: Duration = Duration::from_millis(10);

/// How the nameservers of a provider misbehave. Delays are in ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NameserverFault {
    SecondaryLags(u64),
    SecondaryIsSilent,
    /// Both nameservers learn of a change this late.
    SlowPublication(u64),
}

impl NameserverFault {
    pub fn kind(self) -> &'static str {
        match self {
            Self::SecondaryLags(_) => "nameserver lags",
            Self::SecondaryIsSilent => "nameserver is silent",
            Self::SlowPublication(_) => "slow publication",
        }
    }
}

/// One record at one nameserver.
#[derive(Default)]
struct Copy {
    content: Option<Content>,
    /// The changes that it lacks, each with its time.
    unpublished: VecDeque<(u64, Content)>,
    is_silent: bool,
}

/// One record at both nameservers.
#[derive(Default)]
pub struct Publication([Copy; NAMESERVERS.len()]);

impl Publication {
    /// The provider changed the record.
    pub fn push(&mut self, now: u64, content: Content) {
        for copy in &mut self.0 {
            copy.unpublished.push_back((now, content.clone()));
        }
    }

    /// Publishes the changes that these faults do not hold back any longer.
    pub fn advance(&mut self, now: u64, faults: impl Iterator<Item = NameserverFault>) {
        let mut delays = [0; NAMESERVERS.len()];
        self.0[SECONDARY].is_silent = false;
        for fault in faults {
            match fault {
                NameserverFault::SecondaryLags(ms) => delays[SECONDARY] += ms,
                NameserverFault::SecondaryIsSilent => self.0[SECONDARY].is_silent = true,
                NameserverFault::SlowPublication(ms) => delays = delays.map(|delay| delay + ms),
            }
        }
        for (copy, delay) in self.0.iter_mut().zip(delays) {
            while let Some((_, content)) =
                copy.unpublished.pop_front_if(|(at, _)| *at + delay <= now)
            {
                copy.content = Some(content);
            }
        }
    }

    /// What a nameserver answers. `None` if it is silent or lacks the record.
    pub fn answer(&self, nameserver: usize) -> Option<&Content> {
        let copy = &self.0[nameserver];
        if copy.is_silent {
            None
        } else {
            copy.content.as_ref()
        }
    }

    pub fn answers(&self) -> impl Iterator<Item = &Content> {
        (0..NAMESERVERS.len()).filter_map(|nameserver| self.answer(nameserver))
    }

    pub fn agrees(&self, nameserver: usize, wanted: &RrSet) -> bool {
        self.answer(nameserver)
            .is_some_and(|content| content.rrset == *wanted)
    }
}

/// A node's client of all nameservers.
pub struct SimulatedNameservers(pub World);

impl SimulatedNameservers {
    fn lines(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        let world = self.0.lock();
        let absent = Publication::default();
        let publication = world
            .record(record)
            .map_or(&absent, |stored| &stored.publication);
        let line = |(nameserver, name): (usize, &&str)| {
            let answer = match publication.answer(nameserver) {
                Some(content) => content.rrset.to_string(),
                None if publication.0[nameserver].is_silent => {
                    format!("{}timeout", NameserverLine::SILENT)
                }
                None => "no such record".to_owned(),
            };
            NameserverLine {
                record: record.to_string(),
                server: format!("{name}.{}.test", record.provider),
                answer,
                agrees: publication.agrees(nameserver, wanted),
            }
        };
        NAMESERVERS.iter().enumerate().map(line).collect()
    }
}

#[async_trait]
impl Nameservers for SimulatedNameservers {
    async fn ask(&self, record: &Record, wanted: &RrSet) -> Vec<NameserverLine> {
        let lines = self.lines(record, wanted);
        let is_any_silent = lines.iter().any(NameserverLine::is_silent);
        sleep(if is_any_silent { PATIENCE } else { LATENCY }).await;
        lines
    }
}
