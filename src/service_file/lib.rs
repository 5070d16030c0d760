//! The service file: TOML to [`Draft`] to [`Service`].
//!
//! All problems are reported at once, each with its line. This module knows only the syntax; [`mod@validate`] decides
//! what a file means.

pub mod defaults;
pub mod difference;
mod policy;
pub mod schema;
pub mod shared;
pub mod starter;
pub mod validate;

use std::collections::BTreeMap;

use toml::de::DeValue;

use crate::validate::{
    DnsDraft, Draft, GateDraft, GuardDraft, ItemDraft, ProbeDraft, QueryDraft, RecordDraft,
    RegionDraft, StatusDraft, StepDraft, TableDraft,
};
use quorate_base::headers::is_secret_header;
use quorate_base::problem::{Path, Problem, Warning};
use quorate_base::settings::diagnostic::{Diagnostic, Problems};
use quorate_base::settings::{Document, Table, Value};
use quorate_rules::{Bounds, Number, Policy, RecordConflict, Region, Scalar, Service};

/// How many bytes all files of a cluster may have together. A snapshot must hold them with their earlier versions, and one answer must
/// list them.
pub const FILES_LIMIT: usize = 32 << 20;

/// Reads a service file. Also returns warnings.
pub fn parse(text: &str) -> Result<(Service, Vec<Diagnostic>), Problems> {
    if text.trim().is_empty() {
        let message = "the file is empty".to_owned();
        return Err(Problems::one(Diagnostic::at(
            text,
            0..0,
            Path::default(),
            message,
            None,
        )));
    }
    let document = Document::parse(text, None)?.with_homes(schema::home_of);
    let draft = document.read(|file| draft(file, false));
    document.validated::<()>(Err(draft.misplaced_headers()));
    validate(document, draft)
}

/// Reads a file that some release has accepted.
pub fn parse_stored(text: &str) -> Result<Service, Problems> {
    let document = Document::parse(text, None)?;
    let draft = document.read(|file| draft(file, true));
    Ok(validate(document, draft)?.0)
}

fn validate(document: Document<'_>, draft: Draft) -> Result<(Service, Vec<Diagnostic>), Problems> {
    let validated = document.validated(draft.validate());
    let placed = validated.map(|(service, warnings)| {
        (
            service,
            warnings
                .into_iter()
                .map(|warning| document.place(warning))
                .collect(),
        )
    });
    document.finish(placed)
}

/// Checks that `service`, written in `text`, shares no record with `other`, written in the file `theirs`.
pub fn check_apart(
    text: &str,
    service: &Service,
    other: &Service,
    theirs: &str,
) -> Result<(), Problems> {
    let problem = |RecordConflict {
                       index,
                       record,
                       other: other_record,
                   }| Problem {
        path: Path::default().key("record").index(index),
        message: format!(
            "service `{}` ({theirs}) already has {other_record}, and {record} would share its marker",
            other.name
        ),
        hint: Some("put both into one service, or remove one of them".to_owned()),
        because: vec![],
    };
    let problems: Vec<_> = service.conflicts(other).map(problem).collect();
    if service.name == other.name || problems.is_empty() {
        return Ok(());
    }
    let document = Document::parse(text, None)?;
    let refused = document.validated(Err(problems));
    document.finish(refused)
}

/// Refuses the service in `text`, because the file `theirs` has one of that name.
pub fn name_taken(text: &str, theirs: &str) -> Problems {
    let warning = Warning {
        path: Path::default().key("name"),
        message: format!("{theirs} already has a service of this name"),
    };
    Document::parse(text, None).map_or_else(
        |problems| problems,
        |file| Problems::one(file.place(warning)),
    )
}

/// Whether a text is TOML with only `[policy]`.
pub fn is_policy_alone(text: &str) -> bool {
    Document::parse(text, None).is_ok_and(|file| file.has("policy") && file.root().len() == 1)
}

