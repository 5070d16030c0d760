//! Does each address of each standby serve each name, now and next week?
//!
//! Nobody says which requests visitors make. So the regions are compared: what one of them serves, the others must serve too. Behind
//! a CDN, or with an authority that the nodes do not know, none has a valid certificate for the record's name, and that is no fault.

mod compare;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};

use crate::site::{Asked, Site, Sites, http, with_request};
use crate::{Checker, Found};
use quorate_probe::{Reach, Visit};
use quorate_rules::{
    Access, Check, DomainName, Family, HttpCheck, Probe, RecordType, RecordValue, RegionName,
    Service, Target, Tls,
};

/// How many requests of one service are under way at a time.
const VISITS_AT_ONCE: usize = 8;
/// A page for people may take longer than a health check.
const LEAST_TIMEOUT: Duration = Duration::from_secs(3);
/// Stands for the names of a wildcard.
const ANY_LABEL: &str = "quorate-check";

/// What is compared between the regions.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Aspect {
    /// The answer to a probe of this path.
    Health(String),
    /// Whether `/` exists and works.
    FrontPage,
    /// Whether a browser would accept the certificate, where the probes do not ask that.
    Certificate,
}

/// A request that a visitor could make.
struct Trial<'s> {
    region: &'s RegionName,
    name: &'s str,
    aspect: Aspect,
    probe: Probe,
}

struct Tried<'s> {
    trial: Trial<'s>,
    visit: Visit,
}

impl Checker {
    pub(crate) async fn check_standbys(&self, service: &Service, sites: &Sites<'_>) -> Vec<Found> {
        let (mut names, dangling) =
            tokio::join!(self.aliases(service), self.dangling_targets(service));
        names.extend(visitor_names(service));
        let mut visits = vec![];
        for site in sites.iter().filter(|site| !site.is_dead()) {
            for asked in site.probes.iter().filter(|it| is_front(site, it, &names)) {
                for name in &names {
                    let trials = trials(service, site, asked, name).into_iter();
                    visits.extend(trials.map(|trial| Box::pin(self.try_out(trial, asked))));
                }
            }
        }
        let tried: Vec<_> = stream::iter(visits)
            .buffered(VISITS_AT_ONCE)
            .collect()
            .await;

        let regions = service.regions.iter();
        regions
            .filter_map(|region| compare::judge(&tried, &region.name))
            .chain(dangling)
            .collect()
    }

    /// The `www` of a zone's own name, or the reverse, if it is a CNAME that follows the service.
    async fn aliases(&self, service: &Service) -> BTreeSet<String> {
        let searches = service.records.iter().map(async |record| {
            let sibling = record.name.www_sibling(&record.zone)?;
            let moved = self.moved_name_behind(service, &sibling).await?;
            (*moved != sibling).then(|| sibling.to_string())
        });
        join_all(searches).await.into_iter().flatten().collect()
    }

    /// The regions whose CNAME leads nowhere. If the nodes find none of the targets, those are private.
    async fn dangling_targets(&self, service: &Service) -> Vec<Found> {
        let searches = service.regions.iter().map(async |region| {
            let RecordValue::Cname(target) = region.values.get(&RecordType::Cname)?.first()? else {
                return None;
            };
            Some((&region.name, target, self.dns.has_address(target).await?))
        });
        let found: Vec<_> = join_all(searches).await.into_iter().flatten().collect();
        let are_public = found.iter().any(|(.., has_address)| *has_address);
        let dangling = found
            .into_iter()
            .filter(|(.., has_address)| are_public && !has_address);
        let describe = |(region, target, _)| {
            let detail =
                format!("the CNAME of {region} leads nowhere, because {target} has no address");
            Found::failed(detail, "correct the region's `values`, or create that name")
                .about(region)
        };
        dangling.map(describe).collect()
    }

    async fn try_out<'s>(&self, mut trial: Trial<'s>, asked: &Asked<'_>) -> Tried<'s> {
        let known = asked.visit.as_ref();
        if let Some(visit) = known.filter(|_| trial.probe.check == asked.probe.check) {
            let visit = visit.clone();
            return Tried { trial, visit };
        }
        let mut visit = self.prober.visit(&trial.probe).await;
        // A secret is for certain names and paths. Without it, only the certificate can be compared.
        if visit.reach == Reach::NotSent
            && let Some(request) = http(&trial.probe).and_then(without_secrets)
        {
            trial.aspect = Aspect::Certificate;
            visit = self
                .prober
                .visit(&with_request(&trial.probe, request))
                .await;
        }
        Tried { trial, visit }
    }
}

/// The names that visitors send to the regions.
pub(crate) fn visitor_names(service: &Service) -> BTreeSet<String> {
    let own = own_names(service).map(|name| name.as_str().replacen('*', ANY_LABEL, 1));
    visitors_alias(service).map_or_else(|| own.collect(), |alias| [alias].into())
}

fn own_names(service: &Service) -> impl Iterator<Item = &DomainName> {
    let of_records = service.records.iter().filter(|it| it.rtype.is_in_dns());
    let watched = service.dns.iter().flat_map(|dns| &dns.names);
    of_records.map(|it| &it.name).chain(watched)
}

/// If all probes send another name than the records have, visitors do too: they come through a CDN or a CNAME.
pub fn visitors_alias(service: &Service) -> Option<String> {
    let is_own = |host: &str| {
        let is_covered = |parent| host.ends_with(&format!(".{parent}"));
        own_names(service)
            .any(|name| name.as_str() == host || name.wildcard_parent().is_some_and(is_covered))
    };
    let probes = service.regions.iter().flat_map(|region| &region.probes);
    let mut hosts: BTreeSet<_> = probes.filter_map(http).map(host_name).collect();
    hosts
        .pop_first()?
        .filter(|host| hosts.is_empty() && !is_own(host))
}

