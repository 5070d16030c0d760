//! Records in the API's format, and the batch that changes them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::FenceReading;
use quorate_base::dns::text::{quote, unquote};
use quorate_rules::{DomainName, FencingToken, Record, RecordType, RecordValue, RrSet};

/// The TTL value for "automatic", which Cloudflare publishes as [`AUTOMATIC_SECONDS`].
pub(super) const AUTOMATIC: u32 = 1;
/// The published TTL of automatic records.
const AUTOMATIC_SECONDS: u32 = 300;
/// The fence's comment in the dashboard.
const FENCE_COMMENT: &str =
    "Quorate's marker: Quorate refuses to change the record if you edit this";

/// `GET /zones/{zone}/dns_records`: one value of an RRset.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Entry {
    pub(super) id: String,
    #[serde(rename = "type")]
    pub(super) rtype: String,
    pub(super) name: String,
    pub(super) content: String,
    pub(super) ttl: u32,
    #[serde(default)]
    pub(super) proxied: Option<bool>,
    #[serde(default)]
    pub(super) comment: Option<String>,
    #[serde(default)]
    pub(super) tags: Option<Vec<String>>,
    /// Settings for proxied names and aliases, which are written back unchanged.
    #[serde(default)]
    pub(super) settings: Option<Value>,
    #[serde(default)]
    meta: Value,
}

impl Entry {
    /// Whether another of Cloudflare's products manages it.
    pub(super) fn is_read_only(&self) -> bool {
        self.meta["read_only"] == true
    }

    /// Whether it is behind Cloudflare's proxy, and so answers with Cloudflare's addresses and TTL.
    pub(super) fn proxied(&self) -> bool {
        self.proxied == Some(true)
    }

    /// Whether nameservers answer with other values than its own: those of the proxy, or the addresses behind a CNAME.
    pub(super) fn is_hidden(&self) -> bool {
        let is_flattened = |settings: &Value| settings["flatten_cname"] == true;
        self.proxied() || self.settings.as_ref().is_some_and(is_flattened)
    }

    /// Whether it has this name and type. Does not rely on the filter of the API.
    pub fn is_at(&self, name: &DomainName, rtype: &str) -> bool {
        self.rtype == rtype && is_name(&self.name, name)
    }

    fn value(&self, rtype: RecordType) -> Result<RecordValue, String> {
        RecordValue::parse(rtype, &self.content).map_err(|error| error.to_string())
    }
}

/// Whether the text is this name. Cloudflare may spell it in Unicode.
pub(super) fn is_name(text: &str, name: &DomainName) -> bool {
    if text.is_ascii() {
        return text
            .trim_end_matches('.')
            .eq_ignore_ascii_case(name.as_str());
    }
    text.parse::<DomainName>().is_ok_and(|text| text == *name)
}

/// The TTL that Cloudflare publishes: 60 to 86,400 seconds.
pub(super) fn publishable_ttl(ttl: u32) -> u32 {
    ttl.clamp(60, 86_400)
}

/// The entries as an RRset; `None` if there are none. Nobody can choose the TTL behind the proxy, so there the
/// configured one counts as correct.
pub fn rrset(record: &Record, entries: &[Entry]) -> Result<Option<RrSet>, String> {
    let ttl = |entry: &Entry| match entry.ttl {
        _ if entry.proxied() => publishable_ttl(record.ttl),
        AUTOMATIC => AUTOMATIC_SECONDS,
        ttl => ttl,
    };
    let Some(ttl) = entries.iter().map(ttl).min() else {
        return Ok(None);
    };
    let values: BTreeSet<_> = entries
        .iter()
        .map(|entry| entry.value(record.rtype))
        .collect::<Result<_, _>>()?;
    Ok(Some(RrSet { ttl, values }))
}

/// The fence in the entries with its name.
pub fn fence(entries: &[Entry]) -> FenceReading {
    FenceReading::from_texts(
        entries
            .iter()
            .map(|entry| unquote(&entry.content))
            .collect(),
    )
}

/// `POST /zones/{zone}/dns_records/batch`: deletes, then patches, then posts; all of it or nothing.
#[derive(Debug, Default, Serialize)]
pub struct Batch {
    pub deletes: Vec<Value>,
    pub patches: Vec<Value>,
    pub(super) posts: Vec<Value>,
}

