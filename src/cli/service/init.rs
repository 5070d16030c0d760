//! `quoratectl service init`: a service file from what DNS answers today, a standby, and a probe that passes.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use futures::future::{join_all, try_join_all};
use serde::Serialize;

use crate::local_probes::{LocalProbes, Tried, service_of};
use quorate_base::url::{self, Url};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::lookup::LookupOptions;
use quorate_client::output::{Output, Screen};
use quorate_client::{files, terminal};
use quorate_proto::errors::Violation;
use quorate_rules::{DomainName, ProviderName, RecordType, RegionName, ServiceName, Target};
use quorate_service_file::starter::{self, Starter, StarterProbe, StarterRegion, Values};

/// Where applications say that they are healthy. Laravel has `/up`.
const USUAL_PATHS: [&str; 4] = ["/health", "/up", "/healthz", "/"];
/// Resolvers keep a dead region's address for the TTL, so a longer one is lowered.
const LONGEST_TTL: u32 = 60;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl service init app.example.com\n  \
    quoratectl service init app.example.com --standby 192.0.2.20 --primary-name eu --standby-name us"
)]
pub struct Arguments {
    /// The name that your users open
    name: DomainName,
    /// The standby's addresses, with commas, or its host name. Once for each standby
    #[arg(long, value_name = "VALUES")]
    standby: Vec<String>,
    /// The same for the region that serves now [default: what DNS answers]
    #[arg(long, value_name = "VALUES")]
    primary: Option<String>,
    /// A name for the region that serves now, such as eu
    #[arg(long, value_name = "NAME")]
    primary_name: Option<RegionName>,
    /// A name for the standby, such as us. Once for each standby
    #[arg(long, value_name = "NAME")]
    standby_name: Vec<RegionName>,
    /// A path, or a URL with the name [default: tries /health, /up, /healthz, /]
    #[arg(long, value_name = "PATH|URL")]
    probe: Option<String>,
    /// The provider's name in the nodes' files
    #[arg(long, value_name = "NAME", default_value = "main")]
    provider: ProviderName,
    /// The service's name [default: the first label]
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// The file to create [default: SERVICE.toml]
    #[arg(long)]
    file: Option<PathBuf>,
    #[command(flatten)]
    lookup: LookupOptions,
}

#[derive(Serialize)]
struct Written {
    service: ServiceName,
    file: PathBuf,
    /// Whether every probe passed from this machine.
    probes_pass: bool,
}

pub(super) async fn run(arguments: Arguments, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let name = &arguments.name;
    let service = arguments
        .service
        .clone()
        .unwrap_or_else(|| starter::service_name(name));
    let file = arguments
        .file
        .clone()
        .unwrap_or_else(|| format!("{service}.toml").into());
    let urls = urls_to_try(arguments.probe.as_deref(), name)?;
    // Before any question, but a file that is begun would outlive Ctrl-C.
    drop(files::create(&file)?);

    let present = arguments.lookup.find(name).await?;
    let records = match present.records {
        Ok(records) => records,
        Err(_) if arguments.primary.is_some() => BTreeMap::new(),
        Err(why) => {
            let failure = Failure::new(
                Exit::Unreachable,
                format!("the record of {name} cannot be read: {why}"),
            );
            return Err(failure.hint("give --nameserver, or its addresses with --primary"));
        }
    };
    for (rtype, rrset) in &records {
        screen.progress(&format!(
            "{name} {rtype} in the zone {} answers {rrset}",
            present.zone
        ))?;
    }
    let ttl = records
        .values()
        .map(|rrset| rrset.ttl)
        .min()
        .unwrap_or(LONGEST_TTL);
    if ttl > LONGEST_TTL {
        screen.progress(&format!(
            "the file lowers the TTL to {LONGEST_TTL} s, so that users follow a failover soon"
        ))?;
    }
    let answered = records
        .into_iter()
        .map(|(rtype, rrset)| (rtype, rrset.values))
        .collect();
    let regions = regions(&arguments, answered)?;
    let names = region_names(&arguments, &regions, screen)?;

    let with_url = |url: &Url| Starter {
        service: service.clone(),
        provider: arguments.provider.clone(),
        zone: present.zone.clone(),
        name: name.clone(),
        ttl: ttl.clamp(1, LONGEST_TTL),
        regions: regions
            .iter()
            .zip(&names)
            .map(|(values, name)| region(name, values, url))
            .collect(),
        remarks: vec![],
        is_laravel: false,
    };
    screen.progress("trying probes from this machine")?;
    let (starter, tried) = best(urls.iter().map(with_url).collect(), urls.len() == 1).await?;
    for Tried {
        region,
        probe,
        failure,
    } in &tried
    {
        match failure {
            None => screen.progress(&format!("{region}: {} passes", probe.check))?,
            Some(why) => screen.warn(format!("{region}: {} fails: {why}", probe.check)),
        }
    }

    let mut new = files::create(&file)?;
    write!(new, "{starter}").map_err(|error| files::cannot("write", &file, error))?;
    files::finish(new, &file)?;
    let probes_pass = tried.iter().all(|tried| tried.failure.is_none());
    screen.answer(
        &Written {
            service,
            file,
            probes_pass,
        },
        |written| {
            let file = quorate_base::shell::quote(&written.file.to_string_lossy());
            format!("wrote {file}\nnext: read it, then run `quoratectl service apply {file}`\n")
        },
    )
}

