//! Finds the names that run on the servers of a directory, and gives each the name of its service.

use std::collections::{BTreeMap, BTreeSet};

use super::super::listing::{self, runs_in, shares_a_value};
use super::super::{Arguments, Found, LONGEST_TTL, USUAL_PROVIDER, look_up, provider};
use super::files::Files;
use super::health::ProbeLine;
use super::servers::Chosen;
use crate::service::present::Present;
use quorate_client::connect::Session;
use quorate_client::failure::{Failure, usage};
use quorate_client::output::{Screen, some_of};
use quorate_rules::{DomainName, ProviderName, Record, RecordType, Service, ServiceName, join};
use quorate_service_file::parse_stored;
use quorate_service_file::starter::Values;

/// A service's name has 63 characters at most, and may need a number.
const LONGEST_STEM: usize = 56;

/// A name to add.
pub(super) struct Name {
    pub name: DomainName,
    pub zone: DomainName,
    pub provider: ProviderName,
    pub ttl: u32,
    pub service: ServiceName,
    pub servers: String,
    /// Empty if it has a record of each type that its servers have.
    pub types: Vec<RecordType>,
    pub own_probe: Option<ProbeLine>,
    /// Whether the command line has it. Such a name is never left out in passing.
    pub is_named: bool,
}

/// A zone, and what its new names get.
struct Zone {
    name: DomainName,
    provider: ProviderName,
    ttl: u32,
}

pub(super) struct Search<'a> {
    arguments: &'a Arguments,
    chosen: &'a Chosen,
    session: Option<&'a Session>,
    /// The values of their regions. The chosen servers come first.
    servers: Vec<(String, Vec<Values>)>,
    /// The zones of the shared files, and then the new ones.
    zones: Vec<(DomainName, Option<ProviderName>)>,
    /// Each zone with the servers on which it has names already.
    searched: BTreeSet<(DomainName, String)>,
    in_directory: BTreeSet<DomainName>,
    /// The cluster's service of each name, and whether that has other names too.
    in_cluster: BTreeMap<DomainName, (ServiceName, bool)>,
    /// The names of the directory's services, and of the new ones.
    services: BTreeSet<ServiceName>,
    /// The names of the cluster's services, and that of --service.
    reserved: BTreeSet<ServiceName>,
    names: Vec<Name>,
}

impl<'a> Search<'a> {
    pub async fn new(
        arguments: &'a Arguments,
        chosen: &'a Chosen,
        files: &Files,
        session: Option<&'a Session>,
    ) -> Result<Self, Failure> {
        let mut servers = files.servers()?;
        servers.sort_by_key(|(name, _)| *name != chosen.name);
        let mut search = Self {
            arguments,
            chosen,
            session,
            servers,
            zones: vec![],
            searched: BTreeSet::new(),
            in_directory: BTreeSet::new(),
            in_cluster: BTreeMap::new(),
            services: BTreeSet::new(),
            reserved: BTreeSet::new(),
            names: vec![],
        };
        for resolved in files.resolve()? {
            search.note_file(&resolved.service);
            if let Some(Record { zone, provider, .. }) = resolved.service.records.first() {
                search.note_zone(zone, Some(provider));
                search.searched.insert((zone.clone(), resolved.servers));
            }
        }
        for service in files.other_services()? {
            search.note_file(&service);
        }

        if let Some(given) = &arguments.service {
            if search.services.contains(given) && !search.in_directory.contains(&arguments.name) {
                return Err(usage(format!(
                    "--service: the directory has a service `{given}` already"
                )));
            }
            search.reserved.insert(given.clone());
        }

        // Without a cluster, the preview of the files finds what it has.
        if let Some(session) = session
            && let Ok(present) = Present::read(session, false).await
        {
            for service in present
                .0
                .values()
                .filter_map(|applied| parse_stored(&applied.toml).ok())
            {
                let names = names_of(&service);
                let owner = (service.name.clone(), names.len() > 1);
                search
                    .in_cluster
                    .extend(names.into_iter().map(|name| (name, owner.clone())));
                search.reserved.insert(service.name);
            }
        }
        Ok(search)
    }

    fn note_file(&mut self, service: &Service) {
        self.in_directory.extend(names_of(service));
        self.services.insert(service.name.clone());
    }

    fn note_zone(&mut self, zone: &DomainName, provider: Option<&ProviderName>) {
        if self.zones.iter().all(|(known, _)| known != zone) {
            self.zones.push((zone.clone(), provider.cloned()));
        }
    }

