//! The rules for records that hold more or less than one region: `active = "all"`, `min_up`, and a probe's `address`.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::{Draft, MAX_VALUES};
use super::findings::Findings;
use super::mode::Mode;
use quorate_base::problem::Path;
use quorate_rules::{Family, RecordType, RecordValue, Region};

pub(super) fn check_active_active(
    draft: &Draft,
    mode: Mode,
    regions: &[Option<Region>],
    findings: &mut Findings,
) {
    let at = Path::default().key("policy").key("active");
    let mut refuse = |why: &str, hint: &str| {
        findings
            .problem(&at, format!("not all regions can be active: {why}"))
            .hint = Some(hint.to_owned());
    };
    if mode == Mode::Answer {
        refuse(
            "with mode = \"answer\", the provider's health checks choose one region",
            "give the service a [[record]], and remove `mode`",
        );
    }
    if draft.policy.has("practice") {
        refuse(
            "a practice needs a standby",
            "remove `practice`; `quoratectl region drain REGION --reason TEXT --for TIME` tests the loss of a region",
        );
    }
    if !draft.guards.is_empty() {
        refuse(
            "guards are for rollouts, which need a standby",
            "remove every [[guard]]",
        );
    }

    let mut by_type: BTreeMap<RecordType, Vec<&RecordValue>> = BTreeMap::new();
    for (rtype, values) in regions.iter().flatten().flat_map(|region| &region.values) {
        by_type.entry(*rtype).or_default().extend(values);
    }
    for (rtype, values) in by_type {
        let mut seen = BTreeSet::new();
        if rtype == RecordType::Cname {
            refuse(
                "a CNAME has exactly one value (RFC 2181 §10.1)",
                "use A or AAAA records",
            );
        } else if values.iter().any(|it| matches!(it, RecordValue::Alias(_))) {
            refuse(
                "an alias must be the only value of its record",
                "give the regions addresses",
            );
        } else if let Some(shared) = values.iter().find(|value| !seen.insert(**value)) {
            refuse(
                &format!("two of them have {shared}, which could not leave with one alone"),
                "give each value to one region",
            );
        } else if values.len() > MAX_VALUES {
            let why = format!(
                "together they have {} values for {rtype}, and a record may have {MAX_VALUES}",
                values.len()
            );
            refuse(&why, "give the regions fewer values");
        }
    }
}

pub(super) fn check_addresses(path: &Path, region: &Region, findings: &mut Findings) {
    for (i, probe) in region.probes.iter().enumerate() {
        if let Some(address) = probe.address
            && !region.has_address(address)
        {
            let at = path.key("probe").index(i).key("address");
            findings.problem(
                &at,
                format!("{address} is not among the `values` of this region"),
            );
        }
    }

    let Some(least) = region.min_up else { return };
    let mut refuse = |why: &str, hint: &str| {
        findings.problem(&path.key("min_up"), why).hint = Some(hint.to_owned());
    };
    let tested = region.tested_addresses();
    let tested_in = |family| {
        tested
            .iter()
            .filter(|it| Family::of(**it) == family)
            .count()
    };
    let most = region.most_tested_in_a_record();
    let mut addresses = region
        .values
        .values()
        .flatten()
        .filter_map(RecordValue::address);
    let probe_each =
        "give each address a probe that connects to it, or that names it with `address`";
    if region.need.is_some() {
        refuse(
            "`need` also says how many probes may fail",
            "remove one of the two",
        );
    } else if most < 2 {
        refuse(
            "no record has two addresses of this region with probes of their own",
            probe_each,
        );
    } else if let Some(untested) =
        addresses.find(|it| !tested.contains(it) && tested_in(Family::of(*it)) > 0)
    {
        refuse(
            &format!("no probe tests {untested}, so it would never be dropped"),
            probe_each,
        );
    } else if !(1..most).contains(&least) {
        refuse(
            &format!("this is not between 1 and {}", most - 1),
            "one address must stay, and one must be able to leave",
        );
    }
}
