//! The invariants as properties of the write model, and states that it must reach so that the properties mean something.

use quorate::providers::{ConditionalWrite, FenceReading, Grade, Reading};
use quorate::rules::{Cause, Switch, SwitchStatus};
use stateright::{Model, Property};

use super::tables::{Reaction, service_of};
use super::writes::{Leader, Limits, World, Writes};

/// What grades A and B promise, and C cannot.
pub const REFUSED: &str =
    "6: a write of a superseded epoch, or over another cluster's fence, is refused";

pub fn properties(limits: Limits) -> Vec<Property<Writes>> {
    let mut all = vec![
        Property::always(
            "1: epochs rise by one, and one switch is open",
            |model: &Writes, world: &World| {
                let tables = model.tables();
                world
                    .clusters
                    .iter()
                    .all(|cluster| tables.facts(cluster.log).wrong.is_none())
            },
        ),
        Property::always(
            "2: a write names a committed intent, and its sender was confirmed after it",
            |_, world: &World| !world.fault.is_some_and(|fault| fault.starts_with('2')),
        ),
        Property::always(
            "5: a record always has the values of a region",
            record_has_region_values,
        ),
        Property::always(
            "10: when no step is left, every switch has finished",
            all_switches_finish,
        ),
        Property::sometimes(
            "reached: all switches have finished",
            |model: &Writes, world: &World| {
                let epochs = if model.limits.clusters == 1 {
                    u64::from(model.limits.intents) + 1
                } else {
                    1
                };
                let tables = model.tables();
                let state = tables.states.get(world.clusters[0].log);
                service_of(&state).epoch().0 == epochs && service_of(&state).open().is_none()
            },
        ),
        Property::sometimes(
            "reached: a write was applied and its sender does not know it",
            |model: &Writes, world: &World| {
                let mut tables = model.tables();
                let cluster = &world.clusters[0];
                let task = tables
                    .facts(cluster.log)
                    .task
                    .filter(|task| !task.reconcile);
                let stands = |task| {
                    tables.reaction(0, task, world.reading, model.limits.grade) == Reaction::InSync
                };
                cluster.leaders[usize::from(cluster.term) - 1] == Leader::Idle
                    && task.is_some_and(stands)
            },
        ),
    ];
    if limits.grade == Grade::C && !limits.as_if_refused {
        all.push(Property::always(
            "6 (grade C): a late write is recognised and would be undone",
            will_be_undone,
        ));
        all.push(Property::sometimes(
            "reached: a late write has replaced the record",
            |model: &Writes, world: &World| !matches_log(model, world),
        ));
    } else {
        all.push(Property::always(REFUSED, |_, w: &World| {
            !w.fault.is_some_and(|fault| fault.starts_with('6'))
        }));
        all.push(Property::always(
            "6: the record is as the log says",
            |model, world| {
                let is_known = model.limits.clusters > 1 || matches_log(model, world);
                is_known || world.deleted && will_be_undone(model, world)
            },
        ));
    }
    if limits.terms > 1 && limits.clusters == 1 {
        all.push(Property::sometimes(
            "reached: a successor finishes another's epoch",
            |model: &Writes, world: &World| {
                let (tables, cluster) = (model.tables(), &world.clusters[0]);
                let facts = tables.facts(cluster.log);
                facts.observes
                    && facts
                        .authorised
                        .is_some_and(|term| term < cluster.term.into())
            },
        ));
        all.push(Property::sometimes(
            "reached: a deposed leader has read and is about to write",
            |_, world: &World| {
                let cluster = &world.clusters[0];
                let old = &cluster.leaders[..usize::from(cluster.term) - 1];
                old.iter()
                    .any(|leader| matches!(leader, Leader::Read { .. }))
            },
        ));
    }
    if limits.rollout.is_some() {
        all.push(Property::sometimes(
            "reached: a rollout has ended",
            |model: &Writes, world: &World| {
                let cause = if model.limits.rollout == Some(true) {
                    "take-back"
                } else {
                    "rollout"
                };
                let has_ended = |switch: &Switch| switch.epoch.0 == 3 && switch.observed.is_some();
                any_switch(model, world, |switch| {
                    switch.cause.word() == cause && has_ended(switch)
                })
            },
        ));
    }
    if limits.deletes_fence {
        all.push(Property::sometimes(
            "reached: a deleted fence is restored",
            |model: &Writes, world: &World| {
                world.deleted
                    && model.tables().facts(world.clusters[0].log).epoch > 1
                    && matches_log(model, world)
            },
        ));
    }
    if limits.intents > 2 && limits.clusters == 1 {
        all.push(Property::sometimes(
            "reached: an abort has finished",
            |model: &Writes, world: &World| {
                any_switch(model, world, |switch| {
                    matches!(switch.cause, Cause::Abort { .. })
                        && switch.status() == SwitchStatus::Observed
                })
            },
        ));
        all.push(Property::sometimes(
            "reached: an automatic switch follows an operator's",
            |model: &Writes, world: &World| {
                any_switch(model, world, |switch| {
                    switch.cause.is_automatic() && switch.epoch.0 > 2
                })
            },
        ));
    }
    if limits.grade != Grade::C {
        all.push(Property::sometimes(
            "reached: a write is on its way that will be refused",
            |model: &Writes, world: &World| {
                let tables = model.tables();
                let found = tables.readings.get(world.reading);
                let stale = |change: &ConditionalWrite| {
                    !change.condition_holds(&found) && overwrites(change, &found).is_some()
                };
                world
                    .requests
                    .iter()
                    .any(|request| stale(&tables.changes.get(request.change)))
            },
        ));
    }
    all
}