    /// Searches the zones of the command line. New servers may have names in the directory's other zones too.
    pub async fn find_names(mut self, screen: &mut Screen<'_>) -> Result<Vec<Name>, Failure> {
        let arguments = self.arguments;
        let mut named = vec![(arguments.name.clone(), self.chosen.first.clone())];
        for name in arguments.more_names.iter().chain(&arguments.also) {
            named.push((name.clone(), look_up(arguments, name, screen).await?));
        }
        for (_, found) in &named {
            self.note_zone(&found.zone, None);
        }

        for (zone, provider) in self.zones.clone() {
            let named: Vec<_> = named
                .iter()
                .filter(|(_, found)| found.zone == zone)
                .collect();
            let provider = match (named.first(), provider) {
                (None, Some(provider)) if self.chosen.is_new => provider,
                (None, _) => continue,
                (Some(_), _) if arguments.provider.as_str() != USUAL_PROVIDER => {
                    arguments.provider.clone()
                }
                (Some(_), Some(provider)) => provider,
                (Some((name, found)), None) => {
                    let record = Record {
                        provider: arguments.provider.clone(),
                        zone: zone.clone(),
                        name: name.clone(),
                        rtype: found.values.keys().next().copied().unwrap_or(RecordType::A),
                        ttl: found.ttl,
                    };
                    provider::find(self.session, &record, screen).await?
                }
            };
            let ttls = named.iter().map(|(_, found)| found.ttl);
            let zone = Zone {
                name: zone,
                provider,
                ttl: ttls.min().unwrap_or(LONGEST_TTL),
            };
            self.search_zone(&zone, &named, screen).await?;
        }
        Ok(self.names)
    }

    async fn search_zone(
        &mut self,
        zone: &Zone,
        named: &[&(DomainName, Found)],
        screen: &mut Screen<'_>,
    ) -> Result<(), Failure> {
        let mut listed = self.list(zone, screen).await;
        let mut unmatched = vec![];
        for (name, found) in named.iter().copied() {
            // The provider knows the addresses behind its proxy.
            let values = listed.remove(name).unwrap_or_else(|| found.values.clone());
            match self.servers_of_named(name, &values) {
                _ if self.in_directory.contains(name) => {
                    screen.progress(&format!("the directory has {name} already"))?;
                }
                Some(servers) => self.add(zone, name, &values, servers, true, screen),
                None => unmatched.push(name),
            }
        }

        let infrastructure = self.arguments.lookup.servers_of(&zone.name).await;
        let mut left_out = vec![];
        listed.retain(|name, _| !self.in_directory.contains(name));
        for (name, values) in &listed {
            let mut primaries = self
                .servers
                .iter()
                .filter_map(|(servers, regions)| Some((servers, regions.first()?)));
            let Some((servers, _)) = primaries
                .clone()
                .find(|(_, primary)| runs_in(values, primary))
            else {
                if let Some((servers, _)) =
                    primaries.find(|(_, primary)| shares_a_value(values, primary))
                {
                    screen.warn(format!("{name} has an address of `{servers}`, and not the same ones, so it is left out"));
                }
                continue;
            };
            let servers = servers.clone();
            if infrastructure.contains(name) && *name != zone.name {
                screen.warn(format!(
                    "{name} is a mail server or nameserver of its zone, so it is left out"
                ));
            } else if self
                .searched
                .contains(&(zone.name.clone(), servers.clone()))
            {
                // Somebody may have deleted its line on purpose.
                left_out.push(name.to_string());
            } else {
                self.add(zone, name, values, servers, false, screen);
            }
        }
        if !left_out.is_empty() {
            screen.warn(format!(
                "the directory lacks {}, with the same addresses. The zone is not new, so only the names that you give are added",
                some_of(&left_out)
            ));
        }

        // A zone's own name may be given only to have the zone searched.
        let has_names =
            self.names.iter().any(|name| name.zone == zone.name) || !left_out.is_empty();
        unmatched.retain(|name| !(has_names && **name == zone.name));
        let Some(name) = unmatched.first() else {
            return Ok(());
        };
        Err(usage(format!(
            "{name} does not have the addresses of {}, so nothing was written",
            join(self.servers.iter().map(|(servers, _)| format!("`{servers}`")), " or ")
        ))
        .hint("for other servers, run the command again with that name first, and with their --standby"))
    }

