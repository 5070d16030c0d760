//! `[dns]`: what DNS should answer for a service without records. The nodes only compare it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::names::RegionName;
use crate::model::record::{DomainName, RecordType, RecordValue};

/// The values of one region.
pub type ValuesByType = BTreeMap<RecordType, BTreeSet<RecordValue>>;

/// The names that follow the active region through the provider's health checks. From version 1 on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchedDns {
    pub zone: DomainName,
    pub names: BTreeSet<DomainName>,
    /// Every region has values, and all have the same types.
    pub values: BTreeMap<RegionName, ValuesByType>,
    /// Empty: those of the zone's NS records.
    pub nameservers: Vec<SocketAddr>,
    /// How long the provider may take to follow a switch.
    pub max_delay: Duration,
}

impl WatchedDns {
    /// Each name with each type.
    pub fn questions(&self) -> Vec<(&DomainName, RecordType)> {
        let types = || self.values.values().take(1).flat_map(BTreeMap::keys);
        let names = self.names.iter();
        names
            .flat_map(|name| types().map(move |rtype| (name, *rtype)))
            .collect()
    }

    /// The names whose addresses the provider answers for aliases.
    pub fn alias_targets(&self) -> BTreeSet<&DomainName> {
        let values = self.values.values().flat_map(BTreeMap::values).flatten();
        values
            .filter_map(|value| match value {
                RecordValue::Alias(alias) => Some(&alias.name),
                _ => None,
            })
            .collect()
    }

    /// A value's form shows its type. An alias counts as an A record.
    pub fn type_of(value: &str) -> RecordType {
        if value.starts_with("alias:") || value.chars().all(|c| c == '.' || c.is_ascii_digit()) {
            RecordType::A
        } else if value.contains(':') {
            RecordType::Aaaa
        } else {
            RecordType::Cname
        }
    }
}
