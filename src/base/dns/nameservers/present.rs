//! What DNS answers for a name today, and in which zone it is. It needs no credentials.

use std::collections::{BTreeMap, BTreeSet};

use hickory_proto::rr::{RData, RecordType as WireType};
use tokio::time::Instant;

use super::{
    ANSWER_TIMEOUT, Answer, DATAGRAM_TIMEOUT, NameserverClient, describe, exchange,
    system_resolvers,
};
use crate::dns::stagger::first_success;
use crate::dns::wire::{self, LookupResult, ServerAddress};
use quorate_rules::{DomainName, Record, RecordType, RrSet};

/// Resolvers, or a zone's own nameserver.
#[derive(Debug, Clone)]
pub struct Lookup(pub(super) Vec<ServerAddress>);

impl Lookup {
    /// Asks this server, or else the resolvers of the system.
    pub async fn at(server: Option<ServerAddress>) -> Result<Self, String> {
        match server {
            Some(server) => Ok(Self(vec![server])),
            None => system_resolvers().await.map(Self),
        }
    }

    /// The nearest zone above the name.
    pub async fn zone_of(&self, name: &DomainName) -> Result<DomainName, String> {
        let mut rest = name.as_str().trim_start_matches("*.");
        // Nobody's own zone is a top-level domain.
        while let Some((_, parent)) = rest.split_once('.') {
            let zone: DomainName = rest.parse().map_err(|error| format!("{error}"))?;
            if let LookupResult::Records { .. } = self.ask(&zone, WireType::SOA).await? {
                return Ok(zone);
            }
            rest = parent;
        }
        Err(format!("DNS knows no zone that has {name}"))
    }

    /// The name's CNAME, or else its addresses. Empty if it has neither.
    pub async fn records(
        &self,
        zone: &DomainName,
        name: &DomainName,
    ) -> Result<BTreeMap<RecordType, RrSet>, String> {
        let mut records = BTreeMap::new();
        for rtype in [RecordType::Cname, RecordType::A, RecordType::Aaaa] {
            let LookupResult::Records { ttl, data } =
                self.ask(name, wire::wire_type(rtype)?).await?
            else {
                continue;
            };
            let values = data
                .iter()
                .map(wire::read_value)
                .collect::<Result<_, _>>()?;
            let original = self.at_nameservers(zone, name, rtype).await;
            records.insert(rtype, original.unwrap_or(RrSet { ttl, values }));
            if rtype == RecordType::Cname {
                break;
            }
        }
        Ok(records)
    }

    /// The zone's nameservers and mail servers, as far as DNS answers.
    pub async fn servers_of(&self, zone: &DomainName) -> BTreeSet<DomainName> {
        let mut hosts = BTreeSet::new();
        for rtype in [WireType::NS, WireType::MX] {
            let Ok(LookupResult::Records { data, .. }) = self.ask(zone, rtype).await else {
                continue;
            };
            let names = data.iter().filter_map(|data| match data {
                RData::NS(server) => Some(&server.0),
                RData::MX(server) => Some(&server.exchange),
                _ => None,
            });
            hosts.extend(names.filter_map(|name| name.to_ascii().parse::<DomainName>().ok()));
        }
        hosts
    }

    /// A resolver counts the TTL down, and may know old values.
    async fn at_nameservers(
        &self,
        zone: &DomainName,
        name: &DomainName,
        rtype: RecordType,
    ) -> Option<RrSet> {
        let record = Record {
            provider: "dns".parse().ok()?,
            zone: zone.clone(),
            name: name.clone(),
            rtype,
            ttl: 0,
        };
        let client = NameserverClient::new(BTreeMap::new(), self.0.clone());
        let answers = client.ask_all(&record).await;
        answers.into_iter().find_map(|found| match found.answer {
            Answer::Values {
                ttl,
                values,
                authoritative: true,
            } => Some(RrSet { ttl, values }),
            _ => None,
        })
    }

    pub(super) async fn ask(
        &self,
        name: &DomainName,
        rtype: WireType,
    ) -> Result<LookupResult, String> {
        if self.0.is_empty() {
            return Err("this machine has no resolver".to_owned());
        }
        let question = &wire::question(wire::wire_name(name)?, rtype, true);
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let ask = async |server: &ServerAddress| {
            let addresses = server.addresses(deadline).await?.into_iter();
            let attempts = addresses.map(|address| exchange(address, question, deadline));
            let answer = first_success(attempts.collect(), DATAGRAM_TIMEOUT).await?;
            wire::read_answer(question, &answer, false)
                .map_err(|error| format!("{server} {}", describe(&error)))
        };
        first_success(self.0.iter().map(ask).collect(), DATAGRAM_TIMEOUT).await
    }
}
