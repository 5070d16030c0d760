//! From the bytes of a file to what it proves, or to everything that is wrong with it. Pure: no cluster, no clock.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::outline::{Comparison, Outline, parse_part};
use super::{FORMAT, Fault, VERSION, judge::judge, sums};
use quorate_rules::{Hash, RulesVersion, Service, Switch, digest};
use quorate_service_file as service_file;
use quorate_stored::upgrade::NewerFormat;

/// The content of a file that verifies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// The hash of the whole file.
    pub hash: Hash,
    /// The cluster that made it.
    pub cluster: String,
    /// The node that exported it.
    pub node: u64,
    /// Its services by name.
    pub services: BTreeMap<String, ServiceSummary>,
}

/// The evidence of one service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ServiceSummary {
    /// The epochs of its bundles, the oldest first.
    pub epochs: Vec<u64>,
    /// The hash of the last bundle.
    pub head: Option<Hash>,
    /// The hash of the bundle before the first one here; `None` if the chain begins here.
    pub anchor: Option<Hash>,
    /// The hashes of its bundles, the oldest first.
    pub hashes: Vec<Hash>,
    /// The epoch that was still open, and so is not in the file.
    pub open: Option<u64>,
    /// The epochs that an earlier release decided, or whose service file only it accepts. Their hashes are checked, their rules not.
    pub not_judged: Vec<u64>,
}

/// The service files by their hash; `None` for one that this release does not accept.
type Files = BTreeMap<Hash, Option<Service>>;

#[derive(Deserialize)]
struct Header {
    cluster: String,
    node: u64,
}

#[derive(Deserialize)]
struct Chain {
    bundles: Vec<Map<String, Value>>,
    head: Option<Hash>,
    open: Option<u64>,
}

impl Chain {
    /// Moves the bundles over. `Deserialize` would build each of them again.
    fn of(mut chain: Value) -> serde_json::Result<Self> {
        let mut bundles = vec![];
        let all = chain.get_mut("bundles").and_then(Value::as_array_mut);
        for bundle in all.into_iter().flatten() {
            bundles.extend(bundle.as_object_mut().map(std::mem::take));
        }
        let mut checked = Self::deserialize(chain)?;
        checked.bundles = bundles;
        Ok(checked)
    }
}

#[derive(Deserialize)]
struct Link {
    service: String,
    epoch: u64,
    previous: Option<Hash>,
    hash: Hash,
    rules_version: Option<RulesVersion>,
}

/// Verifies a file.
///
/// # Errors
/// Everything that is wrong with it, the most exact places first.
pub fn verify(bytes: &[u8]) -> Result<Summary, Vec<Fault>> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let valid = bytes.get(..error.valid_up_to()).unwrap_or_default();
        vec![Fault::new(end_of(valid), "not UTF-8")]
    })?;
    let outline = Outline::parse(text).map_err(|fault| vec![fault])?;
    let version = outline.fields.get("version").and_then(Value::as_u64);
    // Nothing else is known about a later version, so nothing else can be a fault.
    if let Some(version) = version.filter(|version| *version > u64::from(VERSION)) {
        let newer = NewerFormat::version(version).to_string();
        return Err(vec![Fault::new("/version", newer)]);
    }

    let mut faults = vec![];
    if outline
        .fields
        .get("format")
        .is_none_or(|format| format != FORMAT)
    {
        faults.push(Fault::new(
            "/format",
            format!("this program reads `{FORMAT}`"),
        ));
    }
    if version.is_none_or(|version| version == 0) {
        faults.push(Fault::new(
            "/version",
            format!("this program reads versions 1 to {VERSION}"),
        ));
    }
    let mut comparison = Comparison::new(bytes);
    let services =
        check_content(&outline, &mut comparison, &mut faults).map_err(|fault| vec![fault])?;
    if let Some(same) = comparison.finish() {
        let what = "not as it was exported: every byte counts, also blanks and the order of keys";
        faults.push(Fault::new(end_of(&bytes[..same]), what));
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    summarise(&outline.fields, services).ok_or_else(|| vec![Fault::of_other_file()])
}

/// Whether a file with this start can be evidence. Each export begins with the field `exported`.
pub fn begins(start: &[u8]) -> bool {
    let text = String::from_utf8_lossy(start);
    text.contains("\"exported\"") || text.contains(FORMAT)
}

/// Where a text ends, as editors count.
fn end_of(text: &[u8]) -> String {
    let line = text.split(|byte| *byte == b'\n').count();
    let column = text.iter().rev().take_while(|byte| **byte != b'\n').count() + 1;
    format!("line {line}, column {column}")
}

