//! What people hold: drains, freezes, and the time at which they end by themselves.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::decision::sentence::Sentence;
use crate::log::refusal::Refusal;
use crate::model::names::{LogTime, RegionName, ServiceName, millis};
use crate::model::service::LONGEST_TIME;
use crate::model::stamp::Stamp;

/// An operator wants no traffic in a region or on a server, of any service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    pub by: String,
    pub reason: String,
    pub since: Stamp,
    pub until: Option<Deadline>,
}

impl Drain {
    /// A second drain replaces the reason and the end of the `first`.
    pub(crate) fn after(
        first: Option<&Self>,
        stamp: Stamp,
        by: &str,
        reason: &str,
        lasts: Option<Duration>,
    ) -> Result<Self, Refusal> {
        Ok(Self {
            by: by.to_owned(),
            reason: reason.to_owned(),
            since: first.map_or(stamp, |first| first.since),
            until: lasts.map(|span| Deadline::after(stamp, span)).transpose()?,
        })
    }

    /// Who drained the server, why, and until when.
    pub fn describe_server(&self, address: IpAddr) -> Sentence {
        Sentence::ServerDrained {
            server: address.to_string(),
            by: self.by.clone(),
            reason: Box::new(Deadline::append(self.until, self.reason.as_str().into())),
        }
    }

    /// Who drained the region, why, and until when.
    pub fn describe(&self, region: &RegionName) -> Sentence {
        Sentence::Drained {
            region: region.clone(),
            by: self.by.clone(),
            reason: Box::new(Deadline::append(self.until, self.reason.as_str().into())),
        }
    }
}

/// Log time decides, so a wrong clock ends nothing early, and time without a leader is added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deadline {
    pub at: LogTime,
    /// The same in ms since 1970, for people.
    pub wall: u64,
}

impl Deadline {
    pub(crate) fn after(now: Stamp, span: Duration) -> Result<Self, Refusal> {
        if span.is_zero() || span > LONGEST_TIME {
            return Err(Refusal::ImpossibleTime(span));
        }
        Ok(Self {
            at: now.at.after(span),
            wall: now.wall.saturating_add(millis(span)),
        })
    }

    /// A reason, with its end if it has one.
    pub(crate) fn append(until: Option<Self>, reason: Sentence) -> Sentence {
        match until {
            Some(until) => Sentence::Until(Box::new(reason), until.wall),
            None => reason,
        }
    }
}

/// What people hold in all services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ClusterHolds {
    /// Why automatic switches are stopped.
    pub freeze: Option<Freeze>,
    /// The regions that should have no traffic.
    pub drains: BTreeMap<RegionName, Drain>,
    /// The servers that should have none.
    pub server_drains: BTreeMap<IpAddr, Drain>,
}

/// Why automatic switches are stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    /// The name in the operator's certificate, or `quorate`.
    pub by: String,
    /// In the operator's words, if it was an operator.
    pub reason: Sentence,
    /// When it ends by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Deadline>,
}

impl Freeze {
    pub(crate) fn refuse_change(&self, service: &ServiceName) -> Refusal {
        Refusal::FrozenByOther {
            service: service.clone(),
            by: self.by.clone(),
        }
    }
}
