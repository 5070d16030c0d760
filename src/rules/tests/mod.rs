//! The protocol in tables and scenarios, and its invariants under random commands.

mod active_set;
mod addresses;
mod audit;
mod database_probe;
mod delivery;
mod deploys;
mod drains;
mod effect;
mod forecast;
mod growth;
mod handover;
mod mistakes;
mod observe;
mod order;
mod readiness;
mod replication;
mod rollouts;
mod scenarios;
mod seal;
mod servers;
mod steps;
mod version;
mod without_records;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::fixtures::{Cluster, probe, service};
use crate::*;