/// Checks the files, each service and the sums. Fails only if a service cannot be parsed.
fn check_content(
    Outline { fields, chains }: &Outline<'_>,
    comparison: &mut Comparison<'_>,
    faults: &mut Vec<Fault>,
) -> Result<BTreeMap<String, ServiceSummary>, Fault> {
    let files = fields
        .get("files")
        .map(|files| check_files(files, faults))
        .unwrap_or_default();
    let mut computed = quorate_rules::sums(&sums::content(fields));
    let mut services = BTreeMap::new();
    let mut with_faults = vec![];

    comparison.begin_object();
    for (key, field) in fields {
        comparison.key(key);
        if key != "services" || chains.is_empty() {
            comparison.value(field);
            continue;
        }
        computed.remove("/services");
        comparison.begin_object();
        for (name, text) in chains {
            let chain = parse_part(name, text)?;
            comparison.key(name);
            comparison.value(&chain);
            let mut part = json!({ "services": { name: null } });
            part["services"][name] = chain;
            computed.extend(quorate_rules::sums(&part));
            match Chain::of(part["services"][name].take()) {
                Ok(chain) => {
                    let before = faults.len();
                    let mut summary = check_bundles(name, chain.bundles, &files, faults);
                    if faults.len() > before {
                        with_faults.push(format!("/services/{name}/"));
                    }
                    summary.open = chain.open;
                    check_chain_head(name, chain.head.as_ref(), &summary, faults);
                    services.insert(name.clone(), summary);
                }
                Err(error) => {
                    faults.push(Fault::new(name, format!("not a chain of bundles: {error}")))
                }
            }
        }
        comparison.end_object();
    }
    comparison.end_object();

    // The faults in the bundles have more exact places than the sums of the whole document.
    let is_known = |fault: &Fault| {
        with_faults
            .iter()
            .any(|service| fault.at.starts_with(service))
    };
    let of_sums = sums::compare(fields, &computed).into_iter();
    faults.extend(of_sums.filter(|fault| !is_known(fault)));
    Ok(services)
}

fn summarise(
    fields: &Map<String, Value>,
    services: BTreeMap<String, ServiceSummary>,
) -> Option<Summary> {
    let header = Header::deserialize(fields.get("exported")?).ok()?;
    let hash = fields.get("hash")?.as_str()?.to_owned();
    fields.get("services")?.as_object()?;
    Some(Summary {
        hash,
        cluster: header.cluster,
        node: header.node,
        services,
    })
}

/// The service files by their hash.
fn check_files(files: &Value, faults: &mut Vec<Fault>) -> Files {
    let mut services = BTreeMap::new();
    for (hash, text) in files.as_object().into_iter().flatten() {
        let at = format!("/files/{hash}");
        let Some(text) = text.as_str() else {
            faults.push(Fault::new(at, "not a text"));
            continue;
        };
        if digest(text.as_bytes()) != *hash {
            faults.push(Fault::new(&at, "the service file does not have this hash"));
        }
        services.insert(hash.clone(), service_file::parse_stored(text).ok());
    }
    services
}

fn check_bundles(
    name: &str,
    bundles: Vec<Map<String, Value>>,
    files: &Files,
    faults: &mut Vec<Fault>,
) -> ServiceSummary {
    let mut summary = ServiceSummary::default();
    // The switches since the last one that could not be judged.
    let mut earlier: Vec<Switch> = vec![];
    let mut last_rules_version = None;
    for (i, bundle) in bundles.into_iter().enumerate() {
        let epoch = bundle
            .get("epoch")
            .map_or_else(|| "without a number".into(), ToString::to_string);
        let locate =
            |fault: Fault| Fault::new(format!("{name}, epoch {epoch}, {}", fault.at), fault.what);
        let link = Link::deserialize(&bundle);
        let (bundle, changes) = sums::unseal(bundle);
        faults.extend(changes.into_iter().map(locate));
        let link = match link {
            Ok(link) => link,
            Err(error) => {
                faults.push(Fault::new(
                    format!("{name}, bundle {i}"),
                    format!("not a bundle: {error}"),
                ));
                earlier.clear();
                continue;
            }
        };
        if link.service != name {
            faults.push(locate(Fault::new(
                "/service",
                format!("the bundle belongs to `{}`", link.service),
            )));
        }
        match summary.hashes.last() {
            Some(last) if link.previous.as_ref() != Some(last) => {
                faults.push(locate(Fault::new(
                    "/previous",
                    "not the hash of the bundle before it",
                )));
            }
            Some(_) => {}
            None => summary.anchor = link.previous,
        }
        summary.epochs.push(link.epoch);
        summary.hashes.push(link.hash);

        // Rules never go back. Otherwise a forged switch could escape the judge by calling itself old.
        if link.rules_version < last_rules_version {
            faults.push(locate(Fault::new(
                "/rules_version",
                "earlier than that of the bundle before it",
            )));
        }
        last_rules_version = link.rules_version;
        let file = bundle
            .get("evidence")
            .and_then(|evidence| evidence["file"].as_str());
        let has_earlier_file = file
            .and_then(|file| files.get(file))
            .is_some_and(Option::is_none);
        if link
            .rules_version
            .and_then(RulesVersion::cluster_version)
            .is_none()
            || has_earlier_file
        {
            summary.not_judged.push(link.epoch);
            earlier.clear();
            continue;
        }

        let mut switch_faults = vec![];
        match check_switch(&bundle, files, &earlier, &mut switch_faults) {
            Some(switch) => earlier.push(switch),
            None => earlier.clear(),
        }
        if i == 0
            && summary.anchor.is_none()
            && let Some(from) = earlier.last().and_then(|switch| switch.from.as_ref())
        {
            let what = format!("the chain begins here, but the switch left {from}");
            switch_faults.push(Fault::new("/previous", what));
        }
        faults.extend(switch_faults.into_iter().map(locate));
    }
    summary.head = summary.hashes.last().cloned();
    summary
}