/// Reads a file with only `[policy]`, for a service with these regions. Missing keys have their defaults.
pub fn parse_policy(text: &str, regions: &[Region]) -> Result<Policy, Problems> {
    let document = Document::parse(text, None)?;
    let draft = document.read(|file| policy::read(file, false));
    let validated = document.validated(draft.validate(regions));
    document.finish(validated.map(|(policy, _)| policy))
}

fn draft(file: &Table<'_, '_>, is_stored: bool) -> Draft {
    Draft {
        name: file.trimmed("name"),
        mode: file.word("mode"),
        records: file.tables("record", record),
        regions: file.tables("region", region),
        policy: policy::read(file, is_stored),
        gates: file.tables("gate", gate),
        steps: file.tables("step", step),
        dns: file.table("dns", dns),
        is_stored,
        guards: file.tables("guard", |table| GuardDraft {
            action: table.trimmed("action"),
            name: table.trimmed("name"),
            path: table.text("path"),
            value: table.text("value"),
            min: table.number("min"),
            max: table.number("max"),
            max_ratio: table.number("max_ratio"),
            interval: table.duration("interval"),
            unknown: table.word("unknown"),
        }),
    }
}

fn dns(table: &Table<'_, '_>) -> DnsDraft {
    let by_region = |values: &Table<'_, '_>| {
        let entries = values.entries().into_iter();
        entries
            .map(|(region, value)| (region, value.texts()))
            .collect()
    };
    DnsDraft {
        zone: table.trimmed("zone"),
        names: table.texts("names"),
        values: table.table("values", by_region).unwrap_or_default(),
        nameservers: table.texts("nameservers"),
        max_delay: table.duration("max_delay"),
    }
}

fn gate(table: &Table<'_, '_>) -> GateDraft {
    GateDraft {
        action: table.trimmed("action"),
        max_lag: table.duration("max_lag"),
        interval: table.duration("interval"),
        timeout: table.duration("timeout"),
    }
}

fn step(table: &Table<'_, '_>) -> StepDraft {
    StepDraft {
        name: table.trimmed("name"),
        phase: table.word("phase"),
        action: table.trimmed("action"),
        wait: table.word("wait"),
        unless: table.trimmed("unless"),
        timeout: table.duration("timeout"),
        outage: table.word("outage"),
        optional: table.boolean("optional"),
    }
}

fn record(table: &Table<'_, '_>) -> RecordDraft {
    RecordDraft {
        provider: table.trimmed("provider"),
        zone: table.trimmed("zone"),
        name: table.trimmed("name"),
        rtype: table.upper_word("type"),
        ttl: table.get("ttl").and_then(|value| value.seconds()),
    }
}

fn region(table: &Table<'_, '_>) -> RegionDraft {
    RegionDraft {
        name: table.trimmed("name"),
        values: table.table("values", values).unwrap_or_default(),
        probes: table.tables("probe", probe),
        need: table.integer("need"),
        min_up: table.integer("min_up"),
        dynamodb: table.table("dynamodb", |table| TableDraft {
            table: table.text("table"),
            region: table.text("region"),
        }),
    }
}

/// The values of a region by the type of record, in any case.
fn values(table: &Table<'_, '_>) -> BTreeMap<String, Vec<String>> {
    let mut values = BTreeMap::new();
    for (rtype, texts) in table.entries() {
        if values
            .insert(
                rtype.to_ascii_uppercase(),
                texts
                    .texts()
                    .iter()
                    .map(|text| text.trim().to_owned())
                    .collect(),
            )
            .is_some()
        {
            texts.refuse(
                "this type has values already",
                Some("put all of them into one list"),
            );
        }
    }
    values
}

