//! The rules for `database_probe`. It is a key of the policy, and becomes a probe of each region.

use super::fields::PolicyDraft;
use super::findings::Findings;
use quorate_base::problem::Path;
use quorate_rules::{ActionName, Probe, Region, ServiceName};

fn path() -> Path {
    Path::default().key("policy").key("database_probe")
}

pub(super) fn add(
    draft: &PolicyDraft,
    service: Option<&ServiceName>,
    regions: &mut [Option<Region>],
    findings: &mut Findings,
) {
    let written = draft.text("database_probe");
    let action = written.and_then(|text| findings.parsed::<ActionName>(&path(), text));
    if let Some((action, service)) = action.zip(service) {
        for region in regions.iter_mut().flatten() {
            region
                .probes
                .push(Probe::of_database(&action, service, &region.name));
        }
    }
}

/// A policy without its service cannot add a probe.
pub(super) fn check_unchanged(draft: &PolicyDraft, regions: &[Region], findings: &mut Findings) {
    let present = regions.iter().find_map(Region::database_probe);
    let written = draft.text("database_probe");
    if written.is_some() && written != present.map(ActionName::as_str) {
        findings.problem(
            &path(),
            "the nodes did not run this probe, and a replay cannot repeat probes",
        );
    }
}
