//! Breaks rules of the protocol on purpose, and the model must detect it. The simulation's controls are among its scripts.
//!
//! `QUORATE_SABOTAGE` breaks a rule for a whole process, so each attempt runs in its own. The model reports `violated: `
//! with the property and the number of steps.

mod programs;

use quorate::rules::Sabotage;

fn check(rule: Sabotage, violated: Option<String>) {
    let violated = violated.unwrap_or_else(|| panic!("the model does not detect {rule:?}"));
    println!("TABLE: {:<20}  {violated}", rule.as_str());
}

#[test]
#[ignore = "tier: changed"]
fn a_missing_fence_is_detected_by_the_model() {
    check(
        Sabotage::NoFence,
        programs::run_model(Sabotage::NoFence, &[5, 6]),
    );
}

/// The model has neither reads nor a second service, and hardly any people. So it lacks the other rules.
#[test]
#[ignore = "tier: release"]
fn each_broken_rule_of_the_model_is_detected() {
    for (rule, invariants) in [
        (Sabotage::NoReadIndex, &[2][..]),
        (Sabotage::QuorumOfReachable, &[3]),
        (Sabotage::KeepOpinions, &[3]),
        (Sabotage::ExpiredOpinions, &[3]),
        // A clock that jumps back keeps old reports fresh, and with one that jumps ahead a region seems to be up for long.
        (Sabotage::WallClock, &[3, 11]),
        (Sabotage::NotSteady, &[11]),
        (Sabotage::KeepLateWrites, &[6]),
    ] {
        check(rule, programs::run_model(rule, invariants));
    }
}

#[test]
#[ignore = "tier: changed"]
fn the_model_detects_each_broken_rule_of_steps() {
    for (rule, invariants, test) in [
        (
            Sabotage::NoLeaseWait,
            &[18, 20][..],
            "a_lease_that_was_shortened",
        ),
        (
            Sabotage::ForgetLongerLeases,
            &[18, 20],
            "a_lease_that_was_shortened",
        ),
        (
            Sabotage::IgnoreFailedSteps,
            &[21],
            "a_planned_switch_survives",
        ),
        (Sabotage::WithdrawPromotion, &[22], "a_failover_survives"),
    ] {
        check(rule, programs::run_test(test, rule, invariants));
    }
}

#[test]
#[ignore = "tier: changed"]
fn the_model_detects_each_broken_rule_of_the_port_fence() {
    for (rule, invariant, test) in [
        (Sabotage::IgnorePromises, 20, "a_failover_waits_for_the"),
        (Sabotage::OnePromise, 20, "a_failover_waits_for_the"),
        (Sabotage::PromoteStrangers, 20, "a_late_watchdog_is"),
        (Sabotage::ForgetPauses, 20, "a_promotion_waits_for_the"),
        (Sabotage::NoVouching, 25, "a_primary_writes_without"),
        (Sabotage::SilentWriter, 26, "a_primary_writes_without"),
    ] {
        check(rule, programs::run_test(test, rule, &[invariant]));
    }
}
