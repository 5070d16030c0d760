//! The states of all services: cheap to copy, and kept small.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decision::evidence::CommonEvidence;
use crate::model::names::ServiceName;
use crate::model::packed::WrittenBases;
use crate::model::shared::Shared;
use crate::model::shared_map::{Iter, SharedMap};
use crate::service::parts::ended::Packer;
use crate::service::parts::stored::{Form, Stored};
use crate::service::state::ServiceState;

/// Reads like a [`SharedMap`]. Only that map is compared and stored.
#[derive(Clone, Default)]
pub struct Services {
    by_name: SharedMap<ServiceName, ServiceState>,
    touched: BTreeSet<ServiceName>,
    packer: Shared<Packer>,
    common: CommonEvidence,
    /// How this copy is serialised.
    pub(crate) form: Form,
    /// For excerpts and models, whose evidence is soon dropped.
    pub(crate) stays_unpacked: bool,
}

impl Services {
    pub(crate) fn get_mut<Q: Ord + ?Sized>(&mut self, name: &Q) -> Option<&mut ServiceState>
    where
        ServiceName: Borrow<Q>,
    {
        let (known, _) = self.by_name.get_key_value(name)?;
        self.touched.insert(known.clone());
        self.by_name.get_mut(name)
    }

    /// All services count as changed after this.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut ServiceState> {
        self.touched.extend(self.by_name.keys().cloned());
        self.by_name.values_mut()
    }

    pub(crate) fn insert(&mut self, name: ServiceName, service: ServiceState) {
        self.touched.insert(name.clone());
        self.by_name.insert(name, service);
    }

    pub(crate) fn remove(&mut self, name: &ServiceName) {
        self.touched.insert(name.clone());
        self.by_name.remove(name);
    }

    /// Those that were added, removed or borrowed mutably since the last `compact`. Nodes may differ in this.
    pub fn touched(&self) -> &BTreeSet<ServiceName> {
        &self.touched
    }

    pub(crate) fn only(&self, name: &ServiceName) -> Self {
        Self {
            by_name: self.by_name.select([name]),
            stays_unpacked: true,
            ..Self::default()
        }
    }

    /// Packs the switches that have ended, and lets the open ones share what is equal. No reader sees a difference.
    pub(crate) fn compact(&mut self) {
        let touched = std::mem::take(&mut self.touched);
        if self.stays_unpacked {
            return;
        }
        for name in touched {
            let Some(service) = self.by_name.get_mut(&name) else {
                continue;
            };
            if !service.history().are_packed() {
                service.past.pack(&mut self.packer);
            }
            if let Some(open) = service.decisions.open_mut() {
                self.common.share_with(open.evidence.to_mut());
            }
        }
    }
}

impl Deref for Services {
    type Target = SharedMap<ServiceName, ServiceState>;

    fn deref(&self) -> &Self::Target {
        &self.by_name
    }
}

impl<'a> IntoIterator for &'a Services {
    type Item = (&'a ServiceName, &'a ServiceState);
    type IntoIter = Iter<'a, ServiceName, ServiceState>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl PartialEq for Services {
    fn eq(&self, other: &Self) -> bool {
        self.by_name == other.by_name
    }
}

impl Eq for Services {}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.by_name.fmt(f)
    }
}

impl Serialize for Services {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut written = WrittenBases::default();
        let stored = |(name, service)| (name, Stored::of(service, self.form, &mut written));
        serializer.collect_map(self.iter().map(stored))
    }
}

impl<'de> Deserialize<'de> for Services {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(OneByOne)
    }
}

/// Packs each service before it reads the next.
struct OneByOne;

impl<'de> Visitor<'de> for OneByOne {
    type Value = Services;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Services, A::Error> {
        let (mut services, mut bases) = (Services::default(), vec![]);
        while let Some((name, stored)) = map.next_entry::<_, Stored<'_>>()? {
            services.insert(name, stored.read(&mut bases)?);
            services.compact();
        }
        Ok(services)
    }
}
