//! Reads the record sets of a zone that wait at the same time: by its pages or by their names, whichever takes fewer calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use futures::future::join_all;
use serde_json::Value;

use super::Client;
use crate::Result;
use crate::shared_calls::{Gathering, ZoneCalls};
use quorate_rules::{DomainName, Record};

/// The name and type of a record set, as its API spells them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SetKey {
    pub name: String,
    pub rtype: String,
}

impl SetKey {
    /// With a final dot.
    pub fn absolute(name: &DomainName, rtype: impl ToString) -> Self {
        Self {
            name: format!("{name}."),
            rtype: rtype.to_string(),
        }
    }

    /// Without the zone, and `@` at the apex.
    pub fn relative(record: &Record) -> Self {
        let name = match record.name.relative_to(&record.zone) {
            Some("") => "@",
            Some(name) => name,
            None => record.name.as_str(),
        };
        Self {
            name: name.to_owned(),
            rtype: record.rtype.to_string(),
        }
    }

    /// The type may end a path, as in `Microsoft.Network/dnszones/A`.
    pub(super) fn of(set: &Value) -> Option<Self> {
        Some(Self {
            name: set["name"].as_str()?.to_ascii_lowercase(),
            rtype: set["type"]
                .as_str()?
                .rsplit('/')
                .next()?
                .to_ascii_uppercase(),
        })
    }

    /// Its set among these. It does not rely on the filter of an API.
    pub fn select(&self, sets: Vec<Value>) -> Option<Value> {
        sets.into_iter()
            .find(|set| Self::of(set).as_ref() == Some(self))
    }
}

/// Some record sets of a zone. Each has a `name` and a `type`.
pub struct Page {
    pub sets: Vec<Value>,
    /// The cursor of the next page.
    pub next: Option<String>,
}

/// The two ways in which an API reads.
#[async_trait]
pub trait Zones: Sync {
    fn client(&self) -> &Client;

    async fn page(&self, zone: &DomainName, cursor: Option<String>) -> Result<Page>;

    /// `None` only if the zone exists and lacks the set.
    async fn look_up(&self, zone: &DomainName, key: &SetKey) -> Result<Option<Value>>;
}

/// What reads have shown of a zone.
#[derive(Debug, Clone, Copy, Default)]
struct Extent {
    /// It has at least so many.
    pages: usize,
    /// The most sets that were read together.
    wanted: usize,
}

type Found = BTreeMap<SetKey, Result<Option<Value>>>;

/// The reads of one provider.
#[derive(Debug)]
pub struct Listing {
    reads: ZoneCalls<SetKey, Result<Option<Value>>>,
    extents: Mutex<BTreeMap<DomainName, Extent>>,
}

impl Default for Listing {
    fn default() -> Self {
        Self {
            reads: ZoneCalls::new(Gathering::BRIEF),
            extents: Mutex::default(),
        }
    }
}

impl Listing {
    fn extents(&self) -> MutexGuard<'_, BTreeMap<DomainName, Extent>> {
        self.extents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The calls that one read of all records of the zone takes.
    pub fn calls(&self, zone: &DomainName) -> u32 {
        let Extent { pages, wanted } = self.extents().get(zone).copied().unwrap_or_default();
        u32::try_from(pages.min(wanted).max(1)).unwrap_or(u32::MAX)
    }

    pub async fn read(
        &self,
        api: &dyn Zones,
        zone: &DomainName,
        key: SetKey,
    ) -> Result<Option<Value>> {
        let together = |keys: Vec<SetKey>| async move {
            match self.find(api, zone, keys.iter().collect()).await {
                Ok(found) => keys.iter().map(|key| found[key].clone()).collect(),
                Err(error) => vec![Err(error); keys.len()],
            }
        };
        self.reads.of(zone).read(key, together).await
    }

    /// Has an answer for each key.
    async fn find(
        &self,
        api: &dyn Zones,
        zone: &DomainName,
        mut missing: BTreeSet<&SetKey>,
    ) -> Result<Found> {
        let mut extent = self.extents().get(zone).copied().unwrap_or_default();
        extent.wanted = extent.wanted.max(missing.len());
        let mut found = Found::new();
        if missing.len() > extent.pages.max(1) {
            extent.pages = scan(api, zone, &mut missing, &mut found).await?;
        }
        self.extents().insert(zone.clone(), extent);

        // Pages move while they are read, and could hide a set. So only a single page proves that one is absent.
        let by_name = missing
            .into_iter()
            .map(|key| async move { (key.clone(), api.look_up(zone, key).await) });
        found.extend(join_all(by_name).await);
        Ok(found)
    }
}

/// Moves keys from `missing` to `found`, with no more calls than there are keys. Returns how many pages the zone has at least.
async fn scan(
    api: &dyn Zones,
    zone: &DomainName,
    missing: &mut BTreeSet<&SetKey>,
    found: &mut Found,
) -> Result<usize> {
    let (mut cursor, most) = (None, missing.len());
    for number in 1..=most {
        let Page { sets, next } = api.page(zone, cursor).await?;
        for set in sets {
            if let Some(key) = SetKey::of(&set).filter(|key| missing.remove(key)) {
                found.insert(key, Ok(Some(set)));
            }
        }
        cursor = next.filter(|next| !next.is_empty());
        if cursor.is_none() {
            if number == 1 {
                found.extend(
                    std::mem::take(missing)
                        .into_iter()
                        .map(|key| (key.clone(), Ok(None))),
                );
            }
            return Ok(number);
        }
    }
    Ok(most + 1)
}
