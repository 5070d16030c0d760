//! The model of writes: leaders that die at every step, deposed leaders that continue, and requests that the network delays,
//! duplicates, reorders or loses.
//!
//! Consensus is assumed to work: each cluster has one log, only the leader of the last term appends to it, and a quorum confirms
//! nobody else. The model does not distinguish the three nodes. It does have deposed leaders that still believe in their term.
//!
//! The product's own functions decide (`State::apply`, `State::due`), plan (`decide_write`, `compare`), allow (`may_act`,
//! `ConditionalWrite::check`) and evaluate the condition (`ConditionalWrite::condition_holds`).

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use quorate::leader::Lease;
use quorate::leader::plan::may_act;
use quorate::providers::{FenceReading, Grade, Reading};
use stateright::{Model, Property};

use super::rules;
use super::tables::{Entry, Reaction, Tables, Task, cluster_id};

/// The size of the model.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Terms a cluster.
    pub terms: u8,
    /// Switches besides the adoption.
    pub intents: u8,
    /// How many clusters claim the record: one or two.
    pub clusters: u8,
    /// How many requests are on their way at once.
    pub requests: usize,
    /// Whether time may pass between the quorum's answer and the read. Otherwise the two are one step, and a deposed leader has
    /// always read before it was deposed.
    pub late_reading: bool,
    /// The provider's grade.
    pub grade: Grade,
    /// Whether to expect of grade C what only A and B promise.
    pub as_if_refused: bool,
    /// Whether a person deletes the fence once.
    pub deletes_fence: bool,
    /// Whether a rollout runs, and whether its new region dies.
    pub rollout: Option<bool>,
}

/// The leader of one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Leader {
    /// The term has not begun.
    NotElected,
    /// It has no task.
    Idle,
    /// It is deposed, does not know it, and would act on its old state. Only a broken rule allows that.
    Deposed { task: Option<Task> },
    /// It has a task. `confirmed`: a quorum confirmed the leader after the intent was committed.
    Working { task: Task, confirmed: bool },
    /// It has read the record.
    Read {
        task: Task,
        confirmed: bool,
        reading: u16,
        generation: u8,
    },
    /// Grade C: the values are on their way, the fence follows.
    HalfWritten { change: u16 },
    /// It is dead, or knows that it is deposed.
    Gone,
}

/// A cluster: its log and its leaders.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Cluster {
    pub log: u16,
    pub term: u8,
    pub leaders: Vec<Leader>,
    /// A proposal of the present leader that is not appended yet.
    pub proposed: Option<u16>,
}

/// The part of a change in a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// Values and fence, with the condition.
    Whole,
    /// Grade C: the values.
    Values,
    /// Grade C: the fence.
    Fence,
}

/// A request on its way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Request {
    pub cluster: u8,
    pub change: u16,
    /// Grade B: the version that was read.
    pub generation: u8,
    pub part: Part,
}

/// A state of the model.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct World {
    pub clusters: Vec<Cluster>,
    pub reading: u16,
    pub generation: u8,
    pub requests: BTreeSet<Request>,
    /// Whether the fence was deleted.
    pub deleted: bool,
    /// The invariant that the last step broke.
    pub fault: Option<&'static str>,
}

/// One step. A leader is named by its cluster and its place in `leaders`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Another node is elected. The old leader does not know it.
    Elect(u8),
    /// A leader dies, or learns that it is deposed.
    Dies(u8, u8),
    /// The leader appends an entry.
    Append(u8, Entry),
    /// The leader makes a proposal that is due. It is appended later.
    Propose(u8),
    /// A leader asks a quorum and takes its task.
    Confirm(u8, u8),
    /// It reads the record.
    Reads(u8, u8),
    /// It acts on what it read.
    Acts(u8, u8),
    /// Grade C: the values are written, the fence follows.
    Follows(u8, u8),
    /// It gives up: it is superseded, or got no answer.
    GivesUp(u8, u8),
    /// The provider carries out or refuses a request. `again`: the network will deliver it once more.
    Arrives { request: Request, again: bool },
    /// A request is lost.
    Lost(Request),
    /// A person deletes the fence.
    FenceDeleted,
}

/// The model with its cache of the product's answers.
pub struct Writes {
    pub limits: Limits,
    tables: Mutex<Tables>,
    now: tokio::time::Instant,
}

