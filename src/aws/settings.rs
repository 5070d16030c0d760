//! The keys that say how to reach AWS: endpoints and credentials.

use std::collections::BTreeMap;

use crate::{Keys, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::secret::{is_written, secret};
use quorate_base::settings::{Table, Value};
use quorate_base::url;

/// Reads them from any table.
pub fn aws(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Settings> {
    let endpoint_url = table
        .get("endpoint_url")
        .map(|value| endpoint(&value).ok_or(Refused));
    let endpoints = table.table("endpoints", |regions| {
        let entry = |(region, value): (String, Value<'_, '_>)| Some((region, endpoint(&value)?));
        regions
            .entries()
            .into_iter()
            .map(entry)
            .collect::<Option<BTreeMap<_, _>>>()
            .ok_or(Refused)
    });
    let profile = table
        .get("profile")
        .map(|value| value.text().ok_or(Refused));
    let keys = keys(table, environment);
    if keys.is_some() && profile.is_some() {
        table.refuse("give either access keys or a `profile`", None);
        return None;
    }
    Some(Settings {
        endpoint_url: endpoint_url.transpose().ok()?,
        endpoints: endpoints.transpose().ok()?.unwrap_or_default(),
        keys: keys.transpose().ok()?,
        profile: profile.transpose().ok()?,
        region: None,
    })
}

/// A value that was written but is invalid, unlike one that is missing.
struct Refused;

fn keys(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Result<Keys, Refused>> {
    let [id, key, token] =
        ["access_key_id", "secret_access_key", "session_token"].map(|name| is_written(table, name));
    if !(id || key || token) {
        return None;
    }
    let id = secret(table, "access_key_id", environment);
    let key = secret(table, "secret_access_key", environment);
    let token = token.then(|| secret(table, "session_token", environment).ok_or(Refused));
    let all = id.zip(key).zip(token.transpose().ok());
    Some(
        all.map(|((id, secret), token)| Keys { id, secret, token })
            .ok_or(Refused),
    )
}

fn endpoint(value: &Value<'_, '_>) -> Option<String> {
    value.read(|text| {
        let url = url::parse(text)?;
        if url.path != "/" {
            return Err("an endpoint has no path".to_owned());
        }
        Ok(text.trim_end_matches('/').to_owned())
    })
}
