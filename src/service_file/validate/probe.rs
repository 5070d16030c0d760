//! The rules for probes.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::access::{self, tls, url_without_secret};
use super::fields::{MAX_PROBES, MAX_VALUES, ProbeDraft, QueryDraft};
use super::findings::{Findings, word};
use super::record::Records;
use super::texts::{parsed, text};
use super::{http, table};
use quorate_base::problem::Path;
use quorate_base::url;
use quorate_rules::{
    Check, DnsCheck, DomainName, DynamodbCheck, Family, GrpcCheck, Probe, RecordType, RecordValue,
    Scalar, Target, TcpCheck, file_duration,
};

/// The default interval.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(2);
/// The default timeout, if the interval is long enough.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);
const INTERVALS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_mins(5));
const MIN_TIMEOUT: Duration = Duration::from_millis(10);

pub(super) fn validate(
    list: &Path,
    drafts: &[ProbeDraft],
    records: &Records,
    findings: &mut Findings,
) -> Option<Vec<Probe>> {
    if drafts.is_empty() {
        findings
            .problem(
                list,
                "the region has no probe: nobody could tell whether it is up",
            )
            .hint =
            Some("add probe = { http = \"https://…\" }, or tcp, dns, grpc or dynamodb".to_owned());
    }
    if drafts.len() > MAX_PROBES {
        findings.problem(
            list,
            format!(
                "{} probes are more than the {MAX_PROBES} that a region may have",
                drafts.len()
            ),
        );
    }
    let before = findings.count();
    let mut probes: Vec<Probe> = Vec::new();
    for (i, draft) in drafts.iter().enumerate().take(MAX_PROBES) {
        let at = list.index(i);
        let Some(probe) = one(&at, draft, findings) else {
            continue;
        };
        if let Some(target) = probe.check.target() {
            asks_the_region_itself(&at, draft, target, records, findings);
        }
        if let Some(j) = probes
            .iter()
            .position(|earlier| earlier.check == probe.check && earlier.family == probe.family)
        {
            findings
                .problem(&at, "the region has this probe already")
                .because = vec![list.index(j)];
        }
        probes.push(probe);
    }
    (findings.count() == before && !probes.is_empty()).then_some(probes)
}

pub(super) fn one(at: &Path, draft: &ProbeDraft, findings: &mut Findings) -> Option<Probe> {
    let (interval, timeout) = times(at, draft, findings);
    if let Some(limit) = draft.max_latency
        && (limit.is_zero() || limit >= timeout)
    {
        let message = format!(
            "{} is not between 0 and the timeout of {}, after which the probe fails",
            file_duration(limit),
            file_duration(timeout)
        );
        findings.problem(&at.key("max_latency"), message).because = vec![at.key("timeout")];
    }
    let check = check(at, draft, findings)?;
    Some(Probe {
        max_latency: draft.max_latency,
        address: draft
            .address
            .as_deref()
            .and_then(|text| findings.parsed(&at.key("address"), text)),
        family: family(&at.key("family"), draft, &check, findings),
        ..Probe::new(interval, timeout, check)
    })
}

fn family(at: &Path, draft: &ProbeDraft, check: &Check, findings: &mut Findings) -> Option<Family> {
    let words = [("ipv4", Family::V4), ("ipv6", Family::V6)];
    let family = word(at, Some(draft.family.as_deref()?), &words, findings);
    if check
        .target()
        .is_none_or(|target| target.host.parse::<IpAddr>().is_ok())
    {
        findings.problem(
            at,
            "`family` chooses among the addresses of a name, and this probe has none",
        );
    }
    Some(family)
}

fn times(at: &Path, draft: &ProbeDraft, findings: &mut Findings) -> (Duration, Duration) {
    let (low, high) = INTERVALS;
    let interval = findings.span(
        &at.key("interval"),
        draft.interval,
        DEFAULT_INTERVAL,
        low,
        high,
    );
    let timeout_at = at.key("timeout");
    let timeout = draft.timeout.unwrap_or(DEFAULT_TIMEOUT.min(interval / 2));
    if timeout < MIN_TIMEOUT {
        findings.problem(
            &timeout_at,
            format!(
                "{} is less than {}",
                file_duration(timeout),
                file_duration(MIN_TIMEOUT)
            ),
        );
    } else if timeout >= interval {
        let written = if draft.interval.is_some() {
            ""
        } else {
            " (the default)"
        };
        let message = format!(
            "the timeout of {} is not less than the interval of {}{written}: probes would pile up",
            file_duration(timeout),
            file_duration(interval),
        );
        let problem = findings.problem(&timeout_at, message);
        problem.hint = Some(format!(
            "use {} or less, or a longer interval",
            file_duration(interval / 2)
        ));
        problem.because = vec![at.key("interval")];
    }
    (interval, timeout)
}

