//! `PowerDNS`' HTTP API. Grade C: the API has no conditions (it ignores `If-Match`), so a stale write is detected, not
//! refused.
//!
//! One `PATCH` replaces the record and its fence. The server applies both, or neither if one of them is invalid (422).
//! The provider reads both just before the write, and the leader reads them again after it. If the server also accepts
//! signed updates (`dnsupdate=yes`), use the type `rfc2136` instead, which has grade A with the same server.
//!
//! The formats are those of the API's documentation (`/api/v1/servers/{server}/zones/{zone}`), confirmed with version
//! 4.7. The server never answers disabled values. A read by name does not show them, and replacing the RRset removes
//! them.
//!
//! It never sends a `PATCH` twice.

mod kind;
mod permissions;
mod scratch;
mod zone_listing;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use reqwest::Url;
use serde::Deserialize;
use serde_json::{Value, json};

use super::budget::{Budget, CheckPrice};
use super::conditional_write::{require_dns, require_fence, zone_file_text};
use super::http::{self, Answer, BaseUrl, CallKind, Meter};
use super::json::{self, Malformed};
use super::{
    ConditionalWrite, FenceReading, Finding, Grade, Grant, Provider, ProviderError, Reading,
    Receipt, Result, Scratch, ZoneListing,
};
pub(crate) use kind::KIND;
pub use permissions::policy;
use quorate_base::dns::text::{quote, unquote};
use quorate_base::secret::Secret;
use quorate_rules::{DomainName, FencingToken, Record, RecordValue, RrSet, excerpt};

/// How often the record is read again because the fence changed meanwhile.
const READ_ROUNDS: usize = 3;
/// For how long the server may still carry out a request after its connection was lost: an assumption. It answers
/// within milliseconds unless its database hangs.
const LONGEST_REQUEST: Duration = Duration::from_mins(1);

/// How to reach a server.
#[derive(Debug, Clone)]
pub struct PowerDnsConfig {
    /// The URL of its web server, without `/api/v1`.
    pub base_url: BaseUrl,
    /// The server's name in the API: `localhost`, unless a front end manages several.
    pub server: String,
    pub api_key: Secret,
    /// How long each request may take.
    pub timeout: Duration,
}

impl PowerDnsConfig {
    /// The default of `server`.
    pub const SERVER: &str = "localhost";
}

/// One `PowerDNS` server.
#[derive(Debug)]
pub struct PowerDns {
    http: reqwest::Client,
    meter: Meter,
    config: PowerDnsConfig,
}

/// The requested part of a zone.
#[derive(Debug, Deserialize)]
struct Zone {
    rrsets: Vec<WireSet>,
    #[serde(default)]
    kind: String,
    /// How changes through the API increase the zone's serial; empty if they do not.
    #[serde(default)]
    soa_edit_api: String,
}

#[derive(Debug, Deserialize)]
struct WireSet {
    name: String,
    #[serde(rename = "type")]
    rtype: String,
    ttl: u32,
    records: Vec<WireValue>,
}

#[derive(Debug, Clone, Deserialize)]
struct WireValue {
    content: String,
    #[serde(default)]
    disabled: bool,
}

/// An RRset in the server's format.
#[derive(Debug, Default)]
pub struct ZoneRrset {
    ttl: u32,
    values: Vec<String>,
    zone_kind: String,
    soa_edit_api: String,
}

impl PowerDns {
    /// Checks the key's format. Does not connect.
    pub fn new(config: &PowerDnsConfig) -> Result<Self, String> {
        if config.api_key.expose().is_empty() {
            return Err("the API key is empty".to_owned());
        }
        Ok(Self {
            http: http::client(config.timeout)?,
            meter: Meter::default(),
            config: config.clone(),
        })
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.meter.budget = budget;
        self
    }

    fn path(&self, zone: &DomainName) -> String {
        format!("/api/v1/servers/{}/zones/{zone}.", self.config.server)
    }

