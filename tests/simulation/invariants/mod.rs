//! The invariants of `src/lib.rs`, one file each. They check every applied entry, every write that reaches a provider, every
//! answer to a client, and the state after each tick.

mod blindness;
mod completion;
mod durable;
mod epochs;
mod equal_states;
mod fresh_decisions;
mod last_reports;
mod live_traffic;
mod quorum;
mod reads;
mod record;
mod steady;
mod superseded;
mod surprise;
mod writes;

use std::collections::BTreeMap;

use quorate::core::{Action, Cause, Epoch, Intent, NodeId, Response, ServiceName, State};
use quorate::raft::simulated::{AppliedEntry, Disk, Replica};

use crate::simulation::cluster::OrderResult;
use crate::simulation::truth::Truth;
use crate::simulation::world::{ArrivedWrite, World};

/// The invariants in words, from number 1 on.
const TEXTS: [&str; 14] = [
    "epochs of a service rise by exactly one, and at most one switch is open per service",
    "every provider write names a committed intent, and a quorum confirmed its sender as leader after that commit",
    "an automatic switch needs a quorum of distinct sites that report the old region down, and one that reports the new \
     region up, with fresh reports of the current term",
    "a site that is blind, silent or expired never counts as down",
    "a record is never empty and never has a value that belongs to no region",
    "a write of a superseded epoch never lasts",
    "acknowledged commands survive `kill -9` of any minority and a power loss of all nodes",
    "equal logs give equal states on all nodes",
    "with a connected majority, DNS leaves a region that is down within the time that the policy implies",
    "the loss of a leader during a switch costs time, but never causes a second epoch, a half-written record or a stuck service",
    "one outage causes one switch: a region that came back takes over only after it was up for long enough",
    "while the active region is down and another one is up, traffic moves",
    "a new service file moves no traffic unless a person confirmed that change",
    "a switch whose reason is gone is withdrawn before anything is sent",
];

/// An invariant in words.
pub fn text(number: u8) -> &'static str {
    TEXTS[usize::from(number) - 1]
}

pub use live_traffic::UserView;

/// What an invariant can see.
pub struct View<'a> {
    /// In ms since the run began.
    pub now: u64,
    pub replica: &'a Replica,
    pub disks: &'a BTreeMap<NodeId, Disk>,
    pub truth: &'a Truth,
    /// When the leader stamped the entry of a term and index.
    pub stamped: &'a BTreeMap<(u64, u64), u64>,
    pub world: &'a World,
}

impl View<'_> {
    pub fn state(&self) -> &State {
        self.replica.state()
    }

    /// When the leader stamped this entry. It may have been committed much later, but its reasons are those of that time.
    pub fn stamped(&self, entry: &AppliedEntry) -> u64 {
        self.stamped
            .get(&(entry.position.term, entry.position.index))
            .copied()
            .unwrap_or(self.now)
    }
}

/// `Err` describes the violation.
pub type CheckResult = Result<(), String>;

pub trait Invariant {
    /// The number in `src/lib.rs`.
    fn number(&self) -> u8;
    /// A node applied an entry. The state already contains it.
    fn on_applied(&mut self, _: &View<'_>, _: &AppliedEntry) -> CheckResult {
        Ok(())
    }
    /// A write reached its provider.
    fn on_write(&mut self, _: &View<'_>, _: &ArrivedWrite) -> CheckResult {
        Ok(())
    }
    /// A node answered a client.
    fn on_answer(&mut self, _: &View<'_>, _: &OrderResult) -> CheckResult {
        Ok(())
    }
    /// A step of the simulation has ended.
    fn on_tick(&mut self, _: &View<'_>) -> CheckResult {
        Ok(())
    }
    /// There have been no faults for a while.
    fn at_rest(&mut self, _: &View<'_>) -> CheckResult {
        Ok(())
    }
    /// What users saw until now, from the one invariant that measures it.
    fn user_view(&self) -> Option<&UserView> {
        None
    }
}

/// All invariants except the ninth, which the run itself checks with its time limits.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<epochs::Epochs>::default(),
        Box::<writes::Writes>::default(),
        Box::<quorum::Quorum>::default(),
        Box::<blindness::Blindness>::default(),
        Box::new(record::Values),
        Box::<superseded::Superseded>::default(),
        Box::<durable::Durable>::default(),
        Box::new(reads::Reads),
        Box::<equal_states::EqualStates>::default(),
        Box::new(completion::Completion),
        Box::<steady::Steady>::default(),
        Box::<live_traffic::LiveTraffic>::default(),
        Box::<surprise::Surprise>::default(),
        Box::<fresh_decisions::FreshDecisions>::default(),
    ]
}

/// The intent that this entry authorised, and its epoch.
pub fn authorised(entry: &AppliedEntry) -> Option<(&Intent, Epoch)> {
    let Response::Authorised(epoch) = &entry.response else {
        return None;
    };
    match entry.action.as_ref()?.inner() {
        Action::Authorise(intent) => Some((intent, *epoch)),
        _ => None,
    }
}

/// The service and the epoch of the switch that this entry opened. A new service file can open one too.
pub fn opened<'a>(view: &'a View<'_>, entry: &'a AppliedEntry) -> Option<(&'a ServiceName, Epoch)> {
    if let Some((intent, epoch)) = authorised(entry) {
        return Some((&intent.service, epoch));
    }
    let Action::ApplyService { service, .. } = entry.action.as_ref()?.inner() else {
        return None;
    };
    let open = view.state().services().get(&service.name)?.open()?;
    (open.authorised.index == entry.position.index).then_some((&service.name, open.epoch))
}

/// The same as [`authorised`], but only for automatic switches.
pub fn automatic(entry: &AppliedEntry) -> Option<(&Intent, Epoch)> {
    authorised(entry)
        .filter(|(intent, _)| matches!(intent.cause, Cause::Failover | Cause::Failback))
}
