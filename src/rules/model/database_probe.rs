//! The probe that the policy's `database_probe` adds to each region. `health/database.rs` says how it counts.

use std::time::Duration;

use crate::model::action::ActionCall;
use crate::model::names::{ActionName, Epoch, RegionName, ServiceName};
use crate::model::service::{Check, DatabaseCheck, Probe, Region, Service};

const INTERVAL: Duration = Duration::from_secs(5);

/// An interpreter starts. Then TCP, TLS, a login and a query take about eight round trips, of up to 300 ms each.
const TIMEOUT: Duration = Duration::from_secs(4);

impl DatabaseCheck {
    pub fn to_call(&self, timeout: Duration) -> ActionCall {
        ActionCall {
            action: self.action.clone(),
            is_run: false,
            service: self.service.clone(),
            phase: "probe",
            step: "database".to_owned(),
            from: self.region.clone(),
            to: self.region.clone(),
            epoch: Epoch(0),
            cause: "probe".to_owned(),
            is_planned: false,
            timeout,
        }
    }
}

impl Probe {
    pub fn of_database(action: &ActionName, service: &ServiceName, region: &RegionName) -> Self {
        let check = DatabaseCheck {
            action: action.clone(),
            service: service.clone(),
            region: region.clone(),
        };
        Self::new(INTERVAL, TIMEOUT, Check::Database(check))
    }

    pub fn is_of_database(&self) -> bool {
        matches!(*self.check, Check::Database(_))
    }
}

impl Region {
    /// The action that probes its database. That probe is the last one.
    pub fn database_probe(&self) -> Option<&ActionName> {
        match &*self.probes.last()?.check {
            Check::Database(check) => Some(&check.action),
            _ => None,
        }
    }

    /// How many probes the file lists for it: all but that of the database.
    pub fn listed_probes(&self) -> usize {
        self.probes.len() - usize::from(self.database_probe().is_some())
    }
}

impl Service {
    /// The policy's `database_probe`.
    pub fn database_probe(&self) -> Option<&ActionName> {
        self.regions.iter().find_map(Region::database_probe)
    }
}
