//! Asks every authoritative nameserver of a zone, at each of its addresses.
//!
//! A write is complete for clients only when all nameservers answer with the new values. The nameservers are those
//! configured for the provider, or else the zone's NS records, looked up through a resolver. This module reports
//! laggards and never judges them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use hickory_proto::op::Message;
use hickory_proto::rr::{RData, RecordType as WireType};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::wire::{self, Connection, LookupResult, ServerAddress, UnusableAnswer};
use crate::core::{DomainName, ProviderName, Record, RecordValue, RrSet};

/// How long one nameserver may take, UDP and TCP together.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the answer to a datagram. After two datagrams, TCP is tried.
const DATAGRAM_TIMEOUT: Duration = Duration::from_millis(800);
/// The most addresses that are asked. The largest zones have 13 nameservers with two addresses each.
const TARGETS_LIMIT: usize = 64;
/// Where the system names its resolvers (resolv.conf(5)).
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// What one nameserver answered, and how long it took.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameserverAnswer {
    /// Name and address, or the address alone when the address is what was configured.
    pub server: String,
    pub answer: Answer,
    /// From the question to the answer or the timeout.
    pub elapsed: Duration,
}

impl NameserverAnswer {
    /// The nameserver, without the address at which it was asked.
    pub fn host(&self) -> &str {
        self.server.split(' ').next().unwrap_or_default()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Values {
        ttl: u32,
        /// At least one.
        values: BTreeSet<RecordValue>,
        /// Whether the server called itself an authority. Any other answer came from a cache and proves nothing.
        authoritative: bool,
    },
    /// There is no such record.
    NoData,
    /// There was no usable answer.
    Error(String),
}

impl Answer {
    /// Whether this is an authority's answer with the wanted TTL and values, or those of a part of the traffic.
    pub fn agrees_with(&self, wanted: &RrSet) -> bool {
        let Self::Values {
            ttl,
            values,
            authoritative: true,
        } = self
        else {
            return false;
        };
        *ttl == wanted.ttl && wanted.parts().iter().any(|part| part.values == *values)
    }
}

/// Finds the nameservers of a zone and asks them.
#[derive(Debug, Clone, Default)]
pub struct NameserverClient {
    configured: BTreeMap<ProviderName, Vec<ServerAddress>>,
    resolvers: Vec<ServerAddress>,
}

/// One address to ask.
#[derive(Debug, Clone)]
struct Target {
    label: String,
    address: SocketAddr,
}

impl NameserverClient {
    /// `configured` lists nameservers by provider. For other providers, the client asks `resolvers` for the NS records.
    /// If `resolvers` is empty, it uses those of the system.
    #[must_use]
    pub fn new(
        configured: BTreeMap<ProviderName, Vec<ServerAddress>>,
        resolvers: Vec<ServerAddress>,
    ) -> Self {
        Self {
            configured,
            resolvers,
        }
    }

    /// Asks all nameservers once, at the same time. If none can be found, the only answer says why.
    pub async fn ask_all(&self, record: &Record) -> Vec<NameserverAnswer> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        match self.targets(record, deadline).await {
            Ok(targets) => ask_round(&targets, record, deadline + ANSWER_TIMEOUT).await,
            Err(error) => vec![error],
        }
    }

    /// Every address to ask, or an answer that says why there are none.
    async fn targets(
        &self,
        record: &Record,
        deadline: Instant,
    ) -> Result<Vec<Target>, NameserverAnswer> {
        let started = Instant::now();
        let failed = |server: String, error: String| NameserverAnswer {
            server,
            answer: Answer::Error(error),
            elapsed: started.elapsed(),
        };
        let servers = match self.configured.get(&record.provider) {
            Some(servers) if !servers.is_empty() => servers.clone(),
            _ => {
                let found = self.look_up_nameservers(&record.zone, deadline).await;
                found.map_err(|error| failed(format!("zone {}", record.zone), error))?
            }
        };
        let mut targets: Vec<Target> = Vec::new();
        for (server, addresses) in join_all(
            servers
                .iter()
                .map(|server| async move { (server, server.addresses(deadline).await) }),
        )
        .await
        {
            // Without its address a nameserver cannot be asked, so nobody can say that all agree.
            let addresses = addresses.map_err(|error| failed(server.to_string(), error))?;
            targets.extend(addresses.into_iter().map(|address| {
                let (server, address_text) = (server.to_string(), address.to_string());
                let label = if server == address_text {
                    server
                } else {
                    format!("{server} ({address_text})")
                };
                Target { label, address }
            }));
        }
        targets.truncate(TARGETS_LIMIT);
        Ok(targets)
    }

    /// The zone's NS records, from the first resolver that has them.
    async fn look_up_nameservers(
        &self,
        zone: &DomainName,
        deadline: Instant,
    ) -> Result<Vec<ServerAddress>, String> {
        let resolvers = if self.resolvers.is_empty() {
            system_resolvers().await?
        } else {
            self.resolvers.clone()
        };
        let question = wire::question(wire::wire_name(zone)?, WireType::NS, true);
        let mut last = format!("no resolver in {RESOLV_CONF}");
        for resolver in resolvers {
            match look_up_through(&resolver, &question, deadline).await {
                Ok(servers) => return Ok(servers),
                Err(error) => last = format!("resolver {resolver}: {error}"),
            }
        }
        Err(format!(
            "the nameservers of {zone} are unknown: {last}; name them as `nameservers`"
        ))
    }
}

