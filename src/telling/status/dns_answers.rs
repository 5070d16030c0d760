//! Whether DNS follows a service without records: what one node makes of the nameservers' answers, and what the sites agree on.
//!
//! It raises findings, and decides nothing. No switch can repair a name that does not follow switches.

use std::collections::BTreeMap;

use quorate_rules::{
    DnsOpinion, DnsReply, DnsRound, RecordValue, RegionName, Sabotage, ServiceState, Site,
    WatchedDns, join,
};

use crate::state::ClusterState;

impl ClusterState {
    /// The worst that one round shows. `None` if the nodes name no region, or if the provider may still be following a switch.
    pub fn judge_dns(&self, service: &ServiceState, round: &DnsRound) -> Option<DnsOpinion> {
        let dns = service.config().dns.as_ref()?;
        let active = service.answered_region()?;
        let may_linger = |region: &RegionName| self.was_active_lately(service, dns, region);
        let may_be_alias = dns.values.iter().any(|(region, values)| {
            (region == active || may_linger(region))
                && values
                    .values()
                    .flatten()
                    .any(|value| matches!(value, RecordValue::Alias(_)))
        });

        let mut worst = DnsOpinion::Right;
        let mut is_following = false;
        for ((name, rtype), replies) in &round.replies {
            let is_answered = replies.iter().any(|reply| reply.values.is_ok());
            for DnsReply { server, values } in replies {
                let wrong =
                    |what: &str| DnsOpinion::Wrong(format!("{name} {rtype} {what} at {server}"));
                let opinion = match values {
                    Err(why) if is_answered => {
                        DnsOpinion::Incomplete(format!("{name} {rtype} at {server}: {why}"))
                    }
                    Err(why) => DnsOpinion::Wrong(format!(
                        "no nameserver answers {name} {rtype} ({server}: {why})"
                    )),
                    Ok(values) if values.is_empty() => wrong("does not exist"),
                    Ok(values) => match round.regions_of(dns, *rtype, values).as_slice() {
                        regions if regions.contains(&active) => DnsOpinion::Right,
                        regions if regions.iter().copied().any(may_linger) => {
                            is_following = true;
                            continue;
                        }
                        [other, ..] => wrong(&format!("points to {other} instead of {active}")),
                        [] if may_be_alias
                            && values.iter().all(|value| value.address().is_some()) =>
                        {
                            DnsOpinion::Unattributed
                        }
                        [] => wrong(&format!(
                            "has {} instead of the values of {active}",
                            join(values, ", ")
                        )),
                    },
                };
                worst = worst.max(opinion);
            }
        }
        (worst.problem().is_some() || !is_following).then_some(worst)
    }

    fn was_active_lately(
        &self,
        service: &ServiceState,
        dns: &WatchedDns,
        region: &RegionName,
    ) -> bool {
        // Before a first decision the provider chooses by itself, so it may answer any region.
        !Sabotage::ImpatientDnsWatch.active()
            && service
                .switches()
                .filter(|switch| self.log_time().since(switch.authorised.at) < dns.max_delay)
                .any(|switch| switch.from.as_ref().is_none_or(|from| from == region))
    }

    /// The worst opinion for which there is a majority of the sites. A site with a worse one counts towards it.
    pub fn dns_opinion(&self, service: &ServiceState) -> Option<&DnsOpinion> {
        service.config().dns.as_ref()?;
        let needed = if Sabotage::LoneDnsWitness.active() {
            1
        } else {
            self.electorate().sites().len() / 2 + 1
        };
        self.dns_opinions(service).into_iter().rev().nth(needed - 1)
    }

    /// Whether a majority of the sites has such an opinion.
    pub fn most_sites_find_dns(
        &self,
        service: &ServiceState,
        is_meant: impl Fn(&DnsOpinion) -> bool,
    ) -> bool {
        let opinions = self.dns_opinions(service).into_iter();
        opinions.filter(|opinion| is_meant(opinion)).count() * 2 > self.electorate().sites().len()
    }

    /// One for each site that has one, the best first. A site has the best opinion of its nodes.
    fn dns_opinions(&self, service: &ServiceState) -> Vec<&DnsOpinion> {
        let opinion_of = |node| {
            let observations = self
                .electorate()
                .live_observations(node)
                .filter(|node| node.blind.is_none())?;
            observations
                .self_check
                .as_ref()?
                .dns
                .get(&service.config().name)
        };
        let mut by_site = BTreeMap::<&Site, &DnsOpinion>::new();
        for (node, site) in self.voters() {
            if let Some(opinion) = opinion_of(*node) {
                let best = by_site.entry(site).or_insert(opinion);
                *best = opinion.min(*best);
            }
        }
        let mut opinions: Vec<_> = by_site.into_values().collect();
        opinions.sort();
        opinions
    }
}
