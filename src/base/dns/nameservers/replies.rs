//! What each nameserver replies for a name that belongs to no provider of the node.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures::future::join_all;
use tokio::time::Instant;

use super::{
    ANSWER_TIMEOUT, NAMESERVERS_LIMIT, Nameserver, NameserverClient, describe,
    keep_usable_families, look_up,
};
use crate::dns::wire::{self, LookupResult, ServerAddress, UnusableAnswer};
use quorate_rules::{DnsReply, DnsRound, DomainName, RecordType, RecordValue, WatchedDns};

impl NameserverClient {
    /// Asks each nameserver once for each name and type.
    pub async fn ask_for_names(&self, dns: &WatchedDns) -> DnsRound {
        let (servers, unfound) = self.nameservers_of(dns).await;
        let mut round = DnsRound::default();
        for (name, rtype) in dns.questions() {
            let asked = servers.iter().map(|server| server.reply(name, rtype));
            let mut replies = join_all(asked).await.concat();
            replies.extend_from_slice(&unfound);
            let is_unanswered = replies.iter().all(|reply| reply.values.is_err());
            round.replies.insert((name.clone(), rtype), replies);
            // The timeouts of the other names would only delay the alarm.
            if is_unanswered {
                return round;
            }
        }

        for target in dns.alias_targets() {
            if let Ok(host) = target.as_str().parse::<ServerAddress>()
                && let Ok(found) = host.addresses(Instant::now() + ANSWER_TIMEOUT).await
            {
                round
                    .aliases
                    .insert(target.clone(), found.iter().map(SocketAddr::ip).collect());
            }
        }
        round
    }

    /// The nameservers that can be asked, and an error for each of the others.
    async fn nameservers_of(&self, dns: &WatchedDns) -> (Vec<Nameserver>, Vec<DnsReply>) {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let failed = |server, why| DnsReply {
            server,
            values: Err(why),
        };
        let mut hosts: Vec<ServerAddress> =
            dns.nameservers.iter().copied().map(Into::into).collect();
        if hosts.is_empty() {
            match self.look_up_nameservers(&dns.zone, deadline).await {
                Ok(found) => hosts = found,
                Err(why) => return (vec![], vec![failed(format!("zone {}", dns.zone), why)]),
            }
        }
        hosts.truncate(NAMESERVERS_LIMIT);

        let resolved = join_all(hosts.iter().map(|host| host.addresses(deadline))).await;
        let mut servers = vec![];
        let mut unfound = vec![];
        for (host, addresses) in hosts.iter().zip(resolved) {
            let name = host.to_string();
            match addresses {
                Ok(addresses) => servers.push(Nameserver { name, addresses }),
                Err(why) => unfound.push(failed(name, why)),
            }
        }
        keep_usable_families(&mut servers, wire::has_route);
        (servers, unfound)
    }
}

impl Nameserver {
    /// One for each address, because each may be another machine. Errors count only if no address answers.
    async fn reply(&self, name: &DomainName, rtype: RecordType) -> Vec<DnsReply> {
        let asked = self
            .addresses
            .iter()
            .map(|address| values_at(*address, name, rtype));
        let mut results = join_all(asked).await;
        if results.iter().any(Result::is_ok) {
            results.retain(Result::is_ok);
        }
        let reply = |values| DnsReply {
            server: self.name.clone(),
            values,
        };
        results.into_iter().map(reply).collect()
    }
}

async fn values_at(
    server: SocketAddr,
    name: &DomainName,
    rtype: RecordType,
) -> Result<BTreeSet<RecordValue>, String> {
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let (found, is_authoritative) = look_up(
        server,
        wire::wire_name(name)?,
        wire::wire_type(rtype)?,
        deadline,
    )
    .await?;
    match found {
        _ if !is_authoritative => Err(describe(&UnusableAnswer::NotAuthoritative)),
        LookupResult::Records { data, .. } => data.iter().map(wire::read_value).collect(),
        LookupResult::Nothing => Ok(BTreeSet::new()),
        LookupResult::Alias(target) => RecordValue::parse(RecordType::Cname, &target)
            .map(|value| [value].into())
            .map_err(|error| error.to_string()),
    }
}
