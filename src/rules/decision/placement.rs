//! Where a decision puts the traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::model::names::RegionName;
use crate::model::record::{Record, RecordValue, RrSet};
use crate::model::service::{Region, Service};
use crate::model::text::join;

pub(crate) static NO_ADDRESSES: BTreeSet<IpAddr> = BTreeSet::new();

/// The regions that get traffic. Their values are those of the present service file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The active region that holds the lease for jobs.
    pub primary: RegionName,
    /// What another region gets during a rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Share>,
    /// The other active regions, with `active = "all"`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub beside: BTreeSet<RegionName>,
    /// The addresses that the records leave out: dead, degraded or drained ones. No region has an empty entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dropped: BTreeMap<RegionName, BTreeSet<IpAddr>>,
    /// Whether the primary serves from its live servers only until it can fail over.
    ///
    /// eu needs two servers, eu2 dies, and a gate holds the failover. DNS gets eu1 alone.
    /// eu2 still counts in the verdict on eu, so the failover follows.
    #[serde(
        rename = "is_stopgap",
        default,
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub awaits_failover: bool,
}

/// The part of the traffic that a region gets beside the active one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub region: RegionName,
    /// From 1 to 99.
    pub percent: u8,
}

impl Placement {
    /// All traffic in one region.
    pub fn whole(region: &RegionName) -> Self {
        Self {
            primary: region.clone(),
            share: None,
            beside: BTreeSet::new(),
            dropped: BTreeMap::new(),
            awaits_failover: false,
        }
    }

    /// The regions that get traffic, the primary first.
    pub fn regions(&self) -> impl Iterator<Item = &RegionName> {
        let shared = self.share.iter().map(|share| &share.region);
        self.active().chain(shared)
    }

    /// The primary and the regions beside it. The new region of a rollout is not active yet.
    pub fn active(&self) -> impl Iterator<Item = &RegionName> {
        std::iter::once(&self.primary).chain(&self.beside)
    }

    /// Whether a region gets traffic.
    pub fn has(&self, region: &RegionName) -> bool {
        self.regions().any(|other| other == region)
    }

    /// Whether it has one active region, and leaves out no address.
    pub fn is_plain(&self) -> bool {
        self.beside.is_empty() && self.dropped.is_empty()
    }

    pub fn dropped_in(&self, region: &RegionName) -> &BTreeSet<IpAddr> {
        self.dropped.get(region).unwrap_or(&NO_ADDRESSES)
    }

    /// The addresses whose failures do not count against their region.
    pub fn excused_in(&self, region: &RegionName) -> &BTreeSet<IpAddr> {
        if self.awaits_failover && *region == self.primary {
            &NO_ADDRESSES
        } else {
            self.dropped_in(region)
        }
    }

    pub fn set_dropped(&mut self, region: &RegionName, addresses: BTreeSet<IpAddr>) {
        if addresses.is_empty() {
            self.dropped.remove(region);
        } else {
            self.dropped.insert(region.clone(), addresses);
        }
    }

    /// Takes a region out that is not the primary.
    pub(crate) fn remove(&mut self, region: &RegionName) {
        self.beside.remove(region);
        self.dropped.remove(region);
    }

    /// What remains of it under another service file. The addresses in `kept_out` need no probe to stay out.
    pub(crate) fn fitted_to(&self, service: &Service, kept_out: &BTreeSet<IpAddr>) -> Self {
        let mut fitted = Self {
            dropped: BTreeMap::new(),
            ..self.clone()
        };
        fitted
            .beside
            .retain(|region| service.is_active_active() && service.region(region).is_some());

        // Only a probe can bring an address back, and a region needs one that stays.
        for region in &service.regions {
            let tested = region.tested_addresses();
            let dropped = self.dropped_in(&region.name) & &(&tested | kept_out);
            if fitted.has(&region.name) {
                fitted.set_dropped(&region.name, region.spared(&dropped));
            }
        }
        fitted.awaits_failover &= !fitted.dropped_in(&fitted.primary).is_empty();
        fitted
    }

    /// What each record of the service answers. Empty if the service lacks one of the regions.
    pub fn answers(&self, service: &Service) -> Vec<(Record, RrSet)> {
        let answer = |record: &Record| Some((record.clone(), self.answer(service, record)?));
        service.records.iter().filter_map(answer).collect()
    }

    pub fn answer(&self, service: &Service, record: &Record) -> Option<RrSet> {
        let active: Option<Vec<_>> = self.active().map(|name| service.region(name)).collect();
        let rrset = RrSet {
            ttl: record.ttl,
            values: self.values(&active?, record)?,
        };
        let Some(share) = &self.share else {
            return Some(rrset);
        };
        let others = self.values(&[service.region(&share.region)?], record)?;
        Some(rrset.divided(share.percent, others))
    }

    /// A record whose addresses are all dead keeps them, because it is never emptied (invariant 5).
    fn values(&self, regions: &[&Region], record: &Record) -> Option<BTreeSet<RecordValue>> {
        let mut live = BTreeSet::new();
        let mut dead = BTreeSet::new();
        for region in regions {
            let dropped = self.dropped_in(&region.name);
            for value in region.values.get(&record.rtype)? {
                if value.address().is_some_and(|it| dropped.contains(&it)) {
                    dead.insert(value.clone());
                } else {
                    live.insert(value.clone());
                }
            }
        }
        Some(if live.is_empty() { dead } else { live })
    }

    /// How much of the traffic a region gets during a rollout.
    pub fn percent_of(&self, region: &RegionName) -> u8 {
        let shared = self.share.as_ref().map_or(0, |share| share.percent);
        if *region == self.primary {
            100 - shared
        } else if self.regions().any(|other| other == region) {
            shared
        } else {
            0
        }
    }
}

/// `us-east-1`, `95% blue, 5% green`, or `eu + us without 192.0.2.1`.
impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let primary = &self.primary;
        match &self.share {
            None => f.write_str(&join(self.active(), " + "))?,
            Some(Share { region, percent }) => {
                write!(f, "{}% {primary}, {percent}% {region}", 100 - percent)?
            }
        }
        if !self.dropped.is_empty() {
            write!(
                f,
                " without {}",
                join(self.dropped.values().flatten(), ", ")
            )?;
        }
        Ok(())
    }
}
