//! What people hold in one service.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::log::deploy::Deploy;
use crate::log::holds::Freeze;
use crate::model::names::{LogTime, RegionName};
use crate::model::service::Service;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Holds {
    /// Why a person or Quorate has stopped its automatic switches.
    pub(super) freeze: Option<Freeze>,
    /// The oldest first, with those that have just ended.
    pub(crate) deploys: Vec<Deploy>,
    /// The cluster was restored, and nobody has confirmed since that it may write DNS. The lost cluster may be alive.
    pub(super) is_unconfirmed: bool,
    pub(super) drained_regions: BTreeSet<RegionName>,
    pub(super) drained_servers: BTreeSet<IpAddr>,
}

impl Holds {
    pub fn frozen(&self) -> Option<&Freeze> {
        self.freeze.as_ref()
    }

    pub fn is_unconfirmed(&self) -> bool {
        self.is_unconfirmed
    }

    pub fn drained_regions(&self) -> &BTreeSet<RegionName> {
        &self.drained_regions
    }

    pub fn drained_servers(&self) -> &BTreeSet<IpAddr> {
        &self.drained_servers
    }

    pub fn freeze(&mut self, freeze: Freeze) {
        self.freeze = Some(freeze);
    }

    /// Returns whether it was frozen.
    pub fn unfreeze(&mut self) -> bool {
        self.freeze.take().is_some()
    }

    pub fn pass_deadline(&mut self, now: LogTime) {
        self.freeze.take_if(|freeze| freeze.is_over(now));
    }

    pub fn await_confirmation(&mut self) {
        self.is_unconfirmed = true;
    }

    pub fn confirm(&mut self) {
        self.is_unconfirmed = false;
    }

    /// Keeps those of the cluster's drains that concern the file.
    pub fn follow_drains<'a>(
        &mut self,
        file: &Service,
        regions: impl Iterator<Item = &'a RegionName>,
        servers: impl Iterator<Item = &'a IpAddr>,
    ) {
        let is_own = |address: &IpAddr| file.regions.iter().any(|it| it.has_address(*address));
        self.drained_regions = regions
            .filter(|it| file.region(it).is_some())
            .cloned()
            .collect();
        self.drained_servers = servers.copied().filter(is_own).collect();
    }
}
