//! A service's state as it is stored and hashed. Names and order are those of cluster version 0, however the parts are cut.
//!
//! A new field comes last, and is left out while it is empty.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decision::lease::{JobLease, LongerLeases};
use crate::decision::placement::Placement;
use crate::decision::seal::Hash;
use crate::decision::steady::RecentSwitches;
use crate::decision::switch::Switch;
use crate::delivery::records::Delivery;
use crate::delivery::values::EarlierValues;
use crate::health::gate::GateReading;
use crate::health::replication::LoggedSample;
use crate::health::verdict::{AddressVerdicts, CurrentVerdict};
use crate::model::names::{ActionName, EndpointId, Epoch, LogTime, RegionName};
use crate::model::service::Service;
use crate::placement::falls::Falls;
use crate::rollout::plan::{Excursion, Rollout};
use crate::state::command::Freeze;
use crate::state::parts::decisions::Decisions;
use crate::state::parts::file::AppliedFile;
use crate::state::parts::history::History;
use crate::state::parts::holds::Holds;
use crate::state::parts::leases::Leases;
use crate::state::parts::plans::Plans;
use crate::state::parts::readings::Readings;
use crate::state::parts::verdicts::Verdicts;
use crate::state::service::{ServiceState, is_default};
use crate::steps::pending::Pending;
use crate::writer::roster::Roster;

#[derive(Serialize, Deserialize)]
#[serde(rename = "ServiceState")]
struct Stored<'a> {
    service: Cow<'a, Service>,
    source: Cow<'a, str>,
    revision: u64,
    endpoints: Cow<'a, [Vec<EndpointId>]>,
    epoch: Epoch,
    placement: Cow<'a, Option<Placement>>,
    delivery: Cow<'a, Delivery>,
    lease: Cow<'a, Option<JobLease>>,
    #[serde(default, skip_serializing_if = "is_default")]
    writer_lease: Cow<'a, Option<JobLease>>,
    #[serde(default, skip_serializing_if = "is_default")]
    longer_leases: Option<LongerLeases>,
    #[serde(default, skip_serializing_if = "is_default")]
    watchdogs: Cow<'a, BTreeMap<RegionName, LogTime>>,
    #[serde(default, skip_serializing_if = "is_default")]
    roster: Cow<'a, Roster>,
    #[serde(default, skip_serializing_if = "is_default")]
    gate_readings: Cow<'a, BTreeMap<ActionName, BTreeMap<RegionName, GateReading>>>,
    open: Cow<'a, Option<Switch>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pending: Cow<'a, Option<Box<Pending>>>,
    #[serde(default, skip_serializing_if = "is_default")]
    replaced: Cow<'a, [Switch]>,
    #[serde(default, skip_serializing_if = "is_default")]
    rollout: Cow<'a, Option<Rollout>>,
    #[serde(default, skip_serializing_if = "is_default")]
    excursion: Cow<'a, Option<Excursion>>,
    #[serde(default, skip_serializing_if = "is_default")]
    unconfirmed: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    practised: u64,
    frozen: Cow<'a, Option<Freeze>>,
    recent: Cow<'a, RecentSwitches>,
    verdicts: Cow<'a, BTreeMap<RegionName, CurrentVerdict>>,
    #[serde(default, skip_serializing_if = "is_default")]
    addresses: Cow<'a, BTreeMap<RegionName, AddressVerdicts>>,
    #[serde(default, skip_serializing_if = "is_default")]
    drained: Cow<'a, BTreeSet<RegionName>>,
    values: Cow<'a, EarlierValues>,
    history: Cow<'a, VecDeque<Switch>>,
    #[serde(default, skip_serializing_if = "is_default")]
    anchor: Cow<'a, Option<Hash>>,
    #[serde(default, skip_serializing_if = "is_default")]
    files: Cow<'a, BTreeMap<Hash, String>>,
    #[serde(default, skip_serializing_if = "is_default")]
    replication_samples: Cow<'a, BTreeMap<RegionName, LoggedSample>>,
    #[serde(default, skip_serializing_if = "is_default")]
    drained_servers: Cow<'a, BTreeSet<IpAddr>>,
    #[serde(default, skip_serializing_if = "is_default")]
    falls: Cow<'a, Falls>,
}