impl Writes {
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            tables: Mutex::default(),
            now: tokio::time::Instant::now(),
        }
    }

    pub fn tables(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock().unwrap()
    }

    /// A step in words.
    pub fn say(&self, step: Step) -> String {
        let tables = self.tables();
        match step {
            Step::Append(cluster, Entry::Proposal(number)) => {
                format!(
                    "{} appends {:?}",
                    cluster_id(cluster),
                    tables.proposals.get(number)
                )
            }
            Step::Arrives { request, again } => {
                let change = tables.changes.get(request.change);
                let twice = if again {
                    " (and will arrive again)"
                } else {
                    ""
                };
                let part = words(request.part);
                format!(
                    "the provider carries out {part} of `{}`: {}{twice}",
                    change.fence, change.rrset
                )
            }
            Step::Lost(request) => {
                format!(
                    "lost: {:?} of `{}`",
                    request.part,
                    tables.changes.get(request.change).fence
                )
            }
            step => format!("{step:?}"),
        }
    }
}

fn words(part: Part) -> &'static str {
    match part {
        Part::Whole => "the write",
        Part::Values => "the values",
        Part::Fence => "the fence",
    }
}

impl Cluster {
    fn leader_mut(&mut self, term: u8) -> &mut Leader {
        &mut self.leaders[usize::from(term) - 1]
    }
}

impl Model for Writes {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let mut tables = self.tables();
        let alone = self.limits.clusters == 1;
        tables.east_dies = self.limits.rollout == Some(true);
        let rollout = self.limits.rollout.is_some();
        let logs: Vec<u16> = (0..self.limits.clusters)
            .map(|cluster| tables.cluster(cluster, alone, rollout))
            .collect();
        let reading = tables.record_at(0, 0, alone.then_some(1));
        let mut leaders = vec![Leader::NotElected; self.limits.terms.into()];
        leaders[0] = Leader::Idle;
        let clusters = logs
            .into_iter()
            .map(|log| Cluster {
                log,
                term: 1,
                leaders: leaders.clone(),
                proposed: None,
            })
            .collect();
        vec![World {
            clusters,
            reading,
            generation: 0,
            requests: BTreeSet::new(),
            deleted: false,
            fault: None,
        }]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let mut tables = self.tables();
        for id in 0..self.limits.clusters {
            let cluster = &world.clusters[usize::from(id)];
            self.appends(&mut tables, id, cluster, steps);
            for term in 1..=cluster.term {
                self.leader_steps(&mut tables, world, (id, term), steps);
            }
            if cluster.term < self.limits.terms {
                steps.push(Step::Elect(id));
            }
        }
        for request in &world.requests {
            // A refused request changes nothing, like a lost one.
            if self.takes(&tables, world, *request) {
                steps.push(Step::Arrives {
                    request: *request,
                    again: false,
                });
                steps.push(Step::Arrives {
                    request: *request,
                    again: true,
                });
            }
            steps.push(Step::Lost(*request));
        }
        if self.limits.deletes_fence && !world.deleted {
            steps.push(Step::FenceDeleted);
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut tables = self.tables();
        let mut next = world.clone();
        match step {
            Step::Elect(id) => elect(&tables, &mut next.clusters[usize::from(id)]),
            Step::Dies(id, term) => *next.clusters[usize::from(id)].leader_mut(term) = Leader::Gone,
            Step::GivesUp(id, term) => {
                let cluster = &mut next.clusters[usize::from(id)];
                *cluster.leader_mut(term) = at_rest(cluster, term);
            }
            Step::Propose(id) => {
                let cluster = &mut next.clusters[usize::from(id)];
                let (log, proposal) = tables.due(cluster.log, cluster.term)?;
                (cluster.log, cluster.proposed) = (log, Some(proposal));
            }
            Step::Append(id, entry) => {
                let cluster = &mut next.clusters[usize::from(id)];
                if matches!(entry, Entry::Proposal(_)) {
                    cluster.proposed = None;
                }
                cluster.log =
                    tables.commit(cluster.log, cluster.term, entry, cluster.proposed.is_none());
            }
            Step::Confirm(id, term) => {
                let cluster = &mut next.clusters[usize::from(id)];
                let task = match *cluster.leader_mut(term) {
                    Leader::Deposed { task } => task,
                    _ => tables.facts(cluster.log).task,
                };
                // A quorum confirms only the current leader, which then has applied everything that was committed.
                let confirmed = cluster.term == term && task == tables.facts(cluster.log).task;
                let (task, reading, generation) = (task?, next.reading, next.generation);
                *cluster.leader_mut(term) = if self.limits.late_reading {
                    Leader::Working { task, confirmed }
                } else {
                    Leader::Read {
                        task,
                        confirmed,
                        reading,
                        generation,
                    }
                };
            }
            Step::Reads(id, term) => {
                let (reading, generation) = (next.reading, next.generation);
                let leader = next.clusters[usize::from(id)].leader_mut(term);
                let Leader::Working { task, confirmed } = *leader else {
                    return None;
                };
                *leader = Leader::Read {
                    task,
                    confirmed,
                    reading,
                    generation,
                };
            }
            Step::Acts(id, term) => self.acts(&mut tables, &mut next, id, term)?,
            Step::Follows(id, term) => Self::follows(&tables, &mut next, id, term)?,
            Step::Arrives { request, again } => {
                if !again {
                    next.requests.remove(&request);
                }
                self.arrives(&mut tables, &mut next, request);
            }
            Step::Lost(request) => drop(next.requests.remove(&request)),
            Step::FenceDeleted => {
                let found = (*tables.readings.get(next.reading)).clone();
                next.reading = tables.reading(Reading {
                    fence: FenceReading::Absent,
                    ..found
                });
                next.generation += u8::from(self.limits.grade == Grade::B);
                next.deleted = true;
            }
        }
        drop(tables);
        // Deposed leaders are interchangeable.
        for cluster in &mut next.clusters {
            let present = usize::from(cluster.term) - 1;
            cluster.leaders[..present].sort_unstable();
        }
        (next != *world).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        rules::properties(self.limits)
    }
}