impl Batch {
    pub(super) fn deleting<'e>(entries: impl IntoIterator<Item = &'e Entry>) -> Self {
        let ids = entries.into_iter().map(|entry| json!({ "id": entry.id }));
        Self {
            deletes: ids.collect(),
            ..Self::default()
        }
    }

    /// The batch from the old entries to `wanted` and `fence`.
    ///
    /// If there is an old fence, its deletion by id is the condition, and values are changed in place. Otherwise the
    /// deletion of the old values is the condition, and they are created again with all their settings.
    pub fn new(
        record: &Record,
        old: &[Entry],
        old_fence: &[Entry],
        wanted: &RrSet,
        fence: &FencingToken,
    ) -> Self {
        let mut batch = Self::default();
        batch
            .deletes
            .extend(old_fence.iter().map(|entry| json!({ "id": entry.id })));
        let in_place = !old_fence.is_empty();
        // Values that stay keep their entries. Each new value then replaces one of the other entries, while there are
        // any.
        let mut spare: Vec<&Entry> = old.iter().collect();
        let mut new_values = vec![];
        let mut pairs = vec![];
        for value in &wanted.values {
            match spare
                .iter()
                .position(|entry| entry.value(record.rtype).as_ref() == Ok(value))
            {
                Some(position) => pairs.push((value, Some(spare.remove(position)))),
                None => new_values.push(value),
            }
        }
        for value in new_values {
            pairs.push((
                value,
                if spare.is_empty() {
                    None
                } else {
                    Some(spare.remove(0))
                },
            ));
        }
        for (value, entry) in pairs {
            match entry {
                Some(entry) if in_place => {
                    batch.patches.push(patch(record, entry, value, wanted.ttl))
                }
                Some(entry) => {
                    batch.deletes.push(json!({ "id": entry.id }));
                    batch
                        .posts
                        .push(post(record, Some(entry), value, wanted.ttl));
                }
                None => batch
                    .posts
                    .push(post(record, old.first(), value, wanted.ttl)),
            }
        }
        batch
            .deletes
            .extend(spare.iter().map(|entry| json!({ "id": entry.id })));
        batch.posts.push(json!({
            "type": "TXT",
            "name": record.fence_name().as_str(),
            "content": quote(&fence.to_string()),
            "ttl": wanted.ttl,
            "comment": old_fence.first().and_then(|entry| entry.comment.as_deref()).unwrap_or(FENCE_COMMENT),
        }));
        batch
    }
}

/// Proxied records accept only the automatic TTL.
fn ttl_of(entry: Option<&Entry>, ttl: u32) -> u32 {
    if entry.is_some_and(Entry::proxied) {
        AUTOMATIC
    } else {
        ttl
    }
}

/// Names only what changes, so proxy, comment, tags and settings stay.
fn patch(record: &Record, entry: &Entry, value: &RecordValue, ttl: u32) -> Value {
    json!({
        "id": entry.id,
        "type": record.rtype.to_string(),
        "name": record.name.as_str(),
        "content": value.to_string(),
        "ttl": ttl_of(Some(entry), ttl),
    })
}

/// A new value, with the settings of the one that it replaces.
fn post(record: &Record, like: Option<&Entry>, value: &RecordValue, ttl: u32) -> Value {
    let mut body = json!({
        "type": record.rtype.to_string(),
        "name": record.name.as_str(),
        "content": value.to_string(),
        "ttl": ttl_of(like, ttl),
        "proxied": like.is_some_and(Entry::proxied),
    });
    if let Some(like) = like {
        for (key, kept) in [
            (
                "comment",
                like.comment.as_ref().map(|comment| json!(comment)),
            ),
            (
                "tags",
                like.tags
                    .as_ref()
                    .filter(|tags| !tags.is_empty())
                    .map(|tags| json!(tags)),
            ),
            (
                "settings",
                like.settings
                    .clone()
                    .filter(|settings| *settings != json!({})),
            ),
        ] {
            if let Some(kept) = kept {
                body[key] = kept;
            }
        }
    }
    body
}
