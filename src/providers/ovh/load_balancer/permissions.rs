//! Checks with calls that only read whether a farm can be switched, and lists the rules that it needs.

use futures::future::join;

use super::super::Ovh;
use super::super::permissions::{Rule, quoted, unknown_to_us};
use super::farm::FarmPath;
use super::{describe_pending, is_ours};
use crate::{Finding, ProviderError, subject};
use quorate_rules::{Record, RegionName, RrSet};

/// The subject of the finding on changes that others have staged.
const STAGED: &str = "staged";

/// Exactly the calls that a farm's switch makes. Empty for a record that names no farm.
pub(in super::super) fn calls(record: &Record) -> Vec<(&'static str, String)> {
    let Ok(place) = FarmPath::parse(record) else {
        return vec![];
    };
    let (farm, balancer) = (place.farm_path(), |rest: &str| place.at_balancer(rest));
    vec![
        ("GET", farm.clone()),
        ("PUT", farm.clone()),
        ("GET", format!("{farm}/server")),
        ("GET", format!("{farm}/server/*")),
        ("PUT", format!("{farm}/server/*")),
        ("GET", balancer("pendingChanges")),
        ("POST", balancer("refresh")),
        ("GET", balancer("task")),
        ("GET", balancer("task/*")),
    ]
}

/// The same calls as actions of OVH's IAM.
pub(in super::super) fn iam_actions(record: &Record) -> Vec<String> {
    let Ok(FarmPath { kind, .. }) = FarmPath::parse(record) else {
        return vec![];
    };
    let farm = [
        "farm/get",
        "farm/edit",
        "farm/server/get",
        "farm/server/edit",
    ]
    .map(|action| format!("{kind}/{action}"));
    let all = farm
        .into_iter()
        .chain(["pendingChanges/get", "refresh", "task/get"].map(str::to_owned));
    all.map(|action| format!("loadbalancer:apiovh:{action}"))
        .collect()
}

impl Ovh {
    /// The findings for a farm.
    pub(in super::super) async fn farm_findings(&self, record: &Record) -> Vec<Finding> {
        let place = match FarmPath::parse(record) {
            Ok(place) => place,
            Err(error) => return vec![Finding::from_error(subject::ZONE, &error)],
        };
        let unreadable = |error: ProviderError| vec![Finding::from_error(subject::ZONE, &error)];
        if self.client.is_service_account() {
            let token = Finding::pass(subject::CREDENTIALS, "OVH issued a token and accepts it");
            return match self.balancer_findings(&place, record).await {
                Ok(findings) => [vec![token], findings, vec![unknown_to_us()]].concat(),
                Err(error) => unreadable(error),
            };
        }
        let ((mut findings, rules), balancer) =
            join(self.key_findings(), self.balancer_findings(&place, record)).await;
        findings.extend(balancer.unwrap_or_else(unreadable));
        findings.extend(rules.map(|rules| may_switch(&rules, record)));
        findings
    }

    /// Checks that the farm has the regions' servers. [`Self::farm_findings`] reports a permanent error of the read.
    pub(in super::super) async fn server_findings(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        let Ok(place) = FarmPath::parse(record) else {
            return vec![];
        };
        let farm = match self.farm(&place).await {
            Ok(farm) => farm,
            Err(error) if error.retryable() => {
                return vec![Finding::from_error(subject::VALUES, &error)];
            }
            Err(_) => return vec![],
        };
        let region_finding =
            |(region, rrset): &(RegionName, RrSet)| match farm.servers_of(&place, rrset) {
                Ok(_) => Finding::pass(
                    subject::VALUES,
                    format!("{region}: the {place} has {rrset}"),
                ),
                Err(ProviderError::Permanent { message, hint }) => {
                    Finding::fail(subject::VALUES, format!("{region}: {message}"), hint)
                }
                Err(other) => Finding::from_error(subject::VALUES, &other),
            };
        regions.iter().map(region_finding).collect()
    }

    /// Checks that the farm exists and that others have staged nothing. Fails if the farm cannot be read.
    async fn balancer_findings(
        &self,
        place: &FarmPath,
        record: &Record,
    ) -> Result<Vec<Finding>, ProviderError> {
        let (farm, pending) = join(self.farm(place), self.pending(place)).await;
        let (farm, pending) = (farm?, pending?);
        let latest = if pending.is_empty() {
            None
        } else {
            self.latest(place).await?
        };
        farm.reading(place)?;

        let at = self.client.endpoint();
        let zone = Finding::pass(
            subject::ZONE,
            format!("{at} has {record} with {} servers", farm.servers.len()),
        );
        let cluster = farm.name.fence_note().map(|note| &note.fence.cluster);
        let ours =
            cluster.is_some_and(|cluster| is_ours(&farm.name, cluster, &pending, latest.as_ref()));
        let staged = if pending.is_empty() || ours {
            Finding::pass(STAGED, "others have staged nothing at the load balancer")
        } else {
            let hint = "a switch would publish them, and is refused until they are applied or undone at OVH";
            Finding::fail(
                STAGED,
                format!(
                    "somebody staged changes and did not publish them: {}",
                    describe_pending(&pending)
                ),
                hint,
            )
        };
        Ok(vec![zone, staged])
    }
}

/// Checks that the rules cover every call.
fn may_switch(rules: &[Rule], record: &Record) -> Finding {
    let covered = |method: &str, path: &str| rules.iter().any(|rule| rule.covers(method, path));
    // Any id can replace the star.
    let missing: Vec<_> = calls(record)
        .into_iter()
        .filter(|(method, path)| !covered(method, &path.replace('*', "0")))
        .map(|(method, path)| format!("{method} {path}"))
        .collect();
    if missing.is_empty() {
        return Finding::pass(
            subject::PERMISSIONS,
            format!("{record}: the consumer key may switch its servers and publish them"),
        );
    }
    let hint = format!(
        "make a consumer key with {} as well: `quoratectl provider policy ovh --zone ZONE --record NAME:POOL`",
        quoted(&missing)
    );
    Finding::fail(
        subject::PERMISSIONS,
        format!("{record}: the consumer key lacks {}", quoted(&missing)),
        hint,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::{RecordType, RuleOutcome};

    fn record() -> Record {
        Record {
            provider: "main".parse().unwrap(),
            zone: "ip-203.0.113.1".parse().unwrap(),
            name: "http-7.ip-203.0.113.1".parse().unwrap(),
            rtype: RecordType::Pool,
            ttl: 0,
        }
    }

    #[test]
    fn the_printed_rules_suffice_and_each_missing_rule_is_named() {
        let rules = |without: Option<usize>| -> Vec<Rule> {
            let all = calls(&record()).into_iter().enumerate();
            let some = all.filter(|(i, _)| Some(*i) != without);
            some.map(|(_, (method, path))| Rule {
                method: method.to_owned(),
                path,
            })
            .collect()
        };
        assert_eq!(
            may_switch(&rules(None), &record()).outcome,
            RuleOutcome::Pass
        );
        for (i, (method, path)) in calls(&record()).iter().enumerate() {
            let found = may_switch(&rules(Some(i)), &record());
            assert_eq!(found.outcome, RuleOutcome::Fail);
            assert!(
                found.detail.ends_with(&format!("lacks `{method} {path}`")),
                "{found:?}"
            );
        }
    }
}
