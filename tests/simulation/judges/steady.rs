//! Invariant 11: what came back waits before it gets traffic, and longer each time. Traffic does not swing in silence.

use quorate::proto::v1 as pb;

use super::case::{Case, Decision};
use super::court::{Court, unless};
use crate::simulation::clock::time_of;
use crate::simulation::script::Region;

/// So many switches within the time are a swing.
const SWING: (usize, u64) = (5, 200_000);
/// The alarm may end after this time without a failover.
const TURN: u64 = 60_000;

pub fn judge(case: &Case<'_>, decision: &Decision<'_>, court: &mut Court) {
    let earlier = || {
        case.service
            .switches
            .range(..decision.switch.epoch)
            .filter_map(|(epoch, _)| case.decision(*epoch))
    };
    let entered = decision.after.servers - decision.before.servers;
    let departures = earlier().filter(|earlier| {
        ["failover", "leave", "addresses"].contains(&earlier.cause) && !entered.is_empty()
    });
    let mut departures: Vec<_> = departures
        .filter(|earlier| {
            (earlier.before.servers - earlier.after.servers).contains(entered)
                && case.deployment.were_dead(entered, earlier.at..earlier.at)
        })
        .collect();
    // A switch that is withdrawn and decided again answers one failure.
    departures.dedup_by(|later, earlier| case.deployment.were_dead(entered, earlier.at..later.at));

    let wait = match decision.cause {
        "failover" => {
            case.file.steady
                << earlier()
                    .filter(|earlier| earlier.cause == "failover")
                    .count()
                    .min(2)
        }
        "failback" => 40 * case.file.steady,
        "join" => {
            case.file.steady
                << departures
                    .iter()
                    .filter(|earlier| earlier.cause != "addresses")
                    .count()
                    .saturating_sub(1)
                    .min(2)
        }
        "addresses" => {
            case.file.steady
                << departures
                    .iter()
                    .filter(|earlier| earlier.cause == "addresses")
                    .count()
                    .saturating_sub(1)
                    .min(5)
        }
        _ => return,
    };
    // A server returns at once if it must replace another.
    let is_needed = decision.cause == "addresses"
        && !case.deployment.were_sound(
            decision.before.servers,
            decision.at.saturating_sub(15_000)..decision.at,
        );
    if let Some(left) = departures.last().filter(|left| {
        !is_needed && !case.may_spread() && left.at > case.service.born_at && !case.is_reborn()
    }) {
        let away = decision.at.saturating_sub(left.at);
        let check = if decision.cause == "addresses" && away >= case.file.steady {
            "11/server-waits-longer"
        } else {
            "11/steady"
        };
        // One server that no quorum has called down is enough to end an outage, or to fill in for `min_active`.
        let own = case.file.of(entered.first().0);
        let were_all_down = case
            .deployment
            .were_dead(own, left.at..left.at + case.file.detection() + 1_000)
            && !case.was_shaken(left.at);
        let settings = &case.file.settings;
        let enough = settings.value("min_up").or(settings.value("need"));
        let fills_in = decision.cause == "join" && entered.len() < enough.unwrap_or(own.len());
        let is_clear = unless(
            (decision.cause == "failover" || fills_in) && own.len() > 1 && !were_all_down,
            "a server may never have counted as down",
        );
        court.judge(
            check,
            is_clear
                .and(case.has_same_file(left.at))
                .map(|()| away + 100 >= wait),
            || format!("after {away} of {wait} ms: {}", decision.switch.summary),
        );
    }

    let is_by_load = |switch: &&pb::Switch| {
        let at = time_of(switch.authorised_at);
        let mut healths = case.deployment.during(at..at);
        switch.cause == "failover"
            && healths.any(|it| it.overloaded.meets(Region::named(switch.from()).servers()))
    };
    // A restore loses the collapses that came after the backup.
    let failovers_within = |time| {
        let since = case.ago(time).max(case.world.restored_at.unwrap_or(0));
        case.service.switches_since(since).filter(is_by_load)
    };
    // One region that fails again and again only flaps.
    let mut turns: Vec<_> = failovers_within(SWING.1).map(pb::Switch::from).collect();
    turns.dedup();
    let is_going_on = failovers_within(TURN).count() > 1;
    // The alarm begins when the first region dies again, and may arrive just after that failover.
    let enough = SWING.0.max(case.file.servers.regions().count() + 2);
    if decision.cause == "failover" && is_going_on && turns.len() >= enough {
        court.require("11/swing", case.world.inbox.has_alarm(case.app), || {
            "regions die in turn as they get the traffic, and no alarm is on".to_owned()
        });
    }
}
