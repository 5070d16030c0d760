//! The model of sets: every order of dying servers, drains, commands, writes and waits, for services with several active regions or
//! several addresses in a region.
//!
//! `world` runs the product's core. `judge` sees only addresses, and knows by itself which are alive and which regions are drained.

mod judge;
mod world;

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use world::{Step, World};

/// The service of a model.
#[derive(Debug, Clone, Copy)]
struct Shape {
    /// The number of addresses of each region.
    servers: &'static [u8],
    providers: usize,
    /// With `active = "all"`.
    min_active: Option<usize>,
    /// For the regions with several addresses.
    min_up: Option<usize>,
    has_failback: bool,
    has_rollout: bool,
}

/// How often each kind of event may happen.
#[derive(Debug, Clone, Copy)]
struct Budget {
    /// A server dies or returns.
    changes: u8,
    /// Also undrains.
    drains: u8,
    commands: u8,
    elections: u8,
    waits: u8,
}

/// Returns the number of states, and the causes that occurred. `Err` has the shortest way to each kind of violation.
fn check(shape: Shape, budget: Budget) -> Result<(usize, BTreeSet<&'static str>), String> {
    let mut seen = HashSet::new();
    let mut causes = BTreeSet::new();
    let mut violations = BTreeMap::new();
    let mut waiting = VecDeque::from([World::new(shape, budget)]);
    while let Some(world) = waiting.pop_front() {
        for step in world.steps() {
            let mut next = world.clone();
            let mut result = next.take(step);
            if result.is_ok() && !seen.insert(next.key()) {
                continue;
            }
            // The check of the state before has taken these steps too.
            if !matches!(step, Step::Decide | Step::Confirm(_)) {
                result = result.and_then(|()| next.clone().comes_to_rest());
            }
            if let Err(why) = result {
                let kind: String = why.chars().take_while(|c| *c != '{').collect();
                violations
                    .entry(kind)
                    .or_insert_with(|| format!("violated: {why}, after {:?}\n", next.path));
                continue;
            }
            causes.extend(next.app().open().map(|open| open.cause.word()));
            waiting.push_back(next);
        }
    }
    if violations.is_empty() {
        Ok((seen.len(), causes))
    } else {
        Err(violations.into_values().collect())
    }
}

fn expect_no_violation(shape: Shape, budgets: &[Budget], expected: &[&str]) {
    super::obey_sabotage();
    let mut occurred = BTreeSet::new();
    let mut violations = vec![];
    for budget in budgets {
        match check(shape, *budget) {
            Ok((states, causes)) => {
                println!("TABLE: {states:>8} states of sets: {shape:?}, {budget:?}");
                occurred.extend(causes);
            }
            Err(why) => violations.push(why),
        }
    }
    assert!(violations.is_empty(), "{shape:?}:\n{}", violations.concat());
    for cause in expected {
        assert!(occurred.contains(cause), "no {cause} occurred");
    }
}

const fn budget(changes: u8, drains: u8, commands: u8, waits: u8) -> Budget {
    Budget {
        changes,
        drains,
        commands,
        elections: 0,
        waits,
    }
}

const SMALL: &[Budget] = &[budget(2, 0, 0, 1), budget(1, 1, 0, 0), budget(1, 0, 1, 0)];
const LARGE: &[Budget] = &[
    Budget {
        elections: 1,
        ..budget(3, 0, 0, 1)
    },
    budget(4, 0, 0, 0),
    budget(2, 1, 0, 0),
    budget(1, 2, 0, 0),
    budget(1, 1, 0, 1),
    budget(2, 0, 1, 0),
    budget(1, 1, 1, 0),
];

const ONE_ACTIVE: Shape = Shape {
    servers: &[1, 1, 1],
    providers: 1,
    min_active: None,
    min_up: None,
    has_failback: false,
    has_rollout: false,
};
const ALL_ACTIVE: Shape = Shape {
    min_active: Some(1),
    ..ONE_ACTIVE
};

/// A quick test and a slow one for each shape, with the causes that must occur.
macro_rules! models {
    ($($name:ident: $shape:expr, $causes:expr;)*) => {$(
        mod $name {
            use super::*;

            #[test]
            #[ignore = "tier: changed"]
            fn keeps_the_invariants() {
                expect_no_violation($shape, SMALL, &$causes);
            }

            #[test]
            #[ignore = "tier: release"]
            fn keeps_them_in_larger_worlds() {
                expect_no_violation($shape, LARGE, &$causes);
            }
        }
    )*};
}

models! {
    all_active: ALL_ACTIVE, ["failover", "leave", "join", "drain", "withdraw"];
    min_active: Shape { min_active: Some(2), ..ALL_ACTIVE }, ["failover", "leave", "join"];
    two_providers: Shape { servers: &[1, 1], providers: 2, ..ALL_ACTIVE }, ["leave", "join"];
    failback: Shape { has_failback: true, ..ONE_ACTIVE }, ["failback", "drain"];
    rollout: Shape { has_rollout: true, ..ONE_ACTIVE }, ["rollout", "take-back", "drain"];
    partial_takeover: Shape { servers: &[1, 2], ..ONE_ACTIVE }, ["failover", "drain"];
    min_up: Shape { servers: &[3, 1], min_up: Some(2), ..ONE_ACTIVE }, ["addresses", "failover"];
    all_active_with_addresses: Shape { servers: &[2, 2], ..ALL_ACTIVE }, ["leave", "join"];
    all_active_with_min_up: Shape { servers: &[1, 2], min_up: Some(1), ..ALL_ACTIVE }, ["addresses", "leave"];
}

/// The other quick tests have too few events for a server that dies during a switch.
#[test]
#[ignore = "tier: changed"]
fn ways_back_know_single_addresses() {
    let standby = Shape {
        servers: &[1, 2],
        ..ONE_ACTIVE
    };
    expect_no_violation(standby, &[budget(2, 0, 1, 0)], &["abort"]);
    let shrinking = Shape {
        servers: &[3, 1],
        min_up: Some(2),
        ..ONE_ACTIVE
    };
    expect_no_violation(shrinking, &[budget(3, 0, 0, 0)], &["withdraw"]);
}
