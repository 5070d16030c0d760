//! The names of services without records: two nameservers whose health checks follow the nodes.
//!
//! They follow the region that the API names. What a provider does without a majority of the nodes is not simulated.

use std::collections::BTreeMap;

use quorate::rules::{DnsReply, DnsRound, RecordType, RecordValue, WatchedDns};

use super::World;
use crate::simulation::script::file::answered_address;
use crate::simulation::script::{App, Fault, Region, Seat};

/// How long the health checks take to follow a switch, unless they are slow.
const USUAL_DELAY: u64 = 3_000;

pub struct Name {
    named: Region,
    named_since: u64,
    pub answered: Region,
}

pub type Names = BTreeMap<App, Name>;

impl World {
    pub fn run_health_checks(&mut self, app: App, named: Region) {
        let name = self.names.entry(app).or_insert(Name {
            named,
            named_since: self.now,
            answered: named,
        });
        if name.named != named {
            name.named = named;
            name.named_since = self.now;
        }
        let delays = self
            .faults
            .active()
            .iter()
            .filter_map(|fault| match *fault {
                Fault::NameLags(scope, delay) if scope.covers(app) => Some(delay.0),
                _ => None,
            });
        if self.now >= name.named_since + delays.fold(USUAL_DELAY, u64::max) {
            name.answered = named;
        }
    }

    /// How many of the two nameservers answer SERVFAIL.
    pub fn failing_nameservers(&self, app: App) -> u64 {
        let counts = self
            .faults
            .active()
            .iter()
            .filter_map(|fault| match *fault {
                Fault::NameFails(scope, count) if scope.covers(app) => Some(count),
                _ => None,
            });
        counts.fold(0, u64::max)
    }

    pub fn reaches_nameservers(&self, seat: Seat) -> bool {
        !self.faults.has(&Fault::Blind(seat)) && !self.faults.has(&Fault::NoDns(seat))
    }

    pub(super) fn reply_for_name(&self, seat: Seat, dns: &WatchedDns) -> DnsRound {
        let name = dns.names.first().unwrap();
        let app: App = name.as_str().split('.').next().unwrap().parse().unwrap();
        let region = self.names.get(&app).map_or(Region(0), |name| name.answered);
        let reply = |number| DnsReply {
            server: format!("ns{number}.example.test"),
            values: if !self.reaches_nameservers(seat) {
                Err("timeout".to_owned())
            } else if number <= self.failing_nameservers(app) {
                Err("answered ServFail".to_owned())
            } else {
                Ok(
                    [RecordValue::parse(RecordType::A, &answered_address(app, region)).unwrap()]
                        .into(),
                )
            },
        };
        DnsRound {
            replies: [((name.clone(), RecordType::A), vec![reply(1), reply(2)])].into(),
            ..DnsRound::default()
        }
    }
}