    async fn send(
        &self,
        call: &str,
        url: Result<Url, http::CallError>,
        change: Option<&Value>,
    ) -> Result<Answer> {
        let kind = if change.is_some() {
            CallKind::Write
        } else {
            CallKind::Read
        };
        let failed = |error: http::CallError| ProviderError::of_call(error, "PowerDNS", kind);
        let key = http::sensitive(self.config.api_key.expose()).map_err(failed)?;
        let url = url.map_err(failed)?;
        let request = match change {
            Some(body) => self.http.patch(url).json(body),
            None => self.http.get(url),
        };
        let request = request
            .header("X-API-Key", key)
            .header("Accept", "application/json");
        let answer = self
            .meter
            .send(call, || Ok(request))
            .await
            .map_err(failed)?;
        if answer.is_success() {
            Ok(answer)
        } else {
            Err(refused(&answer, call, kind))
        }
    }

    /// Reads one RRset. Servers before 4.7 ignore the filter and return the whole zone.
    async fn look_up(
        &self,
        zone: &DomainName,
        name: &DomainName,
        rtype: &str,
    ) -> Result<ZoneRrset> {
        let path = self.path(zone);
        let absolute = format!("{name}.");
        let query = [("rrset_name", absolute.as_str()), ("rrset_type", rtype)];
        let call = format!("GET {path}");
        let answer = self
            .send(&call, self.config.base_url.join(&path, &query), None)
            .await?;
        found(&answer.body, name, rtype).map_err(|error| undocumented(&call, &error))
    }

    /// The record and its fence of one moment: the fence is read before and after the record.
    async fn find(&self, record: &Record) -> Result<(ZoneRrset, ZoneRrset)> {
        require_dns(record)?;
        let (fence_name, rtype) = (record.fence_name(), record.rtype.to_string());
        let mut before = self.look_up(&record.zone, &fence_name, "TXT").await?;
        for _ in 0..READ_ROUNDS {
            let found = self.look_up(&record.zone, &record.name, &rtype).await?;
            let after = self.look_up(&record.zone, &fence_name, "TXT").await?;
            if before.values == after.values {
                return Ok((found, after));
            }
            before = after;
        }
        Err(ProviderError::transient(format!(
            "{record} changed during every reading"
        )))
    }

    /// The API has no condition, so this compares just before the write.
    async fn check_write(&self, change: &ConditionalWrite) -> Result<()> {
        change.check()?;
        change.require_condition(&self.read(&change.record).await?)
    }

    async fn send_write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        let record = &change.record;
        let values = change.rrset.values.iter().map(zone_file_text);
        let ttl = change.rrset.ttl;
        let body = json!({ "rrsets": [
            replace(&record.name, &record.rtype.to_string(), ttl, values.collect()),
            replace(&record.fence_name(), "TXT", ttl, vec![quote(&change.fence.to_string())]),
        ] });
        let answer = self.patch(&record.zone, &body).await?;
        let serial = answer
            .headers
            .get("x-pdns-new-serial")
            .and_then(|value| value.to_str().ok())
            .map(excerpt);
        Ok(Receipt(format!(
            "PowerDNS replaced both RRsets: serial {}",
            serial.as_deref().unwrap_or("unknown")
        )))
    }

    async fn patch(&self, zone: &DomainName, body: &Value) -> Result<Answer> {
        let path = self.path(zone);
        let url = self.config.base_url.join(&path, &[]);
        let answer = self.send(&format!("PATCH {path}"), url, Some(body)).await?;
        // PowerDNS reports success as 204 without a body. Anything else came from another program.
        if answer.status != 204 || !answer.body.is_empty() {
            return Err(ProviderError::Indeterminate(format!(
                "PATCH {path}: the answer is not what PowerDNS documents"
            )));
        }
        Ok(answer)
    }
}

fn undocumented(call: &str, error: &Malformed) -> ProviderError {
    ProviderError::transient(format!(
        "{call}: the answer is not what PowerDNS documents: {error}"
    ))
}

/// Finds one RRset in the answer.
pub fn found(body: &[u8], name: &DomainName, rtype: &str) -> Result<ZoneRrset, Malformed> {
    let zone: Zone = json::decode(body)?;
    let at = |set: &WireSet| {
        set.name
            .trim_end_matches('.')
            .eq_ignore_ascii_case(name.as_str())
            && set.rtype == rtype
    };
    let soa_edit_api = zone.soa_edit_api;
    let Some(set) = zone.rrsets.into_iter().find(at) else {
        return Ok(ZoneRrset {
            zone_kind: zone.kind,
            soa_edit_api,
            ..ZoneRrset::default()
        });
    };
    let values = set
        .records
        .into_iter()
        .filter(|value| !value.disabled)
        .map(|value| value.content)
        .collect();
    Ok(ZoneRrset {
        ttl: set.ttl,
        values,
        zone_kind: zone.kind,
        soa_edit_api,
    })
}

