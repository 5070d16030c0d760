//! Warns when a switch needs an API that runs in the very region that the switch must leave.

use super::NodeFindings;
use quorate_providers::kind::ApiRegion;
use quorate_providers::{Finding, KINDS, Kind};
use quorate_rules::{Region, Service};

const SUBJECT: &str = "api-region";

/// One warning for each such API. A standby counts too: it may be active on the day of the outage.
pub(super) fn warnings(service: &Service, nodes: &[&NodeFindings]) -> Vec<Finding> {
    let is_used = |kind: &&Kind| {
        let mut providers = nodes.iter().flat_map(|found| &found.providers);
        providers.any(|provider| {
            provider.services.contains(&service.name)
                && provider
                    .access
                    .as_ref()
                    .is_some_and(|it| it.kind == kind.name)
        })
    };
    let warn = |kind: &Kind| {
        let api = kind.api_region?;
        let region = service.regions.iter().find(|it| runs_beside(&api, it))?;
        let detail = format!(
            "warning: the API of {} runs in {}: while that AWS region fails, a switch away from {} may be impossible",
            api.api, api.aws_region, region.name
        );
        Some(Finding::unknown(SUBJECT, detail, api.remedy))
    };
    KINDS.iter().filter(is_used).filter_map(warn).collect()
}

/// A service file does not say where a region runs, but AWS puts that into most of its names.
fn runs_beside(api: &ApiRegion, region: &Region) -> bool {
    let mut names = vec![region.name.to_string()];
    names.extend(region.dynamodb.iter().map(|table| table.region.clone()));
    names.extend(region.values.values().flatten().map(ToString::to_string));
    let targets = region.probes.iter().filter_map(|it| it.check.target());
    names.extend(targets.map(|target| target.host.clone()));

    let mut spellings = api.other_spellings.iter().chain([&api.aws_region]);
    spellings.any(|spelling| names.iter().any(|name| name.contains(spelling)))
}
