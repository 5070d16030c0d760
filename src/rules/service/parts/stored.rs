//! A service's state as it is stored and hashed. Names and order are those of cluster version 0, however the parts are cut.
//!
//! A new field comes last, and is left out while it is empty.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decision::pending::Pending;
use crate::decision::placement::Placement;
use crate::decision::rollout::{Excursion, Rollout};
use crate::decision::switch::Switch;
use crate::delivery::records::Delivery;
use crate::delivery::values::PreviousValues;
use crate::log::deploy::Deploy;
use crate::log::holds::Freeze;
use crate::model::names::{ActionName, EndpointId, Epoch, LogTime, RegionName};
use crate::model::packed::{Base, StoredPacked, WrittenBases};
use crate::model::seal::Hash;
use crate::model::service::Service;
use crate::model::shared_map::SharedMap;
use crate::reports::gate::GateReading;
use crate::reports::replication::LoggedSample;
use crate::reports::verdict::{AddressVerdicts, CurrentVerdict};
use crate::service::parts::decisions::Decisions;
use crate::service::parts::ended::EndedSwitches;
use crate::service::parts::falls::Falls;
use crate::service::parts::file::AppliedFile;
use crate::service::parts::history::History;
use crate::service::parts::holds::Holds;
use crate::service::parts::leases::Leases;
use crate::service::parts::plans::Plans;
use crate::service::parts::readings::Readings;
use crate::service::parts::steady::RecentSwitches;
use crate::service::parts::verdicts::Verdicts;
use crate::service::state::{ServiceState, is_default};
use crate::writer::lease::{JobLease, LongerLeases};
use crate::writer::roster::Roster;

/// Which field has the ended switches. `history` is empty if it is another.
#[derive(Clone, Copy, Default)]
pub enum Form {
    /// `history`.
    #[default]
    Plain,
    /// `packed_history`: each switch's bytes (see `ended`), packed (see `model::packed`).
    Packed,
    /// `history_digest`.
    Digest,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "ServiceState")]
pub(crate) struct Stored<'a> {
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
    open: Cow<'a, Option<Box<Switch>>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pending: Cow<'a, Option<Box<Pending>>>,
    #[serde(default, skip_serializing_if = "is_default")]
    replaced: Cow<'a, [Switch]>,
    #[serde(default, skip_serializing_if = "is_default")]
    rollout: Cow<'a, Option<Box<Rollout>>>,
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
    values: Cow<'a, PreviousValues>,
    history: Cow<'a, EndedSwitches>,
    #[serde(default, skip_serializing_if = "is_default")]
    anchor: Cow<'a, Option<Hash>>,
    #[serde(default, skip_serializing_if = "is_default")]
    files: Cow<'a, SharedMap<Hash, Arc<str>>>,
    #[serde(default, skip_serializing_if = "is_default")]
    replication_samples: Cow<'a, BTreeMap<RegionName, LoggedSample>>,
    #[serde(default, skip_serializing_if = "is_default")]
    drained_servers: Cow<'a, BTreeSet<IpAddr>>,
    #[serde(default, skip_serializing_if = "is_default")]
    falls: Cow<'a, Falls>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    packed_history: Vec<StoredPacked<'a>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    history_digest: Option<Hash>,
    #[serde(default, skip_serializing_if = "is_default")]
    deploys: Cow<'a, [Deploy]>,
}

