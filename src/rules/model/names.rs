//! The names and numbers that everything else is keyed by.
//!
//! A name is parsed once (`FromStr`, also when it is deserialised). After that it is valid and never checked again.
//! A short name needs no memory of its own, so that the leader can read all services quickly after each entry.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::model::text::clip;

/// Lets serde store a type as its text.
#[doc(hidden)]
#[macro_export]
macro_rules! stored_as_text {
    ($type:ty, $error:ty) => {
        impl TryFrom<String> for $type {
            type Error = $error;
            fn try_from(text: String) -> Result<Self, $error> {
                text.parse()
            }
        }

        impl From<$type> for String {
            fn from(value: $type) -> Self {
                value.to_string()
            }
        }
    };
}

pub(crate) use stored_as_text;

/// A node's number in the cluster, chosen at `quorated init` or `member add`; never reused.
pub type NodeId = u64;

/// Why a text is not a name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{text}` is not a {what}: use 1 to 63 characters of a-z, 0-9 and '-', starting and ending with a letter or digit"
)]
pub struct NameError {
    what: &'static str,
    text: String,
}

fn parse_name(what: &'static str, text: &str) -> Result<SmolStr, NameError> {
    let is_allowed = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    let has_good_length = (1..=63).contains(&text.len());
    if has_good_length
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
    {
        Ok(text.into())
    } else {
        Err(NameError {
            what,
            text: clip(text, 80),
        })
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $type:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String")]
        pub struct $type(SmolStr);

        impl $type {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $type {
            type Err = NameError;
            fn from_str(text: &str) -> Result<Self, NameError> {
                parse_name($what, text).map(Self)
            }
        }

        stored_as_text!($type, NameError);

        impl Borrow<str> for $type {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }
    };
}

name!(/// The name of a service, unique in the cluster.
    ServiceName, "service name");
name!(/// The name of a region, unique in its service.
    RegionName, "region name");
name!(/// The place that a node runs at. Each site has one vote.
    Site, "site name");
name!(/// The name under which a node's configuration holds a DNS provider's credentials.
    ProviderName, "provider name");
name!(/// A check of a rollout.
    GuardName, "guard name");
name!(/// The name under which a node's configuration holds a program or an HTTP call.
    ActionName, "name of an action");
name!(/// The name of a step, unique in its service.
    StepName, "step name");
name!(/// The name of a watchdog, unique in its region.
    WatchdogName, "name of a watchdog");
name!(/// The name under which a node's configuration holds a secret, an authority, a client certificate or a proxy of probes.
    AccessName, "name");
name!(/// The cluster's name, written into every fence.
    ClusterId, "cluster id");

macro_rules! number {
    ($(#[$doc:meta])* $type:ident, $int:ty) => {
        $(#[$doc])*
        #[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $type(pub $int);

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

number!(/// The number of a switch. It rises by one with each switch of a service; 0 before the first.
    Epoch, u64);
number!(/// Which life of the cluster this is: 0, or the time in s since 1970 at which a person restored it last. Terms and epochs begin
    /// above this number times `LENGTH`. So the nodes of an earlier incarnation cannot reach them.
    Incarnation, u64);
number!(/// The number of an endpoint. A changed probe gets a new one.
    EndpointId, u32);
number!(/// The cluster's clock in milliseconds. Only the leader's commands move it, so it stands still without a leader.
    LogTime, u64);

/// Whole milliseconds.
pub fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

impl Incarnation {
    /// How many terms and epochs each has.
    const LENGTH: u64 = 1_000_000;

    pub fn of_term(term: u64) -> Self {
        Self(term / Self::LENGTH)
    }

    /// The number before its first term and epoch.
    pub fn start(self) -> u64 {
        self.0.saturating_mul(Self::LENGTH)
    }
}

impl Epoch {
    /// The last epoch that a fence may carry. `next` can go beyond it, so that no text in DNS can make epochs wrap.
    pub const LAST: Self = Self(1 << 63);

    /// The incarnation that authorised it.
    pub fn incarnation(self) -> Incarnation {
        Incarnation(self.0 / Incarnation::LENGTH)
    }

    /// The epoch of the switch after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl LogTime {
    #[must_use]
    pub fn before(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(millis(span)))
    }

    /// The instant `span` later; saturates.
    #[must_use]
    pub fn after(self, span: Duration) -> Self {
        Self(self.0.saturating_add(millis(span)))
    }

    /// The time since `earlier`; zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_dns_labels() {
        for good in ["a", "eu-west-3", "0", &"x".repeat(63)] {
            assert!(good.parse::<RegionName>().is_ok(), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a b", "é", &"x".repeat(64)] {
            assert!(bad.parse::<RegionName>().is_err(), "{bad}");
        }
    }
}