/// A new leader is elected. The old one continues its task, and takes no new one unless a rule is broken.
fn elect(tables: &Tables, cluster: &mut Cluster) {
    let (term, task) = (cluster.term, tables.facts(cluster.log).task);
    let believes = may_act(u64::from(term), None);
    let old = cluster.leader_mut(term);
    if *old == Leader::Idle {
        *old = if believes {
            Leader::Deposed { task }
        } else {
            Leader::Gone
        };
    }
    cluster.term += 1;
    cluster.proposed = None;
    *cluster.leader_mut(term + 1) = Leader::Idle;
}

/// Between two attempts.
fn at_rest(cluster: &Cluster, term: u8) -> Leader {
    if cluster.term == term {
        Leader::Idle
    } else {
        Leader::Gone
    }
}

impl Writes {
    /// What the current leader of a cluster may append.
    fn appends(&self, tables: &mut Tables, id: u8, cluster: &Cluster, steps: &mut Vec<Step>) {
        let facts = tables.facts(cluster.log);
        if facts.observes {
            steps.push(Step::Append(id, Entry::Observed));
        }
        if let Some(proposal) = cluster.proposed {
            steps.push(Step::Append(id, Entry::Proposal(proposal)));
        }
        if self.limits.clusters > 1 || facts.epoch > self.limits.intents {
            return;
        }
        if cluster.proposed.is_none() && tables.due(cluster.log, cluster.term).is_some() {
            steps.push(Step::Propose(id));
        }
        let elsewhere = (0..2).filter(|to| facts.target != Some(*to));
        steps.extend(elsewhere.map(|to| Step::Append(id, Entry::Manual { to })));
        if facts.aborts {
            steps.push(Step::Append(id, Entry::Abort));
        }
    }

