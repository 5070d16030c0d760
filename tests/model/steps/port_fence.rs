//! The searches with the port fence, at cluster version 1 (invariants 20, 25 and 26). All have three regions.

use super::course::Trouble::{
    self, Ailing, Command, Declaration, Election, Failure, FencePause, LateEntry, LeaseLength,
    NodesLost, Partition, Pause, Restart,
};
use super::watchdogs::Ailment::{Deaf, Killed};
use super::watchdogs::Fence::{self, Incomplete, Port, Vouched};
use super::world::Event::{self, Ail, Flip, LoseNodes, PauseFence, Switch, Wait};
use super::world::World;
use super::{AUTOMATIC, OUTAGE, PLANNED, Search, search_from, walk};

/// A person who skips a step vouches for it, so that is left to the searches with the commit fence.
pub const ANY: &[Trouble] = &[
    Partition,
    Election,
    Failure,
    LateEntry,
    Pause,
    Command,
    Declaration,
    LeaseLength,
    Ailing,
    Restart,
    NodesLost,
    FencePause,
];

fn check(fence: Fence, opening: &[Event], troubles: &[&[Trouble]], expected: &[&str]) {
    crate::model::obey_sabotage();
    search_from(World::new(3, AUTOMATIC, fence), opening, troubles, expected);
}

/// Each switch comes as far as its promotion, which stays under way. Its region is then cut off.
fn with_lost_promotions(fence: Fence, regions: &[usize]) -> World {
    crate::model::obey_sabotage();
    let mut search = Search::default();
    let mut world = World::new(3, AUTOMATIC, fence);
    for region in regions {
        search.take(&mut world, Event::Declare(*region));
        while world
            .running
            .as_ref()
            .is_none_or(|(call, _)| call.phase != "promote")
        {
            assert!(search.go_on(&mut world), "no promotion begins");
        }
        search.take(&mut world, Event::TimeOut);
        search.take(&mut world, Flip(*region));
    }
    world
}

#[test]
#[ignore = "tier: changed"]
fn a_planned_switch_keeps_one_writer() {
    let expected = [
        "a switch is held before its fence",
        "a switch lacks its commit",
        "the alarm says that nothing is written",
    ];
    // The standby's last sign must be older than the checks.
    check(Vouched, &[Wait(1_000), Switch(1)], &[ANY], &expected);
}

#[test]
#[ignore = "tier: changed"]
fn a_failover_waits_for_the_promises() {
    check(
        Vouched,
        &[LoseNodes, Flip(0)],
        &[],
        &["a watchdog holds a promotion"],
    );
    check(
        Vouched,
        OUTAGE,
        &[ANY],
        &["promises replace the lease", "a watchdog holds a promotion"],
    );
}

#[test]
fn a_primary_writes_without_the_nodes() {
    let expected = [
        "promises replace the lease",
        "the alarm says that nothing is written",
    ];
    check(
        Vouched,
        &[LoseNodes],
        &[&[Ailing, Restart, LeaseLength]],
        &expected,
    );
}

#[test]
fn a_promotion_waits_for_the_end_of_a_pause() {
    let expected = [
        "a switch is held before its fence",
        "a watchdog holds a promotion",
    ];
    for fence in [Port, Vouched] {
        check(
            fence,
            &[PauseFence, Wait(1_000), Flip(0)],
            &[&[FencePause, Restart]],
            &expected,
        );
    }
}

#[test]
fn a_late_watchdog_is_promoted_only_when_the_primary_knows_it() {
    let opening = [
        Flip(0),
        Ail(1, Deaf),
        Ail(2, Killed),
        Wait(1_000),
        Switch(2),
    ];
    check(
        Incomplete,
        &opening,
        &[&[Partition, Restart]],
        &["a watchdog holds a promotion"],
    );
}

#[test]
fn a_replaced_promotion_arrives_at_any_moment() {
    let expected = ["a late step is carried out"];
    for fence in [Port, Vouched] {
        search_from(
            with_lost_promotions(fence, &[1]),
            &[Ail(1, Killed), Event::Declare(2)],
            &[],
            &expected,
        );
        search_from(
            with_lost_promotions(fence, &[1, 2]),
            &[Flip(1), Switch(1), Wait(1_000)],
            &[],
            &expected,
        );
    }
}

#[test]
#[ignore = "tier: changed"]
fn long_histories_keep_one_writer() {
    walk(60, &[Port, Vouched, Incomplete], ANY);
}

#[test]
#[ignore = "tier: release"]
fn switches_keep_one_writer_with_two_troubles() {
    for opening in [PLANNED, OUTAGE] {
        check(
            Vouched,
            opening,
            &[&[Ailing, FencePause], &[Partition, Restart, Command]],
            &[],
        );
    }
}

#[test]
#[ignore = "tier: release"]
fn many_more_histories_keep_one_writer() {
    walk(5_000, &[Port, Vouched, Incomplete], ANY);
}