/// Reads a probe of a region, or a control of a node.
pub fn probe(table: &Table<'_, '_>) -> ProbeDraft {
    let (json, limits) = table.table("json", json).unwrap_or_default();
    ProbeDraft {
        http: table.trimmed("http"),
        tcp: table.trimmed("tcp"),
        dns: table.trimmed("dns"),
        grpc: table.trimmed("grpc"),
        interval: table.duration("interval"),
        timeout: table.duration("timeout"),
        host: table.trimmed("host"),
        sni: table.trimmed("sni"),
        insecure: table.boolean("insecure"),
        min_cert_validity: table.duration("min_cert_validity"),
        method: table.upper_word("method"),
        status: table.get("status").map(|value| statuses(&value)),
        json,
        limits,
        headers: table.table("headers", headers).unwrap_or_default(),
        max_latency: table.duration("max_latency"),
        family: table.word("family"),
        address: table.trimmed("address"),
        ca: table.text("ca"),
        client_certificate: table.text("client_certificate"),
        request_headers: table.table("request_headers", headers).unwrap_or_default(),
        secrets: table.get("secrets").map_or_else(Vec::new, |names| {
            names.conceal();
            names.texts()
        }),
        proxy: table.get("proxy").and_then(|name| {
            name.conceal();
            name.text()
        }),
        request_body: table.text("request_body"),
        http2: table.boolean("http2"),
        body: table.text("body"),
        redirects: table.integer("redirects"),
        send: table.text("send"),
        expect: table.text("expect"),
        query: table.table("query", |query| QueryDraft {
            name: query.trimmed("name"),
            rtype: query.upper_word("type"),
            values: query.texts("values"),
        }),
        service: table.text("service"),
        dynamodb: table.table("dynamodb", |item| ItemDraft {
            at: TableDraft {
                table: item.text("table"),
                region: item.text("region"),
            },
            key: item
                .table("key", |key| pairs(key, scalar))
                .unwrap_or_default(),
        }),
    }
}

/// A table whose keys are data. Unreadable values are refused and left out.
fn pairs<T>(
    table: &Table<'_, '_>,
    read: impl for<'d, 't> Fn(&Value<'d, 't>) -> Option<T>,
) -> BTreeMap<String, T> {
    table
        .entries()
        .into_iter()
        .filter_map(|(key, value)| Some((key, read(&value)?)))
        .collect()
}

fn statuses(value: &Value<'_, '_>) -> Vec<StatusDraft> {
    let status = |item: Value<'_, '_>| match item.raw() {
        DeValue::String(text) => StatusDraft::Range(text.clone().into_owned()),
        _ => StatusDraft::Code(item.integer().unwrap_or(0)),
    };
    value
        .items("a list of status codes")
        .into_iter()
        .map(status)
        .collect()
}

fn scalar(value: &Value<'_, '_>) -> Option<Scalar> {
    match value.raw() {
        DeValue::Boolean(boolean) => Some(Scalar::Bool(*boolean)),
        DeValue::Integer(_) => value.integer().map(Scalar::Integer),
        DeValue::String(text) => Some(Scalar::Text(text.clone().into_owned())),
        _ => {
            value.refuse(
                "only a text, a whole number, true or false can be compared",
                None,
            );
            None
        }
    }
}

/// The values that must be equal, and those that have limits.
fn json(table: &Table<'_, '_>) -> (BTreeMap<String, Scalar>, BTreeMap<String, Bounds>) {
    let bounds = |limits: &Table<'_, '_>| Bounds {
        least: limits.number("min").map(Number),
        most: limits.number("max").map(Number),
    };
    let (mut equal, mut limited) = (BTreeMap::new(), BTreeMap::new());
    for (pointer, value) in table.entries() {
        match value.raw() {
            DeValue::Table(_) => limited.extend(value.table(bounds).map(|it| (pointer, it))),
            DeValue::Float(_) => value.refuse(
                "only a text, a whole number, true or false can be compared",
                Some("give a fraction limits: { min = 0.5, max = 1.5 }"),
            ),
            _ => equal.extend(scalar(&value).map(|it| (pointer, it))),
        }
    }
    (equal, limited)
}

fn headers(table: &Table<'_, '_>) -> BTreeMap<String, String> {
    for (name, value) in table.entries() {
        if is_secret_header(&name, value.raw().as_str().unwrap_or_default()) {
            value.conceal();
        }
    }
    let entries = table.entries().into_iter();
    entries
        .filter_map(|(name, value)| Some((name, value.text()?)))
        .collect()
}