    fn leader_steps(
        &self,
        tables: &mut Tables,
        world: &World,
        (id, term): (u8, u8),
        steps: &mut Vec<Step>,
    ) {
        let cluster = &world.clusters[usize::from(id)];
        let present = cluster.term == term;
        let leader = cluster.leaders[usize::from(term) - 1];
        let lease = present.then_some(Lease {
            term: term.into(),
            until: self.now,
        });
        match leader {
            Leader::NotElected | Leader::Gone => return,
            Leader::Idle | Leader::Deposed { .. } => {
                let task = if let Leader::Deposed { task } = leader {
                    task
                } else {
                    tables.facts(cluster.log).task
                };
                let task = task.filter(|_| may_act(term.into(), lease));
                let grade = self.limits.grade;
                if task.is_some_and(|task| {
                    tables.reaction(id, task, world.reading, grade) != Reaction::Nothing
                }) {
                    steps.push(Step::Confirm(id, term));
                }
            }
            Leader::Working { task, .. } => {
                steps.push(Step::Reads(id, term));
                if present && tables.facts(cluster.log).task != Some(task) {
                    steps.push(Step::GivesUp(id, term));
                }
            }
            Leader::Read { .. } => {
                if world.requests.len() < self.limits.requests {
                    steps.push(Step::Acts(id, term));
                }
                steps.push(Step::GivesUp(id, term));
            }
            Leader::HalfWritten { change } => {
                let under_way = world
                    .requests
                    .iter()
                    .any(|r| r.change == change && r.part == Part::Values);
                if !under_way {
                    steps.push(Step::Follows(id, term));
                }
                steps.push(Step::GivesUp(id, term));
            }
        }
        if !present {
            steps.push(Step::Dies(id, term));
        }
    }

    fn acts(&self, tables: &mut Tables, next: &mut World, id: u8, term: u8) -> Option<()> {
        let current = next.reading;
        let cluster = &mut next.clusters[usize::from(id)];
        let Leader::Read {
            task,
            confirmed,
            reading,
            generation,
        } = *cluster.leader_mut(term)
        else {
            return None;
        };
        let mut after = at_rest(cluster, term);
        match tables.reaction(id, task, reading, self.limits.grade) {
            Reaction::Nothing => {}
            Reaction::InSync if cluster.term == term => {
                let forget = cluster.proposed.is_none();
                cluster.log = tables.commit(cluster.log, term, Entry::Written(task.epoch), forget);
            }
            // The log accepts nothing from a deposed leader.
            Reaction::InSync => {}
            Reaction::Write(change) => {
                let whole = self.limits.grade != Grade::C;
                // Grade C can only read once more before it writes.
                if whole
                    || tables
                        .changes
                        .get(change)
                        .condition_holds(&tables.readings.get(current))
                {
                    let part = if whole { Part::Whole } else { Part::Values };
                    let generation = if self.limits.grade == Grade::B {
                        generation
                    } else {
                        0
                    };
                    if !confirmed {
                        next.fault =
                            Some("2: a write without a committed intent and a confirmed leader");
                    }
                    next.requests.insert(Request {
                        cluster: id,
                        change,
                        generation,
                        part,
                    });
                    after = if whole {
                        after
                    } else {
                        Leader::HalfWritten { change }
                    };
                }
            }
        }
        *cluster.leader_mut(term) = after;
        Some(())
    }

    /// Grade C: the leader reads the values once more, then writes the fence.
    fn follows(tables: &Tables, next: &mut World, id: u8, term: u8) -> Option<()> {
        let cluster = &mut next.clusters[usize::from(id)];
        let Leader::HalfWritten { change } = *cluster.leader_mut(term) else {
            return None;
        };
        *cluster.leader_mut(term) = at_rest(cluster, term);
        let (wanted, found) = (
            tables.changes.get(change),
            tables.readings.get(next.reading),
        );
        if found.rrset.as_ref() == Some(&wanted.rrset) && found.fence == wanted.expected.fence {
            next.requests.insert(Request {
                cluster: id,
                change,
                generation: 0,
                part: Part::Fence,
            });
        }
        Some(())
    }

    /// Whether the provider carries out a request: the definition of the grades.
    fn takes(&self, tables: &Tables, world: &World, request: Request) -> bool {
        let change = tables.changes.get(request.change);
        match self.limits.grade {
            Grade::A => change.condition_holds(&tables.readings.get(world.reading)),
            Grade::B => change.condition().is_none() || request.generation == world.generation,
            Grade::C => true,
        }
    }

    fn arrives(&self, tables: &mut Tables, next: &mut World, request: Request) {
        let (change, mut found) = (
            tables.changes.get(request.change),
            (*tables.readings.get(next.reading)).clone(),
        );
        if self.limits.grade != Grade::C || self.limits.as_if_refused {
            next.fault = next.fault.or(rules::overwrites(&change, &found));
        }
        if request.part != Part::Fence {
            found.rrset = Some(change.rrset.clone());
        }
        if request.part != Part::Values {
            found.fence = FenceReading::Present(change.fence.clone());
        }
        next.reading = tables.reading(found);
        if self.limits.grade == Grade::B {
            next.generation += 1;
        }
    }
}
