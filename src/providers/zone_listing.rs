//! All addresses and aliases of a zone. A listing only suggests names to a person: no write relies on it.

use std::collections::{BTreeMap, BTreeSet};

use super::ProviderError;
use quorate_rules::{DomainName, RecordType, RecordValue, ValuesByType};

/// How many calls one listing may take. The account's other calls are kept for a failover.
pub(crate) const CALLS_LIMIT: usize = 20;

#[derive(Debug, Clone)]
pub struct ZoneListing {
    zone: DomainName,
    pub names: BTreeMap<DomainName, ValuesByType>,
}

impl ZoneListing {
    pub fn new(zone: &DomainName) -> Self {
        Self {
            zone: zone.clone(),
            names: BTreeMap::new(),
        }
    }

    /// Adds one value of a whole name. It leaves out what no service could move: other types, and what cannot be read.
    pub(crate) fn add(&mut self, name: &str, rtype: &str, value: &str) {
        let (Ok(name), Ok(rtype)) = (name.parse::<DomainName>(), rtype.parse::<RecordType>())
        else {
            return;
        };
        if let Ok(value) = RecordValue::parse(rtype, value)
            && rtype.is_in_dns()
            && name.is_in(&self.zone)
        {
            let values: &mut BTreeSet<_> = self
                .names
                .entry(name)
                .or_default()
                .entry(rtype)
                .or_default();
            values.insert(value);
        }
    }

    /// As [`Self::add`], for an API that spells names as a zone file does: without a final dot, they lie in the zone.
    pub(crate) fn add_relative(&mut self, name: &str, rtype: &str, value: &str) {
        let value = match rtype {
            "CNAME" => self.whole_name(value),
            _ => value.to_owned(),
        };
        self.add(&self.whole_name(name), rtype, &value);
    }

    pub(crate) fn whole_name(&self, name: &str) -> String {
        match name {
            "" | "@" => self.zone.to_string(),
            _ if name.ends_with('.') => name.to_owned(),
            _ => format!("{name}.{}", self.zone),
        }
    }
}

pub(crate) fn too_large(zone: &DomainName) -> ProviderError {
    ProviderError::transient(format!("{zone} has too many records to list them"))
}
