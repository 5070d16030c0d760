//! The rules for regions and the values that they give to records.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::fields::{MAX_REGIONS, MAX_VALUES, RegionDraft};
use super::findings::Findings;
use super::record::Records;
use super::{probe, table};
use quorate_base::problem::Path;
use quorate_rules::{Check, Probe, RecordType, RecordValue, Region, RegionName, Table};

type Values = BTreeMap<RecordType, BTreeSet<RecordValue>>;

/// A region as far as it could be read, so that problems between regions are reported together with those within one.
struct Parts {
    name: Option<RegionName>,
    values: Option<Values>,
    probes: Option<Vec<Probe>>,
    need: Option<usize>,
    min_up: Option<usize>,
    dynamodb: Option<Table>,
    /// Whether the draft has one, valid or not.
    dynamodb_written: bool,
}

impl Parts {
    fn complete(self) -> Option<Region> {
        if self.dynamodb_written && self.dynamodb.is_none() {
            return None;
        }
        Some(Region {
            name: self.name?,
            values: self.values?,
            probes: self.probes?,
            need: self.need,
            min_up: self.min_up,
            dynamodb: self.dynamodb,
        })
    }

    /// The region's name in a message about another one.
    fn called(&self, index: usize) -> String {
        self.name.as_ref().map_or_else(
            || format!("number {}", index + 1),
            |name| format!("`{name}`"),
        )
    }

    fn has_address(&self, address: IpAddr) -> bool {
        self.values
            .iter()
            .flat_map(|values| values.values().flatten())
            .any(|value| value.address() == Some(address))
    }
}

/// The regions in the order of the draft; `None` where one is refused.
pub(super) fn validate(
    drafts: &[RegionDraft],
    records: &Records,
    findings: &mut Findings,
) -> Vec<Option<Region>> {
    let list = Path::default().key("region");
    if drafts.len() < 2 {
        let message = format!(
            "a service needs at least two regions to fail over between, not {}",
            drafts.len()
        );
        findings.problem(&list, message).hint =
            Some("add [[region]] in order of preference".to_owned());
    }
    if drafts.len() > MAX_REGIONS {
        findings.problem(
            &list,
            format!(
                "{} regions are more than the {MAX_REGIONS} that a service may have",
                drafts.len()
            ),
        );
    }
    let mut regions = Vec::new();
    for (i, draft) in drafts.iter().enumerate().take(MAX_REGIONS) {
        let path = list.index(i);
        regions.push(Parts {
            name: findings.required::<RegionName>(&path.key("name"), draft.name.as_deref()),
            values: values(&path.key("values"), &draft.values, records, findings),
            probes: probe::validate(&path.key("probe"), &draft.probes, records, findings),
            need: need(&path, draft, findings),
            min_up: draft
                .min_up
                .map(|written| usize::try_from(written).unwrap_or(0)),
            dynamodb: draft
                .dynamodb
                .as_ref()
                .and_then(|draft| table::validate(&path.key("dynamodb"), draft, findings)),
            dynamodb_written: draft.dynamodb.is_some(),
        });
    }
    for (i, region) in regions.iter().enumerate() {
        probes_of_another_table(&list.index(i), region, findings);
        for (j, earlier) in regions[..i].iter().enumerate() {
            compare(&list.index(i), region, &list.index(j), earlier, j, findings);
        }
        for (j, other) in regions.iter().enumerate().filter(|(j, _)| *j != i) {
            probes_of_another(
                (&list.index(i), region, i),
                (&list.index(j), other, j),
                findings,
            );
        }
    }
    ungated(&list, &regions, findings);
    regions.into_iter().map(Parts::complete).collect()
}

/// `None` if all probes must pass.
fn need(region: &Path, draft: &RegionDraft, findings: &mut Findings) -> Option<usize> {
    let written = draft.need?;
    let all = draft.probes.len();
    let need = usize::try_from(written)
        .ok()
        .filter(|need| (1..=all).contains(need));
    if need.is_none() && all > 0 {
        let message =
            format!("{written} is not between 1 and {all}, the number of the region's probes");
        findings.problem(&region.key("need"), message).because = vec![region.key("probe")];
    }
    need.filter(|need| *need < all)
}

/// The region's values: at least one for each type in use, and none for other types.
fn values(
    at: &Path,
    drafts: &BTreeMap<String, Vec<String>>,
    records: &Records,
    findings: &mut Findings,
) -> Option<Values> {
    let before = findings.count();
    let mut values = Values::new();
    for (key, texts) in drafts {
        let at = at.key(key);
        let Some(rtype) = findings.parsed::<RecordType>(&at, key) else {
            continue;
        };
        if records.surely_unused(rtype) {
            findings
                .problem(
                    &at,
                    format!("no record of this service has the type {rtype}"),
                )
                .hint = Some(format!(
                "add a [[record]] with type = \"{rtype}\", or leave these values out"
            ));
            continue;
        }
        values.insert(rtype, values_of(&at, rtype, texts, findings));
    }
    for (rtype, needed_by) in records.types() {
        let key = rtype.to_string();
        if !drafts.contains_key(&key) {
            let message =
                format!("the region has no value for {rtype}: the record would be left empty");
            let problem = findings.problem(&at.key(&key), message);
            problem.hint = Some(format!("add values = {{ {rtype} = [\"…\"] }}"));
            problem.because = vec![needed_by.clone()];
        }
    }
    (findings.count() == before).then_some(values)
}