/// Translates an error status. The body is `{"error": …}` or plain text.
pub fn refused(answer: &Answer, call: &str, kind: CallKind) -> ProviderError {
    let json = serde_json::from_slice::<Value>(&answer.body).unwrap_or_default();
    let text = json["error"].as_str().map_or_else(
        || String::from_utf8_lossy(&answer.body).into_owned(),
        str::to_owned,
    );
    let message = format!(
        "PowerDNS answered {} to {call}: {}",
        answer.status,
        excerpt(&text)
    );
    let hint = match answer.status {
        408 | 409 | 429 | 500.. => {
            return http::temporary_error(
                answer.status,
                message,
                http::retry_after(&answer.headers, http::RETRY_AFTER_LIMIT),
                kind,
            );
        }
        401 => "the API key is not the server's `api-key`",
        403 => "the server's `webserver-allow-from` leaves this node out, or a front end denies it",
        404 => {
            "check that the server has the zone, and that `server` is its name in the API (usually localhost)"
        }
        422 => {
            "the message names what the server refused; a record of another type may stand at the same name"
        }
        300..=399 => "the base URL redirects: name the final one",
        _ => "check that `base_url` is the server's web server, without /api/v1",
    };
    ProviderError::permanent(message, hint)
}

pub fn reading(record: &Record, found: &ZoneRrset, fence: &ZoneRrset) -> Result<Reading> {
    let values: Result<BTreeSet<_>, _> = found
        .values
        .iter()
        .map(|value| RecordValue::parse(record.rtype, value))
        .collect();
    let values = values.map_err(|error| ProviderError::unwritable(record, &error.to_string()))?;
    let rrset = (!values.is_empty()).then_some(RrSet {
        ttl: found.ttl,
        values,
    });
    Ok(Reading {
        rrset,
        fence: FenceReading::from_texts(fence.values.iter().map(|text| unquote(text)).collect()),
    })
}

/// One RRset of a `PATCH`. Its comments stay, because the `PATCH` names none.
fn replace(name: &DomainName, rtype: &str, ttl: u32, values: Vec<String>) -> Value {
    let records: Vec<_> = values
        .into_iter()
        .map(|content| json!({ "content": content, "disabled": false }))
        .collect();
    json!({ "name": format!("{name}."), "type": rtype, "ttl": ttl, "changetype": "REPLACE", "records": records })
}

/// The part of a PATCH that deletes one RRset.
fn deletion(name: &DomainName, rtype: &str) -> Value {
    json!({ "name": format!("{name}."), "type": rtype, "changetype": "DELETE" })
}

#[async_trait]
impl Provider for PowerDns {
    fn kind(&self) -> &'static str {
        KIND.name
    }

    fn grants_whole_zones(&self) -> bool {
        true
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice {
            read: 3,
            rights: 1,
            refused_writes: 0,
        }
    }

    fn grade(&self) -> Grade {
        Grade::C
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.meter.budget)
    }

    /// The server answers what it has accepted.
    fn publication_time(&self, _: &Record) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    async fn list_zone(&self, zone: &DomainName) -> Result<ZoneListing> {
        self.list_names(zone).await
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let (found, fence) = self.find(record).await?;
        reading(record, &found, &fence)
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        self.check_write(change).await?;
        self.send_write(change).await
    }

    fn deletes_fence(&self, _: &Record) -> bool {
        true
    }

    async fn delete_fence(&self, record: &Record, expected: &FencingToken) -> Result<()> {
        require_fence(record, expected, &self.read(record).await?.fence)?;
        let body = json!({ "rrsets": [deletion(&record.fence_name(), "TXT")] });
        self.patch(&record.zone, &body).await.map(drop)
    }

    fn scratch(self: Arc<Self>) -> Option<Arc<dyn Scratch>> {
        Some(self)
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        self.permission_findings(record).await
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        policy(records)
    }
}
