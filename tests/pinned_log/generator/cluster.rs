//! A cluster in memory, with its clocks and the world around it. It records every entry.

use std::collections::{BTreeMap, BTreeSet};

use quorate_rules::{
    Action, Actor, ClusterVersion, Command, LogTime, Position, RegionName, Response, ServiceState,
    Version,
};
use quorate_telling::ClusterState;

use super::dice::Dice;
use super::probes::{Health, Trouble};
use super::streaks::Witness;
use super::watchdogs::Kind;
use crate::cbor::Bytes;
use crate::coverage;
use crate::fixture::{Entry, History, Input};
use crate::machine::Machine;

/// 2026-01-01T00:00Z. The windows of the service files open soon after midnight.
const FIRST_WALL: u64 = 1_767_225_600_000;

pub struct Cluster {
    pub dice: Dice,
    pub term: u64,
    pub now: u64,
    pub wall: u64,
    /// By region and the place of the probe in it.
    pub health: BTreeMap<(RegionName, usize), Health>,
    pub troubles: BTreeMap<u64, Trouble>,
    /// By node.
    pub witnesses: BTreeMap<u64, Witness>,
    pub watchdogs: Kind,
    /// The chance in percent that a write of records makes progress in a round.
    pub delivery_chance: usize,
    pub has_channels: bool,
    pub has_rollouts: bool,
    machine: Machine,
    entries: Vec<Entry>,
    /// Which decisions met which states. The bytes of the entries do not show that.
    situations: BTreeSet<String>,
}

pub fn ann() -> Actor {
    Actor {
        name: "ann".into(),
        role: "admin".into(),
    }
}

impl Cluster {
    /// A cluster that a release with this version has created. It has a voter for each letter of `sites`.
    pub fn new(dice: Dice, sites: &str, version: Version) -> Self {
        let mut cluster = Self {
            term: 1,
            now: 0,
            wall: FIRST_WALL,
            health: BTreeMap::new(),
            troubles: BTreeMap::new(),
            witnesses: BTreeMap::new(),
            watchdogs: dice.pick(&[
                Kind::Unlisted,
                Kind::Lease,
                Kind::Port,
                Kind::Vouching,
                Kind::Vouching,
            ]),
            delivery_chance: dice.pick(&[25, 60, 95]),
            has_channels: dice.percent(20),
            has_rollouts: dice.percent(50),
            machine: Machine::default(),
            entries: vec![],
            situations: BTreeSet::new(),
            dice,
        };
        cluster.set_sites(sites);
        if version > Version::V0 {
            cluster.keep_snapshot();
            cluster.propose(Action::RaiseVersion(ClusterVersion::proposed()));
        }
        cluster
    }

    /// For scripts.
    pub fn with_sites(sites: &str) -> Self {
        Self::new(Dice::new(0), sites, Version::NEWEST)
    }

    /// A leader of version 0 proposes nothing that version 1 has added.
    pub fn has_version_1(&self) -> bool {
        self.state().version().number >= Version::V1
    }

    /// The snapshot before it is what the last release leaves behind, and shows which work the new rules take over.
    pub fn raise_version(&mut self) {
        if !self.has_version_1() {
            self.keep_snapshot();
        }
        self.propose_as_person(Action::RaiseVersion(ClusterVersion::proposed()));
    }

    /// Keeps the state after the last entry in the log.
    pub fn keep_snapshot(&mut self) {
        self.entries.last_mut().unwrap().snapshot = Some(self.machine.snapshot());
    }