async fn look_up_through(
    resolver: &ServerAddress,
    question: &Message,
    deadline: Instant,
) -> Result<Vec<ServerAddress>, String> {
    let deadline = deadline.min(Instant::now() + ANSWER_TIMEOUT);
    let address = *resolver
        .addresses(deadline)
        .await?
        .first()
        .ok_or("it has no address")?;
    let answer = exchange(address, question, deadline).await?;
    match wire::read_answer(question, &answer, false) {
        Ok(LookupResult::Records { data, .. }) => nameservers(&data),
        Ok(LookupResult::Nothing | LookupResult::Alias(_)) => {
            Err("there is no such zone".to_owned())
        }
        Err(unusable) => Err(describe(&unusable)),
    }
}

/// The servers that NS records name.
pub(crate) fn nameservers(data: &[RData]) -> Result<Vec<ServerAddress>, String> {
    let names = data.iter().filter_map(|data| {
        if let RData::NS(ns) = data {
            Some(ns.0.to_ascii())
        } else {
            None
        }
    });
    let servers: Result<Vec<ServerAddress>, _> = names.map(|name| name.parse()).collect();
    servers.map_err(|error| error.to_string())
}

/// The system's resolvers from resolv.conf(5), at most three.
async fn system_resolvers() -> Result<Vec<ServerAddress>, String> {
    let text = tokio::fs::read_to_string(RESOLV_CONF)
        .await
        .map_err(|error| format!("{RESOLV_CONF}: {error}"))?;
    Ok(parse_resolv_conf(&text))
}

pub(crate) fn parse_resolv_conf(text: &str) -> Vec<ServerAddress> {
    let entry = |line: &str| {
        let mut words = line.split_ascii_whitespace();
        (words.next()? == "nameserver").then_some(())?;
        words.next()?.parse().ok()
    };
    text.lines().filter_map(entry).take(3).collect()
}

async fn ask_round(
    targets: &[Target],
    record: &Record,
    deadline: Instant,
) -> Vec<NameserverAnswer> {
    join_all(targets.iter().map(|target| async move {
        let started = Instant::now();
        let answer = ask(
            target.address,
            record,
            deadline.min(started + ANSWER_TIMEOUT),
        )
        .await;
        NameserverAnswer {
            server: target.label.clone(),
            answer,
            elapsed: started.elapsed(),
        }
    }))
    .await
}

async fn ask(server: SocketAddr, record: &Record, deadline: Instant) -> Answer {
    let asked = async {
        let question = wire::question(
            wire::wire_name(&record.name)?,
            wire::wire_type(record.rtype)?,
            false,
        );
        let answer = exchange(server, &question, deadline).await?;
        let authoritative = answer.metadata.authoritative;
        match wire::read_answer(&question, &answer, false)
            .map_err(|unusable| describe(&unusable))?
        {
            LookupResult::Records { ttl, data } => {
                let values = data
                    .iter()
                    .map(wire::read_value)
                    .collect::<Result<_, _>>()?;
                Ok(Answer::Values {
                    ttl,
                    values,
                    authoritative,
                })
            }
            LookupResult::Nothing if authoritative => Ok(Answer::NoData),
            LookupResult::Nothing => Err("not an authority for the zone".to_owned()),
            LookupResult::Alias(target) => Err(format!("the name is a CNAME to {target}")),
        }
    };
    asked
        .await
        .unwrap_or_else(|error: String| Answer::Error(error))
}

pub(crate) fn describe(unusable: &UnusableAnswer) -> String {
    match unusable {
        UnusableAnswer::Mismatch(error) => error.clone(),
        UnusableAnswer::Code(code) => format!("answered {code:?}"),
        UnusableAnswer::NotAuthoritative => "not an authority for the zone".to_owned(),
        UnusableAnswer::Truncated => "the answer was cut short".to_owned(),
    }
}

/// As a resolver asks: by UDP, twice, and by TCP when the answer is cut short or never comes.
async fn exchange(
    server: SocketAddr,
    question: &Message,
    deadline: Instant,
) -> Result<Message, String> {
    let bytes = question.to_vec().map_err(|error| error.to_string())?;
    for _ in 0..2 {
        let patience = deadline.min(Instant::now() + DATAGRAM_TIMEOUT);
        let Ok(answer) = wire::ask_udp(server, &bytes, patience).await else {
            continue;
        };
        match Message::from_vec(&answer) {
            Ok(answer) if !answer.metadata.truncation => return Ok(answer),
            _ => break,
        }
    }
    let mut connection = Connection::open_at(server, deadline).await?;
    let answer = connection.ask(&bytes).await?;
    Message::from_vec(&answer).map_err(|error| format!("the answer is no DNS message: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolv_conf_gives_the_first_three_resolvers() {
        let text = "# nameserver 192.0.2.9\nsearch example.net\nnameserver 192.0.2.1\n nameserver\t2001:db8::1 # x\n\
                    nameserver fe80::1%eth0\nnameserver 192.0.2.3\nnameserver 192.0.2.4\n";
        let shown: Vec<_> = parse_resolv_conf(text)
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(shown, ["192.0.2.1:53", "[2001:db8::1]:53", "192.0.2.3:53"]);
    }

    #[test]
    fn only_an_authority_with_the_same_values_and_ttl_agrees() {
        let values: BTreeSet<_> = [RecordValue::A([192, 0, 2, 1].into())].into();
        let wanted = RrSet {
            ttl: 60,
            values: values.clone(),
        };
        let answer = |ttl, authoritative| Answer::Values {
            ttl,
            values: values.clone(),
            authoritative,
        };
        assert!(answer(60, true).agrees_with(&wanted));
        assert!(!answer(60, false).agrees_with(&wanted));
        assert!(!answer(59, true).agrees_with(&wanted));
        assert!(!Answer::NoData.agrees_with(&wanted));
        assert!(!Answer::Error("timeout".into()).agrees_with(&wanted));
    }
}
