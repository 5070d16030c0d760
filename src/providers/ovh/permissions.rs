//! Checks with calls that only read what a consumer key may do, and prints the access rules that it needs.
//!
//! `GET /auth/currentCredential` lists the rules of the calling key, whatever they are. A rule has a method and a path.
//! A `*` anywhere in the path matches any text, also with several segments (external-dns, its OVH tutorial). `X/*` does not cover `X`.

use std::cmp::Ordering;

use reqwest::Method;
use serde::Deserialize;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::entry::{Entry, Status};
use super::records::require_no_errors;
use super::{CallError, Endpoint, Ovh, load_balancer};
use crate::http::CallKind;
use crate::{Finding, Grant, Result, inspect, subject};
use quorate_rules::{DomainName, Record, RegionName, RrSet, clock_difference, excerpt};

const OWN_CREDENTIAL: &str = "/auth/currentCredential";
/// OVH counts its records from 1.
const IMPOSSIBLE_ID: u64 = 0;

/// The parts of `GET /auth/currentCredential` that matter here.
#[derive(Debug, Deserialize)]
struct Credential {
    status: String,
    #[serde(default)]
    expiration: Option<String>,
    #[serde(default)]
    rules: Vec<Rule>,
}

/// An access rule.
#[derive(Debug, Deserialize)]
pub(super) struct Rule {
    pub(super) method: String,
    pub(super) path: String,
}

impl Rule {
    pub(super) fn covers(&self, method: &str, path: &str) -> bool {
        self.method.eq_ignore_ascii_case(method) && fits(&self.path, path)
    }
}

