//! The checks of a set-up, which a service file can waive by name.

use serde::{Deserialize, Serialize};

/// A question that follows a visitor from outside, in the order of the visit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SetupCheck {
    Delegation,
    Records,
    Standby,
    Probes,
    Write,
    Expiry,
}

impl SetupCheck {
    pub const ALL: [Self; 6] = [
        Self::Delegation,
        Self::Records,
        Self::Standby,
        Self::Probes,
        Self::Write,
        Self::Expiry,
    ];

    /// Its word in `waive`, and in a drill.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Delegation => "delegation",
            Self::Records => "records",
            Self::Standby => "standby",
            Self::Probes => "probes",
            Self::Write => "write",
            Self::Expiry => "expiry",
        }
    }

    /// What holds if it passes.
    pub fn claim(self) -> &'static str {
        match self {
            Self::Delegation => "the world asks the nameservers of the provider",
            Self::Records => "no other record keeps visitors at the old region",
            Self::Standby => "each standby serves each name that another region serves",
            Self::Probes => "the probes would see each region fail",
            Self::Write => "the leader may edit a scratch record",
            Self::Expiry => "no credentials of a provider are known to end soon",
        }
    }
}