fn check_chain_head(
    name: &str,
    head: Option<&Hash>,
    bundles: &ServiceSummary,
    faults: &mut Vec<Fault>,
) {
    // A service whose switches were all forgotten still has the hash of the last one.
    if bundles.head.is_some() && head != bundles.head.as_ref() {
        faults.push(Fault::new(
            format!("{name}, /head"),
            "not the hash of the last bundle",
        ));
    }
}

/// Judges a switch with the cluster's own core.
fn check_switch(
    bundle: &Value,
    files: &Files,
    earlier: &[Switch],
    faults: &mut Vec<Fault>,
) -> Option<Switch> {
    let switch = match Switch::deserialize(bundle) {
        Ok(switch) => switch,
        Err(error) => {
            faults.push(Fault::new("/", format!("not a switch: {error}")));
            return None;
        }
    };
    match files.get(switch.evidence.file()).and_then(Option::as_ref) {
        Some(service) => faults.extend(judge(service, earlier, &switch)),
        None => faults.push(Fault::new(
            "/evidence/file",
            "the export has no service file with this hash",
        )),
    }
    Some(switch)
}

/// Checks that a chain ends in this hash.
///
/// # Errors
/// Where it ends instead.
pub fn check_head(summary: &Summary, service: Option<&str>, wanted: &str) -> Result<(), Fault> {
    let mut services = summary
        .services
        .iter()
        .filter(|(name, _)| service.is_none_or(|wanted| *name == wanted));
    let Some((name, found)) = services.next() else {
        return Err(Fault::new("/services", "the export has no such service"));
    };
    if services.next().is_some() {
        return Err(Fault::new(
            "/services",
            "the export has several services: say SERVICE=HASH",
        ));
    }
    if found.head.as_deref() == Some(wanted) {
        return Ok(());
    }
    let head = found.head.as_deref().unwrap_or("nothing");
    Err(Fault::new(
        format!("{name}, /head"),
        format!("the chain ends in {head}, not in {wanted}"),
    ))
}

/// Checks that each chain continues the one of an earlier export.
///
/// # Errors
/// The services whose chains do not.
pub fn check_continuation(summary: &Summary, earlier: &Summary) -> Result<(), Vec<Fault>> {
    let mut faults = vec![];
    if summary.cluster != earlier.cluster {
        faults.push(Fault::new(
            "/exported/cluster",
            format!("the earlier export is of `{}`", earlier.cluster),
        ));
    }
    for (name, old) in &earlier.services {
        let Some(head) = &old.head else { continue };
        let Some(new) = summary.services.get(name) else {
            faults.push(Fault::new(
                "/services",
                format!("`{name}` is not in this export"),
            ));
            continue;
        };
        if !new.hashes.contains(head) && new.anchor.as_ref() != Some(head) {
            let what = format!(
                "the earlier head {head} is not in this chain: somebody rewrote the chain, or the cluster made so many \
                 switches since then that it forgot this one"
            );
            faults.push(Fault::new(format!("{name}, /head"), what));
        }
    }
    if faults.is_empty() {
        Ok(())
    } else {
        Err(faults)
    }
}
