//! The regions of a new service, from DNS, the options and the person at the terminal.

use super::Arguments;
use quorate_client::failure::{Failure, usage};
use quorate_client::output::{Output, Screen};
use quorate_client::terminal;
use quorate_rules::{RecordType, RegionName};
use quorate_service_file::starter::{self, Values};

/// The values of the primary and of each standby.
pub(super) fn regions(arguments: &Arguments, answered: Values) -> Result<Vec<Values>, Failure> {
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
pub(super) fn region_names(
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
pub(super) fn values(text: &str) -> Result<Values, Failure> {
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