/// A probe through the name that fails over always reaches the active region. It would pass for a dead region, and fail for all
/// regions once the active one is dead.
fn asks_the_region_itself(
    at: &Path,
    draft: &ProbeDraft,
    target: &Target,
    records: &Records,
    findings: &mut Findings,
) {
    if records.names().any(|name| name.as_str() == target.host) {
        let (key, _) = kind(draft);
        let message = format!(
            "`{}` is the name that fails over: the probe would ask whichever region is active",
            target.host
        );
        let problem = findings.problem(&at.key(key), message);
        problem.hint = Some("ask the region's own address, and set `host` to the name".to_owned());
        problem.because = vec![Path::default().key("record")];
        return;
    }

    // Only the zone knows whether the host has a record of its own, which a wildcard does not answer for.
    let Ok(host) = target.host.parse::<DomainName>() else {
        return;
    };
    let covers_host = |name: &&DomainName| {
        let parent = name.wildcard_parent();
        parent.is_some_and(|parent| host != parent && host.is_in(&parent))
    };
    if let Some(wildcard) = records.names().find(covers_host) {
        let (key, _) = kind(draft);
        let message = format!(
            "`{host}` needs a record of its own: otherwise `{wildcard}` answers for it, and the probe asks whichever region is active"
        );
        findings.warn(&at.key(key), message);
    }
}

/// The key that selects the kind of a probe, and its text.
fn kind(draft: &ProbeDraft) -> (&'static str, Option<&str>) {
    let kinds = [
        ("http", &draft.http),
        ("tcp", &draft.tcp),
        ("dns", &draft.dns),
        ("grpc", &draft.grpc),
    ];
    if draft.dynamodb.is_some() {
        return ("dynamodb", Some(""));
    }
    kinds
        .into_iter()
        .find_map(|(key, text)| Some((key, Some(text.as_deref()?))))
        .unwrap_or(("http", None))
}

fn check(at: &Path, draft: &ProbeDraft, findings: &mut Findings) -> Option<Check> {
    let texts = [&draft.http, &draft.tcp, &draft.dns, &draft.grpc].map(Option::is_some);
    let kinds = texts.into_iter().chain([draft.dynamodb.is_some()]);
    let (key, Some(text)) = kind(draft) else {
        let problem = findings.problem(at, "the probe does not say what to ask");
        problem.hint = Some("give it one of http, tcp, dns, grpc and dynamodb".to_owned());
        problem.because = ["http", "tcp", "dns", "grpc", "dynamodb"]
            .map(|key| at.key(key))
            .to_vec();
        return None;
    };
    if kinds.filter(|given| *given).count() > 1 {
        findings
            .problem(
                at,
                "a probe asks one thing: give it one of http, tcp, dns, grpc and dynamodb",
            )
            .hint = Some("use a list of probes for several: probe = [{ … }, { … }]".to_owned());
        return None;
    }
    let before = findings.count();
    refuse_foreign_keys(at, key, draft, findings);
    let check = match key {
        "http" => http::validate(at, draft, text, findings).map(Check::Http),
        "tcp" => tcp(at, draft, text, findings).map(Check::Tcp),
        "dns" => dns(at, draft, text, findings).map(Check::Dns),
        "dynamodb" => dynamodb(at, draft, findings).map(Check::Dynamodb),
        _ => grpc(at, draft, text, findings).map(Check::Grpc),
    };
    check.filter(|_| findings.count() == before)
}

/// A key of another kind of probe would be ignored silently.
fn refuse_foreign_keys(at: &Path, kind: &str, draft: &ProbeDraft, findings: &mut Findings) {
    const HTTP: &[&str] = &["http"];
    const TLS: &[&str] = &["http", "grpc"];
    let keys = [
        ("host", HTTP, draft.host.is_some()),
        ("sni", TLS, draft.sni.is_some()),
        ("insecure", TLS, draft.insecure.is_some()),
        ("min_cert_validity", TLS, draft.min_cert_validity.is_some()),
        ("ca", TLS, draft.ca.is_some()),
        (
            "client_certificate",
            TLS,
            draft.client_certificate.is_some(),
        ),
        ("request_headers", TLS, !draft.request_headers.is_empty()),
        ("secrets", TLS, !draft.secrets.is_empty()),
        ("proxy", TLS, draft.proxy.is_some()),
        ("request_body", HTTP, draft.request_body.is_some()),
        ("http2", HTTP, draft.http2.is_some()),
        ("method", HTTP, draft.method.is_some()),
        ("status", HTTP, draft.status.is_some()),
        (
            "json",
            HTTP,
            !draft.json.is_empty() || !draft.limits.is_empty(),
        ),
        ("headers", HTTP, !draft.headers.is_empty()),
        ("body", HTTP, draft.body.is_some()),
        ("redirects", HTTP, draft.redirects.is_some()),
        ("send", &["tcp"], draft.send.is_some()),
        ("expect", &["tcp"], draft.expect.is_some()),
        ("query", &["dns"], draft.query.is_some()),
        ("service", &["grpc"], draft.service.is_some()),
    ];
    for (key, kinds, given) in keys {
        if given && !kinds.contains(&kind) {
            findings.problem(
                &at.key(key),
                format!("`{key}` means nothing to a {kind} probe"),
            );
        }
    }
}

