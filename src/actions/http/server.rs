//! How an action's servers are trusted and what they get: `ca` and `secrets`, of the action or of one region.

use std::path::Path;
use std::time::Duration;

use reqwest::header::{HeaderMap, HeaderName};
use rustls::RootCertStore;

use super::template::Values;
use crate::redaction::Redaction;
use quorate_base::headers::is_reserved_header;
use quorate_base::http::{self, BaseUrl};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value, absolute};
use quorate_base::tls::pem;

/// How long a connection may take. Each request sets its own time for the rest.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Access {
    pub client: reqwest::Client,
    pub secret_headers: HeaderMap,
}

impl Access {
    /// What the table leaves out is as in `inherited`.
    pub fn read(
        table: &Table<'_, '_>,
        inherited: Option<&Self>,
        environment: Environment<'_>,
        redaction: &mut Redaction,
    ) -> Option<Self> {
        let mut secret_headers = inherited
            .map(|it| it.secret_headers.clone())
            .unwrap_or_default();
        for (name, secret) in redaction.load(table, environment, header_name) {
            match http::sensitive(secret.expose()) {
                Ok(value) => drop(secret_headers.insert(name, value)),
                Err(error) => table.refuse(format!("{name}: {error}"), None),
            }
        }
        let client = match (table.get("ca"), inherited) {
            (Some(ca), _) => trusting(&absolute(&ca)?)
                .map_err(|why| ca.refuse(why, None))
                .ok()?,
            (None, Some(inherited)) => inherited.client.clone(),
            (None, None) => http::client(CONNECT_TIMEOUT)
                .map_err(|why| table.refuse(why, None))
                .ok()?,
        };
        Some(Self {
            client,
            secret_headers,
        })
    }
}

fn trusting(ca: &Path) -> Result<reqwest::Client, String> {
    let shown = ca.display();
    let text = pem::read(ca)
        .map_err(|error| quorate_base::permissions::explain_read(ca, error))
        .map_err(|error| format!("cannot read {shown}: {error}"))?;
    let mut roots = RootCertStore::empty();
    for certificate in pem::certificates(&text).map_err(|why| format!("{shown}: {why}"))? {
        roots
            .add(certificate)
            .map_err(|error| format!("{shown}: {error}"))?;
    }
    http::private_client(roots, CONNECT_TIMEOUT)
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, String> {
    match name.parse::<HeaderName>() {
        Ok(name) if !is_reserved_header(name.as_str()) => Ok(name),
        _ => Err("this is not the name of a header that an action may send".to_owned()),
    }
}

/// `[action.NAME.region.NAME]`
#[derive(Debug)]
pub(super) struct Region {
    /// Its `values`, and its `url` under that name.
    pub values: Values,
    /// For the requests that go to its `url`.
    pub access: Access,
}

impl Region {
    /// # Node file: `action.NAME.region.NAME`
    ///
    /// | key | value | default | meaning |
    /// |---|---|---|---|
    /// | `url` | API URL | none | the value of `${to.url}` or `${from.url}` |
    /// | `values` | table of strings, integers and booleans | none | the values of `${to.NAME}` or `${from.NAME}` |
    /// | `secrets` | table of secrets | none | secret headers for this `url`. They override the action's secrets of the same name |
    /// | `ca` | path | the action's `ca` | the CAs for this `url` |
    pub fn read(
        table: &Table<'_, '_>,
        inherited: Option<&Access>,
        environment: Environment<'_>,
        redaction: &mut Redaction,
    ) -> Option<Self> {
        let access = Access::read(table, inherited, environment, redaction);
        let mut values = Values::new();
        for (name, value) in table.table("values", Table::entries).unwrap_or_default() {
            if name == "url" {
                value.refuse("`url` belongs beside `values`, not into it", None);
            }
            values.insert(name, scalar(&value).unwrap_or_default());
        }

        if let Some(url) = table.get("url") {
            url.conceal();
            values.insert("url".to_owned(), url.parse::<BaseUrl>()?.to_string());
        } else if table.get("ca").is_some() || table.get("secrets").is_some() {
            table.need("url");
        }
        Some(Self {
            values,
            access: access?,
        })
    }
}

/// A text, a whole number or a boolean, as a text.
pub(super) fn scalar(value: &Value<'_, '_>) -> Option<String> {
    if value.raw().is_integer() {
        return value.integer().map(|number| number.to_string());
    }
    value
        .raw()
        .as_bool()
        .map(|it| it.to_string())
        .or_else(|| value.text())
}
