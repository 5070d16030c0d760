//! What a provider reads, and the write that depends on it. Each provider sends this condition to its server, which refuses a late write.

use std::fmt;

use super::{ProviderError, Result};
use quorate_rules::{ClusterId, FencingToken, Part, Record, RecordValue, RrSet, Sabotage, excerpt};

/// A record and its fence, as the provider has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    /// The record; `None` when the name has no RRset of that type.
    pub rrset: Option<RrSet>,
    pub fence: FenceReading,
}

impl Reading {
    /// Whether there is neither a record nor a fence.
    pub fn is_empty(&self) -> bool {
        self.rrset.is_none() && self.fence == FenceReading::Absent
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.rrset {
            Some(rrset) => rrset.fmt(f)?,
            None => f.write_str("nothing")?,
        }
        match &self.fence {
            FenceReading::Absent => f.write_str(" without a marker"),
            FenceReading::Present(fence) => write!(f, " under `{fence}`"),
            FenceReading::Unreadable(texts) => {
                write!(f, " under `{}`", excerpt(&texts.join(" | ")))
            }
        }
    }
}

/// What the provider has where the fence belongs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FenceReading {
    /// No text at all.
    Absent,
    /// One text that is a fence.
    Present(FencingToken),
    /// Texts that are no fence of Quorate's, and are never overwritten.
    Unreadable(Vec<String>),
}

impl FenceReading {
    /// Reads the texts that were found where the fence belongs.
    #[must_use]
    pub fn from_texts(texts: Vec<String>) -> Self {
        match texts.as_slice() {
            [] => Self::Absent,
            [text] => text.parse().map_or(Self::Unreadable(texts), Self::Present),
            _ => Self::Unreadable(texts),
        }
    }

    /// The other cluster that owns the record, if one does.
    pub fn foreign_owner(&self, cluster: &ClusterId) -> Option<&ClusterId> {
        match self {
            Self::Present(fence) if fence.cluster != *cluster => Some(&fence.cluster),
            _ => None,
        }
    }
}

/// Writes `rrset` and `fence` if the record still is exactly as `expected`, and nothing otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConditionalWrite {
    pub record: Record,
    /// The reading that the write depends on. Its fence is `Absent` or `Present`.
    pub expected: Reading,
    /// The new values. Never empty.
    pub rrset: RrSet,
    pub fence: FencingToken,
}

impl ConditionalWrite {
    /// The condition of the write, for providers that check it themselves. `None` only when a test sabotages it.
    pub fn condition(&self) -> Option<&Reading> {
        (!Sabotage::NoFence.active()).then_some(&self.expected)
    }

    /// Whether the record still is exactly what the write depends on, given a new reading.
    pub fn condition_holds(&self, now: &Reading) -> bool {
        self.condition().is_none_or(|expected| expected == now)
    }

    /// As [`Self::condition_holds`], as an error for providers that cannot check the condition themselves.
    pub(super) fn require_condition(&self, now: &Reading) -> Result<()> {
        if self.condition_holds(now) {
            return Ok(());
        }
        Err(ProviderError::Stale(format!(
            "{} is not what was read: {now}",
            self.record
        )))
    }

    /// Refuses what no provider may write. Every provider calls this before it sends anything. It does not stop a late write: the
    /// condition does.
    ///
    /// # Errors
    /// [`ProviderError::Permanent`] for a write that would empty the record, has values of another type, or would
    /// overwrite another cluster's record; [`ProviderError::Stale`] if its fence is older than the one that was read.
    pub fn check(&self) -> Result<()> {
        self.check_values(|value| {
            matches!(
                value,
                RecordValue::A(_) | RecordValue::Aaaa(_) | RecordValue::Cname(_)
            )
        })
    }

    /// As [`Self::check`], for a provider with other values than those of plain DNS: `can_write` says which.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub fn check_values(&self, can_write: impl Fn(&RecordValue) -> bool) -> Result<()> {
        let Self {
            record,
            expected,
            rrset,
            fence,
        } = self;
        let refuse = |message: String, hint: &str| Err(ProviderError::permanent(message, hint));
        let bug = "report this as a bug: a validated service has no such values";
        if rrset.values.is_empty()
            || expected
                .rrset
                .as_ref()
                .is_some_and(|old| old.values.is_empty())
        {
            return refuse(
                format!("a change of {record} from or to no value was refused"),
                bug,
            );
        }
        let is_single =
            |value: &RecordValue| matches!(value, RecordValue::Cname(_) | RecordValue::Alias(_));
        let is_wrong = |part: &Part| part.values.len() != 1 && part.values.iter().any(is_single);
        if !rrset.values.iter().all(|value| value.fits(record.rtype))
            || rrset.parts().iter().any(is_wrong)
        {
            return refuse(format!("{record} cannot have the values {rrset}"), bug);
        }
        if let Some(value) = rrset.values.iter().find(|value| !can_write(value)) {
            return refuse(
                format!("`{}` cannot write {value}", record.provider),
                "an alias needs a provider of type route53, a POOL one that switches pools, and a rollout in steps one with weights",
            );
        }
        if !record.name.is_in(&record.zone) {
            return refuse(format!("{record} is not in zone {}", record.zone), bug);
        }
        if self.condition().is_none() {
            return Ok(());
        }
        if let Some(owner) = expected.fence.foreign_owner(&fence.cluster) {
            return refuse(
                format!("{record} belongs to cluster `{owner}`"),
                "if that cluster no longer exists, delete the marker",
            );
        }
        match &expected.fence {
            FenceReading::Unreadable(texts) => refuse(
                format!(
                    "{} is no marker: {}",
                    record.fence_place(),
                    excerpt(&texts.join(" | "))
                ),
                "remove that text",
            ),
            FenceReading::Present(old) if old.epoch > fence.epoch => {
                Err(ProviderError::Stale(format!(
                    "{record} has epoch {}, this is epoch {}",
                    old.epoch, fence.epoch
                )))
            }
            FenceReading::Present(_) | FenceReading::Absent => Ok(()),
        }
    }
}

/// Refuses the deletion of a fence that is not what was read.
pub(super) fn require_fence(
    record: &Record,
    expected: &FencingToken,
    now: &FenceReading,
) -> Result<()> {
    if matches!(now, FenceReading::Present(found) if found == expected) {
        return Ok(());
    }
    Err(ProviderError::Stale(format!(
        "the marker of {record} is not `{expected}` any more"
    )))
}

/// Refuses a record that DNS cannot have.
pub(super) fn require_dns(record: &Record) -> Result<()> {
    if record.rtype.is_in_dns() {
        return Ok(());
    }
    let hint = "give the record a type of DNS, or a provider that switches pools";
    Err(ProviderError::permanent(
        format!("{record} is no DNS record"),
        hint,
    ))
}

/// The value as a zone file has it: a name without a final dot would be one in the zone.
pub(super) fn zone_file_text(value: &RecordValue) -> String {
    match value {
        RecordValue::Cname(name) => format!("{name}."),
        other => other.to_string(),
    }
}
