//! The settings of a cluster or a service, as words such as `servers=2`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Error, Result, bail, ensure};

use super::{Provider, Region, Seat, Servers};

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

impl Key {
    /// A value is one of the generator's, or another time or number where the generator has one.
    fn check(&self, value: &str) -> Result<()> {
        let name = self.name;
        let is_number = |word: &str| word.parse::<u16>().is_ok();
        let is_time = |word: &str| !is_number(word) && humantime::parse_duration(word).is_ok();
        let largest = match name {
            "voters" => Seat::COUNT,
            "regions" => Region::NAMES.len(),
            "servers" => Servers::IN_REGION,
            _ => u16::MAX.into(),
        };

        let mut forms: Vec<_> = self.values.split(' ').map(str::to_owned).collect();
        forms.dedup();
        let is_legal = match name {
            "existing" | "without" => return value.parse::<Servers>().map(drop),
            "providers" => {
                return value
                    .split(',')
                    .try_for_each(|name| name.parse::<Provider>().map(drop));
            }
            _ if forms.iter().any(|form| is_time(form)) => {
                forms = vec![format!("a time such as {}", forms[0])];
                is_time(value)
            }
            _ if forms.iter().any(|form| is_number(form)) => {
                forms.retain(|form| !is_number(form));
                forms.push(format!("a number from 1 to {largest}"));
                value
                    .parse()
                    .is_ok_and(|number| (1..=largest).contains(&number))
            }
            _ => false,
        };
        ensure!(
            is_legal || self.values.split(' ').any(|known| known == value),
            "`{name}` is left out, or is {}",
            forms.join(", or ")
        );
        Ok(())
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
    // What the providers say that they need to publish.
    key("publication", "30s", ""),
    key("public_port", "no", ""),
    // Only an edit shows that provider c refuses writes.
    key("rights", "hidden", ""),
    // A second pager gets only this service.
    key("owner", "app", ""),
];

/// Without them a service has two regions of one server, an A record at provider a, and a probe each second.
pub const SERVICE_KEYS: &[Key] = &[
    key("regions", "3 3 4", ""),
    key("servers", "2 2 3 4", ""),
    key("providers", "b c a,b a,c b,c", ""),
    key("type", "AAAA CNAME POOL", ""),
    key("ttl", "5 3600", ""),
    key("mode", "observe answer", ""),
    // The nodes watch the name, with this `max_delay`.
    key("dns", "10s 10s 1m", "mode=answer"),
    // What the records hold before the service is created.
    key("existing", "eu us eu1", ""),
    // Only its first `apply` creates the service.
    key("later", "yes", "servers=2"),
    // So many servers must share the traffic, or they fail.
    key("load", "2 2 3", "active=all"),
    // Workers in each region ask for the lease.
    key("jobs", "yes", ""),
    // The web servers ask the nodes where their visitors belong.
    key("forwarding", "yes", ""),
    key("interval", "2s 4s", ""),
    key("timeout", "900ms", ""),
    key("max_latency", "200ms", ""),
    key("need", "1", "servers=2"),
    key("min_up", "1 1 2", "servers=3"),
    key("table", "yes", ""),
    key("gate", "yes", ""),
    // The gate has no `max_lag`. Otherwise that is 30 s.
    key("max_lag", "default", "steps=database"),
    key("guard", "action number", ""),
    key("steps", "database database plain", ""),
    // The port fence, without or with vouching. Otherwise a database has the watchdog of Quorate 0.2.0.
    key(
        "fence",
        "port vouch vouch",
        "steps=database promotion=automatic",
    ),
    // The wait for the lease follows the catch-up.
    key("lease_last", "yes", "steps=database"),
    // This region has no watchdog until `install-watchdog`.
    key("unwatched", "us ap", "steps=database regions=3"),
];

/// They go into `[policy]` as they are, with a space for each `_` of a value.
pub const POLICY_KEYS: &[Key] = &[
    // Without this key the file says 3. With `default` it says nothing.
    key("fall", "2 5_of_20 5_of_20 default default", ""),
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
    key("database_probe", "alive", "steps=database"),
    key("practice", "yes", ""),
    key("overload", "spread", "servers=2"),
];

/// Only a later file has these: a region less, a probe of eu that never passes, and another name of the record.
pub const EDIT_KEYS: &[Key] = &[
    key("without", "eu us ap", ""),
    key("typo", "yes", ""),
    key("renamed", "yes", ""),
];

pub fn find<'k>(keys: &[&'k [Key]], name: &str) -> Option<&'k Key> {
    keys.iter().copied().flatten().find(|key| key.name == name)
}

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

    /// For the first file of a service, or for the cluster.
    pub(super) fn check_keys(&self, owner: &str, keys: &[&[Key]]) -> Result<()> {
        for (name, value) in &self.0 {
            ensure!(
                find(keys, name).is_some(),
                "{owner} has no setting `{name}`"
            );
            ensure!(!value.is_empty(), "`{name}` lacks its value");
        }
        Ok(())
    }

    /// For a later file. Workers, records and databases exist from the beginning, so it cannot change those.
    pub(super) fn check_changes(&self, keys: &[&[Key]]) -> Result<()> {
        for name in self.0.keys() {
            let is_of_world = [
                "providers",
                "type",
                "existing",
                "later",
                "load",
                "jobs",
                "forwarding",
                "fence",
                "unwatched",
            ]
            .contains(&&**name);
            ensure!(
                find(keys, name).is_some() && !is_of_world,
                "no later file can change `{name}`"
            );
        }
        Ok(())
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
            let Some(key) = find(&[CLUSTER_KEYS, SERVICE_KEYS, POLICY_KEYS, EDIT_KEYS], name)
            else {
                bail!("no setting is called `{name}`: see tests/simulation/script/settings.rs");
            };
            if !value.is_empty() {
                key.check(value)?;
            }
            let earlier = settings.insert(name.to_owned(), value.to_owned());
            ensure!(earlier.is_none(), "`{name}` is set twice");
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