fn values_of(
    at: &Path,
    rtype: RecordType,
    texts: &[String],
    findings: &mut Findings,
) -> BTreeSet<RecordValue> {
    let mut values = BTreeSet::new();
    if texts.is_empty() {
        findings.problem(
            at,
            format!("the region has no value for {rtype}: the record would be left empty"),
        );
    }
    if texts.len() > MAX_VALUES {
        findings.problem(
            at,
            format!(
                "{} values are more than the {MAX_VALUES} that a record may have",
                texts.len()
            ),
        );
    }
    if rtype == RecordType::Cname && texts.len() > 1 {
        findings.problem(
            at,
            format!(
                "a CNAME has exactly one value, not {} (RFC 2181 §10.1)",
                texts.len()
            ),
        );
    }
    for (i, text) in texts.iter().enumerate().take(MAX_VALUES) {
        let at = at.index(i);
        match RecordValue::parse(rtype, text) {
            Err(error) => drop(findings.problem(&at, error.to_string())),
            Ok(value) if reaches_nobody(&value) => {
                findings.problem(&at, format!("{value} is not the address of one host"));
            }
            Ok(value) => {
                if values.contains(&value) {
                    findings.problem(&at, format!("{value} is there already"));
                }
                values.insert(value);
            }
        }
    }
    if values.len() > 1
        && values
            .iter()
            .any(|value| matches!(value, RecordValue::Alias(_)))
    {
        findings.problem(at, "an alias must be the only value");
    }
    values
}

/// Addresses that no client can connect to.
fn reaches_nobody(value: &RecordValue) -> bool {
    match value {
        RecordValue::A(address) => {
            address.is_unspecified() || address.is_multicast() || address.is_broadcast()
        }
        RecordValue::Aaaa(address) => address.is_unspecified() || address.is_multicast(),
        _ => false,
    }
}

/// What must differ between two regions, and what must not.
fn compare(
    path: &Path,
    region: &Parts,
    other: &Path,
    earlier: &Parts,
    index: usize,
    findings: &mut Findings,
) {
    if let Some(name) = &region.name
        && region.name == earlier.name
    {
        findings
            .problem(
                &path.key("name"),
                format!("there is a region `{name}` already"),
            )
            .because = vec![other.key("name")];
    }
    if region
        .values
        .as_ref()
        .is_some_and(|values| !values.is_empty())
        && region.values == earlier.values
    {
        let message = format!(
            "the same values as region {}: a switch would change nothing",
            earlier.called(index)
        );
        findings.problem(&path.key("values"), message).because = vec![other.key("values")];
    }
    if let (Some(table), Some(first)) = (&region.dynamodb, &earlier.dynamodb)
        && table.table != first.table
    {
        let message = format!(
            "the table is `{}` in region {}",
            first.table,
            earlier.called(index)
        );
        let problem = findings.problem(&path.key("dynamodb").key("table"), message);
        problem.hint = Some("a global table has the same name in all its regions".to_owned());
        problem.because = vec![other.key("dynamodb").key("table")];
    }
}

/// A probe that asks another region's address says nothing about its own: a copy-and-paste mistake that would show on the day of
/// an outage.
fn probes_of_another(
    this: (&Path, &Parts, usize),
    other: (&Path, &Parts, usize),
    findings: &mut Findings,
) {
    let (path, region, index) = this;
    let (other_path, other, other_index) = other;
    for (i, probe) in region.probes.iter().flatten().enumerate() {
        let at = path.key("probe").index(i);
        let target = probe.check.target();
        if let Some(Ok(address)) = target.map(|target| target.host.parse::<IpAddr>())
            && other.has_address(address)
            && !region.has_address(address)
        {
            let (name, owner) = (region.called(index), other.called(other_index));
            let message =
                format!("region {name} is probed at {address}, an address of region {owner}");
            findings.problem(&at, message).because =
                vec![path.key("values"), other_path.key("values")];
        }
        if index > other_index
            && other
                .probes
                .iter()
                .flatten()
                .any(|theirs| theirs.check == probe.check)
        {
            let message = format!(
                "region {} has the same probe: it cannot tell the two apart",
                other.called(other_index)
            );
            findings.warn(&at, message);
        }
    }
}

/// A probe of the table in another AWS region than the gates' is a mistake of the same kind.
fn probes_of_another_table(path: &Path, region: &Parts, findings: &mut Findings) {
    let Some(table) = &region.dynamodb else {
        return;
    };
    for (i, probe) in region.probes.iter().flatten().enumerate() {
        if let Check::Dynamodb(check) = &*probe.check
            && check.table.table == table.table
            && check.table.region != table.region
        {
            let message = format!(
                "the table is probed in {}, and this region has it in {}",
                check.table.region, table.region
            );
            findings
                .problem(&path.key("probe").index(i), message)
                .because = vec![path.key("dynamodb").key("region")];
        }
    }
}

/// A region without a table has no gates. That may be intended, or forgotten.
fn ungated(list: &Path, regions: &[Parts], findings: &mut Findings) {
    let some_have = regions.iter().any(|region| region.dynamodb_written);
    for (i, _) in regions
        .iter()
        .enumerate()
        .filter(|(_, region)| some_have && !region.dynamodb_written)
    {
        findings.warn(
            &list.index(i),
            "this region has no dynamodb table while others have: its gates always pass",
        );
    }
}