/// What to ask each region, the best first. The host is the name under which the application answers.
fn urls_to_try(given: Option<&str>, name: &DomainName) -> Result<Vec<Url>, Failure> {
    let wrong = |why| {
        usage(format!("--probe: {why}"))
            .hint(format!("write /health or https://{name}:8443/health"))
    };
    let paths = match given {
        Some(path) if path.starts_with('/') => vec![path],
        Some(url) => return Ok(vec![url::parse(url).map_err(wrong)?]),
        None => USUAL_PATHS.to_vec(),
    };
    // No request can name a wildcard.
    let host = name.as_str().replacen('*', "www", 1);
    let urls = paths
        .iter()
        .flat_map(|path| ["https", "http"].map(|scheme| format!("{scheme}://{host}{path}")));
    urls.map(|url| url::parse(&url).map_err(wrong)).collect()
}

/// The values of the primary and of each standby.
fn regions(arguments: &Arguments, answered: Values) -> Result<Vec<Values>, Failure> {
    let name = &arguments.name;
    let primary = if answered.is_empty() || arguments.primary.is_some() {
        let question = format!("There is no record {name} yet. Address of the primary region");
        values(
            &terminal::answer(arguments.primary.clone(), "--primary", &question, None)
                .map_err(usage)?,
        )?
    } else {
        answered
    };
    let mut standbys = arguments.standby.clone();
    if standbys.is_empty() {
        let question = format!("Where traffic goes in an outage, as {}", wanted(&primary));
        standbys.push(terminal::answer(None, "--standby", &question, None).map_err(usage)?);
    }

    let mut regions = vec![primary];
    for text in standbys {
        let (standby, primary) = (values(&text)?, &regions[0]);
        // Users of a type that is left out would stay on the dead region.
        if !standby.keys().eq(primary.keys()) {
            return Err(usage(format!(
                "the standby `{text}` needs {}, as {name} has",
                wanted(primary)
            )));
        }
        if standby
            .iter()
            .any(|(rtype, values)| !values.is_disjoint(&primary[rtype]))
        {
            return Err(usage(format!(
                "the primary region has an address of the standby `{text}`"
            ))
            .hint("give the primary's own addresses with --primary"));
        }
        regions.push(standby);
    }
    Ok(regions)
}

