//! The rules for `[dns]`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use super::fields::{DnsDraft, Draft, MAX_VALUES};
use super::findings::Findings;
use super::mode::Mode;
use quorate_base::problem::Path;
use quorate_base::url;
use quorate_rules::{
    DomainName, PUBLICATION_LIMIT, RecordValue, RegionName, ValuesByType, WatchedDns, clip,
};

const MAX_NAMES: usize = 16;
const MAX_NAMESERVERS: usize = 16;

pub(super) fn validate(file: &Draft, mode: Mode, findings: &mut Findings) -> Option<WatchedDns> {
    let draft = file.dns.as_ref()?;
    let path = Path::default().key("dns");
    if mode != Mode::Answer {
        findings
            .problem(&path, "[dns] is only for mode = \"answer\"")
            .hint = Some("remove it: Quorate reads each [[record]] at its provider".to_owned());
        return None;
    }

    let zone = findings.required::<DomainName>(&path.key("zone"), draft.zone.as_deref());
    let names = names(&path.key("names"), &draft.names, zone.as_ref(), findings);
    let values = values(&path.key("values"), file, draft, findings);
    let nameservers = nameservers(&path.key("nameservers"), &draft.nameservers, findings);
    let max_delay = findings.span(
        &path.key("max_delay"),
        draft.max_delay,
        PUBLICATION_LIMIT,
        Duration::from_secs(5),
        Duration::from_hours(1),
    );
    Some(WatchedDns {
        zone: zone?,
        names,
        values,
        nameservers,
        max_delay,
    })
}

fn names(
    at: &Path,
    texts: &[String],
    zone: Option<&DomainName>,
    findings: &mut Findings,
) -> BTreeSet<DomainName> {
    if !(1..=MAX_NAMES).contains(&texts.len()) {
        findings.problem(
            at,
            format!("`names` needs 1 to {MAX_NAMES} names, not {}", texts.len()),
        );
    }
    let mut names = BTreeSet::new();
    for (i, text) in texts.iter().enumerate().take(MAX_NAMES) {
        let Some(name) = findings.parsed::<DomainName>(&at.index(i), text) else {
            continue;
        };
        if let Some(zone) = zone.filter(|zone| !name.is_in(zone)) {
            let message = format!("`{name}` lies outside of the zone `{zone}`");
            findings.problem(&at.index(i), message).hint =
                Some("write the whole name, with its zone".to_owned());
        }
        names.insert(name);
    }
    names
}

fn values(
    at: &Path,
    file: &Draft,
    draft: &DnsDraft,
    findings: &mut Findings,
) -> BTreeMap<RegionName, ValuesByType> {
    let regions: BTreeSet<RegionName> = file
        .regions
        .iter()
        .filter_map(|region| region.name.as_ref()?.parse().ok())
        .collect();
    for key in draft
        .values
        .keys()
        .filter(|key| !regions.contains(key.as_str()))
    {
        findings.problem(
            &at.key(key),
            format!("the service has no region `{}`", clip(key, 63)),
        );
    }

    let mut all = BTreeMap::<RegionName, ValuesByType>::new();
    for region in regions {
        let at = at.key(region.as_str());
        let texts = draft.values.get(region.as_str());
        let Some(values) = values_of(&at, &region, texts.map_or(&[], Vec::as_slice), findings)
        else {
            continue;
        };
        if let Some((other, _)) = all.iter().find(|(_, theirs)| **theirs == values) {
            findings.problem(
                &at,
                format!("{other} has the same values, so a switch would move nothing"),
            );
        } else if let Some((other, theirs)) = all.first_key_value()
            && !theirs.keys().eq(values.keys())
        {
            findings.problem(
                &at,
                format!("{other} and {region} have values of different types"),
            );
        }
        all.insert(region, values);
    }
    all
}

fn values_of(
    at: &Path,
    region: &RegionName,
    texts: &[String],
    findings: &mut Findings,
) -> Option<ValuesByType> {
    let problems_before = findings.count();
    if !(1..=MAX_VALUES).contains(&texts.len()) {
        findings.problem(
            at,
            format!(
                "{region} needs 1 to {MAX_VALUES} values, not {}",
                texts.len()
            ),
        );
    }
    let mut values = ValuesByType::new();
    for (i, text) in texts.iter().enumerate().take(MAX_VALUES) {
        let rtype = WatchedDns::type_of(text);
        match RecordValue::parse(rtype, text) {
            Err(error) => {
                findings.problem(&at.index(i), error.to_string());
            }
            Ok(value) if value.address().is_none() && texts.len() > 1 => {
                findings.problem(
                    &at.index(i),
                    format!("{value} must be the only value of {region}"),
                );
            }
            Ok(value) => {
                values.entry(rtype).or_default().insert(value);
            }
        }
    }
    (findings.count() == problems_before).then_some(values)
}

/// Only addresses, so that a node can hold them against the networks that its probes may reach.
fn nameservers(at: &Path, texts: &[String], findings: &mut Findings) -> Vec<SocketAddr> {
    if texts.len() > MAX_NAMESERVERS {
        findings.problem(
            at,
            format!(
                "{} nameservers are more than {MAX_NAMESERVERS}",
                texts.len()
            ),
        );
    }
    let parse = |text: &str| {
        let target = url::target(text, Some(53)).ok()?;
        Some(SocketAddr::new(target.host.parse().ok()?, target.port))
    };
    let mut addresses = vec![];
    for (i, text) in texts.iter().enumerate().take(MAX_NAMESERVERS) {
        if let Some(address) = parse(text) {
            addresses.push(address);
        } else {
            let message = format!("`{}` is not the address of a nameserver", clip(text, 80));
            findings.problem(&at.index(i), message).hint =
                Some("write 192.0.2.53, 192.0.2.53:5300 or [2001:db8::53]".to_owned());
        }
    }
    addresses
}
