//! `quoratectl service init`: a service file from what DNS answers today, a standby, and a probe that passes.

mod draft;
mod health_check;
mod listing;
mod many;
mod provider;
mod regions;
mod subzone;

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use self::draft::Draft;
use self::health_check::Given;
use self::regions::{region_names, regions};
use crate::local_probes::{LocalProbes, service_of};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::lookup::LookupOptions;
use quorate_client::output::{Output, Screen, some_of};
use quorate_client::{connect, files, terminal};
use quorate_rules::{DomainName, ProviderName, RegionName, ServiceName};
use quorate_service_file::starter::{self, Starter, Values};

const USUAL_PROVIDER: &str = "main";
/// Resolvers keep a dead region's address for the TTL, so a longer one is lowered.
const LONGEST_TTL: u32 = 60;

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  quoratectl service init app.example.com\n  \
    quoratectl service init app.example.com --standby 192.0.2.20 --primary-name eu --standby-name us\n  \
    quoratectl service init example.com example.org --standby 192.0.2.20 --into services"
)]
pub struct Arguments {
    /// The name that your users open
    name: DomainName,
    /// With --into: further names or zones
    #[arg(value_name = "MORE", requires = "into")]
    more_names: Vec<DomainName>,
    /// Adds all names of these zones with the same addresses to this directory
    #[arg(long, value_name = "DIR", conflicts_with = "file")]
    into: Option<PathBuf>,
    /// With --into: a name for these servers [default: the first label]
    #[arg(long, value_name = "NAME", requires = "into")]
    servers: Option<ServiceName>,
    /// A standby's addresses, with commas, or its host name. Once for each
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
    /// Another name of the zone that moves with it, such as its www
    #[arg(long, value_name = "NAME")]
    also: Vec<DomainName>,
    /// The provider's name in the nodes' files. If main lacks the zone, the one that has it is taken
    #[arg(long, value_name = "NAME", default_value = USUAL_PROVIDER)]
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

/// A name as DNS has it now.
#[derive(Clone)]
struct Found {
    zone: DomainName,
    values: Values,
    /// For the file.
    ttl: u32,
}

pub(super) async fn run(
    arguments: Arguments,
    connection: connect::Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let session = connection.session().ok();
    let session = session.as_ref();
    if let Some(directory) = &arguments.into {
        return Box::pin(many::run(&arguments, directory, session, screen)).await;
    }

    let name = &arguments.name;
    let service = service_name(&arguments);
    let file = arguments
        .file
        .clone()
        .unwrap_or_else(|| format!("{service}.toml").into());
    let given = Given::parse(arguments.probe.as_deref(), name)?;
    // Before any question, but a file that is begun would outlive Ctrl-C.
    drop(files::create(&file)?);

    let found = look_up(&arguments, name, screen).await?;
    let mut draft = new_draft(&arguments, &found, screen)?;
    add_other_names(&arguments, &found.values, &mut draft.starter, screen).await?;

    let probes = LocalProbes::default();
    let url = draft.find_url(&probes, &given, screen).await?;
    let (mut starter, probes_pass) = draft.try_out(&probes, &url, &given, screen).await?;

    if starter.provider.as_str() == USUAL_PROVIDER {
        let record = &service_of(&starter)?.records[0];
        starter.provider = provider::find(session, record, screen).await?;
    }
    mention_neighbours(session, &starter, screen).await?;
    subzone::advise(session, &service_of(&starter)?, screen).await?;
    let mut new = files::create(&file)?;
    write!(new, "{starter}").map_err(|error| files::cannot("write", &file, error))?;
    files::finish(new, &file)?;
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

fn service_name(arguments: &Arguments) -> ServiceName {
    let given = arguments.service.clone();
    given.unwrap_or_else(|| starter::service_name(&arguments.name))
}

/// The service of the first name. A person is asked for what the options leave out.
fn new_draft(
    arguments: &Arguments,
    found: &Found,
    screen: &mut Screen<'_>,
) -> Result<Draft, Failure> {
    let regions = regions(arguments, found.values.clone())?;
    let names = region_names(arguments, &regions, screen)?;
    Ok(Draft {
        regions: names.into_iter().zip(regions).collect(),
        asks_ipv6: true,
        starter: Starter {
            service: service_name(arguments),
            provider: arguments.provider.clone(),
            zone: found.zone.clone(),
            name: arguments.name.clone(),
            other_names: vec![],
            ttl: found.ttl,
            regions: vec![],
            remarks: vec![],
            is_laravel: false,
        },
    })
}

/// Says which other names of the zone run on the same servers, if the provider lists them.
async fn mention_neighbours(
    session: Option<&connect::Session>,
    starter: &Starter,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let listed = listing::list(session, &starter.provider, &starter.zone).await;
    let mut names = listed.unwrap_or_default();
    names.retain(|name, values| {
        let is_in_file = *name == starter.name || starter.other_names.contains(name);
        !is_in_file && listing::runs_in(values, &starter.regions[0].values)
    });
    let names: Vec<_> = names.keys().map(ToString::to_string).collect();
    if !names.is_empty() {
        screen.progress(&format!(
            "these servers also have {}: with --into DIR, this command writes a service for each name",
            some_of(&names)
        ))?;
    }
    Ok(())
}

async fn look_up(
    arguments: &Arguments,
    name: &DomainName,
    screen: &mut Screen<'_>,
) -> Result<Found, Failure> {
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
    let values = records
        .into_iter()
        .map(|(rtype, rrset)| (rtype, rrset.values))
        .collect();
    Ok(Found {
        zone: present.zone,
        values,
        ttl: ttl.clamp(1, LONGEST_TTL),
    })
}

/// The names of `--also`. A person is asked about a `www` with the same addresses, and a script gets a warning.
async fn add_other_names(
    arguments: &Arguments,
    answered: &Values,
    starter: &mut Starter,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let zone = &starter.zone;
    if let Some(other) = arguments.also.iter().find(|other| !other.is_in(zone)) {
        return Err(usage(format!("--also: {other} is not in the zone {zone}")));
    }
    starter.other_names.clone_from(&arguments.also);
    let sibling = starter.name.www_sibling(zone);
    let Some(sibling) = sibling.filter(|it| !answered.is_empty() && !arguments.also.contains(it))
    else {
        return Ok(());
    };
    let found = arguments.lookup.find(&sibling).await.ok();
    let records = found.and_then(|it| it.records.ok()).unwrap_or_default();
    let values = records
        .into_iter()
        .map(|(rtype, rrset)| (rtype, rrset.values));
    if !listing::shares_a_value(answered, &values.collect()) {
        return Ok(());
    }

    let fact = format!("{sibling} has the same address");
    if terminal::is_person() && screen.format == Output::Table {
        let question = format!("{fact}. Move it too");
        let answer = terminal::answer(None, "--also", &question, Some("yes".to_owned()));
        if answer.map_err(usage)?.to_lowercase().starts_with('y') {
            starter.other_names.push(sibling);
        }
    } else {
        screen.warn(format!(
            "{fact}, and this file does not move it: add --also {sibling}"
        ));
        starter.remarks.push(format!(
            "{fact}. If it is the same site, add a [[record]] for it."
        ));
    }
    Ok(())
}
