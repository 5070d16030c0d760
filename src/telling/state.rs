//! All that the nodes replicate: the state of the rules, and what the telling remembers beside it.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::ops::Deref;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use quorate_rules::{
    Actor, AuditAction, Command, Form, Incarnation, Machine, MachineType, Milestone, NodeId,
    Position, Response, ServiceName, Shared, Site, Stamp, State, StoredState,
};

use crate::incident::book::Incidents;
use crate::incident::stored::StoredIncidents;
use crate::notices::apply::apply_to_notices;
use crate::notices::book::Notices;

/// How many bytes of a snapshot are written at once.
const BUFFER: usize = 64 * 1024;

/// It reads like the [`State`] of the rules. A clone is cheap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterState {
    pub(crate) rules: State,
    /// What the cluster tells people, and which channels have taken it.
    pub(crate) notices: Shared<Notices>,
    /// The outages, and what they meant for users.
    pub(crate) incidents: Shared<Incidents>,
}

impl ClusterState {
    /// For consensus.
    pub const TYPE: MachineType = MachineType {
        empty: || Box::new(Self::default()),
        read: |cbor| Ok(Box::new(read_cbor::<Self>(cbor)?)),
        convert: |rules, notices| {
            let notices = notices.map(read_cbor).transpose()?.unwrap_or_default();
            Ok(Box::new(Self {
                notices,
                ..rules.into()
            }))
        },
    };

    pub fn notices(&self) -> &Notices {
        &self.notices
    }

    /// Applies one committed command.
    pub fn apply(&mut self, position: Position, command: &Command) -> Response {
        let Self {
            rules,
            notices,
            incidents,
        } = self;
        let action = command.action.inner();
        let mut own_response = None;
        let mut removed_regions = vec![];
        let response =
            rules.apply_and_report(position, command, &mut |rules, milestone| match milestone {
                Milestone::Applied { stamp, standstill } => {
                    own_response = apply_to_notices(notices, rules, stamp, action)
                        .or_else(|| incidents.apply(rules, action));
                    incidents.follow_entry(rules, action, standstill);
                }
                Milestone::Counted(name) => {
                    let forgotten = incidents.follow_service(rules, name).into_iter();
                    removed_regions.extend(forgotten.map(|region| (name.clone(), region)));
                }
                Milestone::Sweep => incidents.sweep(rules),
            });
        for (service, region) in &removed_regions {
            rules.forget_removed_region(service, region);
        }
        own_response.unwrap_or(response)
    }

    /// As [`State::enter_term`].
    pub fn enter_term(&mut self, position: Position) {
        self.rules.enter_term(position);
    }

    /// As [`State::set_voters`].
    pub fn set_voters(&mut self, position: Position, voters: BTreeMap<NodeId, Site>) {
        self.rules.set_voters(position, voters);
    }

    /// As [`State::restore`].
    pub fn restore(
        &mut self,
        incarnation: Incarnation,
        stamp: Stamp,
        by: &Actor,
        action: AuditAction,
    ) {
        if self.version().number.has_keyed_notices() {
            self.notices.restore(stamp.at, &self.rules);
        }
        self.rules.restore(incarnation, stamp, by, action);
    }

    /// As [`State::excerpt`]. It has no notices and no incidents.
    #[must_use]
    pub fn excerpt(&self, name: &ServiceName) -> Self {
        self.rules.excerpt(name).into()
    }

    /// For snapshots and backups; `Deserialize` reads it. Equal states may give different bytes.
    pub fn stored(&self) -> impl Serialize {
        self.in_form(Form::Packed)
    }

    /// For hashes; nothing reads it. Equal states give equal bytes.
    pub fn hashed(&self) -> impl Serialize {
        if self.version().number.hashes_telling() {
            self.in_form(Form::Digest)
        } else {
            self.rules.in_form(Form::Digest)
        }
    }

    fn in_form(&self, form: Form) -> StoredState<&Notices, StoredIncidents<'_>> {
        let mut stored = self.rules.in_form(form);
        stored.notices = Some(self.notices()).filter(|notices| !notices.is_empty());
        stored.incidents = StoredIncidents::of(&self.incidents, self.outages());
        stored.outages = Shared::default();
        stored
    }

    /// Lets a model forget details of the rules' state, and with them the incidents.
    #[cfg(feature = "fixtures")]
    pub fn reduce(&mut self, forget: fn(&mut State)) {
        forget(&mut self.rules);
        self.incidents = Shared::default();
    }
}

impl Deref for ClusterState {
    type Target = State;

    fn deref(&self) -> &State {
        &self.rules
    }
}

impl From<State> for ClusterState {
    fn from(rules: State) -> Self {
        Self {
            rules,
            ..Self::default()
        }
    }
}

impl Machine for ClusterState {
    fn rules(&self) -> &State {
        &self.rules
    }

    fn rules_mut(&mut self) -> &mut State {
        &mut self.rules
    }

    fn apply(&mut self, position: Position, command: &Command) -> Response {
        self.apply(position, command)
    }

    fn restore(&mut self, incarnation: Incarnation, stamp: Stamp, by: &Actor, action: AuditAction) {
        self.restore(incarnation, stamp, by, action);
    }

    fn duplicate(&self) -> Box<dyn Machine> {
        Box::new(self.clone())
    }

    fn write_stored(&self, out: &mut dyn Write) -> io::Result<()> {
        write_cbor(&self.stored(), out)
    }

    fn write_hashed(&self, out: &mut dyn Write) -> io::Result<()> {
        write_cbor(&self.hashed(), out)
    }
}

/// The plain form, which unpacks every ended switch.
impl Serialize for ClusterState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.in_form(Form::Plain).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ClusterState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut stored = StoredState::<Notices, StoredIncidents<'_>>::deserialize(deserializer)?;
        let notices = stored.notices.take().unwrap_or_default();
        let mut incidents = Incidents::default();
        if let Some(both) = stored.incidents.take() {
            (incidents, *stored.outages) = both.split();
        }
        Ok(Self {
            rules: stored.into(),
            notices: notices.into(),
            incidents: incidents.into(),
        })
    }
}

fn write_cbor(value: &impl Serialize, out: &mut dyn Write) -> io::Result<()> {
    let mut out = BufWriter::with_capacity(BUFFER, out);
    ciborium::into_writer(value, &mut out).map_err(|error| match error {
        ciborium::ser::Error::Io(error) => error,
        ciborium::ser::Error::Value(why) => io::Error::other(why),
    })?;
    out.into_inner().map_err(io::IntoInnerError::into_error)?;
    Ok(())
}

fn read_cbor<T: DeserializeOwned>(cbor: &[u8]) -> io::Result<T> {
    ciborium::from_reader(cbor).map_err(io::Error::other)
}
