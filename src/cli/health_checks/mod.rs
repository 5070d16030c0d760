//! `quoratectl service health-checks`: prints what a DNS provider needs to follow a service without records.
//!
//! To a health check, a silent node looks like "not active", and the provider remembers no earlier answer. So it also checks the
//! regions itself, and [`RULES`] says what counts when. `route53` and `powerdns` put the same rules into each provider's words.

mod powerdns;
mod route53;
mod route53_limits;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::sources;
use quorate_base::url::{self, Url};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::output::Screen;
use quorate_rules::{
    Check, DomainName, RecordType, RecordValue, Region, RegionName, Service, ServiceName, Target,
    ValuesByType, WatchedDns,
};
use quorate_service_file as service_file;

/// What makes a region the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// A majority of the nodes names it. That is the cluster's decision, whatever the provider sees.
    Majority,
    /// Some node names it, and the provider sees it alive. A node that was cut off may still name a dead region.
    NamedAndAlive,
    Alive,
    /// Some node names it. Perhaps a firewall keeps the provider from all regions.
    Named,
}

/// The first rule that some region meets decides, for the most preferred such region. Without one, the first region is the answer.
const RULES: [Rule; 4] = [
    Rule::Majority,
    Rule::NamedAndAlive,
    Rule::Alive,
    Rule::Named,
];

/// With fewer, one node that was cut off would decide alone.
const FEWEST_NODES: usize = 3;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    Route53,
    Powerdns,
}

/// What to print.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service file, with mode = "answer"; `-` reads stdin
    file: PathBuf,
    /// The service, if the file has several
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// `route53` prints Terraform, `powerdns` lines of a zone file
    #[arg(long = "for", value_name = "PROVIDER", hide_possible_values = true)]
    format: Format,
    /// The zone [default: from the file's dns table]
    #[arg(long)]
    zone: Option<DomainName>,
    /// A whole name; can be repeated [default: from that table]
    #[arg(long = "name", value_name = "NAME")]
    names: Vec<DomainName>,
    /// An address, a name or alias:ZONE:NAME; likewise
    #[arg(long = "value", value_name = "REGION=VALUE")]
    values: Vec<String>,
    /// The public port of every voting node, as the provider reaches it
    #[arg(long, value_name = "HOST:PORT,…", required = true, value_delimiter = ',',
          value_parser = |text: &str| url::target(text, None))]
    ask: Vec<Target>,
    /// Where the provider checks a region [default: its first probe]
    #[arg(long = "check", value_name = "REGION=URL")]
    checks: Vec<String>,
    /// In seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=86_400))]
    ttl: u32,
}

/// All that a provider must know.
struct Setup {
    service: ServiceName,
    zone: DomainName,
    names: BTreeSet<DomainName>,
    ttl: u32,
    nodes: Vec<Target>,
    /// In order of preference. All have values of the same types.
    regions: Vec<RegionSetup>,
}

struct RegionSetup {
    name: RegionName,
    values: ValuesByType,
    check: OwnCheck,
}

/// How the provider itself sees whether a region is alive.
enum OwnCheck {
    Http {
        url: Url,
        /// The Host header, if it is not the URL's.
        host: Option<String>,
        /// What the body must contain.
        body: Option<String>,
    },
    Tcp(Target),
}

pub fn run(arguments: Arguments, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let wanted = arguments.service.as_ref();
    let is_chosen = wanted.map(|name| move |service: &Service| service.name == *name);
    let source = sources::read_one(&arguments.file, "--service", is_chosen)?;
    let file = arguments.file.display().to_string();
    let (service, _) = service_file::parse(&source.text).map_err(|_| {
        Failure::new(Exit::Invalid, format!("{file} is not a valid service file")).hint(format!(
            "`quoratectl service check {file}` lists its problems"
        ))
    })?;
    if service.has_records() {
        let message = format!(
            "`{}` has records, so the public port does not answer for it",
            service.name
        );
        return Err(Failure::new(Exit::Invalid, message)
            .hint("set mode = \"answer\", and remove its [[record]] and `values`"));
    }

    let format = arguments.format;
    let setup = Setup::new(&service, arguments, screen)?;
    let (mut text, comment, warnings) = match format {
        Format::Route53 => (
            route53::terraform(&setup)?,
            '#',
            route53_limits::warnings(&setup),
        ),
        Format::Powerdns => (powerdns::zone_lines(&setup)?, ';', vec![]),
    };

    // The text has the warnings too: the person who applies it may not be the one who printed it.
    let mut notes = String::new();
    for warning in warnings {
        notes += &format!("{warning}.\n");
        screen.warn(warning);
    }
    if let Some(table) = watch::missing_table(&setup, service.dns.as_deref()) {
        notes += &format!(
            "The nodes notice a name that answers wrongly only if the service file has these lines:\n{table}"
        );
        screen.warn(format!(
            "the nodes do not watch these names with these values: put the [dns] table from the top of the output into {file}, and apply it"
        ));
    }
    if !notes.is_empty() {
        let lines: Vec<_> = notes
            .lines()
            .map(|line| format!("{comment} {line}\n"))
            .collect();
        text = format!("{}\n{text}", lines.concat());
    }
    screen.answer(&json!({ "service": service.name, "text": text }), |_| {
        text.clone()
    })
}