impl Serialize for ServiceState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = Stored {
            service: Cow::Borrowed(&self.file.config),
            source: Cow::Borrowed(&self.file.source),
            revision: self.file.revision,
            endpoints: Cow::Borrowed(&self.file.endpoints),
            epoch: self.decisions.epoch,
            placement: Cow::Borrowed(&self.decisions.placement),
            delivery: Cow::Borrowed(&self.delivery),
            lease: Cow::Borrowed(&self.leases.jobs),
            writer_lease: Cow::Borrowed(&self.leases.writer),
            longer_leases: self.leases.longer,
            watchdogs: Cow::Borrowed(&self.readings.watchdogs),
            roster: Cow::Borrowed(&self.roster),
            gate_readings: Cow::Borrowed(&self.readings.gates),
            open: Cow::Borrowed(&self.decisions.open),
            pending: Cow::Borrowed(&self.decisions.pending),
            replaced: Cow::Borrowed(&self.decisions.replaced),
            rollout: Cow::Borrowed(&self.plans.rollout),
            excursion: Cow::Borrowed(&self.plans.excursion),
            unconfirmed: self.holds.is_unconfirmed,
            practised: self.plans.practised,
            frozen: Cow::Borrowed(&self.holds.freeze),
            recent: Cow::Borrowed(&self.recent),
            verdicts: Cow::Borrowed(&self.health.regions),
            addresses: Cow::Borrowed(&self.health.servers),
            drained: Cow::Borrowed(&self.holds.drained_regions),
            values: Cow::Borrowed(&self.values),
            history: Cow::Borrowed(&self.past.switches),
            anchor: Cow::Borrowed(&self.past.anchor),
            files: Cow::Borrowed(&self.past.files),
            replication_samples: Cow::Borrowed(&self.readings.tables),
            drained_servers: Cow::Borrowed(&self.holds.drained_servers),
            falls: Cow::Borrowed(&self.falls),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ServiceState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = Stored::deserialize(deserializer)?;
        Ok(Self {
            file: AppliedFile {
                config: stored.service.into_owned(),
                source: stored.source.into_owned(),
                revision: stored.revision,
                endpoints: stored.endpoints.into_owned(),
            },
            decisions: Decisions {
                epoch: stored.epoch,
                placement: stored.placement.into_owned(),
                open: stored.open.into_owned(),
                pending: stored.pending.into_owned(),
                replaced: stored.replaced.into_owned(),
            },
            delivery: stored.delivery.into_owned(),
            leases: Leases {
                jobs: stored.lease.into_owned(),
                writer: stored.writer_lease.into_owned(),
                longer: stored.longer_leases,
            },
            readings: Readings {
                watchdogs: stored.watchdogs.into_owned(),
                gates: stored.gate_readings.into_owned(),
                tables: stored.replication_samples.into_owned(),
            },
            roster: stored.roster.into_owned(),
            plans: Plans {
                rollout: stored.rollout.into_owned(),
                excursion: stored.excursion.into_owned(),
                practised: stored.practised,
            },
            holds: Holds {
                is_unconfirmed: stored.unconfirmed,
                freeze: stored.frozen.into_owned(),
                drained_regions: stored.drained.into_owned(),
                drained_servers: stored.drained_servers.into_owned(),
            },
            recent: stored.recent.into_owned(),
            health: Verdicts {
                regions: stored.verdicts.into_owned(),
                servers: stored.addresses.into_owned(),
            },
            values: stored.values.into_owned(),
            past: History {
                switches: stored.history.into_owned(),
                anchor: stored.anchor.into_owned(),
                files: stored.files.into_owned(),
            },
            falls: stored.falls.into_owned(),
        })
    }
}