/// Whether the path is the pattern, with any text for each `*`.
fn fits(pattern: &str, path: &str) -> bool {
    let mut pieces = pattern.split('*');
    let Some(mut rest) = pieces.next().and_then(|first| path.strip_prefix(first)) else {
        return false;
    };
    let Some(last) = pieces.next_back() else {
        return rest.is_empty();
    };
    for piece in pieces {
        match rest.split_once(piece) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    rest.ends_with(last)
}

impl Ovh {
    /// The findings for a DNS record.
    pub(super) async fn record_findings(&self, record: &Record) -> Vec<Finding> {
        if self.client.is_service_account() {
            return self.service_account_findings(record).await;
        }
        let ((mut findings, rules), zone) =
            futures::future::join(self.key_findings(), self.ids(record)).await;
        findings.push(match &zone {
            Ok(_) => self.zone_finding(&record.zone).await,
            Err(error) => Finding::from_error(subject::ZONE, error),
        });
        match (rules, zone) {
            (Some(rules), Ok((record_ids, fence_ids))) => {
                findings.push(may_change(&rules, record, &record_ids, &record.to_string()));
                findings.push(may_change(
                    &rules,
                    record,
                    &fence_ids,
                    &format!("{} TXT", record.fence_name()),
                ));
                findings.push(may_publish(&rules, &record.zone));
            }
            (Some(rules), Err(_)) => findings.push(may_publish(&rules, &record.zone)),
            (None, _) => {}
        }
        findings
    }

    /// The findings on the consumer key and the clock, and the key's rules if it may read them.
    pub(super) async fn key_findings(&self) -> (Vec<Finding>, Option<Vec<Rule>>) {
        match self.get_optional::<Credential>(OWN_CREDENTIAL).await {
            Ok(credential) => {
                let clock = self.client.seconds_ahead().map(clock_finding);
                (
                    std::iter::once(credential_finding(&credential))
                        .chain(clock)
                        .collect(),
                    Some(credential.rules),
                )
            }
            Err(error) => (vec![credential_error(error)], None),
        }
    }

    /// When a consumer key ends.
    pub(super) async fn key_end(&self) -> Option<OffsetDateTime> {
        if self.client.is_service_account() {
            return None;
        }
        let credential = self.get_optional::<Credential>(OWN_CREDENTIAL).await.ok()?;
        OffsetDateTime::parse(&credential.expiration?, &Rfc3339).ok()
    }

    /// Edits a record that cannot exist. OVH refuses that either way, and its error says whether the right or the record is missing.
    async fn may_edit(&self, zone: &DomainName) -> Finding {
        let path = format!("/domain/zone/{zone}/record/{IMPOSSIBLE_ID}");
        match self.client.call(Method::PUT, &path, &[], Some("{}")).await {
            Err(CallError::Refused(refusal)) if refusal.lacks_right() => {
                account_lacks_right(&format!("edit {zone}: {refusal}"))
            }
            Err(CallError::Refused(refusal)) if refusal.is_missing() || refusal.status == 400 => {
                unknown_to_us()
            }
            Err(error) => Finding::from_error(
                subject::PERMISSIONS,
                &error.into_provider_error(CallKind::Read),
            ),
            Ok(_) => Finding::bug(
                subject::PERMISSIONS,
                "OVH accepted the edit of a record that does not exist",
            ),
        }
    }

    /// A service account's permissions are in IAM policies, which it cannot read itself.
    async fn service_account_findings(&self, record: &Record) -> Vec<Finding> {
        if let Err(error) = self.ids(record).await {
            return vec![Finding::from_error(subject::CREDENTIALS, &error)];
        }
        vec![
            Finding::pass(subject::CREDENTIALS, "OVH issued a token and accepts it"),
            self.zone_finding(&record.zone).await,
            self.may_edit(&record.zone).await,
        ]
    }

    /// Whether OVH publishes the zone. Only its status shows that.
    async fn zone_finding(&self, zone: &DomainName) -> Finding {
        let path = format!("/domain/zone/{zone}/status");
        let status: Status = match self.get_optional(&path).await {
            Ok(status) => status,
            Err(CallError::Refused(refusal)) if refusal.lacks_right() => {
                return Finding::unknown(
                    subject::ZONE,
                    format!("only a write can show whether OVH publishes {zone}: {refusal}"),
                    format!(
                        "grant `GET {path}`: `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`"
                    ),
                );
            }
            Err(error) => {
                return Finding::from_error(
                    subject::ZONE,
                    &error.into_provider_error(CallKind::Read),
                );
            }
        };
        match require_no_errors(zone, &status) {
            Err(error) => Finding::from_error(subject::ZONE, &error),
            Ok(()) if status.is_deployed => Finding::pass(
                subject::ZONE,
                format!("{} serves {zone}", self.client.endpoint()),
            ),
            Ok(()) => Finding::unknown(
                subject::ZONE,
                format!("OVH answers `isDeployed: false` for {zone}, and names no error"),
                "that is normal for some minutes after a change; if it stays, look at the zone at OVH",
            ),
        }
    }

    /// A key that only edits in place cannot switch to a region with more or fewer values than the record has.
    pub(super) async fn value_count_findings(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Vec<Finding> {
        if self.client.is_service_account() {
            return vec![];
        }
        match self.missing_rules(record, regions).await {
            Ok(findings) => findings,
            Err(error) if error.retryable() => vec![Finding::from_error(subject::VALUES, &error)],
            // The permission check meets a permanent error too, and reports it.
            Err(_) => vec![],
        }
    }

    async fn missing_rules(
        &self,
        record: &Record,
        regions: &[(RegionName, RrSet)],
    ) -> Result<Vec<Finding>> {
        let credential = self.get_optional::<Credential>(OWN_CREDENTIAL).await;
        let rules = credential
            .map_err(|error| error.into_provider_error(CallKind::Read))?
            .rules;
        let base = format!("/domain/zone/{}/record", record.zone);
        let may_create = rules.iter().any(|rule| rule.covers("POST", &base));
        let may_remove = |id: &u64| {
            rules
                .iter()
                .any(|rule| rule.covers("DELETE", &format!("{base}/{id}")))
        };
        if may_create && may_remove(&0) {
            return Ok(vec![]);
        }

        let (ids, _) = self.ids(record).await?;
        let finding = |(region, rrset): &(RegionName, RrSet)| {
            let (amount, rule) = match rrset.values.len().cmp(&ids.len()) {
                Ordering::Greater if !may_create => ("more", format!("POST {base}")),
                Ordering::Less if !ids.iter().all(may_remove) => {
                    ("fewer", format!("DELETE {base}/*"))
                }
                _ => return None,
            };
            Some(Finding::fail(
                subject::VALUES,
                format!(
                    "{region} has {amount} values than the record, and the consumer key lacks `{rule}`"
                ),
                "make a consumer key with that rule as well: `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`",
            ))
        };
        Ok(regions.iter().filter_map(finding).collect())
    }

    /// OVH's ids for the record and its fence.
    async fn ids(&self, record: &Record) -> Result<(Vec<u64>, Vec<u64>)> {
        let staged = self.staged(record).await?;
        let ids = |entries: Vec<Entry>| entries.into_iter().map(|entry| entry.id).collect();
        Ok((ids(staged.entries), ids(staged.fence_entries)))
    }
}

/// `what` continues "may not".
pub(super) fn account_lacks_right(what: &str) -> Finding {
    Finding::fail(
        subject::PERMISSIONS,
        format!("the service account may not {what}"),
        "give it the policy of `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`",
    )
}

/// A service account cannot read its own policies.
pub(super) fn unknown_to_us() -> Finding {
    Finding::unknown(
        subject::PERMISSIONS,
        "only OVH's IAM knows what the service account may change",
        "compare its policy with `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`",
    )
}

fn credential_finding(credential: &Credential) -> Finding {
    let expires = credential.expiration.as_deref().map_or_else(
        || "without an end".to_owned(),
        |at| format!("until {}", excerpt(at)),
    );
    if credential.status == "validated" {
        return Finding::pass(
            subject::CREDENTIALS,
            format!("the consumer key is validated, {expires}"),
        );
    }
    let hint = "ask for a new one with POST /auth/credential and open its validationUrl";
    Finding::fail(
        subject::CREDENTIALS,
        format!("the consumer key is {}", excerpt(&credential.status)),
        hint,
    )
}

fn credential_error(error: CallError) -> Finding {
    match error {
        // OVH knows the key, but the key may not read its own rules.
        CallError::Refused(refusal) if refusal.lacks_right() => Finding::unknown(
            subject::PERMISSIONS,
            "the consumer key may not read its own access rules",
            "grant it `GET /auth/currentCredential`, or compare its rules with `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`",
        ),
        other => Finding::from_error(
            subject::CREDENTIALS,
            &other.into_provider_error(CallKind::Read),
        ),
    }
}

/// The clocks may differ by any time, because calls are signed with OVH's.
fn clock_finding(seconds_ahead: i64) -> Finding {
    Finding::pass(
        subject::CLOCK,
        format!(
            "{}; calls are signed with OVH's time",
            clock_difference("OVH", seconds_ahead)
        ),
    )
}

/// Checks that each existing value can be changed, or, if there is none, that one can be created.
fn may_change(rules: &[Rule], record: &Record, ids: &[u64], what: &str) -> Finding {
    let base = format!("/domain/zone/{}/record", record.zone);
    let covered = |method: &str, path: &str| rules.iter().any(|rule| rule.covers(method, path));
    let mut missing: Vec<String> = vec![];
    for id in ids
        .iter()
        .filter(|id| !covered("PUT", &format!("{base}/{id}")))
    {
        missing.push(format!("PUT {base}/{id}"));
    }
    if ids.is_empty() && !covered("POST", &base) {
        missing.push(format!("POST {base}"));
    }
    if !missing.is_empty() {
        let hint = format!(
            "make a consumer key with {} as well: `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`",
            quoted(&missing)
        );
        return Finding::fail(
            subject::PERMISSIONS,
            format!("{what}: the consumer key lacks {}", quoted(&missing)),
            hint,
        );
    }
    // If regions have different numbers of values, changing them in place is not enough.
    let (creates, removes) = (
        covered("POST", &base),
        covered("DELETE", &format!("{base}/0")),
    );
    let reach = if creates && removes {
        "change, create and remove its values"
    } else {
        "change its values in place, which is enough while all regions have the same number of values"
    };
    let is_pinned = !ids.is_empty() && !covered("PUT", &format!("{base}/0"));
    let hint = if is_pinned {
        format!(
            "it names single ids, which OVH changes when somebody edits the zone as text: grant `PUT {base}/*`"
        )
    } else {
        String::new()
    };
    Finding {
        hint,
        ..Finding::pass(
            subject::PERMISSIONS,
            format!("{what}: the consumer key may {reach}"),
        )
    }
}

fn may_publish(rules: &[Rule], zone: &DomainName) -> Finding {
    let refresh = format!("/domain/zone/{zone}/refresh");
    if rules.iter().any(|rule| rule.covers("POST", &refresh)) {
        return Finding::pass(
            subject::PERMISSIONS,
            format!("the consumer key may publish zone {zone}"),
        );
    }
    let hint = "without it no change is ever published: `quoratectl provider policy ovh --zone ZONE --record NAME:TYPE`";
    Finding::fail(
        subject::PERMISSIONS,
        format!("the consumer key lacks `POST {refresh}`"),
        hint,
    )
}

pub(super) fn quoted(calls: &[String]) -> String {
    calls
        .iter()
        .map(|call| format!("`{call}`"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The access rules for the zones of the records, and for the farms among them.
fn rules(records: &[Record]) -> Vec<(&'static str, String)> {
    let zones = inspect::zones(in_dns(records));
    let rules_of_zone = |zone: &DomainName| {
        [
            ("GET", "record"),
            ("GET", "record/*"),
            ("POST", "record"),
            ("PUT", "record/*"),
            ("DELETE", "record/*"),
            ("POST", "refresh"),
            ("GET", "soa"),
            ("GET", "status"),
        ]
        .map(|(method, path)| (method, format!("/domain/zone/{zone}/{path}")))
    };
    // Farms of one load balancer share some rules.
    let mut rules: Vec<_> = zones.into_iter().flat_map(rules_of_zone).collect();
    for rule in farms(records).flat_map(load_balancer::calls) {
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    rules
}

fn in_dns(records: &[Record]) -> impl Iterator<Item = &Record> {
    records.iter().filter(|record| record.rtype.is_in_dns())
}

fn farms(records: &[Record]) -> impl Iterator<Item = &Record> {
    records.iter().filter(|record| !record.rtype.is_in_dns())
}

/// Refuses records that are no farms of a load balancer.
pub fn check(records: &[Record]) -> Result<(), String> {
    farms(records).try_for_each(load_balancer::check)
}

/// The calls of [`rules`] as actions of OVH's IAM (`iamActions` in the schema of OVH's API, `domain.json`).
const ZONE_ACTIONS: [&str; 7] = [
    "record/get",
    "record/create",
    "record/edit",
    "record/delete",
    "refresh",
    "soa/get",
    "status/get",
];

/// What the IAM policy of a service account must allow.
pub(super) fn iam_policy(records: &[Record]) -> Vec<Grant> {
    let mut zone_actions = String::new();
    if in_dns(records).next().is_some() {
        for action in ZONE_ACTIONS {
            zone_actions += &format!("dnsZone:apiovh:{action}\n");
        }
    }
    let mut actions: Vec<_> = farms(records)
        .flat_map(load_balancer::iam_actions)
        .map(|action| action + "\n")
        .collect();
    actions.sort();
    actions.dedup();
    let on_zone = "OVH: the IAM policy of the service account, on the zone; these actions";
    let on_balancer =
        "OVH: the IAM policy of the service account, on the load balancer; these actions";
    let grants = [(on_zone, zone_actions), (on_balancer, actions.concat())];
    let grants = grants.into_iter().filter(|(_, text)| !text.is_empty());
    grants
        .map(|(place, text)| Grant {
            place: place.to_owned(),
            text,
        })
        .collect()
}

/// The access rules, and a link to OVH's page with the rules filled in.
pub fn policy(endpoint: &Endpoint, records: &[Record]) -> Vec<Grant> {
    let rules = rules(records);
    let lines: Vec<_> = rules
        .iter()
        .map(|(method, path)| format!("{method:<6} {path}\n"))
        .collect();
    let mut grants = vec![Grant {
        place: "OVH: the access rules of the consumer key".to_owned(),
        text: lines.concat(),
    }];
    // Only OVH's own endpoints have this page.
    if let Some(root) = endpoint
        .to_string()
        .strip_suffix("/1.0")
        .filter(|root| root.starts_with("https://"))
    {
        let query: Vec<_> = rules
            .iter()
            .map(|(method, path)| format!("{method}={path}"))
            .collect();
        grants.push(Grant {
            place: "OVH: the page that creates the three keys with these rules; choose unlimited validity".to_owned(),
            text: format!("{root}/createToken/?{}\n", query.join("&")),
        });
    }
    grants
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::{RecordType, RuleOutcome};

    fn record() -> Record {
        Record {
            provider: "main".parse().unwrap(),
            zone: "example.com".parse().unwrap(),
            name: "app.example.com".parse().unwrap(),
            rtype: RecordType::A,
            ttl: 60,
        }
    }

    fn rules_of(lines: &[&str]) -> Vec<Rule> {
        let rule = |line: &&str| {
            let (method, path) = line.split_once(' ').unwrap();
            Rule {
                method: method.to_owned(),
                path: path.to_owned(),
            }
        };
        lines.iter().map(rule).collect()
    }

    #[test]
    fn a_rule_covers_its_path_and_a_star_something_below_it() {
        for (rule, path, covers) in [
            (
                "GET /domain/zone/example.com/record",
                "/domain/zone/example.com/record",
                true,
            ),
            (
                "GET /domain/zone/example.com/record",
                "/domain/zone/example.com/record/7",
                false,
            ),
            (
                "GET /domain/zone/example.com/record/*",
                "/domain/zone/example.com/record/7",
                true,
            ),
            (
                "GET /domain/zone/example.com/record/*",
                "/domain/zone/example.com/record",
                false,
            ),
            (
                "GET /domain/zone/*/record",
                "/domain/zone/example.com/record",
                true,
            ),
            (
                "GET /domain/zone/*/record/*",
                "/domain/zone/example.com/record/7",
                true,
            ),
            (
                "GET /domain/zone/*/record",
                "/domain/zone/example.com/refresh",
                false,
            ),
            ("GET /*", "/domain/zone/example.com/record/7", true),
            ("PUT /*", "/domain/zone/example.com/record/7", false),
        ] {
            assert_eq!(
                rules_of(&[rule])[0].covers("GET", path),
                covers,
                "{rule} {path}"
            );
        }
    }

    #[test]
    fn the_printed_rules_pass_the_check() {
        let endpoint: Endpoint = "ovh-us".parse().unwrap();
        let grants = policy(&endpoint, &[record()]);
        let printed: Vec<&str> = grants[0].text.lines().collect();
        let granted = rules_of(&printed.iter().map(|line| line.trim()).collect::<Vec<_>>());
        let granted: Vec<_> = granted
            .into_iter()
            .map(|rule| Rule {
                path: rule.path.trim().to_owned(),
                ..rule
            })
            .collect();
        for found in [
            may_change(&granted, &record(), &[7, 8], "app"),
            may_change(&granted, &record(), &[], "app"),
            may_publish(&granted, &record().zone),
        ] {
            assert_eq!(found.outcome, RuleOutcome::Pass, "{found:?}");
        }
        assert!(grants[1].text.starts_with(
            "https://api.us.ovhcloud.com/createToken/?GET=/domain/zone/example.com/record&GET="
        ));
        let own: Endpoint = "http://127.0.0.1:9/1.0".parse().unwrap();
        assert_eq!(
            policy(&own, &[record()]).len(),
            1,
            "a proxy has no such page"
        );
    }

    #[test]
    fn each_missing_rule_is_named() {
        let base = "/domain/zone/example.com/record";
        let all = [
            "PUT /domain/zone/example.com/record/*",
            "POST /domain/zone/example.com/record",
        ];
        let lacks = |rules: &[&str], ids: &[u64]| {
            may_change(&rules_of(rules), &record(), ids, "app.example.com A")
        };
        assert_eq!(lacks(&all, &[7]).outcome, RuleOutcome::Pass);
        assert!(
            lacks(&all[1..], &[7])
                .detail
                .contains(&format!("lacks `PUT {base}/7`"))
        );
        assert!(
            lacks(&all[..1], &[])
                .detail
                .contains(&format!("lacks `POST {base}`"))
        );
        assert_eq!(
            lacks(&["PUT /domain/zone/example.com/record/7"], &[7]).outcome,
            RuleOutcome::Pass
        );
        assert_eq!(
            may_publish(&rules_of(&all), &record().zone).outcome,
            RuleOutcome::Fail
        );
    }

    #[test]
    fn a_key_that_is_not_validated_would_stop_a_switch() {
        let credential = |status: &str| Credential {
            status: status.to_owned(),
            expiration: None,
            rules: vec![],
        };
        assert_eq!(
            credential_finding(&credential("validated")).outcome,
            RuleOutcome::Pass
        );
        assert_eq!(
            credential_finding(&credential("pendingValidation")).outcome,
            RuleOutcome::Fail
        );
    }
}
