//! The protocol of `webhook` and `exec`: one question in JSON, one answer in JSON. Its version is 1; later releases may
//! add keys.
//!
//! A read asks:
//!
//! ```json
//! {"version": 1, "call": "read", "service": "app",
//!  "record": {"zone": "example.com", "name": "app.example.com", "type": "A", "ttl": 60},
//!  "fence_name": "_quorate.app.example.com"}
//! ```
//! `service` is the record's service. It is `null` when a person checks a record without one (`quoratectl provider
//! check --record`). The answer has no values if the record does not exist, and the fence `null` if there is none:
//!
//! ```json
//! {"values": ["203.0.113.10"], "ttl": 60, "fence": "v=1 cluster=prod epoch=6"}
//! ```
//! A write has these keys as well, and its answer is `{"receipt": "…"}`:
//!
//! ```json
//! {"call": "write", "cluster": "prod", "epoch": 7,
//!  "expected": {"values": ["203.0.113.10"], "ttl": 60, "fence": "v=1 cluster=prod epoch=6"},
//!  "values": ["198.51.100.20"], "ttl": 60, "fence": "v=1 cluster=prod epoch=7"}
//! ```
//! With `rollouts = true` in the provider's configuration, values can be parts of the traffic, such as `"95% blue"` and `"5% green"`. A
//! read gives them back. A part may have several values: `"95% web-1 web-2"`.
//!
//! Write values and fence together or not at all. Refuse the write if the record and its fence are not as expected: the
//! provider's grade says whether the program or endpoint does this.

use std::{collections::BTreeSet, time::Duration};

use serde::Deserialize;
use serde_json::{Value, json};

use crate::http::RETRY_AFTER_LIMIT;
use crate::{ConditionalWrite, FenceReading, Finding, Reading, Receipt, Result, subject};
use quorate_rules::{Part, Record, RecordType, RecordValue, RrSet, ServiceName, clip, excerpt};

/// Where the fence is, in words.
pub(crate) fn fence_place(keeper: &str, record: &Record) -> String {
    format!("the marker that {keeper} keeps for {record}")
}

/// The question of a read.
pub(crate) fn read(service: Option<&ServiceName>, record: &Record) -> Value {
    json!({
        "version": 1,
        "call": "read",
        "service": service.map(ServiceName::as_str),
        "record": {
            "zone": record.zone.as_str(),
            "name": record.name.as_str(),
            "type": record.rtype.to_string(),
            "ttl": record.ttl,
        },
        "fence_name": record.fence_name().as_str(),
    })
}

/// The question of a write.
pub(crate) fn write(service: Option<&ServiceName>, change: &ConditionalWrite) -> Value {
    let mut question = read(service, &change.record);
    let more = [
        ("call", json!("write")),
        ("cluster", json!(change.fence.cluster.as_str())),
        ("epoch", json!(change.fence.epoch.0)),
        ("values", json!(texts(&change.rrset))),
        ("ttl", json!(change.rrset.ttl)),
        ("fence", json!(change.fence.to_string())),
        ("expected", expectation(&change.expected)),
    ];
    for (key, value) in more {
        question[key] = value;
    }
    question
}

/// The question of a write that was held back after its comparison. Only a condition in the write itself may refuse it.
pub(super) fn held_write(service: Option<&ServiceName>, change: &ConditionalWrite) -> Value {
    let mut question = write(service, change);
    question["held"] = json!(true);
    question
}

/// The question that removes a scratch record and its fence.
pub(super) fn remove(service: Option<&ServiceName>, record: &Record, expected: &Reading) -> Value {
    let mut question = read(service, record);
    question["call"] = json!("remove");
    question["expected"] = expectation(expected);
    question
}

fn expectation(expected: &Reading) -> Value {
    let fence = match &expected.fence {
        FenceReading::Present(fence) => json!(fence.to_string()),
        FenceReading::Absent | FenceReading::Unreadable(_) => Value::Null,
    };
    json!({
        "values": expected.rrset.as_ref().map(texts).unwrap_or_default(),
        "ttl": expected.rrset.as_ref().map(|rrset| rrset.ttl),
        "fence": fence,
    })
}

fn texts(rrset: &RrSet) -> Vec<String> {
    rrset.values.iter().map(ToString::to_string).collect()
}

#[derive(Debug, Deserialize)]
struct ReadAnswer {
    values: Vec<String>,
    #[serde(default)]
    ttl: Option<u32>,
    #[serde(default)]
    fence: Option<String>,
}

/// Parses the answer to a read.
pub fn reading(record: &Record, body: &[u8]) -> Result<Reading, String> {
    let answer: ReadAnswer =
        crate::json::decode(body).map_err(|error| format!("no answer to a read: {error}"))?;
    let values: Result<BTreeSet<_>, _> = answer
        .values
        .iter()
        .map(|text| value(record.rtype, text))
        .collect();
    let values = values.map_err(|error| format!("no answer to a read: {error}"))?;
    let ttl = answer.ttl.unwrap_or(record.ttl);
    let rrset = (!values.is_empty()).then_some(RrSet { ttl, values });
    Ok(Reading {
        rrset,
        fence: FenceReading::from_texts(answer.fence.into_iter().collect()),
    })
}

/// A value, or a part of the traffic with its values.
fn value(rtype: RecordType, text: &str) -> Result<RecordValue, String> {
    let one = |text| RecordValue::parse(rtype, text).map_err(|error| error.to_string());
    let Some((percent, values)) = text.split_once("% ") else {
        return one(text);
    };
    let percent = percent
        .parse()
        .ok()
        .filter(|percent| (1..100).contains(percent));
    let percent =
        percent.ok_or_else(|| format!("`{}` is no part of the traffic", clip(text, 80)))?;
    Ok(RecordValue::Part(Part {
        percent,
        values: values.split(' ').map(one).collect::<Result<_, _>>()?,
    }))
}

/// What a program prints when it could not do anything yet.
#[derive(Debug, Deserialize)]
struct Busy {
    retry_after: u32,
}

/// How long such a program asked to wait.
pub fn retry_after(body: &[u8]) -> Option<Duration> {
    let Busy { retry_after } = serde_json::from_slice(body).ok()?;
    Some(Duration::from_secs(retry_after.into()).min(RETRY_AFTER_LIMIT))
}

#[derive(Debug, Deserialize)]
struct WriteAnswer {
    receipt: String,
}

/// Parses the answer to a write.
pub fn receipt(body: &[u8]) -> Result<Receipt, String> {
    let answer: WriteAnswer =
        crate::json::decode(body).map_err(|error| format!("no answer to a write: {error}"))?;
    Ok(Receipt(excerpt(&answer.receipt)))
}

/// The findings of a permission check, which can only read.
pub(super) fn findings(who: &str, record: &Record, read: Result<Reading>) -> Vec<Finding> {
    match read {
        Ok(_) => vec![
            Finding::pass(subject::CREDENTIALS, format!("{who} answers")),
            Finding::pass(subject::ZONE, format!("{who} answers for {record}")),
            Finding::unknown(
                subject::PERMISSIONS,
                "only a write shows whether it may write",
                format!(
                    "run `quoratectl provider test NAME --zone ZONE` if it is `testable`, or try {who} without Quorate"
                ),
            ),
        ],
        Err(error) => vec![Finding::from_error(subject::CREDENTIALS, &error)],
    }
}