impl<'a> Stored<'a> {
    pub fn of(service: &'a ServiceState, form: Form, written: &mut WrittenBases) -> Self {
        let mut stored = Self {
            service: Cow::Borrowed(&service.file.config),
            source: Cow::Borrowed(&service.file.source),
            revision: service.file.revision,
            endpoints: Cow::Borrowed(&service.file.endpoints),
            epoch: service.decisions.epoch,
            placement: Cow::Borrowed(&service.decisions.placement),
            delivery: Cow::Borrowed(&service.delivery),
            lease: Cow::Borrowed(&service.leases.jobs),
            writer_lease: Cow::Borrowed(&service.leases.writer),
            longer_leases: service.leases.longer,
            watchdogs: Cow::Borrowed(&service.readings.watchdogs),
            roster: Cow::Borrowed(&service.roster),
            gate_readings: Cow::Borrowed(&service.readings.gates),
            open: Cow::Borrowed(&service.decisions.open),
            pending: Cow::Borrowed(&service.decisions.pending),
            replaced: Cow::Borrowed(&service.decisions.replaced),
            rollout: Cow::Borrowed(&service.plans.rollout),
            excursion: Cow::Borrowed(&service.plans.excursion),
            unconfirmed: service.holds.is_unconfirmed,
            practised: service.plans.practised,
            frozen: Cow::Borrowed(&service.holds.freeze),
            recent: Cow::Borrowed(&service.recent),
            verdicts: Cow::Borrowed(&service.health.regions),
            addresses: Cow::Borrowed(&service.health.servers),
            drained: Cow::Borrowed(&service.holds.drained_regions),
            values: Cow::Borrowed(&service.values),
            history: Cow::Borrowed(&service.past.switches),
            anchor: Cow::Borrowed(&service.past.anchor),
            files: Cow::Borrowed(&service.past.files),
            replication_samples: Cow::Borrowed(&service.readings.tables),
            drained_servers: Cow::Borrowed(&service.holds.drained_servers),
            falls: Cow::Borrowed(&service.falls),
            packed_history: vec![],
            history_digest: None,
            deploys: Cow::Borrowed(&service.holds.deploys),
        };
        let ended = service.history();
        match form {
            Form::Packed if ended.are_packed() => stored.packed_history = ended.store(written),
            Form::Digest => stored.history_digest = Some(ended.digest()),
            Form::Packed | Form::Plain => return stored,
        }
        stored.history = Cow::default();
        stored
    }

    /// `bases` are those that came with the services before it.
    pub fn read<E: Error>(self, bases: &mut Vec<Base>) -> Result<ServiceState, E> {
        let switches = match (self.history.is_empty(), self.packed_history.is_empty()) {
            _ if self.history_digest.is_some() => None,
            (_, true) => Some(self.history.into_owned()),
            (true, false) => EndedSwitches::read(self.packed_history, bases),
            (false, false) => None,
        };
        let name = &self.service.name;
        let switches =
            switches.ok_or_else(|| E::custom(format!("the history of {name} is damaged")))?;
        let kept = self.files.values().find(|file| ***file == *self.source);
        let source = kept.map_or_else(|| self.source.into(), Arc::clone);
        Ok(ServiceState {
            file: AppliedFile {
                // A clone has no spare room in its lists.
                config: Arc::new(Service::clone(&self.service)),
                source,
                revision: self.revision,
                endpoints: self.endpoints.into(),
            },
            decisions: Decisions {
                epoch: self.epoch,
                placement: self.placement.into_owned(),
                open: self.open.into_owned(),
                pending: self.pending.into_owned(),
                replaced: self.replaced.into_owned(),
            },
            delivery: self.delivery.into_owned(),
            leases: Leases {
                jobs: self.lease.into_owned(),
                writer: self.writer_lease.into_owned(),
                longer: self.longer_leases,
            },
            readings: Readings {
                watchdogs: self.watchdogs.into_owned(),
                gates: self.gate_readings.into_owned(),
                tables: self.replication_samples.into_owned(),
            },
            roster: self.roster.into_owned(),
            plans: Plans {
                rollout: self.rollout.into_owned(),
                excursion: self.excursion.into_owned(),
                practised: self.practised,
            },
            holds: Holds {
                is_unconfirmed: self.unconfirmed,
                freeze: self.frozen.into_owned(),
                deploys: self.deploys.into_owned(),
                drained_regions: self.drained.into_owned(),
                drained_servers: self.drained_servers.into_owned(),
            },
            recent: self.recent.into_owned(),
            health: Verdicts {
                regions: self.verdicts.into_owned(),
                servers: self.addresses.into_owned(),
            },
            values: self.values.into_owned().into(),
            past: History {
                switches,
                anchor: self.anchor.into_owned(),
                files: self.files.into_owned(),
            }
            .into(),
            falls: self.falls.into_owned(),
        })
    }
}

impl Serialize for ServiceState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored::of(self, Form::Plain, &mut WrittenBases::default()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ServiceState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Stored::deserialize(deserializer)?.read(&mut vec![])
    }
}