/// The name in the probe's `host`.
fn host_name(request: &HttpCheck) -> Option<String> {
    let target = quorate_base::url::target(request.host.as_ref()?, Some(0)).ok()?;
    Some(target.host)
}

/// Whether the probe asks a web server at which visitors arrive, and not some dependency.
fn is_front(site: &Site<'_>, asked: &Asked<'_>, names: &BTreeSet<String>) -> bool {
    let is_named = match &*asked.probe.check {
        Check::Http(_) if asked.passed().is_none() => return false,
        Check::Http(request) => host_name(request).is_some_and(|host| names.contains(&host)),
        Check::Tcp(check) if check.target.port == 443 => false,
        _ => return false,
    };
    let host = asked
        .probe
        .check
        .target()
        .map(|target| target.host.as_str());
    let mut values = site.region.values.values().flatten();
    is_named
        || asked
            .addresses
            .iter()
            .any(|it| site.region.has_address(*it))
        || values
            .any(|value| matches!(value, RecordValue::Cname(name) if Some(name.as_str()) == host))
}

/// The requests for one name that follow from one probe.
fn trials<'s>(
    service: &Service,
    site: &Site<'s>,
    asked: &Asked<'_>,
    name: &'s str,
) -> Vec<Trial<'s>> {
    let Some(target) = asked.probe.check.target() else {
        return vec![];
    };
    let mut requests = vec![];
    let given = http(asked.probe);
    if let Some(given) = given {
        let named = for_name(given, name);
        // Before its steps, a standby may be unable to serve a page.
        if !service.has_steps() && given.path != "/" {
            requests.push((Aspect::FrontPage, front_page(&named)));
        }
        requests.push((Aspect::Health(given.path.clone()), named));
    }
    let is_verified = |probe: &Probe| probe.check.tls().is_some_and(|tls| !tls.insecure);
    if !site.region.probes.iter().any(is_verified) {
        // Visitors may trust an authority that the nodes do not know. Name and end can be compared without it.
        let of_both = [false, true].map(|insecure| of_browser(target, given, name, insecure));
        requests.extend(of_both.map(|request| (Aspect::Certificate, request)));
    }

    let others = other_family(site, target);
    let at_others = others.iter().flat_map(|address| {
        requests.iter().cloned().map(|(aspect, mut request)| {
            request.target.host = address.to_string();
            (aspect, request)
        })
    });
    let all: Vec<_> = requests.iter().cloned().chain(at_others).collect();
    let trial = |(aspect, request)| Trial {
        region: &site.region.name,
        name,
        aspect,
        probe: Probe {
            timeout: asked.probe.timeout.max(LEAST_TIMEOUT),
            ..with_request(asked.probe, request)
        },
    };
    all.into_iter().map(trial).collect()
}

/// The region's addresses of a family that has no probe, if this is its first probed address. Many nodes have no IPv6.
fn other_family(site: &Site<'_>, target: &Target) -> Vec<IpAddr> {
    let region = site.region;
    let tested: Vec<_> = region
        .probes
        .iter()
        .filter_map(|it| region.address_of(it))
        .collect();
    if tested
        .first()
        .is_none_or(|first| target.host.parse() != Ok(*first))
    {
        return vec![];
    }
    let is_probed = |address: &IpAddr| {
        tested
            .iter()
            .any(|it| Family::of(*it) == Family::of(*address))
    };
    region.addresses().filter(|it| !is_probed(it)).collect()
}

fn for_name(given: &HttpCheck, name: &str) -> HttpCheck {
    if host_name(given).as_deref() == Some(name) {
        return given.clone();
    }
    let mut request = given.clone();
    request.host = Some(name.to_owned());
    if let Some(tls) = &mut request.tls {
        name.clone_into(&mut tls.server_name);
    }
    request
}

/// Passes unless the page is missing or broken. A standby may well refuse strangers.
fn front_page(health: &HttpCheck) -> HttpCheck {
    HttpCheck {
        tls: health.tls.clone(),
        host: health.host.clone(),
        is_http2: health.is_http2,
        access: health.access.clone(),
        statuses: (200..500).filter(|it| ![404, 421].contains(it)).collect(),
        ..HttpCheck::get(health.target.clone(), "/")
    }
}

/// HTTPS with the public authorities, or with any.
fn of_browser(target: &Target, given: Option<&HttpCheck>, name: &str, insecure: bool) -> HttpCheck {
    let has_tls = given.is_some_and(|it| it.tls.is_some());
    let target = Target {
        host: target.host.clone(),
        port: if has_tls { target.port } else { 443 },
    };
    HttpCheck {
        method: "HEAD".to_owned(),
        host: Some(name.to_owned()),
        tls: Some(Tls {
            server_name: name.to_owned(),
            insecure,
            min_validity: Duration::ZERO,
            ca: None,
            client_certificate: None,
        }),
        access: Access {
            proxy: given.and_then(|it| it.access.proxy.clone()),
            ..Access::default()
        },
        ..HttpCheck::get(target, "/")
    }
}

/// `None` if it has none, or no certificate to look at.
fn without_secrets(request: &HttpCheck) -> Option<HttpCheck> {
    let mut bare = request.clone();
    bare.access.secrets.clear();
    bare.tls.as_mut()?.client_certificate = None;
    (bare != *request).then_some(bare)
}