impl Setup {
    fn new(
        service: &Service,
        arguments: Arguments,
        screen: &mut Screen<'_>,
    ) -> Result<Self, Failure> {
        let dns = service.dns.as_deref();
        let missing = |option: &str| {
            usage(format!("the file has no [dns] table, and {option} is missing"))
                .hint("add [dns] with zone, names and values to the file: then the nodes also watch the names")
        };
        let zone = arguments
            .zone
            .or_else(|| Some(dns?.zone.clone()))
            .ok_or_else(|| missing("--zone"))?;
        let names = if arguments.names.is_empty() {
            dns.ok_or_else(|| missing("--name"))?.names.clone()
        } else {
            arguments.names.into_iter().collect()
        };

        let values = by_region(service, "--value", &arguments.values)?;
        let checks = by_region(service, "--check", &arguments.checks)?;
        let mut regions = vec![];
        for region in &service.regions {
            let check = match checks[&region.name].last() {
                Some(text) => OwnCheck::Http {
                    url: url::parse(text).map_err(|why| usage(format!("--check: {why}")))?,
                    host: None,
                    body: None,
                },
                None => check_from_probes(region, screen)?,
            };
            regions.push(RegionSetup {
                name: region.name.clone(),
                values: match (values[&region.name].as_slice(), dns) {
                    ([], Some(dns)) => dns.values[&region.name].clone(),
                    (texts, _) => typed_values(&region.name, texts)?,
                },
                check,
            });
        }

        let setup = Self {
            service: service.name.clone(),
            zone,
            names,
            ttl: arguments.ttl,
            nodes: arguments.ask,
            regions,
        };
        setup.check_nodes()?;
        setup.check_records()?;
        Ok(setup)
    }

    fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    fn types(&self) -> impl Iterator<Item = RecordType> {
        self.regions[0].values.keys().copied()
    }

    fn check_nodes(&self) -> Result<(), Failure> {
        for (i, node) in self.nodes.iter().enumerate() {
            if self.nodes[..i].contains(node) {
                return Err(usage(format!(
                    "--ask names {node} twice, so it would count twice"
                )));
            }
        }
        if self.nodes.len() < FEWEST_NODES {
            return Err(usage(format!(
                "--ask needs at least {FEWEST_NODES} nodes, or one that is cut off would decide alone"
            ))
            .hint("name the public port of every voting node: see `quoratectl member list`"));
        }
        Ok(())
    }

    fn check_records(&self) -> Result<(), Failure> {
        if let Some(name) = self.names.iter().find(|name| !name.is_in(&self.zone)) {
            return Err(usage(format!(
                "--name {name} lies outside of the zone {}",
                self.zone
            ))
            .hint("write the whole name, with its zone"));
        }
        let first = &self.regions[0];
        for region in &self.regions {
            if !region.values.keys().eq(first.values.keys()) {
                return Err(usage(format!(
                    "{} and {} have values of different types, so a record would be empty in one of them",
                    first.name, region.name
                )));
            }
            // A check of the name that fails over would follow its own result.
            let host = &region.check.target().host;
            if self.names.iter().any(|name| name.as_str() == host) {
                return Err(
                    region.cannot_be_checked(&format!("{host} is the name that fails over"))
                );
            }
        }
        if first.values.contains_key(&RecordType::Cname) && self.names.contains(&self.zone) {
            return Err(
                usage(format!("a CNAME cannot stand at the apex of {}", self.zone))
                    .hint("give addresses or an alias"),
            );
        }
        Ok(())
    }
}

impl RegionSetup {
    fn cannot_be_checked(&self, why: &str) -> Failure {
        cannot_be_checked(&self.name, why)
    }

