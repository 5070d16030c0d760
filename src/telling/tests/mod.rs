//! The protocol in tables and scenarios, and its invariants under random commands.

mod active_set;
mod addresses;
mod audit;
mod chaos;
mod database_probe;
mod delivery;
mod drains;
mod effect;
mod findings;
mod forecast;
mod growth;
mod handover;
mod incidents;
mod mistakes;
mod need;
mod notice;
mod observe;
mod order;
mod packing;
mod readiness;
mod replication;
mod rollouts;
mod scenarios;
mod seal;
mod servers;
mod stage;
mod steps;
mod version;
mod without_records;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::fixtures::*;
use crate::*;
use quorate_rules::*;
