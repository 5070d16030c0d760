//! A model checker that runs the product's own core, planning and conditions through every order of events up to a size.
//!
//! `QUORATE_SABOTAGE` names a rule to break first. The tests must then fail and name the violated invariant.
#![cfg(feature = "testing")]

mod decisions;
mod invariants;
mod observations;
mod rules;
mod sets;
pub mod steps;
mod tables;
mod writes;

use std::{collections::BTreeSet, fmt::Debug, hash::Hash, time::Instant};

use quorate::providers::Grade;
use quorate::rules::Sabotage;
use stateright::{Checker, HasDiscoveries, Model};

use observations::Observations;
use writes::{Limits, Writes};

/// Breaks the rule that the environment names.
pub fn obey_sabotage() {
    if let Ok(name) = std::env::var("QUORATE_SABOTAGE") {
        Sabotage::set(Some(name.parse().expect("QUORATE_SABOTAGE")));
    }
}

/// Checks every state, prints the numbers, and fails on the first violation or if a state that must occur never does.
fn exhaust<M>(what: &str, model: M, say: fn(&M, M::Action) -> String)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync + 'static,
    M::Action: Clone + Debug + PartialEq + Send + Sync,
{
    obey_sabotage();
    let begin = Instant::now();
    let checker = model
        .checker()
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join();
    println!(
        "TABLE: {what}: {} states ({} steps), depth {}, {:.1} s",
        checker.unique_state_count(),
        checker.state_count(),
        checker.max_depth(),
        begin.elapsed().as_secs_f64()
    );
    let properties = checker.model().properties();
    for (name, path) in checker.discoveries() {
        if properties
            .iter()
            .any(|property| property.name == name && property.expectation.discovery_is_failure())
        {
            let steps: Vec<_> = path
                .into_actions()
                .into_iter()
                .map(|step| say(checker.model(), step))
                .collect();
            panic!(
                "violated: {name}, {} steps\n  {}",
                steps.len(),
                steps.join("\n  ")
            );
        }
    }
    checker.assert_properties();
}

fn writes(what: &str, limits: Limits) {
    exhaust(what, Writes::new(limits), Writes::say);
}

/// Two leaders, two intents, and time between a quorum's answer and the read.
const SMALL: Limits = Limits {
    terms: 2,
    intents: 2,
    clusters: 1,
    requests: 2,
    late_reading: true,
    grade: Grade::A,
    as_if_refused: false,
    deletes_fence: false,
    rollout: None,
};

#[test]
#[ignore = "tier: release"]
fn three_nodes_three_terms_three_intents() {
    writes(
        "grade A, 3 terms, 3 intents",
        Limits {
            terms: 3,
            intents: 3,
            late_reading: false,
            ..SMALL
        },
    );
}

#[test]
fn a_deposed_leader_reads_late() {
    writes("grade A, 2 terms, 2 intents, late readings", SMALL);
}

#[test]
#[ignore = "tier: changed"]
fn a_deleted_fence_is_restored() {
    writes(
        "grade A, a person deletes the fence",
        Limits {
            deletes_fence: true,
            late_reading: false,
            ..SMALL
        },
    );
}

#[test]
fn grade_b_refuses_by_identity() {
    writes(
        "grade B, 2 terms, 2 intents, late readings",
        Limits {
            grade: Grade::B,
            ..SMALL
        },
    );
}

#[test]
fn a_rollout_gives_each_step_or_returns() {
    writes(
        "a rollout, 2 terms",
        Limits {
            rollout: Some(false),
            late_reading: false,
            ..SMALL
        },
    );
    writes(
        "a rollout whose new region dies",
        Limits {
            rollout: Some(true),
            late_reading: false,
            ..SMALL
        },
    );
}

#[test]
fn two_clusters_claim_one_record() {
    writes(
        "two clusters, 2 terms each",
        Limits {
            clusters: 2,
            intents: 1,
            ..SMALL
        },
    );
}

#[test]
fn grade_c_finds_and_undoes_a_late_write() {
    writes(
        "grade C, 1 term, 2 intents",
        Limits {
            grade: Grade::C,
            terms: 1,
            late_reading: false,
            ..SMALL
        },
    );
}

#[test]
#[ignore = "tier: release"]
fn grade_c_finds_and_undoes_late_writes() {
    writes(
        "grade C, 2 terms, 2 intents",
        Limits {
            grade: Grade::C,
            late_reading: false,
            ..SMALL
        },
    );
}

#[test]
#[ignore = "tier: changed"]
fn every_automatic_switch_has_a_quorum() {
    exhaust(
        "observations, 2 terms, 3 reports",
        Observations::new(3, 1, 2),
        |_, event| format!("{event:?}"),
    );
}

#[test]
#[ignore = "tier: release"]
fn every_automatic_switch_has_a_quorum_after_more_reports() {
    exhaust(
        "observations, 2 terms, 4 reports",
        Observations::new(4, 1, 2),
        |_, event| format!("{event:?}"),
    );
}

/// Long enough for an opinion to expire.
#[test]
#[ignore = "tier: release"]
fn an_expired_opinion_makes_no_quorum() {
    exhaust(
        "observations that expire, 2 terms, 4 reports",
        Observations::new(4, 2, 2),
        |_, event| format!("{event:?}"),
    );
}

/// Grade C has no condition, and its second read before the write does not replace one. This is the order of events in which a
/// superseded write wins; see the README, "And what is not".
#[test]
fn grade_c_taken_for_grade_a_loses_to_a_late_write() {
    obey_sabotage();
    let limits = Limits {
        grade: Grade::C,
        as_if_refused: true,
        late_reading: false,
        ..SMALL
    };
    let begin = Instant::now();
    let wanted = BTreeSet::from([rules::REFUSED]);
    let checker = Writes::new(limits)
        .checker()
        .finish_when(HasDiscoveries::AllOf(wanted))
        .spawn_bfs()
        .join();
    let path = checker
        .discovery(rules::REFUSED)
        .expect("grade C's hazard must be found");
    let steps: Vec<_> = path
        .into_actions()
        .into_iter()
        .map(|step| checker.model().say(step))
        .collect();
    println!(
        "TABLE: grade C taken for A: a superseded write is carried out after {} steps ({} states, {:.1} s)\n  {}",
        steps.len(),
        checker.unique_state_count(),
        begin.elapsed().as_secs_f64(),
        steps.join("\n  ")
    );
}
