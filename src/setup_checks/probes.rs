//! Would the probes see this region fail, and only this one?

use std::collections::BTreeSet;

use futures::future::join_all;
use hickory_proto::rr::RecordType as WireType;

use crate::site::{Asked, Site, Sites, http, with_request};
use crate::{Checker, Found};
use quorate_base::dns::wire::LookupResult;
use quorate_probe::{Client, Reach, Visit};
use quorate_rules::{DomainName, Family, HttpCheck, Probe, Record, Region, Service, join};

/// How many CNAMEs are followed.
const CHAIN_LIMIT: usize = 8;
const VISITORS_PORTS: [u16; 2] = [80, 443];

impl Checker {
    pub(crate) async fn check_probes(&self, service: &Service, sites: &Sites<'_>) -> Vec<Found> {
        let checks = sites.iter().map(async |site| {
            let (circular, blind) = tokio::join!(
                self.circular_probe(service, site.region),
                join_all(site.probes.iter().map(|asked| self.blind_spot(site, asked)))
            );
            let found = circular.or_else(|| foreign_address(service, site));
            let found = found.or_else(|| untested_addresses(site));
            let found = found.or_else(|| blind.into_iter().flatten().next())?;
            Some(found.about(&site.region.name))
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    /// A probe whose host leads to a name that fails over.
    pub(crate) async fn circular_probe(&self, service: &Service, region: &Region) -> Option<Found> {
        let targets = region.probes.iter().filter_map(|it| it.check.target());
        let names = targets.filter(|target| target.host.parse::<std::net::IpAddr>().is_err());
        let hosts: BTreeSet<DomainName> = names.filter_map(|it| it.host.parse().ok()).collect();
        for host in hosts {
            if let Some(name) = self.moved_name_behind(service, &host).await {
                return Some(Found::failed(
                    format!(
                        "a probe of {} asks {host}, which leads to {name}, so it asks whichever region is active",
                        region.name
                    ),
                    "ask the region's own address, and set `host` to the name",
                ));
            }
        }
        None
    }

    /// The name of the service that answers for this host, through CNAMEs or as a wildcard.
    pub(crate) async fn moved_name_behind<'s>(
        &self,
        service: &'s Service,
        host: &DomainName,
    ) -> Option<&'s DomainName> {
        let mut name = host.clone();
        for _ in 0..CHAIN_LIMIT {
            let mut records = service.records.iter().filter(|it| it.rtype.is_in_dns());
            if let Some(moved) = records.clone().find(|record| record.name == name) {
                return Some(&moved.name);
            }
            let of_zone =
                |it: &&Record| name.is_in(&it.zone) && self.is_in_nameservers(service, it);
            let Some(neighbour) = records.clone().find(of_zone) else {
                name = self.dns.alias_of(&name).await?;
                continue;
            };

            let record = Record {
                name: name.clone(),
                ..neighbour.clone()
            };
            name = match self.dns.look_up(&record, WireType::A).await.ok()? {
                LookupResult::Alias(target) => target.parse().ok()?,
                LookupResult::Records { .. } => return None,
                LookupResult::Nothing => {
                    let covers = |it: &&Record| {
                        let parent = it.name.wildcard_parent();
                        parent.is_some_and(|parent| name != parent && name.is_in(&parent))
                    };
                    let wildcard = records.find(covers)?;
                    let own = self.dns.look_up(&record, WireType::AAAA).await.ok()?;
                    return (own == LookupResult::Nothing).then_some(&wildcard.name);
                }
            };
        }
        None
    }

    /// Something else than the application answers the probe.
    async fn blind_spot(&self, site: &Site<'_>, asked: &Asked<'_>) -> Option<Found> {
        let (request, visit) = asked.passed()?;
        let (region, check) = (&site.region.name, &asked.probe.check);
        // The first request may only have filled the cache.
        let again = Box::pin(self.prober.visit(asked.probe)).await;
        if let Some(warning) = visit
            .cache_warning
            .as_ref()
            .or(again.cache_warning.as_ref())
        {
            return Some(Found::failed(
                format!("at {check} in {region}, {warning}"),
                "exclude that path from the cache, or probe the server behind it",
            ));
        }

        if request.method != "GET" || !may_be_fallback(asked.probe, visit) {
            return None;
        }
        let control = Box::pin(visit_missing_path(&self.prober, asked.probe)).await?;
        is_fallback_page(asked.probe, visit, &control).then(|| {
            Found::failed(
                format!("{check} in {region} answers with the page that any path gets"),
                "probe a path that the application itself answers, or `/` for a static site",
            )
        })
    }
}

/// Sends an HTTP probe to a path that cannot exist. `None` for a probe of `/`.
///
/// That path has the same length, because a page may repeat it.
pub async fn visit_missing_path(prober: &Client, probe: &Probe) -> Option<Visit> {
    let request = http(probe)?;
    let (path, query) = request
        .path
        .split_at(request.path.find('?').unwrap_or(request.path.len()));
    let letters = "zq7x"
        .chars()
        .cycle()
        .take(path.len().checked_sub(1).filter(|n| *n > 0)?);
    let control = HttpCheck {
        path: format!("/{}{query}", letters.collect::<String>()),
        ..request.clone()
    };
    Some(prober.visit(&with_request(probe, control)).await)
}

/// Whether the probe's visit got the same answer as `control`, the visit of a path that cannot exist.
pub fn is_fallback_page(probe: &Probe, visit: &Visit, control: &Visit) -> bool {
    let both_passed = visit.reach == Reach::Passed && control.reach == Reach::Passed;
    both_passed && may_be_fallback(probe, visit) && visit.page == control.page
}

/// A dedicated port for health checks may answer every path. Visitors do not come to it, and it has no web page.
fn may_be_fallback(probe: &Probe, visit: &Visit) -> bool {
    let target = probe.check.target();
    let is_for_visitors = target.is_some_and(|target| VISITORS_PORTS.contains(&target.port));
    let page = visit.page.as_ref();
    page.is_some_and(|page| page.is_html || is_for_visitors)
}

/// A probe whose name leads to another region now.
fn foreign_address(service: &Service, site: &Site<'_>) -> Option<Found> {
    let region = &site.region.name;
    site.probes.iter().find_map(|asked| {
        let foreign = service.foreign_addresses(region, asked.probe);
        let address = asked.addresses.iter().find(|it| foreign.contains(it))?;
        Some(Found::failed(
            format!(
                "{} of {region} leads to {address}, an address of another region",
                asked.probe.check
            ),
            "ask the region's own address, and set `host` to the name",
        ))
    })
}

/// Addresses without a probe, beside others of their record that have one. Without any, the probes are about the region as a whole.
fn untested_addresses(site: &Site<'_>) -> Option<Found> {
    let Site { region, probes, .. } = site;
    let reached = probes.iter().flat_map(|asked| {
        let named = region.address_of(asked.probe);
        named.into_iter().chain(asked.addresses.iter().copied())
    });
    let tested: BTreeSet<_> = reached.filter(|it| region.has_address(*it)).collect();
    let has_tested_neighbour = |address| {
        tested
            .iter()
            .any(|it| Family::of(*it) == Family::of(address))
    };
    let untested: Vec<_> = region
        .addresses()
        .filter(|address| !tested.contains(address) && has_tested_neighbour(*address))
        .collect();
    (!untested.is_empty()).then(|| {
        Found::failed(
            format!(
                "no probe of {} asks {}, so DNS would keep it when it dies",
                region.name,
                join(&untested, ", ")
            ),
            "give each address a probe",
        )
    })
}