    /// The names of the zone. Where the provider lists none, those that nearly every zone has.
    async fn list(&self, zone: &Zone, screen: &mut Screen<'_>) -> BTreeMap<DomainName, Values> {
        let why = match listing::list(self.session, &zone.provider, &zone.name).await {
            Ok(names) => return names,
            Err(failure) => failure.message,
        };
        screen.warn(format!(
            "{0} cannot be listed: {why}. Only {0} and its www are looked up: give any other name on the command line",
            zone.name
        ));
        let mut names = BTreeMap::new();
        for name in [zone.name.clone()]
            .into_iter()
            .chain(zone.name.child("www"))
        {
            let found = self.arguments.lookup.find(&name).await.ok();
            let records = found
                .and_then(|found| found.records.ok())
                .unwrap_or_default();
            let values = records
                .into_iter()
                .map(|(rtype, rrset)| (rtype, rrset.values));
            names.insert(name, values.collect());
        }
        names
    }

    /// The options speak for the first name. With --primary, they also speak for a name that has no servers yet.
    fn servers_of_named(&self, name: &DomainName, values: &Values) -> Option<String> {
        let in_first_regions = |count: usize| {
            let mut all = self.servers.iter();
            all.find_map(|(servers, regions)| {
                let mut regions = regions.iter().take(count);
                regions
                    .any(|region| runs_in(values, region))
                    .then(|| servers.clone())
            })
        };
        let chosen = || self.chosen.name.clone();
        if *name == self.arguments.name {
            return Some(chosen());
        }
        let found = in_first_regions(1).or_else(|| in_first_regions(usize::MAX));
        found.or_else(|| self.arguments.primary.is_some().then(chosen))
    }

    fn add(
        &mut self,
        zone: &Zone,
        name: &DomainName,
        values: &Values,
        servers: String,
        is_named: bool,
        screen: &mut Screen<'_>,
    ) {
        let service = match self.in_cluster.get(name) {
            // The service keeps its history, and its jobs their lease.
            Some((service, false)) if !self.services.contains(service) => service.clone(),
            Some((service, _)) => {
                return screen.warn(format!(
                    "{name} belongs to the cluster's service `{service}`, so it is left out"
                ));
            }
            None => self.free_service_name(name, &zone.name),
        };
        let regions = self.servers.iter().find(|(known, _)| *known == servers);
        let primary = regions.and_then(|(_, regions)| regions.first());
        let lacks_a_type = primary.is_some_and(|primary| {
            values.len() < primary.len() && values.keys().all(|rtype| primary.contains_key(rtype))
        });
        self.services.insert(service.clone());
        self.in_directory.insert(name.clone());
        self.names.push(Name {
            name: name.clone(),
            zone: zone.name.clone(),
            provider: zone.provider.clone(),
            ttl: zone.ttl,
            service,
            servers,
            types: values.keys().copied().filter(|_| lacks_a_type).collect(),
            own_probe: None,
            is_named,
        });
    }

    /// `acme` and `acme-www` in acme.com, so that one pattern has all services of a zone. A later acme.org gets `acme-org`.
    fn free_service_name(&self, name: &DomainName, zone: &DomainName) -> ServiceName {
        if let Some(given) = self
            .arguments
            .service
            .as_ref()
            .filter(|_| *name == self.arguments.name)
        {
            return given.clone();
        }
        let mut earlier = self
            .zones
            .iter()
            .map(|(known, _)| known)
            .take_while(|known| *known != zone);
        let prefix = if earlier.any(|known| first_label(known) == first_label(zone)) {
            zone.as_str()
        } else {
            first_label(zone)
        };
        let relative = name
            .relative_to(zone)
            .unwrap_or_default()
            .replace('*', "any");
        let mut stem =
            format!("{prefix}-{relative}").replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        stem.truncate(LONGEST_STEM);
        let stem = stem.trim_matches('-');

        let numbered = (2..usize::MAX).map(|number| format!("{stem}-{number}"));
        let all = [stem.to_owned()].into_iter().chain(numbered);
        all.map(|text| text.trim_matches('-').parse::<ServiceName>())
            .filter_map(Result::ok)
            .find(|service| !self.services.contains(service) && !self.reserved.contains(service))
            .expect("some number is free")
    }
}

fn first_label(zone: &DomainName) -> &str {
    zone.as_str().split('.').next().unwrap_or_default()
}

fn names_of(service: &Service) -> BTreeSet<DomainName> {
    let watched = service.dns.iter().flat_map(|dns| &dns.names);
    let records = service.records.iter().map(|record| &record.name);
    records.chain(watched).cloned().collect()
}
