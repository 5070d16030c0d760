//! What nameservers answer for a service without records.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::model::names::RegionName;
use crate::model::record::{DomainName, RecordType, RecordValue};
use crate::model::watched_dns::WatchedDns;

/// What one nameserver replied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsReply {
    pub server: String,
    /// Empty if there is no such record. After an error, a resolver tries another nameserver.
    pub values: Result<BTreeSet<RecordValue>, String>,
}

/// What a node got when it asked once for each name of a service.
#[derive(Debug, Default, Clone)]
pub struct DnsRound {
    pub replies: BTreeMap<(DomainName, RecordType), Vec<DnsReply>>,
    /// The addresses of the aliases' targets.
    pub aliases: BTreeMap<DomainName, BTreeSet<IpAddr>>,
}

impl DnsRound {
    /// The regions for which the provider would give this answer.
    pub fn regions_of<'d>(
        &self,
        dns: &'d WatchedDns,
        rtype: RecordType,
        answer: &BTreeSet<RecordValue>,
    ) -> Vec<&'d RegionName> {
        let fits = |values: &BTreeSet<RecordValue>| match values.first() {
            // A load balancer answers only some of its addresses at a time.
            Some(RecordValue::Alias(alias)) => {
                let mut addresses = self.aliases.get(&alias.name).into_iter().flatten();
                addresses.any(|address| answer.contains(&(*address).into()))
            }
            _ => values == answer,
        };
        dns.values
            .iter()
            .filter(|(_, values)| values.get(&rtype).is_some_and(fits))
            .map(|(region, _)| region)
            .collect()
    }
}