    /// The name in a Host header. Providers add the port themselves.
    fn host_name(&self, header: &str) -> Result<DomainName, Failure> {
        let name = header.split(':').next().unwrap_or_default();
        name.parse()
            .map_err(|_| self.cannot_be_checked("the `host` of its probe is no domain name"))
    }
}

impl OwnCheck {
    fn target(&self) -> &Target {
        match self {
            Self::Http { url, .. } => &url.target,
            Self::Tcp(target) => target,
        }
    }
}

fn cannot_be_checked(region: &RegionName, why: &str) -> Failure {
    usage(format!("the provider cannot check {region} itself: {why}")).hint(format!(
        "add --check {region}=URL, with a URL that reaches only this region"
    ))
}

/// Sorts `REGION=TEXT` by region. Every region has an entry.
fn by_region<'t>(
    service: &Service,
    option: &str,
    pairs: &'t [String],
) -> Result<BTreeMap<RegionName, Vec<&'t str>>, Failure> {
    let regions = service.regions.iter();
    let mut sorted: BTreeMap<_, _> = regions.map(|it| (it.name.clone(), vec![])).collect();
    for pair in pairs {
        let (region, text) = pair.split_once('=').unwrap_or_default();
        let Some(texts) = sorted.get_mut(region) else {
            let regions: Vec<_> = service.regions.iter().map(|it| it.name.as_str()).collect();
            return Err(usage(format!(
                "{option} {pair} does not begin with a region and `=`"
            ))
            .hint(format!("the regions are {}", regions.join(", "))));
        };
        texts.push(text);
    }
    Ok(sorted)
}

fn typed_values(region: &RegionName, texts: &[&str]) -> Result<ValuesByType, Failure> {
    if texts.is_empty() {
        return Err(
            usage(format!("{region} has no value")).hint(format!("add --value {region}=ADDRESS"))
        );
    }
    let mut values: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for text in texts {
        let rtype = WatchedDns::type_of(text);
        let value =
            RecordValue::parse(rtype, text).map_err(|why| usage(format!("--value: {why}")))?;
        if texts.len() > 1 && matches!(value, RecordValue::Alias(_) | RecordValue::Cname(_)) {
            return Err(usage(format!("{value} must be the only value of {region}")));
        }
        values.entry(rtype).or_default().insert(value);
    }
    Ok(values)
}

/// As much of the region's first probe as providers can do.
fn check_from_probes(region: &Region, screen: &mut Screen<'_>) -> Result<OwnCheck, Failure> {
    let first = region
        .probes
        .iter()
        .find_map(|probe| Some((&*probe.check, probe.check.target()?)));
    let (check, is_whole) = match first {
        None => return Err(cannot_be_checked(&region.name, "no probe has an address")),
        Some((Check::Http(http), target)) => {
            if !http.statuses.contains(&200) || http.redirects > 0 {
                return Err(cannot_be_checked(
                    &region.name,
                    "its probe may pass without status 200",
                ));
            }
            let has_credentials = http
                .tls
                .as_ref()
                .is_some_and(|tls| tls.client_certificate.is_some());
            if has_credentials || !http.access.is_open() || http.is_http2 || http.method == "POST" {
                return Err(cannot_be_checked(
                    &region.name,
                    "its probe needs more than a plain request",
                ));
            }
            // Each provider has its own rules for quoting and length. A plain text is safe with all.
            let is_plain = |text: &&String| {
                text.len() <= 100
                    && text
                        .chars()
                        .all(|c| c.is_ascii_alphanumeric() || " .,:_-".contains(c))
            };
            let check = OwnCheck::Http {
                url: Url {
                    tls: http.tls.is_some(),
                    target: target.clone(),
                    path: http.path.clone(),
                },
                host: http.host.clone().filter(|host| *host != target.host),
                body: http.body.as_ref().filter(is_plain).cloned(),
            };
            let is_whole = !http.needs_json()
                && http.headers.is_empty()
                && http.body.iter().all(|it| is_plain(&it));
            (check, is_whole)
        }
        Some((Check::Tcp(tcp), target)) => (OwnCheck::Tcp(target.clone()), tcp.expect.is_none()),
        Some((_, target)) => (OwnCheck::Tcp(target.clone()), false),
    };
    if !is_whole || region.probes.len() > 1 {
        screen.warn(format!(
            "the provider checks less of {} than its probes do, so it may see that region alive while it is down: let {} fail \
             with an error status or a closed port, or use --check",
            region.name,
            check.target()
        ));
    }
    Ok(check)
}