fn tcp(at: &Path, draft: &ProbeDraft, target: &str, findings: &mut Findings) -> Option<TcpCheck> {
    let target = parsed(&at.key("tcp"), url::target(target, None), findings);
    let send = text(&at.key("send"), draft.send.as_ref(), findings);
    let expect = text(&at.key("expect"), draft.expect.as_ref(), findings);
    Some(TcpCheck {
        target: target?,
        send,
        expect,
    })
}

fn dns(at: &Path, draft: &ProbeDraft, target: &str, findings: &mut Findings) -> Option<DnsCheck> {
    let target = parsed(&at.key("dns"), url::target(target, Some(53)), findings);
    let at = at.key("query");
    let Some(QueryDraft {
        name,
        rtype,
        values: texts,
    }) = &draft.query
    else {
        findings.problem(&at, "`query` is missing").hint =
            Some("add query = { name = \"app.example.com\", type = \"A\" }".to_owned());
        return None;
    };
    let name = findings.required::<DomainName>(&at.key("name"), name.as_deref());
    let rtype = rtype.as_deref().map_or(Some(RecordType::A), |text| {
        findings.parsed(&at.key("type"), text)
    });
    if rtype.is_some_and(|rtype| !rtype.is_in_dns()) {
        findings
            .problem(&at.key("type"), "no nameserver answers for a POOL")
            .hint = Some("use A, AAAA or CNAME".to_owned());
        return None;
    }
    let values_at = at.key("values");
    if texts.len() > MAX_VALUES {
        findings.problem(&values_at, format!("more than {MAX_VALUES} values"));
    }
    let mut values = BTreeSet::new();
    for (i, text) in texts.iter().enumerate().take(MAX_VALUES) {
        match rtype.map(|rtype| RecordValue::parse(rtype, text)) {
            Some(Ok(RecordValue::Alias(alias))) => {
                findings.problem(
                    &values_at.index(i),
                    format!("{alias} is nothing that a nameserver answers with"),
                );
            }
            Some(Ok(value)) => drop(values.insert(value)),
            Some(Err(error)) => drop(findings.problem(&values_at.index(i), error.to_string())),
            None => {}
        }
    }
    Some(DnsCheck {
        target: target?,
        name: name?,
        rtype: rtype?,
        values,
    })
}

fn grpc(at: &Path, draft: &ProbeDraft, text: &str, findings: &mut Findings) -> Option<GrpcCheck> {
    let key = at.key("grpc");
    let url = url_without_secret(&key, text, findings);
    if url.as_ref().is_some_and(|url| url.path != "/") {
        findings
            .problem(&key, "a gRPC server is named without a path")
            .hint = Some("the service asked for goes into `service`".to_owned());
    }
    let tls = tls(at, "grpc", draft, url.as_ref(), None, findings);
    let service = draft.service.clone().unwrap_or_default();
    if !service
        .bytes()
        .all(|c| c.is_ascii_alphanumeric() || b"._-/".contains(&c))
        || service.len() > 255
    {
        findings.problem(
            &at.key("service"),
            "this is not the name of a gRPC service such as shop.v1.Cart",
        );
    }
    let access = access::validate(at, draft, findings);
    Some(GrpcCheck {
        target: url?.target,
        tls,
        service,
        access,
    })
}

/// The limits of keys are those of DynamoDB: names and texts of 1 to 255 bytes here, which is what a probe needs.
fn dynamodb(at: &Path, draft: &ProbeDraft, findings: &mut Findings) -> Option<DynamodbCheck> {
    let draft = draft.dynamodb.as_ref()?;
    let at = at.key("dynamodb");
    let table = table::validate(&at, &draft.at, findings);
    let at = at.key("key");
    if draft.key.is_empty() || draft.key.len() > 2 {
        findings
            .problem(&at, "the probe reads one item: give its whole key")
            .hint =
            Some("write key = { pk = \"…\" }, with the names of the table's keys".to_owned());
    }
    for (name, value) in draft.key.iter().take(2) {
        let at = at.key(name);
        let text_fits = |text: &String| (1..=255).contains(&text.len());
        if !text_fits(name) {
            findings.problem(&at, "the name of a key has 1 to 255 bytes");
        }
        match value {
            Scalar::Text(text) if text_fits(text) => {}
            Scalar::Integer(_) => {}
            Scalar::Text(_) | Scalar::Bool(_) => {
                findings.problem(&at, "a key is a text of 1 to 255 bytes, or a whole number");
            }
        }
    }
    Some(DynamodbCheck {
        table: table?,
        key: draft.key.clone(),
    })
}
