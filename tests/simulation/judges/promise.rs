//! Invariant 19: if a service was called protected and its active region dies, traffic moves. A healthy service is called protected.

use super::case::{CHECK_PERIOD, Case, HANDOVER};
use super::court::{Court, Excuse, unless};
use crate::simulation::clients::seen::Readiness;
use crate::simulation::play::BEGIN;
use crate::simulation::script::{Fault, Region};

/// What happens within this time happens together.
const MOMENT: u64 = 500;
/// How long a check that is due may take to reach the verdict.
const CHECK_DELAY: u64 = 15_000;

#[derive(Default)]
pub struct Promise {
    /// The primary region that has died, and when.
    death: Option<(Region, u64)>,
}

impl Promise {
    pub fn look(&mut self, case: &Case<'_>, court: &mut Court) {
        judge_healthy(case, court);
        let changed_at = case.deployment.changed_at();
        if let Some(primary) = case
            .poll
            .primary
            .filter(|primary| case.is_dead(*primary) && changed_at > case.ago(MOMENT))
            && !case
                .deployment
                .were_dead(case.file.of(primary), changed_at - 1..changed_at)
        {
            self.death = Some((primary, changed_at));
        }
        self.death.take_if(|(region, at)| {
            *at != changed_at
                || !case
                    .routes()
                    .iter()
                    .any(|route| route.traffic.servers.meets(region.servers()))
        });

        if let Some((region, at)) = self.death
            && let called = case.service.polls_since(at)[0]
            && called.readiness != Readiness::NotProtected
            && called.answered + 1_500 > at
        {
            court.owe("19/promise", at, limit(case, at, called.readiness), || {
                format!(
                    "it was called {:?}, and {region} is dead and in DNS",
                    called.readiness
                )
            });
        }
    }
}

fn limit(case: &Case<'_>, death: u64, called: Readiness) -> Result<u64, Excuse> {
    let faults = &case.world.faults;
    let calm = death.saturating_sub(CHECK_PERIOD).max(BEGIN - 1)..death - MOMENT;
    let together = calm.end..death + MOMENT;
    let is_own_death =
        |fault: &Fault| matches!(fault, Fault::Down(..) | Fault::Gone(..) | Fault::Hangs(..));
    let deaths_of_nodes = faults
        .times(|fault| matches!(fault, Fault::PowerOff(_)))
        .filter(|time| together.contains(&time.start))
        .count();
    let [before, after] = [calm.end, case.now].map(|time| {
        case.deployment
            .during(time..time)
            .last()
            .unwrap_or_default()
            .dead
            & case.file.servers
    });

    let is_young = faults.changed(calm.clone(), |_| true)
        || case.deployment.during(calm.clone()).count() > 1
        || case.world.nodes_changed_at > calm.start;
    unless(
        is_young
            || case.was_edited(calm.start)
            || case.seen.commands_since(calm.start).next().is_some(),
        "a fault or a command is younger than the checks",
    )?;
    unless(
        faults.any(|fault| {
            time_to_see_lost_right(case, fault).is_some_and(|time| {
                faults.changed(death.saturating_sub(time)..death, |it| it == fault)
            })
        }),
        "a fault or a command is younger than the checks",
    )?;
    let is_more = faults.changed(together.clone(), |fault| {
        !is_own_death(fault) && !matches!(fault, Fault::PowerOff(_))
    }) || faults.changed(together.end..case.now + 1, |_| true);
    unless(
        is_more
            || (after - before).regions().count() > 1
            || deaths_of_nodes > usize::from(called == Readiness::Protected),
        "more has failed than was promised",
    )?;
    let is_unseen = |fault: &Fault| {
        matches!(
            fault,
            Fault::LateWrites(..)
                | Fault::ProviderSlow(_)
                | Fault::ActionHangs(..)
                | Fault::RunFails(..)
                | Fault::WatchdogDisk(..)
                | Fault::Lossy(..)
        )
    };
    let is_limited = case
        .file
        .providers
        .iter()
        .any(|provider| case.world.call_limit(*provider).is_some());
    unless(
        faults.any(|fault| {
            is_unseen(fault)
                || is_limited
                    && (fault.locked_out(case.app).is_some() || fault.broken_api().is_some())
        }),
        "no check can see the fault",
    )?;
    unless(case.is_in_window(), "a maintenance window has opened")?;

    let may_hand_over = faults.any(|fault| {
        fault.locked_out(case.app).is_some() || matches!(fault, Fault::Cut(..) | Fault::OneWay(..))
    });
    let election = if deaths_of_nodes > 0 {
        20 * case.world.round_trip() + case.slowness_of_failover()
    } else {
        0
    };
    let steps = if case.file.has("steps") {
        case.time_to_log_steps()
            + case.longest_lease() * 11 / 10
            + case.file.settings.time("promote_after").unwrap_or(0)
    } else {
        0
    };
    let handover = if may_hand_over {
        HANDOVER + case.slowness_of_failover()
    } else {
        0
    };
    Ok(case.file.detection() + 4_000 + case.slowness_of_failover() + election + steps + handover)
}

/// `None` unless the fault lets a node read the service's records, and not write them.
fn time_to_see_lost_right(case: &Case<'_>, fault: &Fault) -> Option<u64> {
    let periods = case
        .file
        .providers
        .iter()
        .filter_map(|provider| match fault {
            Fault::ProviderRefuses(refusing) if refusing == provider => {
                Some(provider.zone_period())
            }
            Fault::NoRight(_, scope) if scope.covers(case.app) => Some(provider.record_period()),
            _ => None,
        });
    Some(periods.min()? + CHECK_DELAY)
}

/// A service that is never called protected would keep every promise.
fn judge_healthy(case: &Case<'_>, court: &mut Court) {
    if case.poll.readiness != Readiness::NotProtected || !case.world.faults.active().is_empty() {
        return;
    }
    let limit = || {
        let time = case.time_to_decide()?;
        let is_ready = |region: Region| {
            case.is_clean(region)
                && !case.is_drained(region)
                && (case.poll.primary == Some(region) || case.has_open_gates(region))
        };
        unless(
            !case.file.servers.regions().all(is_ready) || case.is_in_window(),
            "a region is not ready",
        )?;
        unless(
            case.was_edited(0) || case.poll.primary.is_none(),
            "somebody else wrote a record",
        )?;
        unless(
            case.file.has_database() && case.file.settings.get("promotion") != Some("automatic"),
            "a failover needs approval",
        )?;
        if case.file.has_database() {
            unless(case.may_be_paused(), "the fence is paused")?;
            unless(!case.had_sound_watchdogs(0), "a region has no watchdog")?;
            unless(!case.has_fit_primary(), "the server is no healthy primary")?;
        }
        Ok(time + CHECK_PERIOD)
    };
    court.owe("19/healthy", case.service.switches.len(), limit(), || {
        format!(
            "all is healthy, but: {}",
            case.service.verdict.not_protected()
        )
    });
}