/// A name for each region. A script that gives none gets `primary` and `standby`.
fn region_names(
    arguments: &Arguments,
    regions: &[Values],
    screen: &mut Screen<'_>,
) -> Result<Vec<RegionName>, Failure> {
    if arguments.standby_name.len() >= regions.len() {
        return Err(usage("there are more names than standbys")
            .hint("give --standby-name once for each --standby"));
    }
    let can_ask = terminal::is_person() && screen.format == Output::Table;
    let mut names = vec![];
    let mut has_default = false;
    for (index, values) in regions.iter().enumerate() {
        let (given, option, examples) = match index {
            0 => (
                arguments.primary_name.as_ref(),
                "--primary-name",
                "eu or paris",
            ),
            _ => (
                arguments.standby_name.get(index - 1),
                "--standby-name",
                "us or oslo",
            ),
        };
        let name: RegionName = if given.is_some() || can_ask {
            let address: String = values
                .values()
                .flatten()
                .take(1)
                .map(ToString::to_string)
                .collect();
            let question = format!("Name of the region at {address}, such as {examples}");
            terminal::answer(given.cloned(), option, &question, None).map_err(usage)?
        } else {
            has_default = true;
            starter::region_name(index).parse().expect("it is a name")
        };
        if names.contains(&name) {
            return Err(usage(format!("two regions have the name `{name}`")));
        }
        names.push(name);
    }
    if has_default {
        screen.warn(
            "name the regions after their places before you apply the file, because an active region cannot be renamed. \
             --primary-name and --standby-name set the names".to_owned()
        );
    }
    Ok(names)
}

fn wanted(values: &Values) -> &'static str {
    match values.keys().collect::<Vec<_>>()[..] {
        [RecordType::A] => "an IPv4 address",
        [RecordType::Aaaa] => "an IPv6 address",
        [RecordType::Cname] => "a host name",
        _ => "an IPv4 and an IPv6 address with a comma",
    }
}

/// `198.51.100.20, 2001:db8::20`
fn values(text: &str) -> Result<Values, Failure> {
    let mut values = Values::new();
    for host in text.split([',', ' ']).filter(|host| !host.is_empty()) {
        let (rtype, value) = starter::value_for(host).ok_or_else(|| {
            usage(format!("`{host}` is neither an address nor a host name"))
                .hint("a port or a path belongs to --probe")
        })?;
        values.entry(rtype).or_default().insert(value);
    }
    Ok(values)
}

/// A region with one probe for each value of its first type. Many machines have no IPv6.
fn region(name: &RegionName, values: &Values, url: &Url) -> StarterRegion {
    let (scheme, usual_port) = if url.tls {
        ("https", 443)
    } else {
        ("http", 80)
    };
    let probe = |host: String| {
        let target = Target {
            host,
            port: url.target.port,
        }
        .to_string();
        let target = target.trim_end_matches(&format!(":{usual_port}"));
        StarterProbe {
            url: format!("{scheme}://{target}{}", url.path),
            host: Some(url.target.host.clone()),
            insecure: false,
        }
    };
    let hosts = values.values().take(1).flatten();
    StarterRegion {
        name: Some(name.clone()),
        values: values.clone(),
        probes: hosts
            .map(|value| probe(value.to_string().trim_end_matches('.').to_owned()))
            .collect(),
    }
}

/// The first file whose probes pass at the primary. A later one that passes at the standby too would hide a sick standby.
async fn best(
    mut starters: Vec<Starter>,
    is_given: bool,
) -> Result<(Starter, Vec<Tried>), Failure> {
    let probes = LocalProbes::default();
    let recognise = async |starter: &mut Starter| {
        let first = &service_of(starter)?.regions[0].probes[0];
        starter.is_laravel = probes.finds_laravel(first).await;
        service_of(starter)
    };
    let services = try_join_all(starters.iter_mut().map(recognise)).await?;
    let results = join_all(services.iter().map(|service| probes.run(service))).await;

    let passing = results.iter().position(|tried| tried[0].failure.is_none());
    let Some(index) = passing.or(is_given.then_some(0)) else {
        let mut failure = Failure::new(
            Exit::Refused,
            "no probe passes at the primary region, so nothing was written",
        );
        let line = |tried: &Vec<Tried>| Violation {
            field: tried[0].probe.check.to_string(),
            description: tried[0].failure.clone().unwrap_or_default(),
        };
        failure.more.violations = results.iter().map(line).collect();
        return Err(failure.hint("give --probe the whole URL at which your application answers; the file is then written even if that fails"));
    };
    Ok(starters
        .into_iter()
        .zip(results)
        .nth(index)
        .expect("each file has its results"))
}