fn any_switch(model: &Writes, world: &World, is: impl Fn(&Switch) -> bool) -> bool {
    let state = model.tables().states.get(world.clusters[0].log);
    service_of(&state).switches().any(is)
}

/// Invariant 6, as grades A and B promise it: no write replaces a newer epoch or another cluster's fence.
pub fn overwrites(change: &ConditionalWrite, found: &Reading) -> Option<&'static str> {
    match &found.fence {
        FenceReading::Present(stands) if stands.cluster != change.fence.cluster => {
            Some("6: a write over another cluster's fence")
        }
        FenceReading::Present(stands) if stands.epoch > change.fence.epoch => {
            Some("6: a write of a superseded epoch was carried out")
        }
        _ => None,
    }
}

fn record_has_region_values(model: &Writes, world: &World) -> bool {
    model.tables().is_region_value(world.reading)
}

/// After `Written` the record is as the log says, or a later open switch has changed it already.
fn matches_log(model: &Writes, world: &World) -> bool {
    let mut tables = model.tables();
    let Some((to, epoch)) = tables.facts(world.clusters[0].log).written else {
        return true;
    };
    if tables.record_at(0, to, Some(epoch)) == world.reading {
        return true;
    }
    match &tables.readings.get(world.reading).fence {
        FenceReading::Present(fence) => fence.epoch.0 > u64::from(epoch),
        _ => false,
    }
}

/// When no switch is open, the reconciliation finds a record that differs from the log and writes it again.
fn will_be_undone(model: &Writes, world: &World) -> bool {
    let mut tables = model.tables();
    let Some(task) = tables
        .facts(world.clusters[0].log)
        .task
        .filter(|task| task.reconcile)
    else {
        return true;
    };
    let stands = tables.record_at(0, task.to, Some(task.epoch)) == world.reading;
    stands
        || matches!(
            tables.reaction(0, task, world.reading, model.limits.grade),
            Reaction::Write(_)
        )
}

/// When no step is left and the last leader lives, the record is as the log says.
fn all_switches_finish(model: &Writes, world: &World) -> bool {
    let mut steps = vec![];
    if !world.requests.is_empty()
        || world
            .clusters
            .iter()
            .any(|cluster| cluster.term < model.limits.terms)
    {
        return true;
    }
    model.actions(world, &mut steps);
    if !steps.is_empty() {
        return true;
    }
    let mut tables = model.tables();
    let mut through = |(id, log): (u8, u16)| {
        let task = tables.facts(log).task.filter(|task| task.reconcile);
        task.is_some_and(|task| tables.record_at(id, task.to, Some(task.epoch)) == world.reading)
    };
    let mut clusters = (0..).zip(world.clusters.iter().map(|cluster| cluster.log));
    // Of two clusters only one gets the record.
    if world.clusters.len() > 1 {
        clusters.any(&mut through)
    } else {
        clusters.all(through)
    }
}
