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

/// Somebody wants no traffic in a region or on a server, of any service.
///
/// A person and several jobs of pipelines can want that together. The fields are those of the claim that lasts longest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    pub by: String,
    pub reason: String,
    pub since: Stamp,
    pub until: Option<Deadline>,
    /// All claims, if a job has one. From version 3 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    claims: Vec<DrainClaim>,
}

/// The part that a person or one job has in a drain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainClaim {
    pub by: String,
    pub reason: String,
    pub until: Option<Deadline>,
    pub is_of_job: bool,
}

impl DrainClaim {
    /// For sorting: a claim without an end comes last.
    pub fn end(&self) -> LogTime {
        self.until.map_or(LogTime(u64::MAX), |until| until.at)
    }
}

impl Drain {
    /// `None` if nobody wants the drain.
    pub(crate) fn of_claims(since: Stamp, mut claims: Vec<DrainClaim>) -> Option<Self> {
        let longest = claims.iter().max_by_key(|claim| claim.end())?.clone();
        if !claims.iter().any(|claim| claim.is_of_job) {
            claims.clear();
        }
        Some(Self {
            by: longest.by,
            reason: longest.reason,
            since,
            until: longest.until,
            claims,
        })
    }

    pub fn claims(&self) -> Vec<DrainClaim> {
        if !self.claims.is_empty() {
            return self.claims.clone();
        }
        vec![DrainClaim {
            by: self.by.clone(),
            reason: self.reason.clone(),
            until: self.until,
            is_of_job: false,
        }]
    }

    /// Drops the claims whose time is over. Returns whether the drain goes on.
    pub(crate) fn pass_deadlines(&mut self, now: LogTime) -> bool {
        self.claims.retain(|claim| now < claim.end());
        self.until.is_none_or(|until| now < until.at)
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
    /// The same for a time. Its reason then names the end.
    pub(crate) fn lasting(&self, now: Stamp, lasts: Duration) -> Result<Self, Refusal> {
        let until = Some(Deadline::after(now, lasts)?);
        Ok(Self {
            by: self.by.clone(),
            reason: Deadline::append(until, self.reason.clone()),
            until,
        })
    }

    pub(crate) fn is_over(&self, now: LogTime) -> bool {
        self.until.is_some_and(|until| until.at <= now)
    }

    pub(crate) fn refuse_change(&self, service: &ServiceName) -> Refusal {
        Refusal::FrozenByOther {
            service: service.clone(),
            by: self.by.clone(),
        }
    }
}