    pub fn state(&self) -> &ClusterState {
        &self.machine.0
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn any_service(&self) -> ServiceState {
        let services: Vec<_> = self.state().services().values().collect();
        self.dice.pick(&services).clone()
    }

    /// Rarely one that the service lacks.
    pub fn any_region(&self, service: &ServiceState) -> RegionName {
        if self.dice.percent(3) {
            return "moon".parse().unwrap();
        }
        self.dice.pick(&service.config().regions).name
    }

    /// Mostly whole seconds, so that entries fall exactly on deadlines.
    pub fn pass_time(&mut self) {
        let spans: &[u64] = match self.dice.below(100) {
            0..5 => &[0, 1, 999],
            5..75 => &[1_000, 1_000, 2_000, 3_000, 5_000],
            75..95 => &[7_000, 10_000, 15_000, 30_000, 60_000],
            _ => &[
                300_000,
                300_000,
                600_000,
                3_600_000,
                86_400_000,
                604_800_000,
            ],
        };
        self.wait(self.dice.pick(spans));
    }

    pub fn wait(&mut self, millis: u64) {
        self.now += millis;
        self.wall += millis;
    }

    pub fn elect(&mut self) {
        self.term += 1;
        // Log time stands still without a leader, and the next leader's wall clock may be behind.
        self.wall = self
            .wall
            .saturating_add_signed(self.dice.pick(&[-20_000, 2_000, 90_000]));
        if self.dice.percent(80) {
            self.append(Input::Blank);
        }
    }

    /// One voter for each letter, which is its site.
    pub fn set_sites(&mut self, sites: &str) {
        self.append(Input::Voters(
            (1..).zip(sites.chars().map(String::from)).collect(),
        ));
    }

    /// Records an input that is no command.
    pub fn append(&mut self, input: Input) {
        let entry = self.next_entry(input);
        self.machine.apply(&entry).unwrap();
        self.entries.push(entry);
    }

    pub fn propose(&mut self, action: Action) -> Response {
        let subject = match action.inner() {
            Action::Authorise(intent) => Some((intent.cause.word(), intent.service.clone())),
            Action::ApplyService { service, .. } => Some(("file", service.name.clone())),
            Action::Step { service, .. } => Some(("step", service.clone())),
            _ => None,
        };
        let circumstances = subject
            .as_ref()
            .and_then(|(_, name)| self.state().services().get(name))
            .map(circumstances);

        let command = Command {
            at: LogTime(self.now),
            wall: self.wall,
            action,
        };
        let mut entry = self.next_entry(Input::Command(Bytes::encode(&command)));
        let response = self.machine.0.apply(
            Position {
                term: entry.term,
                index: entry.index,
            },
            &command,
        );
        entry.response = Some(Bytes::encode(&response));
        self.entries.push(entry);

        if let Some(((word, _), circumstances)) = subject.zip(circumstances)
            && matches!(response, Response::Done | Response::Authorised(_))
        {
            let version = self.state().version().number.0;
            let to_fact = |met| coverage::in_version(version, &format!("{word} meets {met}"));
            self.situations.extend(circumstances.iter().map(to_fact));
        }
        response
    }

    pub fn propose_as_person(&mut self, action: Action) -> Response {
        self.propose(Action::Audited {
            by: ann(),
            action: Box::new(action),
        })
    }

    fn next_entry(&self, input: Input) -> Entry {
        // A restore does not move the position: the change of voters after it has the same index.
        let index = self.state().position().index + 1;
        Entry {
            term: self.term,
            index,
            input,
            response: None,
            state_hash: None,
            snapshot: None,
            packed: None,
        }
    }

    /// What this history reaches.
    pub fn into_facts(mut self) -> BTreeSet<String> {
        self.keep_snapshot();
        let history = History {
            name: String::new(),
            entries: self.entries,
        };
        self.situations.extend(coverage::reached_by(&history));
        self.situations
    }

    /// Adds the hashes, and snapshots at the end and 40 entries before it. From version 1 on, the earlier one is also packed.
    pub fn into_history(mut self, name: &str, entries_per_hash: usize) -> History {
        let last = self.len() - 1;
        let mut machine = Machine::default();
        for (i, entry) in self.entries.iter_mut().enumerate() {
            assert!(machine.apply(entry).unwrap() == entry.response);
            let is_midway = i + 40 == last;
            let has_snapshot = i == last || is_midway || entry.snapshot.is_some();
            // The states of the histories with few hashes are too large to be kept twice.
            let can_pack = machine.0.version().number >= Version::V1 && entries_per_hash == 1;
            entry.packed = (is_midway && can_pack).then(|| machine.packed());
            entry.snapshot = has_snapshot.then(|| machine.snapshot());
            entry.state_hash = (has_snapshot || i % entries_per_hash == 0).then(|| machine.hash());
        }
        History {
            name: name.into(),
            entries: self.entries,
        }
    }
}

fn circumstances(service: &ServiceState) -> Vec<String> {
    let file = service.config();
    let any_region = |is_such: fn(&ServiceState, &RegionName) -> bool| {
        file.regions
            .iter()
            .any(|region| is_such(service, &region.name))
    };
    let flags = [
        ("active-active", file.is_active_active()),
        ("no records", !file.has_records()),
        ("steps", file.has_steps()),
        ("observing", service.is_only_observed()),
        ("a rollout", service.running_rollout().is_some()),
        ("a share", service.share().is_some()),
        ("a freeze", service.frozen().is_some()),
        ("a fence ahead", service.fence_ahead().is_some()),
        ("an outage", service.dead_active_region().is_some()),
        ("a moved writer", service.writer() != service.primary()),
        ("a drained server", !service.drained_servers().is_empty()),
        (
            "a primary that awaits its failover",
            service
                .placement()
                .is_some_and(|placement| placement.awaits_failover),
        ),
        ("a pause", service.paused().is_some()),
        ("a roster", !service.roster().members().is_empty()),
        ("a database probe", file.database_probe().is_some()),
        (
            "a switch of version 0",
            service
                .open()
                .or(service.pending())
                .is_some_and(|switch| switch.rules_version == Version::V0.into()),
        ),
        ("a drain", any_region(ServiceState::is_drained)),
        ("a region partly up", any_region(ServiceState::is_partly_up)),
        (
            "dropped addresses",
            any_region(|service, region| !service.dropped_in(region).is_empty()),
        ),
    ];
    flags
        .into_iter()
        .filter(|(_, holds)| *holds)
        .map(|(name, _)| name.to_owned())
        .chain(
            service
                .open()
                .map(|switch| format!("open {}", switch.cause.word())),
        )
        .chain(
            service
                .pending()
                .map(|switch| format!("pending {}", switch.cause.word())),
        )
        .collect()
}
