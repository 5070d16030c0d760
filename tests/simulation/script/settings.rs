//! The settings of a cluster or a service, as words such as `servers=2`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Error, Result, ensure};

/// A key, the values that the generator chooses from, and the settings that it adds if they are missing.
pub struct Key {
    pub name: &'static str,
    pub values: &'static str,
    pub needs: &'static str,
}

const fn key(name: &'static str, values: &'static str, needs: &'static str) -> Key {
    Key {
        name,
        values,
        needs,
    }
}

/// Without them a cluster has three voters at three sites, and this release.
pub const CLUSTER_KEYS: &[Key] = &[
    key("voters", "1 2 4 5", ""),
    key("shared_site", "yes", ""),
    key("round_trip", "250ms 500ms", ""),
    key("snapshots", "12 60", ""),
    key("release", "last", ""),
    // Calls a minute at provider b.
    key("call_limit", "120 600", ""),
    key("replication", "100ms 2s 20s", ""),
];

/// Without them a service has two regions of one server, an A record at provider a, and a probe each second.
pub const SERVICE_KEYS: &[Key] = &[
    key("regions", "3 3 4", ""),
    key("servers", "2 2 3 4", ""),
    key("providers", "b c a,b a,c b,c", ""),
    key("type", "AAAA CNAME POOL", ""),
    key("ttl", "5 3600", ""),
    key("mode", "observe answer", ""),
    // What the records hold before the service is created.
    key("existing", "eu us eu1", ""),
    // So many servers must share the traffic, or they fail.
    key("load", "2 2 3", "active=all"),
    // Workers in each region ask for the lease.
    key("jobs", "yes", ""),
    key("interval", "2s 4s", ""),
    key("timeout", "900ms", ""),
    key("max_latency", "200ms", ""),
    key("need", "1", "servers=2"),
    key("min_up", "1 1 2", "servers=3"),
    key("table", "yes", ""),
    key("gate", "yes", ""),
    key("guard", "action number", ""),
    key("steps", "database database plain", ""),
];

/// They go into `[policy]` as they are, with a space for each `_` of a value.
pub const POLICY_KEYS: &[Key] = &[
    key("fall", "2 5_of_20 5_of_20", ""),
    key("rise", "1 2", ""),
    key("confirm", "1s", ""),
    key("quorum", "all 3", ""),
    key("opinion_ttl", "5s 20s", ""),
    key("steady", "250ms 1s 4s", ""),
    key("failback", "automatic", "steady=250ms"),
    key("active", "all", ""),
    key("min_active", "2", "active=all regions=3"),
    key("windows", "yes", ""),
    key("drift", "correct", ""),
    key("reconcile", "5s", ""),
    key("max_publication", "15s", ""),
    key("ask_nameservers", "false", ""),
    key("max_replication_lag", "5s", "table=yes"),
    key("max_gate_hold", "10s", "gate=yes"),
    key("gate_unknown", "pass", "gate=yes"),
    key("lease", "3s 6s 15s", "jobs=yes"),
    key(
        "promotion",
        "automatic automatic always-ask",
        "steps=database",
    ),
    key("promote_after", "8s", "steps=database promotion=automatic"),
    key("practice", "yes", ""),
];

/// Only a later file has these: a region less, a probe of eu that never passes, and another name of the record.
pub const EDIT_KEYS: &[Key] = &[
    key("without", "eu us ap", ""),
    key("typo", "yes", ""),
    key("renamed", "yes", ""),
];

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Settings(pub BTreeMap<String, String>);

impl Settings {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    pub fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub fn value<T: FromStr<Err: fmt::Display>>(&self, key: &str) -> Option<T> {
        let text = self.get(key)?;
        Some(
            text.parse()
                .unwrap_or_else(|error| panic!("{key}={text}: {error}")),
        )
    }

    pub fn time(&self, key: &str) -> Option<u64> {
        let time: humantime::Duration = self.value(key)?;
        time.as_millis().try_into().ok()
    }

    /// An empty value removes its key.
    pub fn with(&self, changes: &Self) -> Self {
        let mut merged = self.clone();
        merged.0.extend(changes.0.clone());
        merged.0.retain(|_, value| !value.is_empty());
        merged
    }
}

impl FromStr for Settings {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut settings = BTreeMap::new();
        for word in text.split_whitespace().filter(|word| *word != "-") {
            let (name, value) = word
                .split_once('=')
                .with_context(|| format!("`{word}` is not KEY=VALUE"))?;
            let mut known = [CLUSTER_KEYS, SERVICE_KEYS, POLICY_KEYS, EDIT_KEYS]
                .into_iter()
                .flatten();
            ensure!(
                known.any(|key| key.name == name),
                "no setting is called `{name}`"
            );
            settings.insert(name.to_owned(), value.to_owned());
        }
        Ok(Self(settings))
    }
}

impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words: Vec<_> = self
            .0
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        if words.is_empty() {
            f.write_str("-")
        } else {
            f.write_str(&words.join(" "))
        }
    }
}
